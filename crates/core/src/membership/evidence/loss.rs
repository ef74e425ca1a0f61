//! When a member is lost, and when to remove it (C.1).

use std::time::Duration;

use super::list::Listed;
use super::{ProbeRound, elapsed, past, slot_of};
use crate::domain::rfc3339;
use crate::membership::facts::Loss;
use crate::membership::goal::Candidate;
use crate::membership::history::{History, MemberHistory};
use crate::membership::verdict::{majority_leader, quorum, voters};
use crate::membership::views::{Answer, MemberViews};

/// How long a member has to be silent if its machine is confirmed lost (A.5).
pub(super) const CONFIRMED_GRACE: Duration = Duration::from_secs(30);
/// Shortest time between two voters removed for their silence (C.1), unless they fell silent together.
const LOSS_INTERVAL: Duration = Duration::from_secs(3600);

/// Updates the timers of a member's silence. Called only while a majority answers: a seed without a connection learns nothing
/// about its members. `watched` is the time since the last round, or zero after a gap.
pub(super) fn time(
    listed: &Listed<'_>,
    round: &ProbeRound<'_>,
    watched: Duration,
    is_damaged: bool,
    history: &mut MemberHistory,
) {
    let silent = listed.view.is_some_and(|view| view.answer.is_err());
    let machine_answers = listed
        .machine
        .as_ref()
        .and_then(|name| round.machines.get(name));
    history.silent_for = silent.then(|| longer(history.silent_for, watched));
    if silent && (is_damaged || machine_answers == Some(&false)) {
        let slot = slot_of(round, listed.machine.as_ref());
        let written = slot.and_then(|slot| Some((slot.silent_since?, slot.silent_for?)));
        match (history.dark_for, written) {
            (Some(_), _) => history.dark_for = Some(longer(history.dark_for, watched)),
            (None, Some((since, watched))) => {
                history.dark_since = Some(since);
                history.dark_for = Some(watched);
            }
            (None, None) => {
                history.dark_since = Some(round.now);
                history.dark_for = Some(Duration::ZERO);
            }
        }
    } else if !silent || machine_answers.is_some() {
        history.dark_since = None;
        history.dark_for = None;
    }
}

/// Adds the watched time to a running timer. A new one starts at zero.
fn longer(so_far: Option<Duration>, watched: Duration) -> Duration {
    so_far.map_or(Duration::ZERO, |so_far| so_far.saturating_add(watched))
}

/// Evidence that a member will not come back. `wanted` is its machine in the inventory.
pub(super) fn loss(
    listed: &Listed<'_>,
    wanted: Option<&Candidate>,
    views: &MemberViews,
    round: &ProbeRound<'_>,
    history: &History,
) -> Option<Loss> {
    let seen = history.members.get(&listed.id)?;
    let unseen = unseen(listed, views, round);
    let is_long = |watched: Option<Duration>| watched.is_some_and(|time| time >= CONFIRMED_GRACE);
    let silent = is_long(seen.silent_for) && unseen;
    let corrupt = is_corrupt(listed, views);
    // A member on an unwanted machine is lost once it is silent or corrupt.
    let unwanted = |why: String, is_silent: bool| match (is_silent, corrupt) {
        (true, _) => Some(Loss::TakenOut(format!("{why}, and it is silent"))),
        (false, true) => Some(Loss::TakenOut(format!(
            "{why}, and etcd reports its data as corrupt"
        ))),
        (false, false) => None,
    };
    let Some(machine) = wanted else {
        return unwanted(taken_out(listed), silent);
    };
    if machine.marks.reimaged {
        return Some(Loss::Reimaged);
    }
    if let Some(why) = &machine.marks.lost
        && silent
    {
        return Some(Loss::Confirmed(why.clone()));
    }
    if let Some(why) = &machine.marks.release_requested {
        let is_dark = is_long(dark(listed, round, history)) && unseen;
        let loss = unwanted(format!("its release is requested ({why})"), is_dark);
        if loss.is_some() {
            return loss;
        }
    }
    let is_damaged = history.damaged.contains(&listed.name);
    if corrupt || (is_damaged && silent && seen.dark_for >= Some(round.loss_timeout)) {
        return Some(Loss::Corrupt);
    }
    silence(listed, views, round, history)
}

