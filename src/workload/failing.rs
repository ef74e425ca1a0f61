//! Finds pods that the whole cluster depends on, and that crash or cannot start.

use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::ListParams;
use kube::core::Selector;
use kube::{Api, Client};

use super::client::CALL_DEADLINE;
use super::pages::pages;
use crate::bounds::Bound;
use crate::crd::FailingPod;
use crate::domain::{NodeName, untrusted};
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::read::{Foreign, get_opt};

impl Foreign for DaemonSet {}
impl Foreign for Deployment {}

/// As in `status.failingPods`.
const MOST: usize = 8;

/// One failing pod each of kube-proxy, the DaemonSets of the network plugin, and CoreDNS, causes before their effects. Pods are
/// only read where their owner lacks some: a large cluster has thousands.
pub(crate) async fn failing_pods(client: &Client) -> Result<Vec<FailingPod>, CallError> {
    let (sets, all) = (Api::all(client.clone()), ListParams::default());
    let (mut owners, _) = pages(&sets, &all, MOST - 1, Bound::KeptBytes, lacks_pods).await?;
    owners.sort_by_key(|(_, selector)| selector != "k8s-app=kube-proxy");
    let dns = core_dns(client).await?;
    let dns = dns.filter(|dns| {
        dns.status
            .iter()
            .any(|it| it.unavailable_replicas > Some(0))
    });
    let dns = dns.and_then(|dns| labels(dns.spec.selector));
    owners.extend(dns.map(|selector| ("kube-system".to_owned(), selector)));
    let mut failing = Vec::new();
    for (namespace, selector) in owners {
        let pods = Api::namespaced(client.clone(), &namespace);
        let which = ListParams::default().labels(&selector);
        let judge = |pod: Pod| failure(&pod);
        failing.extend(pages(&pods, &which, 1, Bound::KeptBytes, judge).await?.0);
    }
    Ok(failing)
}

/// The Deployment of CoreDNS, if there is one.
pub(crate) async fn core_dns(client: &Client) -> Result<Option<Deployment>, CallError> {
    let deployments = Api::namespaced(client.clone(), "kube-system");
    within(CALL_DEADLINE, get_opt(&deployments, "coredns")).await
}

/// Namespace and selector of a DaemonSet that is part of the Nodes' network, and has unavailable pods.
fn lacks_pods(set: DaemonSet) -> Option<(String, String)> {
    let spec = set.spec;
    let pod = spec.template.spec?;
    let is_network = pod.host_network == Some(true)
        && pod.priority_class_name.as_deref() == Some("system-node-critical");
    if !is_network || set.status?.number_unavailable? == 0 {
        return None;
    }
    Some((
        name(set.metadata.namespace.as_deref()?)?,
        labels(spec.selector)?,
    ))
}

fn labels(selector: LabelSelector) -> Option<String> {
    Some(Selector::try_from(selector).ok()?.to_string())
}

/// Names end up in URLs, and in commands that people paste into a shell.
fn name(text: &str) -> Option<String> {
    Some(text.parse::<NodeName>().ok()?.to_string())
}

/// What is wrong with a pod, if waiting will not help. The text stays the same from one restart to the next.
pub(crate) fn failure(pod: &Pod) -> Option<FailingPod> {
    let status = pod.status.as_ref()?;
    let containers = [&status.init_container_statuses, &status.container_statuses];
    let mut containers = containers.into_iter().flatten().flatten();
    let (crashing_container, message) = containers.find_map(|container| {
        if crashes(container) {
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
}
