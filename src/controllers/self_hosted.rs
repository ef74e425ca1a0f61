//! Keeps the operator of a cluster that manages itself from working beside one in another seed.
//!
//! Such a cluster is moved out while it has no API, so nobody can hold its own objects then, and its operator comes back with
//! the API. There are two fences. The operator outside holds these objects as soon as an API server answers. And the one inside
//! changes nothing if etcd was restored, which needs no help from outside.

use std::sync::atomic::Ordering;

use kube::api::{ListParams, Patch, PatchParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::{CallError, send, within};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::workload::client::CALL_DEADLINE;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::machine::restore::Staging;
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::names;
use serde_json::json;

use super::context::Context;
use super::error::Error;
use super::etcd_cluster::serving_clusters;

/// The fence inside. Asks etcd until it has answered with the recorded ID once: a restore ends this process with its lease.
pub(super) async fn restored(
    object: &ControlPlane,
    context: &Context,
) -> Result<Option<Hold>, Error> {
    let is_known = &context.workloads.knows_own_etcd;
    let is_at_risk = object.is_self_hosted() && object.spec.has_stacked_etcd();
    if !is_at_risk || is_known.load(Ordering::Relaxed) {
        return Ok(None);
    }
    let api: Api<EtcdCluster> = context.api(object);
    let etcd = get_opt(&api, &object.name_any()).await;
    let Some(etcd) = etcd.map_err(Error::api("reading the EtcdCluster"))? else {
        return Ok(None);
    };
    let Some(recorded) = etcd.status.as_ref().and_then(|it| it.cluster_id.as_ref()) else {
        return Ok(None);
    };
    let serving = Box::pin(serving_clusters(&etcd, context)).await?;
    if serving.is_empty() {
        return Ok(is_bumped(&etcd, &api)
            .await?
            .then_some(Hold::RestoredElsewhere));
    }
    let other = serving.iter().find(|id| id.to_string() != *recorded);
    is_known.store(other.is_none(), Ordering::Relaxed);
    Ok(other.copied().map(Hold::Restored))
}

/// Whether the API server's revision has leapt since the members last answered, as it does in a restore. If not, this is the
/// recorded cluster, whose members may only be waiting for new certificates.
async fn is_bumped(etcd: &EtcdCluster, api: &Api<EtcdCluster>) -> Result<bool, Error> {
    let listed = api.list_metadata(&ListParams::default().limit(1)).await;
    let now = listed
        .map_err(Error::api("reading the revision"))?
        .metadata
        .resource_version;
    let now = now.and_then(|text| text.parse::<i64>().ok());
    let seen = etcd.status.as_ref().and_then(|status| status.revision);
    Ok(now
        .zip(seen)
        .is_some_and(|(now, seen)| now.saturating_sub(seen) >= Staging::MARGIN))
}

/// The fence outside: holds the ControlPlane that the cluster behind `workload` has for itself, and so its EtcdCluster and its
/// pools. Looks every time, because each restore brings back one without the hold.
pub(super) async fn hold_inner(object: &ControlPlane, workload: &Client) -> Result<(), CallError> {
    let namespace = object.annotations().get(names::ANNOTATION_HOSTED_IN);
    let is_name = |name: &&String| name.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-');
    let Some(namespace) = namespace.filter(|it| is_name(it) && !object.is_self_hosted()) else {
        return Ok(());
    };
    let api = Api::<PartialObjectMeta<ControlPlane>>::namespaced(workload.clone(), namespace);
    let name = object.name_any();
    let is_free = |inner: &PartialObjectMeta<ControlPlane>| {
        inner.uid() != object.uid() && Hold::of_move(inner).is_none()
    };
    let inner = within(CALL_DEADLINE, get_opt(&api, &name)).await?;
    if inner.filter(is_free).is_some() {
        let seed = format!("another seed, UID {}", object.uid().unwrap_or_default());
        let held = json!({"metadata": {"annotations": {names::ANNOTATION_MOVED_TO: seed}}});
        let (params, held) = (PatchParams::default(), Patch::Merge(held));
        within(
            CALL_DEADLINE,
            send(&api, |to| to.patch(&name, &params, &held)),
        )
        .await?;
    }
    Ok(())
}
