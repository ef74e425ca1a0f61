//! The plan on record: what workers have yet to get, and why a person has to approve it.

use serde_json::json;

use super::facts::{Facts, Worker};
use crate::bounds::Bound;
use crate::conditions::{Cause, Reason};
use crate::crd::{ChangingWorker, PlannedWorker, RolloutApproval, RolloutClass, WorkerPlan};
use crate::domain::{show, untrusted};
use crate::machine::KubeletChange;
use crate::rollout::class::class_of;
use crate::rollout::drain::Drain;
use crate::rollout::in_place::restart;
use crate::rollout::questions::short_hash;
use crate::rollout::step::PlanStep;
use crate::rollout::wait::Failure;

/// The plan on record, if people have written nothing new since; otherwise a new one.
pub(super) fn planned(facts: &Facts, failed: Option<(String, Failure)>) -> WorkerPlan {
    let recorded = facts.recorded.plan.clone();
    let source = short_hash(&facts.source);
    let is_current =
        |plan: &WorkerPlan| (&plan.source, plan.to.as_ref()) == (&source, Some(&facts.version));
    let plan = recorded.filter(is_current).unwrap_or_else(|| {
        let workers = facts.workers.iter();
        let workers: Vec<_> = workers.map(|one| (&one.name, &one.wanted)).collect();
        let changes = facts.workers.iter().flat_map(|one| &one.change);
        let replaced = changes.filter(|change| change.from != change.to);
        let oldest = replaced.map(|change| change.from).min();
        WorkerPlan {
            hash: short_hash(&json!([source, facts.version, workers]).to_string()),
            source: source.clone(),
            from: oldest.map(|version| version.to_string()),
            to: Some(facts.version.clone()),
            ..WorkerPlan::default()
        }
    });
    let plan = facts.with_cancelled(plan);
    let plan = without_past_failure(&facts.workers, plan);
    let plan = with_edits(&facts.workers, plan);
    match failed {
        None => plan,
        Some((machine, why)) => WorkerPlan {
            hash: short_hash(&json!([plan.hash, machine]).to_string()),
            taken_back: Some(machine),
            failure: Some(untrusted(&why.to_string(), Bound::RowMessage.limit())),
            ..plan
        },
    }
}

/// The plan without a failure that is over: the agent was silent or slow, and its worker has everything by now. A Node
/// that was not Ready may fail again.
fn without_past_failure(workers: &[Worker], plan: WorkerPlan) -> WorkerPlan {
    let is_back = |worker: &Worker| {
        let last = worker.last.as_ref().ok().and_then(Option::as_ref);
        plan.taken_back.as_ref() == Some(&worker.name)
            && !Failure::NodeNotReady.is(plan.failure.as_deref())
            && last.is_some_and(|last| last.step.is_none() && last.failed.is_none())
            && worker.change.is_none()
            && worker.obstacle.is_none()
            && worker.node.is_some_and(|node| node.is_ready)
    };
    match workers.iter().any(is_back) {
        false => plan,
        true => WorkerPlan {
            taken_back: None,
            failure: None,
            ..plan
        },
    }
}

/// The plan, or a new one if files were edited since: overwriting those is not approved.
fn with_edits(workers: &[Worker], plan: WorkerPlan) -> WorkerPlan {
    let is_planned = |worker: &Worker, edit: &String| {
        let mut planned = plan.machines.iter();
        planned.any(|one| one.name == worker.name && one.edits.contains(edit))
    };
    let edits = workers.iter().flat_map(|worker| {
        let edits = worker.edits().iter();
        edits.map(move |edit| (worker, edit))
    });
    let new = edits.filter(|(worker, edit)| !is_planned(worker, edit));
    let new: Vec<_> = new.map(|(worker, edit)| (&worker.name, edit)).collect();
    match new.is_empty() {
        true => plan,
        false => WorkerPlan {
            hash: short_hash(&json!([plan.hash, new]).to_string()),
            ..plan
        },
    }
}

impl Facts {
    /// The plan, or another one if somebody has cancelled the release of a worker: it is due, although the plan on record
    /// no longer had it. Until that is approved, it counts for later plans, too.
    fn with_cancelled(&self, plan: WorkerPlan) -> WorkerPlan {
        let recorded = self.recorded.plan.as_ref();
        let Some(before) = recorded.filter(|_| self.reimages()) else {
            return plan;
        };
        let is_new = before.hash != plan.hash;
        let is_cancelled = |worker: &&Worker| {
            let mut left = before.machines.iter();
            let is_left = left.any(|planned| planned.name == worker.name);
            match is_new {
                true => {
                    before.reimaging.contains(&worker.name) || (is_left && is_kept(worker, before))
                }
                false => !is_left,
            }
        };
        let due = self.workers.iter().filter(|worker| worker.is_due());
        let mut able = due.filter(|worker| worker.obstacle.is_none());
        match able.find(is_cancelled) {
            None => plan,
            Some(worker) => WorkerPlan {
                hash: short_hash(&json!([plan.hash, worker.name]).to_string()),
                taken_back: Some(worker.name.clone()),
                failure: None,
                ..plan
            },
        }
    }

