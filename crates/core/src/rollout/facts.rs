//! The input of a rollout decision.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use super::drain::Drain;
use super::maintenance::Closed;
use crate::conditions::Cause;
use crate::crd::{RolloutApproval, RolloutPlan, RolloutStatus, RolloutStep, RolloutStrategy};
use crate::domain::KubeVersion;
use crate::machine::RestartProgress;
use crate::versions::UpgradeStep;

/// Whose machines are changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// A ControlPlane's.
    #[default]
    ControlPlane,
    /// An EtcdCluster's own, which run nothing else.
    EtcdCluster,
}

/// Everything that decides which machine is next.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Whose machines these are.
    pub kind: Kind,
    /// Namespace of that object, for commands that people are told to run.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// How changes reach machines.
    pub strategy: RolloutStrategy,
    /// Whether a person has to approve every plan.
    pub approval: RolloutApproval,
    /// Hash of the plan that a person has approved.
    pub approved: Option<String>,
    /// Generation of the spec.
    pub generation: Option<i64>,
    /// What the status has recorded.
    pub recorded: RolloutStatus,
    /// Machines that serve, in the order of the inventory.
    pub machines: Vec<Serving>,
    /// Number of machines that should serve. There is one more while a member is being replaced.
    pub replicas: usize,
    /// Number of machines without an etcd member that may get one.
    pub free_spares: usize,
    /// No machine has an etcd member: it is reimaged without another one in its place.
    pub is_etcd_elsewhere: bool,
    /// Machines of the inventory whose release is requested, by anybody.
    pub requested: BTreeSet<String>,
    /// Requests for windows, by the names of the machines.
    pub windows: BTreeMap<String, String>,
    /// The machine whose window is open, and its request.
    pub open_window: Option<(String, String)>,
    /// Why step Pull cannot end: some machines lack images of the plan, or the next Node has to wait for its turn.
    pub unprepared: Option<String>,
    /// Why no machine may begin now; `None`: everything is healthy.
    pub unsettled: Option<String>,
    /// Set while no maintenance window is open. `None`: one is open, or none is configured.
    pub closed: Option<Closed>,
    /// The only machine has been down for some minutes, so restarts there interrupt nothing.
    pub is_down: bool,
    /// The version that all machines run, and that of the spec.
    pub versions: (Option<String>, String),
    /// What is left of an upgrade to a later minor release; `None`: nothing.
    pub upgrade: Option<Upgrade>,
    /// Time of a monotonic clock, for the records of when a machine began.
    pub now: Timestamp,
    /// How long this operator has watched the object.
    pub watched: Duration,
}

/// An upgrade to a later minor release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// What machines get now.
    pub next: UpgradeStep,
    /// The steps that are left until all machines run the version of the spec, in order.
    pub left: Vec<UpgradeStep>,
    /// Why the first of these has not begun, or does not end.
    pub held: Option<Cause>,
}

/// A machine that serves: it has an etcd member, or is about to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Serving {
    /// Name of the machine.
    pub name: String,
    /// Revision of its published machine config. Empty: it has none until it can boot again after its release.
    pub wanted: String,
    /// The same without certificates that its agent renews while everything runs.
    pub lasting: String,
    /// What it runs.
    pub running: Running,
    /// Its etcd member has started: the machine has booted.
    pub has_booted: bool,
    /// Its etcd member leads.
    pub leads: bool,
    /// Its API server is ready, if it has one, and its etcd member healthy.
    pub is_ready: bool,
    /// A certificate that it uses is about to expire, and only this change renews it.
    pub is_emergency: bool,
    /// What its agent can change, or why that is unknown.
    pub in_place: Result<InPlace, String>,
}

/// What an agent can change on its machine by restarting static pods, and then the kubelet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InPlace {
    /// Steps for the static pods, in order; empty if there are none.
    pub steps: Vec<String>,
    /// Steps for the kubelet, once the static pods of all machines are new.
    pub kubelet: Vec<String>,
    /// What happens to its Node before the kubelet restarts.
    pub drain: Option<Drain>,
    /// Only kubeconfigs are new, because the certificates in them were renewed.
    pub only_renews: bool,
    /// Hashes of edited files that are overwritten.
    pub edits: Vec<String>,
    /// Release of the kubelet that a person has yet to install. Only the kubelet's own restart waits for that.
    pub awaited_kubelet: Option<KubeVersion>,
    /// What else the machine lacks or has too much of, for people. The agent must not begin then.
    pub obstacle: Option<String>,
    /// The last change that its agent was given.
    pub last: Option<RestartProgress>,
}

