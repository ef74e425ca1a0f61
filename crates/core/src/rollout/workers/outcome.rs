//! The state of a worker that is being changed, by its agent's report and its Node.

use jiff::SignedDuration;

use super::{Act, Facts, Worker, WorkerNode, target};
use crate::crd::{ChangingWorker, RolloutStrategy, WorkerStep};
use crate::machine::KubeletChange;
use crate::rollout::age::{Age, LATEST, LONGEST};
use crate::rollout::drain::drained_since;
use crate::rollout::wait::Failure;

/// How long the first worker with a change has to stay Ready. A Node stays Ready for up to 50 seconds after its kubelet has
/// fallen silent.
const SETTLED: SignedDuration = SignedDuration::from_secs(60);

pub(super) enum Outcome {
    /// It has its change, or does not need it any more.
    Over,
    /// It is the first worker that has this change, and must stay Ready for a while.
    Settles,
    /// What it waits for, and the next action for it.
    Waits(Option<String>, Option<Act>),
    /// Why it has not taken its change.
    Failed(Failure),
}

pub(super) fn outcome(
    facts: &Facts,
    entry: &ChangingWorker,
    worker: &Worker,
    node: WorkerNode,
) -> Outcome {
    let machine = worker.name.clone();
    let is_in_place = facts.strategy == RolloutStrategy::InPlace;
    let is_planned = is_in_place && entry.target == target(facts, worker);
    // Files that were edited since are not in the plan yet.
    let mut edits = worker.edits().iter();
    let is_same = edits.all(|edit| entry.edits.contains(edit));
    let wanted = worker.change.as_ref();
    let wanted = wanted.filter(|_| is_planned && is_same && worker.obstacle.is_none());
    match entry.step {
        WorkerStep::Uncordon if node.is_cordoned => {
            Outcome::Waits(entry.message.clone(), Some(Act::Uncordon { machine }))
        }
        WorkerStep::Uncordon => Outcome::Over,
        _ if !is_planned && entry.step != WorkerStep::Kubelet => Outcome::Over,
        // The drain goes on if the agent is silent for a moment.
        WorkerStep::Drain
            if worker.last.is_err()
                || wanted.is_some_and(|change| facts.drains(worker, change)) =>
        {
            let since = drained_since(Some(&entry.since), facts.now, facts.watched);
            Outcome::Waits(entry.message.clone(), Some(Act::Drain { machine, since }))
        }
        WorkerStep::Drain => Outcome::Over,
        WorkerStep::Settle => settled(facts, entry, node),
        WorkerStep::Kubelet => match restarted(facts, entry, worker, node, wanted) {
            Outcome::Settles if !is_planned || !is_first(facts) => Outcome::Over,
            outcome => outcome,
        },
    }
}

/// How long a worker has been at its step.
fn age(facts: &Facts, entry: &ChangingWorker) -> Age {
    Age::new(Some(&entry.since), facts.now, facts.watched)
}

/// Whether others are to follow, and no worker has proved yet that it runs with everything.
fn is_first(facts: &Facts) -> bool {
    let is_changing = |worker: &&Worker| {
        let mut recorded = facts.recorded.machines.iter();
        recorded.any(|entry| entry.name == worker.name && entry.step != WorkerStep::Uncordon)
    };
    let others = facts.workers.iter().filter(|worker| !is_changing(worker));
    let others: Vec<&Worker> = others.collect();
    let has_all = |worker: &Worker| {
        let lacks_nothing = worker.change.is_none() && worker.obstacle.is_none();
        lacks_nothing && worker.node.is_some_and(|node| node.is_ready)
    };
    others.iter().any(|worker| worker.change.is_some()) && !others.iter().any(|one| has_all(one))
}

fn settled(facts: &Facts, entry: &ChangingWorker, node: WorkerNode) -> Outcome {
    let age = age(facts, entry);
    match node.is_ready {
        true if age.is_over(SETTLED) => Outcome::Over,
        true => Outcome::Waits(None, None),
        false if age.has_had(LONGEST) => Outcome::Failed(Failure::NodeNotReady),
        false => Outcome::Waits(Some(Failure::NodeNotReady.to_string()), None),
    }
}

/// `wanted` is what its kubelet does not have yet.
fn restarted(
    facts: &Facts,
    entry: &ChangingWorker,
    worker: &Worker,
    node: WorkerNode,
    wanted: Option<&KubeletChange>,
) -> Outcome {
    let name = format!("node pool {} since {}", facts.name, entry.since);
    let age = age(facts, entry);
    let waits = |text: &str| Outcome::Waits(Some(text.to_owned()), None);
    let last = match &worker.last {
        Err(why) if age.has_had(LONGEST) => return Outcome::Failed(Failure::Silent(why.clone())),
        Err(why) => return waits(why),
        Ok(last) => last.as_ref().filter(|last| last.name == name),
    };
    let Some(last) = last else {
        return begun(entry, name, wanted, age);
    };
    match (&last.step, &last.failed) {
        (Some(step), _) if age.has_had(LONGEST * 2) => {
            Outcome::Failed(Failure::Unfinished(step.clone()))
        }
        (Some(step), None) => waits(step),
        (Some(_), Some(why)) => waits(&format!("goes back to its old files: {why}")),
        (None, Some(why)) => Outcome::Failed(Failure::RolledBack(why.clone())),
        (None, None) if wanted.is_none() && node.is_ready => Outcome::Settles,
        (None, None) if age.has_had(LONGEST) => Outcome::Failed(match wanted {
            None => Failure::NodeNotReady,
            Some(_) => Failure::OtherKubelet,
        }),
        (None, None) => waits("its agent is done, and its Node has yet to say so"),
    }
}

/// Its agent does not have the files yet, or has refused them.
fn begun(
    entry: &ChangingWorker,
    name: String,
    wanted: Option<&KubeletChange>,
    age: Age,
) -> Outcome {
    let refused = entry.message.clone();
    match wanted {
        Some(kubelet) if !age.is_over(LATEST) => {
            let act = Act::Restart {
                machine: entry.name.clone(),
                name,
                kubelet: kubelet.clone(),
            };
            Outcome::Waits(refused, Some(act))
        }
        // If no operator was there to ask its agent, the worker is chosen again instead.
        Some(_) if age.has_had(LATEST) => refused
            .map(Failure::Refused)
            .map_or(Outcome::Over, Outcome::Failed),
        _ => Outcome::Over,
    }
}

/// What a worker that is being changed does or waits for, for people.
pub fn progress(entry: &ChangingWorker) -> String {
    let step = match entry.step {
        WorkerStep::Drain => "is being drained",
        WorkerStep::Kubelet => "is being changed",
        WorkerStep::Settle => "its Node has to stay Ready for a minute",
        WorkerStep::Uncordon => "takes pods again",
    };
    let message = entry.message.as_deref().unwrap_or(step);
    format!("{}: {message}", entry.name)
}
