//! Reads the seed: the control plane, its CA, the Secrets of the pool, and the contents that the spec refers to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{TryStreamExt as _, future};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::owner;
use seedbed_clients::kube_ext::read::{get_each, get_opt, list};
use seedbed_core::crd::{ControlPlane, NodePool};
use seedbed_core::domain::{self, weight};
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::memory_size;
use seedbed_core::pki::state::{FoundCa, SecretData};
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::resolve::fields::ReferencedData;
use seedbed_core::resolve::node_pool::references;
use seedbed_core::tokens::SHARED;

use super::secrets::occupant;
use crate::context::{Context, ObjectContext};
use crate::error::Error;
use crate::owned_secrets::{self, kept, next_page, without_false_leftovers};
use crate::published_spec::Previous;
use crate::references::{contents, digest};
use crate::workload_cache::Cluster;

/// Most Secrets of a pool that are read by name. More are listed.
const MOST_BY_NAME: usize = 8;

/// Secrets with tokens per page of a list.
const STORES_PER_PAGE: u32 = 64;

/// Everything in the seed that the plan depends on, read live in this reconcile.
pub struct Observed {
    /// The pool, with the last published spec if its current one is wrong.
    pub object: Arc<NodePool>,
    /// The generation that the pool has in the seed.
    pub generation: Option<i64>,
    /// The pool as its workers run it, while the plan for the current spec is not approved. Set when the spec is resolved.
    pub previous: Option<Previous<domain::NodePool>>,
    /// The control plane. Like its CA it may be a moment old, because its pools share them.
    pub control_plane: Option<ControlPlane>,
    /// Certificate of the cluster CA.
    pub ca_pem: FoundCa<String>,
    /// The CA of the control plane's agents, if the pool has agents, too.
    pub agents_ca: Option<SecretData>,
    /// The Secrets of this pool by name.
    pub secrets: BTreeMap<String, Secret>,
    pub contents: ReferencedData,
    /// SHA-256 of the contents.
    pub contents_digest: [u8; 32],
}

#[cfg(test)]
impl Observed {
    /// A pool with nothing else in the seed.
    pub fn alone(object: Arc<NodePool>) -> Self {
        Self {
            generation: object.metadata.generation,
            previous: None,
            object,
            control_plane: None,
            ca_pem: FoundCa::Absent,
            agents_ca: None,
            secrets: BTreeMap::new(),
            contents: ReferencedData::new(),
            contents_digest: [0; 32],
        }
    }

    /// The same for a pool with this spec. Also returns the pool as resolved for a default control plane.
    pub fn of_spec(spec: serde_json::Value) -> (Self, seedbed_core::domain::NodePool) {
        use seedbed_core::resolve::node_pool::{Inputs, resolve};
        let control_plane = crate::minimal::control_plane(serde_json::json!({}));
        let object: NodePool = crate::minimal::node_pool(serde_json::json!({"spec": spec}));
        let inputs = Inputs {
            control_plane: Some(&control_plane),
            ..Inputs::default()
        };
        let pool = resolve(&object, &inputs).unwrap();
        (Self::alone(Arc::new(object)), pool)
    }
}

/// Reads everything that the plan depends on.
pub async fn observe<M>(
    object: Arc<NodePool>,
    context: &ObjectContext<'_, M>,
) -> Result<Observed, Error> {
    let (control_plane, ca_pem) = cluster(&object, context).await?;
    let object = match &control_plane {
        Some(found) if found.spec.preset.is_some() => Arc::new(object.following(&found.spec)),
        _ => object,
    };
    let (agents_ca, own, contents) = futures::try_join!(
        agents_ca(&object, context),
        own_secrets(&object, context),
        contents(&*object, references(&object.spec), context)
    )?;
    // Each reconcile has its own copies, and many may wait for the same API servers, so this memory counts.
    context.hold(&*object, weight(&(&control_plane, &*object)))?;
    Ok(Observed {
        agents_ca: agents_ca.and_then(|ca| data_of(ca, control_plane.as_ref())),
        control_plane,
        ca_pem,
        secrets: without_false_leftovers(own, &*object),
        contents_digest: digest(&contents),
        contents,
        generation: object.metadata.generation,
        previous: None,
        object,
    })
}

