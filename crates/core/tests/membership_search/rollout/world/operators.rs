//! What the operator does: the rollout for the ControlPlane, and the steps for its EtcdCluster.

use super::super::Changes;
use super::super::event::Event;
use super::super::harm::{Bad, begins};
use super::super::operator::{Bug, Decided};
use super::super::state::{Act, Approval, Change, Late, Machine, Request, Trouble, Work, World};
use super::Next;
use crate::state::{Op, Power, State};
use crate::world::{self, Event as Cluster};
use seedbed::crd::RolloutStep;

/// Adds a reconcile of the ControlPlane: at most one write to a Secret or an agent, and then the status. Another operator may
/// take over in between, and knows only what is stored.
pub(super) fn rollout(world: &World, changes: &mut Changes, next: &mut Vec<Next>) {
    let (told, act) = changes.decide(world);
    let Some(act) = act else {
        let after = world.tells(&told);
        if after != *world {
            next.push((Event::Tells(None), Ok(after)));
        }
        return;
    };
    let of_kubelet = changes.restarts_kubelet(world);
    if world.cluster.delays > 0 && world.late.is_none() {
        let mut after = *world;
        after.cluster.delays -= 1;
        after.late = Some(Late {
            act,
            is_recorded: true,
            of_kubelet,
            revision: world.wanted,
        });
        next.push((Event::Sends(act), Ok(after)));
    }
    let done = world.done(act, of_kubelet, changes.scenario.is_manual);
    next.push((Event::Dies(act), done));
    if let Ok(done) = done {
        next.push((Event::Tells(Some(act)), Ok(done.tells(&told))));
    }
}

impl Changes {
    /// The rollout's decision, and its action unless the agent refuses that.
    pub fn decide(&mut self, world: &World) -> (Decided, Option<Act>) {
        let mut told = self.rollout.decide(world, &mut self.members);
        let is_refused = told.act.is_some_and(|act| {
            let trouble = world.get(act.machine()).trouble;
            matches!(act, Act::Restart(_)) && trouble == Trouble::Full
        });
        if is_refused {
            told.record.has_reason = true;
            return (told, None);
        }
        (told, told.act)
    }

    pub fn restarts_kubelet(&self, world: &World) -> bool {
        world.record.step == Some(RolloutStep::Kubelet) || self.rollout.bug == Some(Bug::BothAtOnce)
    }
}

impl World {
    /// The state after an action.
    pub fn done(&self, act: Act, of_kubelet: bool, is_manual: bool) -> Result<Self, Bad> {
        let mut after = *self;
        match act {
            Act::Release(_) if self.is_in_place => return Err(Bad::ImagedAnew),
            Act::Release(_) if is_manual && !self.approval.is_given() => {
                return Err(Bad::NotApproved);
            }
            Act::Release(machine) => after.cluster.at(machine).leaving = true,
            Act::CloseWindow(machine) => after.withdraw(machine),
            Act::AskForWindow(machine) => after.ask(machine, true),
            Act::Restart(machine) => {
                begins(self, machine, of_kubelet, is_manual)?;
                after.give(machine, true, of_kubelet, self.wanted);
                after.is_withdrawn = false;
            }
        }
        Ok(after)
    }

    /// Requests a window. If the machine has an open one already, `asks` says whether the request is still for that.
    fn ask(&mut self, machine: u8, is_recorded: bool) {
        let is_open = self.cluster.open_window() == Some(machine);
        self.cluster.at(machine).asks = !is_open || (self.has_recorded_window && is_recorded);
        self.at(machine).request = match is_recorded {
            true => Request::Recorded,
            false => Request::Earlier,
        };
    }

    fn give(&mut self, machine: u8, is_recorded: bool, of_kubelet: bool, revision: u8) {
        self.at(machine).change = Change {
            work: Work::Given,
            is_recorded,
            of_kubelet,
            with_pods: of_kubelet && self.brings_pods(machine),
            revision,
        };
        self.is_broken = false;
    }

    /// The state after the operator has written its status.
    pub fn tells(&self, told: &Decided) -> Self {
        let (old, new) = (&self.record, told.record);
        let mut after = Self {
            record: new,
            ..*self
        };
        let is_new_plan = told.is_new_plan || new.plan.is_none();
        if is_new_plan && self.approval != Approval::None {
            after.approval = Approval::Earlier;
        }
        let is_same = (old.machine, old.step) == (new.machine, new.step);
        if is_same && !told.is_new_plan && old.plan.is_some() == new.plan.is_some() {
            return after;
        }
        // The record now names another change, which makes all others earlier ones.
        after.age = 0;
        after.has_recorded_window = false;
        for machine in &mut after.machines {
            if machine.request == Request::Recorded {
                machine.request = Request::Earlier;
            }
            machine.change.is_recorded = false;
        }
        after.late = after.late.map(|late| Late {
            is_recorded: false,
            ..late
        });
        after
    }
}

