//! The objects of one control plane, as the operator or a command has read them.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use seedbed_core::conditions::is_stalled_outside_rollout;
use seedbed_core::conditions::set_backed_up;
use seedbed_core::conditions::{Conditions, Reason};
use seedbed_core::crd::{
    BackupStatus, ControlPlane, ControlPlaneStatus, EtcdCluster, EtcdClusterStatus, Machine,
    MachineStatus, MemberStatus, PlannedMachine, RolloutPhase, RolloutPlan, RolloutStatus,
    RolloutStep, RolloutStrategy, RotationPhase, RotationStatus,
};
use seedbed_core::domain::NodeName;
use seedbed_core::pki::secret_names::{self, PkiSecret};
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_core::rollout::PlanStep;
use serde::Serialize;

use super::etcd_cluster::{Health, restore_step};
use super::{Phase, progress};

/// Everything that is shown of one control plane.
pub struct View {
    /// The ControlPlane as the seed has it now.
    pub control_plane: ControlPlane,
    /// The EtcdCluster with its state, or why it cannot be read; `None` when there is none yet, or when Seedbed does not
    /// manage that etcd.
    pub etcd: Result<Option<EtcdCluster>, String>,
    /// Names of its Secrets, or why they cannot be listed.
    pub secrets: Result<BTreeSet<String>, String>,
    /// When the objects were read; ages are counted from here.
    pub now: Timestamp,
}

impl View {
    /// Without its Secrets, which only `seedbed status` lists.
    #[doc(hidden)]
    pub fn new(
        control_plane: ControlPlane,
        etcd: Result<Option<EtcdCluster>, String>,
        now: Timestamp,
    ) -> Self {
        Self {
            control_plane,
            etcd,
            secrets: Err("not requested".to_owned()),
            now,
        }
    }

    /// `<namespace>/<name>`.
    pub fn name(&self) -> String {
        let namespace = self.control_plane.namespace().unwrap_or_default();
        format!("{namespace}/{}", self.control_plane.name_any())
    }

    #[doc(hidden)]
    pub fn status(&self) -> Option<&ControlPlaneStatus> {
        self.control_plane.status.as_ref()
    }

    #[doc(hidden)]
    pub fn conditions(&self) -> &[Condition] {
        self.status().map_or(&[], |status| &status.conditions)
    }

    #[doc(hidden)]
    pub fn etcd_cluster(&self) -> Option<&EtcdCluster> {
        self.etcd.as_ref().ok()?.as_ref()
    }

    #[doc(hidden)]
    pub fn etcd_status(&self) -> Option<&EtcdClusterStatus> {
        self.etcd_cluster()?.status.as_ref()
    }

    /// The members of its etcd.
    #[doc(hidden)]
    pub fn members(&self) -> &[MemberStatus] {
        self.etcd_status().map_or(&[], |etcd| &etcd.members)
    }

    /// The change that waits for the leader.
    pub fn waiting(&self) -> Option<&seedbed_core::crd::WaveWait> {
        self.status()?.wave.as_ref()?.waiting.as_ref()
    }

    /// The rotation of keys that is under way.
    #[doc(hidden)]
    pub fn rotation(&self) -> Option<&RotationStatus> {
        self.status()?.certificates.as_ref()?.rotation.as_ref()
    }

    /// Whether too few machines serve. After a restore, and while a cluster grows, they join one at a time.
    #[doc(hidden)]
    pub fn is_short(&self) -> bool {
        i32::try_from(self.machines().count())
            .is_ok_and(|serving| serving < self.control_plane.spec.replicas)
    }

    #[doc(hidden)]
    pub fn machines(&self) -> impl Iterator<Item = &MachineStatus> {
        serving(&self.control_plane)
    }

    /// The machine whose release a rollout has requested, until it is back.
    #[doc(hidden)]
    pub fn reimaged(&self) -> Option<&str> {
        let rollout = self.status()?.rollout.as_ref()?;
        let machine = rollout.machine.as_deref();
        machine.filter(|_| rollout.step == Some(RolloutStep::Replace))
    }

