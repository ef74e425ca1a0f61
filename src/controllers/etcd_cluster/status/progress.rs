//! Describes the state of the cluster for people. Pure.

use seedbed_core::conditions::Reason;
use seedbed_core::membership::{AlarmKind, Freeze, MemberHealth, health, quorum};
use seedbed_core::objects::ledger;

use crate::etcd_cluster::observed::Observed;
use crate::etcd_cluster::plan::membership::Membership;
use crate::etcd_cluster::plan::{Members, Plan};

/// Whether there are as many voters as wanted, all of them are healthy, none would start on an empty disk (I9), and etcd
/// accepts writes. During the founding, the founders are those that are wanted.
pub fn is_whole(observed: &Observed, plan: &Plan) -> bool {
    let size = usize::try_from(observed.cluster.spec.size).unwrap_or(0);
    let enough = plan.members.membership().is_none() || plan.voters == size;
    plan.voters > 0
        && plan.healthy == plan.voters
        && enough
        && plan.unguarded().is_none()
        && write_fault(observed).is_none()
}

/// A voter is healthy only after a linearizable read, for which its leader has asked a majority. That says nothing while the members
/// that answer may be another cluster.
pub fn has_quorum(plan: &Plan) -> bool {
    let enough = if trouble(plan).is_none() {
        1
    } else {
        quorum(plan.voters)
    };
    plan.voters > 0 && plan.healthy >= enough
}

/// Why etcd refuses writes although its members answer as healthy ones, and what to do about it. The alarm about a corrupt
/// member remains after the member was removed.
fn write_fault(observed: &Observed) -> Option<(Reason, &'static str)> {
    let is_raised = |kind: AlarmKind| {
        let answers = observed.views.answers();
        let mut alarms = answers.flat_map(|(_, answer)| &answer.errors);
        alarms.any(|alarm| alarm.kind == kind)
    };
    if is_raised(AlarmKind::Corrupt) {
        Some((
            Reason::DataCorrupt,
            "etcd refuses writes since it has found a member's data corrupt: once that member is replaced, compare the others \
             (etcdctl endpoint hashkv --cluster), then disarm the alarm",
        ))
    } else if is_raised(AlarmKind::NoSpace) {
        Some((
            Reason::DatabaseFull,
            "etcd's database has reached its quota: Seedbed compacts and defragments it",
        ))
    } else {
        None
    }
}

/// Trouble that only a person can solve.
pub fn trouble(plan: &Plan) -> Option<(Reason, String)> {
    let freeze = match &plan.members {
        Members::LeftOver | Members::Awaited | Members::Managed(_) => return None,
        Members::Halted(why) => return Some((Reason::FoundingHalted, why.clone())),
        Members::Frozen(freeze, _) => freeze,
    };
    let reason = match freeze {
        Freeze::SplitBrain(_) => Reason::SplitBrain,
        Freeze::IdentityMismatch(_) => Reason::IdentityMismatch,
        Freeze::RolledBack(_) => Reason::RolledBack,
    };
    Some((reason, freeze.message().to_owned()))
}

/// The state of the cluster, with every unhealthy member and the reason.
pub fn progress(observed: &Observed, plan: &Plan) -> (Reason, String) {
    if matches!(plan.members, Members::LeftOver) {
        let text = "the ledger ConfigMap of an earlier cluster of this name has yet to be deleted";
        return (Reason::AwaitingDeletion, text.to_owned());
    }
    if let Some(why) = &observed.unasked {
        return (Reason::MissingInput, why.clone());
    }
    let voters = plan.voters;
    if voters == 0 {
        return (
            Reason::AwaitingFounding,
            "etcd has not started yet".to_owned(),
        );
    }
    let mut text = format!("{} of {voters} voters are healthy", plan.healthy);
    if is_whole(observed, plan) {
        return (Reason::AsDesired, text);
    }
    let size = usize::try_from(observed.cluster.spec.size).unwrap_or(0);
    if plan.members.membership().is_some() && voters != size {
        text += &format!(", {size} are wanted");
    }
    if let Some((_, fault)) = write_fault(observed) {
        text += &format!("; {fault}");
    }
    let views = &observed.views;
    for view in &views.members {
        if let Some(fault) = observed.fault(view) {
            text += &format!("; {}: {fault}", view.machine);
        } else if let MemberHealth::Unhealthy(why) = health(view, views) {
            // Nothing needs repair on a machine that is joining, or whose member was just removed.
            let hint = match ledger::slot(&plan.ledger, &view.machine) {
                Some(slot) if slot.started => observed.hint(&view.machine),
                _ => "",
            };
            text += &format!("; {}: {why}{hint}", view.machine);
        }
    }
    text.extend(plan.unguarded().map(|why| format!("; {why}")));
    (progress_reason(observed, plan), text)
}

/// Why the cluster is not whole.
fn progress_reason(observed: &Observed, plan: &Plan) -> Reason {
    let slots = &plan.ledger.slots;
    let started = slots.iter().filter(|slot| slot.started).count();
    let founding = slots
        .iter()
        .any(|slot| slot.generation == 0 && !slot.started);
    let membership = plan.members.membership();
    let changing = membership.is_some_and(Membership::is_changing);
    let answers = observed.views.answers().count();
    if started == 0 {
        Reason::AwaitingMachines
    } else if founding {
        Reason::MachinesStarting
    } else if answers == 0 && !observed.machines.values().any(|answers| *answers) {
        Reason::StateUnknown
    } else if !has_quorum(plan) {
        Reason::QuorumLost
    } else if let Some((reason, _)) = write_fault(observed) {
        reason
    } else if answers < quorum(plan.voters) {
        Reason::UnreachableFromSeed
    } else if changing {
        Reason::MembershipChanging
    } else if plan.healthy == plan.voters && plan.unguarded().is_some() {
        Reason::MachinesStarting
    } else {
        Reason::Degraded
    }
}
