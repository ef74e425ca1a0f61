//! What the pod check needs to know of one of its pods. Pure.

use std::net::IpAddr;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod, PodCondition};
use kube::ResourceExt;
use seedbed_core::workload::pod_check::{
    ANNOTATION_PEERS, ANNOTATION_POLICY, ANNOTATION_STARTED, LABEL, PORT_CLOSED, PORT_OPEN, START,
};
use serde::Serialize;

use super::STARTING;
use crate::workload::drain_rules::is_mirror;
use crate::workload::system_pods::{failure, name};

/// clap's exit code.
const USAGE_ERROR: i32 = 2;

#[derive(Serialize)]
pub(super) struct CheckPod {
    pub name: String,
    pub uid: String,
    pub node: String,
    pub image: String,
    /// It is a short-lived pod, and no probe.
    pub is_start: bool,
    pub is_ready: bool,
    pub state: State,
    pub peers: String,
    /// A probe has proved at its own start that its Node can start pods.
    pub last_start: Timestamp,
    /// For a short-lived pod, whether it has found the closed port open. For a probe, the last such result.
    pub is_port_open: Option<bool>,
    /// Of a probe: the addons with which that was found.
    pub addons_hash: String,
}

#[derive(Debug, PartialEq, Serialize)]
pub(super) enum State {
    /// It has not started since this time.
    Waiting(Timestamp),
    /// Since this time, with the addresses of its Node and of itself.
    Running(Timestamp, [IpAddr; 2]),
    Ended,
    /// It cannot run for this reason, which says nothing about other pods.
    Unfit(String),
    /// Its Node is silent, or it is between two states.
    Unknown,
}

impl CheckPod {
    /// `None`: it is being deleted, has no Node, or was made by a kubelet, which may give its static pods any label.
    pub(super) fn of(pod: Pod) -> Option<Self> {
        if is_mirror(&pod) || pod.metadata.deletion_timestamp.is_some() {
            return None;
        }
        let (spec, created) = (pod.spec.as_ref()?, pod.creation_timestamp()?.0);
        let is_start = pod.labels().get(LABEL)? == START;
        let annotation = |key| pod.annotations().get(key);
        let noted = annotation(ANNOTATION_POLICY).and_then(|note| note.split_once(' '));
        let (noted_port, addons_hash) = noted.unwrap_or_default();
        let port = end(&pod)
            .and_then(|end| end.message.as_deref())
            .filter(|_| is_start);
        Some(Self {
            is_port_open: match port.unwrap_or(noted_port) {
                PORT_OPEN => Some(true),
                PORT_CLOSED => Some(false),
                _ => None,
            },
            addons_hash: addons_hash.to_owned(),
            name: name(&pod.name_any())?,
            uid: pod.uid()?,
            node: name(spec.node_name.as_ref()?)?,
            image: spec.containers.first()?.image.clone()?,
            is_ready: is_true(&pod, "Ready"),
            state: state(&pod, is_start, created),
            peers: annotation(ANNOTATION_PEERS).cloned().unwrap_or_default(),
            last_start: (annotation(ANNOTATION_STARTED).and_then(|time| time.parse().ok()))
                .unwrap_or(created),
            is_start,
        })
    }

    pub(super) fn running(&self) -> Option<[IpAddr; 2]> {
        match self.state {
            State::Running(_, addresses) => Some(addresses),
            _ => None,
        }
    }

    /// Whether it has had its time, and has not started or is not Ready.
    pub(super) fn is_doubtful(&self, now: Timestamp) -> bool {
        match self.state {
            State::Waiting(since) | State::Running(since, _) => {
                !self.is_ready && now.duration_since(since) >= STARTING
            }
            _ => false,
        }
    }
}

