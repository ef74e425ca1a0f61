//! Decides which workers of a node pool are changed next: their kubelets get new files or another release while they run,
//! or their machines are released, to be reimaged. Pure.
//!
//! Workers have no etcd members, so several may change at the same time. In place, every action is recorded before it is
//! taken. The Node and the agent tell how far a worker is; the agent knows the change by the name of its record. For a
//! machine that is reimaged, the request in its Secret is the record.

mod change;
mod facts;
mod outcome;
mod plan;

use jiff::Timestamp;

pub use self::change::Joined;
pub(super) use self::change::obstacle_of_change;
use self::facts::target;
pub use self::facts::{Facts, Worker, WorkerNode};
pub use self::outcome::progress;
use self::outcome::{Outcome, outcome};
use self::plan::{class, failure, left, planned, reimaging};
use super::questions::approval;
use crate::bounds::Bound;
use crate::conditions::Cause;
use crate::crd::{
    ChangingWorker, RolloutPhase, RolloutStrategy, WorkerPlan, WorkerRolloutStatus, WorkerStep,
};
use crate::domain::{rfc3339, untrusted};
use crate::machine::KubeletChange;
use crate::out_of_service::turn::Need;

/// An action for a worker on record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Cordon its Node, and evict its pods.
    Drain {
        /// Name of the machine.
        machine: String,
        /// When the drain began.
        since: Timestamp,
    },
    /// Send its agent the new files of the kubelet, which then restarts.
    Restart {
        /// Name of the machine.
        machine: String,
        /// Name of the change, as the agent knows it.
        name: String,
        /// From which release to which.
        kubelet: KubeletChange,
    },
    /// Let its Node take pods again.
    Uncordon {
        /// Name of the machine.
        machine: String,
    },
}

/// What follows from the facts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The new status; `None`: there is nothing to say.
    pub record: Option<WorkerRolloutStatus>,
    /// Why no other worker may begin, which is also the message of `record`.
    pub held: Option<Cause>,
    /// The next actions.
    pub acts: Vec<Act>,
    /// Machines whose release is requested next.
    pub released: Vec<String>,
}

impl Act {
    /// The machine that this is about.
    pub fn machine(&self) -> &str {
        match self {
            Self::Drain { machine, .. }
            | Self::Restart { machine, .. }
            | Self::Uncordon { machine } => machine,
        }
    }
}

/// Decides what goes on record, and what to do. Total and deterministic.
pub fn next(facts: &Facts) -> Decision {
    let (mut machines, mut acts, mut failed) = (Vec::new(), Vec::new(), None);
    for entry in &facts.recorded.machines {
        let mut workers = facts.workers.iter();
        let worker = workers.find(|worker| worker.name == entry.name);
        let Some((worker, node)) = worker.and_then(|worker| Some((worker, worker.node?))) else {
            // It is leaving, or has left.
            continue;
        };
        match outcome(facts, entry, worker, node) {
            Outcome::Waits(message, act) => {
                acts.extend(act);
                let message = message.map(|text| untrusted(&text, Bound::RowMessage.limit()));
                machines.push(ChangingWorker {
                    message,
                    ..entry.clone()
                });
            }
            Outcome::Settles => machines.push(ChangingWorker {
                step: WorkerStep::Settle,
                since: rfc3339(facts.now),
                message: None,
                ..entry.clone()
            }),
            outcome => {
                // If it needs something else by now, or its machine is reimaged, that may be the fix.
                if let Outcome::Failed(why) = outcome
                    && !facts.reimages()
                    && entry.target == target(facts, worker)
                {
                    failed = Some((entry.name.clone(), why));
                }
                machines.extend(node.is_cordoned.then(|| ChangingWorker {
                    step: WorkerStep::Uncordon,
                    since: rfc3339(facts.now),
                    message: None,
                    ..entry.clone()
                }));
            }
        }
    }
    let plan = planned(facts, failed);
    let mut decision = begin(facts, plan, machines);
    decision.acts = acts;
    decision
}

/// What the rollout needs of the turn to take Nodes out of service. A worker that is reimaged asks for it itself.
#[doc(hidden)]
pub fn need(facts: &Facts) -> Need {
    let loses_pods = |entry: &ChangingWorker| {
        let mut workers = facts.workers.iter();
        workers.any(|worker| worker.name == entry.name && facts.loses_pods(worker))
    };
    let recorded = &facts.recorded.machines;
    let is_new = |entry: &&ChangingWorker| recorded.iter().all(|old| old.name != entry.name);
    let decided = next(facts).record.unwrap_or_default();
    let is_down =
        |worker: &Worker| facts.awaits(worker) || worker.node.is_some_and(|node| !node.is_ready);
    Need {
        wants_next: decided.machines.iter().filter(is_new).any(loses_pods),
        has_nodes_out: recorded.iter().any(loses_pods),
        is_recovering: !recorded.is_empty()
            || (facts.recorded.plan.is_some() && facts.workers.iter().any(is_down)),
    }
}

