//! The text of `seedbed plan` about an object with machines. Pure.

use std::fmt;

use seedbed_core::conditions::{UP_TO_DATE, is_true};
use seedbed_core::crd::{
    ControlPlane, EtcdCluster, MachineStatus, NOT_OBSERVED, RolloutPhase, RolloutPlan,
    RolloutStatus, RolloutStep, RolloutStrategy,
};
use seedbed_core::versions::etcd_minor;
use seedbed_diagnosis::Outcome;
use seedbed_diagnosis::Title;
use seedbed_diagnosis::view::is_outdated;
use serde::Serialize;
use serde_json::{Value, json};

use super::noticed::{Served, noticed};

/// The headline if only a boot changes machines.
pub(super) const ON_BOOT: &str = "machines change when they boot from their Secrets again";

/// What a person has to know before an upgrade to a later minor release begins.
pub(crate) const NO_WAY_BACK: &str = "no way back: for etcd, once a member runs its next minor release; for Kubernetes, once \
                                      all machines run the next one";

const UNSEEN: &str = "not reconciled yet";
const CURRENT: &str = "up to date";

/// An object with machines, as it is shown.
pub struct View {
    pub(crate) title: Title,
    /// `None` if it was not reconciled yet.
    pub(super) status: Option<Status>,
}

/// What is shown about the machines of any kind of object.
pub(super) struct Status {
    /// `None` without a rollout.
    pub(super) phase: Option<RolloutPhase>,
    /// What happens now.
    pub(super) headline: String,
    /// What is left of an upgrade to a later minor version.
    pub(super) releases: Vec<String>,
    /// Each machine by its name, with what it runs and what it gets. `None`: it is up to date.
    pub(super) machines: Vec<(String, Option<String>)>,
    /// What clients notice, as [`noticed`] has it.
    pub(super) noticed: String,
    /// What the rollout waits for, and what to do about it.
    pub(super) messages: Vec<String>,
    /// Whether all machines run what is published for them.
    pub(super) is_up_to_date: bool,
    /// What an approval names. `None` without a plan.
    pub(super) hash: Option<String>,
    /// `None` without a plan that is carried out.
    pub(super) progress: Option<Progress>,
}

/// How far a rollout is, in machines. An upgrade through several minor releases counts each anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Progress {
    pub updated: usize,
    pub updating: usize,
    pub total: usize,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} machines updated", self.updated, self.total)
    }
}

/// A rollout that has a plan, for overviews.
#[derive(Serialize)]
pub struct Rollout {
    pub phase: RolloutPhase,
    /// What happens now.
    pub state: String,
    pub progress: Progress,
    /// Those that are not up to date, with what they get.
    #[serde(skip)]
    pub machines: Vec<(String, String)>,
    pub messages: Vec<String>,
}

impl View {
    pub fn rollout(&self) -> Option<Rollout> {
        let status = self.status.as_ref()?;
        let machines = status.machines.iter().cloned();
        Some(Rollout {
            phase: status.phase?,
            progress: status.progress?,
            state: status.headline.clone(),
            machines: machines
                .filter_map(|(name, state)| Some((name, state?)))
                .collect(),
            messages: status.messages.clone(),
        })
    }

    /// Whether something restarts on a machine. Only that has a class, and so anything that clients notice.
    pub(crate) fn restarts(&self) -> bool {
        self.status
            .as_ref()
            .is_some_and(|status| !status.noticed.is_empty())
    }

    /// A line with a bar; empty without a rollout.
    pub fn progress_line(&self) -> String {
        const WIDTH: usize = 24;
        let Some(Rollout { progress, .. }) = self.rollout() else {
            return String::new();
        };
        let cells = |machines: usize| (machines * WIDTH / progress.total.max(1)).min(WIDTH);
        let (done, begun) = (progress.updated, progress.updated + progress.updating);
        let bar = "#".repeat(cells(done)) + &">".repeat(cells(begun) - cells(done));
        format!("[{bar:.<WIDTH$}] {}: {progress}\n", self.title)
    }

    /// The same as [`text`], for programs.
    pub(crate) fn data(&self) -> Value {
        let Some(status) = &self.status else {
            return self
                .title
                .with(json!({"exitCode": exit_code(self), "state": UNSEEN}));
        };
        let machine = |(name, state): &(String, Option<String>)| json!({"name": name, "state": state.as_deref().unwrap_or(CURRENT)});
        self.title.with(json!({
            "exitCode": exit_code(self),
            "phase": status.phase,
            "state": status.headline,
            "hash": status.hash,
            "progress": status.progress,
            "releases": status.releases,
            "machines": status.machines.iter().map(machine).collect::<Value>(),
            "clientImpact": status.noticed.trim_end(),
            "messages": status.messages,
        }))
    }
}

