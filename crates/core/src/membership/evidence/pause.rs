//! The pause after every change (I20).

use std::time::Duration;

use jiff::Timestamp;

use super::ProbeRound;
use super::list::Listed;
use crate::domain::MemberId;
use crate::membership::history::{History, MemberChange};
use crate::membership::step::Step;

/// After every change. Twice the 5 s by which etcd's own view of its connections may be outdated.
const PAUSE: Duration = Duration::from_secs(10);
/// After an unexpected change of leader.
const LEADER_PAUSE: Duration = Duration::from_secs(30);
/// Rounds with a list of members that have to follow a change.
const ROUNDS: u8 = 2;

/// Compares the round with the last one, and begins a pause if something has changed.
pub(super) fn notice(
    slots: &[Listed<'_>],
    leader: Option<MemberId>,
    round: &ProbeRound<'_>,
    history: &mut History,
) {
    let list: Vec<(MemberId, bool)> = slots
        .iter()
        .map(|listed| (listed.id, listed.is_learner))
        .collect();
    if let Some(change) = &mut history.change {
        change.rounds = change.rounds.saturating_sub(1);
    }
    let now = round.now;
    let returned = slots.iter().find(|listed| {
        let seen = history.members.get(&listed.id);
        !listed.is_learner && seen.is_some_and(|seen| seen.good_since == Some(now))
    });
    if history.list.is_empty() {
        begin(
            "the operator has only just begun to watch it",
            PAUSE,
            now,
            history,
        );
    } else if history.list != list {
        begin("its members have just changed", PAUSE, now, history);
    } else if leader.is_some() && history.leader.is_some() && history.leader != leader {
        if !asked_for(leader, round) {
            begin("its leader has just changed", LEADER_PAUSE, now, history);
        }
    } else if let Some(listed) = returned {
        let name = listed.machine.as_ref().unwrap_or(&listed.name);
        begin(&format!("{name} has just come back"), PAUSE, now, history);
    }
    history.list = list;
    history.leader = leader.or(history.leader);
}

/// Whether the recorded operation has moved leadership to this leader.
fn asked_for(leader: Option<MemberId>, round: &ProbeRound<'_>) -> bool {
    let step = round.pending.map(|pending| &pending.step);
    matches!(step, Some(Step::MoveLeader { to, .. }) if Some(*to) == leader)
}

fn begin(what: &str, pause: Duration, now: Timestamp, history: &mut History) {
    let until = now.checked_add(pause).unwrap_or(now);
    let later = history
        .change
        .as_ref()
        .is_some_and(|change| change.until > until);
    if !later {
        history.change = Some(MemberChange {
            what: what.to_owned(),
            until,
            rounds: ROUNDS,
        });
    }
}

/// Why it is too soon for the next change.
pub(super) fn unsettled(round: &ProbeRound<'_>, history: &mut History) -> Option<String> {
    let change = history.change.as_ref()?;
    if round.now < change.until || change.rounds > 0 {
        return Some(format!("waiting for etcd to settle, as {}", change.what));
    }
    history.change = None;
    None
}
