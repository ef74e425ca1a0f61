//! Updates the ledger with what has become certain. Pure.

use jiff::Timestamp;
use seedbed_core::crd::{Join, Ledger, MemberSlot, PendingOperation};
use seedbed_core::domain::{MemberId, rfc3339};
use seedbed_core::membership::{Departed, Facts, ListedMember, MAX_ATTEMPTS, MemberViews};
use seedbed_core::objects::ledger as read;

use super::inputs::last_generation;

/// Most tombstones that are kept, newest last. The status has room for no more.
const MOST_TOMBSTONES: usize = 1024;

/// Returns the ledger of the status, or the one of the ConfigMap if that has more changes. The ConfigMap is written after the
/// status, so the status was restored from a backup then: it has members that were removed, and lacks later ones.
pub fn newest(recorded: Ledger, backup: Option<Ledger>) -> Ledger {
    let changes = |ledger: &Ledger| (last_generation(ledger), ledger.tombstones.len());
    let (generation, removed) = changes(&recorded);
    let backup = backup.filter(|backup| {
        let same = recorded.founding.is_some() && recorded.founding == backup.founding;
        same && (changes(backup).0 > generation || changes(backup).1 > removed)
    });
    backup.unwrap_or(recorded)
}

/// Enters what members say about themselves. A member that has answered counts as started for good (I9).
pub fn answered(ledger: &mut Ledger, views: &MemberViews) {
    for (view, answer) in views.answers() {
        let slot = ledger.slots.iter_mut().find(|s| s.machine == view.machine);
        if let Some(slot) = slot
            && slot
                .member_id
                .as_deref()
                .is_none_or(|known| known == answer.member_id.to_string())
        {
            slot.member_id = Some(answer.member_id.to_string());
            slot.started = true;
        }
    }
}

/// Enters what members say about each other, if they agree. A listed member has an ID, and one with client URLs has started.
pub fn listed(ledger: &mut Ledger, views: &MemberViews) {
    let answers = views.answers();
    let lists = answers.filter_map(|(_, answer)| answer.members.as_ref().ok());
    for listed in lists.flatten() {
        let mut slots = ledger.slots.iter_mut();
        if let Some(slot) = slots.find(|slot| is_of(slot, listed)) {
            slot.member_id = Some(listed.id.to_string());
            slot.started |= !listed.client_urls.is_empty();
        }
    }
}

/// Whether a slot is that of a listed member. A founder is listed by its name before it has started.
fn is_of(slot: &MemberSlot, listed: &ListedMember) -> bool {
    match &slot.member_id {
        Some(id) => *id == listed.id.to_string(),
        None => slot.generation == 0 && slot.machine == listed.name,
    }
}

/// Enters who votes according to the list of members. Clients of the cluster only get to know voters.
pub fn promoted(ledger: &mut Ledger, facts: &Facts) {
    for voter in facts.voters() {
        let id = voter.id.to_string();
        let mut slots = ledger.slots.iter_mut().filter(|slot| slot.generation > 0);
        if let Some(slot) = slots.find(|slot| slot.member_id.as_deref() == Some(&id)) {
            slot.promoted = Some(true);
        }
    }
}

/// Enters a verified operation. `added` is the ID of a new learner.
pub fn done(
    ledger: &mut Ledger,
    operation: &PendingOperation,
    added: Option<MemberId>,
    now: Timestamp,
) {
    match operation.kind.as_str() {
        "AddLearner" => add(ledger, operation, added),
        "Promote" => ledger
            .joins
            .retain(|join| Some(&join.machine) != operation.machine.as_ref()),
        "Remove" => {
            if operation.automatic == Some(true) {
                ledger.last_replacement = Some(rfc3339(now));
            }
            if let Some(id) = &operation.member_id {
                remove(ledger, id);
            }
            let mut joins = ledger.joins.iter_mut();
            let join = joins.find(|join| Some(&join.machine) == operation.machine.as_ref());
            if let Some(join) = join.filter(|_| operation.automatic == Some(true)) {
                join.rejoins = Some(true);
            }
        }
        _ => {}
    }
}

fn add(ledger: &mut Ledger, operation: &PendingOperation, added: Option<MemberId>) {
    let (Some(machine), Some(id)) = (&operation.machine, added) else {
        return;
    };
    let generation = operation.generation.unwrap_or(0);
    ledger.last_generation = Some(last_generation(ledger).max(generation));
    ledger.slots.retain(|slot| slot.machine != *machine);
    ledger.slots.push(MemberSlot {
        machine: machine.clone(),
        generation,
        name: operation.name.clone(),
        peer_url: operation.peer_url.clone(),
        member_id: Some(id.to_string()),
        started: false,
        promoted: None,
    });
}

