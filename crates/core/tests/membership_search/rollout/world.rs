//! What can happen next: faults and repairs, and actions of agents, people and the operator.

mod operators;
mod people;

use super::event::Event;
use super::harm::{Bad, stops};
use super::state::{Act, Change, Goal, Late, Machine, Request, Trouble, Work, World};
use super::{Changes, Scenario};
use crate::state::{Disk, Op, Power, State, View};
use crate::world::{self, Event as Cluster, elect, quiet, returned};

/// An event, with the state after it, or what went wrong.
pub type Next = (Event, Result<World, Bad>);

/// Fills `next` with everything that can happen next.
pub fn successors(world: &World, changes: &mut Changes, next: &mut Vec<Next>) {
    next.clear();
    machines(world, changes, next);
    for machine in 0..world.cluster.count {
        agent(world, machine, next);
        troubles(world, machine, &changes.scenario, next);
        people::deeds(world, machine, next);
    }
    people::wishes(world, &changes.scenario, next);
    time(world, next);
    if let Some(late) = world.late {
        operators::arrives(world, late, next);
    }
    operators::rollout(world, changes, next);
    operators::members(world, changes, next);
    for (event, after) in next {
        if let Ok(after) = after {
            after.follow(world, event);
        }
    }
}

impl World {
    /// Updates what depends on the event just applied.
    fn follow(&mut self, before: &Self, event: &Event) {
        let has_broken = self.cluster.faults < before.cluster.faults;
        self.is_broken |= has_broken;
        if let Some(late) = self.late
            && !matches!(event, Event::Sends(_))
            && (has_broken || is_lost(late, self, before, event))
        {
            self.late = None;
        }
        self.tidy();
    }

    /// Forgets what makes no difference any more, so that the search has fewer states.
    pub fn tidy(&mut self) {
        for (machine, row) in self.machines.iter_mut().zip(&self.cluster.machines) {
            let change = &mut machine.change;
            if !row.kind.listed() {
                let request = machine.request;
                *machine = Machine {
                    request,
                    ..Machine::booted(0)
                };
            } else if !change.is_at_work() {
                change.revision = 0;
                if !change.is_recorded || change.work == Work::None {
                    *change = Change::NONE;
                }
            }
        }
        if self.at_work().next().is_none() {
            (self.is_broken, self.is_withdrawn) = (false, false);
        }
        self.cluster.given_up = self.given_up();
    }
}

/// Whether a delayed write is lost by this event. It would have arrived within seconds. The API server refuses it if the Secret
/// has changed since it was read, and an agent refuses it if its files have.
fn is_lost(late: Late, after: &World, before: &World, event: &Event) -> bool {
    let machine = late.act.machine();
    let (new, old) = (after.get(machine), before.get(machine));
    let is_late = matches!(
        event,
        Event::Waits
            | Event::WindowEnds
            | Event::Cluster(Cluster::Quiet | Cluster::Record(Op::Window(_)))
    );
    let is_refused = match (late.act, event) {
        (Act::Restart(_), _) => (new.pods, new.kubelet) != (old.pods, old.kubelet),
        // A new status makes recorded requests earlier ones, which does not change their Secrets.
        (_, Event::Tells(act)) => act.is_some_and(|act| act.machine() == machine),
        _ => {
            let is_released = |world: &World| world.cluster.get(machine).leaving;
            new.request != old.request || is_released(after) != is_released(before)
        }
    };
    is_late || is_refused
}

/// Adds faults, repairs and the passing of time from the model of members, as far as the scenario has them.
fn machines(world: &World, changes: &Changes, next: &mut Vec<Next>) {
    let mut events = Vec::new();
    world::machines(&world.cluster, &changes.members, &mut events);
    let loses = changes.scenario.loses_machine;
    for (event, cluster) in events {
        let is_in_scenario = match event {
            Cluster::Crash(_, is_noticed) => is_noticed && !loses,
            Cluster::CutFromSeed(_) => !loses,
            Cluster::Lose(_) => loses,
            Cluster::Unmount(_) | Cluster::Wipe(_) | Cluster::CutFromPeers(_) => false,
            // Here, only an agent starts a stopped etcd, and a lost machine does not come back.
            Cluster::Mount(_) | Cluster::Exchange(_) => false,
            _ => true,
        };
        if !is_in_scenario {
            continue;
        }
        let after = cluster.map_err(Bad::Members).map(|cluster| {
            let mut after = World { cluster, ..*world };
            match event {
                Cluster::Crash(machine, _) | Cluster::Lose(machine) => after.falls(machine),
                Cluster::Start(machine) => after.boots(machine),
                _ => {}
            }
            after
        });
        next.push((Event::Cluster(event), after));
    }
}