    #[doc(hidden)]
    pub fn changes_in_place(&self) -> bool {
        let rollout = self.status().and_then(|status| status.rollout.as_ref());
        // Members may really change while a rollout is held.
        let replicas = usize::try_from(self.control_plane.spec.replicas).ok();
        let voters = self.etcd_status().map(|etcd| Health::of(etcd).voters);
        let is_complete = voters == replicas && Some(self.members().len()) == replicas;
        let rollout = rollout.filter(|rollout| match rollout.phase {
            RolloutPhase::Held => is_complete,
            phase => phase == RolloutPhase::Rolling,
        });
        rollout.and_then(|rollout| rollout.plan.as_ref()?.strategy)
            == Some(RolloutStrategy::InPlace)
    }

    #[doc(hidden)]
    pub fn rollout(&self) -> Option<&RolloutStatus> {
        self.status()?.rollout.as_ref()
    }

    #[doc(hidden)]
    pub fn etcd_conditions(&self) -> &[Condition] {
        self.etcd_status().map_or(&[], |etcd| &etcd.conditions)
    }

    /// What the operator does with the control plane and with its etcd.
    pub(crate) fn progress(&self) -> Phase {
        let observed = self.status().and_then(|status| status.observed_generation);
        match progress(&self.control_plane, observed, self.conditions()) {
            own @ (Phase::Deleting | Phase::Paused | Phase::Unseen | Phase::Stalled) => own,
            _ if restore_step(self.etcd_conditions()).is_some() => Phase::Changing,
            _ if self.etcd.is_err() || is_stalled_outside_rollout(self.etcd_conditions()) => {
                Phase::EtcdStalled
            }
            own => own,
        }
    }
}

/// The machines that are no spares, as the status lists them.
fn serving(control_plane: &ControlPlane) -> impl Iterator<Item = &MachineStatus> {
    let machines = control_plane.status.iter().flat_map(|s| &s.machines);
    machines.filter(|machine| machine.spare != Some(true))
}

/// The Secrets that a published control plane has.
pub fn expected_secrets(control_plane: &ControlPlane) -> Vec<String> {
    let name = control_plane.name_any();
    let made_once = PkiSecret::adoptable(&control_plane.spec).into_iter();
    let mut secrets: Vec<String> = made_once.map(|secret| secret.name(&name)).collect();
    secrets.push(secret_names::kubeconfig(&name));
    for machine in serving(control_plane) {
        if let Ok(machine) = machine.name.parse::<NodeName>() {
            secrets.push(secret_names::machine_config(&name, &machine));
            secrets.push(secret_names::machine_certificates(&name, &machine));
        }
    }
    secrets
}

/// Whether a machine is outdated: by what it runs or, if that is not known, by the plan. The
/// kubelet's binary and reboots are checked separately, because no revision contains them.
pub fn is_outdated(machine: &MachineStatus, plan: Option<&RolloutPlan>) -> bool {
    let mut planned = plan.into_iter().flat_map(|plan| &plan.machines);
    let planned = planned.find(|planned| planned.name == machine.name);
    match &machine.running_revision {
        Some(running) if machine.revision.as_ref() == Some(running) => {
            planned.is_some_and(|planned| {
                let mut steps = PlanStep::read(&planned.steps);
                lacks_kubelet(machine, planned) || steps.any(|step| step == PlanStep::Reboot)
            })
        }
        Some(_) => true,
        None => planned.is_some(),
    }
}

/// Whether the machine has yet to run another kubelet.
fn lacks_kubelet(machine: &MachineStatus, planned: &PlannedMachine) -> bool {
    let next = next_kubelet(planned);
    next.is_some() && next != machine.kubelet_version
}

/// Version of the kubelet that the machine gets, whether its agent fetches it or somebody installs it.
pub fn next_kubelet(planned: &PlannedMachine) -> Option<String> {
    let version = PlanStep::read(&planned.steps).find_map(|step| step.kubelet());
    version.map(|version| version.to_string())
}

