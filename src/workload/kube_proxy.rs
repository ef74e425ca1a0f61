//! Whether kube-proxy keeps the rules of all Nodes current. While it restarts, a Node still routes to pods that have gone.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::core::ApiResource;
use kube::{Client, ResourceExt as _};

use super::client::CALL_DEADLINE;
use crate::kube_ext::apply::live;
use crate::kube_ext::call::CallError;

/// kube-proxy has no readiness probe, so its pod is ready before it has written any rule. On a busy machine, that takes 20 s.
const FIRST_SYNC: SignedDuration = SignedDuration::from_secs(30);
/// How long a pod may take to pull its image and start. After that, its Node is probably down, and waiting does not help.
const START: SignedDuration = SignedDuration::from_mins(2);

/// Whether every Node has a pod of the current template.
pub(crate) fn is_rolled_out(set: &DaemonSet) -> bool {
    let status = set.status.clone().unwrap_or_default();
    status.observed_generation == set.metadata.generation
        && status.updated_number_scheduled.unwrap_or_default() >= status.desired_number_scheduled
}

/// Whether kube-proxy is being replaced, or has only just started, on any Node.
pub(super) async fn is_starting(client: &Client, now: Timestamp) -> Result<bool, CallError> {
    let (kind, namespace) = (ApiResource::erase::<DaemonSet>(&()), Some("kube-system"));
    let found = live(client, &kind, namespace, "kube-proxy", CALL_DEADLINE).await?;
    let set = found.and_then(|found| serde_json::from_value(found).ok());
    Ok(set.is_some_and(|set| has_just_changed(&set, now)))
}

/// Every pod that stops or starts changes the status, and managed fields have the time of that. So the pods need not be read: a
/// large cluster has thousands.
fn has_just_changed(set: &DaemonSet, now: Timestamp) -> bool {
    let status = set.status.as_ref();
    let Some(status) = status.filter(|status| status.desired_number_scheduled > 0) else {
        return false;
    };
    let do_all_run = is_rolled_out(set) && status.number_ready >= status.desired_number_scheduled;
    let needed = if do_all_run { FIRST_SYNC } else { START };
    let writes = set.managed_fields().iter();
    let mut times = writes.filter_map(|write| write.time.as_ref());
    // The API server's clock may be ahead.
    times.any(|time| now.duration_since(time.0).abs() < needed)
}