    /// Why a person has to approve the plan. `None`: nobody has to. A failure has a phase of its own.
    pub(super) fn question(&self, plan: &WorkerPlan) -> Option<String> {
        let mut due = self.workers.iter().filter(|worker| worker.is_due());
        if let Some(worker) = due.find(|worker| is_kept(worker, plan)) {
            return Some(format!("the release of {} was taken back", worker.name));
        }
        let mut due = self.workers.iter().filter(|worker| worker.is_due());
        if let Some(path) = due.find_map(|worker| worker.restricted_file.as_deref()) {
            return Some(format!(
                "only its owner will be able to read {}, unless you set its permissions",
                show(path)
            ));
        }
        let is_manual = self.approval == RolloutApproval::Manual;
        is_manual.then(|| "spec.rollout.approval is Manual".to_owned())
    }
}

/// Whether the plan says that somebody has cancelled the release of this worker.
fn is_kept(worker: &Worker, plan: &WorkerPlan) -> bool {
    plan.failure.is_none() && plan.taken_back.as_ref() == Some(&worker.name)
}

/// Why the worker that has failed in this plan was not changed, and `how` to try again. `None`: none has failed.
pub(super) fn failure(workers: &[Worker], plan: &WorkerPlan, how: &str) -> Option<Cause> {
    let (machine, why) = plan.taken_back.as_ref().zip(plan.failure.as_ref())?;
    // The plan comes from the status, which has no reason. The worker's agent still says it.
    let worker = workers.iter().find(|worker| worker.name == *machine);
    Some(Cause {
        reason: worker.map_or(Reason::Outdated, |worker| worker.failure),
        message: format!(
            "{machine} was not changed: {why}; change the spec, or try again with: {how}"
        ),
    })
}

/// What workers have yet to get, for the plan on record.
pub(super) fn left(facts: &Facts, changing: &[ChangingWorker]) -> Vec<PlannedWorker> {
    let due = facts.workers.iter().filter(|worker| worker.is_due());
    let planned = due.map(|worker| {
        // The obstacle of a worker that is being changed is usually that change.
        let is_changing = changing.iter().any(|entry| entry.name == worker.name);
        let obstacle = worker.obstacle.as_ref().filter(|_| !is_changing);
        let change = worker.change.as_ref().filter(|_| obstacle.is_none());
        let steps = change.map(|change| steps(facts, worker, change));
        PlannedWorker {
            name: worker.name.clone(),
            steps: steps.unwrap_or_default(),
            edits: worker.edits().to_vec(),
            message: obstacle.map(|why| why.message.clone()),
        }
    });
    planned.collect()
}

/// The workers that are being reimaged, with those that are `released` now. A request is removed before its machine boots,
/// so only the plan on record knows that a worker without a Node has yet to come back.
pub(super) fn reimaging(facts: &Facts, released: &[String]) -> Vec<String> {
    let before = facts.recorded.plan.as_ref();
    let is_reimaged = |worker: &&Worker| {
        let was = before.is_some_and(|plan| plan.reimaging.contains(&worker.name));
        let is_requested = worker.release_requested || released.contains(&worker.name);
        facts.reimages() && (is_requested || (was && worker.node.is_none()))
    };
    let workers = facts.workers.iter().filter(is_reimaged);
    workers.map(|worker| worker.name.clone()).collect()
}

/// The most that this interrupts on a worker.
pub(super) fn class(facts: &Facts, left: &[PlannedWorker]) -> Option<RolloutClass> {
    match facts.reimages() {
        true => Some(RolloutClass::Machine),
        false => class_of(left.iter().flat_map(|planned| &planned.steps)),
    }
}

/// The steps of this change, in order.
fn steps(facts: &Facts, worker: &Worker, change: &KubeletChange) -> Vec<String> {
    if facts.reimages() {
        return PlanStep::write([PlanStep::Drain(Drain::Evict), PlanStep::Reimage]);
    }
    let drain = facts.drains(worker, change).then_some(Drain::Evict);
    let mut steps = PlanStep::write(drain.map(PlanStep::Drain));
    let own = worker.own_steps();
    let has_all = PlanStep::read(&own).any(|step| !matches!(step, PlanStep::Overwrite(_)));
    steps.extend(match has_all {
        true => own,
        false => restart(worker.edits.as_ref(), change.steps(false)),
    });
    steps
}
