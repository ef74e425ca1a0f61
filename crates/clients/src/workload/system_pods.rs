//! The pods that the whole cluster depends on: how many are ready, and which crash or cannot start.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use kube::api::ListParams;
use kube::core::Selector;
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ComponentStatus, FailingPod};
use seedbed_core::domain::{NodeName, untrusted};
use seedbed_core::workload::firewall;

use super::client::CALL_DEADLINE;
use super::dns::CrowdedDns;
use super::drain_rules::is_mirror;
use super::pages::pages;
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::read::{Foreign, get_opt};

impl Foreign for DaemonSet {}
impl Foreign for Deployment {}

/// As in `status.failingPods`.
const MOST: usize = 8;

#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct SystemPods {
    pub components: Vec<ComponentStatus>,
    /// Static pods of the control plane, and one for each component at most.
    pub failing_pods: Vec<FailingPod>,
}

impl SystemPods {
    #[doc(hidden)]
    pub fn are_ready(&self) -> bool {
        self.components.iter().all(|one| one.ready >= one.desired)
    }

    /// Whether pods are missing or about to move, and none is known to fail.
    pub fn is_starting(&self) -> bool {
        let is_crowded = self.components.iter().any(|one| one.only_node.is_some());
        self.failing_pods.is_empty() && (is_crowded || !self.are_ready())
    }
}

/// A component, and the selector of its pods.
type Owner = (ComponentStatus, String);

/// kube-proxy, the DaemonSets of the network plugin, CoreDNS, and these `deployments`, causes before their effects.
/// The pods of a DaemonSet are only read if it lacks some: a large cluster has thousands.
#[doc(hidden)]
pub async fn system_pods(
    client: &Client,
    deployments: [Option<(&str, &str)>; 2],
) -> Result<(SystemPods, Option<CrowdedDns>), CallError> {
    let (sets, all) = (Api::all(client.clone()), ListParams::default());
    let (mut owners, _) = pages(&sets, &all, MOST - 2, Bound::KeptBytes, of_network).await?;
    owners.sort_by_key(|(component, _)| component.name != "kube-proxy");
    let mut crowded = None;
    if let Some((mut dns, selector)) = core_dns(client).await?.and_then(of_deployment) {
        crowded = CrowdedDns::find(client).await?;
        dns.only_node = crowded.as_ref().map(|crowded| crowded.node.clone());
        owners.push((dns, selector));
    }
    for (namespace, name) in deployments.into_iter().flatten() {
        let deployments = Api::namespaced(client.clone(), namespace);
        owners.extend(
            within(CALL_DEADLINE, get_opt(&deployments, name))
                .await?
                .and_then(of_deployment),
        );
    }
    let mut found = SystemPods::default();
    let static_pods = ListParams::default().labels("tier=control-plane");
    let pods = Api::namespaced(client.clone(), "kube-system");
    found.failing_pods = pages(
        &pods,
        &static_pods,
        MOST / 2,
        Bound::KeptBytes,
        |pod: Pod| failure(&pod),
    )
    .await?
    .0;
    for (component, selector) in owners {
        if component.ready < component.desired && found.failing_pods.len() < MOST {
            let pods = Api::namespaced(client.clone(), &component.namespace);
            let which = ListParams::default().labels(&selector);
            let judge = |pod: Pod| failure(&pod);
            found
                .failing_pods
                .extend(pages(&pods, &which, 1, Bound::KeptBytes, judge).await?.0);
        }
        found.components.push(component);
    }
    Ok((found, crowded))
}

/// The Deployment of CoreDNS, if there is one.
#[doc(hidden)]
pub async fn core_dns(client: &Client) -> Result<Option<Deployment>, CallError> {
    let deployments = Api::namespaced(client.clone(), "kube-system");
    within(CALL_DEADLINE, get_opt(&deployments, "coredns")).await
}

/// `None`: it is not part of the Nodes' network.
fn of_network(set: DaemonSet) -> Option<Owner> {
    let (pod, status) = set.spec.template.spec.zip(set.status)?;
    if pod.host_network != Some(true)
        || pod.priority_class_name.as_deref() != Some("system-node-critical")
        // No application needs it, and it has a check of its own.
        || set.metadata.name.as_deref() == Some(firewall::NAME)
    {
        return None;
    }
    owner(
        &set.metadata,
        set.spec.selector,
        status.number_ready,
        status.desired_number_scheduled,
    )
}

fn of_deployment(deployment: Deployment) -> Option<Owner> {
    let (status, spec) = (deployment.status?, deployment.spec);
    // The extra pod of an update counts too, or a broken version would go unnoticed while the old pods serve.
    let desired = spec.replicas.max(status.replicas);
    owner(
        &deployment.metadata,
        spec.selector,
        status.ready_replicas.unwrap_or(0),
        desired.unwrap_or(1),
    )
}

