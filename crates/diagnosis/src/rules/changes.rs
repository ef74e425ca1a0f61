//! Planned changes: what happens now, and where they need a person.

use kube::ResourceExt;
use seedbed_core::conditions::{
    MEMBERSHIP_SETTLED, READY, RECONCILING, Reason, STALLED, UP_TO_DATE, true_reason,
};
use seedbed_core::crd::{ControlPlaneStatus, NodePool, RolloutPhase, RolloutStep, RotationPhase};
use seedbed_core::machine::MachinePod;
use seedbed_core::objects::marks::RolloutWindow;
use seedbed_core::pki::secret_names;
use seedbed_core::rollout::PlanStep;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::machine::{Machine, State};
use crate::view::{is_outdated, rotation_step};
use crate::{Outcome, Phase, is_false, joined, message, node_pool};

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
    let joining = joined(
        machines
            .iter()
            .filter(|it| it.state == State::Joining)
            .map(|it| it.name),
    );
    let is_held = true_reason(view.conditions(), RECONCILING) == Some(Reason::StepHeld);
    let lags = is_false(view.conditions(), UP_TO_DATE) && view.rotation().is_none();
    let working = |what: &str| Finding::new(Cause::Working, what);
    let degraded = |what: &str, why: Option<&str>| {
        Finding::new(Cause::Degraded, what)
            .because(why)
            .advise("look at the details", shell.seedbed("explain"))
    };
    Some(match facts.phase {
        Phase::Deleting => return None,
        Phase::Unseen => working("the operator has not seen this spec yet").advise(
            "if this lasts for more than a minute, check that the operator runs and watches \
             this namespace",
            None,
        ),
        _ if let Some(finding) = of_rollout(facts).or_else(|| of_window(facts)) => finding,
        _ if let Some(names) = joining => {
            Finding::new(Cause::Joining, format!("waiting for {names} to join"))
        }
        _ if is_explained => return None,
        _ if facts.is_reloading() => working("updating agents or certificates, without a restart"),
        Phase::Ready if lags => outdated(facts),
        Phase::Ready => return None,
        _ if view.changes_in_place() => Finding::new(
            Cause::RollingOut,
            "checking the cluster between two steps of a rollout",
        )
        .because(view.rollout().and_then(|it| it.message.as_ref())),
        Phase::Changing if is_held => degraded(
            "etcd's members cannot change safely",
            facts.message(RECONCILING),
        ),
        Phase::Degraded => {
            let of_members = message(view.etcd_conditions(), MEMBERSHIP_SETTLED);
            // The status of the ControlPlane follows that of its EtcdCluster.
            if true_reason(view.etcd_conditions(), RECONCILING) == Some(Reason::MembershipChanging)
            {
                return Some(working(of_members?));
            }
            degraded(
                "the control plane is not ready",
                of_members.or(facts.message(READY)),
            )
        }
        _ => working(facts.message(RECONCILING)?),
    })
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
fn of_window(facts: &Facts<'_>) -> Option<Finding> {
    let window = facts
        .view
        .etcd_status()?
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
    let secret =
        secret_names::machine_config(&facts.view.control_plane.name_any(), &name.parse().ok()?);
    let end = facts.shell.kubectl_in_namespace(&[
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

pub(super) fn of_pool(
    facts: &Facts<'_>,
    pool: &NodePool,
    machines: &[Machine<'_>],
) -> Option<Finding> {
    let name = pool.name_any();
    let status = pool.status.clone().unwrap_or_default();
    let summary = node_pool::summary(pool, &status);
    let why = message(&status.conditions, STALLED).or(message(&status.conditions, READY));
    let is_explained = machines.iter().any(|it| {
        it.state != State::Serving
            && it
                .pool
                .is_some_and(|own| own.metadata.name == pool.metadata.name)
    });
    let needs_person = |state: &str| {
        Finding::new(Cause::PoolStalled, format!("NodePool {name} {state}"))
            .because(why)
            .advise(
                "look at the pool",
                facts.shell.seedbed_for("explain", &[&name]),
            )
    };
    Some(match summary.phase {
        _ if summary.exit_code() == Outcome::ActionNeeded.exit_code()
            || node_pool::outcome(pool) == Outcome::ActionNeeded =>
        {
            needs_person("waits for you")
        }
        _ if let Some(step) = pool_step(pool) => Finding::new(Cause::RollingOut, step),
        _ if is_explained || facts.phase != Phase::Ready => return None,
        Phase::Ready => return None,
        Phase::Degraded => needs_person("is not ready"),
        _ => Finding::new(Cause::Working, format!("NodePool {name} is changing")).because(why),
    })
}
