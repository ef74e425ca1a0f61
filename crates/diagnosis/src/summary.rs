//! What findings come to: the health, the phase with its exit code, and a few words.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::RECONCILING;
use serde::Serialize;

use crate::rules::stall_in_words;
use crate::{Cause, Finding, Outcome, Phase, Tone, message};

/// All that the diagnosis says of one object.
#[derive(Serialize)]
pub struct Verdict {
    pub summary: Summary,
    pub health: Tone,
    /// Causes only, the worst first.
    pub findings: Vec<Finding>,
}

impl Verdict {
    /// `progress` and `conditions` say what the operator does with the object.
    pub(crate) fn of(
        mut findings: Vec<Finding>,
        progress: Phase,
        conditions: &[Condition],
    ) -> Self {
        findings.sort_by_key(|finding| (finding.severity, finding.cause));
        let worst = findings.first();
        let is_unready = findings
            .iter()
            .any(|finding| finding.unready_reason().is_some());
        let (phase, is, next) = worst
            .and_then(|worst| of_outage(worst.cause))
            .unwrap_or_else(|| {
                let phase = if is_unready && progress == Phase::Ready {
                    Phase::Degraded
                } else {
                    progress
                };
                let (is, next) = of_phase(phase, worst.map(|worst| worst.cause), conditions);
                (phase, is, next)
            });
        let actions = findings
            .iter()
            .filter(|finding| finding.severity.needs_a_person() && !finding.is_concern);
        let actions = Vec::from_iter(actions.map(Finding::in_one_line));
        let summary = Summary {
            phase,
            is: is.to_owned(),
            next: next.to_owned(),
            act: if actions.is_empty() {
                "none".to_owned()
            } else {
                actions.join("; ")
            },
        };
        let health = worst.map_or(summary.outcome().tone(), |worst| worst.severity);
        Self {
            summary,
            health,
            findings,
        }
    }
}

/// What a person has to know first. It has to make sense alone: lists, JSON and the dashboard have no details below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// Determines the exit code and the wording.
    pub phase: Phase,
    /// The state in a few words. For a ControlPlane, they follow "NAME is".
    #[serde(rename = "state")]
    pub is: String,
    /// What happens without anybody's help.
    pub next: String,
    /// What a person has to do; "none" if nothing.
    #[serde(rename = "action")]
    pub act: String,
}

impl Summary {
    /// 0: ready; 1: in progress; 2: nothing happens until a person acts.
    pub fn exit_code(&self) -> u8 {
        self.outcome().exit_code()
    }

    fn outcome(&self) -> Outcome {
        let needs_action = matches!(
            self.phase,
            Phase::Stalled
                | Phase::EtcdStalled
                | Phase::Paused
                | Phase::QuorumLost
                | Phase::DatabaseFull
                | Phase::DataCorrupt
                | Phase::MachinesInUse
        );
        Outcome::of(needs_action, self.phase == Phase::Ready)
    }
}

/// The phase, the state and what happens next, if this cause outweighs whatever the operator does.
pub(crate) fn of_outage(cause: Cause) -> Option<(Phase, &'static str, &'static str)> {
    const UNMANAGED: &str = "nothing is repaired, renewed or backed up";
    Some(match cause {
        Cause::LostQuorum => (
            Phase::QuorumLost,
            "down: etcd has lost quorum",
            "nothing until quorum is back",
        ),
        Cause::StateUnknown => (
            Phase::Stalled,
            "in an unknown state: nothing answers the seed",
            UNMANAGED,
        ),
        Cause::UnreachableFromSeed => (
            Phase::Degraded,
            "running, but partly unreachable from the seed",
            "no member of etcd is changed until the seed reaches a majority",
        ),
        Cause::DatabaseFull => (
            Phase::DatabaseFull,
            "read-only, as etcd's database has reached its quota",
            "Seedbed compacts and defragments it, and etcd takes writes again if that frees enough",
        ),
        Cause::DataCorrupt => (
            Phase::DataCorrupt,
            "read-only, as etcd has found the data of a member corrupt",
            "that member is replaced, and etcd takes no writes until the alarm is disarmed",
        ),
        Cause::WebhookDown | Cause::WritesDenied => {
            (Phase::Stalled, "refusing writes", "they fail until you act")
        }
        Cause::EndpointDown => (
            Phase::Stalled,
            "not reachable at its endpoint",
            "its clients fail until that is repaired",
        ),
        Cause::ControllerDown => (
            Phase::Stalled,
            "without a controller manager or a scheduler",
            "running pods go on, but new ones may not start",
        ),
        Cause::OperatorDown => (Phase::Stalled, "not being managed", UNMANAGED),
        _ => return None,
    })
}

/// The state and what happens next, in words that fit any kind.
fn of_phase(phase: Phase, worst: Option<Cause>, conditions: &[Condition]) -> (&'static str, &str) {
    const RECOVERS: &str = "it recovers when the problem is solved";
    match phase {
        Phase::Ready => ("ready", "nothing"),
        Phase::Stalled => {
            let words = stall_in_words(conditions);
            (words.state, words.next)
        }
        Phase::Unseen if conditions.is_empty() => {
            ("waiting for the operator", "the operator reconciles it")
        }
        Phase::Unseen => (
            "waiting for the operator to see its new spec",
            "the operator reconciles it",
        ),
        Phase::Paused if worst == Some(Cause::Moved) => ("not managed by this seed", "nothing"),
        Phase::Paused => ("paused", "nothing until it is resumed"),
        Phase::Deleting => ("being deleted", "its Secrets go with it"),
        Phase::Degraded => ("not ready", RECOVERS),
        _ => (
            "not ready",
            message(conditions, RECONCILING).unwrap_or(RECOVERS),
        ),
    }
}
