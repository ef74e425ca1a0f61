//! Resolves the recorded operation or begins the next step, in the form that the status stores.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::conditions::Clauses;
use seedbed_core::crd::{Decision as Row, EtcdClusterStatus, Ledger, PendingOperation};
use seedbed_core::domain::rfc3339;
use seedbed_core::machine::member::MemberFault;
use seedbed_core::membership::stored::StoredReason;
use seedbed_core::membership::{
    Decision, Facts, Health, History, Invariant, Member, Operation, Outcome, ProbeRound, Progress,
    Recorded, RecordedMember, Step, awaited_drain, evidence, lacks_replacement, plan,
};

use super::super::observed::Observed;
use super::super::wording::{Phrase, is_wait};
use super::inputs::{
    accepted_rollback, goal, loss_timeout, operation, pending, recorded, removal_delay,
};
use super::timer::Timer;
use super::{Times, ledger};

/// Number of decisions that the status keeps.
pub(super) const KEPT_DECISIONS: usize = 20;
/// How often a silence is updated in the status until `nodeLoss.timeout`.
const SILENCE_STEPS: u64 = 5;

/// What is known of the membership, and what is done about it.
#[derive(Debug)]
pub struct Membership {
    pub facts: Facts,
    pub decision: Decision,
    /// The operation for the status.
    pub pending: Option<PendingOperation>,
    /// The operation to carry out as soon as it is on record.
    pub make: Option<Operation>,
    /// A snapshot of the only voter has to be verified before anything else is done (I3).
    pub wants_snapshot: bool,
    /// Why the last snapshot could not be verified.
    pub snapshot_fault: Option<String>,
    /// How long until the next timer ends.
    pub due_in: Option<Duration>,
    /// How long members and their machines have been silent, by the member's name.
    pub silent: BTreeMap<String, Silence>,
    /// The newest revision of the store so far.
    pub revision: Option<i64>,
    /// The newest revision of the store before it went back.
    pub lost_revision: Option<i64>,
    /// Decisions of this reconcile, oldest first.
    pub new_decisions: Vec<Row>,
    /// Why an annotation was refused, for people.
    pub refused: Option<String>,
}

/// A running timer, for an operator that takes over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    /// Start of the silence, RFC 3339.
    pub since: String,
    /// For how much of it an operator was watching, a Go duration.
    pub watched: String,
}

/// Whether a rule holds a step as part of every change.
fn is_routine(rule: Invariant) -> bool {
    matches!(rule, Invariant::Settle | Invariant::Drain)
}

/// Evaluates a round of answers, and decides. Updates the ledger with what has become certain.
pub fn membership(
    observed: &Observed,
    status: &EtcdClusterStatus,
    ledger: &mut Ledger,
    history: &mut History,
    times: Times,
) -> Result<Membership, String> {
    let now = times.wall;
    let operation = status.pending_operation.as_ref().map(operation);
    let operation = operation.transpose()?;
    let before = recorded(observed, status, ledger);
    let damaged = observed
        .faults
        .iter()
        .filter(|(_, fault)| **fault == MemberFault::Damaged);
    history.set_damaged(damaged.map(|(member, _)| member.clone()));
    let facts = evidence(
        &ProbeRound {
            asked_at: observed.asked_at,
            now: times.steady,
            goal: goal(observed, ledger, times.wall),
            ledger: &before,
            pending: operation.as_ref(),
            views: &observed.views,
            machines: &observed.machines,
            sees: &observed.sees,
            loss_timeout: loss_timeout(&observed.cluster),
            snapshot_verified_at: observed.snapshot_verified_at,
            called_at: observed.called_at,
            accepted_rollback: accepted_rollback(&observed.cluster),
        },
        history,
    );
    if facts.frozen.is_none() {
        ledger::answered(ledger, &observed.views);
        if facts.members.is_some() {
            ledger::listed(ledger, &observed.views);
        }
        ledger::promoted(ledger, &facts);
        ledger::departed(ledger, &facts.departed);
        ledger::forget_strangers(ledger, &observed.cluster.spec.machines);
    }
    let decision = plan(&facts);
    let mut membership = Membership {
        wants_snapshot: false,
        snapshot_fault: observed.snapshot_fault.clone(),
        due_in: history.due_in(times.steady, loss_timeout(&observed.cluster)),
        silent: silences(&before, history, loss_timeout(&observed.cluster)),
        revision: history.revision(),
        lost_revision: history.lost_revision(),
        facts,
        decision,
        pending: status.pending_operation.clone(),
        make: None,
        new_decisions: Vec::new(),
        refused: None,
    };
    // An earlier process may have made a call until this one began to watch.
    let tried_at = observed.tried_at.max(history.watching_since());
    let delay = removal_delay(&observed.cluster);
    let timer = |recorded| Timer::of(recorded, tried_at, delay, times.steady);
    match (operation, status.pending_operation.as_ref()) {
        (Some(operation), Some(recorded)) => {
            membership.resolve(operation, recorded, ledger, timer(recorded), times);
            // Steps that only wait for this operation are decided on afterwards.
            let held = &mut membership.decision.held;
            held.retain(|held| held.by != Invariant::OneInFlight);
        }
        _ => membership.begin(delay.is_some(), times),
    }
    // The recorded operation comes first: it may remove the learner that the snapshot is for.
    membership.wants_snapshot = membership.pending.is_none() && wants_snapshot(&membership.facts);
    membership.note_holds(&status.decisions, now);
    Ok(membership)
}