/// Machines of a ControlPlane, or of an EtcdCluster on machines of its own.
pub(super) struct Machines<'a> {
    pub(super) served: Served<'a>,
    pub(super) machines: &'a [MachineStatus],
    pub(super) rollout: Option<&'a RolloutStatus>,
}

impl From<&ControlPlane> for View {
    fn from(object: &ControlPlane) -> Self {
        let status = object.status.as_ref();
        let status = status.filter(|status| status.observed_generation != Some(NOT_OBSERVED));
        let status = status.map(|status| {
            let machines = Machines {
                served: Served::ControlPlane(&object.spec),
                machines: &status.machines,
                rollout: status.rollout.as_ref(),
            };
            let (seen, conditions) = (status.observed_generation, &status.conditions);
            let told = machines.told(is_true(conditions, UP_TO_DATE));
            told.with_leaving(&status.out_of_service, status.turn.as_ref())
                .of_this_spec(&object.metadata, seen, conditions)
        });
        Self {
            title: Title::of(object),
            status,
        }
    }
}

impl From<&EtcdCluster> for View {
    fn from(object: &EtcdCluster) -> Self {
        let status = object.status.as_ref();
        let status = status.filter(|status| status.observed_generation != Some(NOT_OBSERVED));
        let status = status.map(|status| {
            let machines = Machines {
                served: Served::EtcdCluster(&object.spec),
                machines: match object.spec.reports_revisions() {
                    true => &status.machines,
                    false => &[],
                },
                rollout: status.rollout.as_ref(),
            };
            let (seen, conditions) = (status.observed_generation, &status.conditions);
            let told = machines.told(is_true(conditions, UP_TO_DATE));
            told.of_this_spec(&object.metadata, seen, conditions)
        });
        Self {
            title: Title::of(object),
            status,
        }
    }
}

/// 0: up to date; 1: in progress, or waiting for a window, an approval or a boot; 2: held, or a
/// machine has not taken its change.
pub fn exit_code(view: &View) -> u8 {
    outcome(view).exit_code()
}

pub fn outcome(view: &View) -> Outcome {
    let status = view.status.as_ref();
    let is_up_to_date = status.is_some_and(|status| status.is_up_to_date);
    Outcome::of_plan(status.and_then(|status| status.phase), is_up_to_date)
}

/// The whole text.
pub fn text(view: &View) -> String {
    let head = &view.title;
    let Some(status) = &view.status else {
        return format!("{head}: {UNSEEN}\n");
    };
    let mut text = format!("{head}: {}\n", status.headline);
    if !status.releases.is_empty() {
        text += &format!("  all machines get {}\n", status.releases.join(", then "));
        text += &format!("  {NO_WAY_BACK}\n");
    }
    let width = status.machines.iter().map(|(name, _)| name.len()).max();
    let width = width.unwrap_or_default();
    for (name, state) in &status.machines {
        let state = state.as_deref().unwrap_or(CURRENT);
        text += &format!("  {name:width$}  {state}\n");
    }
    text += &status.noticed;
    for message in &status.messages {
        text += &format!("{message}\n");
    }
    text
}

/// What a rollout does now.
pub(super) fn phase_in_words(phase: RolloutPhase, is_in_place: bool) -> &'static str {
    match phase {
        RolloutPhase::Idle => "up to date",
        RolloutPhase::AwaitingApproval => "waiting for approval",
        RolloutPhase::AwaitingWindow => "the next machine waits for a maintenance window",
        RolloutPhase::Rolling if is_in_place => "updating machines in place",
        RolloutPhase::Rolling => "reimaging machines one at a time",
        RolloutPhase::Held => "held",
        RolloutPhase::Failed => "the update failed on a machine, and the rollout has stopped",
    }
}

