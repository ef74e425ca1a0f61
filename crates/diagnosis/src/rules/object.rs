//! What an object of any kind waits for: the operator, a person, or a change.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt};
use seedbed_core::conditions::{
    AVAILABLE, PAUSED, READY, RECONCILING, Reason, STALLED, TOKENS_VALID, is_true, true_reason,
};
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::reclaim;

use super::finding::{Cause, Finding};
use super::shell::Shell;
use crate::{Phase, Tone, message};

const RESUME: &str = r#"{"spec":{"paused":false}}"#;

/// An object, with what the operator says of it.
pub(crate) struct Object<'a, K> {
    pub object: &'a K,
    /// How a sentence names it: "the control plane".
    pub noun: &'a str,
    pub conditions: &'a [Condition],
    pub progress: Phase,
    pub shell: &'a Shell<'a>,
}

impl<K: Resource<DynamicType = ()>> Object<'_, K> {
    /// Whether the operator leaves it alone, so that its status is not kept up.
    pub(super) fn is_left_alone(&self) -> bool {
        matches!(self.progress, Phase::Deleting | Phase::Paused)
    }

    /// Why the operator waits for a person.
    pub(super) fn obstacle(&self) -> Option<Finding> {
        let is_moved = matches!(
            true_reason(self.conditions, PAUSED),
            Some(Reason::Moved | Reason::Moving)
        );
        let moved = Hold::of_move(self.object).map(|hold| hold.message());
        let moved = moved
            .as_deref()
            .or(message(self.conditions, PAUSED).filter(|_| is_moved));
        Some(match self.progress {
            Phase::Paused if let Some(how) = moved => {
                Finding::new(Cause::Moved, "this seed does not manage the cluster")
                    .advise(how, None)
            }
            Phase::Paused => {
                let (kind, name) = (
                    format!("{}.seedbed.dev", K::plural(&())),
                    self.object.name_any(),
                );
                let resume = ["patch", &kind, &name, "--type=merge", "-p", RESUME];
                Finding::new(
                    Cause::Paused,
                    "spec.paused is set, so nothing is repaired or renewed",
                )
                .advise("resume it", self.shell.kubectl_in_namespace(&resume))
            }
            Phase::Stalled => unless_serving(self.stall(), self.conditions),
            _ => return None,
        })
    }

    fn stall(&self) -> Finding {
        let plan = self.shell.seedbed_for("plan", &[&self.object.name_any()]);
        let new = |cause, what: &str| {
            Finding::new(cause, what).because(message(self.conditions, STALLED))
        };
        match true_reason(self.conditions, STALLED) {
            Some(Reason::AwaitingApproval) => {
                new(Cause::AwaitingApproval, "a change needs your approval")
                    .advise("read its plan first", plan)
            }
            Some(Reason::RolloutHeld) => new(Cause::Stalled, "the rollout is blocked")
                .advise("remove that obstacle. To see what waits for it", plan),
            Some(Reason::RolloutFailed) => new(Cause::Stalled, "the rollout has failed").advise(
                "correct the spec, or approve the plan to try again. To read it",
                plan,
            ),
            _ if message(self.conditions, STALLED)
                .is_some_and(|it| it.contains(reclaim::ADVICE)) =>
            {
                new(
                    Cause::Stalled,
                    &format!("what belongs to {} has lost its owner", self.noun),
                )
                .advise(
                    "delete nothing, and have the objects reclaim it, as the evidence says",
                    None,
                )
            }
            _ => {
                let words = stall_in_words(self.conditions);
                new(Cause::Stalled, &format!("{} is {}", self.noun, words.state)).advise(
                    format!("{}, and apply the manifest again", words.fix),
                    self.shell.up(),
                )
            }
        }
    }

    /// Why it is not ready, if no other finding says so.
    pub(super) fn unexplained(&self) -> Option<Finding> {
        Some(match self.progress {
            Phase::Ready | Phase::Deleting | Phase::Paused | Phase::Stalled => return None,
            Phase::Unseen => Finding::new(
                Cause::Working,
                "the operator has not seen this spec yet",
            )
            .advise(
                "if this lasts for more than a minute, check that the operator runs and watches \
                 this namespace",
                None,
            ),
            Phase::Degraded => self.degraded(
                &format!("{} is not ready", self.noun),
                message(self.conditions, READY),
            ),
            _ if true_reason(self.conditions, RECONCILING) == Some(Reason::StepHeld) => self
                .degraded(
                    "etcd's members cannot change safely",
                    message(self.conditions, RECONCILING),
                ),
            _ => Finding::new(
                Cause::Working,
                message(self.conditions, RECONCILING).or(message(self.conditions, READY))?,
            ),
        })
    }

    pub(super) fn degraded(&self, what: &str, why: Option<&str>) -> Finding {
        let details = self
            .shell
            .seedbed_for("explain", &[&self.object.name_any()]);
        Finding::new(Cause::Degraded, what)
            .because(why)
            .advise("look at the details", details)
    }
}

/// Makes a `stall` a warning if it only keeps a change from an object that serves, and that is repaired and renewed meanwhile.
pub(super) fn unless_serving(mut stall: Finding, conditions: &[Condition]) -> Finding {
    let holds_only_a_change = matches!(
        true_reason(conditions, STALLED),
        Some(
            Reason::RolloutHeld
                | Reason::RolloutFailed
                | Reason::EndpointUnreachable
                | Reason::InvalidSpec
                | Reason::NotYetSupported
                | Reason::MissingInput
        )
    );
    // A pool has no `Available`.
    let serves = is_true(conditions, AVAILABLE) || is_true(conditions, TOKENS_VALID);
    let has_lost_owner =
        message(conditions, STALLED).is_some_and(|text| text.contains(reclaim::ADVICE));
    if holds_only_a_change && serves && !has_lost_owner {
        stall.severity = Tone::Warning;
    }
    stall
}

/// Why an object is stalled, for people.
pub(crate) struct StallWords {
    /// It follows "NAME is".
    pub state: &'static str,
    pub next: &'static str,
    fix: &'static str,
}

pub(crate) fn stall_in_words(conditions: &[Condition]) -> StallWords {
    let (state, next, fix) = match true_reason(conditions, STALLED) {
        Some(Reason::MissingInput) => (
            "stalled by a missing Secret or ConfigMap",
            "nothing until it exists",
            "create it",
        ),
        Some(Reason::FoundingHalted) => (
            "stalled by the record of its etcd",
            "nothing until the record of its etcd is in order",
            "restore that record",
        ),
        Some(Reason::EndpointUnreachable) => (
            "stalled by its new endpoint",
            "clients keep the endpoint that they have",
            "correct spec.endpoint or what is behind it",
        ),
        Some(Reason::AwaitingApproval) => {
            ("waiting for approval", "no machine changes until then", "")
        }
        Some(Reason::RolloutHeld) => (
            "stalled by a blocked rollout",
            "no machine changes until you act",
            "",
        ),
        Some(Reason::RolloutFailed) => (
            "stalled by a failed rollout",
            "no other machine changes",
            "",
        ),
        Some(Reason::InvalidSpec | Reason::NotYetSupported | Reason::InvalidObject) => (
            "stalled by its spec",
            "nothing until the spec is changed",
            "fix the spec",
        ),
        _ => ("stalled", "nothing until you act", "see why it is stalled"),
    };
    StallWords { state, next, fix }
}
