//! The next step of a rollout.

use serde_json::json;

use super::act::{Act, Begun, Decision};
use super::class::{class, exceeds};
use super::facts::{Facts, Running, Serving};
use super::maintenance::Closed;
use super::questions::{
    recovered, short_hash, taken_back_before, unanswered, with_emergencies, with_risk,
};
use super::reimaged;
use super::step::PlanStep;
use super::window::{self, Outcome};
use crate::crd::{
    PlannedMachine, RolloutPhase, RolloutPlan, RolloutStatus, RolloutStep, RolloutStrategy,
};
use crate::domain::rfc3339;

/// The next step of a rollout. Total and deterministic.
pub fn next(facts: &Facts) -> Decision {
    let without_failure = recovered(facts);
    let facts = without_failure.as_ref().unwrap_or(facts);
    let mut next = decide(facts);
    let plan = next.record.as_mut().and_then(|record| record.plan.as_mut());
    if let Some(plan) = plan {
        // These are not part of the hash: a later version in the spec makes no new plan for machines that have one.
        let left = facts.upgrade.iter().flat_map(|upgrade| &upgrade.left);
        plan.releases = left.map(ToString::to_string).collect();
        plan.to = Some(facts.versions.1.clone());
    }
    next
}

fn decide(facts: &Facts) -> Decision {
    let (begun, act) = begun(facts);
    let act = act.or_else(|| window::left_over(facts));
    let taken_back = match begun {
        Begun::Waits(phase, step, text) => {
            let plan = facts.recorded.plan.clone();
            let plan = match phase {
                RolloutPhase::AwaitingApproval => plan.map(|plan| with_risk(facts, plan)),
                _ => plan,
            };
            let machine = facts.recorded.machine.as_deref();
            let machine = machine.map(|machine| (machine, step));
            let record = Some(record(facts, phase, plan, machine, Some(text)));
            return Decision { record, act };
        }
        Begun::TakenBack(why) => {
            let machine = facts.recorded.machine.as_deref();
            machine.map(|machine| (machine, why))
        }
        Begun::Over => None,
    };
    if facts.strategy == RolloutStrategy::OnBoot {
        return Decision { record: None, act };
    }
    let machines = facts.machines.iter();
    let due = machines.filter(|machine| machine.is_due(facts.strategy));
    let mut outdated: Vec<&Serving> = due.collect();
    // Kubelets come after all static pods, because none may be newer than an API server. The leader comes last, because writes
    // pause each time leadership moves.
    let is_in_place = facts.strategy == RolloutStrategy::InPlace;
    let has_new_pods = |machine: &Serving| window::kind(machine) == RolloutStep::Kubelet;
    // A machine that does not answer comes first. No other one may begin, and new files may repair it.
    outdated.sort_by_key(|machine| {
        let is_later = [machine.is_ready, has_new_pods(machine)];
        let is_later = is_in_place.then_some(is_later);
        let has_time = !machine.is_emergency && !facts.is_drained(machine);
        (is_later, has_time, machine.leads)
    });
    let Some(first) = outdated.first() else {
        let record = Some(up_to_date(facts));
        return Decision { record, act };
    };
    let plan = with_risk(facts, planned(facts, &outdated, taken_back));
    if let Some((phase, why)) = held(facts, &plan, &outdated) {
        let why = with_emergencies(&outdated, why);
        let record = Some(record(facts, phase, Some(plan), None, Some(why)));
        return Decision { record, act };
    }
    let (step, text, next) = match facts.strategy {
        RolloutStrategy::InPlace => window::step(facts, &plan, first),
        RolloutStrategy::OnBoot | RolloutStrategy::Reprovision => reimaged::release(first),
    };
    let machine = Some((first.name.as_str(), step));
    let record = record(
        facts,
        RolloutPhase::Rolling,
        Some(plan),
        machine,
        Some(text),
    );
    let recorded = &facts.recorded;
    let is_recorded = (&recorded.machine, recorded.step, &recorded.plan)
        == (&record.machine, record.step, &record.plan);
    Decision {
        act: act.or(next.filter(|_| is_recorded)),
        record: Some(record),
    }
}

