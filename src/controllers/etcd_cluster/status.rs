//! The status of an EtcdCluster, which is only written if it says something new.

mod machines;
mod members;
mod progress;
pub mod standalone;

use jiff::Timestamp;
use kube::ResourceExt;
pub use members::SMALL_DB_BYTES;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::conditions::State;
use seedbed_core::conditions::set_backed_up;
use seedbed_core::conditions::{
    AVAILABLE, BACKED_UP, Conditions, ETCD_HEALTHY, EventReason, FOUNDED, MEMBERSHIP_SETTLED,
    ODD_MEMBERS, PAUSED, QUORUM_HEALTHY, READY, RECONCILING, Reason, STALLED, without_probes,
};
use seedbed_core::crd::{EtcdCluster, EtcdClusterStatus};
use seedbed_core::membership::{awaited_drain, quorum};
use seedbed_core::objects::etcd_cluster::{label, owner};
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::{adopted, names};

use self::members::rows;
use self::progress::{has_quorum, is_whole, progress, trouble};
use super::machines::Machines;
use super::observed::Observed;
use super::plan::Plan;
use super::plan::membership::{Membership, with_new_decisions};
use super::wording::decision_in_words;
use crate::write_status::count;

const TYPES: &[&str] = &[
    READY,
    RECONCILING,
    STALLED,
    AVAILABLE,
    ETCD_HEALTHY,
    QUORUM_HEALTHY,
    ODD_MEMBERS,
    FOUNDED,
    MEMBERSHIP_SETTLED,
    PAUSED,
];

/// The desired status before its verdict, and events about what no condition shows.
pub fn status(
    observed: &Observed,
    plan: &Plan,
    machines: Option<&Machines>,
    now: Timestamp,
) -> (EtcdClusterStatus, Vec<EventSpec>) {
    let cluster = &observed.cluster;
    let stored = cluster.status.clone().unwrap_or_default();
    let mut conditions = conditions(observed, plan, &stored);
    conditions.set_ready(&[AVAILABLE, ETCD_HEALTHY]);
    if let Some(machines) = machines {
        standalone::add(&mut conditions, cluster, machines, now);
        if let Some(keyspaces) = &plan.keyspaces {
            standalone::keyspaces(&mut conditions, keyspaces);
        }
        standalone::set_ready(&mut conditions);
    }
    let membership = plan.members.membership();
    let mut events = Vec::from_iter(membership.into_iter().flat_map(steps));
    let ledger = stored.ledger.as_ref();
    let keyspaces = ledger.map_or(&[][..], |ledger| &ledger.keyspaces);
    events.extend(standalone::keyspace_events(
        keyspaces,
        &plan.ledger.keyspaces,
    ));
    let adopted = machines.and_then(|machines| machines.adopted.clone());
    let adopted = adopted.unwrap_or_else(|| stored.adopted.clone());
    events.extend(adopted::event(&stored.adopted, &adopted));
    let members = rows(observed, membership, &stored, now);
    let live = machines.and_then(|machines| machines.live.as_ref());
    let new_decisions = membership.map_or(&[][..], |membership| &membership.new_decisions);
    let revision = membership.and_then(|membership| membership.revision);
    let refused = machines.and_then(|machines| machines.refused.as_ref());
    let generation = refused.map_or(cluster.metadata.generation, |wrong| wrong.generation);
    let mut status = EtcdClusterStatus {
        observed_generation: generation,
        conditions: conditions.merged(&stored.conditions, generation, now),
        cluster_id: plan.cluster_id.map(|id| id.to_string()),
        replicas: (plan.voters > 0 || plan.ledger.founding.is_some())
            .then(|| count(voters(observed, plan))),
        ready_replicas: Some(count(plan.healthy)),
        healthy_members: Some(format!("{}/{}", plan.healthy, cluster.spec.size)),
        selector: Some(names::machine_configs_under(
            label(cluster),
            &cluster.name_any(),
        )),
        members,
        machines: match live {
            Some(live) => machines::rows(cluster, live, now),
            None => stored.machines.clone(),
        },
        rollout: match live {
            Some(live) => live.rollout.clone(),
            None => stored.rollout.clone(),
        },
        adopted,
        operator_lease: machines
            .and(seedbed_clients::runtime::lease::OWN.get())
            .cloned(),
        ledger: Some(plan.ledger.clone()),
        decisions: with_new_decisions(&stored.decisions, new_decisions),
        ..stored.clone()
    };
    if let Some(membership) = membership {
        status.lost_revision = membership.lost_revision;
        status.pending_operation.clone_from(&membership.pending);
        status.awaited_drain = awaited_drain(&membership.facts);
    }
    // A revision that has grown is no reason to write. One that has gone back, and was accepted, is.
    if status != stored || revision < stored.revision {
        status.revision = revision.or(stored.revision);
    }
    (status, events)
}