/// The control plane, and the certificate of its CA, cached for all its pools. What is missing or invalid is not cached.
async fn cluster(
    object: &NodePool,
    context: &Context,
) -> Result<(Option<ControlPlane>, FoundCa<String>), Error> {
    let name = &object.spec.control_plane_ref.name;
    let namespace = object.namespace().unwrap_or_default();
    let now = context.clock.monotonic();
    if let Some(kept) = context.workloads.cluster(&namespace, name, now) {
        let control_plane = kept.control_plane.clone();
        return Ok((Some(control_plane), FoundCa::Usable(kept.ca_pem.clone())));
    }
    let control_planes: Api<ControlPlane> = context.api(object);
    let control_plane = async {
        let found = get_opt(&control_planes, name).await;
        found.map_err(Error::api("reading the ControlPlane"))
    };
    let ca = context.ca(object, name, Ca::Cluster);
    let (control_plane, ca) = futures::try_join!(control_plane, ca)?;
    let ca_pem = ca.certificate();
    if let (Some(control_plane), FoundCa::Usable(ca_pem)) = (&control_plane, &ca_pem) {
        let kept = Cluster {
            control_plane: control_plane.clone(),
            ca_pem: ca_pem.clone(),
        };
        context
            .workloads
            .keep_cluster(&namespace, Arc::new(kept), now);
    }
    Ok((control_plane, ca_pem))
}

async fn agents_ca(object: &NodePool, context: &Context) -> Result<Option<Secret>, Error> {
    if !object.spec.has_agent() {
        return Ok(None);
    }
    let secrets: Api<Secret> = context.api(object);
    let name = secret_names::ca(&object.spec.control_plane_ref.name, Ca::Agent);
    let found = get_opt(&secrets, &name).await;
    found.map_err(Error::api("reading the CA of the agents"))
}

/// The data of a CA that the control plane owns. With any other one, everybody who may create Secrets could command the
/// machines.
pub fn data_of(ca: Secret, control_plane: Option<&ControlPlane>) -> Option<SecretData> {
    let is_its = owner::is_controlled_by(&ca.metadata, control_plane?);
    ca.data.filter(|_| is_its)
}

/// The Secrets of the pool. If they are few and known, they are read by name, otherwise listed by label, for which the API
/// server scans all Secrets of the namespace.
async fn own_secrets<M>(
    object: &NodePool,
    context: &ObjectContext<'_, M>,
) -> Result<BTreeMap<String, Secret>, Error> {
    let secrets: Api<Secret> = context.api(object);
    let namespace = object.namespace().unwrap_or_default();
    let seen = context
        .secret_indexes
        .node_pools
        .of(&namespace, &object.uid().unwrap_or_default());
    let seen = seen.map(|seen| seen.keys().map(ToString::to_string).collect());
    let wanted = few_names(object, seen);
    if let Some(names) = wanted {
        let found = get_each(secrets, names.iter().cloned().collect()).try_collect();
        let found: Vec<Secret> = found
            .await
            .map_err(Error::api("reading the Secrets of a pool"))?;
        let own = found.into_iter().filter_map(|secret| kept(secret, object));
        let own = own.map(|secret| (secret.name_any(), secret)).collect();
        if !has_others(object, &own, &names) {
            context.hold(object, own.values().map(memory_size).sum())?;
            return Ok(own);
        }
    }
    owned_secrets::all(object, names::LABEL_NODE_POOL, context).await
}

/// Names of the `known` Secrets, and of those that the spec needs; `None` if they are many, or if it is unknown which exist.
fn few_names(object: &NodePool, known: Option<BTreeSet<String>>) -> Option<BTreeSet<String>> {
    let mut wanted = known?;
    let cluster = &object.spec.control_plane_ref.name;
    let pool = object.name_any();
    wanted.insert(names::pool_tokens(cluster, &pool));
    match object.spec.machines.as_deref() {
        None | Some([]) => {
            wanted.insert(names::worker_config(cluster, &pool));
        }
        Some(machines) => {
            let machines = machines.iter();
            wanted.extend(machines.map(|one| names::worker_config(cluster, &one.name)));
        }
    }
    (wanted.len() <= MOST_BY_NAME).then_some(wanted)
}

