//! What can happen next: faults, repairs, the passing of time, and actions of the operator.

// With explicit paths, because `etcd_model` also includes this file.
#[path = "world/calls.rs"]
mod calls;
#[path = "world/etcd.rs"]
mod etcd;
#[path = "world/harm.rs"]
mod harm;
#[path = "world/windows.rs"]
mod windows;

use std::fmt;

use super::operator::{Bug, Operator};
use super::state::{Disk, Kind, Machine, Op, Power, State, View};
use seedbed::membership::Invariant;

pub use calls::{act, comes_through};
pub use harm::Bad;
use windows::windows;

#[allow(
    unused_imports,
    reason = "only `etcd_model` takes these steps one by one"
)]
pub use self::{
    calls::verified,
    etcd::{answer, applied, asked},
};

/// Something that can happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A machine loses power. The other members notice it at once (`true`), or only when TCP gives up.
    Crash(u8, bool),
    Lose(u8),
    /// Reimaged, and booted from any user data that it was ever given, even its first. A member that has started before may start
    /// with none of it.
    Wipe(u8),
    /// Restarted without its member's disk, or with an empty data folder.
    Unmount(u8),
    Mount(u8),
    /// New hardware gets the machine's address while its member is still listed.
    Exchange(u8),
    CutFromSeed(u8),
    CutFromPeers(u8),
    BootAgain(u8),
    Heal(u8),
    /// A removed member's data is moved aside, or its lost hardware is replaced.
    Renew(u8),
    Start(u8),
    CatchUp(u8),
    Guard(u8),
    /// Silent, or without progress, for longer than the operator waits.
    Timeout(u8),
    /// More than ten seconds pass without another event.
    Quiet,
    /// The other members finally notice that a connection is dead.
    Missed(u8),
    Size(u8),
    Leave(u8, bool),
    /// A machine is restarted in its window.
    Restart(u8),
    /// The request for the open window is withdrawn, or replaced by another one.
    Withdraw(u8),
    /// A window has been open for longer than any restart takes.
    Overdue(u8),
    Record(Op),
    /// A call that etcd applies. Even if its answer is lost, the member list shows the change.
    Applied(Op),
    /// A call without an answer, which may still take effect.
    Delayed(Op),
    ComesThrough(Op),
    Verified(Op),
    Abandoned(Op),
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(op) => write!(f, "operator records {op:?}"),
            Self::Applied(op) => write!(f, "operator calls, etcd applies {op:?}"),
            Self::Delayed(op) => write!(f, "operator calls {op:?}, which is delayed"),
            Self::ComesThrough(op) => write!(f, "etcd applies the delayed {op:?}"),
            Self::Verified(op) => write!(f, "operator sees {op:?} in the list"),
            Self::Abandoned(op) => write!(f, "operator gives up {op:?}"),
            other => write!(f, "{other:?}"),
        }
    }
}

/// An event, with the state after it, or what went wrong.
pub type Next = (Event, Result<State, Bad>);

/// Fills `next` with everything that can happen next.
pub fn successors(state: &State, operator: &mut Operator, next: &mut Vec<Next>) {
    next.clear();
    machines(state, operator, next);
    if state.specs > 0 {
        for size in [1, 3, 5] {
            if size != state.size && size <= state.count {
                let changed = State {
                    size,
                    specs: state.specs - 1,
                    ..*state
                };
                next.push((Event::Size(size), Ok(changed)));
            }
        }
    }
    windows(state, operator, next);
    act(state, operator, next);
    if let Some(op) = state.limbo {
        comes_through(state, op, next);
    }
}

/// Adds everything that can happen to machines, and the passing of time.
pub fn machines(state: &State, operator: &Operator, next: &mut Vec<Next>) {
    let budget = state.faults > 0;
    for (machine, row) in state.all() {
        if budget {
            faults(state, machine, row, next);
        }
        repairs(state, machine, row, operator, next);
        specs(state, machine, row, next);
    }
    let young = state.all().any(|(_, row)| row.view == View::Fresh);
    if state.unsettled || state.blind || state.in_flight || young {
        next.push((Event::Quiet, Ok(quiet(*state))));
    }
}