/// Adds the result of an action to the record: it is done, or why not.
pub fn note(record: &mut WorkerRolloutStatus, act: &Act, done: Result<(), String>, now: Timestamp) {
    let mut machines = record.machines.iter_mut();
    let Some(entry) = machines.find(|entry| entry.name == act.machine()) else {
        return;
    };
    let why = done.err();
    if why.is_none() && matches!(act, Act::Drain { .. }) {
        entry.step = WorkerStep::Kubelet;
        entry.since = rfc3339(now);
    }
    entry.message = why.map(|why| untrusted(&why, Bound::RowMessage.limit()));
}

/// The new record, with workers that are `changing` and those that begin now, and why no other one may begin.
fn begin(facts: &Facts, plan: WorkerPlan, mut changing: Vec<ChangingWorker>) -> Decision {
    let is_changing = |worker: &&Worker| changing.iter().any(|entry| entry.name == worker.name);
    let (busy, idle): (Vec<&Worker>, Vec<&Worker>) = facts.workers.iter().partition(is_changing);
    let due = idle.iter().filter(|worker| worker.is_due());
    let due: Vec<&Worker> = due.copied().collect();
    let is_awaited = idle.iter().any(|worker| facts.awaits(worker));
    let (mut held, mut released) = (None, Vec::new());
    let is_tried = |entry: &ChangingWorker| entry.step == WorkerStep::Settle;
    let may_begin = facts.strategy != RolloutStrategy::OnBoot && !changing.iter().any(is_tried);
    if may_begin && !due.is_empty() {
        held = self::held(facts, &plan, &due, &idle);
        if held.is_none() {
            let mut begun = chosen(facts, &due, &idle, busy.len());
            if begun.is_empty() {
                let phase = match is_awaited {
                    true => RolloutPhase::Rolling,
                    false => RolloutPhase::Held,
                };
                held = Some((phase, away(facts.most, &idle).into()));
            } else if let Some(why) = &facts.awaited_turn {
                begun.retain(|worker| !facts.loses_pods(worker));
                held = begun
                    .is_empty()
                    .then(|| (RolloutPhase::Held, why.clone().into()));
            }
            match facts.reimages() {
                true => released.extend(begun.iter().map(|worker| worker.name.clone())),
                false => changing.extend(begun.into_iter().map(|worker| entry(facts, worker))),
            }
        }
    }
    let held = held.filter(|(phase, _)| changing.is_empty() || *phase == RolloutPhase::Failed);
    // Also after the last release, when no other worker is due.
    let reimaging = reimaging(facts, &released);
    let is_rolling = !changing.is_empty() || !reimaging.is_empty();
    if facts.strategy == RolloutStrategy::OnBoot && !is_rolling {
        return Decision::default();
    }
    let is_planned = is_rolling || held.is_some();
    let (phase, why) = held.unzip();
    let why = why.map(|why| why.shown(Bound::UntrustedMessage.limit()));
    let otherwise = match is_rolling {
        true => RolloutPhase::Rolling,
        false => RolloutPhase::Idle,
    };
    let record = WorkerRolloutStatus {
        phase: phase.unwrap_or(otherwise),
        plan: is_planned.then(|| {
            let machines = left(facts, &changing);
            WorkerPlan {
                // Workers that have restarted are no longer in the list, but still count.
                class: plan.class.max(class(facts, &machines)),
                machines,
                reimaging,
                ..plan
            }
        }),
        machines: changing,
        message: why.as_ref().map(|why| why.message.clone()),
    };
    Decision {
        record: Some(record),
        held: why,
        acts: Vec::new(),
        released,
    }
}

/// The record of a worker that begins.
fn entry(facts: &Facts, worker: &Worker) -> ChangingWorker {
    let change = worker.change.as_ref();
    let is_drained = change.is_some_and(|change| facts.drains(worker, change));
    ChangingWorker {
        name: worker.name.clone(),
        step: match is_drained {
            true => WorkerStep::Drain,
            false => WorkerStep::Kubelet,
        },
        since: rfc3339(facts.now),
        target: target(facts, worker),
        edits: worker.edits().to_vec(),
        message: None,
    }
}

