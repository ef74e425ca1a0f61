//! Turns observations into facts. Every rule about time is here (A.2, A.5, C.1).

mod list;
mod loss;
mod pause;
mod progress;
mod timers;
mod window;

use std::time::Duration;

use jiff::Timestamp;

use self::list::Listed;
use super::facts::{Facts, Health, Member, Role};
use super::goal::Goal;
use super::round::{ProbeRound, RecordedMember};
use super::step::Step;
use super::verdict::{MemberHealth, health, majority_leader, quorum};
use super::views::{MemberView, MemberViews};
use crate::membership::history::{History, MachineHistory, MemberHistory};

/// Greatest age of an answer that a decision may be based on (A.1).
const FRESH: Duration = Duration::from_secs(10);
/// Deadline of a call that changes members (A.5).
const CALL_DEADLINE: Duration = Duration::from_secs(10);
/// Shortest time between the two good samples of a healthy member (A.2).
const CONFIRMATION: Duration = Duration::from_secs(5);
/// How long a verified snapshot of the only voter counts (I3).
const SNAPSHOT_AGE: Duration = Duration::from_secs(600);
/// An even number of voters raises an alarm after this time (I6).
const EVEN_LIMIT: Duration = Duration::from_secs(900);
/// Rounds further apart than this leave a gap, in which anything may have happened.
const WATCH_GAP: Duration = Duration::from_secs(60);

/// Adds a round to the history, and derives the facts.
pub fn evidence(round: &ProbeRound<'_>, history: &mut History) -> Facts {
    watch(round, history);
    let views = list::of_this_cluster(round);
    let frozen = list::freeze(&views, round, history);
    let stale = elapsed(round.now, round.asked_at) > FRESH;
    let list = if stale {
        None
    } else {
        list::list(&views, history)
    };
    let mut facts = Facts {
        frozen,
        pending: round.pending.cloned(),
        in_flight: round.pending.is_some() && in_flight(round, history),
        snapshot_verified: round
            .snapshot_verified_at
            .is_some_and(|at| elapsed(round.now, at) <= SNAPSHOT_AGE),
        next_generation: round.ledger.last_generation.saturating_add(1),
        ..Facts::default()
    };
    let Some(list) = list else {
        let watched = history.watched;
        for member in history.members.values_mut() {
            forget_silence(member);
            progress::rest(member, watched);
        }
        history.even_since = None;
        facts.goal = goal(round, &[], history);
        facts.unsettled = pause::unsettled(round, history);
        return facts;
    };
    let slots: Vec<Listed<'_>> = list::matched(&list, &views, round);
    history
        .members
        .retain(|id, _| slots.iter().any(|listed| listed.id == *id));
    facts.goal = goal(round, &slots, history);
    facts.leader = majority_leader(&views).map(|(leader, _)| leader);
    facts.departed = list::departed(&slots, round);
    sample(&slots, &views, round, history);
    pause::notice(&slots, facts.leader, round, history);
    facts.unsettled = pause::unsettled(round, history);
    let members: Vec<Member> = slots
        .iter()
        .map(|listed| member(listed, &views, round, history))
        .collect();
    facts.even_overdue = even_overdue(&members, round.now, history);
    facts.members = Some(members);
    facts
}

/// Time since `since`; zero if the clock went backwards.
fn elapsed(now: Timestamp, since: Timestamp) -> Duration {
    Duration::try_from(now.duration_since(since)).unwrap_or_default()
}

/// Whether the pending operation's call may still take effect: until its deadline, also on its way to the leader. Calls of an
/// earlier process were made before this one began to observe.
fn in_flight(round: &ProbeRound<'_>, history: &History) -> bool {
    let last = round.called_at.max(history.watching_since);
    last.is_some_and(|last| elapsed(round.now, last) < CALL_DEADLINE)
}

fn past(now: Timestamp, since: Option<Timestamp>, limit: Duration) -> bool {
    since.is_some_and(|since| elapsed(now, since) >= limit)
}

/// Updates the series of rounds without a gap.
fn watch(round: &ProbeRound<'_>, history: &mut History) {
    let gap = history
        .last_round
        .is_none_or(|last| elapsed(round.now, last) > WATCH_GAP || round.now < last);
    history.began = history.began.or(Some(round.now));
    // Unobserved time counts neither as silence nor as health.
    history.watched = match history.last_round {
        Some(last) if !gap => elapsed(round.now, last),
        _ => Duration::ZERO,
    };
    if gap {
        history.watching_since = Some(round.now);
        for member in history.members.values_mut() {
            member.good_since = None;
        }
    }
    history.last_round = Some(round.now);
}

fn forget_silence(member: &mut MemberHistory) {
    member.good_since = None;
    forget_loss(member);
}

fn forget_loss(member: &mut MemberHistory) {
    member.silent_for = None;
    member.dark_for = None;
    member.dark_since = None;
}