fn faults(state: &State, machine: u8, row: &Machine, next: &mut Vec<Next>) {
    let mut fault = |event, change: &dyn Fn(&mut Machine)| {
        let mut after = *state;
        after.faults -= 1;
        after.fault_since |= after.limbo.is_some();
        after.broken |= after.open_window().is_some();
        change(after.at(machine));
        next.push((event, Ok(elect(after, state))));
    };
    if row.power == Power::Up {
        fault(Event::Crash(machine, true), &|row| {
            row.power = Power::Down;
            row.view = View::Down;
        });
        if row.kind.votes() && row.view == View::Steady {
            fault(Event::Crash(machine, false), &|row| row.power = Power::Down);
        }
        if row.runs() {
            fault(Event::Unmount(machine), &|row| {
                row.disk = Disk::Unmounted;
                row.view = View::Down;
            });
        }
        if !row.cut_from_seed {
            fault(Event::CutFromSeed(machine), &|row| row.cut_from_seed = true);
        }
        if row.runs() && !row.cut_from_peers {
            fault(Event::CutFromPeers(machine), &|row| {
                row.cut_from_peers = true
            });
        }
    }
    if row.power != Power::Lost {
        fault(Event::Lose(machine), &|row| {
            row.power = Power::Lost;
            row.view = View::Down;
        });
        if row.disk != Disk::Empty {
            fault(Event::Wipe(machine), &|row| {
                row.power = Power::Up;
                row.disk = Disk::Empty;
                row.view = View::Down;
            });
        }
    } else if row.kind.listed() {
        fault(Event::Exchange(machine), &renew);
    }
}

pub fn renew(row: &mut Machine) {
    row.power = Power::Up;
    row.disk = Disk::Empty;
    row.cut_from_seed = false;
    row.cut_from_peers = false;
}

fn repairs(state: &State, machine: u8, row: &Machine, operator: &Operator, next: &mut Vec<Next>) {
    let mut repair = |event, change: &dyn Fn(&mut Machine)| {
        let mut after = *state;
        change(after.at(machine));
        next.push((event, returned(after, state, machine)));
    };
    if row.power == Power::Down {
        repair(Event::BootAgain(machine), &|row| row.power = Power::Up);
    }
    if row.disk == Disk::Unmounted && row.power == Power::Up {
        repair(Event::Mount(machine), &|row| row.disk = Disk::Current);
    }
    if row.cut_from_seed || row.cut_from_peers {
        repair(Event::Heal(machine), &|row| {
            row.cut_from_seed = false;
            row.cut_from_peers = false;
        });
    }
    let lost = row.power == Power::Lost && !row.kind.listed();
    if lost || (row.power == Power::Up && row.disk == Disk::Old) {
        repair(Event::Renew(machine), &renew);
    }
    let joined = row.linked() && state.works();
    if joined && matches!(row.kind, Kind::Behind | Kind::BehindGuarded) {
        let guarded = row.kind.guarded();
        repair(Event::CatchUp(machine), &|row| {
            row.kind = if guarded {
                Kind::CaughtUpGuarded
            } else {
                Kind::CaughtUp
            };
        });
    }
    if let Some(kind) = guard(row.kind)
        && (operator.bug != Some(Bug::NoDiskCheck) || !row.kind.votes())
    {
        repair(Event::Guard(machine), &|row| row.kind = kind);
    }
    if let Some(started) = starts(state, machine, row, operator) {
        next.push((Event::Start(machine), started));
    }
    if row.view != View::Down && !row.linked() {
        let mut after = *state;
        after.at(machine).view = View::Down;
        next.push((Event::Missed(machine), Ok(after)));
    }
    if late(state, row) {
        let mut after = *state;
        after.at(machine).late = true;
        next.push((Event::Timeout(machine), Ok(after)));
    }
}

pub fn guard(kind: Kind) -> Option<Kind> {
    match kind {
        Kind::Behind => Some(Kind::BehindGuarded),
        Kind::CaughtUp => Some(Kind::CaughtUpGuarded),
        Kind::VoterUnguarded | Kind::FounderUnguarded => Some(Kind::Voter),
        _ => None,
    }
}

/// Whether the operator's timeout for this member can expire: a majority works, but the member is silent, or a learner without
/// progress.
pub fn late(state: &State, row: &Machine) -> bool {
    if row.late || !row.kind.listed() || !state.works() {
        return false;
    }
    if row.kind.votes() {
        !row.answers() && (!row.machine_answers() || row.reports_damage())
    } else {
        !row.linked() || !row.answers()
    }
}

