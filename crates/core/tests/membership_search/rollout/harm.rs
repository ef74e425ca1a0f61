//! What must never happen during a rollout, and the checks for it.

use super::state::{Goal, Trouble, World};
use crate::world;

/// What must never happen. Each breaks an invariant of `tests/offline/docs/invariants.md` or a rule of membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bad {
    /// A violation of the model of members.
    Members(world::Bad),
    /// A machine starts to change while another machine's agent is at work.
    TwoAtOnce,
    /// A machine restarts without a window, or in one that is about to end.
    NoWindow,
    /// A machine restarts while another member is away.
    TwoAway,
    /// A restart costs etcd its quorum.
    QuorumLost,
    /// The leader restarts, although another member could have led.
    LeaderRestarted,
    /// A kubelet would be newer than an API server that it talks to.
    KubeletNewer,
    /// A kubelet restarts together with static pods that get new files.
    KubeletWithPods,
    /// The operator requests a machine's release, although the spec says `InPlace`.
    ImagedAnew,
    /// A machine restarts although the spec says `Reprovision`, or with files that its plan does not have.
    NotPlanned,
    /// The operator changes members although nothing has failed.
    MembersChanged,
    /// An edited file is overwritten.
    DriftOverwritten,
    /// A machine restarts, or its release is requested, without the approval that its plan needs.
    NotApproved,
    /// A change that failed on one machine reaches another.
    TriedAgain,
    /// A member is removed without a replacement, and nobody has approved that.
    GivenUp,
}

/// Checks that the agent of this machine may get files of the wanted revision now.
pub fn begins(world: &World, machine: u8, of_kubelet: bool, is_manual: bool) -> Result<(), Bad> {
    let cluster = &world.cluster;
    let mut others = world.at_work().filter(|other| *other != machine);
    let is_open = cluster.open_window() == Some(machine) && cluster.get(machine).asks;
    let is_approved = world.approval.is_given();
    let plan = world.record.plan;
    let is_planned = plan.is_some_and(|plan| plan.machines[usize::from(machine)] == world.wanted);
    let mut voters = cluster.all().filter(|(_, row)| row.kind.votes());
    if others.next().is_some() {
        Err(Bad::TwoAtOnce)
    } else if !is_open || cluster.overdue || world.age > 0 {
        Err(Bad::NoWindow)
    } else if world.get(machine).trouble == Trouble::Edited {
        Err(Bad::DriftOverwritten)
    } else if !world.is_in_place || !is_planned {
        Err(Bad::NotPlanned)
    } else if is_manual && !is_approved {
        Err(Bad::NotApproved)
    } else if world.failed == world.wanted && !is_approved {
        Err(Bad::TriedAgain)
    } else if of_kubelet && world.goal == Goal::Minor {
        match world.brings_pods(machine) || world.get(machine).pods == world.wanted {
            true => Ok(()),
            false => Err(Bad::KubeletNewer),
        }
    } else if of_kubelet && world.get(machine).pods != world.wanted {
        Err(Bad::KubeletWithPods)
    } else if of_kubelet && voters.any(|(voter, _)| world.get(voter).pods < world.wanted) {
        Err(Bad::KubeletNewer)
    } else {
        Ok(())
    }
}

/// Checks that the static pods of this machine may stop now. `after` is the state without them.
pub fn stops(world: &World, machine: u8, after: &World) -> Result<(), Bad> {
    let (before, after) = (&world.cluster, &after.cluster);
    // The operator cannot foresee a later fault, and a single voter may always restart.
    if world.is_broken || before.voters() == 1 {
        return Ok(());
    }
    let mut others = before.all().filter(|(other, _)| *other != machine);
    if before.works() && !after.works() {
        Err(Bad::QuorumLost)
    } else if others.any(|(_, row)| row.kind.listed() && !row.linked()) {
        Err(Bad::TwoAway)
    } else if before.leader == Some(machine) {
        Err(Bad::LeaderRestarted)
    } else if before.open_window() != Some(machine) && !world.is_withdrawn {
        Err(Bad::NoWindow)
    } else {
        Ok(())
    }
}
