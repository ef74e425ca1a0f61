//! Which objects an event about another object concerns. Pure.

use std::sync::Arc;

use kube::runtime::reflector;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::owner::controller_of;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::objects::etcd_cluster::owner_in;

/// The ControlPlanes that store their state in an EtcdCluster: the one that owns it, or those that refer to it.
pub fn of_etcd_cluster(
    cluster: &Guarded<EtcdCluster>,
    control_planes: &reflector::Store<Guarded<ControlPlane>>,
) -> Vec<reflector::ObjectRef<Guarded<ControlPlane>>> {
    let name = cluster.name_any();
    let namespace = cluster.namespace().unwrap_or_default();
    if let Some(owner) = owner_in(cluster.meta()) {
        return vec![reflector::ObjectRef::new(owner).within(&namespace)];
    }
    let is_concerned = |found: &&Arc<Guarded<ControlPlane>>| {
        let own = found.name_any();
        let spec = found.object.as_ref().map(|object| &object.spec);
        let state = spec.map_or(Some(own.as_str()), |spec| spec.etcd_cluster(&own));
        found.namespace().as_ref() == Some(&namespace) && state == Some(name.as_str())
    };
    let control_planes = control_planes.state();
    let concerned = control_planes.iter().filter(is_concerned);
    concerned
        .map(|found| reflector::ObjectRef::from_obj(&**found))
        .collect()
}

/// The EtcdClusters that ControlPlanes may share. All of them, because an event does not tell which
/// one a ControlPlane referred to before.
pub fn shared_etcd_clusters(
    clusters: &reflector::Store<Guarded<EtcdCluster>>,
) -> Vec<reflector::ObjectRef<Guarded<EtcdCluster>>> {
    let clusters = clusters.state();
    let alone = |found: &&Arc<Guarded<EtcdCluster>>| controller_of(found.meta()).is_none();
    let clusters = clusters.iter().filter(alone);
    clusters
        .map(|found| reflector::ObjectRef::from_obj(&**found))
        .collect()
}

/// All objects in a store.
pub fn all<K>(store: &reflector::Store<K>) -> Vec<reflector::ObjectRef<K>>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    let objects = store.state();
    let objects = objects.iter();
    objects
        .map(|found| reflector::ObjectRef::from_obj(&**found))
        .collect()
}
