//! Reads what people and providers say about machines, from the annotations of machine-config Secrets.

use std::collections::BTreeMap;

use kube::ResourceExt;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::objects::etcd_cluster::{controller, label, owner};
use seedbed_core::objects::marks::Mark;
use seedbed_core::objects::names;

use crate::context::Context;
use crate::error::Error;
use crate::owned_secrets::marks;

/// The marks as the watch has reported them: good enough to plan a step, but not to take it.
pub async fn seen(
    cluster: &EtcdCluster,
    context: &Context,
) -> Result<BTreeMap<String, Mark>, Error> {
    let seen = match owner(cluster) {
        Some(_) => &context.secret_indexes.stacked,
        None => &context.secret_indexes.etcd_clusters,
    };
    let namespace = cluster.namespace().unwrap_or_default();
    match seen.marks(&namespace, &controller(cluster)) {
        Some(marks) => Ok(marks),
        None => live(cluster, context).await,
    }
}

/// The marks as they are stored now. Only reads the metadata of the Secrets.
pub async fn live(
    cluster: &EtcdCluster,
    context: &Context,
) -> Result<BTreeMap<String, Mark>, Error> {
    let configs = names::machine_configs_under(label(cluster), &cluster.name_any());
    marks(cluster, &configs, &controller(cluster), context).await
}