/// Why the first machine of a plan is not begun.
fn held(
    facts: &Facts,
    plan: &RolloutPlan,
    outdated: &[&Serving],
) -> Option<(RolloutPhase, String)> {
    let question = unanswered(facts, plan);
    if let Some(question) = question.as_ref().filter(|_| plan.failure.is_some()) {
        return Some((RolloutPhase::Failed, question.clone()));
    }
    let (unfit, waits) = match facts.strategy {
        RolloutStrategy::InPlace => (window::obstacle(outdated), window::busy(facts)),
        RolloutStrategy::OnBoot | RolloutStrategy::Reprovision => {
            (None, reimaged::only_machine(facts))
        }
    };
    // Do not ask for approval of what cannot be done.
    if let Some(why) = unfit {
        return Some((RolloutPhase::Held, why));
    }
    let closed = outdated.first().and_then(|first| facts.closed_for(first));
    // An approval would skip the soak, so nobody is asked for one before its end.
    if let Some(question) = question.filter(|_| !closed.is_some_and(Closed::is_for_leader)) {
        return Some((RolloutPhase::AwaitingApproval, question));
    }
    if let Some(why) = facts.unsettled.clone().or(waits) {
        return Some((RolloutPhase::Held, why));
    }
    Some((RolloutPhase::AwaitingWindow, closed?.to_string()))
}

/// The state of the machine on record, and the next action for it.
fn begun(facts: &Facts) -> (Begun, Option<Act>) {
    let recorded = &facts.recorded;
    match (&recorded.machine, recorded.step) {
        (Some(name), Some(step)) if window::has_begun(step) => {
            let (outcome, act) = window::outcome(facts, name, step);
            let begun = match outcome {
                Outcome::Over => Begun::Over,
                Outcome::Failed(why) => Begun::TakenBack(Some(why.to_string())),
                Outcome::Waits(wait) => {
                    Begun::Waits(RolloutPhase::Rolling, step, wait.message(name))
                }
            };
            (begun, act)
        }
        // A machine that has only pulled images has not begun, and is chosen again.
        (None, _) | (_, None | Some(RolloutStep::Pull)) => (Begun::Over, None),
        (Some(name), Some(step)) => reimaged::begun(facts, name, step),
    }
}

/// The status if no machine is known to be outdated.
fn up_to_date(facts: &Facts) -> RolloutStatus {
    let mut machines = facts.machines.iter();
    let joining = machines.find(|machine| machine.running == Running::Nothing);
    let waits = facts.unsettled.clone();
    let waits = waits.or_else(|| joining.map(|machine| reimaged::joins(facts, machine)));
    if let Some(upgrade) = &facts.upgrade {
        let why = waits.or_else(|| {
            let held = upgrade.held.as_ref()?;
            // A kubelet that a person has to install is the usual reason, and says more.
            Some(window::to_install(facts).unwrap_or_else(|| held.message.clone()))
        });
        let phase = match why {
            Some(_) => RolloutPhase::Held,
            None => RolloutPhase::Rolling,
        };
        let why = why.unwrap_or_else(|| format!("machines get {}", upgrade.next));
        return record(
            facts,
            phase,
            Some(planned(facts, &[], None)),
            None,
            Some(why),
        );
    }
    match (waits, &facts.recorded.plan) {
        (None, _) => window::settled(facts),
        // Machines that cannot be seen now may still be outdated.
        (waits, Some(plan)) => {
            let plan = Some(left(facts, plan));
            record(facts, RolloutPhase::Held, plan, None, waits)
        }
        (_, None) => record(facts, RolloutPhase::Idle, None, None, None),
    }
}

