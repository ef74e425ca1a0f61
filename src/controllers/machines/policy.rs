//! The two policies for changing machines, as the driver uses them. `rollout` has their rules. Pure.

use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::crd::RolloutStep;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::Accounts;
use seedbed_core::rollout::group::MachineGroup;
use seedbed_core::rollout::{
    self, Act, Attempts, Drain, MachineAnswers, next_to_reload, workers, workers_to_reload,
};

use super::rollout_status::Standing;
use super::steps::{Action, Step};

/// Why the operator requests the release of a worker, for people.
const OUTDATED_WORKER: &str = "it runs an older version or machine config";

/// Decides which machines may change now.
pub trait Policy: Sync {
    /// What goes into the status.
    type Decision: Send;

    /// The new record, and the steps that the stored one allows.
    fn decide(&self) -> (Self::Decision, Vec<Action>);

    /// Adds the result of a machine's step to the record: it is done, or why not.
    fn note(decision: &mut Self::Decision, machine: &str, done: Result<(), String>, now: Timestamp);

    /// The machines that get reloadable files now, by the wall clock and the monotonic one.
    fn to_reload(
        &self,
        group: &MachineGroup<'_>,
        answers: &MachineAnswers,
        now: (Timestamp, Duration),
    ) -> Vec<NodeName>;

    /// What the conditions need to know besides the record.
    fn standing(
        &self,
        decision: &Self::Decision,
        agents: &Accounts,
        attempts: &Attempts,
    ) -> Standing;
}

/// One machine at a time, as etcd's quorum allows.
pub struct Quorum {
    pub facts: rollout::Facts,
    /// A person has to remove an annotation before another machine begins.
    pub has_leftover: bool,
}

impl Policy for Quorum {
    type Decision = rollout::Decision;

    fn decide(&self) -> (Self::Decision, Vec<Action>) {
        let decision = rollout::next(&self.facts);
        let action = decision.act.as_ref().and_then(|act| {
            let step = match act.clone() {
                Act::Drain { how, since, .. } => Step::Drain { how, since },
                // It leaves like any other machine.
                Act::TakeOut { .. } => return None,
                Act::Restart { change, .. } => match self.facts.recorded.step {
                    Some(RolloutStep::Kubelet) => Step::RestartKubelet { change },
                    _ => Step::RestartPods { change },
                },
                mark @ (Act::Release { .. }
                | Act::AskForWindow { .. }
                | Act::CloseWindow { .. }) => Step::Mark(mark),
            };
            Some(Action::new(act.machine(), step))
        });
        (decision, action.into_iter().collect())
    }

    fn note(
        decision: &mut Self::Decision,
        machine: &str,
        done: Result<(), String>,
        now: Timestamp,
    ) {
        match decision.act {
            Some(Act::Drain { .. }) => decision.note_drain(done, now),
            Some(Act::Restart { .. }) => decision.note_refusal(machine, done.err()),
            _ => {}
        }
    }

    fn to_reload(
        &self,
        group: &MachineGroup<'_>,
        answers: &MachineAnswers,
        now: (Timestamp, Duration),
    ) -> Vec<NodeName> {
        let machines = group.reloadable(answers, self.facts.recorded.restarts(), now);
        let next = next_to_reload(&machines).map(|next| next.name.clone());
        next.into_iter().collect()
    }

    fn standing(
        &self,
        decision: &Self::Decision,
        agents: &Accounts,
        attempts: &Attempts,
    ) -> Standing {
        let record = decision.record.as_ref();
        Standing::of_machines(&self.facts, record, (agents, attempts), self.has_leftover)
    }
}

/// As many workers at a time as `maxUnavailable` allows.
pub struct MaxUnavailable {
    /// `None`: only a boot changes these workers, and none has to be finished.
    pub facts: Option<workers::Facts>,
    /// The spec has changed since all workers were last up to date.
    pub spec_has_changed: bool,
}

impl Policy for MaxUnavailable {
    type Decision = workers::Decision;

    fn decide(&self) -> (Self::Decision, Vec<Action>) {
        let decision = self.facts.as_ref().map(workers::next).unwrap_or_default();
        // The next reconcile removes their user data, as if a person had requested this.
        let released = decision.released.iter().map(|name| {
            let (machine, why) = (name.clone(), OUTDATED_WORKER.to_owned());
            Action::new(name, Step::Mark(Act::Release { machine, why }))
        });
        let acts = decision.acts.iter().map(|act| {
            let step = match act.clone() {
                workers::Act::Drain { since, .. } => Step::Drain {
                    how: Drain::Evict,
                    since,
                },
                workers::Act::Restart { name, .. } => Step::RestartKubelet { change: name },
                workers::Act::Uncordon { .. } => Step::Uncordon,
            };
            Action::new(act.machine(), step)
        });
        let actions = released.chain(acts).collect();
        (decision, actions)
    }

    fn note(
        decision: &mut Self::Decision,
        machine: &str,
        done: Result<(), String>,
        now: Timestamp,
    ) {
        let act = decision.acts.iter().find(|act| act.machine() == machine);
        if let Some((record, act)) = decision.record.as_mut().zip(act) {
            workers::note(record, act, done, now);
        }
    }

    fn to_reload(
        &self,
        _: &MachineGroup<'_>,
        answers: &MachineAnswers,
        (_, time): (Timestamp, Duration),
    ) -> Vec<NodeName> {
        let due = workers_to_reload(&answers.agents, &answers.attempts, time);
        due.into_iter().cloned().collect()
    }

    fn standing(
        &self,
        decision: &Self::Decision,
        agents: &Accounts,
        attempts: &Attempts,
    ) -> Standing {
        let facts = self.facts.as_ref().filter(|_| decision.record.is_some());
        facts.map_or_else(Standing::default, |facts| {
            Standing::of_workers(facts, decision, (agents, attempts), self.spec_has_changed)
        })
    }
}
