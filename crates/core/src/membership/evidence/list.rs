//! Who the members are, by their linearizable lists and the ledger (I7, I8, I18).

use std::collections::BTreeMap;

use super::{ProbeRound, expected};
use crate::domain::MemberId;
use crate::membership::check::machine_and_generation;
use crate::membership::facts::Departed;
use crate::membership::history::History;
use crate::membership::round::{Recorded, RecordedMember};
use crate::membership::verdict::{Freeze, misplaced, one_cluster, quorum, voters};
use crate::membership::views::{ListedMember, MemberView, MemberViews};

/// A listed member, completed from its slot.
#[derive(Debug)]
pub(super) struct Listed<'a> {
    pub id: MemberId,
    pub name: String,
    pub peer_url: String,
    pub is_learner: bool,
    pub started: bool,
    pub guarded: bool,
    pub lacks_config: bool,
    pub machine: Option<String>,
    /// Its view; `None` if it was not asked.
    pub view: Option<&'a MemberView>,
}

/// The answers, without those of removed members: their machines count as silent (I10).
pub(super) fn of_this_cluster(round: &ProbeRound<'_>) -> MemberViews {
    let mut views = round.views.clone();
    for view in &mut views.members {
        if let Ok(answer) = &view.answer
            && round.ledger.tombstones.contains(&answer.member_id)
        {
            view.answer = Err(format!(
                "its machine still runs the removed member {}",
                answer.member_id
            ));
        }
    }
    views
}

/// Why nothing may be changed (I8, I9, I18).
pub(super) fn freeze(
    views: &MemberViews,
    round: &ProbeRound<'_>,
    history: &mut History,
) -> Option<Freeze> {
    let recorded: BTreeMap<String, MemberId> = round
        .ledger
        .members
        .iter()
        .filter_map(|slot| Some((slot.machine.clone(), slot.id?)))
        .collect();
    let differ = lists_differ(views);
    // Lists may differ for one round, if a change happened between two probes.
    let split = differ.clone().filter(|_| history.lists_differed);
    history.lists_differed = differ.is_some();
    one_cluster(views, round.ledger.cluster_id)
        .err()
        .or_else(|| rolled_back(views, round, history))
        .or_else(|| misplaced(views, &recorded))
        .or_else(|| stranger(views, round))
        .or_else(|| hearsay(views, round))
        .or(split.map(Freeze::SplitBrain))
}

/// Linearizable reads never return an older revision than before. If they do, a majority of the members has started on older
/// disks, and a member with newer data looks like the broken one. Only a person can tell which data counts, however far the
/// store has come since.
///
/// Fewer voters than a quorum can neither freeze a cluster nor hide that its store has gone back.
fn rolled_back(
    views: &MemberViews,
    round: &ProbeRound<'_>,
    history: &mut History,
) -> Option<Freeze> {
    let read = views.answers().filter(|(_, answer)| answer.members.is_ok());
    let mut revisions: Vec<i64> = read.map(|(_, answer)| answer.revision).collect();
    revisions.sort_unstable_by(|a, b| b.cmp(a));
    // The ledger counts as well: a member that answers alone may list only itself.
    let recorded = round.ledger.members.len();
    let quorum = quorum(voters(views)).max(recorded.div_ceil(2));
    let known = history.revision.max(round.ledger.revision);
    let lost = history.lost_revision.or(round.ledger.lost_revision);
    let lost = lost.or_else(|| {
        let older = |revision: &&i64| Some(**revision) < known;
        known.filter(|_| revisions.iter().filter(older).count() >= quorum)
    });
    // The newest revision that a quorum has reached.
    let now = revisions.get(quorum - 1).copied();
    if lost.is_none() || lost == round.accepted_rollback {
        history.lost_revision = None;
        history.revision = match lost {
            Some(_) => now,
            None => known.max(now),
        };
        return None;
    }
    history.lost_revision = lost;
    history.revision = known;
    let lost = lost.unwrap_or_default();
    Some(Freeze::RolledBack(format!(
        "etcd's store has gone back, it was at revision {lost} before: disks or a snapshot of an earlier time were \
         restored, and the writes in between are lost; if that was on purpose, annotate the EtcdCluster with \
         seedbed.dev/accept-rollback={lost}"
    )))
}

