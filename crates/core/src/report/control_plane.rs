//! What the status of a ControlPlane and of its etcd means.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde::Serialize;

use super::etcd_cluster::Health;
use super::{Phase, Summary, find, general, is_false, joined, phase};
use crate::conditions::{
    AVAILABLE, CERTIFICATES_VALID, ETCD_HEALTHY, MACHINE_CONFIGS_PUBLISHED, RECONCILING, Reason,
    STALLED, UP_TO_DATE, is_stalled_outside_rollout, is_true, true_reason,
};
use crate::crd::{
    ControlPlane, ControlPlaneStatus, EtcdCluster, EtcdClusterStatus, FailingPod,
    MachineConfigFormat, MachineStatus, MemberStatus, RolloutPhase, RolloutStep, RolloutStrategy,
    RotationPhase, RotationStatus,
};
use crate::domain::{NodeName, parse_go_duration, shell_word};
use crate::objects::ledger::{has_booted, is_restored};
use crate::objects::marks::RolloutWindow;
use crate::pki::secret_names::{self, PkiSecret};

/// Certificates with a shorter validity are renewed when a third of it is left. That is hardly more
/// than the last month, in which the status reports them.
const SHORT_VALIDITY: Duration = Duration::from_secs(120 * 24 * 3600);
/// What happens while machines are reimaged. Somebody has to do that, and `seedbed plan` says when.
const REIMAGING: &str = "machines are reimaged, one after another";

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
    /// `<namespace>/<name>`.
    pub fn name(&self) -> String {
        let namespace = self.control_plane.namespace().unwrap_or_default();
        format!("{namespace}/{}", self.control_plane.name_any())
    }

    fn status(&self) -> Option<&ControlPlaneStatus> {
        self.control_plane.status.as_ref()
    }

    fn conditions(&self) -> &[Condition] {
        self.status().map_or(&[], |status| &status.conditions)
    }

    fn etcd_cluster(&self) -> Option<&EtcdCluster> {
        self.etcd.as_ref().ok()?.as_ref()
    }

    fn etcd_status(&self) -> Option<&EtcdClusterStatus> {
        self.etcd_cluster()?.status.as_ref()
    }

    /// The members of its etcd.
    #[doc(hidden)]
    pub fn members(&self) -> &[MemberStatus] {
        self.etcd_status().map_or(&[], |etcd| &etcd.members)
    }

    /// The rotation of keys that is under way.
    #[doc(hidden)]
    pub fn rotation(&self) -> Option<&RotationStatus> {
        self.status()?.certificates.as_ref()?.rotation.as_ref()
    }

    /// The machines that wait for a member while too few serve, and may well be off. After a restore, and while a cluster grows,
    /// they get theirs one at a time. `None`: enough serve, so the others are spares.
    #[doc(hidden)]
    pub fn unjoined(&self) -> Option<impl Iterator<Item = &MachineStatus>> {
        let serving = i32::try_from(self.machines().count()).ok()?;
        let all = self.status().into_iter().flat_map(|it| &it.machines);
        (serving < self.control_plane.spec.replicas)
            .then(|| all.filter(|it| it.spare == Some(true)))
    }

    fn machines(&self) -> impl Iterator<Item = &MachineStatus> {
        serving(&self.control_plane)
    }

    /// Machines that have never booted: no API server is ready, and their etcd member has not started or, if they have
    /// none, their Node is not registered.
    fn unbooted(&self) -> impl Iterator<Item = &str> {
        let has_started = |machine: &MachineStatus| match self.control_plane.spec.has_stacked_etcd()
        {
            true => (machine.name.parse()).is_ok_and(|name| has_booted(self.etcd_cluster(), &name)),
            false => machine.kubelet_version.is_some(),
        };
        // After a restore, an agent that answers brings its machine back by itself.
        let rejoins = |machine: &MachineStatus| {
            let agent = machine.agent.as_ref();
            agent.is_some_and(|agent| agent.last_seen.is_none()) && is_restored(self.etcd_cluster())
        };
        self.names(move |machine| {
            machine.api_server_ready != Some(true) && !has_started(machine) && !rejoins(machine)
        })
    }

    /// Machines whose API server, kubelet or etcd member is not in order.
    fn unhealthy(&self) -> impl Iterator<Item = &str> {
        self.names(|machine| {
            let mut members = self.members().iter();
            let member = members.find(|member| member.machine.as_ref() == Some(&machine.name));
            machine.api_server_ready != Some(true)
                || machine.kubelet_version.is_none()
                || member.is_some_and(|member| member.healthy == Some(false))
        })
    }

    fn names(&self, filter: impl Fn(&MachineStatus) -> bool) -> impl Iterator<Item = &str> {
        (self.machines()).filter_map(move |machine| filter(machine).then_some(&*machine.name))
    }

    /// The machine whose release a rollout has requested, until it is back.
    fn reimaged(&self) -> Option<&str> {
        let rollout = self.status()?.rollout.as_ref()?;
        let machine = rollout.machine.as_deref();
        machine.filter(|_| rollout.step == Some(RolloutStep::Replace))
    }

    fn changes_in_place(&self) -> bool {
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

    /// Refers to a command that shows more, ready to be typed.
    #[doc(hidden)]
    pub fn see(&self, command: &str) -> String {
        let object = &self.control_plane;
        let namespace = object.namespace().unwrap_or_default();
        format!("see seedbed {command} {} -n {namespace}", object.name_any())
    }

    fn look_after(&self) -> Option<String> {
        Some(format!("check {}", joined(self.unhealthy())?))
    }

    /// How to start the machines that have never booted.
    fn boot(&self) -> Option<String> {
        let unbooted = joined(self.unbooted())?;
        let config = self.control_plane.spec.machine_config.as_ref();
        let anew = match config.and_then(|config| config.format) {
            Some(MachineConfigFormat::Script) => format!("set up {unbooted} over SSH"),
            _ => format!("boot {unbooted} with Seedbed's user data"),
        };
        Some(match is_restored(self.etcd_cluster()) {
            true => format!("turn on {unbooted} if it still has its disk, or else {anew}"),
            false => anew,
        })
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

/// The summary of a control plane, and everything unusual about its parts.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report<'a> {
    /// What to know first.
    pub summary: Summary,
    /// Whether there is an API to use.
    pub is_available: bool,
    /// Unusual conditions, without those that machines or members explain better.
    pub warnings: Vec<&'a Condition>,
    /// `None` without an EtcdCluster that has a status.
    pub etcd: Option<Health<'a>>,
    /// How many machines have a ready API server and a Ready Node.
    pub ready_machines: usize,
    /// The other machines that serve.
    pub unready_machines: Vec<&'a MachineStatus>,
    /// How many machines do not serve.
    pub spares: usize,
    /// Machines that somebody has to boot now.
    pub to_boot: Vec<NodeName>,
    /// Of [`expected_secrets`]. `None` until machine configs are published, or if Secrets cannot be listed.
    pub missing_secrets: Option<Vec<String>>,
}

impl<'a> Report<'a> {
    /// Judges the objects of a control plane.
    pub fn of(view: &'a View) -> Self {
        let (summary, conditions) = (summary(view), view.conditions());
        let etcd = view.etcd_status().map(Health::of);
        let (ready, unready): (Vec<_>, Vec<_>) = view.machines().partition(|machine| {
            machine.api_server_ready == Some(true) && machine.node_ready == Some(true)
        });
        let is_ill = |etcd: &Health<'_>| etcd.problem.is_some() || !etcd.unhealthy.is_empty();
        let has_details = !unready.is_empty() || etcd.as_ref().is_some_and(is_ill);
        let booting = [Phase::AwaitingMachines, Phase::Starting, Phase::Changing];
        let unbooted = view.unbooted().filter(|_| booting.contains(&summary.phase));
        let is_published = is_true(conditions, MACHINE_CONFIGS_PUBLISHED);
        let secrets = view.secrets.as_ref().ok().filter(|_| is_published);
        let listed = view.status().map_or(0, |status| status.machines.len());
        Self {
            is_available: is_true(conditions, AVAILABLE) && summary.phase != Phase::Deleting,
            warnings: warnings(conditions, has_details),
            etcd,
            ready_machines: ready.len(),
            spares: listed - ready.len() - unready.len(),
            unready_machines: unready,
            // Others may have written the status, and these names end up in commands that people paste into a shell.
            to_boot: unbooted.filter_map(|name| name.parse().ok()).collect(),
            missing_secrets: secrets.map(|secrets| {
                let expected = expected_secrets(&view.control_plane).into_iter();
                expected.filter(|name| !secrets.contains(name)).collect()
            }),
            summary,
        }
    }
}

fn warnings(conditions: &[Condition], has_details: bool) -> Vec<&Condition> {
    let mut warnings: Vec<&Condition> = Vec::new();
    for condition in conditions {
        let is_unusual = match condition.type_.as_str() {
            STALLED => condition.status == "True",
            RECONCILING => condition.status == "True" && !has_details,
            CERTIFICATES_VALID | UP_TO_DATE => condition.status == "False",
            ETCD_HEALTHY | AVAILABLE => condition.status == "False" && !has_details,
            _ => false,
        };
        // Several conditions often say the same; the first is enough.
        let message = &condition.message;
        let is_new = message.is_empty() || warnings.iter().all(|one| one.message != *message);
        if is_unusual && is_new {
            warnings.push(condition);
        }
    }
    warnings
}

/// The state of a control plane, what happens next and what a person has to do.
pub fn summary(view: &View) -> Summary {
    let (object, conditions) = (&view.control_plane, view.conditions());
    let observed = view.status().and_then(|status| status.observed_generation);
    let etcd = view.etcd_status().map_or(&[][..], |etcd| &etcd.conditions);
    let etcd = view.etcd.is_ok().then_some(etcd);
    let phase = phase(object, observed, conditions, etcd);
    let general = general(object, phase, conditions, view.members());
    let restore = etcd.and_then(|etcd| find(etcd, ETCD_HEALTHY));
    let restore = restore.filter(|health| Reason::of(health) == Some(Reason::Restoring));
    match phase {
        Phase::Changing if let Some(restore) = restore => {
            let act = format!("none; to follow it, {}", view.see("restore"));
            phase.says("being restored", &restore.message, &act)
        }
        Phase::Unseen | Phase::Paused => general,
        Phase::QuorumLost | Phase::DatabaseFull | Phase::DataCorrupt => general,
        Phase::Ready => rotating(view, ready(view, general)),
        Phase::Stalled => stalled(view, general),
        Phase::Degraded => degraded(view, general),
        Phase::Changing => rotating(view, changing(view)),
        Phase::EtcdStalled => phase.says(
            "stalled by its etcd",
            "nothing until the problem of its EtcdCluster is solved",
            "solve that problem",
        ),
        Phase::Deleting => phase.says(
            "being deleted",
            "its EtcdCluster and Secrets go with it, the copy of its keys stays, machines are not touched",
            "none",
        ),
        Phase::AwaitingEtcd => phase.says(
            "waiting for its EtcdCluster",
            "machine configs are published as soon as a member of it has answered",
            "check that EtcdCluster",
        ),
        Phase::Preparing => {
            let next = "certificates are issued and machine configs published, within seconds";
            phase.says("being prepared", next, "none")
        }
        Phase::AwaitingMachines => awaiting_machines(view),
        Phase::Starting => phase.says(
            "starting",
            "etcd, API servers and Nodes come up by themselves",
            or_none(&view.boot()),
        ),
        // Names no machine to boot, not even one that is off, because it may belong to the other cluster, too.
        Phase::MachinesInUse => phase.says(
            "waiting for machines that run another cluster",
            "nothing until you have decided about that cluster",
            "decide: to keep that cluster, delete this ControlPlane and restore the earlier one with its \
             Secrets and ledger; to give it up, boot its machines from the new Secrets",
        ),
        Phase::Completing if true_reason(conditions, RECONCILING) == Some(Reason::AddonFailed) => {
            let next = "it is tried again; repairs, renewals and rollouts go on";
            phase.says("serving, without one of its addons", next, "fix the addon")
        }
        Phase::Completing => phase.says(
            "almost ready: all API servers answer",
            "kubeadm's objects, kube-proxy and CoreDNS are applied",
            "none",
        ),
        Phase::Draining => phase.says(
            "removing Nodes of deleted NodePools",
            "their pods are evicted, then the Nodes are deleted",
            or_none(&view.look_after()),
        ),
    }
}

fn or_none(action: &Option<String>) -> &str {
    action.as_deref().unwrap_or("none")
}

fn ready(view: &View, mut summary: Summary) -> Summary {
    let rollout = view.status().and_then(|status| status.rollout.as_ref());
    let failing = view.status().and_then(|status| status.failing_pods.first());
    let act = if let Some(pod) = failing {
        Some(look_at(pod))
    } else if is_false(view.conditions(), UP_TO_DATE) {
        Some(match rollout.map(|rollout| rollout.phase) {
            None => {
                "update the outdated machines, which keep what they have booted from".to_owned()
            }
            // No rollout brings what is missing, such as another kubelet.
            Some(RolloutPhase::Idle) => "update the outdated machines".to_owned(),
            Some(_) => view.see("plan"),
        })
    } else {
        let unready: Vec<&str> = view.names(|one| one.node_ready == Some(false)).collect();
        let verb = if unready.len() == 1 { "is" } else { "are" };
        let nodes: Vec<_> = unready.iter().map(|name| shell_word(name)).collect();
        let has_addons = view
            .status()
            .is_some_and(|status| !status.addons.is_empty());
        joined(unready).map(|unready| {
            if has_addons {
                format!("see why {unready} {verb} not Ready; in that cluster, run kubectl describe node {}", nodes.join(" "))
            } else {
                format!("install a network plugin (CNI) in the new cluster; if it has one, see why {unready} {verb} not Ready")
            }
        })
    };
    let actions: Vec<String> = renewal(view).into_iter().chain(act).collect();
    if !actions.is_empty() {
        summary.act = actions.join("; ");
    }
    summary
}

/// What a phase of a rotation means, for people.
#[doc(hidden)]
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

/// Adds the rotation of keys, if there is one. A cluster is ready in each of its phases.
fn rotating(view: &View, mut summary: Summary) -> Summary {
    let Some(rotation) = view.rotation() else {
        return summary;
    };
    let keys: Vec<&str> = rotation.keys.iter().map(|key| key.as_str()).collect();
    let doing = match rotation.phase {
        RotationPhase::Extending => "extending",
        _ => "rotating",
    };
    summary.is = format!("{}; {doing} {}", summary.is, keys.join(", "));
    let text = format!("{}; {}", rotation_step(rotation.phase), rotation.message);
    match rotation.hash.is_some() || rotation.phase == RotationPhase::Refused {
        true if summary.act == "none" => summary.act = text,
        true => summary.act = format!("{text}; {}", summary.act),
        false => summary.next = text,
    }
    summary
}

/// What to do about a system pod that fails. Others may have written the status, and people paste this into a shell.
fn look_at(pod: &FailingPod) -> String {
    let (namespace, name) = (shell_word(&pod.namespace), shell_word(&pod.name));
    let command = match &pod.crashing_container {
        Some(container) => format!("logs {name} -c {}", shell_word(container)),
        None => format!("describe pod {name}"),
    };
    format!(
        "pod {name} on {} {}; in that cluster, run kubectl -n {namespace} {command}",
        pod.node, pod.message
    )
}

/// What to do about certificates that expire soon. With agents, short-lived ones always do, and are renewed in time.
fn renewal(view: &View) -> Option<String> {
    let valid = find(view.conditions(), CERTIFICATES_VALID)?;
    let spec = &view.control_plane.spec;
    let given = spec.certificates.as_ref();
    let validity = given.and_then(|given| parse_go_duration(given.leaf_validity.as_deref()?).ok());
    let is_renewed = spec.has_agent() && validity.is_some_and(|valid| valid < SHORT_VALIDITY);
    (Reason::of(valid) == Some(Reason::CertificatesExpiring) && !is_renewed).then(|| {
        let what = &valid.message;
        format!("have certificates renewed as docs/certificates.md says: {what}")
    })
}

/// The machines are still probed and repaired, and may need more help than the change that is stalled.
fn stalled(view: &View, mut summary: Summary) -> Summary {
    let conditions = view.conditions();
    summary.is += match find(conditions, AVAILABLE).map(|available| &*available.status) {
        None | Some("Unknown") => return summary,
        Some("True") => ", API available",
        Some(_) => ", API unavailable",
    };
    let has_spec = true_reason(conditions, STALLED) == Some(Reason::EndpointUnreachable);
    if is_stalled_outside_rollout(conditions) && !has_spec {
        summary.next = "repairs and renewals go on with the last spec that was accepted".to_owned();
    }
    if let Some(look_after) = view.look_after() {
        summary.act += &format!(", and {look_after}");
    }
    summary
}

fn degraded(view: &View, general: Summary) -> Summary {
    if let Some(machine) = view.reimaged().filter(|one| view.unhealthy().eq([*one])) {
        return Phase::Degraded.says(
            &format!("reimaging {machine}"),
            REIMAGING,
            &view.see("plan"),
        );
    }
    let is = match is_true(view.conditions(), AVAILABLE) {
        true => "degraded, API available",
        false => "degraded, API unavailable",
    };
    let next = "it recovers when every machine answers; a dead etcd member is replaced after \
                etcd.nodeLoss.timeout (5m by default), on a spare if there is one";
    match &view.look_after() {
        Some(act) => Phase::Degraded.says(is, next, act),
        None => Phase::Degraded.says(is, &general.next, &general.act),
    }
}

fn awaiting_machines(view: &View) -> Summary {
    let next = match is_restored(view.etcd_cluster()) {
        true => "the restored machine starts its API server, then the others join one at a time",
        false => "etcd and the API servers start as machines come up, in any order",
    };
    Phase::AwaitingMachines.says("waiting for its machines", next, or_none(&view.boot()))
}

/// A change is on its way to the machines, or etcd's members change.
fn changing(view: &View) -> Summary {
    let says = |is: &str, next: &str, act: &str| Phase::Changing.says(is, next, act);
    let (plan, explain) = (view.see("plan"), view.see("explain"));
    let watch = format!("none, {plan}");
    let pending = view
        .etcd_status()
        .and_then(|etcd| etcd.pending_operation.as_ref());
    let window = pending.filter(|pending| pending.is_window());
    let restart = window.and_then(|window| Some((window.machine.as_ref()?, &window.reason)));
    let in_place = || {
        let next = "machines change in place, one after another";
        says("rolling out a change", next, &watch)
    };
    match (true_reason(view.conditions(), RECONCILING), restart) {
        (Some(Reason::AwaitingWindow), _) => {
            let next = "the next machine changes when it opens";
            says("waiting for a maintenance window", next, &watch)
        }
        (Some(Reason::RollingOut), _) if view.reimaged().is_some() => {
            says("rolling out a change", REIMAGING, &plan)
        }
        (Some(Reason::RollingOut), _) => in_place(),
        (Some(Reason::EndpointChanging), _) => {
            let next = "clients move once every machine reaches the cluster there";
            says("changing its endpoint", next, "none")
        }
        (_, Some((machine, request))) => match request.as_deref().and_then(RolloutWindow::parse) {
            // The window does not tell whether pods or the kubelet restart, or the machine reboots.
            Some(_) => says(
                &format!("changing {machine} in place"),
                "any others follow, one at a time",
                &watch,
            ),
            None => says(
                &format!("holding etcd membership changes while {machine} restarts"),
                "they resume afterwards, or after 15 minutes",
                &format!(
                    "restart {machine} if that is not done yet, then remove seedbed.dev/window-requested from its Secret"
                ),
            ),
        },
        // Usually a machine is lost: its member stays, or is not replaced, until somebody acts.
        (Some(Reason::StepHeld), None) if view.boot().is_none() => says(
            "unable to change its etcd members safely",
            &format!("nothing until that is safe, {explain}"),
            view.look_after()
                .as_deref()
                .unwrap_or("see what etcd is waiting for"),
        ),
        // Between two machines, etcd's leader moves or a window closes.
        (_, None) if view.changes_in_place() && view.boot().is_none() => in_place(),
        // Somebody has to boot the machine of a new member. Everything else happens by itself.
        (_, None) => says(
            "changing its members",
            &format!("one member of etcd at a time, {explain}"),
            or_none(&view.boot()),
        ),
    }
}