/// The goal, completed from the history of the machines.
fn goal(round: &ProbeRound<'_>, slots: &[Listed<'_>], history: &mut History) -> Goal {
    // Forget machines that are gone, or the history would grow for as long as this process runs.
    let is_there =
        |name: &String| round.goal.machine(name).is_some() || slot_of(round, Some(name)).is_some();
    history.machines.retain(|name, _| is_there(name));
    history.windows.retain(|name, _| is_there(name));
    let mut goal = round.goal.clone();
    for machine in &mut goal.machines {
        let member = slots
            .iter()
            .find(|listed| listed.machine.as_ref() == Some(&machine.name));
        let has_member = member.is_some();
        let before = history.machines.get(&machine.name).copied();
        let (silent, came_back) = match (round.machines.get(&machine.name), before) {
            (None, before) => before.map_or((false, false), |it| (it.silent, it.came_back)),
            (Some(false), _) => (true, false),
            // In its first round, this process does not know whether the machine was silent before.
            (Some(true), None) => (false, true),
            (Some(true), Some(before)) => (false, before.came_back || before.silent),
        };
        // A learner from before the return does not count as the attempt, because its time may be nearly over.
        let has_attempt =
            member.is_some_and(|it| it.started || before.is_none_or(|before| !before.has_member));
        let now = MachineHistory {
            silent,
            came_back: came_back && !has_attempt,
            has_member,
        };
        if before.is_some() || has_member || round.machines.contains_key(&machine.name) {
            history.machines.insert(machine.name.clone(), now);
        }
        machine.came_back = now.came_back;
        machine.had_window = window::has_ended(machine, round, history);
        machine.is_silent = round.machines.get(&machine.name) == Some(&false);
    }
    goal
}

/// Adds one sample of every member to the history.
fn sample(
    slots: &[Listed<'_>],
    views: &MemberViews,
    round: &ProbeRound<'_>,
    history: &mut History,
) {
    let good = |listed: &Listed<'_>| {
        listed
            .view
            .is_some_and(|view| health(view, views) == MemberHealth::Healthy)
    };
    let voters = slots.iter().filter(|listed| !listed.is_learner);
    let quorate = voters.clone().filter(|listed| good(listed)).count() >= quorum(voters.count());
    let watched = history.watched;
    for listed in slots {
        let is_good = good(listed);
        let entry = history.members.entry(listed.id).or_default();
        entry.good_since = match (is_good, entry.good_since) {
            (true, since) => since.or(Some(round.now)),
            (false, _) => None,
        };
        if quorate {
            let is_damaged = history.damaged.contains(&listed.name);
            loss::time(listed, round, watched, is_damaged, entry);
        } else {
            forget_loss(entry);
        }
        progress::time(listed, views, round.now, entry);
    }
}

fn member(
    listed: &Listed<'_>,
    views: &MemberViews,
    round: &ProbeRound<'_>,
    history: &History,
) -> Member {
    let seen = history.members.get(&listed.id).cloned().unwrap_or_default();
    let machine = listed.machine.as_ref();
    let wanted = machine
        .and_then(|name| round.goal.machine(name))
        .filter(|machine| machine.peer_url == listed.peer_url);
    Member {
        id: listed.id,
        name: listed.name.clone(),
        peer_url: listed.peer_url.clone(),
        role: if listed.is_learner {
            Role::Learner
        } else {
            Role::Voter
        },
        started: listed.started,
        guarded: listed.guarded,
        machine: listed.machine.clone(),
        failure_domain: wanted.and_then(|machine| machine.failure_domain.clone()),
        loss: loss::loss(listed, wanted, views, round, history),
        leaving: loss::leaving(listed, wanted),
        health: confirmed(listed.view, views, round.now, &seen),
        progress: progress::progress(listed, views, round.now, &seen),
    }
}

/// Health by two samples (A.2).
fn confirmed(
    view: Option<&MemberView>,
    views: &MemberViews,
    now: Timestamp,
    seen: &MemberHistory,
) -> Health {
    let Some(view) = view else {
        return Health::Unhealthy("not checked yet".to_owned());
    };
    match health(view, views) {
        MemberHealth::Unhealthy(why) => Health::Unhealthy(why),
        MemberHealth::Healthy if past(now, seen.good_since, CONFIRMATION) => Health::Healthy,
        MemberHealth::Healthy => Health::Unconfirmed,
    }
}

fn even_overdue(members: &[Member], now: Timestamp, history: &mut History) -> bool {
    let voters = members.iter().filter(|member| member.votes()).count();
    history.even_since = if voters.is_multiple_of(2) {
        history.even_since.or(Some(now))
    } else {
        None
    };
    past(now, history.even_since, EVEN_LIMIT)
}

/// Machine, name and peer URL of the learner whose addition is recorded and not yet verified.
fn expected<'a>(round: &'a ProbeRound<'_>) -> Option<(&'a str, &'a str, &'a str)> {
    match &round.pending?.step {
        Step::AddLearner {
            machine,
            name,
            peer_url,
        } => Some((machine, name, peer_url)),
        Step::Promote { .. }
        | Step::MoveLeader { .. }
        | Step::Remove { .. }
        | Step::Window { .. } => None,
    }
}

/// The recorded member of a machine.
fn slot_of<'a>(round: &'a ProbeRound<'_>, machine: Option<&String>) -> Option<&'a RecordedMember> {
    round
        .ledger
        .members
        .iter()
        .find(|slot| Some(&slot.machine) == machine)
}

#[cfg(test)]
mod tests;