impl Machines<'_> {
    pub(super) fn told(&self, is_up_to_date: bool) -> Status {
        let rollout = self.rollout;
        let plan = rollout.and_then(|rollout| rollout.plan.as_ref());
        let message = rollout.and_then(|rollout| rollout.message.clone());
        let planned = plan.into_iter().flat_map(|plan| &plan.machines);
        let steps = planned.flat_map(|planned| &planned.steps);
        let machines = self.machines.iter();
        Status {
            phase: rollout.map(|rollout| rollout.phase),
            headline: rollout.map_or_else(|| ON_BOOT.to_owned(), headline),
            releases: plan.map_or_else(Vec::new, |plan| self.releases(plan)),
            machines: machines
                .map(|machine| (machine.name.clone(), state(machine, self)))
                .collect(),
            noticed: noticed(self.served, plan.and_then(|plan| plan.class), steps),
            messages: message.into_iter().collect(),
            is_up_to_date,
            hash: plan.map(|plan| plan.hash.clone()),
            progress: plan.map(|_| self.progress()),
        }
    }

    fn progress(&self) -> Progress {
        let serving = self.machines.iter().filter(|one| one.spare != Some(true));
        let updated = serving.clone().filter(|one| state(one, self).is_none());
        let changing = self.rollout.and_then(|rollout| rollout.machine.as_ref());
        let updating = serving.clone().filter(|one| Some(&one.name) == changing);
        Progress {
            updated: updated.count(),
            updating: updating.count(),
            total: serving.count(),
        }
    }

    /// The later minor releases that machines get, from which there is no way back.
    fn releases(&self, plan: &RolloutPlan) -> Vec<String> {
        let minor = |version: &Option<String>| etcd_minor(version.as_deref()?);
        let minors = minor(&plan.from).zip(minor(&plan.to));
        match self.served {
            Served::EtcdCluster(_) if minors.is_some_and(|(from, to)| from < to) => {
                plan.to.iter().cloned().collect()
            }
            _ => plan.releases.clone(),
        }
    }
}

fn headline(rollout: &RolloutStatus) -> String {
    let plan = rollout.plan.as_ref();
    let is_in_place = plan.is_some_and(|plan| plan.strategy == Some(RolloutStrategy::InPlace));
    let phase = phase_in_words(rollout.phase, is_in_place);
    let from = plan.and_then(|plan| plan.from.as_ref());
    with_versions(phase, from, plan.and_then(|plan| plan.to.as_ref()))
}

/// What happens now, and how the version changes, if it does.
pub(super) fn with_versions(phase: &str, from: Option<&String>, to: Option<&String>) -> String {
    match from.zip(to).filter(|(from, to)| from != to) {
        Some((from, to)) => format!("{phase}, {from} to {to}"),
        None => phase.to_owned(),
    }
}

/// What a machine runs, whether it is next, and what its agent does for it. `None`: it is up to date.
fn state(machine: &MachineStatus, status: &Machines<'_>) -> Option<String> {
    let rollout = status.rollout;
    let plan = rollout.and_then(|rollout| rollout.plan.as_ref());
    let planned = plan.map(|plan| &plan.machines[..]).unwrap_or_default();
    let mut of_it = planned
        .iter()
        .filter(|planned| planned.name == machine.name);
    let steps = of_it.next().filter(|planned| !planned.steps.is_empty());
    let steps = steps.map_or_else(String::new, |planned| {
        format!(": {}", planned.steps.join(", "))
    });
    let changing = rollout.and_then(|rollout| rollout.machine.as_ref());
    if changing == Some(&machine.name) {
        let is_done = match rollout.and_then(|rollout| rollout.step) {
            // The message says which image is awaited, if any.
            Some(RolloutStep::Pull) => "outdated, about to be changed",
            Some(RolloutStep::Drain) => "is being drained",
            Some(RolloutStep::Restart | RolloutStep::Kubelet) => "is being changed",
            Some(RolloutStep::GiveUp) => "its etcd member is being removed",
            Some(RolloutStep::Replace) => "is being replaced",
            Some(RolloutStep::Release) | None => "outdated, its release is being requested",
        };
        return Some(format!("{is_done}{steps}"));
    }
    if machine.spare == Some(true) {
        return Some("spare".to_owned());
    }
    let is_old = |machine: &&MachineStatus| is_outdated(machine, plan);
    if !is_old(&machine) {
        return None;
    }
    let mut rows = planned.iter().filter_map(|planned| {
        let mut machines = status.machines.iter();
        machines.find(|machine| machine.name == planned.name)
    });
    let next = rows.find(is_old).filter(|_| changing.is_none());
    let is_next = next.is_some_and(|next| next.name == machine.name);
    let next = if is_next { ", next" } else { "" };
    Some(format!("outdated{next}{steps}"))
}

#[cfg(test)]
mod tests;