/// Removes members that are no longer listed, whoever removed them from etcd.
pub fn departed(ledger: &mut Ledger, departed: &[Departed]) {
    for gone in departed {
        remove(ledger, &gone.id.to_string());
    }
}

/// Drops the slot of a member for good. Its generation is never reused. Its machine has one attempt left if the member had
/// started, and one fewer than before if it never did.
pub fn remove(ledger: &mut Ledger, id: &str) {
    bury(ledger, id);
    let mut slots = ledger.slots.iter();
    if let Some(slot) = slots.find(|slot| slot.member_id.as_deref() == Some(id)) {
        let machine = slot.machine.clone();
        let before = ledger.joins.iter().find(|join| join.machine == machine);
        let attempts = if slot.started {
            i32::from(MAX_ATTEMPTS) - 1
        } else {
            before.map_or(0, |join| join.attempts) + 1
        };
        let rejoins = before.and_then(|join| join.rejoins.filter(|_| !slot.started));
        ledger.joins.retain(|join| join.machine != machine);
        ledger.joins.push(Join {
            machine,
            attempts,
            rejoins,
        });
        ledger
            .slots
            .retain(|slot| slot.member_id.as_deref() != Some(id));
    }
}

/// Records what must never be reused: an ID, and the generations so far.
pub fn bury(ledger: &mut Ledger, id: &str) {
    ledger.last_generation = Some(last_generation(ledger)).filter(|last| *last > 0);
    if !ledger.tombstones.iter().any(|known| known == id) {
        ledger.tombstones.push(id.to_owned());
        let surplus = ledger.tombstones.len().saturating_sub(MOST_TOMBSTONES);
        ledger.tombstones.drain(..surplus);
    }
}

/// Forgets machines that are neither in the inventory nor have a member.
pub fn forget_strangers(ledger: &mut Ledger, inventory: &[seedbed_core::crd::Machine]) {
    let slots: Vec<String> = read::members(ledger)
        .map(|member| member.slot.machine.clone())
        .collect();
    ledger.joins.retain(|join| {
        slots.contains(&join.machine) || inventory.iter().any(|m| m.name == join.machine)
    });
}

#[cfg(test)]
mod tests {
    use seedbed_core::domain::ClusterId;
    use seedbed_core::membership::{Answer, MemberView};
    use serde_json::json;

    use super::*;

    /// A founder may start and die before it is asked. It must not start again on a new disk.
    #[test]
    fn a_member_has_started_when_the_others_say_so() {
        let mut ledger: Ledger = serde_json::from_value(json!({"slots": [
            {"machine": "cp-1", "generation": 0, "started": false},
            {"machine": "cp-2", "generation": 0, "started": false},
            {"machine": "cp-3", "generation": 0, "started": false},
            {"machine": "cp-4", "generation": 7, "name": "cp-4_7", "memberID": "4",
             "started": false},
        ]}))
        .unwrap();
        let listed = |id: u64, name: &str, started: bool| ListedMember {
            id: MemberId(id),
            name: name.to_owned(),
            peer_urls: Vec::new(),
            client_urls: started
                .then(|| "https://c".to_owned())
                .into_iter()
                .collect(),
            is_learner: false,
        };
        let answer = Answer {
            cluster_id: ClusterId(1),
            member_id: MemberId(1),
            leader: Some(MemberId(1)),
            raft_term: 2,
            raft_index: 9,
            raft_applied_index: 9,
            db_size_bytes: 0,
            version: String::new(),
            is_learner: false,
            errors: Vec::new(),
            members: Ok(vec![
                listed(1, "cp-1", true),
                listed(2, "cp-2", true),
                listed(3, "cp-3", false),
                listed(4, "cp-4_7", true),
            ]),
            revision: 8,
        };
        let view = |machine: &str, answer| MemberView {
            name: machine.to_owned(),
            machine: machine.to_owned(),
            peer_url: String::new(),
            answer,
        };
        let silent = || Err("nothing answers".to_owned());
        let members = vec![view("cp-1", Ok(answer)), view("cp-2", silent())];
        let views = MemberViews { members };
        answered(&mut ledger, &views);
        super::listed(&mut ledger, &views);
        let started: Vec<bool> = ledger.slots.iter().map(|slot| slot.started).collect();
        assert_eq!(started, [true, true, false, true]);
        let ids: Vec<_> = ledger
            .slots
            .iter()
            .map(|slot| slot.member_id.as_deref())
            .collect();
        assert_eq!(ids, ["1", "2", "3", "4"].map(Some));
    }
}
