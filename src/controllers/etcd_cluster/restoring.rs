//! Leaves the members of a cluster alone while an EtcdRestore replaces them.

use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::crd::{EtcdCluster, EtcdRestore};
use seedbed_core::membership::History;
use seedbed_core::objects::names::ANNOTATION_RESTORING;

use super::memory::Context;
use super::status;
use crate::error::Error;

/// Reports the restore of this name, or removes its annotation if somebody has deleted it halfway.
pub async fn hold(
    cluster: &EtcdCluster,
    restore: &str,
    context: &Context<'_>,
) -> Result<(), Error> {
    // What was known of the members does not apply to the next cluster.
    context.memory.probes.keep(History::default());
    let found = get_opt::<EtcdRestore>(&context.api(cluster), restore).await;
    let found = found.map_err(Error::api("reading an EtcdRestore"))?;
    if found.is_some_and(|found| found.phase().is_under_way()) {
        let said = status::restoring(cluster, restore, context.clock.now());
        return super::write(cluster, said, context).await.map(drop);
    }
    let mut released = cluster.clone();
    released.annotations_mut().remove(ANNOTATION_RESTORING);
    let api: Api<EtcdCluster> = context.api(cluster);
    let written = api
        .replace(&cluster.name_any(), &PostParams::default(), &released)
        .await;
    written
        .map(drop)
        .map_err(Error::api("annotating the EtcdCluster"))
}