fn lists(views: &MemberViews) -> impl Iterator<Item = (&MemberView, u64, &Vec<ListedMember>)> {
    views.answers().filter_map(|(view, answer)| {
        let list = answer.members.as_ref().ok()?;
        Some((view, answer.raft_applied_index, list))
    })
}

/// ID, peer URLs and learner flag of each member, for comparing lists. Names and client URLs are published later.
fn membership(list: &[ListedMember]) -> Vec<(MemberId, &[String], bool)> {
    let mut rows: Vec<_> = list
        .iter()
        .map(|member| (member.id, member.peer_urls.as_slice(), member.is_learner))
        .collect();
    rows.sort();
    rows
}

fn lists_differ(views: &MemberViews) -> Option<String> {
    let mut lists = lists(views);
    let (first, _, list) = lists.next()?;
    let expected = membership(list);
    let (other, _, _) = lists.find(|(_, _, list)| membership(list) != expected)?;
    Some(format!(
        "{} and {} list different members behind linearizable reads",
        first.machine, other.machine
    ))
}

/// Finds a listed member without a slot, or at another address than its slot's.
fn stranger(views: &MemberViews, round: &ProbeRound<'_>) -> Option<Freeze> {
    let (view, _, list) = lists(views).max_by_key(|(_, applied, _)| *applied)?;
    list.iter().find_map(|member| {
        let urls = member.peer_urls.join(",");
        let text = match round.ledger.slot(member.id, &member.peer_urls) {
            Some(slot) if member.peer_urls.contains(&slot.peer_url) => return None,
            Some(slot) => format!(
                "{} lists member {} of machine {} at {urls}, but the ledger records {}, which it has for life: put that \
                 back with etcdctl member update",
                view.machine, member.id, slot.machine, slot.peer_url
            ),
            None if added_by_us(member, round) => return None,
            None if is_left_over(member, round) => return None,
            None => {
                let name = match member.name.as_str() {
                    "" => "not started yet",
                    name => name,
                };
                let advice = in_no_slot(member, round.ledger);
                let (by, id) = (&view.machine, member.id);
                format!("{by} lists member {id} ({name}) at {urls}, {advice}")
            }
        };
        Some(Freeze::IdentityMismatch(text))
    })
}

/// Advice about a listed member without a slot. Never tells people to remove a member that may be Seedbed's.
fn in_no_slot(member: &ListedMember, ledger: &Recorded) -> &'static str {
    if ledger.tombstones.contains(&member.id) {
        "which was removed before: remove it with etcdctl; if it was restored from a snapshot, restore that again \
         with another --initial-cluster-token"
    } else if machine_and_generation(&member.name).is_some() {
        "which is in no slot of the ledger, but has a name that Seedbed gives, as if the seed was restored from an \
         older backup; it is entered again once spec.machines has its machine at this address and most members of \
         the ledger answer, those aside whose machine-config Secret has seedbed.dev/machine-lost"
    } else {
        "which is in no slot of the ledger: remove it with etcdctl if it does not belong here; if kubeadm has joined its \
         machine, add that to spec.machines with this name and address, and raise replicas so that it counts"
    }
}

