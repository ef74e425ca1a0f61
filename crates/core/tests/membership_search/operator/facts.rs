//! Turns a state into the answers and records that the operator would see, and these into facts with the real `evidence`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use seedbed::domain::{ClusterId, MemberId};
use seedbed::membership::{
    Answer, Candidate, Facts, Goal, History, ListedMember, Marks, MemberView, MemberViews,
    Operation, ProbeRound, Recorded, RecordedMember, evidence, member_name,
};

use super::super::state::{Kind, State};
use super::{LAST_GENERATION, RESTART, id, machine_name, step_now, url};

fn answer(state: &State, machine: u8, list: &[ListedMember]) -> Answer {
    let row = state.get(machine);
    let joined = row.linked() && state.works();
    let index = if row.kind.votes() || row.kind.caught_up() {
        1_000_000
    } else {
        10
    };
    Answer {
        cluster_id: ClusterId(0xc1),
        member_id: id(machine, row.generation),
        leader: state
            .leader
            .filter(|_| joined)
            .map(|leader| id(leader, state.get(leader).generation)),
        raft_term: 2,
        raft_index: index,
        raft_applied_index: index,
        db_size_bytes: 0,
        version: "3.7.0".to_owned(),
        is_learner: row.kind.learns(),
        errors: Vec::new(),
        members: if joined && row.kind.votes() {
            Ok(list.to_vec())
        } else {
            Err("it does not reach a majority".to_owned())
        },
        revision: 1,
    }
}

/// The facts of a state, after several rounds of the real `evidence`. The rounds are far enough apart to confirm everything
/// that can be confirmed.
pub fn facts(state: &State) -> Facts {
    let long_ago: Timestamp = "2026-01-01T00:00:00Z".parse().expect("a time");
    let start: Timestamp = "2026-11-01T00:00:00Z".parse().expect("a time");
    let list: Vec<ListedMember> = state
        .all()
        .filter(|(_, row)| row.kind.listed())
        .map(|(machine, row)| ListedMember {
            id: id(machine, row.generation),
            name: if row.kind.started() || row.kind.votes() {
                machine_name(machine)
            } else {
                String::new()
            },
            peer_urls: vec![url(machine)],
            client_urls: Vec::new(),
            is_learner: row.kind.learns(),
        })
        .collect();
    let recorded: Vec<(u8, RecordedMember)> = state
        .all()
        .filter(|(_, row)| row.kind.listed() && row.kind != Kind::Unrecorded)
        .map(|(machine, row)| {
            let slot = RecordedMember {
                machine: machine_name(machine),
                name: member_name(&machine_name(machine), 1 + u64::from(row.generation)),
                peer_url: url(machine),
                id: Some(id(machine, row.generation)),
                guarded: row.kind.guarded(),
                lacks_config: false,
                silent_since: row.late.then_some(long_ago),
                // The operator has watched it for the whole timeout.
                silent_for: row.late.then_some(Duration::from_secs(3_600 * 1_000)),
            };
            (machine, slot)
        })
        .collect();
    let views = MemberViews {
        members: recorded
            .iter()
            .map(|(machine, slot)| MemberView {
                name: slot.name.clone(),
                machine: slot.machine.clone(),
                peer_url: slot.peer_url.clone(),
                answer: if state.get(*machine).answers() {
                    Ok(answer(state, *machine, &list))
                } else {
                    Err("no answer".to_owned())
                },
            })
            .collect(),
    };
    let ledger = Recorded {
        cluster_id: Some(ClusterId(0xc1)),
        members: recorded.into_iter().map(|(_, slot)| slot).collect(),
        tombstones: Vec::new(),
        last_generation: LAST_GENERATION,
        last_loss_removal: None,
        revision: None,
        lost_revision: None,
        window_since: None,
    };
    let seen: BTreeSet<MemberId> = state
        .all()
        .filter(|(_, row)| row.kind.listed() && row.seen())
        .map(|(machine, row)| id(machine, row.generation))
        .collect();
    let sees: BTreeMap<MemberId, BTreeSet<MemberId>> = state
        .all()
        .filter(|(_, row)| row.linked() && row.answers() && row.kind.votes())
        .map(|(machine, row)| (id(machine, row.generation), seen.clone()))
        .collect();
    let machines = state
        .all()
        .map(|(machine, row)| (machine_name(machine), row.machine_answers()))
        .collect();
    let pending = state.pending.map(|op| Operation {
        step: step_now(op, state),
    });
    let stalled = state.all().any(|(_, row)| row.kind.learns() && row.late);
    let seconds: &[i64] = if stalled {
        &[0, 290, 305, 325]
    } else {
        &[0, 15, 35]
    };
    let mut history = History::default();
    let damaged = state.all().filter(|(_, row)| row.reports_damage());
    history.set_damaged(
        damaged.map(|(machine, row)| {
            member_name(&machine_name(machine), 1 + u64::from(row.generation))
        }),
    );
    let mut facts = Facts::default();
    for second in seconds {
        let now = start + Duration::from_secs(*second as u64);
        facts = evidence(
            &ProbeRound {
                asked_at: now,
                now,
                goal: goal(state),
                ledger: &ledger,
                pending: pending.as_ref(),
                called_at: state.in_flight.then_some(now),
                views: &views,
                machines: &machines,
                sees: &sees,
                loss_timeout: Duration::from_secs(3_600 * 1_000),
                snapshot_verified_at: Some(now),
                accepted_rollback: None,
            },
            &mut history,
        );
    }
    if state.unsettled {
        facts.unsettled = Some("a change a moment ago".to_owned());
    } else if facts.members.is_some() {
        assert_eq!(facts.unsettled, None, "{state:?}");
    }
    if let Some(machine) = state.open_window() {
        facts.goal.machines[usize::from(machine)].had_window = state.overdue;
    }
    facts
}

fn goal(state: &State) -> Goal {
    Goal {
        size: usize::from(state.size),
        machines: state
            .all()
            .map(|(machine, row)| Candidate {
                name: machine_name(machine),
                peer_url: url(machine),
                failure_domain: None,
                marks: Marks {
                    release_requested: row.leaving.then(|| "it is wanted back".to_owned()),
                    window_requested: row.asks.then(|| RESTART.to_owned()),
                    reimaged: state.given_up == Some(machine),
                    ..Marks::default()
                },
                attempts: row.attempts,
                came_back: false,
                had_window: false,
                was_lost: false,
                is_silent: false,
            })
            .collect(),
        remove_lost: true,
        drains: None,
    }
}
