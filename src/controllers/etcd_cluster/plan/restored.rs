//! Updates the ledger after a restore from a backup, when the seed has forgotten members or etcd's members have new IDs, and
//! after `kubeadm join` has added a member. Pure.
//!
//! A single member is not trusted: a majority of the recorded ones has to return the same list.

use std::collections::BTreeMap;

use jiff::Timestamp;
use seedbed_core::crd::{
    Decision, EtcdCluster, EtcdClusterSpec, EtcdClusterStatus, Join, Ledger, Machine, MemberSlot,
    RestoreMachine, RestorePlan, RestoreRole,
};
use seedbed_core::domain::{self, ClusterId, MemberId};
use seedbed_core::membership::stored::StoredStep;
use seedbed_core::membership::{
    ListedMember, MAX_ATTEMPTS, machine_and_generation, member_name, quorum,
};
use seedbed_core::objects::ledger;

use super::super::observed::Observed;
use super::inputs::{accepted_cluster, last_generation};
use super::ledger::{bury, remove};
use super::membership::KEPT_DECISIONS;

/// Generations to skip after a restore. Members that were added and removed since the backup have left no
/// trace, and their names must not be reused.
pub const SKIPPED_GENERATIONS: i64 = 1000;

/// Updates the ledger with the listed members. Returns the ID of their cluster: `known`, or the one that a person has accepted.
pub fn take_in(observed: &Observed, known: ClusterId, ledger: &mut Ledger) -> ClusterId {
    let accepted = accepted_cluster(&observed.cluster);
    let accepted = accepted.filter(|id| agreed_list(observed, *id, ledger).is_some());
    let cluster = accepted.unwrap_or(known);
    if let Some(list) = agreed_list(observed, cluster, ledger) {
        if cluster != known {
            take_new_ids(ledger, list);
        }
        enter_forgotten(ledger, list, &observed.cluster.spec);
    }
    cluster
}

/// The status once an EtcdRestore has replaced the cluster by one with these IDs, whose only member is on `founder`. The other
/// machines of the plan join it beside their old data, and those that run come first.
pub fn refounded(
    old: &EtcdCluster,
    plan: &RestorePlan,
    founder: &RestoreMachine,
    (cluster, member): (ClusterId, MemberId),
    because: String,
    now: Timestamp,
) -> EtcdClusterStatus {
    let status = old.status.clone().unwrap_or_default();
    let mut ledger = status.ledger.clone().unwrap_or_default();
    let mut slot = founders_slot(&mut ledger, founder);
    slot.member_id = Some(member.to_string());
    slot.promoted = (slot.generation > 0).then_some(true);
    for id in ids(&ledger) {
        remove(&mut ledger, &id);
    }
    ledger.last_generation = ledger
        .last_generation
        .max(Some(slot.generation).filter(|last| *last > 0));
    ledger.slots = vec![slot];
    for spare in &old.spec.machines {
        // Somebody has yet to boot it, so it must not get a learner before a machine that runs.
        if spare.name != founder.name && ledger.joins.iter().all(|join| join.machine != spare.name)
        {
            ledger.joins.push(Join {
                machine: spare.name.clone(),
                attempts: 1,
                rejoins: None,
            });
        }
    }
    for machine in &plan.machines {
        ledger.joins.retain(|join| join.machine != machine.name);
        let attempts = match machine.role {
            RestoreRole::Founder => continue,
            RestoreRole::NewFounder | RestoreRole::Rejoins => 0,
            RestoreRole::Off => i32::from(MAX_ATTEMPTS) - 1,
        };
        ledger.joins.push(Join {
            machine: machine.name.clone(),
            attempts,
            rejoins: Some(true),
        });
    }
    let mut decisions = status.decisions.clone();
    decisions.push(Decision {
        time: domain::rfc3339(now),
        step: StoredStep::restore_text(cluster, &founder.name),
        because,
        held_by: None,
    });
    decisions.drain(..decisions.len().saturating_sub(KEPT_DECISIONS));
    EtcdClusterStatus {
        cluster_id: Some(cluster.to_string()),
        revision: status.revision.max(status.lost_revision),
        lost_revision: None,
        members: Vec::new(),
        pending_operation: None,
        ledger: Some(ledger),
        decisions,
        ..status
    }
}

