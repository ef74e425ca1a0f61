//! etcd's part in a change of membership: which member gets the call, what it answers, and what changes.

use super::super::etcd_rules::{self, Link, Refusal, Row};
use super::super::operator::id;
use super::super::state::{Disk, Kind, Op, State, View};
use super::elect;

/// The members as `asked` sees them. After its own restart, it considers all connections fresh.
fn rows(state: &State, asked: u8) -> Vec<Row> {
    let young = state.get(asked).view == View::Fresh;
    state
        .all()
        .filter(|(_, row)| row.kind.listed())
        .map(|(machine, row)| Row {
            id: id(machine, row.generation).0,
            url: machine,
            learner: row.kind.learns(),
            // Founders are listed with their names from the beginning.
            started: row.kind.started() || row.kind.votes(),
            alive: row.linked(),
            link: match row.view {
                View::Down => Link::Down,
                View::Steady if !young => Link::Steady,
                View::Fresh | View::Steady => Link::Fresh,
            },
            matches: (row.kind.votes() && row.kind.started()) || row.kind.caught_up(),
        })
        .collect()
}

/// The member that gets a call: the leader, but never the member to remove.
pub fn asked(state: &State, op: Op) -> Option<u8> {
    let target = match op {
        Op::Remove(machine, g) if state.get(machine).generation == g => Some(machine),
        _ => None,
    };
    let leader = state.leader.filter(|leader| Some(*leader) != target);
    let mut linked = state
        .all()
        .filter(|(_, row)| row.kind.votes() && row.linked());
    leader.or_else(|| {
        let other = linked.find(|(machine, _)| Some(*machine) != target);
        other.map(|(machine, _)| machine)
    })
}

/// What etcd answers to a call to `asked`.
pub fn answer(state: &State, op: Op, asked: u8) -> Result<(), Refusal> {
    let rows = rows(state, asked);
    let asked = id(asked, state.get(asked).generation).0;
    match op {
        Op::Add(machine) => etcd_rules::add_learner(&rows, asked, machine),
        Op::Promote(machine, g) => etcd_rules::promote(&rows, id(machine, g).0),
        Op::Remove(machine, g) => etcd_rules::remove(&rows, asked, id(machine, g).0),
        Op::Move(_, to) => etcd_rules::move_leader(&rows, id(to, state.get(to).generation).0),
        Op::Window(_) => Ok(()),
    }
}

/// The state after etcd has applied a change.
pub fn applied(mut state: State, op: Op) -> State {
    let before = state;
    match op {
        Op::Add(machine) => {
            let row = state.at(machine);
            row.kind = Kind::Unrecorded;
            row.generation = !row.generation;
            row.late = false;
        }
        Op::Promote(machine, _) => {
            let row = state.at(machine);
            row.kind = if row.kind.guarded() {
                Kind::Voter
            } else {
                Kind::VoterUnguarded
            };
            row.view = View::Fresh;
            row.late = false;
            row.attempts = 0;
        }
        Op::Remove(machine, _) => {
            let row = state.at(machine);
            if !row.kind.started() {
                row.attempts = (row.attempts + 1).min(3);
            } else if row.late {
                row.attempts = row.attempts.max(2);
            }
            if matches!(row.disk, Disk::Current | Disk::Unmounted | Disk::Damaged) {
                row.disk = Disk::Old;
            }
            row.kind = Kind::None;
            row.view = View::Down;
            row.late = false;
        }
        Op::Move(_, to) => {
            state.leader = Some(to);
            return state;
        }
        Op::Window(_) => return state,
    }
    state.unsettled = true;
    state.blind = true;
    elect(state, &before)
}
