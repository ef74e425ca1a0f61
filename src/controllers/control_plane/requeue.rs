//! When to reconcile a ControlPlane again if no event comes first. Pure.

use std::time::Duration;

use seedbed_core::conditions::{UP_TO_DATE, is_true};
use seedbed_core::crd::{ControlPlaneStatus, RolloutPhase, RolloutStep, RolloutStrategy};
use seedbed_core::domain::{CaKeyPlacement, ControlPlane};
use seedbed_core::objects::hold::Hold;
use seedbed_core::rollout::ANSWER_PERIOD;

use super::addon_rows;
use super::plan::upgrade::record_of;
use super::progress::Progress;
use super::status::{Facts, is_whole};
use crate::machine_secrets::plan::Blocked;
use crate::published_spec::Uptake;
use crate::requeue::{pause, requeue_stalled};

/// Requeue time of a control plane that is ready.
const SETTLED: Duration = Duration::from_secs(30);
/// The same once it is up to date, and its status has not changed for [`CALM`]. Edited files have to be noticed within a minute.
const RESTING: Duration = Duration::from_secs(55);
const CALM: Duration = Duration::from_secs(300);
/// Requeue time once the status has recorded a step of a machine, which only the next reconcile may take.
const RECORDED: Duration = Duration::from_millis(200);

/// The longest pause if the reports of agents are this old: a reconcile for an event may have used those of an earlier one.
pub fn longest(age_of_reports: Duration) -> Duration {
    RESTING.saturating_sub(age_of_reports.min(ANSWER_PERIOD))
}

/// Time until the next reconcile. `stable_for` is how long the status has not changed.
pub fn requeue(facts: &Facts<'_>, status: &ControlPlaneStatus, stable_for: Duration) -> Duration {
    let refused = facts.refused.map(|wrong| requeue_stalled(&wrong.problems));
    by_progress(facts, status, stable_for).min(refused.unwrap_or(Duration::MAX))
}

fn by_progress(facts: &Facts<'_>, status: &ControlPlaneStatus, stable_for: Duration) -> Duration {
    let (resolved, probed) = match facts.progress {
        Progress::Paused(Hold::Restored(_) | Hold::RestoredElsewhere) => return SETTLED,
        Progress::Paused(_) => return Duration::from_secs(600),
        Progress::Invalid(_, problems) => return requeue_stalled(problems),
        Progress::Blocked(.., Blocked::Stalled(problems)) => return requeue_stalled(problems),
        Progress::Blocked(.., Blocked::Awaiting(..)) => {
            return pause(Duration::from_secs(5), stable_for);
        }
        Progress::Probed(_, resolved, probed) => (resolved, probed),
    };
    let (live, published) = (
        &probed.live,
        Some(record_of(facts.object, &resolved.versions.now)),
    );
    let before = facts.object.status.as_ref();
    let before = before.and_then(|status| status.version.as_ref());
    // Machines get the next step of an upgrade, or addons have to follow them.
    let goes_on = status.published != published
        || before.is_some_and(|before| Some(before) != status.version.as_ref());
    // The previous spec is no longer needed. Nothing is written after that.
    let is_complete = |uptake| uptake == Uptake::Complete;
    let has_ended = is_complete(Uptake::by_status(facts.object, Some(status)))
        && !is_complete(Uptake::of_control_plane(facts.object));
    if goes_on || has_ended {
        return Duration::from_secs(1);
    }
    let before = facts.object.status.as_ref().and_then(step_in_place);
    if step_in_place(status).is_some_and(|step| Some(step) != before) {
        return RECORDED;
    }
    if !live.leaving().is_empty()
        || live.endpoints.is_some()
        || live.keys.status.is_some()
        || live.leaderless.is_some()
    {
        return pause(Duration::from_secs(2), stable_for);
    }
    let lacks_kubelet = status.machines.iter().any(|row| row.kubelet_down.is_some());
    if !is_whole(facts, status) || lacks_kubelet || addon_rows::is_pending(&live.addons) {
        let answers = live.api_servers.values().any(Option::is_some);
        return pause(Duration::from_secs(if answers { 1 } else { 3 }), stable_for);
    }
    let phase = status.rollout.as_ref().map(|rollout| rollout.phase);
    let next = probed.rollout.as_ref();
    let is_calm = stable_for >= CALM && is_true(&status.conditions, UP_TO_DATE);
    match (phase, next.and_then(|next| next.closed.as_ref())) {
        (Some(RolloutPhase::Rolling), _) => pause(Duration::from_secs(2), stable_for),
        _ if live.addons.iter().any(|row| row.message.is_some()) || live.system.is_starting() => {
            pause(Duration::from_secs(2), stable_for).min(SETTLED)
        }
        (Some(RolloutPhase::AwaitingWindow), Some(closed)) => SETTLED.min(closed.lasts(facts.now)),
        (None | Some(RolloutPhase::Idle), _) if is_calm => calm_pause(&resolved.control_plane),
        _ => SETTLED,
    }
}

/// The machine on record and its step, if it changes while it runs.
fn step_in_place(status: &ControlPlaneStatus) -> Option<(&str, RolloutStep)> {
    let rollout = status.rollout.as_ref()?;
    let is_in_place = rollout.plan.as_ref()?.strategy == Some(RolloutStrategy::InPlace);
    let step = rollout.machine.as_deref().zip(rollout.step);
    step.filter(|_| is_in_place)
}

/// Without CA keys on machines, the probe also signs certificates, and kubelets wait for those.
fn calm_pause(control_plane: &ControlPlane) -> Duration {
    if control_plane.ca_keys_on_nodes == CaKeyPlacement::None {
        SETTLED
    } else {
        RESTING
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::pki::fixture;

    use super::*;

    #[test]
    fn an_operator_that_signs_for_kubelets_does_not_rest() {
        let mut control_plane = fixture::control_plane(1);
        control_plane.ca_keys_on_nodes = CaKeyPlacement::All;
        assert_eq!(calm_pause(&control_plane), RESTING);
        control_plane.ca_keys_on_nodes = CaKeyPlacement::None;
        assert_eq!(calm_pause(&control_plane), SETTLED);
    }

    #[test]
    fn the_next_reports_are_due_five_seconds_before_their_minute_ends() {
        assert_eq!(longest(Duration::ZERO), RESTING);
        for age in (0..ANSWER_PERIOD.as_secs()).map(Duration::from_secs) {
            assert_eq!(age + longest(age), Duration::from_secs(55));
        }
    }
}
