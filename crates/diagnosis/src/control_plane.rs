//! The verdict on a control plane, with its parts in a few words and figures.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{
    AVAILABLE, CERTIFICATES_VALID, CONTROLLERS_RUNNING, ENDPOINT_REACHABLE, ETCD_HEALTHY,
    MACHINE_CONFIGS_PUBLISHED, PODS_WORKING, RECONCILING, Reason, STALLED, UP_TO_DATE,
    WRITES_ACCEPTED, is_stalled_outside_rollout, is_true, true_reason,
};
use seedbed_core::crd::{MachineStatus, RotationPhase};
use seedbed_core::domain::NodeName;
use seedbed_core::objects::ledger::is_restored;
use serde::Serialize;

use crate::etcd_cluster::{Health, restore_step};
use crate::probes::Probes;
use crate::rules::{due_for_set_up, of_control_plane};
use crate::summary::of_outage;
use crate::view::{View, expected_secrets, rotation_step};
use crate::{Cause, Facts, Finding, Flags, Machine, Phase, Summary, Tone, Verdict, find};

/// The summary of a control plane, and everything unusual about its parts.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report<'a> {
    /// What to know first.
    pub summary: Summary,
    /// Unlike the exit code, it also counts backups, workers, and advice for a cluster that is ready.
    pub health: Tone,
    /// Causes only, the worst first.
    pub findings: Vec<Finding>,
    /// What a person has to do about backups, DNS, the network and workers.
    pub concerns: Vec<String>,
    #[serde(skip)]
    pub machines: Vec<Machine<'a>>,
    /// Whether there is an API to use.
    pub is_available: bool,
    /// Unusual conditions, without those that machines or members explain better.
    pub warnings: Vec<&'a Condition>,
    /// What the operator cannot check although an API server is ready, so that "healthy" says nothing about it.
    pub unknown: Vec<&'a Condition>,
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
    pub fn of(facts: &Facts<'a>) -> Self {
        let (view, conditions) = (facts.view, facts.view.conditions());
        let (findings, machines) = of_control_plane(facts);
        let Verdict {
            mut summary,
            health,
            findings,
        } = Verdict::of(findings, facts.phase, conditions);
        let cause = findings.first().map(|worst| worst.cause);
        if cause.and_then(of_outage).is_none() {
            summary = in_own_words(view, cause, summary);
        }
        let concerns = findings
            .iter()
            .filter(|finding| finding.severity.needs_a_person() && finding.is_concern);
        let due = due_for_set_up(facts, &machines).filter(|machine| machine.pool.is_none());
        let etcd = view.etcd_status().map(Health::of);
        let (ready, unready): (Vec<_>, Vec<_>) = view.machines().partition(|machine| {
            machine.api_server_ready == Some(true) && machine.node_ready == Some(true)
        });
        let is_ill = |etcd: &Health<'_>| etcd.problem.is_some() || !etcd.unhealthy.is_empty();
        let has_details = !unready.is_empty() || etcd.as_ref().is_some_and(is_ill);
        let is_published = is_true(conditions, MACHINE_CONFIGS_PUBLISHED);
        let secrets = view.secrets.as_ref().ok().filter(|_| is_published);
        let listed = view.status().map_or(0, |status| status.machines.len());
        Self {
            is_available: is_true(conditions, AVAILABLE) && summary.phase != Phase::Deleting,
            warnings: warnings(conditions, has_details),
            unknown: [
                ENDPOINT_REACHABLE,
                CONTROLLERS_RUNNING,
                WRITES_ACCEPTED,
                PODS_WORKING,
            ]
            .into_iter()
            .filter_map(|check| find(conditions, check))
            .filter(|check| check.status == "Unknown" && !check.message.is_empty())
            .collect(),
            etcd,
            ready_machines: ready.len(),
            spares: listed - ready.len() - unready.len(),
            unready_machines: unready,
            to_boot: due
                .filter_map(|machine| machine.name.parse().ok())
                .collect(),
            missing_secrets: secrets.map(|secrets| {
                let expected = expected_secrets(&view.control_plane).into_iter();
                expected.filter(|name| !secrets.contains(name)).collect()
            }),
            concerns: concerns.map(Finding::in_one_line).collect(),
            health,
            summary,
            findings,
            machines,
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
    Report::of(&Facts::new(view, [], &Probes::default(), &Flags::default())).summary
}

/// Says in the words of a control plane what the `summary` says of any kind. `cause` is that of the worst finding.
fn in_own_words(view: &View, cause: Option<Cause>, summary: Summary) -> Summary {
    let says = |(is, next): (&str, &str)| Summary {
        is: is.to_owned(),
        next: next.to_owned(),
        ..summary.clone()
    };
    match (cause, summary.phase) {
        (_, Phase::Ready | Phase::Changing) if let Some(state) = awaiting_leader(view) => {
            says((&state, "the change begins once it has soaked there"))
        }
        (_, Phase::Stalled) => stalled(view, summary),
        (_, Phase::Ready) => rotating(view, summary),
        (_, Phase::Changing) | (Some(Cause::RollingOut | Cause::Joining), Phase::Degraded) => {
            rotating(view, says(changing(view, cause)))
        }
        (_, phase) => in_words(view, phase).map_or(summary.clone(), says),
    }
}

fn awaiting_leader(view: &View) -> Option<String> {
    let (waiting, leader) = (view.waiting()?, &view.control_plane.spec.follows()?.name);
    let is_busy = view.rotation().is_some()
        || view
            .rollout()
            .is_some_and(|rollout| rollout.machine.is_some());
    (!is_busy).then(|| match &waiting.until {
        Some(until) => format!("waiting for {leader} until {until}"),
        None => format!("waiting for {leader}"),
    })
}

/// The state and what happens next. `None`: they are the same for every kind.
fn in_words(view: &View, phase: Phase) -> Option<(&str, &str)> {
    let recovers = "it recovers when every machine answers";
    Some(match phase {
        Phase::Degraded if is_true(view.conditions(), AVAILABLE) => {
            ("degraded, API available", recovers)
        }
        Phase::Degraded => ("degraded, API unavailable", recovers),
        Phase::EtcdStalled => (
            "stalled by its etcd",
            "nothing until the problem of its EtcdCluster is solved",
        ),
        Phase::Deleting => (
            "being deleted",
            "its EtcdCluster and Secrets go with it, the copy of its keys stays, machines are not touched",
        ),
        Phase::AwaitingEtcd => (
            "waiting for its EtcdCluster",
            "machine configs are published as soon as a member of it has answered",
        ),
        Phase::Preparing => (
            "being prepared",
            "certificates are issued and machine configs published, within seconds",
        ),
        Phase::AwaitingMachines if is_restored(view.etcd_cluster()) => (
            "waiting for its machines",
            "the restored machine starts its API server, then the others join one at a time",
        ),
        Phase::AwaitingMachines => (
            "waiting for its machines",
            "etcd and the API servers start as machines come up, in any order",
        ),
        Phase::Starting => (
            "starting",
            "etcd, API servers and Nodes come up by themselves",
        ),
        Phase::MachinesInUse => (
            "waiting for machines that run another cluster",
            "nothing until you have decided about that cluster",
        ),
        Phase::Completing
            if true_reason(view.conditions(), RECONCILING) == Some(Reason::AddonFailed) =>
        {
            (
                "serving, without one of its addons",
                "it is tried again; repairs, renewals and rollouts go on",
            )
        }
        Phase::Completing => (
            "almost ready: all API servers answer",
            "kubeadm's objects, kube-proxy and CoreDNS are applied",
        ),
        Phase::Draining => (
            "taking machines out of service",
            "their pods move, then their Nodes are deleted",
        ),
        _ => return None,
    })
}

/// A change is on its way to the machines, or etcd's members change.
fn changing(view: &View, cause: Option<Cause>) -> (&str, &str) {
    match (true_reason(view.conditions(), RECONCILING), cause) {
        _ if let Some(step) = restore_step(view.etcd_conditions()) => ("being restored", step),
        (Some(Reason::AwaitingWindow), _) => (
            "waiting for a maintenance window",
            "the next machine changes when it opens",
        ),
        (Some(Reason::EndpointChanging), _) => (
            "changing its endpoint",
            "clients move once every machine reaches the cluster there",
        ),
        (Some(Reason::RollingOut), _) | (_, Some(Cause::RollingOut)) => {
            ("rolling out a change", "machines change one after another")
        }
        (_, Some(Cause::AwaitingRestart)) => (
            "waiting for a machine to restart",
            "etcd's members can change again afterwards, or after 15 minutes",
        ),
        (Some(Reason::StepHeld), _) if cause != Some(Cause::AwaitingMachines) => (
            "unable to change its etcd members safely",
            "nothing until that is safe",
        ),
        _ => (
            "changing its members",
            "one member of etcd changes at a time",
        ),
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
    summary.next = format!("{}; {}", rotation_step(rotation.phase), rotation.message);
    summary
}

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
    summary
}
