//! Has the spec applied again as soon as a restore has replaced the cluster's data.

use kube::ResourceExt;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::objects::names::ANNOTATION_RESTORING;

use super::memory::Context;

/// The ID of the etcd cluster that has the data. `None` during a restore, which records the new ID while the old data still serves.
pub fn settled_id(etcd: Option<&EtcdCluster>) -> Option<&str> {
    let etcd = etcd.filter(|etcd| !etcd.annotations().contains_key(ANNOTATION_RESTORING))?;
    etcd.status.as_ref()?.cluster_id.as_deref()
}

/// Forgets what was found in place, if that was in other data.
pub fn forget_old_data(object: &ControlPlane, etcd: Option<&EtcdCluster>, context: &Context<'_>) {
    let status = object.status.as_ref();
    let applied_to = status.and_then(|status| status.etcd_cluster_id.as_deref());
    if applied_to.is_some() && applied_to != settled_id(etcd) {
        context.memory.objects.forget();
        context.memory.system.forget();
        context.memory.swept.forget();
    }
}
