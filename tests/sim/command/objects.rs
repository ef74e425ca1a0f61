//! Commands about the objects in the seed.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use rcgen::{CertificateSigningRequestParams, Issuer};
use seedbed::crd::{ControlPlane, EtcdCluster, EtcdRestore, KeyAlgorithm, NodePool};
use seedbed::objects::names;
use seedbed::pki::issue::{issue_ca, issue_service_account};
use seedbed::pki::{Ca, KeyPair, state};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Told;
use crate::seed::{KINDS, id};
use crate::store::Id;
use crate::world::World;

pub fn carry_out(world: &mut World, words: &[&str], line: &str, input: &str) -> Told {
    let after = |name: &str| {
        line.split_once(&format!(" {name} "))
            .map(|(_, rest)| rest)
            .ok_or("it is too short")
    };
    match *words {
        ["apply"] => apply(world, input)?,
        ["apply", name] => {
            let path = crate::script::folder().join(format!("objects/{name}.yaml"));
            apply(
                world,
                &std::fs::read_to_string(path).map_err(|error| error.to_string())?,
            )?;
        }
        ["list", "secrets"] => {
            let names: Vec<&str> = world
                .seed
                .store
                .all("Secret")
                .map(|one| one.id.name.as_str())
                .collect();
            return Ok(vec![if names.is_empty() {
                "none".to_owned()
            } else {
                names.join(", ")
            }]);
        }
        ["show", kind, name, path] => {
            let object = stored(world, kind, name)?;
            let value = object.pointer(&format!("/{}", path.replace('.', "/")));
            let text = seedbed::yaml::to_yaml(&value).map_err(|error| error.to_string())?;
            return Ok(text.lines().map(|line| world.log.masked(line)).collect());
        }
        ["garbage", "collector", what @ ("stops" | "works")] => {
            world.seed.keeps_garbage = what == "stops"
        }
        ["delete", kind, name] => {
            let gone = world
                .seed
                .store
                .delete(&named(kind, name)?)
                .ok_or("it is not there")?;
            world.seed.back_up(gone);
        }
        ["restore", "the", "seed"] => restore_seed(world)?,
        ["restore", kind, name, ref with_its_owner @ ..] => {
            restore(world, kind, name, !with_its_owner.is_empty())?;
        }
        ["approve", name] => approve(world, name)?,
        ["lose", "status", "of", kind, name] => change(world, "unset", kind, name, "status")?,
        [verb @ ("set" | "unset" | "annotate"), kind, name, ..] => {
            change(world, verb, kind, name, after(name)?)?
        }
        ["create", kind, name, ..] => {
            let (key, text) = after(name)?.split_once('=').ok_or("no data")?;
            let mut object =
                stored(world, kind, name).unwrap_or_else(|_| json!({"metadata": {"name": name}}));
            object["data"][key] = match kind {
                "Secret" => json!(ByteString(text.into())),
                _ => json!(text),
            };
            put(world, kind, object)?;
        }
        ["bring", ref what @ .., name] => bring(world, what, name)?,
        ["sign", "requests", "of", name] => sign(world, name)?,
        _ => return Err("no such command".to_owned()),
    }
    world.seed.collect_garbage(&mut world.log);
    Ok(world.log.take())
}

fn restore(world: &mut World, kind: &str, name: &str, with_its_owner: bool) -> Result<(), String> {
    let deleted = world.seed.deleted.get(&named(kind, name)?);
    let mut object = deleted.ok_or("it was not deleted")?.json();
    if !with_its_owner {
        object["metadata"]["ownerReferences"] = Value::Null;
    }
    put(world, kind, object)
}

/// As Velero does: each object gets a new UID, and has neither an owner nor a status.
fn restore_seed(world: &mut World) -> Result<(), String> {
    let all = Vec::from_iter(
        KINDS
            .iter()
            .flat_map(|kind| world.seed.store.all(kind))
            .cloned(),
    );
    for object in &all {
        world.seed.store.delete(&object.id);
    }
    for object in all {
        let mut restored = object.json();
        let lost = json!({"metadata": {"ownerReferences": null}, "status": null});
        json_patch::merge(&mut restored, &lost);
        put(world, object.id.kind, restored)?;
    }
    Ok(())
}

