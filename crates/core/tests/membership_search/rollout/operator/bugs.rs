//! Bugs that are planted in the rollout, to check that the search finds them.

use seedbed::crd::{RolloutApproval, RolloutStep, RolloutStrategy};
use seedbed::rollout::{Facts, InPlace, Running, Serving};

use super::super::facts::{Change, change_name, revision};
use super::super::record::{HASH, SINCE};
use super::super::state::{Act, Record, Request, World};
use super::{Decided, Rollout};

/// A bug of the rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// An agent gets its files as soon as its window is requested, before it is open.
    NoWindow,
    /// The other machines are not checked again once the window is open.
    OthersIgnored,
    /// A machine may restart while another machine's agent is at work.
    AgentsIgnored,
    /// A machine restarts in its window although it has become the leader.
    LeaderAsWell,
    /// A machine may start to change until the last moment of its window.
    LastMoment,
    /// The window is closed as soon as the agent has its files.
    ClosedEarly,
    /// No window is ever closed.
    NeverClosed,
    /// A change that failed on one machine reaches the next one.
    FailureForgotten,
    /// If a change fails in place, the machine is reimaged.
    ImagedInstead,
    /// Edited files are overwritten.
    DriftOverwritten,
    /// A machine whose agent is silent counts as done.
    SilentIsDone,
    /// An approval of an earlier plan counts.
    AnyApproval,
    /// An approval from when a spare was free still counts once there is none.
    SpareAssumed,
    /// A kubelet restarts as soon as the static pods of its own machine are new, even if others are not.
    KubeletsFirst,
    /// The kubelet restarts together with static pods that have new files.
    BothAtOnce,
    /// A kubelet of a minor release restarts although its static pods would not come with it.
    KubeletAlone,
    /// A plan counts as the same if it has the same machines, whichever revision they get.
    AnyRevision,
    /// A machine that waits for its window restarts even if the strategy changes meanwhile.
    OldStrategy,
    /// Any open window of a machine counts, whatever it was requested for.
    AnyWindow,
    /// A request for a window that arrives too late, when its change is no longer on record, is not removed.
    LateRequestKept,
    /// Releases are requested without the necessary approval.
    ReleasedUnasked,
    /// A member is removed without waiting for the spare that is about to take its place.
    SpareIgnored,
}

/// The machines that are not on record.
fn others(facts: &mut Facts) -> impl Iterator<Item = &mut Serving> {
    let recorded = facts.recorded.machine.clone();
    let machines = facts.machines.iter_mut();
    machines.filter(move |machine| Some(&machine.name) != recorded.as_ref())
}

fn is_ready_for_kubelet(machine: &Serving) -> bool {
    let is_ready = |in_place: &InPlace| in_place.steps.is_empty() && !in_place.kubelet.is_empty();
    machine.in_place.as_ref().is_ok_and(is_ready)
}

