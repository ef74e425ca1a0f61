//! Which pods have to leave a Node before it is deleted, and how long they may take. Pure.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;

use crate::crd::OnDrainTimeout;
use crate::domain::{rfc3339, untrusted};
use crate::out_of_service::Pods;

/// The default of `drain.timeout`.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(600);
/// Annotation of the pods of an operator that manages its own cluster.
const STAYS: &str = "seedbed.dev/stays-on-drain";
/// How long pods that are deleted at the deadline may take to end.
const LAST_GRACE: SignedDuration = SignedDuration::from_secs(60);

/// How the message of a drain begins that only a person can end.
const HELD: &str =
    "blocked by a PodDisruptionBudget (raise it, or set rollout.onDrainTimeout: Delete)";

/// How long a drain lets budgets refuse evictions, and what it does then.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrainLimit {
    pub timeout: Duration,
    pub then: OnDrainTimeout,
}

impl From<Duration> for DrainLimit {
    fn from(timeout: Duration) -> Self {
        Self {
            timeout,
            then: OnDrainTimeout::default(),
        }
    }
}

impl DrainLimit {
    /// The phase of a drain that began at `started`.
    pub fn phase(self, started: Timestamp, now: Timestamp) -> Phase {
        match self.then {
            OnDrainTimeout::Delete => phase(started, self.timeout, now),
            OnDrainTimeout::Wait => Phase::Evicting,
        }
    }

    /// Whether evictions may still wait for a better moment. At least half of the timeout is left for budgets.
    pub fn may_pause(self, started: Timestamp, now: Timestamp) -> bool {
        phase(started, self.timeout.min(DRAIN_TIMEOUT) / 2, now) == Phase::Evicting
    }

    /// Whether a pod was told to end and has not, although both it and the drain have had their time. Its machine may be dead.
    pub fn gives_up_on(self, pod: &Pod, started: Timestamp, now: Timestamp) -> bool {
        phase(started, self.timeout, now) == Phase::Over && progress(pod, now) == Pods::Overdue
    }

    /// What a drain waits for. `left` has the state of each pod, and `is_refused` says that one of them may not be evicted.
    pub fn waits_for(
        self,
        mut left: Vec<String>,
        is_refused: bool,
        started: Timestamp,
        now: Timestamp,
    ) -> Unfinished {
        if self.then == OnDrainTimeout::Delete {
            return waits_for(left, started, self.timeout).into();
        }
        left.sort();
        let left = left.join(", ");
        let is_held = is_refused && phase(started, self.timeout, now) != Phase::Evicting;
        let why = if is_held {
            format!("{HELD}: {left}")
        } else {
            left
        };
        Unfinished { why, is_held }
    }
}

/// A drain, or another step of a machine, that is not done.
#[doc(hidden)]
#[derive(Debug)]
pub struct Unfinished {
    /// What it waits for or what prevents it, for people.
    pub why: String,
    /// It is a drain that only a person can end.
    pub is_held: bool,
}

impl From<String> for Unfinished {
    fn from(why: String) -> Self {
        Self {
            why,
            is_held: false,
        }
    }
}

/// The phase of a drain, by the clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Evictions, which PodDisruptionBudgets may refuse.
    Evicting,
    /// The deadline has passed: pods are deleted, whatever their budgets say.
    Deleting,
    /// Pods that are left now stay behind: nothing on the machine ends them.
    Over,
}

/// The phase of a drain that began at `started`.
pub fn phase(started: Timestamp, timeout: Duration, now: Timestamp) -> Phase {
    let timeout = SignedDuration::try_from(timeout).unwrap_or(SignedDuration::MAX);
    let since = now.duration_since(started);
    if since < timeout {
        Phase::Evicting
    } else if since < timeout.saturating_add(LAST_GRACE) {
        Phase::Deleting
    } else {
        Phase::Over
    }
}

/// When a drain counts as begun. `watched` is for how long the operator has looked after it without a break. If the operator
/// was away when the deadline passed, pods are still deleted before their Node, and have time to end.
pub fn counted_from(
    started: Timestamp,
    timeout: Duration,
    now: Timestamp,
    watched: Duration,
) -> Timestamp {
    let earliest = now.checked_sub(timeout.saturating_add(watched));
    earliest.map_or(started, |earliest| started.max(earliest))
}

/// A message about what a drain waits for. `left` has the state of each pod.
pub fn waits_for(mut left: Vec<String>, started: Timestamp, timeout: Duration) -> String {
    left.sort();
    let by = rfc3339(started.checked_add(timeout).unwrap_or(Timestamp::MAX));
    format!("{} (evictions may be refused until {by})", left.join(", "))
}

/// A message that a pod may not be evicted now, with the reason of the API server, such as a PodDisruptionBudget.
pub fn refused(pod: &str, why: &str) -> String {
    format!("{pod} may not be evicted: {}", untrusted(why, 160))
}

/// Whether this is the API server's mirror of a static pod.
#[doc(hidden)]
pub fn is_mirror(pod: &Pod) -> bool {
    let annotations = pod.metadata.annotations.as_ref();
    annotations.is_some_and(|all| all.contains_key("kubernetes.io/config.mirror"))
}

/// Whether a pod has to leave a Node that comes back, as in `kubectl drain`.
pub fn has_to_leave(pod: &Pod) -> bool {
    let annotations = pod.metadata.annotations.as_ref();
    // Without it, nothing would end the drain of the only Node, or uncordon that Node.
    let is_operator = annotations.is_some_and(|all| all.contains_key(STAYS));
    can_move(pod) && !is_operator
}

