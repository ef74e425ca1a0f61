//! What a rollout means for the conditions of its object, in all three kinds. Pure.
//!
//! Pipelines wait for `Ready`, so it stays false from a change of the spec to its last machine. Meanwhile the object is
//! `Reconciling`, or `Stalled` if nothing happens until a person acts.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{
    AGENTS_CONNECTED, Conditions, RECONCILING, Reason, STALLED, State, UP_TO_DATE, true_reason,
};
use seedbed_core::crd::{RolloutPhase, RolloutStatus, RolloutStrategy};
use seedbed_core::machine::{Account, Accounts};
use seedbed_core::rollout::{self, Attempts, workers};

use super::status::{lacks_agent, refusing, short_list};

/// An agent that is silent for this long is not just restarting, nor is its machine.
const SILENCE: SignedDuration = SignedDuration::from_mins(10);
const AGENT_REFUSED: &str =
    "the new agent does not start; correct agent.image, or let machines pull that image";

/// What the phase of a rollout does not tell.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    /// Somebody has asked for the plan, or Seedbed carries it out by itself. Any other one leaves `Ready` alone: a new release
    /// of Seedbed must not make a whole fleet unhealthy.
    is_wanted: bool,
    /// If the plan is held, only a person can unblock it.
    needs_person: bool,
    /// Says which machines are still taking files that need no restart. These have no plan.
    reloading: Option<String>,
    /// Says which machines lack the new agent, or have only just got it and may be restarting it.
    pub(super) agent_update: Option<String>,
    /// A machine has refused a new agent for longer than a pull and a trial take.
    pub(super) is_agent_refused: bool,
    /// The machines whose drain only a person can end, as this reconcile has found.
    pub held_drains: Vec<String>,
    /// The stored message of `Stalled`, if the rollout was held and this reconcile has decided nothing.
    held_with: Option<String>,
}

impl Standing {
    /// For the machines of a ControlPlane or an EtcdCluster. `has_leftover`: somebody has to remove an annotation first.
    pub fn of_machines(
        facts: &rollout::Facts,
        record: Option<&RolloutStatus>,
        (accounts, attempts): (&Accounts, &Attempts),
        has_leftover: bool,
    ) -> Self {
        let Some(record) = record else {
            return Self::default();
        };
        let reloading = reloading(accounts, attempts);
        let Some(plan) = &record.plan else {
            // If it is held, kubelets that a person installs are missing.
            return Self {
                is_wanted: true,
                needs_person: true,
                reloading,
                ..Self::default()
            };
        };
        let is_in_place = facts.strategy == RolloutStrategy::InPlace;
        let machines = facts.machines.iter();
        let due: Vec<_> = machines.filter(|one| one.is_due(facts.strategy)).collect();
        // Such as a renewal. Where an agent is silent, nobody knows yet.
        let needs_nobody = rollout::questions(facts, plan).is_empty()
            && record.phase != RolloutPhase::AwaitingWindow
            && due.iter().all(|one| !is_in_place || one.in_place.is_ok());
        let is_stuck = match (&due[..], is_in_place) {
            ([], _) => {
                let mut machines = facts.machines.iter();
                let have_joined = machines.all(|one| one.running != rollout::Running::Nothing);
                let upgrade = facts.upgrade.as_ref();
                let is_held = upgrade.is_some_and(|upgrade| upgrade.held.is_some());
                is_held && have_joined && facts.unsettled.is_none()
            }
            // Missing certificates are an obstacle too, but only for a moment.
            (due, true) => {
                let mut reported = due.iter().flat_map(|one| &one.in_place);
                let has_obstacle = reported.any(|found| found.obstacle.is_some());
                has_obstacle && reloading.is_none() && rollout::obstacle(due).is_some()
            }
            (_, false) => rollout::only_machine(facts).is_some(),
        };
        Self {
            is_wanted: record.phase == RolloutPhase::Rolling
                || facts.recorded.settled_generation.or(Some(1)) != facts.generation
                || facts.approved.as_ref() == Some(&plan.hash)
                || needs_nobody,
            needs_person: is_stuck || has_leftover,
            reloading,
            ..Self::default()
        }
    }

    /// For the workers of a pool. `spec_has_changed`: since all of them were last up to date.
    pub fn of_workers(
        facts: &workers::Facts,
        decision: &workers::Decision,
        (accounts, attempts): (&Accounts, &Attempts),
        spec_has_changed: bool,
    ) -> Self {
        let record = decision.record.as_ref();
        let plan = record.and_then(|record| record.plan.as_ref());
        let is_approved = plan.is_some_and(|plan| facts.approved.as_ref() == Some(&plan.hash));
        let reloading = reloading(accounts, attempts);
        Self {
            is_wanted: spec_has_changed || is_approved,
            needs_person: reloading.is_none() && workers::is_stuck(facts),
            reloading,
            ..Self::default()
        }
    }

    /// What the stored conditions say, for a reconcile that has not decided anything.
    pub fn as_stored(stored: &[Condition]) -> Self {
        let reasons = [RECONCILING, STALLED].map(|kind| true_reason(stored, kind));
        let needs_person = reasons.contains(&Some(Reason::RolloutHeld));
        let held = stored
            .iter()
            .find(|old| needs_person && old.type_ == STALLED);
        Self {
            is_wanted: reasons.into_iter().flatten().any(Reason::is_of_rollout),
            needs_person,
            held_with: held.map(|old| old.message.clone()),
            ..Self::default()
        }
    }
}