impl Membership {
    /// Acts on the outcome of the recorded operation (I13).
    fn resolve(
        &mut self,
        operation: Operation,
        recorded: &PendingOperation,
        ledger: &mut Ledger,
        timer: Timer,
        times: Times,
    ) {
        let now = times.wall;
        match operation.outcome(&self.facts) {
            Outcome::Done(added) => {
                // Later periods are measured from this time, so it is taken from the steady clock.
                ledger::done(ledger, recorded, added, times.steady);
                self.pending = None;
                let how = match operation.step {
                    Step::Window { .. } => StoredReason::CLOSED,
                    _ => StoredReason::VERIFIED,
                };
                self.note(now, &operation.step, how);
            }
            // The next removal could take the last API server that runs. Repairs do not wait.
            Outcome::Abandon(why)
                if timer.is_api_server_away
                    && self.facts.voters().all(|voter| voter.loss.is_none()) =>
            {
                let message = Some(why.chars().take(4096).collect());
                self.pending = Some(PendingOperation {
                    message,
                    ..recorded.clone()
                });
            }
            Outcome::Abandon(why) => {
                self.pending = None;
                let because = format!("{}{why}", StoredReason::GIVEN_UP);
                self.note(now, &operation.step, &because);
            }
            Outcome::Wait(_) => {}
            Outcome::Retry if timer.is_due => self.make(operation, recorded.clone()),
            Outcome::Retry => {}
        }
    }

    /// Records the step that the planner chose. It is carried out once the record is stored (I5). A
    /// window is nothing but a record. If API servers are stopped (`delays`), the removal of a healthy voter waits for that.
    fn begin(&mut self, delays: bool, times: Times) {
        let Some(step) = self.decision.step.clone() else {
            return;
        };
        let because = self.decision.because.clone();
        self.note(times.wall, &step, &because);
        let record = |now| pending(&step, &self.facts, &because, now);
        let waits = match &step {
            Step::Window { .. } => true,
            Step::Remove { id, .. } if delays => {
                let mut voters = self.facts.voters();
                voters.any(|voter| voter.id == *id && voter.healthy())
            }
            _ => false,
        };
        if waits {
            // Its duration is measured, so its start is taken from the steady clock.
            self.pending = Some(record(times.steady));
        } else {
            let pending = record(times.wall);
            self.make(Operation { step }, pending);
        }
    }

    /// Each attempt is a write of the status, so that only one of two operators makes it (I22).
    fn make(&mut self, operation: Operation, mut pending: PendingOperation) {
        pending.attempts = Some(pending.attempts.unwrap_or(0).saturating_add(1));
        self.pending = Some(pending);
        self.make = Some(operation);
    }

    fn note(&mut self, now: Timestamp, step: &Step, because: &str) {
        self.new_decisions
            .push(row(now, &step.to_string(), because, None));
    }

    /// Notes steps that are newly held, or held by another rule than before. Routine waits do not count.
    fn note_holds(&mut self, stored: &[Row], now: Timestamp) {
        if self.is_unsure() {
            return;
        }
        let held = self.decision.held.iter();
        for held in held.filter(|held| !is_routine(held.by)) {
            let by = held.by.code();
            let mut earlier = stored.iter().rev();
            let last = earlier.find(|row| row.step == held.step);
            if last.and_then(|row| row.held_by.as_deref()) != Some(by) {
                self.new_decisions
                    .push(row(now, &held.step, &held.why, Some(by)));
            }
        }
    }

    /// Whether a voter has answered well only once so far. Steps that wait for its second answer are no new decisions.
    pub fn is_unsure(&self) -> bool {
        let mut voters = self.facts.voters();
        voters.any(|voter| voter.health == Health::Unconfirmed)
    }

    /// Whether the recorded operation has just ended.
    fn is_resolved(&self) -> bool {
        self.pending.is_none() && self.new_decisions.iter().any(|row| row.held_by.is_none())
    }

    /// Whether a change is in progress, has just ended, or is about to begin.
    pub fn is_changing(&self) -> bool {
        self.pending.is_some()
            || self.is_resolved()
            || self.decision.step.is_some()
            || self.facts.learners().next().is_some()
            || awaited_drain(&self.facts).is_some()
    }