/// Whether there may be user data with one of the pool's tokens in a Secret that was not `asked` for.
fn has_others(object: &NodePool, own: &BTreeMap<String, Secret>, asked: &BTreeSet<String>) -> bool {
    let cluster = &object.spec.control_plane_ref.name;
    let pool = object.name_any();
    let Some(tokens) = own.get(&names::pool_tokens(cluster, &pool)) else {
        return false;
    };
    let Some(stored) = super::secrets::read_stored(tokens) else {
        return true;
    };
    let slots = stored.0.keys();
    let mut machines = slots.map(|slot| if slot == SHARED { &pool } else { slot });
    machines.any(|machine| !asked.contains(&names::worker_config(cluster, machine)))
}

/// The `wanted` Secrets that exist and belong to somebody else, each with the problem, for people.
pub async fn occupied(
    object: &NodePool,
    wanted: Vec<String>,
    context: &Context,
) -> Result<BTreeMap<String, String>, Error> {
    let api: Api<PartialObjectMeta<Secret>> = context.api(object);
    let others = get_each(api, wanted)
        .try_filter(|secret| future::ready(!owner::is_controlled_by(&secret.metadata, object)))
        .map_ok(|secret| (secret.name_any(), occupant(&secret.metadata)));
    let others = others.try_collect().await;
    others.map_err(Error::api("looking whether a Secret's name is free"))
}

/// Names and hostnames of the machines that all NodePools list for the control plane of `object`.
pub async fn listed_machines(
    object: &NodePool,
    context: &Context,
) -> Result<BTreeSet<String>, Error> {
    let cluster = &object.spec.control_plane_ref.name;
    let mut machines = BTreeSet::new();
    let pools = context.node_pools(object, |pool| {
        if let Ok(pool) = &pool.object {
            machines.extend(listed_for(cluster, pool));
        }
    });
    pools.await?;
    Ok(machines)
}

/// Names and hostnames of the machines that a pool lists for this control plane. Those that it does not use now have no
/// Secret, and keep their names for when the pool grows again. All serve under their hostnames, too.
pub fn listed_for(cluster: &str, pool: &NodePool) -> Vec<String> {
    let joins = pool.spec.control_plane_ref.name == cluster;
    let machines = pool.spec.machines.iter().flatten();
    let machines = machines.filter(|_| joins);
    let names = machines.flat_map(|machine| [Some(&machine.name), machine.hostname.as_ref()]);
    let names = names.flatten().map(|name| name.to_ascii_lowercase());
    names.collect()
}

/// Those of the `asked` token IDs that belong to a pool of the namespace. A forged entry does no harm: requests with its token
/// are left unanswered.
pub async fn known_token_ids(
    object: &NodePool,
    asked: &BTreeSet<&str>,
    context: &Context,
) -> Result<BTreeSet<String>, Error> {
    let api: Api<Secret> = context.api(object);
    let label = format!("{}={}", names::LABEL_CONTENT, names::CONTENT_TOKENS);
    let (mut ids, mut seen) = (BTreeSet::new(), 0);
    let mut params = ListParams::default().labels(&label).limit(STORES_PER_PAGE);
    loop {
        let permit = context.load.read(object).await;
        let list = list(&api, &params).await;
        let list = list.map_err(Error::api("listing the tokens of all pools"))?;
        seen += list.items.len();
        let of_pools = list
            .items
            .iter()
            .filter(|secret| is_of_a_pool(&secret.metadata));
        for stored in of_pools.filter_map(super::secrets::read_stored) {
            let known = stored.ids().into_iter().filter(|id| asked.contains(id));
            ids.extend(known.map(str::to_owned));
        }
        drop(permit);
        params.continue_token = next_page(list.next, seen, &label)?;
        if params.continue_token.is_none() {
            return Ok(ids);
        }
    }
}