/// A script cannot name the hash, because it depends on random keys.
fn approve(world: &mut World, name: &str) -> Result<(), String> {
    let mut kinds = ["ControlPlane", "EtcdCluster", "NodePool", "EtcdRestore"].into_iter();
    let object = kinds.find_map(|kind| world.seed.get(kind, name));
    let object = object.ok_or("it is not there")?;
    let hash = object.text("/status/rollout/plan/hash");
    let hash = hash
        .or(object.text("/status/plan/hash"))
        .ok_or("there is no plan")?;
    let approval = format!("{}={hash}", names::ANNOTATION_APPROVE);
    change(world, "annotate", object.id.kind, name, &approval)
}

fn named(kind: &str, name: &str) -> Result<Id, String> {
    let known = KINDS.into_iter().find(|known| *known == kind);
    Ok(id(known.ok_or_else(|| format!("no kind {kind:?}"))?, name))
}

fn stored(world: &World, kind: &str, name: &str) -> Result<Value, String> {
    Ok(world
        .seed
        .store
        .get(&named(kind, name)?)
        .ok_or("it is not there")?
        .json())
}

/// Creates or replaces an object together with its status. Its Rust type checks it, and fills in defaults.
fn put(world: &mut World, kind: &str, object: Value) -> Result<(), String> {
    fn typed<K: DeserializeOwned + Serialize>(object: Value) -> serde_json::Result<Value> {
        serde_json::to_value(serde_json::from_value::<K>(object)?)
    }
    let id = named(
        kind,
        object["metadata"]["name"]
            .as_str()
            .ok_or("it has no name")?,
    )?;
    let checked = match kind {
        "Secret" => typed::<Secret>(object),
        "ConfigMap" => typed::<ConfigMap>(object),
        "ControlPlane" => typed::<ControlPlane>(object),
        "EtcdCluster" => typed::<EtcdCluster>(object),
        "EtcdRestore" => typed::<EtcdRestore>(object),
        _ => typed::<NodePool>(object),
    };
    world.seed.store.put(
        &id,
        checked.map_err(|error| error.to_string())?,
        world.clock.now(),
    );
    Ok(())
}

/// Applies what a user has written. Status and annotations stay as they are.
fn apply(world: &mut World, text: &str) -> Result<(), String> {
    let objects: Vec<Value> =
        serde_saphyr::from_multiple(text).map_err(|error| error.to_string())?;
    for mut object in objects {
        let kind = object["kind"].as_str().unwrap_or_default().to_owned();
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let mut before = stored(world, &kind, name).unwrap_or_default();
        if before["status"].is_object() {
            object["status"] = before["status"].take();
        }
        if before["metadata"]["annotations"].is_object() {
            object["metadata"]["annotations"] = before["metadata"]["annotations"].take();
        }
        put(world, &kind, object)?;
    }
    Ok(())
}

fn change(world: &mut World, verb: &str, kind: &str, name: &str, what: &str) -> Result<(), String> {
    let mut object = stored(world, kind, name)?;
    edit(&mut object, verb, what)?;
    put(world, kind, object)
}