/// How long the member and its machine have been silent. `None` if the machine was not asked in this round, because that is no
/// evidence.
fn dark(listed: &Listed<'_>, round: &ProbeRound<'_>, history: &History) -> Option<Duration> {
    let machine_answers = round.machines.get(listed.machine.as_ref()?);
    let watched = history.members.get(&listed.id)?.dark_for;
    watched.filter(|_| machine_answers == Some(&false))
}

/// Whether the leader has no connection to the member. If it has one, only the path from the seed is broken. Followers are
/// asked only if the leader's view is missing: they mostly receive, and may take minutes to notice that a machine has lost
/// power.
fn unseen(listed: &Listed<'_>, views: &MemberViews, round: &ProbeRound<'_>) -> bool {
    let leader = majority_leader(views).map(|(leader, _)| leader);
    if let Some(peers) = leader
        .filter(|leader| *leader != listed.id)
        .and_then(|leader| round.sees.get(&leader))
    {
        return !peers.contains(&listed.id);
    }
    round.sees.keys().any(|id| *id != listed.id)
        && !round.sees.values().any(|peers| peers.contains(&listed.id))
}

/// Silence alone is evidence after `nodeLoss.timeout`, if this process has observed the last 30 seconds of it.
fn silence(
    listed: &Listed<'_>,
    views: &MemberViews,
    round: &ProbeRound<'_>,
    history: &History,
) -> Option<Loss> {
    // A learner may wait for its machine to boot (I14).
    if listed.is_learner && !listed.started {
        return None;
    }
    let silent_for = dark(listed, round, history)?;
    let since = history.members.get(&listed.id)?.dark_since?;
    let watched = past(round.now, history.watching_since, CONFIRMED_GRACE);
    let long = silent_for >= round.loss_timeout;
    (long && watched && unseen(listed, views, round)).then(|| Loss::Silent {
        since: rfc3339(since),
        too_soon: round.ledger.last_loss_removal.and_then(|last| {
            // A time in the future comes from a wrong clock. Count from the first round instead.
            let last = if last > round.now {
                history.began?
            } else {
                last
            };
            let together = since <= last;
            let soon = elapsed(round.now, last) < LOSS_INTERVAL;
            (soon && !together).then(|| {
                let last = rfc3339(last);
                format!("a voter was removed for its silence at {last}, one an hour is the limit")
            })
        }),
    })
}

/// Whether a majority of the voters reports the member as corrupt. Alarms are replicated, so a member that reports one alone
/// may be lying.
fn is_corrupt(listed: &Listed<'_>, views: &MemberViews) -> bool {
    let says_so = |answer: &Answer| {
        let mut alarms = answer.errors.iter();
        !answer.is_learner && alarms.any(|alarm| alarm.names_corrupt(listed.id))
    };
    let reports = views.answers().filter(|(_, answer)| says_so(answer));
    reports.count() >= quorum(voters(views))
}

/// Why to remove a member although it may be healthy.
pub(super) fn leaving(listed: &Listed<'_>, wanted: Option<&Candidate>) -> Option<String> {
    let Some(machine) = wanted else {
        return Some(taken_out(listed));
    };
    let requested = machine.marks.release_requested.as_ref();
    requested.map(|why| {
        format!(
            "the release of machine {} is requested ({why})",
            machine.name
        )
    })
}

fn taken_out(listed: &Listed<'_>) -> String {
    let machine = listed.machine.as_deref().unwrap_or("unknown");
    format!(
        "machine {machine} at {} is no longer in the inventory",
        listed.peer_url
    )
}
