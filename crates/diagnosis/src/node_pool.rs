//! What the status of a NodePool means.

use seedbed_core::conditions::{
    NODES_READY, READY, UP_TO_DATE, is_stalled_outside_rollout, is_true,
};
use seedbed_core::crd::{NodePool, NodePoolStatus, RolloutPhase};

use super::{Outcome, Summary, find, general, phase};

/// The health of the workers, what happens next and what a person has to do.
pub fn summary(pool: &NodePool, status: &NodePoolStatus) -> Summary {
    let (observed, conditions) = (status.observed_generation, &status.conditions[..]);
    let phase = phase(pool, observed, conditions, Some(&[]));
    let health = match find(conditions, NODES_READY) {
        None => "nothing is known yet",
        Some(ready) if ready.status == "True" => "every worker is Ready",
        Some(ready) => &ready.message,
    };
    Summary {
        is: health.to_owned(),
        ..general(pool, phase, conditions, &[])
    }
}

/// Whether every worker is as desired.
pub fn outcome(pool: &NodePool) -> Outcome {
    let Some(status) = &pool.status else {
        return Outcome::InProgress;
    };
    let conditions = &status.conditions[..];
    let rollout = status.rollout.as_ref().map(|rollout| rollout.phase);
    Outcome::of(
        is_stalled_outside_rollout(conditions) || rollout == Some(RolloutPhase::Failed),
        is_true(conditions, READY) && is_true(conditions, UP_TO_DATE),
    )
}