/// Names the machines that still lack reloadable files, unless one refuses them. A new agent counts although it is refused,
/// which it is until its trial pod has run.
fn reloading(accounts: &Accounts, attempts: &Attempts) -> Option<String> {
    let is_taken = refusing(accounts, attempts).is_empty();
    agent_update(accounts).or_else(|| {
        let names = machines_that(accounts, |account| !account.lacking.is_empty())?;
        is_taken
            .then(|| format!("updating certificates or other files on {names}, without a restart"))
    })
}

/// Names the machines that lack the new agent.
pub(super) fn agent_update(accounts: &Accounts) -> Option<String> {
    machines_that(accounts, lacks_agent).map(|names| format!("updating the agent on {names}"))
}

fn machines_that(accounts: &Accounts, lack: fn(&Account) -> bool) -> Option<String> {
    let behind = accounts
        .iter()
        .filter(|(_, answer)| answer.as_ref().is_ok_and(lack));
    short_list(behind.map(|(name, _)| name.to_string()).collect())
}

/// A rollout as the new status has it.
pub struct Rollout<'a> {
    pub phase: RolloutPhase,
    /// What it does or waits for.
    pub message: Option<&'a str>,
    pub standing: Standing,
}

impl Rollout<'_> {
    /// The message, if the drain of the one machine that changes is held. Without a new pass, a record that has stalled the
    /// object still does, so that `Stalled` does not flap.
    pub fn held_drain(&self) -> Option<String> {
        let was_held = self.standing.held_with.as_deref() == self.message;
        let is_held = was_held || !self.standing.held_drains.is_empty();
        self.message.filter(|_| is_held).map(str::to_owned)
    }
}

/// Adds a rollout to the `conditions` about the health of its object. `stored` are those of the last status, and `generation`
/// is that of the spec.
pub fn add(
    conditions: &mut Conditions,
    rollout: &Rollout<'_>,
    (stored, generation): (&[Condition], Option<i64>),
    now: Timestamp,
) {
    let Standing {
        is_wanted,
        needs_person,
        ref reloading,
        ref agent_update,
        is_agent_refused,
        ..
    } = rollout.standing;
    let agents = stored.iter().find(|old| old.type_ == AGENTS_CONNECTED);
    let has_lost_agent = conditions.state(AGENTS_CONNECTED) == Some(State::False)
        && agents.is_some_and(|old| {
            old.status == "False" && now.duration_since(old.last_transition_time.0) >= SILENCE
        });
    // Renewed certificates are reloaded too, and nobody waits for those.
    let follows_spec = stored
        .iter()
        .any(|old| old.observed_generation < generation)
        || true_reason(stored, RECONCILING) == Some(Reason::RollingOut);
    let was_held = true_reason(stored, STALLED) == Some(Reason::RolloutHeld);
    let mut message = rollout.message.unwrap_or("machines are being changed");
    let (kind, reason) = match rollout.phase {
        RolloutPhase::Failed => (STALLED, Reason::RolloutFailed),
        RolloutPhase::Idle if is_agent_refused && (follows_spec || was_held) => {
            message = AGENT_REFUSED;
            (STALLED, Reason::RolloutHeld)
        }
        RolloutPhase::Idle => match reloading {
            Some(text) if follows_spec => {
                message = text;
                (RECONCILING, Reason::RollingOut)
            }
            // A new operator brings new agents without a change of the spec, which leaves `Ready` alone.
            _ => return set_outdated(conditions, agent_update.as_deref()),
        },
        _ if !is_wanted => return,
        RolloutPhase::AwaitingApproval => (STALLED, Reason::AwaitingApproval),
        RolloutPhase::Held if is_agent_refused => {
            message = AGENT_REFUSED;
            (STALLED, Reason::RolloutHeld)
        }
        RolloutPhase::Held if needs_person || has_lost_agent => (STALLED, Reason::RolloutHeld),
        RolloutPhase::Held | RolloutPhase::Rolling => (RECONCILING, Reason::RollingOut),
        RolloutPhase::AwaitingWindow => (RECONCILING, Reason::AwaitingWindow),
    };
    set_outdated(conditions, Some(message));
    // Whatever is said already is more specific.
    let is_true = |kind| conditions.state(kind) == Some(State::True);
    if is_true(STALLED) || is_true(kind) {
        return;
    }
    conditions.set(kind, true, reason, message);
    if kind == STALLED {
        // kstatus reports a failure only if nothing is in progress.
        conditions.set(RECONCILING, false, Reason::Blocked, "");
    }
}

/// Keeps a message that is there already, because that is more specific.
fn set_outdated(conditions: &mut Conditions, message: Option<&str>) {
    if let Some(message) = message
        && conditions.state(UP_TO_DATE) != Some(State::False)
    {
        conditions.set(UP_TO_DATE, false, Reason::Outdated, message);
    }
}

/// Stalls the object with the message of a drain that only a person can end, if there is one.
pub fn add_held_drain(conditions: &mut Conditions, held: Option<String>) {
    if let Some(message) = held.filter(|_| conditions.state(STALLED) != Some(State::True)) {
        conditions.set(STALLED, true, Reason::RolloutHeld, message);
        conditions.set(RECONCILING, false, Reason::Blocked, "");
    }
}