fn state(pod: &Pod, is_start: bool, created: Timestamp) -> State {
    let status = pod.status.clone().unwrap_or_default();
    let container = status.container_statuses.iter().flatten().next();
    let started =
        container.and_then(|one| one.state.as_ref()?.running.as_ref()?.started_at.as_ref());
    let addresses = [&status.host_ip, &status.pod_ip].map(|text| text.as_ref()?.parse().ok());
    let failing = failure(pod);
    match (started, addresses) {
        // A kubelet that has no room fails the pod at once.
        _ if matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")) => State::Ended,
        // An earlier image refuses the arguments, and has proved the start nonetheless.
        _ if is_start && end(pod).is_some_and(|end| end.exit_code == USAGE_ERROR) => State::Ended,
        // The image of a probe may be missing, or be too old to have the command.
        _ if let Some(failing) = failing.filter(|_| !is_start || lacks_image(pod)) => {
            State::Unfit(format!("its pod {}", failing.message))
        }
        _ if is_start => State::Waiting(created),
        // When a Node falls silent, Kubernetes changes only the first of these.
        _ if !is_true(pod, "Ready") && is_true(pod, "ContainersReady") => State::Unknown,
        (Some(since), [Some(node), Some(own)]) => State::Running(since.0, [node, own]),
        _ => lacks_sandbox_since(pod).map_or(State::Unknown, State::Waiting),
    }
}

/// How its container has last ended.
fn end(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let container = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
    let mut states = container.state.iter().chain(&container.last_state);
    states.find_map(|state| state.terminated.as_ref())
}

fn lacks_image(pod: &Pod) -> bool {
    let containers = pod
        .status
        .iter()
        .flat_map(|status| &status.container_statuses);
    let waiting = containers
        .flatten()
        .filter_map(|one| one.state.as_ref()?.waiting.as_ref());
    waiting
        .flat_map(|waiting| &waiting.reason)
        .any(|reason| reason.contains("Image"))
}

fn condition<'a>(pod: &'a Pod, type_: &str) -> Option<&'a PodCondition> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    conditions.iter().find(|condition| condition.type_ == type_)
}

fn is_true(pod: &Pod, type_: &str) -> bool {
    condition(pod, type_).is_some_and(|condition| condition.status == "True")
}

pub(super) fn lacks_sandbox_since(pod: &Pod) -> Option<Timestamp> {
    let sandbox =
        condition(pod, "PodReadyToStartContainers").filter(|one| one.status == "False")?;
    Some(sandbox.last_transition_time.as_ref()?.0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const TIME: &str = "2027-01-01T00:00:00Z";

    fn state_of(role: &str, conditions: &[(&str, &str)], container: &Value) -> State {
        let conditions = conditions.iter().map(
            |(type_, status)| json!({"type": type_, "status": status, "lastTransitionTime": TIME}),
        );
        let container = json!({"name": "check", "image": "a", "imageID": "", "ready": false, "restartCount": 3, "state": container});
        let pod = json!({
            "metadata": {"name": "a", "namespace": "kube-system", "uid": "u", "creationTimestamp": TIME, "labels": {LABEL: role}},
            "spec": {"nodeName": "w-1", "containers": [{"name": "check", "image": "a"}]},
            "status": {"hostIP": "10.0.0.1", "podIP": "10.244.0.2", "conditions": Vec::from_iter(conditions), "containerStatuses": [container]},
        });
        CheckPod::of(serde_json::from_value(pod).unwrap())
            .unwrap()
            .state
    }

    #[test]
    fn only_what_would_stop_any_pod_counts_against_a_node() {
        let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
        let (stuck, running) = (
            State::Waiting(TIME.parse().unwrap()),
            json!({"running": {"startedAt": TIME}}),
        );
        let no_sandbox = [("PodReadyToStartContainers", "False")];
        assert_eq!(
            state_of("probe", &no_sandbox, &waiting("ContainerCreating")),
            stuck
        );
        assert_eq!(state_of(START, &[], &waiting("CrashLoopBackOff")), stuck);
        let ended = |code: i32| state_of(START, &[], &json!({"terminated": {"exitCode": code}}));
        assert_eq!([ended(USAGE_ERROR), ended(128)], [State::Ended, stuck]);
        for (role, reason) in [
            ("probe", "CrashLoopBackOff"),
            ("probe", "ErrImageNeverPull"),
            (START, "ImagePullBackOff"),
        ] {
            assert!(
                matches!(
                    state_of(role, &no_sandbox, &waiting(reason)),
                    State::Unfit(_)
                ),
                "{role} {reason}"
            );
        }
        let silent = [("Ready", "False"), ("ContainersReady", "True")];
        assert_eq!(state_of("probe", &silent, &running), State::Unknown);
        assert!(matches!(
            state_of("probe", &silent[..1], &running),
            State::Running(..)
        ));
    }
}
