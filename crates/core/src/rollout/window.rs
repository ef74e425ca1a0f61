//! The steps of a machine whose static pods or kubelet restart with new files. Its agent restarts them, in a window that the
//! EtcdCluster opens.
//!
//! Only the machine and the time when it began are on record. The request for the window, the EtcdCluster and the agent tell
//! how far it is; all of them use the same name for the change. A Node is drained before the request, because that may take
//! longer than a window is open.

use super::act::Act;
use super::age::{Age, LATEST, LONGEST};
use super::class::{class_of, exceeds};
use super::drain::drained_since;
use super::facts::{Facts, InPlace, Kind, Running, Serving};
use super::questions::unanswered;
use super::wait::{Failure, Wait};
use crate::crd::{RolloutPhase, RolloutPlan, RolloutStatus, RolloutStep, RolloutStrategy};
use crate::domain::KubeVersion;
use crate::machine::RestartProgress;
use crate::objects::{marks, names};
use crate::workload::drain_rules::{DRAIN_TIMEOUT, Phase, phase};

/// The state of a machine on which something restarts.
pub(super) enum Outcome {
    /// It is finished, or was not begun.
    Over,
    /// What it waits for.
    Waits(Wait),
    /// Why it has not taken its change.
    Failed(Failure),
}

/// Whether a machine at this step was begun, and changes while it runs.
pub(super) fn has_begun(step: RolloutStep) -> bool {
    matches!(
        step,
        RolloutStep::Drain | RolloutStep::Restart | RolloutStep::Kubelet
    )
}

/// What restarts next on a machine. Kubelets follow once the static pods of all machines are new.
pub(super) fn kind(machine: &Serving) -> RolloutStep {
    let has_new_pods =
        |in_place: &InPlace| in_place.steps.is_empty() && !in_place.kubelet.is_empty();
    match machine.in_place.as_ref().is_ok_and(has_new_pods) {
        true => RolloutStep::Kubelet,
        false => RolloutStep::Restart,
    }
}

/// The name of the change on record. Each attempt has another name, and so has the kubelet's change.
fn change(recorded: &RolloutStatus) -> String {
    let plan = recorded.plan.as_ref().map(|plan| plan.hash.as_str());
    let window = marks::RolloutWindow {
        plan: plan.unwrap_or_default(),
        is_for_kubelet: recorded.step == Some(RolloutStep::Kubelet),
        since: recorded.since.as_deref().unwrap_or_default(),
    };
    window.to_string()
}

/// How long the machine has been on record.
fn age(facts: &Facts) -> Age {
    let since = facts.recorded.since.as_deref();
    Age::new(since, facts.now, facts.watched)
}

/// The state of the machine on record, and the next action for it. `kind` is what restarts there.
pub(super) fn outcome(facts: &Facts, name: &str, kind: RolloutStep) -> (Outcome, Option<Act>) {
    if kind == RolloutStep::Drain {
        return drained(facts, name);
    }
    let machine = facts.machines.iter().find(|machine| machine.name == name);
    if let Some(why) = machine.and_then(|machine| awaited(facts, machine, kind)) {
        return (Outcome::Waits(Wait::Silent(why.to_owned())), None);
    }
    let change = change(&facts.recorded);
    let is_asked = facts.windows.get(name) == Some(&change);
    let outcome = match machine.map(|machine| (machine, &machine.in_place)) {
        None => Outcome::Over,
        // Without a request for a window, nothing was begun.
        Some((_, Err(_))) if !is_asked => Outcome::Over,
        Some((_, Err(why))) if age(facts).has_had(LONGEST) => {
            Outcome::Failed(Failure::Silent(why.clone()))
        }
        Some((_, Err(why))) => Outcome::Waits(Wait::Silent(why.clone())),
        Some((machine, Ok(in_place))) => {
            let last = in_place.last.as_ref().filter(|last| last.name == change);
            match last {
                Some(last) => given(facts, machine, in_place, last, kind),
                None if !is_asked || !may_begin(facts, machine, in_place, kind) => Outcome::Over,
                None if !age(facts).is_over(LATEST) => return begin(facts, machine, change),
                None => refusal(facts, name).map_or(Outcome::Over, Outcome::Failed),
            }
        }
    };
    let machine = name.to_owned();
    let act = match outcome {
        // The request was withdrawn, but no other machine may restart now.
        Outcome::Waits(_) => (!is_asked).then_some(Act::AskForWindow { machine, change }),
        Outcome::Over | Outcome::Failed(_) => is_asked.then_some(Act::CloseWindow { machine }),
    };
    (outcome, act)
}