/// With node-local forwarding, the endpoint's host is only for people. It is often a server's address, and stays in the spec when
/// that server is replaced. If it may be such an address, these serving API servers can stand in for it. A name has none,
/// because its owner can point it elsewhere.
pub fn stand_ins(object: &ControlPlane) -> Vec<SocketAddr> {
    let endpoint = Endpoints::of(object).published;
    let rows = || object.status.iter().flat_map(|status| &status.machines);
    let serving =
        object.spec.machines.iter().filter(|machine| {
            rows().any(|row| row.name == machine.name && row.spare != Some(true))
        });
    let is_host = |it: &Machine| has_address(it, &endpoint.host);
    let is_gone = endpoint.host.parse::<IpAddr>().is_ok() && !serving.clone().any(is_host);
    match is_gone && endpoint.node_local.is_some() {
        true => serving.filter_map(api_address).collect(),
        false => Vec::new(),
    }
}

/// Whether `host` is the machine's address, or its external one.
pub fn has_address(machine: &Machine, host: &str) -> bool {
    let mut own = machine.external_address.iter().chain([&machine.address]);
    host.parse::<IpAddr>()
        .is_ok_and(|host| own.any(|own| own.parse() == Ok(host)))
}

/// Where people reach its API server.
pub fn api_address(machine: &Machine) -> Option<SocketAddr> {
    let port = machine.bind_port.unwrap_or(6443).try_into().ok()?;
    let address = machine.external_address.as_ref();
    let address = address.unwrap_or(&machine.address).parse().ok()?;
    Some(SocketAddr::new(address, port))
}

/// What a phase of a rotation means, for people.
pub fn rotation_step(phase: RotationPhase) -> &'static str {
    match phase {
        RotationPhase::Refused => "the rotation is refused",
        RotationPhase::Pending => "the rotation has yet to begin",
        RotationPhase::Trusting => "step 1 of 3: trusting the new keys",
        RotationPhase::Switching => "step 2 of 3: switching to the new keys",
        RotationPhase::Retiring => "step 3 of 3: retiring the old keys",
        RotationPhase::Extending => "extending the CAs",
    }
}

#[derive(Serialize)]
pub struct Backups<'a> {
    #[serde(flatten)]
    pub status: Option<&'a BackupStatus>,
    /// `BackedUp`; `None` without backups. Its time is now, so it would differ in every answer of a watch.
    #[serde(skip)]
    pub condition: Option<Condition>,
}

impl<'a> Backups<'a> {
    /// `None` if Seedbed does not manage its etcd, or cannot read the EtcdCluster that it shares.
    pub fn of(view: &'a View) -> Option<Self> {
        let object = &view.control_plane;
        let (spec, status) = if object.spec.has_stacked_etcd() {
            let status = object.status.as_ref();
            (
                object.spec.backups(),
                status.and_then(|one| one.backup.as_ref()),
            )
        } else {
            let etcd = view.etcd.as_ref().ok()?.as_ref()?;
            let status = etcd.status.as_ref();
            (
                etcd.spec.backups(),
                status.and_then(|one| one.backup.as_ref()),
            )
        };
        let mut conditions = Conditions::default();
        // By this computer's clock, so that backups are overdue even if no operator runs.
        set_backed_up(&mut conditions, spec.as_ref(), status, view.now);
        let condition = conditions.merged(&[], None, view.now).pop();
        Some(Self { status, condition })
    }

    pub fn newest(&self) -> Option<Timestamp> {
        self.status?.last_time.as_ref()?.parse().ok()
    }

    pub fn problem(&self) -> Option<&str> {
        backup_problem(self.condition.as_ref()?)
    }
}

/// Why the last backup has failed, or that it is overdue, by the condition `BackedUp`.
pub(crate) fn backup_problem(condition: &Condition) -> Option<&str> {
    matches!(
        Reason::of(condition)?,
        Reason::BackupFailed | Reason::BackupOverdue
    )
    .then_some(&*condition.message)
}