impl World {
    /// A machine goes down. Once it boots again, its kubelet starts all pods, and its agent goes on.
    fn falls(&mut self, machine: u8) {
        let row = self.cluster.at(machine);
        if row.disk == Disk::Unmounted {
            row.disk = Disk::Current;
        }
        let is_lost = row.power == Power::Lost;
        let change = &mut self.at(machine).change;
        if is_lost {
            *change = Change::NONE;
        } else if change.work == Work::Away {
            change.work = Work::Given;
        }
    }

    /// A machine boots for a new member, from its current config.
    pub fn boots(&mut self, machine: u8) {
        let request = self.get(machine).request;
        *self.at(machine) = Machine {
            request,
            ..Machine::booted(self.wanted)
        };
    }

    /// A machine's agent stops its static pods.
    pub fn stop(&mut self, machine: u8) {
        let before = self.cluster;
        let row = self.cluster.at(machine);
        row.disk = Disk::Unmounted;
        row.view = View::Down;
        self.cluster = elect(self.cluster, &before);
        self.at(machine).change.work = Work::Away;
    }

    /// The static pods start again, with their new files (`is_changed`) or their old ones.
    pub fn start(&mut self, machine: u8, is_changed: bool) {
        let before = self.cluster;
        self.cluster.at(machine).disk = Disk::Current;
        self.cluster = returned(self.cluster, &before, machine).unwrap_or(self.cluster);
        let own = self.at(machine);
        let revision = own.change.revision;
        if !is_changed {
            own.change.work = Work::Failed;
            self.failed = revision;
            return;
        }
        own.change.work = Work::Done;
        if own.change.of_kubelet {
            own.kubelet = revision;
        }
        if !own.change.of_kubelet || own.change.with_pods {
            own.pods = revision;
        }
    }
}

/// Adds the next step of an agent that has a change. It does not need the operator for that.
fn agent(world: &World, machine: u8, next: &mut Vec<Next>) {
    if world.cluster.get(machine).power != Power::Up {
        return;
    }
    let mut after = *world;
    match world.get(machine).change.work {
        Work::Given => {
            after.stop(machine);
            let after = stops(world, machine, &after).map(|()| after);
            next.push((Event::Stops(machine), after));
        }
        Work::Away => {
            after.start(machine, true);
            next.push((Event::Finishes(machine), Ok(after)));
            if world.cluster.faults > 0 {
                let mut after = *world;
                after.start(machine, false);
                after.cluster.faults -= 1;
                next.push((Event::GoesBack(machine), Ok(after)));
            }
        }
        Work::None | Work::Done | Work::Failed => {}
    }
}

/// Adds troubles that keep an agent from taking new files, and their repair.
fn troubles(world: &World, machine: u8, scenario: &Scenario, next: &mut Vec<Next>) {
    let with = |trouble| {
        let mut after = *world;
        after.at(machine).trouble = trouble;
        after
    };
    if world.get(machine).trouble != Trouble::None {
        next.push((Event::Mended(machine), Ok(with(Trouble::None))));
        return;
    }
    let has_agent = scenario.is_in_place && world.cluster.get(machine).kind.listed();
    if has_agent && !scenario.loses_machine && world.cluster.faults > 0 {
        // It decides what a visit brings in a minor upgrade only.
        let unready = (world.goal == Goal::Minor).then_some(Trouble::Unready);
        for trouble in [Trouble::Silent, Trouble::Full].into_iter().chain(unready) {
            let mut after = with(trouble);
            after.cluster.faults -= 1;
            next.push((Event::Trouble(machine, trouble), Ok(after)));
        }
    }
    if has_agent && world.deeds > 0 {
        let mut after = with(Trouble::Edited);
        after.deeds -= 1;
        next.push((Event::Trouble(machine, Trouble::Edited), Ok(after)));
    }
}

/// Lets minutes pass, unless an agent is at work on a running machine: it finishes long before.
fn time(world: &World, next: &mut Vec<Next>) {
    let runs = |machine: u8| world.cluster.get(machine).power == Power::Up;
    if world.at_work().any(runs) {
        return;
    }
    let later = World {
        cluster: quiet(world.cluster),
        ..*world
    };
    if world.record.restarts() && world.age < 3 {
        let age = world.age + 1;
        next.push((Event::Waits, Ok(World { age, ..later })));
    }
    if world.may_window_end() {
        let cluster = State {
            overdue: true,
            ..later.cluster
        };
        next.push((Event::WindowEnds, Ok(World { cluster, ..later })));
    }
}

impl World {
    /// Whether the open window can reach its limit. A window for the recorded change opened after its machine went on record.
    pub fn may_window_end(&self) -> bool {
        let is_open = self.cluster.open_window().is_some() && !self.cluster.overdue;
        is_open && (self.age >= 2 || !self.has_recorded_window)
    }

    /// Removes the request for a window of this machine.
    pub fn withdraw(&mut self, machine: u8) {
        self.at(machine).request = Request::None;
        self.cluster.at(machine).asks = false;
    }
}