/// The state of a machine whose Node is cordoned or drained before its kubelet restarts. The drain itself says when it
/// is over, because a budget may be final. It goes on if an agent or API server is silent, but not for ever.
fn drained(facts: &Facts, name: &str) -> (Outcome, Option<Act>) {
    let since = drained_since(facts.recorded.since.as_deref(), facts.now, facts.watched);
    let is_late = phase(since, DRAIN_TIMEOUT, facts.now) == Phase::Over;
    let machine = facts.machines.iter().find(|machine| machine.name == name);
    let machine = machine.filter(|machine| {
        facts.strategy == RolloutStrategy::InPlace
            && is_planned(facts, machine)
            && !(is_late && unknown(machine).is_some())
    });
    let Some(machine) = machine else {
        return (Outcome::Over, None);
    };
    if let Some(why) = unknown(machine) {
        return (Outcome::Waits(Wait::Silent(why.to_owned())), None);
    }
    let mut others = facts.machines.iter().filter(|other| other.name != name);
    // Another machine has failed meanwhile, and may have run the replicas of these pods. Everything waits until it is back.
    let has_failed = facts.unsettled.is_some() && others.any(|other| !other.is_ready);
    let Some(how) = machine.drain().filter(|_| !has_failed) else {
        return (Outcome::Over, None);
    };
    let drain = Act::Drain {
        machine: name.to_owned(),
        how,
        since,
    };
    // An unneeded open window holds up changes of etcd's members, so it is closed first.
    let act = left_over(facts).unwrap_or(drain);
    (Outcome::Waits(Wait::Drain(how)), Some(act))
}

/// Why nobody knows what the kubelet of a machine lacks. `None`: its agent and its Node say that.
fn unknown(machine: &Serving) -> Option<&str> {
    match &machine.in_place {
        Err(why) => Some(why.as_str()),
        Ok(_) if machine.running == Running::Nothing => Some("no API server shows its Node"),
        Ok(_) => None,
    }
}

/// As [`unknown`], for a control-plane machine whose kubelet is on record. If it were given up for a moment of silence,
/// its pods would come back, and a kubelet that has just restarted would restart again.
fn awaited<'a>(facts: &Facts, machine: &'a Serving, kind: RolloutStep) -> Option<&'a str> {
    let is_awaited = (facts.kind, kind) == (Kind::ControlPlane, RolloutStep::Kubelet)
        && facts.strategy == RolloutStrategy::InPlace
        && at_work(machine).is_none()
        && is_planned(facts, machine)
        && !age(facts).is_over(LONGEST);
    unknown(machine).filter(|_| is_awaited)
}

/// Whether a machine may still begin its change: it still needs it, its maintenance window is open, and a person has approved
/// the plan if that has become necessary.
fn may_begin(facts: &Facts, machine: &Serving, in_place: &InPlace, kind: RolloutStep) -> bool {
    let (plan, left) = (facts.recorded.plan.as_ref(), in_place.left(kind));
    // Another release of the kubelet may be due by now, before which its Node is drained.
    let is_agreed = plan.is_some_and(|plan| {
        unanswered(facts, plan).is_none() && !exceeds(class_of(left.iter()), plan)
    });
    facts.strategy == RolloutStrategy::InPlace
        && facts.closed_for(machine).is_none()
        && is_planned(facts, machine)
        && is_agreed
        && !left.is_empty()
        // A machine that is no longer ready gets its static pods first. Its kubelet would come without them.
        && self::kind(machine) == kind
        && in_place.obstacle.is_none()
}