/// The number of voters by their answers, or by the ledger if no member could be asked.
fn voters(observed: &Observed, plan: &Plan) -> usize {
    if observed.views.members.is_empty() {
        plan.ledger.slots.len()
    } else {
        plan.voters
    }
}

/// Events about steps and their outcome.
fn steps(membership: &Membership) -> impl Iterator<Item = EventSpec> {
    membership.new_decisions.iter().map(|row| {
        let reason = match row.held_by {
            Some(_) => EventReason::StepHeld,
            None => EventReason::MembershipChanging,
        };
        reason.event(decision_in_words(row, |id| membership.machine(id)))
    })
}

/// The status of a paused cluster, whose members nobody probes.
pub fn paused(
    cluster: &EtcdCluster,
    hold: &Hold,
    now: Timestamp,
) -> (EtcdClusterStatus, Vec<EventSpec>) {
    let mut conditions = Conditions::unknown(TYPES);
    if owner(cluster).is_none() {
        conditions.extend(standalone::unknown(cluster));
    }
    hold.report(&mut conditions);
    conditions.set_ready(&[]);
    with_conditions(cluster, conditions, now)
}

/// The status of a cluster that is left alone until a person says whose it is.
pub fn halted(
    cluster: &EtcdCluster,
    why: &str,
    now: Timestamp,
) -> (EtcdClusterStatus, Vec<EventSpec>) {
    let mut conditions = Conditions::unknown(TYPES);
    conditions.set(PAUSED, false, Reason::NotPaused, "");
    set_trouble(&mut conditions, Reason::FoundingHalted, why);
    conditions.set_ready(&[]);
    with_conditions(cluster, conditions, now)
}

/// The status of a cluster whose members this restore is replacing.
pub fn restoring(
    cluster: &EtcdCluster,
    restore: &str,
    now: Timestamp,
) -> (EtcdClusterStatus, Vec<EventSpec>) {
    let mut conditions = Conditions::unknown(TYPES);
    if owner(cluster).is_none() {
        conditions.extend(standalone::unknown(cluster));
    }
    let text = format!("EtcdRestore {restore} is replacing the members");
    conditions.set(PAUSED, false, Reason::NotPaused, "");
    conditions.set(STALLED, false, Reason::NotStalled, "");
    conditions.set(ETCD_HEALTHY, false, Reason::Restoring, text.clone());
    conditions.set(RECONCILING, true, Reason::Restoring, text);
    conditions.set_ready(&[]);
    with_conditions(cluster, conditions, now)
}

/// The stored status with new conditions. Unknown ones keep their stored value, unless only a probe can tell.
pub fn with_conditions(
    cluster: &EtcdCluster,
    mut conditions: Conditions,
    now: Timestamp,
) -> (EtcdClusterStatus, Vec<EventSpec>) {
    let stored = cluster.status.clone().unwrap_or_default();
    conditions.keep_unknown(&without_probes(&stored.conditions));
    set_backed_up(
        &mut conditions,
        cluster.spec.backups().as_ref(),
        stored.backup.as_ref(),
        now,
    );
    let generation = cluster.metadata.generation;
    let status = EtcdClusterStatus {
        observed_generation: generation,
        conditions: conditions.merged(&stored.conditions, generation, now),
        ..stored
    };
    (status, Vec::new())
}