/// Adds both ends of a former leader's delayed write: it arrives, or it never does.
pub(super) fn arrives(world: &World, late: Late, next: &mut Vec<Next>) {
    let without = World {
        late: None,
        ..*world
    };
    next.push((Event::Vanishes, Ok(without)));
    let after = match late.act {
        Act::Restart(machine) => takes(&without, machine, late),
        Act::AskForWindow(machine) => {
            let mut after = without;
            after.ask(machine, late.is_recorded);
            Ok(after)
        }
        Act::CloseWindow(machine) => {
            let mut after = without;
            after.withdraw(machine);
            after.is_withdrawn = true;
            Ok(after)
        }
        Act::Release(_) => without.done(late.act, false, false),
    };
    next.push((Event::Arrives(late), after));
}

/// An agent gets a delayed change. It ignores a change that it knows, one whose files it has, and any while it is at work.
fn takes(world: &World, machine: u8, late: Late) -> Result<World, Bad> {
    let Machine {
        pods,
        kubelet,
        trouble,
        change,
        ..
    } = *world.get(machine);
    let runs = if late.of_kubelet { kubelet } else { pods };
    let is_known = change.is_at_work() || (late.is_recorded && change.work != Work::None);
    let is_up = world.cluster.get(machine).power == Power::Up;
    if is_known || runs == late.revision || trouble != Trouble::None || !is_up {
        return Ok(*world);
    }
    if world.at_work().next().is_some() {
        return Err(Bad::TwoAtOnce);
    }
    let mut after = *world;
    after.give(machine, late.is_recorded, late.of_kubelet, late.revision);
    // Whoever closed its window meanwhile could not know of this change.
    let has_window = world.cluster.open_window() == Some(machine) && !world.cluster.overdue;
    after.is_withdrawn = !has_window || !world.cluster.get(machine).asks;
    Ok(after)
}

/// Adds the next action of the planner of members. Only the model of members delays its calls.
pub(super) fn members(world: &World, changes: &mut Changes, next: &mut Vec<Next>) {
    let delays = world.cluster.delays;
    let cluster = State {
        delays: 0,
        ..world.cluster
    };
    let mut events = Vec::new();
    world::act(&cluster, &mut changes.members, &mut events);
    let is_untouched = cluster.faults == changes.scenario.faults;
    for (event, after) in events {
        let after = after.map_err(Bad::Members);
        let after = after.and_then(|after| {
            let cluster = State { delays, ..after };
            world.with_members(event, cluster, is_untouched)
        });
        next.push((Event::Cluster(event), after));
    }
}

impl World {
    /// The state after an action of the planner of members. `is_untouched`: nothing has failed so far.
    pub fn with_members(
        &self,
        event: Cluster,
        cluster: State,
        is_untouched: bool,
    ) -> Result<Self, Bad> {
        let before = &self.cluster;
        let mut after = Self { cluster, ..*self };
        match event {
            Cluster::Record(Op::Window(machine)) => {
                let request = self.get(machine).request;
                after.has_recorded_window = request == Request::Recorded;
            }
            Cluster::Record(Op::Add(_) | Op::Promote(..) | Op::Remove(..)) => {
                let is_wanted = before
                    .all()
                    .any(|(_, row)| row.leaving || row.kind.learns());
                let is_whole = before.voters() == usize::from(before.size);
                if is_untouched && is_whole && !is_wanted {
                    return Err(Bad::MembersChanged);
                }
            }
            Cluster::Applied(Op::Remove(machine, _)) if before.given_up == Some(machine) => {
                let (had, left) = (before.tolerance(), after.cluster.tolerance());
                let is_agreed = self.approval == Approval::GivenWithoutSpare;
                if left < had && left < 1 && !is_agreed {
                    return Err(Bad::GivenUp);
                }
            }
            Cluster::Verified(Op::Window(machine)) => {
                after.has_recorded_window = false;
                // A request that is there now is for another window.
                after.cluster.at(machine).asks = self.get(machine).request != Request::None;
            }
            Cluster::Abandoned(Op::Window(_)) => after.has_recorded_window = false,
            _ => {}
        }
        Ok(after)
    }
}