    /// Whether a step only waits for the pause after a change (I20) or for a drain (I24), which end by themselves.
    pub(crate) fn is_pausing(&self) -> bool {
        let mut held = self.decision.held.iter();
        held.any(|held| is_routine(held.by))
    }

    /// Running members whose published machine config would still start them on an empty disk (I9), in one sentence.
    pub fn unguarded(&self) -> Option<String> {
        let runs = |member: &&Member| !matches!(member.health, Health::Unhealthy(_));
        let listed = self.facts.listed().iter().filter(runs);
        let unguarded = listed.filter(|member| !member.guarded);
        let names: Vec<_> = unguarded.map(Member::display_name).collect();
        let which = match names.len() {
            0 => return None,
            1 => "that machine",
            _ => "those machines",
        };
        let names = names.join(", ");
        Some(format!(
            "etcd has just started on {names}: do not reimage {which} now"
        ))
    }

    /// Whether nothing is left to do and nothing is in progress.
    pub fn is_settled(&self) -> bool {
        self.pending.is_none()
            && !self.is_resolved()
            && self.decision.step.is_none()
            && self.decision.held.is_empty()
            && self.facts.frozen.is_none()
            && self.facts.learners().next().is_none()
            && self.facts.voter_count() == self.facts.goal.size
    }

    /// The machine of the member with this ID.
    pub fn machine(&self, id: &str) -> Option<String> {
        self.facts.member(id.parse().ok()?)?.machine.clone()
    }

    /// What is in progress and what is held, for people.
    pub fn explanation(&self) -> String {
        let mut parts = Vec::new();
        let phrase = |step: &str| Phrase::of(step, |id| self.machine(id));
        let pending = self.pending.as_ref();
        parts.extend(pending.map(|pending| describe(pending, |step| phrase(step).in_progress())));
        parts.extend(self.refused.clone());
        let held = &self.decision.held;
        // Other steps queue behind a wait that ends by itself. `seedbed explain` lists them.
        match held.iter().find(|held| is_wait(&held.why)) {
            Some(wait) => parts.push(wait.why.clone()),
            None => parts.extend(held.iter().map(|held| phrase(&held.step).held(&held.why))),
        }
        if !held.is_empty() {
            parts.extend(lacks_replacement(&self.facts));
        }
        if let Some(why) = self.snapshot_fault.as_ref().filter(|_| self.wants_snapshot) {
            parts.push(format!("the last snapshot could not be verified: {why}"));
        }
        if self.pending.is_none() && held.is_empty() {
            parts.push(self.decision.because.clone());
        }
        Clauses(parts).to_string()
    }
}

/// The operation in words, and how often it was tried.
pub fn words(pending: &PendingOperation) -> String {
    describe(pending, str::to_owned)
}

/// As [`words`], with the step rephrased.
fn describe(pending: &PendingOperation, phrase: impl Fn(&str) -> String) -> String {
    let step = operation(pending).map(|operation| phrase(&operation.step.to_string()));
    let step = step.unwrap_or_else(|why| why);
    match pending.attempts {
        _ if pending.is_delayed() => format!("{step}, once its API server has stopped"),
        Some(attempt @ 2..) => format!("{step}, attempt {attempt}"),
        _ => step,
    }
}

/// The stored decisions with the new ones, newest last.
pub fn with_new_decisions(stored: &[Row], new: &[Row]) -> Vec<Row> {
    let all = stored.iter().chain(new).cloned();
    let surplus = (stored.len() + new.len()).saturating_sub(KEPT_DECISIONS);
    all.skip(surplus).collect()
}

fn row(now: Timestamp, step: &str, because: &str, held_by: Option<&str>) -> Row {
    Row {
        time: rfc3339(now),
        step: step.chars().take(256).collect(),
        because: because.chars().take(4096).collect(),
        held_by: held_by.map(str::to_owned),
    }
}

/// The running timers. Each update is a write of the status, so the watched time is rounded down to a step. An operator
/// that takes over continues from there.
fn silences(
    recorded: &Recorded,
    history: &History,
    loss_timeout: Duration,
) -> BTreeMap<String, Silence> {
    let step = (loss_timeout.as_secs() / SILENCE_STEPS).max(1);
    let silence = |member: &RecordedMember| {
        let (since, watched) = history.silence(member.id?)?;
        // Time beyond the timeout changes nothing.
        let watched = watched.min(loss_timeout).as_secs() / step * step;
        let silence = Silence {
            since: rfc3339(since),
            watched: format!("{watched}s"),
        };
        Some((member.name.clone(), silence))
    };
    recorded.members.iter().filter_map(silence).collect()
}

/// Whether a snapshot has to be verified first: with a single voter, a promotion cannot be undone.
fn wants_snapshot(facts: &Facts) -> bool {
    let ready = |progress| progress == Progress::CaughtUp;
    facts.voter_count() == 1
        && !facts.snapshot_verified
        && facts.frozen.is_none()
        && facts.learners().any(|learner| ready(learner.progress))
}