fn conditions(observed: &Observed, plan: &Plan, stored: &EtcdClusterStatus) -> Conditions {
    let mut conditions = Conditions::unknown(TYPES);
    conditions.set(PAUSED, false, Reason::NotPaused, "");
    let trouble = trouble(plan);
    match &trouble {
        Some((reason, text)) => set_trouble(&mut conditions, *reason, text),
        None => conditions.set(STALLED, false, Reason::NotStalled, ""),
    }
    let (reason, text) = progress(observed, plan);
    if trouble.is_none() {
        let whole = is_whole(observed, plan);
        conditions.set(ETCD_HEALTHY, whole, reason, text.clone());
        let settled = settled(&mut conditions, plan, stored);
        match (whole, settled) {
            (false, _) => conditions.set(RECONCILING, true, reason, text.clone()),
            (true, Some((reason, why))) => conditions.set(RECONCILING, true, reason, why),
            (true, None) => conditions.set(RECONCILING, false, Reason::Idle, text.clone()),
        }
    }
    let serves = has_quorum(plan);
    let when = |serves: bool| match serves {
        true => (Reason::AsDesired, String::new()),
        false => (reason, text.clone()),
    };
    let (why, words) = when(serves);
    conditions.set(AVAILABLE, serves, why, words.clone());
    let quorum = if why == Reason::StateUnknown {
        State::Unknown
    } else {
        serves.into()
    };
    conditions.set(QUORUM_HEALTHY, quorum, why, words);
    let (why, words) = when(plan.cluster_id.is_some());
    conditions.set(FOUNDED, plan.cluster_id.is_some(), why, words);
    odd_members(&mut conditions, plan);
    // Like `backup`, it stays until `Chores::report` replaces it.
    if let Some(said) = stored.conditions.iter().find(|c| c.type_ == BACKED_UP) {
        conditions.adopt(BACKED_UP, said);
    }
    conditions
}

/// Sets the conditions for trouble that only a person can solve.
fn set_trouble(conditions: &mut Conditions, reason: Reason, text: &str) {
    conditions.set(STALLED, true, reason, text);
    conditions.set(RECONCILING, false, Reason::Blocked, text);
    conditions.set(ETCD_HEALTHY, false, reason, text);
    conditions.set(MEMBERSHIP_SETTLED, false, reason, text);
}

/// Sets `MembershipSettled`. Returns what is left to do about the members, if anything.
fn settled(
    conditions: &mut Conditions,
    plan: &Plan,
    stored: &EtcdClusterStatus,
) -> Option<(Reason, String)> {
    let membership = plan.members.membership()?;
    if membership.is_settled() {
        conditions.set(MEMBERSHIP_SETTLED, true, Reason::AsDesired, "");
        return None;
    }
    let said = stored
        .conditions
        .iter()
        .find(|c| c.type_ == MEMBERSHIP_SETTLED);
    // A single round with too few answers is no news.
    let shaky = membership.facts.members.is_none() && plan.healthy >= quorum(plan.voters);
    if let Some(said) = said.filter(|_| shaky || membership.is_unsure()) {
        conditions.adopt(MEMBERSHIP_SETTLED, said);
        let changing = said.status == "False";
        return changing.then(|| (Reason::MembershipChanging, said.message.clone()));
    }
    let reason = if membership.is_changing() || membership.is_pausing() {
        Reason::MembershipChanging
    } else if membership.decision.held.is_empty() {
        Reason::Degraded
    } else {
        Reason::StepHeld
    };
    let text = membership.explanation();
    conditions.set(MEMBERSHIP_SETTLED, false, reason, text.clone());
    Some((reason, text))
}

fn odd_members(conditions: &mut Conditions, plan: &Plan) {
    if plan.voters == 0 {
        return;
    }
    if plan.voters % 2 == 1 {
        return conditions.set(ODD_MEMBERS, true, Reason::AsDesired, "");
    }
    let membership = plan.members.membership();
    let overdue = membership.is_some_and(|known| known.facts.even_overdue);
    let text = format!(
        "{} voters tolerate only as many failures as {} would{}",
        plan.voters,
        plan.voters - 1,
        if overdue {
            "; it has been so for more than 15 minutes"
        } else {
            ""
        }
    );
    conditions.set(ODD_MEMBERS, false, Reason::EvenMembers, text);
}