fn is_of_a_pool(metadata: &ObjectMeta) -> bool {
    owner::controller_of(metadata).is_some_and(|owner| owner.kind == NodePool::kind(&()))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use k8s_openapi::ByteString;
    use kube::client::Body;
    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use serde_json::{Value, json};

    use super::*;
    use crate::context::tests::over;
    use crate::minimal;

    fn pool(machines: Value) -> NodePool {
        minimal::node_pool(json!({"metadata": {"name": "p"}, "spec": {"machines": machines}}))
    }

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    /// Anybody who may create Secrets can put 20,000 tokens into each.
    #[tokio::test]
    async fn of_all_tokens_only_those_that_are_asked_for_are_kept() {
        let seed = served(|_, _| {
            let slot = |n: usize| {
                let token = format!("{n:06}.0123456789abcdef");
                (format!("w-{n}"), json!({ "token": token }))
            };
            let slots: serde_json::Map<String, Value> = (0..1_000).map(slot).collect();
            let tokens = ByteString(Value::from(slots).to_string().into_bytes());
            let owner = json!({"apiVersion": "x/v1", "kind": "NodePool", "name": "a", "uid": "u",
                "controller": true});
            let secret = json!({"metadata": {"name": "a", "ownerReferences": [owner]},
                "data": {names::TOKENS_KEY: tokens}});
            (200, json!({"metadata": {}, "items": [secret]}))
        });
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let context = over(seed, &clock);
        let asked = BTreeSet::from(["000007", "abcdef"]);
        let known = known_token_ids(&pool(Value::Null), &asked, &context).await;
        assert_eq!(known.unwrap(), set(&["000007"]));
    }

    /// All namespaces share the client's queue, so whatever is in it holds up the others.
    #[tokio::test(start_paused = true)]
    async fn a_large_pool_queues_few_requests_at_once() {
        let asked = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&asked);
        let silent = tower::service_fn(move |_: http::Request<Body>| {
            counted.fetch_add(1, Ordering::Relaxed);
            std::future::pending::<Result<http::Response<Body>, Infallible>>()
        });
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let context = over(kube::Client::new(silent, "default"), &clock);
        let (pool, wanted) = (pool(Value::Null), (0..512).map(|n| format!("prod-w-{n}")));
        let looking = occupied(&pool, wanted.collect(), &context);
        let answer = tokio::time::timeout(Duration::from_secs(1), looking).await;
        assert!(answer.is_err());
        assert_eq!(asked.load(Ordering::Relaxed), 8);
    }

    #[test]
    fn few_secrets_are_read_by_name_and_many_are_listed() {
        let open = pool(Value::Null);
        assert_eq!(few_names(&open, None), None, "it is unknown which exist");
        let both = set(&["prod-p", "prod-p-tokens"]);
        assert_eq!(few_names(&open, Some(set(&[]))), Some(both.clone()));
        // A machine that was listed before.
        let left = few_names(&open, Some(set(&["prod-w-9"]))).unwrap();
        assert_eq!(left, set(&["prod-p", "prod-p-tokens", "prod-w-9"]));
        let listed = |count: usize| {
            let machines = (1..=count).map(|number| json!({"name": format!("w-{number}")}));
            few_names(&pool(machines.collect()), Some(set(&[])))
        };
        assert_eq!(listed(1), Some(set(&["prod-p-tokens", "prod-w-1"])));
        assert_eq!(listed(MOST_BY_NAME), None);
    }

    #[test]
    fn user_data_with_a_stored_token_is_never_overlooked() {
        let open = pool(Value::Null);
        let asked = set(&["prod-p", "prod-p-tokens"]);
        let own = |slots: &Value| {
            let secret: Secret = serde_json::from_value(json!({
                "metadata": {"name": "prod-p-tokens"},
                "data": {names::TOKENS_KEY: ByteString(slots.to_string().into())},
            }))
            .unwrap();
            BTreeMap::from([("prod-p-tokens".to_owned(), secret)])
        };
        let slot = json!({"token": "abcdef.0123456789abcdef"});
        assert!(!has_others(&open, &BTreeMap::new(), &asked));
        assert!(!has_others(&open, &own(&json!({SHARED: slot})), &asked));
        let more = own(&json!({SHARED: slot, "w-9": slot}));
        assert!(has_others(&open, &more, &asked));
        assert!(has_others(&open, &own(&json!("lost")), &asked));
    }
}