/// The plan on record, if it covers all these machines; otherwise a new one.
fn planned(
    facts: &Facts,
    outdated: &[&Serving],
    taken_back: Option<(&str, Option<String>)>,
) -> RolloutPlan {
    let machine = |machine: &&Serving| PlannedMachine {
        name: machine.name.clone(),
        revision: machine.lasting.clone(),
        steps: match (facts.strategy, &machine.in_place) {
            (RolloutStrategy::InPlace, Ok(in_place)) => {
                [&in_place.steps[..], &in_place.kubelet].concat()
            }
            _ => Vec::new(),
        },
        edits: machine.edits().to_vec(),
    };
    let machines: Vec<PlannedMachine> = outdated.iter().map(machine).collect();
    let class = class(facts.strategy, &machines);
    let before = facts.recorded.plan.as_ref();
    // Machines that have part of the plan already have fewer steps, which makes no new plan.
    let covers = |plan: &&RolloutPlan| {
        let is_same = plan.strategy == Some(facts.strategy);
        let has_all = outdated.iter().all(|machine| machine.is_in(plan));
        // With the same files, a kubelet may be due to get another release than when the plan was approved.
        let is_more = exceeds(class, plan);
        is_same
            && has_all
            && !is_more
            && !lacks_steps(plan, &machines)
            && plan.machines.is_empty() == machines.is_empty()
    };
    if taken_back.is_none()
        && let Some(plan) = before.filter(covers)
    {
        return left(facts, plan);
    }
    let taken_back = taken_back.or_else(|| taken_back_before(facts, outdated));
    let taken_back = taken_back.filter(|(name, failure)| {
        // The change may be what has cost the machine its place.
        let is_replaced = failure.is_some() && facts.machines.iter().all(|one| one.name != *name);
        is_replaced || machines.iter().any(|one| one.name == *name)
    });
    let (taken_back, failure) = taken_back.unzip();
    // The previous plan's approval must not count for this one, so the hash has to differ.
    let after = taken_back.and(before).map(|plan| &plan.hash);
    // Nor must an approval that came back with a backup of the seed, if all machines ran that plan already.
    let settled = facts.recorded.settled_generation;
    // Nor must that of an earlier plan for the same files, if machines are reimaged again for new certificates.
    let is_imaged = facts.strategy == RolloutStrategy::Reprovision;
    let configs = outdated.iter().filter(|_| is_imaged);
    let configs: String = configs.map(|machine| machine.wanted.as_str()).collect();
    let content = json!([facts.strategy, machines, taken_back, after, settled]);
    let (from, to) = facts.versions.clone();
    RolloutPlan {
        hash: short_hash(&format!("{content}{configs}")),
        class,
        strategy: Some(facts.strategy),
        from,
        to: Some(to),
        releases: Vec::new(),
        taken_back: taken_back.map(str::to_owned),
        failure: failure.flatten(),
        without_spare: None,
        machines,
    }
}

/// Whether a machine that restarts has no steps in the plan, as a spare has if it was planned before its agent knew its new files.
fn lacks_steps(plan: &RolloutPlan, due: &[PlannedMachine]) -> bool {
    let mut without_steps = plan.machines.iter().filter(|one| one.steps.is_empty());
    without_steps.any(|planned| {
        due.iter()
            .any(|one| one.name == planned.name && !one.steps.is_empty())
    })
}

/// The plan without machines that were already reimaged for it, which is not approved twice, and without past reboots.
fn left(facts: &Facts, plan: &RolloutPlan) -> RolloutPlan {
    let mut plan = plan.clone();
    if plan.strategy == Some(RolloutStrategy::Reprovision) {
        let is_left = |one: &Serving| one.is_outdated() || one.running == Running::Nothing;
        plan.machines.retain(|planned| {
            let mut machines = facts.machines.iter();
            machines.any(|one| one.name == planned.name && is_left(one))
        });
    }
    // No revision tells whether a machine has rebooted, so the plan does.
    let reboots = |steps: &[String]| PlanStep::read(steps).any(|step| step == PlanStep::Reboot);
    for planned in plan.machines.iter_mut().filter(|one| reboots(&one.steps)) {
        let machine = facts.machines.iter().find(|one| one.name == planned.name);
        let found = machine.and_then(|machine| machine.in_place.as_ref().ok());
        if found.is_some_and(|found| !reboots(&found.kubelet)) {
            planned
                .steps
                .retain(|step| *step != PlanStep::Reboot.to_string());
        }
    }
    plan
}

fn record(
    facts: &Facts,
    phase: RolloutPhase,
    plan: Option<RolloutPlan>,
    machine: Option<(&str, RolloutStep)>,
    message: Option<String>,
) -> RolloutStatus {
    let recorded = &facts.recorded;
    let (machine, step) = machine
        .map(|(machine, step)| (machine.to_owned(), step))
        .unzip();
    let is_same = recorded.machine == machine && recorded.step == step;
    let since = recorded.since.clone().filter(|_| is_same);
    RolloutStatus {
        phase,
        plan,
        since: machine
            .is_some()
            .then(|| since.unwrap_or_else(|| rfc3339(facts.now))),
        machine,
        step,
        message,
        settled_generation: recorded.settled_generation,
    }
}