/// Refuses to believe that recorded members are gone, unless at least half of those not known to be lost give a list. Otherwise
/// a single member could have all others removed from the ledger for good.
fn hearsay(views: &MemberViews, round: &ProbeRound<'_>) -> Option<Freeze> {
    let (view, _, list) = lists(views).max_by_key(|(_, applied, _)| *applied)?;
    let stays = |slot: &&RecordedMember| {
        let machine = round.goal.machine(&slot.machine);
        machine.is_some_and(|machine| machine.marks.lost.is_none())
    };
    let recorded: Vec<_> = round.ledger.members.iter().filter(stays).collect();
    let is_left_out = |slot: &&&RecordedMember| {
        slot.id
            .is_some_and(|id| list.iter().all(|member| member.id != id))
    };
    let left_out = recorded.iter().filter(is_left_out);
    let left_out: Vec<&str> = left_out.map(|slot| slot.machine.as_str()).collect();
    let believed = lists(views).count() >= recorded.len().div_ceil(2);
    (!left_out.is_empty() && !believed).then(|| {
        Freeze::IdentityMismatch(format!(
            "{} alone says that {} have no member any more; if they are gone, annotate their machine-config Secrets \
             with seedbed.dev/machine-lost",
            view.machine,
            left_out.join(", ")
        ))
    })
}

/// Whether this learner is from a call that took effect after its operation was abandoned. It is removed like every learner
/// that does not start (I14). `kubeadm join` adds learners as well, but for machines outside the inventory.
fn is_left_over(member: &ListedMember, round: &ProbeRound<'_>) -> bool {
    let mut machines = round.goal.machines.iter();
    let is_ours = machines.any(|machine| member.peer_urls.contains(&machine.peer_url));
    member.is_learner && member.unstarted() && is_ours
}

/// Whether this is the learner whose addition is recorded.
fn added_by_us(member: &ListedMember, round: &ProbeRound<'_>) -> bool {
    member.is_learner
        && expected(round).is_some_and(|(_, _, url)| member.peer_urls.iter().any(|u| u == url))
}

/// The list of the member that has applied the most entries; `None` while lists differ.
pub(super) fn list(views: &MemberViews, history: &History) -> Option<Vec<ListedMember>> {
    if history.lists_differed {
        return None;
    }
    let newest = lists(views).max_by_key(|(_, applied, _)| *applied);
    newest.map(|(_, _, list)| {
        let mut list = list.clone();
        list.sort_by_key(|member| member.id);
        list
    })
}

/// Every listed member with its slot and its answer.
pub(super) fn matched<'a>(
    list: &[ListedMember],
    views: &'a MemberViews,
    round: &ProbeRound<'_>,
) -> Vec<Listed<'a>> {
    let row = |member: &ListedMember| {
        let slot = round.ledger.slot(member.id, &member.peer_urls);
        let ours = expected(round).filter(|_| slot.is_none() && added_by_us(member, round));
        let machine = slot
            .map(|slot| slot.machine.clone())
            .or(ours.map(|(machine, ..)| machine.to_owned()));
        let name = slot
            .map(|slot| slot.name.clone())
            .or(ours.map(|(_, name, _)| name.to_owned()));
        let answers_for_it = |view: &&MemberView| Some(&view.machine) == machine.as_ref();
        Listed {
            id: member.id,
            name: name.unwrap_or_else(|| member.name.clone()),
            peer_url: member.peer_urls.first().cloned().unwrap_or_default(),
            is_learner: member.is_learner,
            started: !member.unstarted(),
            guarded: slot.is_some_and(|slot| slot.guarded),
            lacks_config: slot.is_some_and(|slot| slot.lacks_config),
            view: views.members.iter().find(answers_for_it),
            machine,
        }
    };
    list.iter().map(row).collect()
}

/// Recorded members that are no longer listed.
pub(super) fn departed(slots: &[Listed<'_>], round: &ProbeRound<'_>) -> Vec<Departed> {
    let recorded = round.ledger.members.iter();
    recorded
        .filter_map(|slot| {
            let id = slot.id?;
            let gone = slots.iter().all(|listed| listed.id != id);
            gone.then(|| Departed {
                id,
                machine: slot.machine.clone(),
            })
        })
        .collect()
}
