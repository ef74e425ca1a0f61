//! Planned changes: what happens now, and where they need a person.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use seedbed_core::conditions::{
    MEMBERSHIP_SETTLED, QUORUM_HEALTHY, READY, Reason, STALLED, UP_TO_DATE, is_true,
};
use seedbed_core::crd::{
    ControlPlaneStatus, EtcdCluster, NodePool, RolloutPhase, RolloutStep, RotationPhase,
};
use seedbed_core::machine::MachinePod;
use seedbed_core::objects::marks::RolloutWindow;
use seedbed_core::objects::names::ANNOTATION_APPROVE;
use seedbed_core::pki::secret_names;
use seedbed_core::rollout::PlanStep;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::leaving::Owner;
use super::machine::{Machine, State};
use super::shell::Shell;
use crate::view::{is_outdated, rotation_step};
use crate::{Phase, find, is_false, joined, message, node_pool};

/// What a rollout does now: "restarting the API server on server-2 (2 of 3)".
pub fn rollout_step(status: &ControlPlaneStatus) -> Option<String> {
    let rollout = status
        .rollout
        .as_ref()
        .filter(|it| it.phase == RolloutPhase::Rolling)?;
    let (name, plan) = rollout.machine.as_ref().zip(rollout.plan.as_ref())?;
    let own = plan.machines.iter().filter(|it| it.name == *name);
    let steps: Vec<PlanStep> = PlanStep::read(own.flat_map(|it| &it.steps)).collect();
    let pods = [
        (MachinePod::Etcd, "etcd"),
        (MachinePod::ApiServer, "the API server"),
        (MachinePod::ControllerManager, "the controller manager"),
        (MachinePod::Scheduler, "the scheduler"),
    ];
    let pods: Vec<&str> = pods
        .into_iter()
        .filter(|(pod, _)| steps.iter().any(|it| it.pod() == Some(*pod)))
        .map(|it| it.1)
        .collect();
    let doing = match rollout.step? {
        RolloutStep::Pull => "preparing to update".to_owned(),
        RolloutStep::Drain => "draining".to_owned(),
        RolloutStep::Release | RolloutStep::GiveUp | RolloutStep::Replace => "replacing".to_owned(),
        _ if steps.contains(&PlanStep::Reboot) => "rebooting".to_owned(),
        _ if pods.len() > 2 => "restarting the control plane on".to_owned(),
        _ => format!(
            "restarting {} on",
            joined(pods).as_deref().unwrap_or("the kubelet")
        ),
    };
    let total = plan.machines.len();
    let later = status
        .machines
        .iter()
        .filter(|row| row.name != *name && is_outdated(row, Some(plan)));
    Some(format!(
        "{doing} {name} ({} of {total})",
        total.saturating_sub(later.count()).max(1)
    ))
}

/// The same for the workers of a pool.
pub fn pool_step(pool: &NodePool) -> Option<String> {
    let status = pool.status.as_ref()?;
    let names = joined(status.rollout.as_ref()?.machines.iter().map(|it| &*it.name))?;
    Some(format!(
        "updating {names} ({} of {} workers are done)",
        status.up_to_date_replicas.unwrap_or(0),
        status.replicas.unwrap_or(0)
    ))
}

