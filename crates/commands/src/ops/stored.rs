//! Capsules outside a seed: in a directory, and made from what `seedbed up` keeps.

use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Secret;
use kube::{Resource, ResourceExt};
use seedbed_clients::backup::{self, Identities};
use seedbed_clients::capsule::{Capsule, Owner};
use seedbed_clients::own_image::HasAgent as _;
use seedbed_core::bounds::Bound;
use seedbed_core::json_text;
use seedbed_core::objects::kept::Kept;
use seedbed_core::yaml;
use serde_json::Value;

use super::Result;
use crate::ops::files::{context, private_folder, write_file};
use crate::ops::identity::Recipient;
use crate::ops::input;
use crate::ops::manifest::Manifest;
use crate::ops::state;

fn path_in(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.capsule.age"))
}

fn file(path: &Path) -> Result<Vec<u8>> {
    Ok(context(
        "read",
        path,
        input::read(path, Bound::CapsuleBytes),
    )?)
}

/// Returns the path of the file.
pub(crate) fn write(capsule: &Capsule, folder: &Path, to: &[Recipient]) -> Result<PathBuf> {
    let name = capsule.owner.metadata().name.as_deref();
    let path = path_in(folder, name.unwrap_or_default());
    let to: Vec<String> = to.iter().map(ToString::to_string).collect();
    private_folder(folder)?;
    write_file(&path, 0o600, &backup::seal(&capsule.to_bytes(), &to)?)?;
    Ok(path)
}

pub(crate) fn read(
    folder: &Path,
    name: &str,
    identities: &Identities,
    given: Option<&Manifest>,
) -> Result<Capsule> {
    let (capsule, keys) = (path_in(folder, name), folder.join(state::KEYS));
    if capsule.exists() || !keys.exists() {
        return Ok(Capsule::from_bytes(&open(&capsule, identities)?)?);
    }
    let path = keys.display();
    let objects = given.iter().flat_map(|given| &given.control_planes);
    let object = objects.into_iter().find(|one| one.name_any() == name);
    let object = object.ok_or_else(|| {
        format!(
            "{path} has no specs; give the manifest of seedbed up, with ControlPlane {name}, as -f"
        )
    })?;
    let kept = self::keys(folder, name, identities)?;
    let mut object = object.clone();
    let namespace = object
        .metadata
        .namespace
        .get_or_insert("default".to_owned())
        .clone();
    let needs_image = object.lacks_agent_image();
    let mut capsule = Capsule::new(Owner::ControlPlane(Box::new(object)));
    (capsule.summary, capsule.ledger) = (kept.summary, kept.ledger);
    (capsule.secrets, capsule.hosted_in) = (kept.secrets, Some(namespace));
    let image = &mut capsule.summary.agent_image;
    *image = image.take().or_else(|| installed_image(folder));
    if needs_image && image.is_none() {
        return Err(
            "spec.agent.image is missing, and the directory does not say which image the agents have; set it to the one in \
             /etc/kubernetes/manifests/seedbed-agent.yaml on a machine"
                .into(),
        );
    }
    Ok(capsule)
}

/// The copy in a state directory.
pub(crate) fn keys(folder: &Path, name: &str, identities: &Identities) -> Result<Kept> {
    let keys = folder.join(state::KEYS);
    let path = keys.display();
    let copy = document(&open(&keys, identities)?)
        .and_then(|copy| json_text::from_value::<Secret>(&copy).ok());
    let kept = copy.as_ref().and_then(Kept::read);
    let kept = kept.ok_or_else(|| format!("{path} is not what seedbed up writes"))?;
    let ca = seedbed_core::pki::secret_names::ca(name, seedbed_core::pki::Ca::Cluster);
    if !kept.summary.authorities.contains_key(&ca) {
        return Err(format!("{path} has the keys of another cluster than {name}").into());
    }
    Ok(kept)
}

fn open(path: &Path, identities: &Identities) -> Result<zeroize::Zeroizing<Vec<u8>>> {
    let opened = backup::unseal(&file(path)?, identities);
    Ok(opened.map_err(|error| format!("{}: {error}", path.display()))?)
}

fn document(text: &[u8]) -> Option<Value> {
    let documents = yaml::documents(str::from_utf8(text).ok()?, yaml::bounded());
    documents.ok()?.into_iter().next()
}

/// The image that `seedbed up` has installed. The keys of earlier releases do not name it.
fn installed_image(folder: &Path) -> Option<String> {
    let image = document(&file(&folder.join("values.yaml")).ok()?)?["image"].take();
    let [repository, tag] = ["repository", "tag"].map(|field| image[field].as_str());
    Some(format!("{}:{}", repository?, tag?))
}

/// Puts the objects of a manifest in the place of saved ones with their name, and adds the others of this cluster.
pub(crate) fn replace_objects(capsule: &mut Capsule, given: Manifest) {
    let name = capsule.owner.metadata().name.clone().unwrap_or_default();
    match &mut capsule.owner {
        Owner::ControlPlane(saved) => {
            replace(&mut **saved, given.control_planes);
            let pools = given.node_pools.into_iter();
            let its = pools.filter(|pool| pool.spec.control_plane_ref.name == name);
            add(&mut capsule.node_pools, its);
        }
        Owner::EtcdCluster(saved) => replace(&mut **saved, given.etcd_clusters),
    }
    add(&mut capsule.user_secrets, given.secrets.into_values());
    add(
        &mut capsule.user_config_maps,
        given.config_maps.into_values(),
    );
}

/// Keeps the annotations that the manifest lacks: they are what people have confirmed, or what protects the object.
fn replace<K: Resource>(saved: &mut K, given: Vec<K>) {
    let mut given = given.into_iter();
    if let Some(mut object) = given.find(|one| one.meta().name == saved.meta().name) {
        let mut annotations = std::mem::take(saved.annotations_mut());
        annotations.append(object.annotations_mut());
        *object.annotations_mut() = annotations;
        *saved = object;
    }
}

fn add<K: Resource>(saved: &mut Vec<K>, given: impl Iterator<Item = K>) {
    for object in given {
        saved.retain(|one| one.meta().name != object.meta().name);
        saved.push(object);
    }
}

/// The objects in a capsule.
pub(crate) fn objects(capsule: &Capsule) -> Manifest {
    let mut manifest = Manifest {
        node_pools: capsule.node_pools.clone(),
        ..Manifest::default()
    };
    match capsule.owner.clone() {
        Owner::ControlPlane(object) => manifest.control_planes.push(*object),
        Owner::EtcdCluster(object) => manifest.etcd_clusters.push(*object),
    }
    add_references(&mut manifest, capsule);
    manifest
}

/// Adds what the specs in a capsule refer to, where a manifest lacks it.
pub(crate) fn add_references(manifest: &mut Manifest, capsule: &Capsule) {
    for secret in &capsule.user_secrets {
        manifest
            .secrets
            .entry(secret.name_any())
            .or_insert_with(|| secret.clone());
    }
    for map in &capsule.user_config_maps {
        manifest
            .config_maps
            .entry(map.name_any())
            .or_insert_with(|| map.clone());
    }
}