fn owner(
    metadata: &ObjectMeta,
    selector: LabelSelector,
    ready: i32,
    desired: i32,
) -> Option<Owner> {
    let component = ComponentStatus {
        namespace: name(metadata.namespace.as_deref()?)?,
        name: name(metadata.name.as_deref()?)?,
        ready,
        desired,
        only_node: None,
    };
    Some((component, Selector::try_from(selector).ok()?.to_string()))
}

/// Names end up in URLs, and in commands that people paste into a shell.
pub(super) fn name(text: &str) -> Option<String> {
    Some(text.parse::<NodeName>().ok()?.to_string())
}

/// What is wrong with a pod, if waiting will not help. The text stays the same from one restart to the next.
#[doc(hidden)]
pub fn failure(pod: &Pod) -> Option<FailingPod> {
    let status = pod.status.as_ref()?;
    let containers = [&status.init_container_statuses, &status.container_statuses];
    let mut containers = containers.into_iter().flatten().flatten();
    let (crashing_container, message) = containers.find_map(|container| {
        if crashes(container) && !was_stopped(pod, container) {
            return Some((name(&container.name), "keeps crashing".to_owned()));
        }
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let message = match waiting.reason.as_deref()? {
            "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                format!("cannot pull image {}", container.image)
            }
            "CreateContainerConfigError" | "CreateContainerError" => {
                format!("cannot start: {}", waiting.message.as_deref()?)
            }
            _ => return None,
        };
        Some((None, untrusted(&message, 512)))
    })?;
    Some(FailingPod {
        namespace: name(pod.metadata.namespace.as_deref()?)?,
        name: name(pod.metadata.name.as_deref()?)?,
        node: name(pod.spec.as_ref()?.node_name.as_deref()?)?,
        crashing_container,
        message,
    })
}

/// Between two attempts, a container is either waiting or has just ended. One end is no loop: it may have been a reboot.
fn crashes(container: &ContainerStatus) -> bool {
    let state = container.state.clone().unwrap_or_default();
    let reason = state.waiting.and_then(|waiting| waiting.reason);
    let has_failed = state.terminated.is_some_and(|end| end.exit_code != 0);
    container.restart_count > 1 && (has_failed || reason.as_deref() == Some("CrashLoopBackOff"))
}

/// The kubelet also backs off from a static pod that a rollout has stopped twice within ten minutes. That one exits with 0.
fn was_stopped(pod: &Pod, container: &ContainerStatus) -> bool {
    let mut states = [&container.state, &container.last_state]
        .into_iter()
        .flatten();
    let end = states.find_map(|state| state.terminated.as_ref());
    is_mirror(pod) && end.is_some_and(|end| end.exit_code == 0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn judged(name: &str, restarts: i32, state: &Value) -> Option<String> {
        let container = json!({
            "name": "main", "image": "example.net/a:1", "imageID": "", "ready": false, "restartCount": restarts, "state": state,
        });
        let pod = json!({
            "metadata": {"name": name, "namespace": "kube-system"},
            "spec": {"nodeName": "cp-1", "containers": []},
            "status": {"containerStatuses": [container]},
        });
        Some(failure(&serde_json::from_value(pod).unwrap())?.message)
    }

    #[test]
    fn a_pod_fails_only_if_waiting_will_not_help() {
        let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
        let ended = json!({"terminated": {"exitCode": 1}});
        for (restarts, state, wanted) in [
            (3, waiting("CrashLoopBackOff"), Some("keeps crashing")),
            (4, ended.clone(), Some("keeps crashing")),
            (1, ended, None),
            (9, json!({"running": {}}), None),
            (0, waiting("ContainerCreating"), None),
            (
                0,
                waiting("ImagePullBackOff"),
                Some("cannot pull image example.net/a:1"),
            ),
        ] {
            assert_eq!(judged("a", restarts, &state).as_deref(), wanted, "{state}");
        }
        assert_eq!(judged("a; reboot", 3, &waiting("CrashLoopBackOff")), None);
    }

    #[test]
    fn a_static_pod_that_was_stopped_has_not_crashed() {
        let fails = |annotation: &str, exit_code: i32| {
            let container = json!({
                "name": "main", "image": "a", "imageID": "", "ready": false, "restartCount": 3,
                "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                "lastState": {"terminated": {"exitCode": exit_code}},
            });
            let pod = json!({
                "metadata": {"name": "a", "namespace": "kube-system", "annotations": {annotation: "x"}},
                "spec": {"nodeName": "cp-1", "containers": []},
                "status": {"containerStatuses": [container]},
            });
            failure(&serde_json::from_value(pod).unwrap()).is_some()
        };
        assert!(!fails("kubernetes.io/config.mirror", 0));
        assert!(fails("kubernetes.io/config.mirror", 1));
        assert!(fails("example.com/other", 0), "its liveness probe fails");
    }
}
