//! Keeps the DaemonSet that filters Flannel's VXLAN, and finds where it does not. `seedbed_core::workload::firewall` has the design.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, LogParams};
use kube::core::ApiResource;
use kube::{Api, Client, ResourceExt};
use seedbed_core::bounds::Bound;
use seedbed_core::builtin::NAMESPACE;
use seedbed_core::domain::untrusted;
use seedbed_core::workload::firewall::{LABEL, NAME};
use serde::Serialize;
use serde_json::Value;

use super::client::CALL_DEADLINE;
use super::drain_rules::is_mirror;
use super::own_objects::keep_object;
use super::pages::pages;
use super::pod_check::has_settled;
use super::system_pods::{failure, name};
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::read::get_opt;

/// Most pods that one round looks into.
const AT_ONCE: usize = 16;

/// Makes the DaemonSet exist as it is given; `None`: deletes it.
pub async fn keep(client: &Client, daemon_set: Option<Value>) -> Result<(), CallError> {
    let resource = ApiResource::erase::<DaemonSet>(&());
    keep_object(client, &resource, NAME, daemon_set).await
}

/// Why a Ready Node has no filter, for the first such Node.
pub async fn first_gap(client: &Client, now: Timestamp) -> Result<Option<String>, CallError> {
    let sets = Api::<DaemonSet>::namespaced(client.clone(), NAMESPACE);
    let set = within(CALL_DEADLINE, get_opt(&sets, NAME)).await?;
    let counts = set.and_then(|set| set.status).unwrap_or_default();
    if counts.current_number_scheduled < counts.desired_number_scheduled {
        return Ok(Some(format!(
            "Flannel takes packets from any host where DaemonSet {NAME} has no pod"
        )));
    } else if counts.number_ready >= counts.desired_number_scheduled {
        return Ok(None);
    }
    let pods = Api::<Pod>::namespaced(client.clone(), NAMESPACE);
    let ours = ListParams::default().labels(LABEL);
    let (unready, _) = pages(&pods, &ours, AT_ONCE, Bound::KeptBytes, UnreadyPod::of).await?;
    for pod in unready {
        if has_settled(client, &pod.node, now).await? {
            let why = match pod.failure {
                Some(failure) => format!("pod {} {failure}", pod.name),
                None => last_line(&pods, &pod.name).await,
            };
            return Ok(Some(format!(
                "Flannel on {} takes packets from any host: {why}",
                pod.node
            )));
        }
    }
    Ok(None)
}

#[derive(Serialize)]
struct UnreadyPod {
    name: String,
    node: String,
    failure: Option<String>,
}

impl UnreadyPod {
    fn of(pod: Pod) -> Option<Self> {
        let mut conditions = pod
            .status
            .iter()
            .flat_map(|status| &status.conditions)
            .flatten();
        let is_ready = conditions.any(|one| one.type_ == "ContainersReady" && one.status == "True");
        if is_ready || is_mirror(&pod) {
            return None;
        }
        Some(Self {
            name: name(&pod.name_any())?,
            node: name(pod.spec.as_ref()?.node_name.as_ref()?)?,
            failure: failure(&pod).map(|failing| failing.message),
        })
    }
}

async fn last_line(pods: &Api<Pod>, pod: &str) -> String {
    let params = LogParams {
        tail_lines: Some(1),
        limit_bytes: Some(1024),
        ..LogParams::default()
    };
    match within(CALL_DEADLINE, pods.logs(pod, &params)).await {
        Ok(line) if !line.trim().is_empty() => untrusted(line.trim(), 300),
        _ => format!("pod {pod} is not Ready"),
    }
}