/// Why no other worker may begin.
fn held(
    facts: &Facts,
    plan: &WorkerPlan,
    due: &[&Worker],
    idle: &[&Worker],
) -> Option<(RolloutPhase, Cause)> {
    let is_approved = facts.approved.as_ref() == Some(&plan.hash);
    let resource = "nodepools.seedbed.dev";
    let how = approval(&facts.namespace, resource, &facts.name, &plan.hash);
    if let Some(why) = failure(&facts.workers, plan, &how).filter(|_| !is_approved) {
        return Some((RolloutPhase::Failed, why));
    }
    // Do not ask for approval of what cannot be done.
    if let Some(why) = unfit(facts, due) {
        return Some((RolloutPhase::Held, why));
    }
    if let Some(question) = facts.question(plan).filter(|_| !is_approved) {
        let text = format!("{question}; approve with: {how}");
        return Some((RolloutPhase::AwaitingApproval, text.into()));
    }
    let is_broken = |worker: &&&Worker| {
        let is_due = due.iter().any(|due| due.name == worker.name);
        !is_due && worker.node.is_some_and(|node| !node.is_ready)
    };
    if let Some(broken) = idle.iter().find(is_broken) {
        let text = format!(
            "{} has everything and is not Ready: the next worker might do the same",
            broken.name
        );
        return Some((facts.phase_without(broken), text.into()));
    }
    let closed = facts.closed.as_ref();
    closed.map(|closed| (RolloutPhase::AwaitingWindow, closed.to_string().into()))
}

/// Why none of these workers can get what it lacks. `None`: one of them can. One that was reimaged with a wrong image holds
/// up all others, because they would get the same. Unlike others that are left out, it has a change.
fn unfit(facts: &Facts, due: &[&Worker]) -> Option<Cause> {
    let why = |worker: &&Worker| Some(worker.obstacle.as_ref()?.on(&worker.name));
    let mut imaged = due.iter().filter(|worker| worker.change.is_some());
    if facts.reimages()
        && let Some(wrong) = imaged.find_map(why)
    {
        return Some(wrong);
    }
    let causes: Option<Vec<Cause>> = due.iter().map(why).collect();
    Cause::joined(&causes?)
}

/// Whether only a person can get the remaining workers their change. A silent or busy agent may yet do that.
#[doc(hidden)]
pub fn is_stuck(facts: &Facts) -> bool {
    let due: Vec<&Worker> = facts.workers.iter().filter(|one| one.is_due()).collect();
    let may_go_on = |worker: &&Worker| match &worker.last {
        Ok(last) => last.as_ref().is_some_and(|last| last.step.is_some()),
        Err(_) => worker.change.is_none(),
    };
    unfit(facts, &due).is_some() && !due.iter().any(may_go_on)
}

/// The workers that begin now, in the order of the list. `busy` others are being changed.
fn chosen<'a>(facts: &Facts, due: &[&'a Worker], idle: &[&Worker], busy: usize) -> Vec<&'a Worker> {
    let mut away = busy + idle.iter().filter(|worker| is_away(worker)).count();
    let busy = busy + idle.iter().filter(|worker| facts.awaits(worker)).count();
    let mut chosen = Vec::new();
    for worker in due.iter().filter(|worker| worker.obstacle.is_none()) {
        // A worker that is already away cannot make it worse, and this may repair it, however many others are away.
        let is_away = is_away(worker);
        let others = match is_away {
            true => busy + chosen.len(),
            false => away,
        };
        if others < facts.most {
            away += usize::from(!is_away);
            chosen.push(*worker);
        }
    }
    chosen
}

/// Whether a worker is missing, not Ready, or busy with a change that is no longer on record.
fn is_away(worker: &Worker) -> bool {
    let last = worker.last.as_ref().ok().and_then(Option::as_ref);
    let is_at_work = last.is_some_and(|last| last.step.is_some());
    is_at_work || worker.node.is_none_or(|node| !node.is_ready)
}

/// Says which workers are away, if no other one may be.
fn away(most: usize, idle: &[&Worker]) -> String {
    let away = idle.iter().filter(|worker| is_away(worker));
    let away: Vec<&str> = away.map(|worker| worker.name.as_str()).collect();
    format!(
        "missing, not Ready or being changed: {}; spec.rollout.maxUnavailable allows {most}",
        away.join(", ")
    )
}

#[cfg(test)]
mod tests;