/// The slot of the machine that founds a new cluster.
fn founders_slot(ledger: &mut Ledger, founder: &RestoreMachine) -> MemberSlot {
    let last = last_generation(ledger);
    let kept = founder
        .member
        .as_ref()
        .filter(|_| founder.role == RestoreRole::Founder);
    let recorded = ledger::members(ledger)
        .find(|one| one.slot.machine == founder.name && Some(&one.name) == kept);
    let slot = recorded.map(|one| one.slot.clone()).unwrap_or_else(|| {
        // A founder that runs may have got its member after the ledger was saved.
        let own = kept.map(|name| machine_and_generation(name).map_or(0, |(_, own)| own.into()));
        let generation = own.unwrap_or(last + 1);
        MemberSlot {
            machine: founder.name.clone(),
            generation,
            name: Some(
                kept.cloned()
                    .unwrap_or_else(|| member_name(&founder.name, generation.unsigned_abs())),
            ),
            peer_url: Some(domain::peer_url(&founder.address)),
            started: kept.is_some(),
            ..MemberSlot::default()
        }
    });
    if kept.is_some() && slot.generation > last {
        ledger.last_generation = Some(slot.generation + SKIPPED_GENERATIONS);
    }
    slot
}

/// The list of members that a majority of the recorded voters returns for this cluster. Voters whose
/// machine is marked as lost do not count.
fn agreed_list<'a>(
    observed: &'a Observed,
    cluster: ClusterId,
    ledger: &Ledger,
) -> Option<&'a [ListedMember]> {
    let is_lost = |machine: &String| {
        let mark = observed.marks.get(machine);
        mark.is_some_and(|mark| mark.lost.is_some())
    };
    let voters = ledger::voters(ledger).filter(|voter| !is_lost(&voter.slot.machine));
    let needed = quorum(voters.count());
    let answers = observed.views.answers().map(|(_, answer)| answer);
    let answers = answers.filter(|answer| answer.cluster_id == cluster);
    let lists = answers.filter_map(|answer| answer.members.as_deref().ok());
    let lists: Vec<&[ListedMember]> = lists.collect();
    let times = |list: &[ListedMember]| lists.iter().filter(|other| **other == list).count();
    lists.iter().copied().find(|list| times(list) >= needed)
}

/// Enters the new IDs of members that were restored from a snapshot, by their addresses, which stay the same. The old IDs must
/// never be used again. A slot that is not listed has no member any more.
fn take_new_ids(ledger: &mut Ledger, list: &[ListedMember]) {
    let new_ids = ledger::members(ledger).filter_map(|member| {
        let mut list = list.iter();
        let listed = list.find(|listed| listed.peer_urls.contains(&member.peer_url))?;
        Some((member.slot.machine.clone(), listed.id.to_string()))
    });
    let mut new_ids: BTreeMap<String, String> = new_ids.collect();
    for id in ids(ledger) {
        bury(ledger, &id);
    }
    for slot in &mut ledger.slots {
        slot.member_id = new_ids.remove(&slot.machine);
    }
    ledger.slots.retain(|slot| slot.member_id.is_some());
    // IDs are derived from address and token, so a removed ID may be in use again.
    ledger.tombstones.retain(|id| !is_listed(id, list));
}

