//! What `seedbed plan` says about a NodePool. Pure.

use std::collections::BTreeSet;

use seedbed_core::conditions::{UP_TO_DATE, is_true};
use seedbed_core::crd::{
    NOT_OBSERVED, NodePool, NodePoolStatus, RolloutClass, RolloutPhase, WorkerPlan,
    WorkerRolloutStatus, WorkerStatus,
};
use seedbed_core::rollout::workers::progress;
use seedbed_diagnosis::Title;

use super::noticed::{Served, noticed};
use super::text::{ON_BOOT, Progress, Status, View, phase_in_words, with_versions};

impl From<&NodePool> for View {
    fn from(object: &NodePool) -> Self {
        let status = object.status.as_ref();
        let status = status.filter(|status| status.observed_generation != Some(NOT_OBSERVED));
        Self {
            title: Title::of(object),
            status: status.map(|status| told(object, status)),
        }
    }
}

/// What clients notice of a pool's plan.
pub(super) fn notices(object: &NodePool, plan: Option<&WorkerPlan>) -> String {
    let planned = plan.into_iter().flat_map(|plan| &plan.machines);
    let steps = planned.flat_map(|planned| &planned.steps);
    let class = plan.and_then(|plan| plan.class);
    noticed(Served::NodePool(&object.spec), class, steps)
}

fn told(object: &NodePool, status: &NodePoolStatus) -> Status {
    let is_up_to_date = is_true(&status.conditions, UP_TO_DATE);
    let rollout = status.rollout.as_ref();
    let phase = rollout.map(|rollout| rollout.phase);
    let plan = rollout.and_then(|rollout| rollout.plan.as_ref());
    let changing = rollout.into_iter().flat_map(|rollout| &rollout.machines);
    let mut messages: Vec<String> = changing.map(progress).collect();
    messages.extend(rollout.and_then(|rollout| rollout.message.clone()));
    let told = Status {
        phase,
        headline: headline(phase, plan),
        releases: Vec::new(),
        machines: machines(&status.machines, rollout),
        noticed: notices(object, plan),
        messages,
        is_up_to_date,
        hash: plan.map(|plan| plan.hash.clone()),
        progress: rollout.and_then(|rollout| counted(status, rollout)),
    };
    let seen = status.observed_generation;
    told.with_leaving(&status.out_of_service, status.turn.as_ref())
        .of_this_spec(&object.metadata, seen, &status.conditions)
}

/// A pool's plan only has the workers that are left.
fn counted(status: &NodePoolStatus, rollout: &WorkerRolloutStatus) -> Option<Progress> {
    let planned = rollout.plan.as_ref()?.machines.iter().map(|one| &one.name);
    let changing = rollout.machines.iter().map(|one| &one.name);
    let left = planned.chain(changing).collect::<BTreeSet<_>>().len();
    // An open pool has no rows.
    let nodes = usize::try_from(status.joined_replicas.unwrap_or(0)).unwrap_or(0);
    let total = status.machines.len().max(nodes).max(left);
    Some(Progress {
        updated: total - left,
        updating: rollout.machines.len(),
        total,
    })
}

/// What happens now, and how the version of kubelets changes, if it does. Without a phase, only a boot changes workers.
pub(super) fn headline(phase: Option<RolloutPhase>, plan: Option<&WorkerPlan>) -> String {
    let is_in_place = plan.and_then(|plan| plan.class) != Some(RolloutClass::Machine);
    let words = phase.map_or(ON_BOOT, |phase| phase_in_words(phase, is_in_place));
    let from = plan.and_then(|plan| plan.from.as_ref());
    with_versions(words, from, plan.and_then(|plan| plan.to.as_ref()))
}

/// Each worker, with what it runs and what it gets.
pub(super) fn machines(
    workers: &[WorkerStatus],
    rollout: Option<&WorkerRolloutStatus>,
) -> Vec<(String, Option<String>)> {
    let workers = workers.iter();
    workers
        .map(|worker| (worker.name.clone(), state(worker, rollout)))
        .collect()
}