impl Rollout {
    /// Distorts the facts as the bug does.
    pub(super) fn mislead(&self, facts: &mut Facts, world: &World) {
        let Some(bug) = self.bug else {
            return;
        };
        let recorded = facts.recorded.machine.clone();
        let in_place = |machine: &mut Serving, change: &dyn Fn(&mut InPlace)| {
            if let Ok(in_place) = &mut machine.in_place {
                change(in_place);
            }
        };
        match bug {
            Bug::NoWindow => {
                facts.machines.iter_mut().for_each(|one| one.leads = false);
                let request = recorded.and_then(|machine| facts.windows.get_key_value(&machine));
                let request = request.map(|(machine, change)| (machine.clone(), change.clone()));
                facts.open_window = request.or(facts.open_window.take());
            }
            Bug::OthersIgnored => {
                others(facts).for_each(|one| one.is_ready = true);
                facts.unsettled = None;
            }
            Bug::AgentsIgnored => {
                others(facts).for_each(|one| in_place(one, &|in_place| in_place.last = None));
            }
            Bug::LeaderAsWell => {
                facts.machines.iter_mut().for_each(|one| one.leads = false);
            }
            Bug::FailureForgotten => {
                if let Some(plan) = &mut facts.recorded.plan {
                    (plan.taken_back, plan.failure) = (None, None);
                }
                for machine in &mut facts.machines {
                    in_place(machine, &|in_place| {
                        let last = in_place.last.take();
                        in_place.last = last.filter(|last| last.failed.is_none());
                    });
                }
            }
            Bug::DriftOverwritten => {
                for machine in &mut facts.machines {
                    in_place(machine, &|in_place| in_place.obstacle = None);
                }
            }
            Bug::SilentIsDone => {
                let silent = facts.machines.iter_mut();
                for machine in silent.filter(|machine| machine.in_place.is_err()) {
                    machine.in_place = Ok(InPlace::default());
                    machine.running = Running::Revision(machine.wanted.clone());
                    machine.is_ready = true;
                }
                facts.unsettled = None;
            }
            Bug::KubeletsFirst if facts.machines.iter().any(is_ready_for_kubelet) => {
                let later = facts.machines.iter_mut();
                for machine in later.filter(|machine| !is_ready_for_kubelet(machine)) {
                    machine.running = Running::Revision(machine.wanted.clone());
                    in_place(machine, &|in_place| {
                        in_place.steps.clear();
                        in_place.kubelet.clear();
                    });
                }
            }
            Bug::KubeletAlone if facts.recorded.step == Some(RolloutStep::Kubelet) => {
                for machine in &mut facts.machines {
                    in_place(machine, &|in_place| in_place.steps.clear());
                }
            }
            _ => misread(bug, facts, world),
        }
    }

    /// Distorts the decision as the bug does.
    pub(super) fn spoil(&self, decided: Decided, world: &World) -> Decided {
        let recorded = world.record.machine;
        let at_work = recorded.filter(|machine| {
            let machine = world.get(*machine);
            machine.change.is_at_work() && machine.request != Request::None
        });
        let is_late = |machine| world.get(machine).request == Request::Earlier;
        let act = match (self.bug, decided.act) {
            (Some(Bug::NeverClosed), Some(Act::CloseWindow(_))) => None,
            (Some(Bug::LateRequestKept), Some(Act::CloseWindow(machine))) if is_late(machine) => {
                None
            }
            (Some(Bug::ClosedEarly), act) => at_work.map(Act::CloseWindow).or(act),
            (_, act) => act,
        };
        // The machine's release has just been requested.
        let is_leaving = (world.record.step, decided.record.step)
            == (Some(RolloutStep::Release), Some(RolloutStep::Replace));
        let step = match self.bug {
            Some(Bug::SpareIgnored) if is_leaving => Some(RolloutStep::GiveUp),
            _ => decided.record.step,
        };
        let record = Record {
            step,
            ..decided.record
        };
        Decided {
            record,
            act,
            ..decided
        }
    }
}

/// Distorts the time, the spec or the record as the bug does.
fn misread(bug: Bug, facts: &mut Facts, world: &World) {
    match bug {
        Bug::LastMoment if world.age == 1 => facts.now = SINCE.parse().expect("a time"),
        Bug::ImagedInstead if world.failed == world.wanted => {
            facts.strategy = RolloutStrategy::Reprovision;
            facts.free_spares = 1;
        }
        Bug::OldStrategy if world.record.restarts() => facts.strategy = RolloutStrategy::InPlace,
        Bug::ReleasedUnasked if facts.strategy == RolloutStrategy::Reprovision => {
            facts.approval = RolloutApproval::Automatic;
        }
        Bug::AnyApproval => facts.approved = facts.approved.take().map(|_| HASH.to_owned()),
        Bug::SpareAssumed if world.approval.is_given() => {
            if let Some(plan) = &mut facts.recorded.plan {
                plan.without_spare = Some(true);
            }
        }
        Bug::AnyRevision => {
            let plan = facts.recorded.plan.iter_mut();
            let planned = plan.flat_map(|plan| &mut plan.machines);
            planned.for_each(|machine| machine.revision = revision(world.wanted));
        }
        Bug::AnyWindow => {
            let change = change_name(Change::Recorded, &facts.recorded);
            let open = facts.open_window.iter_mut().map(|(_, what)| what);
            let windows = facts.windows.values_mut().chain(open);
            windows.for_each(|what| what.clone_from(&change));
        }
        _ => {}
    }
}