/// `is_explained`: another finding says why the control plane is not ready.
pub(super) fn of_control_plane(
    facts: &Facts<'_>,
    machines: &[Machine<'_>],
    is_explained: bool,
) -> Option<Finding> {
    let (view, shell) = (facts.view, &facts.shell);
    let lags = is_false(view.conditions(), UP_TO_DATE) && view.rotation().is_none();
    let working = |what: &str| Finding::new(Cause::Working, what);
    let of_members = message(view.etcd_conditions(), MEMBERSHIP_SETTLED);
    Some(match facts.phase {
        Phase::Deleting | Phase::Unseen => return facts.object().unexplained(),
        _ if let Some(finding) =
            of_rollout(facts).or_else(|| of_window(view.etcd_cluster()?, shell)) =>
        {
            finding
        }
        _ if let Some(finding) = of_joining(machines) => finding,
        _ if let Some(finding) = of_wave(facts) => finding,
        _ if is_explained => return None,
        _ if facts.is_reloading() => working("updating agents or certificates, without a restart"),
        Phase::Ready if lags => outdated(facts),
        Phase::Ready => return None,
        _ if view.changes_in_place() => Finding::new(
            Cause::RollingOut,
            "checking the cluster between two steps of a rollout",
        )
        .because(view.rollout().and_then(|it| it.message.as_ref())),
        // The status of the ControlPlane follows that of its EtcdCluster.
        Phase::Degraded if let Some(finding) = of_membership(view.etcd_conditions()) => finding,
        Phase::Degraded if of_members.is_some() => facts
            .object()
            .degraded("the control plane is not ready", of_members),
        _ => return facts.object().unexplained(),
    })
}

/// etcd's members are changing, also between two steps.
pub(super) fn of_membership(etcd: &[Condition]) -> Option<Finding> {
    let settled = find(etcd, MEMBERSHIP_SETTLED)?;
    // After a restore, the first rounds of probes allow no verdict.
    if settled.status == "Unknown" && is_true(etcd, QUORUM_HEALTHY) {
        return Some(Finding::new(Cause::Working, "checking the members of etcd"));
    }
    (Reason::of(settled) == Some(Reason::MembershipChanging))
        .then(|| Finding::new(Cause::Working, &settled.message))
}

pub(super) fn of_joining(machines: &[Machine<'_>]) -> Option<Finding> {
    let joining = machines
        .iter()
        .filter(|machine| machine.state == State::Joining);
    let names = joined(joining.map(|machine| machine.name))?;
    Some(Finding::new(
        Cause::Joining,
        format!("waiting for {names} to join"),
    ))
}

/// A change waits for the cluster that this one follows.
fn of_wave(facts: &Facts<'_>) -> Option<Finding> {
    let waiting = facts.view.waiting()?;
    let cause = match waiting.blocked {
        Some(true) => Cause::LeaderMissing,
        _ => Cause::AwaitingLeader,
    };
    let (name, approval) = (
        facts.view.control_plane.name_any(),
        format!("{ANNOTATION_APPROVE}={}", waiting.hash),
    );
    let skip = facts.shell.kubectl_in_namespace(&[
        "annotate",
        "controlplanes.seedbed.dev",
        &name,
        &approval,
        "--overwrite",
    ]);
    let changes = joined(waiting.changes.iter().map(String::as_str))
        .map(|names| format!("it changes {names}"));
    Some(
        Finding::new(cause, &waiting.message)
            .because(changes)
            .advise("to go on without waiting", skip),
    )
}

fn outdated(facts: &Facts<'_>) -> Finding {
    let finding = Finding::new(Cause::Outdated, "some machines are not up to date")
        .because(facts.message(UP_TO_DATE));
    let has_plan = facts
        .view
        .rollout()
        .is_some_and(|it| it.phase != RolloutPhase::Idle);
    match has_plan || facts.view.control_plane.spec.has_agent() {
        true => finding.advise("see what they need", facts.shell.seedbed("plan")),
        false => finding.advise(
            "update them, because a machine keeps what it has booted from",
            None,
        ),
    }
}

/// A rollout is at one of the machines.
fn of_rollout(facts: &Facts<'_>) -> Option<Finding> {
    let (view, rollout) = (facts.view, facts.view.rollout()?);
    let awaited = rollout.message.as_ref();
    let finding = match view.reimaged() {
        Some(name) => Finding::new(
            Cause::AwaitingMachines,
            format!("{name} must be reimaged once it is released"),
        )
        .because(awaited)
        .advise("see whether it is released", facts.shell.seedbed("plan")),
        None => {
            // Only these steps can wait for something that a person should know of.
            let may_last = matches!(rollout.step?, RolloutStep::Pull | RolloutStep::Drain);
            Finding::new(Cause::RollingOut, rollout_step(view.status()?)?)
                .because(awaited.filter(|_| may_last))
        }
    };
    Some(finding.on(rollout.machine.as_ref()?))
}

/// A machine may restart, and no member changes meanwhile.
pub(super) fn of_window(cluster: &EtcdCluster, shell: &Shell<'_>) -> Option<Finding> {
    let window = cluster
        .status
        .as_ref()?
        .pending_operation
        .as_ref()
        .filter(|it| it.is_window())?;
    let name = window.machine.as_ref()?;
    if window
        .reason
        .as_deref()
        .and_then(RolloutWindow::parse)
        .is_some()
    {
        return Some(Finding::new(Cause::RollingOut, format!("updating {name}")).on(name));
    }
    let secret = secret_names::machine_config(&cluster.name_any(), &name.parse().ok()?);
    let end = shell.kubectl_in_namespace(&[
        "annotate",
        "secret",
        &secret,
        "seedbed.dev/window-requested-",
    ]);
    Some(
        Finding::new(Cause::AwaitingRestart, format!("{name} may restart now"))
            .on(name)
            .advise("restart it, and then withdraw the request", end),
    )
}

pub(super) fn of_rotation(facts: &Facts<'_>) -> Option<Finding> {
    let rotation = facts.view.rotation()?;
    let keys = joined(rotation.keys.iter().map(|key| key.as_str()))
        .map(|keys| format!("this is for {keys}"));
    let new = |cause| {
        Finding::new(cause, rotation_step(rotation.phase))
            .because(&keys)
            .because([&rotation.message])
    };
    Some(match rotation.phase {
        RotationPhase::Refused => new(Cause::Degraded).advise(
            "remove that obstacle, or take back the request in spec.certificates",
            None,
        ),
        _ if rotation.hash.is_some() => {
            // Without these, the command would go on to replace all keys.
            let keys = rotation
                .keys
                .iter()
                .map(|key| format!(" --key {}", key.as_str()));
            let command = facts.shell.rotate() + &String::from_iter(keys);
            new(Cause::AwaitingApproval).advise("approve the next step", command)
        }
        _ => new(Cause::Rotating),
    })
}

/// What a pool means for its control plane, beside the findings about its workers.
pub(super) fn of_pool(
    facts: &Facts<'_>,
    pool: &NodePool,
    machines: &[Machine<'_>],
) -> Option<Finding> {
    let (name, conditions) = (pool.name_any(), node_pool::conditions(pool));
    let why = message(conditions, STALLED).or(message(conditions, READY));
    let is_explained = machines.iter().any(|machine| {
        !matches!(machine.state, State::Serving | State::Changing) && machine.is_in(pool)
    });
    let needs_person = |state: &str| {
        Finding::new(Cause::PoolStalled, format!("NodePool {name} {state}"))
            .because(why)
            .advise(
                "look at the pool",
                facts.shell.seedbed_for("explain", &[&name]),
            )
    };
    let leaving = Owner::of_pool(pool).finding(&facts.shell, facts.view.now);
    let leaving = leaving.map(|finding| Finding {
        is_concern: finding.severity.needs_a_person(),
        ..finding
    });
    let is_blocked = leaving
        .as_ref()
        .is_some_and(|finding| finding.cause == Cause::DrainBlocked);
    Some(match node_pool::progress(pool) {
        Phase::Stalled if is_blocked => leaving?,
        Phase::Stalled | Phase::Paused => needs_person("waits for you"),
        _ if let Some(finding) = leaving => finding,
        _ if let Some(step) = pool_step(pool) => Finding::new(Cause::RollingOut, step),
        _ if is_explained || facts.phase != Phase::Ready => return None,
        Phase::Ready => return None,
        Phase::Changing if facts.view.waiting().is_some() => return None,
        Phase::Degraded => needs_person("is not ready"),
        _ => Finding::new(Cause::Working, format!("NodePool {name} is changing")).because(why),
    })
}
