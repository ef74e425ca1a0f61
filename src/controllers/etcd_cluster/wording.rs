//! Steps of the membership in plain English, for conditions, events and the dashboard. The status stores them with member IDs and
//! rules, which `seedbed explain` shows. Pure.

use seedbed_core::crd::Decision;
use seedbed_core::membership::stored::{StoredReason, StoredStep};

/// A verb as in "cannot add", "adding" and "added", and its object.
pub(super) struct Phrase([&'static str; 3], String);

impl Phrase {
    /// Reads a `Step` as it is displayed and stored. `machine_of` finds the machine of a member ID.
    pub(super) fn of(step: &str, machine_of: impl Fn(&str) -> Option<String>) -> Self {
        const REMOVE: [&str; 3] = ["remove", "removing", "removed"];
        match StoredStep::parse(step) {
            StoredStep::AddLearner { machine } => {
                Self(["add", "adding", "added"], format!("{machine} to etcd"))
            }
            StoredStep::Promote { machine } => Self(
                ["promote", "promoting", "promoted"],
                format!("{machine} to a voter"),
            ),
            StoredStep::MoveLeader { from, to } => {
                let ends = machine_of(from).zip(machine_of(to));
                let ends = ends.map(|(from, to)| format!(" from {from} to {to}"));
                Self(
                    ["move", "moving", "moved"],
                    format!("etcd's leader{}", ends.unwrap_or_default()),
                )
            }
            StoredStep::Remove { machine } => Self(REMOVE, format!("{machine} from etcd")),
            StoredStep::RemoveUnknown { id } => Self(REMOVE, format!("the unknown member {id}")),
            StoredStep::Window { machine } => {
                Self(["restart", "restarting", "restarted"], machine.to_owned())
            }
            StoredStep::Restore { machine } => Self(
                ["restore", "restoring", "restored"],
                format!("etcd on {machine}"),
            ),
            StoredStep::Unknown => Self(["start", "starting", "finished"], format!("{step:?}")),
        }
    }

    pub(super) fn in_progress(&self) -> String {
        format!("{} {}", self.0[1], self.1)
    }

    pub(super) fn held(&self, why: &str) -> String {
        if is_wait(why) {
            return why.to_owned();
        }
        format!("cannot {} {} yet: {why}", self.0[0], self.1)
    }
}

/// Whether the reason for holding a step is a whole message, which needs no mention of the step.
pub(super) fn is_wait(why: &str) -> bool {
    StoredReason::parse(why) == StoredReason::Waiting
}

/// The `because` of a stored decision, for people.
pub fn plain_reason(because: &str) -> &str {
    match StoredReason::parse(because) {
        StoredReason::Closed => "the restart is over",
        _ => because,
    }
}

/// A stored decision as one sentence. `machine` finds the machine of a member ID.
pub fn decision_in_words(decision: &Decision, machine: impl Fn(&str) -> Option<String>) -> String {
    let phrase = Phrase::of(&decision.step, machine);
    let because = decision.because.as_str();
    match StoredReason::parse(because) {
        _ if decision.held_by.is_some() => phrase.held(because),
        StoredReason::Verified | StoredReason::Closed => format!("{} {}", phrase.0[2], phrase.1),
        StoredReason::GivenUp(why) => format!("gave up {}: {why}", phrase.in_progress()),
        StoredReason::Rollout => format!("{} for a rollout", phrase.in_progress()),
        StoredReason::Waiting | StoredReason::Other => {
            format!("{}: {because}", phrase.in_progress())
        }
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::domain::MemberId;
    use seedbed_core::membership::Step;

    use super::*;

    fn told(step: &Step, because: &str, held_by: Option<&str>) -> String {
        let decision = Decision {
            time: String::new(),
            step: step.to_string(),
            because: because.to_owned(),
            held_by: held_by.map(str::to_owned),
        };
        decision_in_words(&decision, |id| Some(format!("server-{id}")))
    }

    #[test]
    fn machines_stand_in_place_of_members_rules_and_plans() {
        let [id, to]: [MemberId; 2] = ["3", "1"].map(|id| id.parse().unwrap());
        let machine = || "server-3".to_owned();
        let add = Step::AddLearner {
            machine: machine(),
            name: "server-3_1".to_owned(),
            peer_url: String::new(),
        };
        let promote = Step::Promote {
            id,
            machine: machine(),
        };
        let remove = Step::Remove {
            id,
            machine: Some(machine()),
            why: String::new(),
        };
        let window = Step::Window {
            id,
            machine: machine(),
            why: String::new(),
        };
        let waiting = "waiting for etcd to start on server-3";
        let plan = "server-3 is to restart (plan 0123456789abcdef since 2026-11-22T08:02:40Z)";
        let stopped = format!("given up: I1 holds \"{remove}\": no quorum");

        assert_eq!(
            told(&add, StoredReason::VERIFIED, None),
            "added server-3 to etcd"
        );
        assert_eq!(told(&promote, waiting, Some("I3")), waiting);
        assert_eq!(
            told(
                &Step::MoveLeader { from: id, to },
                StoredReason::VERIFIED,
                None
            ),
            "moved etcd's leader from server-3 to server-1"
        );
        assert_eq!(
            told(&remove, "no quorum", Some("I1")),
            "cannot remove server-3 from etcd yet: no quorum"
        );
        assert_eq!(
            told(&remove, &stopped, None),
            "gave up removing server-3 from etcd: no quorum"
        );
        assert_eq!(
            told(&window, plan, None),
            "restarting server-3 for a rollout"
        );
        assert_eq!(
            told(&window, StoredReason::CLOSED, None),
            "restarted server-3"
        );
    }
}