/// Starts etcd on a machine without data. [`Bad::Amnesia`] if it is a voter that has started before, and nothing prevents the
/// start. `None` if etcd does not start.
pub fn starts(
    state: &State,
    machine: u8,
    row: &Machine,
    operator: &Operator,
) -> Option<Result<State, Bad>> {
    if row.power != Power::Up || row.cut_from_peers {
        return None;
    }
    let bug = operator.bug;
    match row.disk {
        Disk::Empty => {}
        Disk::Unmounted if bug == Some(Bug::NoMark) && row.kind.votes() => {
            return Some(Err(Bad::Amnesia));
        }
        Disk::Unmounted | Disk::Current | Disk::Old | Disk::Damaged => return None,
    }
    // There are two lines of defence, and the planted bugs remove one at a time. The published config says that the member has
    // started, and with older user data, a member asks the others, or waits until they run.
    let asks = match row.kind {
        Kind::FounderUnguarded => bug != Some(Bug::FoundersDoNotAsk),
        Kind::Voter => !matches!(bug, Some(Bug::OldUserDataTrusted | Bug::NoDiskCheck)),
        _ => !matches!(
            bug,
            Some(Bug::NoDiskCheck | Bug::Without(Invariant::Amnesia))
        ),
    };
    let mut after = *state;
    let fresh = after.at(machine);
    fresh.disk = Disk::Current;
    fresh.late = false;
    match row.kind {
        Kind::Unstarted if state.works() => fresh.kind = Kind::Behind,
        Kind::VoterUnstarted if most_others_run(state, machine) => {
            fresh.kind = Kind::FounderUnguarded
        }
        Kind::Voter | Kind::VoterUnguarded | Kind::FounderUnguarded if !asks => {
            return Some(Err(Bad::Amnesia));
        }
        Kind::Behind | Kind::CaughtUp if !asks && state.works() => fresh.kind = Kind::Behind,
        _ => return None,
    }
    Some(returned(after, state, machine))
}

/// Whether a majority of the other voters runs. Together they know whether this one has started before.
fn most_others_run(state: &State, machine: u8) -> bool {
    let others = state.all().filter(|(other, _)| *other != machine);
    let run = others.filter(|(_, row)| row.kind.votes() && row.linked());
    run.count() > (state.voters() - 1) / 2
}

/// Resets timeouts and connections after a machine has come back or made progress.
pub fn returned(mut after: State, before: &State, machine: u8) -> Result<State, Bad> {
    let joins = after.get(machine).linked() && !before.get(machine).linked();
    let was = *before.get(machine);
    let row = after.at(machine);
    if row.answers() || row.machine_answers() && row.kind.votes() && !row.reports_damage() {
        row.late = false;
    }
    if joins && row.kind.votes() {
        row.view = View::Fresh;
    }
    if row.kind.votes() && row.answers() && !was.answers() {
        after.unsettled = true;
    }
    Ok(elect(after, before))
}

fn specs(state: &State, machine: u8, row: &Machine, next: &mut Vec<Next>) {
    if state.specs == 0 || (!row.kind.listed() && !row.leaving) {
        return;
    }
    let mut after = *state;
    after.specs -= 1;
    after.at(machine).leaving = !row.leaving;
    next.push((Event::Leave(machine, !row.leaving), Ok(after)));
}

/// Elects another leader if the present one does not reach a majority. The operator pauses after an election that it did not
/// cause.
pub fn elect(mut after: State, before: &State) -> State {
    let leads = |machine: u8| after.get(machine).kind.votes() && after.get(machine).linked();
    if !after.works() {
        after.leader = None;
    } else if !after.leader.is_some_and(leads) {
        after.leader = (0..after.count).find(|machine| leads(*machine));
        after.unsettled |= after.leader != before.leader;
    }
    after
}

/// Lets time pass: fresh connections become steady, the pause ends, and calls reach their deadline. A peer that vanished
/// without closing its connections still counts as connected, for many minutes.
pub fn quiet(mut state: State) -> State {
    for row in &mut state.machines {
        if row.view == View::Fresh {
            row.view = View::Steady;
        }
    }
    state.unsettled = false;
    state.blind = false;
    state.in_flight = false;
    state.limbo = None;
    state.fault_since = false;
    state
}
