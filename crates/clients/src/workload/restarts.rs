//! Restarts of kube-proxy and CoreDNS, and what has to wait for them. While kube-proxy restarts on a Node, that Node still routes
//! to pods that have gone. So neither evictions nor an update of CoreDNS may remove any.
//!
//! Every pod that stops or starts changes its owner's status, and managed fields have the time of that. So the pods need not be
//! read: a large cluster has thousands.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use kube::core::ApiResource;
use kube::{Client, Resource};
use seedbed_core::json_text;
use serde::de::DeserializeOwned;

use super::FIELD_MANAGER;
use super::client::CALL_DEADLINE;
use crate::kube_ext::apply::live;
use crate::kube_ext::call::CallError;

/// kube-proxy has no readiness probe, so its pod is ready before it has written any rule. On a busy machine, that takes 20 s.
const FIRST_SYNC: SignedDuration = SignedDuration::from_secs(30);
/// How long a pod may take to pull its image and start. After that, its Node is probably down, and waiting does not help.
const START: SignedDuration = SignedDuration::from_mins(2);
/// How long CoreDNS waits at most. In a large cluster, kube-proxy's rollout takes hours.
const LONGEST: SignedDuration = SignedDuration::from_mins(5);

/// The addon that evictions have to wait for. CoreDNS has no budget, so a drain could take the one pod that its rollout leaves.
pub(super) async fn before_evictions(
    client: &Client,
    now: Timestamp,
) -> Result<Option<&'static str>, CallError> {
    let set = read(client, "kube-proxy").await?;
    if set.is_some_and(|set| is_starting(&set, now)) {
        return Ok(Some("kube-proxy"));
    }
    let dns = read(client, "coredns").await?;
    Ok(dns.filter(|dns| is_updating(dns, now)).map(|_| "CoreDNS"))
}

/// Whether an update of CoreDNS has to wait for that of kube-proxy.
pub(super) async fn holds_dns(client: &Client, now: Timestamp) -> Result<bool, CallError> {
    let set = read(client, "kube-proxy").await?;
    Ok(set.is_some_and(|set| {
        is_starting(&set, now) && was_changed(&set, Some(FIELD_MANAGER), LONGEST, now)
    }))
}

/// Whether every Node has a pod of the current template.
pub fn is_rolled_out(set: &DaemonSet) -> bool {
    let status = set.status.clone().unwrap_or_default();
    status.observed_generation == set.metadata.generation
        && status.updated_number_scheduled.unwrap_or_default() >= status.desired_number_scheduled
}

/// Whether all its pods are of the current template.
pub fn has_no_old_pods(deployment: &Deployment) -> bool {
    let status = deployment.status.clone().unwrap_or_default();
    status.observed_generation == deployment.metadata.generation
        && status.updated_replicas == status.replicas
}

/// Whether a pod is being replaced, or has only just started, on any Node.
fn is_starting(set: &DaemonSet, now: Timestamp) -> bool {
    let status = set.status.clone().unwrap_or_default();
    let do_all_run = is_rolled_out(set) && status.number_ready >= status.desired_number_scheduled;
    let needed = if do_all_run { FIRST_SYNC } else { START };
    status.desired_number_scheduled > 0 && was_changed(set, None, needed, now)
}

/// Whether Seedbed has just changed it, and its pods are still being replaced.
fn is_updating(dns: &Deployment, now: Timestamp) -> bool {
    let status = dns.status.clone().unwrap_or_default();
    let is_done = has_no_old_pods(dns) && status.available_replicas == status.replicas;
    status.replicas > Some(0) && !is_done && was_changed(dns, Some(FIELD_MANAGER), START, now)
}

/// Whether `manager`, or else anybody, has changed an object within `period`.
fn was_changed(
    object: &impl Resource,
    manager: Option<&str>,
    period: SignedDuration,
    now: Timestamp,
) -> bool {
    let writes = object.meta().managed_fields.iter().flatten();
    let writes = writes.filter(|write| manager.is_none() || write.manager.as_deref() == manager);
    let mut times = writes.filter_map(|write| write.time.as_ref());
    // The API server's clock may be ahead.
    times.any(|time| now.duration_since(time.0).abs() < period)
}

/// An object of `kube-system`, with its managed fields.
async fn read<K>(client: &Client, name: &str) -> Result<Option<K>, CallError>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let kind = ApiResource::erase::<K>(&());
    let found = live(client, &kind, Some("kube-system"), name, CALL_DEADLINE).await?;
    Ok(found.and_then(|found| json_text::from_value(&found).ok()))
}