/// The state of a machine whose agent was given its change. `last` is the agent's progress.
fn given(
    facts: &Facts,
    machine: &Serving,
    in_place: &InPlace,
    last: &RestartProgress,
    kind: RolloutStep,
) -> Outcome {
    let is_done = in_place.left(kind).is_empty();
    let is_late = age(facts).has_had(LONGEST);
    // Even a window that was opened at the last moment has ended. The agent may go on, for example once its disk has room.
    let has_window_ended = age(facts).has_had(LONGEST * 2);
    match (last.step.clone(), last.failed.clone()) {
        (Some(step), None) if has_window_ended => Outcome::Failed(Failure::WindowEnded(step)),
        (Some(_), Some(why)) if has_window_ended => {
            Outcome::Failed(Failure::RollbackUnfinished(why))
        }
        (Some(step), None) => Outcome::Waits(Wait::Step(step)),
        (Some(_), Some(why)) => Outcome::Waits(Wait::Rollback(why)),
        (None, Some(why)) if is_planned(facts, machine) => {
            Outcome::Failed(Failure::RolledBack(why))
        }
        // The spec has changed meanwhile, which may be the fix.
        (None, Some(_)) => Outcome::Over,
        (None, None) if is_done || !is_planned(facts, machine) => match machine.is_ready {
            true => Outcome::Over,
            false if is_late => Outcome::Failed(Failure::Unreachable(facts.kind)),
            false => Outcome::Waits(Wait::Ready),
        },
        (None, None) if kind == RolloutStep::Restart => Outcome::Failed(Failure::Edited),
        // Its Node does not say so yet.
        (None, None) if is_late => Outcome::Failed(Failure::OtherKubelet),
        (None, None) => Outcome::Waits(Wait::Ready),
    }
}

/// Why the agent of a machine has refused its change until now, for example because its disk is full. `Decision::note_refusal`
/// records this. `None`: it has not refused, or will be asked again.
fn refusal(facts: &Facts, name: &str) -> Option<Failure> {
    let why = Wait::refusal(facts.recorded.message.as_ref()?, name)?;
    let is_final = age(facts).has_had(LATEST);
    is_final.then(|| Failure::Refused(why.to_owned()))
}

/// Closes a window that no record knows any more, because the status was lost or comes from a backup. The window stays open
/// while its agent is at work.
pub(super) fn left_over(facts: &Facts) -> Option<Act> {
    let recorded = &facts.recorded;
    let is_known = |machine: &String, window: &String| {
        let is_on_record = recorded.machine.as_ref() == Some(machine);
        is_on_record && recorded.restarts() && *window == change(recorded)
    };
    let mut windows = facts.windows.iter();
    let (machine, _) = windows.find(|(machine, window)| {
        let mut machines = facts.machines.iter();
        let is_at_work = machines.any(|one| one.name == **machine && at_work(one).is_some());
        marks::is_of_rollout(window) && !is_known(machine, window) && !is_at_work
    })?;
    let machine = machine.clone();
    Some(Act::CloseWindow { machine })
}

/// Names the machine whose agent is restarting something, for whatever change, or that somebody restarts by hand. No other machine
/// may begin.
pub(super) fn busy(facts: &Facts) -> Option<String> {
    facts.machines.iter().find_map(|machine| {
        let name = &machine.name;
        if let Some(step) = at_work(machine) {
            return Some(format!("{name} has yet to finish: {step}"));
        }
        // An EtcdCluster on these machines waits for that as well, but etcd may be elsewhere.
        let window = facts.windows.get(name)?;
        (!marks::is_of_rollout(window)).then(|| {
            format!(
                "Secret {} has the annotation {}: remove it once the machine has restarted",
                facts.secret(name),
                names::ANNOTATION_WINDOW_REQUESTED
            )
        })
    })
}

fn at_work(machine: &Serving) -> Option<&String> {
    let last = machine.in_place.as_ref().ok()?.last.as_ref();
    last.and_then(|last| last.step.as_ref())
}

/// Whether the plan on record still has what the machine needs.
fn is_planned(facts: &Facts, machine: &Serving) -> bool {
    let plan = facts.recorded.plan.as_ref();
    plan.is_some_and(|plan| machine.is_in(plan))
}

