//! The one diagnosis: facts go in, and findings come out. Consequences fold into their cause.
//!
//! `machine` gives each machine a state, and `faults` explains the broken ones. `cluster` has what stops everything, `changes`
//! what is planned, `addons` what is optional, and `upkeep` the rest. `outage` takes over when no object can be read.
//! `shell` writes the commands.

mod addons;
mod changes;
mod cluster;
mod facts;
mod faults;
mod finding;
mod machine;
mod outage;
mod shell;
#[cfg(test)]
mod tests;
mod upkeep;

use seedbed_core::builtin;
use seedbed_core::conditions::{ETCD_HEALTHY, Reason, STALLED, true_reason};

pub use self::changes::{pool_step, rollout_step};
pub use self::facts::Facts;
pub use self::faults::{of_probes, to_set_up};
pub use self::finding::{Cause, Finding, capitalized};
pub use self::machine::{Machine, State};
pub use self::outage::{of_api_servers, of_outage, of_restore};
pub use self::shell::{Flags, Shell, is_script};
pub use self::upkeep::unprotected;
use super::{Phase, find};

pub struct Diagnosis<'a> {
    /// The worst comes first.
    pub findings: Vec<Finding>,
    pub machines: Vec<Machine<'a>>,
}

pub fn diagnose<'a>(facts: &Facts<'a>) -> Diagnosis<'a> {
    let machines = machine::all(facts);
    let mut findings = findings(facts, &machines);
    findings.sort_by_key(|finding| finding.cause);
    Diagnosis { findings, machines }
}

fn findings(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Vec<Finding> {
    let view = facts.view;
    let restore = find(view.etcd_conditions(), ETCD_HEALTHY)
        .filter(|it| Reason::of(it) == Some(Reason::Restoring));
    // Without writes, no status and no Node is up to date.
    if let Some(finding) = cluster::of_writes(facts) {
        return vec![finding];
    } else if matches!(
        facts.phase,
        Phase::Deleting | Phase::Paused | Phase::MachinesInUse
    ) {
        return Vec::from_iter(cluster::of_phase(facts));
    } else if let Some(restore) = restore.filter(|_| !facts.probes.operator.is_stopped()) {
        return vec![
            Finding::new(Cause::Working, &restore.message)
                .advise("to follow the restore", facts.shell.restore()),
        ];
    }
    let mut found = faults::of_machines(facts, machines);
    let endpoint = cluster::of_endpoint(facts, machines);
    let is_endpoint_down = endpoint
        .as_ref()
        .is_some_and(|it| it.cause == Cause::EndpointDown);
    if is_endpoint_down {
        // Kubelets, kube-proxy and the network plugin use it.
        found.retain(|it| {
            !matches!(
                it.cause,
                Cause::NodeNotReady | Cause::PodFailing | Cause::AddonUnready | Cause::PortBlocked
            )
        });
    }
    let has = |causes: &[Cause]| found.iter().any(|it| causes.contains(&it.cause));
    let has_failing_pods = is_endpoint_down || has(&[Cause::PodFailing, Cause::NoNetwork]);
    let has_failing_addon = has(&[Cause::AddonUnready]);
    let is_held_by_machine = has(&[
        Cause::MachineDown,
        Cause::KubeletDown,
        Cause::AgentDown,
        Cause::MemberDown,
    ]) && true_reason(view.conditions(), STALLED)
        == Some(Reason::RolloutHeld);
    if !facts.probes.operator.is_stopped() {
        found.extend(cluster::of_phase(facts).filter(|_| !is_held_by_machine));
        found.extend(changes::of_control_plane(
            facts,
            machines,
            !found.is_empty(),
        ));
        found.extend(changes::of_rotation(facts));
        found.extend(
            facts
                .pools
                .iter()
                .filter_map(|pool| changes::of_pool(facts, pool, machines)),
        );
        found.extend(upkeep::all(facts));
        found.extend(addons::all(facts));
        if !has_failing_pods {
            found.extend(of_components(facts, machines, has_failing_addon));
        }
    }
    found.extend(endpoint);
    found.extend(cluster::of_operator(facts));
    found
}

/// The first component that lacks pods. They are listed with causes before their effects.
fn of_components(
    facts: &Facts<'_>,
    machines: &[Machine<'_>],
    has_failing_addon: bool,
) -> Option<Finding> {
    let spec = &facts.view.control_plane.spec;
    let status = facts
        .view
        .status()
        .filter(|it| it.ready_replicas > Some(0))?;
    (status.components.iter())
        .filter(|it| {
            !has_failing_addon || builtin::optional_owner(spec, &it.namespace, &it.name).is_none()
        })
        .find_map(|it| upkeep::of_component(facts, it, machines))
}
