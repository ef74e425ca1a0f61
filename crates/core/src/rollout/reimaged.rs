//! The steps of a machine that is reimaged.
//!
//! If it has an etcd member, another machine takes its place first, or a person agrees to do without. If etcd is
//! elsewhere, it holds no state: it leaves while all others serve, and comes back once it is reimaged.

use super::act::{Act, Begun};
use super::facts::{Facts, Running, Serving};
use super::questions::{unanswered, with_risk};
use crate::crd::{RolloutPhase, RolloutStep};
use crate::objects::names;

/// The first step of a machine that is reimaged.
pub(super) fn release(machine: &Serving) -> (RolloutStep, String, Option<Act>) {
    let name = &machine.name;
    let act = Act::Release {
        machine: name.clone(),
        why: "it runs an older machine config".to_owned(),
    };
    let text = format!("the release of {name} is being requested");
    (RolloutStep::Release, text, Some(act))
}

/// The state of a machine that is being reimaged, and the next action for it.
pub(super) fn begun(facts: &Facts, name: &str, step: RolloutStep) -> (Begun, Option<Act>) {
    let replace = |text| Begun::Waits(RolloutPhase::Rolling, RolloutStep::Replace, text);
    let machine = facts.machines.iter().find(|machine| machine.name == name);
    let begun = match (machine, facts.requested.contains(name)) {
        (Some(machine), true) if facts.is_etcd_elsewhere => {
            return without_member(facts, machine, step);
        }
        // Its release is not requested yet, so the machine is chosen again.
        (_, false) if step == RolloutStep::Release => Begun::Over,
        (Some(_), true) => with_member(facts, name, step),
        (None, true) => replace(to_erase(facts, name)),
        (Some(machine), false) if machine.running == Running::Nothing => {
            replace(joins(facts, machine))
        }
        (Some(machine), false) if machine.is_outdated() => Begun::TakenBack(None),
        (Some(_), false) => Begun::Over,
        // It is a spare now, unless its place is still empty.
        (None, false) => facts.unsettled.clone().map_or(Begun::Over, replace),
    };
    (begun, None)
}

/// Its release is requested, and its etcd member has yet to go. It goes without a replacement only after approval, or if etcd
/// survives another loss meanwhile.
fn with_member(facts: &Facts, name: &str, step: RolloutStep) -> Begun {
    let (rolling, replace) = (RolloutPhase::Rolling, RolloutStep::Replace);
    let explain = format!("seedbed explain {} -n {}", facts.name, facts.namespace);
    let give_up = || {
        let text = format!("the etcd member of {name} is being removed; see {explain}");
        Begun::Waits(rolling, RolloutStep::GiveUp, text)
    };
    if step == RolloutStep::GiveUp {
        return give_up();
    }
    let is_replaced = facts.free_spares > 0 || facts.machines.len() > facts.replicas;
    if !is_replaced {
        if let Some(why) = only_machine(facts) {
            return Begun::Waits(rolling, replace, why);
        }
        if let Some(plan) = &facts.recorded.plan {
            return match unanswered(facts, &with_risk(facts, plan.clone())) {
                Some(question) => Begun::Waits(RolloutPhase::AwaitingApproval, replace, question),
                None => give_up(),
            };
        }
    }
    let mut others = facts.machines.iter().filter(|other| other.name != name);
    let text = match others.find(|other| !other.has_booted) {
        Some(other) => format!("{}: it takes the place of {name}", joins(facts, other)),
        None => {
            format!("the etcd member of {name} is being replaced; see {explain}")
        }
    };
    Begun::Waits(rolling, replace, text)
}

/// Its release is requested, and it has no etcd member. It leaves while all others serve.
fn without_member(facts: &Facts, machine: &Serving, step: RolloutStep) -> (Begun, Option<Act>) {
    let name = &machine.name;
    let waits = |phase, text| (Begun::Waits(phase, RolloutStep::Replace, text), None);
    if machine.wanted.is_empty() && machine.running == Running::Nothing {
        return waits(RolloutPhase::Rolling, to_erase(facts, name));
    }
    let mut others = facts.machines.iter().filter(|other| other.name != *name);
    if let Some(other) = others.find(|other| !other.is_ready) {
        let text = format!("{name} stays until {} serves again", other.name);
        return waits(RolloutPhase::Rolling, text);
    }
    // There may be fewer machines than when the plan began.
    let plan = facts.recorded.plan.as_ref();
    let plan = plan.filter(|_| facts.machines.len() == 1);
    if let Some(question) = plan.and_then(|plan| unanswered(facts, plan)) {
        return waits(RolloutPhase::AwaitingApproval, question);
    }
    let act = Act::TakeOut {
        machine: name.clone(),
    };
    let act = (step == RolloutStep::Replace).then_some(act);
    let text = format!("the Node of {name} is being drained and deleted");
    let begun = Begun::Waits(RolloutPhase::Rolling, RolloutStep::Replace, text);
    (begun, act)
}

/// What to do with a machine that is released.
fn to_erase(facts: &Facts, machine: &str) -> String {
    format!(
        "erase {machine} once Secret {} has the annotation {}; remove {} from it when the machine can boot again",
        facts.secret(machine),
        names::ANNOTATION_RELEASED,
        names::ANNOTATION_RELEASE_REQUESTED
    )
}

/// What a machine without a Node waits for.
pub(super) fn joins(facts: &Facts, machine: &Serving) -> String {
    let name = &machine.name;
    if machine.has_booted {
        format!("{name} has yet to register its Node")
    } else {
        format!("boot {name} from Secret {}", facts.secret(name))
    }
}

/// Why the only machine cannot be released: its etcd member is the last one.
#[doc(hidden)]
pub fn only_machine(facts: &Facts) -> Option<String> {
    let [only] = &facts.machines[..] else {
        return None;
    };
    (facts.free_spares == 0 && !facts.is_etcd_elsewhere).then(|| {
        format!(
            "{} is the only machine: add one to spec.machines",
            only.name
        )
    })
}