/// A window is requested, and the agent does not have the files yet.
fn begin(facts: &Facts, machine: &Serving, change: String) -> (Outcome, Option<Act>) {
    let (name, leads) = (&machine.name, machine.leads);
    let open = facts.open_window.as_ref();
    if open.is_none_or(|(of, what)| (of, what) != (name, &change)) {
        let wait = Wait::Window(facts.namespace.clone(), facts.name.clone());
        return (Outcome::Waits(wait), None);
    }
    let is_at_rest = |other: &Serving| other.is_ready && at_work(other).is_none();
    let mut others = facts.machines.iter().filter(|other| other.name != *name);
    let machine = name.clone();
    // The window is given back if another machine has failed, because its member cannot be replaced while a window is open; if
    // another agent goes on with an earlier change; or if this machine has become the leader.
    if others.any(|other| !is_at_rest(other)) || (leads && facts.machines.len() > 1) {
        return (Outcome::Over, Some(Act::CloseWindow { machine }));
    }
    let act = Act::Restart { machine, change };
    (Outcome::Waits(Wait::Files), Some(act))
}

/// Why the plan cannot be carried out in place. No machine begins unless all of them can be changed, except for one that does not
/// answer: the others may wait for it themselves, because they get certificates and other new files only once it does.
#[doc(hidden)]
pub fn obstacle(outdated: &[&Serving]) -> Option<String> {
    let silent = outdated.first().filter(|first| !first.is_ready);
    outdated.iter().find_map(|machine| {
        let is_later = silent.is_some_and(|first| first.name != machine.name);
        let why = match &machine.in_place {
            Ok(in_place) if is_later || in_place.obstacle.is_none() => return None,
            // Its guard has put etcd's manifest aside, which looks like somebody's edit.
            Ok(_) if !machine.has_booted => "waiting for it to join".to_owned(),
            Ok(in_place) => in_place.obstacle.clone()?,
            Err(why) => why.clone(),
        };
        Some(format!("{}: {why}", machine.name))
    })
}

/// Which kubelet people have yet to install, and where; `None`: none is missing.
pub fn to_install(facts: &Facts) -> Option<String> {
    let is_in_place = facts.strategy == RolloutStrategy::InPlace;
    let awaited = facts.machines.iter().filter(|_| is_in_place);
    let awaited = awaited.filter_map(|machine| {
        let version = machine.in_place.as_ref().ok()?.awaited_kubelet?;
        Some((version, machine.name.as_str()))
    });
    // All of them wait for the release that machines get now.
    let (versions, machines): (Vec<KubeVersion>, Vec<&str>) = awaited.unzip();
    let version = versions.first()?;
    let machines = machines.join(", ");
    Some(format!(
        "install kubelet {version} on {machines}; one after another restarts with it then"
    ))
}

/// The status once every machine has all that Seedbed brings it. Kubelets that people install may be missing.
pub(super) fn settled(facts: &Facts) -> RolloutStatus {
    let message = to_install(facts);
    RolloutStatus {
        phase: match message {
            Some(_) => RolloutPhase::Held,
            None => RolloutPhase::Idle,
        },
        message,
        settled_generation: facts.generation,
        ..RolloutStatus::default()
    }
}

/// The next step of this machine, with its message, and the action to take once the step is on record.
pub(super) fn step(
    facts: &Facts,
    plan: &RolloutPlan,
    machine: &Serving,
) -> (RolloutStep, String, Option<Act>) {
    let (recorded, name, kind) = (&facts.recorded, &machine.name, kind(machine));
    let is_on_record =
        (recorded.machine.as_ref(), recorded.plan.as_ref()) == (Some(name), Some(plan));
    let waits = facts.unprepared.clone();
    let restart = |act| (kind, Wait::Request.message(name), act);
    match (recorded.step.filter(|_| is_on_record), machine.drain()) {
        (Some(RolloutStep::Pull), Some(how)) if waits.is_none() => {
            (RolloutStep::Drain, Wait::Drain(how).message(name), None)
        }
        (Some(RolloutStep::Pull | RolloutStep::Drain), _) if waits.is_none() => restart(None),
        (Some(step), _) if step == kind && !age(facts).is_over(LATEST) => {
            restart(Some(Act::AskForWindow {
                machine: name.clone(),
                change: change(recorded),
            }))
        }
        _ => {
            let text = waits.unwrap_or_else(|| format!("{name} is next"));
            (RolloutStep::Pull, text, None)
        }
    }
}