fn state(worker: &WorkerStatus, rollout: Option<&WorkerRolloutStatus>) -> Option<String> {
    let changing = rollout.map(|rollout| &rollout.machines[..]);
    let changing = changing.unwrap_or_default();
    let plan = rollout.and_then(|rollout| rollout.plan.as_ref());
    let planned = plan.map(|plan| &plan.machines[..]).unwrap_or_default();
    let mut of_it = planned.iter();
    let of_it = of_it.find(|planned| planned.name == worker.name);
    let joined = of_it.map(|planned| planned.steps.join(", "));
    let steps = joined.filter(|steps| !steps.is_empty());
    let steps = steps.map_or_else(String::new, |steps| format!(": {steps}"));
    if changing.iter().any(|entry| entry.name == worker.name) {
        return Some(format!("is being changed{steps}"));
    }
    let Some(of_it) = of_it else {
        return worker.message.clone();
    };
    if let Some(why) = &of_it.message {
        return Some(format!("outdated, left out: {why}"));
    }
    let mut able = planned.iter().filter(|planned| planned.message.is_none());
    let next = able.next().filter(|_| changing.is_empty());
    let is_next = next.is_some_and(|next| next.name == worker.name);
    let next = if is_next { ", next" } else { "" };
    Some(format!("outdated{next}{steps}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;
    use crate::ops::plan::text::{exit_code, text};

    const MINOR: [&str; 3] = [
        "drain",
        "fetch kubelet v1.37.1",
        "restart kubelet and all static pods",
    ];

    /// A pool with four workers. w-10 has not joined, and a rollout leaves out w-3.
    fn view(strategy: &str, up_to_date: &str, rollout: Value) -> View {
        let object: NodePool = minimal::node_pool(json!({
            "metadata": {"namespace": "clusters"},
            "spec": {"rollout": {"strategy": strategy}},
            "status": {
                "conditions": [{"type": "UpToDate", "status": up_to_date, "reason": "Any",
                    "message": "no window is open", "lastTransitionTime": "2027-01-01T00:00:00Z"}],
                "machines": [{"name": "w-1"}, {"name": "w-10", "message": "has not joined yet"},
                             {"name": "w-2"}, {"name": "w-3"}],
                "rollout": rollout,
            },
        }));
        View::from(&object)
    }

    fn rollout(phase: &str, machines: Value, message: Option<&str>) -> Value {
        json!({"phase": phase, "machines": machines, "message": message, "plan": {
            "hash": "1", "source": "1", "class": "AllPods", "from": "v1.36.8", "to": "v1.37.1", "machines": [
                {"name": "w-1", "steps": MINOR}, {"name": "w-2", "steps": MINOR},
                {"name": "w-3", "message": "nothing listens"},
            ],
        }})
    }

    #[test]
    fn a_worker_that_is_changed_says_what_it_waits_for() {
        let changing = json!([{"name": "w-1", "step": "Drain", "target": "1",
            "since": "2027-01-01T00:00:00Z", "message": "default/db-0 may not be evicted"}]);
        let view = view("InPlace", "False", rollout("Rolling", changing, None));
        let steps = MINOR.join(", ");
        let expected = format!(
            "NodePool clusters/workers: updating machines in place, v1.36.8 to v1.37.1\n  \
             w-1   is being changed: {steps}\n  w-10  has not joined yet\n  w-2   outdated: {steps}\n  \
             w-3   outdated, left out: nothing listens\n\
             for each machine, clients notice:\n  pods  move to other Nodes first, as PodDisruptionBudgets \
             allow; the rollout waits for them\nw-1: default/db-0 may not be evicted\n"
        );
        assert_eq!(text(&view), expected);
        assert_eq!(exit_code(&view), 1);
    }

    #[test]
    fn the_next_worker_is_shown_with_what_holds_it() {
        let held = rollout("Held", json!([]), Some("w-4 is not Ready"));
        let view = view("InPlace", "False", held);
        let text = text(&view);
        let next = format!("w-1   outdated, next: {}\n", MINOR.join(", "));
        assert!(text.contains(&next), "{text}");
        assert!(text.ends_with("\nw-4 is not Ready\n"), "{text}");
        assert_eq!(exit_code(&view), 2);
    }

    #[test]
    fn workers_that_do_not_change_in_place_are_told_how_they_change() {
        let rollout = json!({"phase": "Rolling", "message": "missing: w-10", "plan": {
            "hash": "1", "source": "1", "class": "Machine", "from": "v1.36.8", "to": "v1.37.1",
            "machines": [{"name": "w-2", "steps": ["drain", "boot from new user data"]}],
        }});
        let imaged = view("Reprovision", "False", rollout);
        let expected = "NodePool clusters/workers: reimaging machines one at a time, v1.36.8 to v1.37.1\n  \
             w-1   up to date\n  w-10  has not joined yet\n  \
             w-2   outdated, next: drain, boot from new user data\n  w-3   up to date\n\
             for each machine, clients notice:\n  pods  move to other Nodes first, as PodDisruptionBudgets \
             allow; the rollout waits for them\nmissing: w-10\n";
        assert_eq!((&*text(&imaged), exit_code(&imaged)), (expected, 1));
        let by_hand = view("OnBoot", "False", Value::Null);
        let text = text(&by_hand);
        let says = "when they boot from their Secrets again\n";
        assert!(text.contains(says), "{text}");
        assert_eq!(exit_code(&by_hand), 1);
    }
}