fn edit(object: &mut Value, verb: &str, what: &str) -> Result<(), String> {
    if verb == "annotate" {
        let annotations = &mut object["metadata"]["annotations"];
        if annotations.is_null() {
            *annotations = json!({});
        }
        match what.split_once('=') {
            Some((key, text)) => annotations[key] = json!(text),
            None => {
                let key = what.trim_end_matches('-');
                annotations.as_object_mut().unwrap().remove(key);
            }
        }
        return Ok(());
    }
    let (path, value) = what.split_once('=').unwrap_or((what, "null"));
    let value: Value = serde_saphyr::from_str(value).map_err(|error| error.to_string())?;
    let mut at = object;
    for part in path.split('.') {
        at = match (part, at) {
            ("+", Value::Array(items)) => {
                items.push(Value::Null);
                items.last_mut().unwrap()
            }
            (index, Value::Array(items)) => {
                let index: usize = index.parse().map_err(|_| "no such item")?;
                if verb == "unset" && path.ends_with(part) {
                    items.remove(index);
                    return Ok(());
                }
                items.get_mut(index).ok_or("no such item")?
            }
            (key, at) => &mut at[key],
        };
    }
    *at = value;
    Ok(())
}

/// Creates a Secret with keys or certificates of a user.
fn bring(world: &mut World, what: &[&str], name: &str) -> Result<(), String> {
    let (algorithm, now) = (KeyAlgorithm::EcdsaP256, world.clock.now());
    let year = Duration::from_secs(365 * 24 * 3600);
    let ca = || issue_ca(Ca::Cluster, algorithm, year, now).unwrap();
    let data = match what {
        ["ca"] => state::ca_data(&ca()),
        ["certificate", "of", "ca"] => {
            let pair = ca();
            let mut data = state::ca_data(&pair);
            data.remove("tls.key");
            world.seed.elsewhere.insert(name.to_owned(), pair);
            data
        }
        ["broken", "ca"] => {
            let (mut data, other) = (state::ca_data(&ca()), state::ca_data(&ca()));
            data.extend(other.into_iter().filter(|(key, _)| key == "tls.key"));
            data
        }
        ["keys"] => state::service_account_data(&issue_service_account(algorithm).unwrap()),
        ["client", "of", "etcd"] => {
            // The certificate of a CA serves as the client's, too.
            let mut data = state::ca_data(&ca());
            data.insert("ca.crt".to_owned(), data["tls.crt"].clone());
            data
        }
        _ => return Err("no such thing".to_owned()),
    };
    put(
        world,
        "Secret",
        json!({"metadata": {"name": name}, "data": data}),
    )
}

/// Signs all requests for a CA, and stores the certificates as a user would.
fn sign(world: &mut World, name: &str) -> Result<(), String> {
    let ca = world.seed.elsewhere.get(name).ok_or("nobody has its key")?;
    let offered = world
        .seed
        .get("Secret", &format!("{name}-csr"))
        .ok_or("nothing is offered")?;
    let mut secret = stored(world, "Secret", name)?;
    for key in offered["data"]
        .as_object()
        .ok_or("nothing is offered")?
        .keys()
    {
        let certificate = signed(ca, &offered.data(key).unwrap(), world.clock.now());
        secret["data"][key.replace(".csr", ".crt")] = json!(ByteString(certificate.into()));
    }
    put(world, "Secret", secret)
}

/// Signs a request for a year, with every extension that it asks for.
fn signed(ca: &KeyPair, request: &[u8], now: Timestamp) -> String {
    let mut request =
        CertificateSigningRequestParams::from_pem(std::str::from_utf8(request).unwrap()).unwrap();
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let date = |at: Timestamp| epoch + at.as_duration().unsigned_abs();
    request.params.not_before = date(now);
    request.params.not_after = date(now + SignedDuration::from_hours(365 * 24));
    let key = rcgen::KeyPair::from_pem(&ca.key_pem).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&ca.certificate_pem, key).unwrap();
    request.signed_by(&issuer).unwrap().pem()
}

#[test]
fn paths_lead_to_items_and_new_ones() {
    let mut object = json!({"spec": {"machines": [{"name": "a"}, {"name": "b"}]}});
    edit(&mut object, "set", "spec.machines.1.name=c").unwrap();
    edit(&mut object, "set", "spec.machines.+={name: d}").unwrap();
    edit(&mut object, "unset", "spec.machines.0").unwrap();
    let wanted = json!({"spec": {"machines": [{"name": "c"}, {"name": "d"}]}});
    assert_eq!(object, wanted);
}
