//! Which watches make each kind reconcile, and how their events reach its controller.

use std::collections::HashSet;
use std::future::ready;
use std::sync::{Arc, Mutex, PoisonError};

use futures::channel::mpsc;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use k8s_openapi::api::core::v1::Secret;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{ReconcileRequest, trigger_owners, trigger_with};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::objects::names;
use tokio_util::task::AbortOnDropHandle;

use super::context::Context;
use super::relations;
use super::watches::{PoolChange, every, node_pools, secrets, watched};

/// Requests to reconcile objects of one kind, from one watch.
pub type Trigger<K> = BoxStream<'static, watcher::Result<ReconcileRequest<Guarded<K>>>>;

/// Starts the watches on the objects that a kind depends on, in one namespace. The store has the objects of that kind.
pub type Triggers<K> = fn(&Store<Guarded<K>>, &Arc<Context>, &str) -> Vec<Trigger<K>>;

/// For a kind that polls what it depends on.
pub fn none<K: Resource<DynamicType = ()> + Clone + 'static>(
    _: &Store<Guarded<K>>,
    _: &Arc<Context>,
    _: &str,
) -> Vec<Trigger<K>> {
    Vec::new()
}

/// ControlPlanes depend on their EtcdCluster and their Secrets, clean up after deleted NodePools, and repeat their findings.
pub fn of_control_planes(
    store: &Store<Guarded<ControlPlane>>,
    context: &Arc<Context>,
    namespace: &str,
) -> Vec<Trigger<ControlPlane>> {
    let clusters = Api::<Guarded<EtcdCluster>>::namespaced(context.client.clone(), namespace);
    let clusters = watched(clusters, every()).touched_objects();
    let pools = node_pools(context, namespace);
    let ours = watcher::Config::default().labels(names::LABEL_CONTROL_PLANE);
    let secrets = secrets(context, namespace, ours, |seen| &seen.control_planes);
    let (some, all) = (store.clone(), store.clone());
    let of_cluster = move |cluster| relations::of_etcd_cluster(&cluster, &some);
    let of_pool = move |change| match change {
        PoolChange::Deleted => relations::all(&all),
        PoolChange::Findings(pool) => {
            let joined = pool
                .object
                .iter()
                .map(|pool| ObjectRef::new(&pool.spec.control_plane_ref.name));
            joined
                .map(|joined| joined.within(&pool.namespace().unwrap_or_default()))
                .collect()
        }
    };
    vec![
        trigger_with(clusters, of_cluster).boxed(),
        trigger_with(pools, of_pool).boxed(),
        trigger_owners(secrets, (), ()).boxed(),
    ]
}

/// EtcdClusters depend on the ControlPlanes that share them, on their own Secrets, and on the machine configs of stacked
/// members: people and providers annotate these when a machine is lost or has to go.
pub fn of_etcd_clusters(
    store: &Store<Guarded<EtcdCluster>>,
    context: &Arc<Context>,
    namespace: &str,
) -> Vec<Trigger<EtcdCluster>> {
    let users = Api::<Guarded<ControlPlane>>::namespaced(context.client.clone(), namespace);
    let users = watched(users, every()).touched_objects();
    let configs = watcher::Config::default().labels(&names::all_machine_configs());
    let configs = secrets(context, namespace, configs, |seen| &seen.stacked);
    let of_config = |secret: PartialObjectMeta<Secret>| {
        let name = secret.labels().get(names::LABEL_CONTROL_PLANE)?;
        Some(ObjectRef::new(name).within(&secret.namespace()?))
    };
    let own = watcher::Config::default().labels(names::LABEL_ETCD_CLUSTER);
    let own = secrets(context, namespace, own, |seen| &seen.etcd_clusters);
    let store = store.clone();
    vec![
        trigger_with(users, move |_| relations::shared_etcd_clusters(&store)).boxed(),
        trigger_with(configs, of_config).boxed(),
        trigger_owners(own, (), ()).boxed(),
    ]
}

/// NodePools depend on their Secrets.
pub fn of_node_pools(
    store: &Store<Guarded<NodePool>>,
    context: &Arc<Context>,
    namespace: &str,
) -> Vec<Trigger<NodePool>> {
    context.known_pools.attach(namespace, store.clone());
    let ours = watcher::Config::default().labels(names::LABEL_NODE_POOL);
    let secrets = secrets(context, namespace, ours, |seen| &seen.node_pools);
    vec![trigger_owners(secrets, (), ()).boxed()]
}

/// Runs watches as a task of their own, so that they keep up while their controller pauses. Returns their requests for the
/// objects in `store`; another object is reconciled when it arrives. At most one request per object waits to be read. The
/// watches end when the stream is dropped.
pub fn requests<K>(
    triggers: Vec<Trigger<K>>,
    store: Store<Guarded<K>>,
) -> impl Stream<Item = ReconcileRequest<Guarded<K>>> + Send + 'static
where
    K: Resource<DynamicType = ()> + Clone + Send + Sync + 'static,
{
    let waiting = Arc::new(Mutex::new(HashSet::new()));
    let noted = Arc::clone(&waiting);
    let is_due = move |request: &ReconcileRequest<Guarded<K>>| {
        let mut waiting = noted.lock().unwrap_or_else(PoisonError::into_inner);
        store.get(&request.obj_ref).is_some() && waiting.insert(request.obj_ref.clone())
    };
    let due = stream::select_all(triggers).filter_map(move |request| {
        let request = request.inspect_err(|error| {
            tracing::warn!(kind = %K::kind(&()), %error, "a watch failed; it is tried again");
        });
        ready(request.ok().filter(&is_due))
    });
    let (sender, receiver) = mpsc::unbounded();
    let task = AbortOnDropHandle::new(tokio::spawn(due.map(Ok).forward(sender)));
    receiver.inspect(move |request| {
        let _runs_while_it_is_read = &task;
        let mut waiting = waiting.lock().unwrap_or_else(PoisonError::into_inner);
        waiting.remove(&request.obj_ref);
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::SinkExt;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::runtime::reflector;
    use tokio::time::timeout;

    use super::*;

    /// One deleted NodePool concerns all ControlPlanes. And anybody may create Secrets with owners that do not exist.
    #[tokio::test(start_paused = true)]
    async fn watches_never_wait_and_one_request_per_known_object_does() {
        let (store, mut writer) = reflector::store::<Guarded<ConfigMap>>();
        let known = serde_json::from_str(r#"{"metadata":{"name":"known"}}"#).unwrap();
        writer.apply_watcher_event(&watcher::Event::Apply(known));
        let (mut events, watch) = mpsc::channel(0);
        let mut requests = requests(vec![watch.boxed()], store).boxed();
        let soon = Duration::from_secs(1);
        for _ in 0..2 {
            let names = ["unknown", "known"].repeat(2_000).into_iter();
            let burst = names.map(|name| Ok(ObjectRef::new(name).into()));
            for event in burst.chain([Err(watcher::Error::NoResourceVersion)]) {
                timeout(soon, events.send(event)).await.unwrap().unwrap();
            }
            assert_eq!(requests.next().await.unwrap().obj_ref.name, "known");
            assert!(timeout(soon, requests.next()).await.is_err());
        }
        drop(requests);
        tokio::time::sleep(soon).await;
        assert!(events.is_closed());
    }
}