/// Enters members that were added after the seed's backup, or by kubeadm. Recorded members that are
/// not listed were removed since.
fn enter_forgotten(ledger: &mut Ledger, list: &[ListedMember], spec: &EtcdClusterSpec) {
    let forgotten = list
        .iter()
        .filter_map(|listed| forgotten_slot(listed, list, ledger, spec));
    let forgotten: Vec<MemberSlot> = forgotten.collect();
    if forgotten.is_empty() {
        return;
    }
    let removed = ids(ledger).into_iter().filter(|id| !is_listed(id, list));
    removed.for_each(|id| remove(ledger, &id));
    for slot in forgotten {
        let name = slot.name.as_deref();
        let is_counted = name.and_then(machine_and_generation).is_some();
        if is_counted && slot.generation > last_generation(ledger) {
            ledger.last_generation = Some(slot.generation + SKIPPED_GENERATIONS);
        }
        ledger.joins.retain(|join| join.machine != slot.machine);
        ledger.slots.retain(|other| other.machine != slot.machine);
        ledger.slots.push(slot);
    }
}

/// The slot of a listed member that the ledger does not know. `None` unless it can only belong to a machine of the inventory:
/// it has a name that only members of this machine get and the machine's address, and the machine has no other member.
fn forgotten_slot(
    listed: &ListedMember,
    list: &[ListedMember],
    ledger: &Ledger,
    spec: &EtcdClusterSpec,
) -> Option<MemberSlot> {
    let id = listed.id.to_string();
    if ids(ledger).contains(&id) || ledger.tombstones.contains(&id) {
        return None;
    }
    let own_name = listed.name.as_str();
    let has_slot = ledger::slot(ledger, own_name).is_some();
    let (name, generation) = match machine_and_generation(own_name) {
        Some((machine, generation)) => (machine, i64::from(generation)),
        // Newer than every announcement about this machine.
        None if !has_slot && is_kubeadms(listed, list, spec) => {
            (own_name, last_generation(ledger) + 1)
        }
        // A founder. A learner with this name was added by kubeadm, on the machine of an earlier founder.
        None if !listed.is_learner && ledger::founder(ledger, own_name).is_some() => (own_name, 0),
        None => return None,
    };
    let machine = spec.machines.iter().find(|machine| machine.name == name)?;
    let peer_url = domain::peer_url(&machine.address);
    let is_later = |slot: &MemberSlot| {
        let known = slot.member_id.as_ref();
        slot.generation < generation && known.is_none_or(|id| !is_listed(id, list))
    };
    let is_ours =
        listed.peer_urls == [peer_url.as_str()] && ledger::slot(ledger, name).is_none_or(is_later);
    is_ours.then(|| MemberSlot {
        machine: name.to_owned(),
        generation,
        name: Some(own_name.to_owned()),
        peer_url: Some(peer_url),
        member_id: Some(id),
        started: !listed.client_urls.is_empty(),
        promoted: None,
    })
}

/// Whether a member may be taken over from `kubeadm join`, which names it after its machine and promotes it itself. The
/// inventory must not have more voters than wanted, because one of them would be removed.
fn is_kubeadms(listed: &ListedMember, list: &[ListedMember], spec: &EtcdClusterSpec) -> bool {
    let has_voter = |machine: &&Machine| {
        let peer_url = domain::peer_url(&machine.address);
        let mut voters = list.iter().filter(|listed| !listed.is_learner);
        voters.any(|voter| voter.peer_urls.contains(&peer_url))
    };
    let voters = spec.machines.iter().filter(has_voter).count();
    let all_are_wanted = i32::try_from(voters).is_ok_and(|voters| voters <= spec.size);
    !listed.is_learner && !listed.client_urls.is_empty() && all_are_wanted
}

/// IDs of the recorded members.
fn ids(ledger: &Ledger) -> Vec<String> {
    let slots = ledger.slots.iter();
    slots.filter_map(|slot| slot.member_id.clone()).collect()
}

fn is_listed(id: &str, list: &[ListedMember]) -> bool {
    list.iter().any(|listed| listed.id.to_string() == id)
}