/// What a machine runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Running {
    /// Nothing yet, or unknown because its Node was not read.
    Nothing,
    /// Something that Seedbed has not published, or something unknown: it joined under an earlier release, or its agent is
    /// silent.
    Unknown,
    /// The machine config of this revision.
    Revision(String),
}

/// The machine that is not ready, if it is the only one and its agent can bring it new files, which may repair it. It is the
/// next to change.
pub fn repaired(machines: &[Serving], strategy: RolloutStrategy) -> Option<&str> {
    let mut silent = machines.iter().filter(|machine| !machine.is_ready);
    let (Some(only), None) = (silent.next(), silent.next()) else {
        return None;
    };
    let in_place = only.in_place.as_ref();
    let is_repaired = strategy == RolloutStrategy::InPlace
        && only.running != Running::Nothing
        && in_place.is_ok_and(|found| !found.steps.is_empty() && found.obstacle.is_none());
    is_repaired.then_some(only.name.as_str())
}

impl Kind {
    /// The resource name for kubectl. It has the group, because other projects have kinds of the same names.
    pub(super) fn resource(self) -> &'static str {
        match self {
            Self::ControlPlane => "controlplanes.seedbed.dev",
            Self::EtcdCluster => "etcdclusters.seedbed.dev",
        }
    }
}

impl Facts {
    /// Name of a machine's machine-config Secret.
    pub(super) fn secret(&self, machine: &str) -> String {
        format!("{}-{machine}", self.name)
    }

    /// Why this machine has to wait for a maintenance window. `None`: it may begin. Emergencies, repairs and machines that are
    /// drained already do not wait.
    pub fn closed_for(&self, machine: &Serving) -> Option<&Closed> {
        let waits = !machine.is_emergency && !self.is_down && !self.is_drained(machine);
        self.closed.as_ref().filter(|_| waits)
    }

    /// Whether this machine is drained or being drained, so that its kubelet is next.
    pub(super) fn is_drained(&self, machine: &Serving) -> bool {
        let recorded = &self.recorded;
        recorded.machine.as_ref() == Some(&machine.name)
            && matches!(
                recorded.step,
                Some(RolloutStep::Drain | RolloutStep::Kubelet)
            )
            && machine.drain() == Some(Drain::Evict)
    }
}

impl InPlace {
    /// The steps that are left in this step of a rollout.
    pub fn left(&self, step: RolloutStep) -> &[String] {
        match step {
            RolloutStep::Kubelet => &self.kubelet,
            _ => &self.steps,
        }
    }
}

impl Serving {
    /// What happens to its Node before its kubelet restarts, if that is next.
    pub(super) fn drain(&self) -> Option<Drain> {
        let in_place = self.in_place.as_ref().ok()?;
        in_place.drain.filter(|_| in_place.steps.is_empty())
    }

    /// Whether it needs a change. Its revision covers neither the program of its kubelet nor edited files.
    pub fn is_due(&self, strategy: RolloutStrategy) -> bool {
        let lacks = |found: &InPlace| !found.kubelet.is_empty() || !found.edits.is_empty();
        let is_in_place = strategy == RolloutStrategy::InPlace;
        let is_old = is_in_place && self.in_place.as_ref().is_ok_and(lacks);
        self.is_outdated() || (is_old && self.running != Running::Nothing)
    }

    /// [`InPlace::edits`].
    pub fn edits(&self) -> &[String] {
        let edits = self.in_place.as_ref().map(|found| &found.edits[..]);
        edits.unwrap_or_default()
    }

    /// Whether a plan has what it needs now, and overwrites no file that was edited since.
    pub fn is_in(&self, plan: &RolloutPlan) -> bool {
        let mut planned = plan.machines.iter();
        planned.any(|planned| {
            let mut edits = self.edits().iter();
            (&planned.name, &planned.revision) == (&self.name, &self.lasting)
                && edits.all(|edit| planned.edits.contains(edit))
        })
    }

    /// Whether it runs something other than its published machine config.
    pub fn is_outdated(&self) -> bool {
        match &self.running {
            Running::Nothing => false,
            Running::Unknown => true,
            Running::Revision(running) => *running != self.wanted,
        }
    }
}
