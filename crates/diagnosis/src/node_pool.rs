//! The verdict on a NodePool.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{
    NODES_READY, READY, UP_TO_DATE, is_stalled_outside_rollout, is_true,
};
use seedbed_core::crd::{NodePool, RolloutPhase};

use crate::rules::{Object, of_node_pool, unless_stale};
use crate::{Facts, Flags, Outcome, Phase, Shell, Verdict, find};

/// `facts` are those of its control plane. Without them, it says nothing of single workers.
pub fn verdict(pool: &NodePool, facts: Option<&Facts<'_>>) -> Verdict {
    let flags = Flags::default();
    let in_seed = Shell::in_seed(pool, &flags);
    let object = Object {
        object: pool,
        noun: "the pool",
        conditions: conditions(pool),
        progress: progress(pool),
        shell: facts.map_or(&in_seed, |facts| &facts.shell),
    };
    let mut findings = of_node_pool(&object, facts);
    if let Some(facts) = facts {
        findings = unless_stale(findings, &object, facts.probes, facts.view.now);
    }
    let mut verdict = Verdict::of(findings, object.progress, object.conditions);
    state(pool).clone_into(&mut verdict.summary.is);
    verdict
}

/// Its workers in a few words.
pub fn state(pool: &NodePool) -> &str {
    match find(conditions(pool), NODES_READY) {
        None => "nothing is known yet",
        Some(ready) if ready.status == "True" => "every worker is Ready",
        Some(ready) => &ready.message,
    }
}

pub(crate) fn conditions(pool: &NodePool) -> &[Condition] {
    pool.status
        .as_ref()
        .map_or(&[], |status| &status.conditions)
}

/// What the operator does with the pool, whatever its health.
pub fn progress(pool: &NodePool) -> Phase {
    let observed = pool
        .status
        .as_ref()
        .and_then(|status| status.observed_generation);
    crate::progress(pool, observed, conditions(pool))
}

/// Whether every worker is as desired, for the exit code of `seedbed explain`.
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