/// Whether a pod has to leave a Node that is deleted, and whose drain began at `started`. A pod that has come back in spite of the
/// cordon would do so for ever.
#[doc(hidden)]
pub fn has_to_leave_for_good(pod: &Pod, started: Timestamp) -> bool {
    let mut tolerations = pod.spec.iter().flat_map(|spec| &spec.tolerations).flatten();
    let ignores_cordon = tolerations.any(|toleration| {
        let key = toleration.key.as_deref().unwrap_or_default();
        let effect = toleration.effect.as_deref().unwrap_or_default();
        matches!(key, "" | "node.kubernetes.io/unschedulable")
            && matches!(effect, "" | "NoSchedule")
    });
    let created = pod.metadata.creation_timestamp.as_ref();
    let has_returned = ignores_cordon && created.is_some_and(|created| created.0 > started);
    can_move(pod) && (is_stateful(pod) || !has_returned)
}

/// Static pods, pods of DaemonSets and pods that have ended do not go on elsewhere.
#[doc(hidden)]
pub fn can_move(pod: &Pod) -> bool {
    let status = pod.status.as_ref();
    let phase = status.and_then(|status| status.phase.as_deref());
    let has_ended = matches!(phase, Some("Succeeded" | "Failed"));
    !is_mirror(pod) && !is_controlled_by(pod, "DaemonSet") && !has_ended
}

/// Whether the pod's successor starts only once this one is deleted.
#[doc(hidden)]
pub fn is_stateful(pod: &Pod) -> bool {
    is_controlled_by(pod, "StatefulSet")
}

fn is_controlled_by(pod: &Pod, kind: &str) -> bool {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    owners.any(|owner| owner.controller == Some(true) && owner.kind == kind)
}

/// How far a pod is with leaving.
#[doc(hidden)]
pub fn progress(pod: &Pod, now: Timestamp) -> Pods {
    match &pod.metadata.deletion_timestamp {
        None => Pods::Running,
        Some(due) if now.duration_since(due.0) >= LAST_GRACE => Pods::Overdue,
        Some(_) => Pods::Ending,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn pod(fields: Value) -> Pod {
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn only_pods_that_would_go_on_elsewhere_have_to_leave() {
        let owned = |kind: &str| {
            json!({"metadata": {"ownerReferences": [{
                "apiVersion": "apps/v1", "kind": kind, "name": "x", "uid": "1", "controller": true,
            }]}})
        };
        assert!(has_to_leave(&pod(json!({}))));
        assert!(has_to_leave(&pod(owned("ReplicaSet"))));
        assert!(!has_to_leave(&pod(owned("DaemonSet"))));
        let mirror = json!({"metadata": {"annotations": {"kubernetes.io/config.mirror": "x"}}});
        assert!(!has_to_leave(&pod(mirror)));
        assert!(!has_to_leave(&pod(
            json!({"status": {"phase": "Succeeded"}})
        )));
    }

    #[test]
    fn a_node_that_is_deleted_keeps_only_pods_that_ignore_its_cordon() {
        let started = Timestamp::from_second(100).unwrap();
        let leaves = |kind: &str, created: i64, tolerations: Value| {
            let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": "x", "uid": "1", "controller": true});
            let metadata = json!({
                "annotations": {STAYS: ""},
                "creationTimestamp": Timestamp::from_second(created).unwrap(),
                "ownerReferences": [owner],
            });
            let spec = json!({"containers": [], "tolerations": tolerations});
            has_to_leave_for_good(&pod(json!({"metadata": metadata, "spec": spec})), started)
        };
        let everything = || json!([{"operator": "Exists"}]);
        assert!(leaves("ReplicaSet", 200, json!([])));
        assert!(leaves("ReplicaSet", 50, everything()));
        assert!(!leaves("ReplicaSet", 200, everything()));
        assert!(leaves("StatefulSet", 200, everything()));
    }

    #[test]
    fn budgets_count_until_the_deadline() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let phase = |second| phase(at(100), Duration::from_secs(600), at(second));
        assert_eq!(phase(100), Phase::Evicting);
        assert_eq!(phase(699), Phase::Evicting);
        assert_eq!(phase(700), Phase::Deleting);
        assert_eq!(phase(760), Phase::Over);
    }

    #[test]
    fn a_drain_that_waits_for_budgets_does_not_wait_for_a_dead_machine() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let limit = DrainLimit {
            timeout: DRAIN_TIMEOUT,
            then: OnDrainTimeout::Wait,
        };
        let ending = pod(json!({"metadata": {"deletionTimestamp": at(9000)}}));
        assert!(!limit.gives_up_on(&pod(json!({})), at(0), at(9999)));
        assert!(!limit.gives_up_on(&ending, at(0), at(9059)));
        assert!(limit.gives_up_on(&ending, at(0), at(9060)));
    }

    /// The operator or the API server was down, or the pool was paused.
    #[test]
    fn no_node_goes_before_somebody_has_sent_its_pods_away() {
        let (timeout, at) = (Duration::from_secs(600), Timestamp::from_second);
        let phase = |second, watched| {
            let (now, watched) = (at(second).unwrap(), Duration::from_secs(watched));
            let started = counted_from(at(100).unwrap(), timeout, now, watched);
            phase(started, timeout, now)
        };
        assert_eq!(phase(9000, 0), Phase::Deleting);
        assert_eq!(phase(9059, 59), Phase::Deleting);
        assert_eq!(phase(9060, 60), Phase::Over);
        // If the operator was there all the time, a drain counts from its beginning.
        assert_eq!(phase(699, 599), Phase::Evicting);
        assert_eq!(phase(700, 9000), Phase::Deleting);
        assert_eq!(phase(760, 660), Phase::Over);
    }
}
