//! What must never happen, and the checks for it.

use super::super::state::{Disk, Kind, Machine, Op, State};
use super::etcd::applied;

/// What must never happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Bad {
    /// A change of ours lost quorum.
    QuorumLost,
    /// A change of ours reduced the wanted tolerance of failures.
    ToleranceLost,
    /// A voter started with its old ID on an empty disk: acknowledged writes may be lost.
    Amnesia,
    /// A voter was removed unasked, although its machine answers and its data may be sound.
    DataGivenUp,
    /// A running leader was removed.
    LeaderRemoved,
    /// A change was made before etcd's own health check reflected our last one.
    TooSoon,
    /// A change was made while the seed saw no healthy majority.
    WithoutMajority,
    /// A learner was removed although it made progress and was needed.
    LearnerRemoved,
    /// There were more voters than the size, and one more for a voter that is being replaced.
    TooManyVoters,
    /// The number of voters became even, and no free machine could make it odd again.
    LeftEven,
    /// A machine was restarted while another member was away, although nothing had failed since its window opened.
    TwoAway,
    /// The leader's machine was restarted, although another member could have led.
    LeaderRestarted,
    /// The operator does not know a member that it has added.
    Forgotten,
}

/// Checks that every member is recorded or about to be, unless a delayed call may have added it.
pub(super) fn known(state: State) -> Result<State, Bad> {
    let expected = |machine| state.pending == Some(Op::Add(machine));
    let stray = |(machine, row): (u8, &Machine)| row.kind == Kind::Unrecorded && !expected(machine);
    if state.delays_used() || !state.all().any(stray) {
        Ok(state)
    } else {
        Err(Bad::Forgotten)
    }
}

/// Checks that this change may be made now.
pub(super) fn judged(state: &State, op: Op) -> Result<(), Bad> {
    let after = applied(*state, op);
    let (before_tolerance, tolerance) = (state.tolerance(), after.tolerance());
    let wanted = i32::from(state.size / 2);
    if before_tolerance >= 0 && tolerance < 0 {
        return Err(Bad::QuorumLost);
    }
    // The model of rollouts checks that a person has approved this.
    let is_given_up = matches!(op, Op::Remove(machine, _) if state.given_up == Some(machine));
    if tolerance < before_tolerance.min(wanted) && !is_given_up {
        return Err(Bad::ToleranceLost);
    }
    let answering = |row: &Machine| row.kind.votes() && row.linked() && row.answers();
    let seen = state.all().filter(|(_, row)| answering(row)).count();
    if seen < state.voters() / 2 + 1 {
        return Err(Bad::WithoutMajority);
    }
    if state.blind {
        return Err(Bad::TooSoon);
    }
    match op {
        Op::Remove(machine, _) => removal(state, machine),
        Op::Promote(..) => {
            let replaces = state.all().any(|(_, row)| row.kind.votes() && row.leaving);
            let most = usize::from(state.size) + usize::from(replaces);
            if after.voters() > most {
                return Err(Bad::TooManyVoters);
            }
            let grows = after.voters() < usize::from(state.size);
            let free = |row: &Machine| !row.kind.listed() && !row.leaving;
            let another = after.all().any(|(_, row)| free(row));
            let even = after.voters().is_multiple_of(2);
            if even && grows && !another {
                Err(Bad::LeftEven)
            } else {
                Ok(())
            }
        }
        Op::Add(_) | Op::Move(..) | Op::Window(_) => Ok(()),
    }
}

fn removal(state: &State, machine: u8) -> Result<(), Bad> {
    let row = state.get(machine);
    if row.kind.votes() && state.leader == Some(machine) && row.answers() {
        return Err(Bad::LeaderRemoved);
    }
    let is_asked = row.leaving || state.given_up == Some(machine);
    if row.kind.votes() && row.disk == Disk::Unmounted && row.machine_answers() && !is_asked {
        return Err(Bad::DataGivenUp);
    }
    let replaces = state.all().any(|(_, row)| row.kind.votes() && row.leaving);
    let wanted = state.voters() < usize::from(state.size) || replaces;
    let on_its_way = row.kind.learns() && !row.late && !row.leaving;
    if on_its_way && wanted && row.kind != Kind::Unrecorded {
        return Err(Bad::LearnerRemoved);
    }
    Ok(())
}

impl State {
    /// Whether a call may have been delayed before this state.
    fn delays_used(&self) -> bool {
        self.delays == 0
    }
}
