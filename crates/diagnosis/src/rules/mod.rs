//! The rules: facts go in, and findings come out. Consequences fold into their cause.
//!
//! `machine` gives each machine a state, and `faults` explains the broken ones. `cluster` has what stops everything, `object` what
//! any kind may wait for, `changes` what is planned, `leaving` what is out of service, `delivery` what the seed's delivery
//! reports, `pods` what the pod check has found, `addons` what is optional, `protection` what is open, and `upkeep` the rest.
//! `outage` takes over when no object can be read. `ready` says when `seedbed up` may end, and `shell` writes the commands.

mod addons;
mod changes;
mod cluster;
mod delivery;
mod facts;
mod faults;
mod finding;
mod leaving;
mod machine;
mod object;
mod outage;
mod pods;
mod protection;
mod ready;
mod shell;
#[cfg(test)]
mod tests;
mod upkeep;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use seedbed_core::builtin;
use seedbed_core::conditions::{ETCD_HEALTHY, Reason, STALLED, true_reason};
use seedbed_core::crd::{EtcdCluster, NodePool};
use seedbed_core::objects::ledger::is_restored;

pub use self::changes::{pool_step, rollout_step};
pub use self::facts::Facts;
pub(crate) use self::faults::due_for_set_up;
pub use self::faults::of_probes;
pub use self::finding::{Cause, Finding, capitalized};
use self::leaving::Owner;
pub use self::machine::{Machine, State, of_members};
pub(crate) use self::object::{Object, stall_in_words};
pub use self::outage::{of_api_servers, of_outage, of_restore};
pub use self::ready::Obstacle;
pub use self::shell::{Flags, Shell, is_script};
pub use self::upkeep::unprotected;
use super::{Phase, find};
use crate::etcd_cluster::restore_step;
use crate::probes::Probes;

/// The findings of a control plane with its etcd and its pools, and the state of each machine.
pub(crate) fn of_control_plane<'a>(facts: &Facts<'a>) -> (Vec<Finding>, Vec<Machine<'a>>) {
    let machines = machine::all(facts);
    (findings(facts, &machines), machines)
}

/// Without the `facts` of its control plane, nothing is said of single workers.
pub(crate) fn of_node_pool(pool: &Object<'_, NodePool>, facts: Option<&Facts<'_>>) -> Vec<Finding> {
    // While it waits for an API server, its rows are old.
    let facts = facts.filter(|_| !pool.is_left_alone() && pool.progress != Phase::Preparing);
    let leaving =
        facts.and_then(|facts| Owner::of_pool(pool.object).finding(pool.shell, facts.view.now));
    let obstacle = pool
        .obstacle()
        .filter(|_| !explains_stall(leaving.as_ref(), pool.conditions));
    let mut found = Vec::from_iter(obstacle.into_iter().chain(leaving));
    if let Some(facts) = facts {
        let workers = Vec::from_iter(machine::workers(facts, pool.object));
        let mut of_workers = faults::of_machines(facts, &workers);
        of_workers.retain(|finding| match &finding.machine {
            Some(name) => workers.iter().any(|worker| worker.name == name),
            None => finding.cause != Cause::AddonUnready,
        });
        of_workers
            .iter_mut()
            .for_each(|finding| finding.is_concern = false);
        found.extend(of_workers.into_iter().chain(changes::of_joining(&workers)));
        if pool.progress != Phase::Ready {
            add_endpoint(
                &mut found,
                cluster::of_endpoint(facts, &machine::all(facts)),
            );
        }
    }
    found.extend(pool_step(pool.object).map(|step| Finding::new(Cause::RollingOut, step)));
    if found.is_empty() {
        found.extend(pool.unexplained());
    }
    found
}

/// Whether a blocked drain is why an object with these `conditions` is stalled.
fn explains_stall(leaving: Option<&Finding>, conditions: &[Condition]) -> bool {
    leaving.is_some_and(|finding| finding.cause == Cause::DrainBlocked)
        && true_reason(conditions, STALLED) == Some(Reason::RolloutHeld)
}

pub(crate) fn of_etcd_cluster(etcd: &Object<'_, EtcdCluster>, now: Timestamp) -> Vec<Finding> {
    let (cluster, shell) = (etcd.object, etcd.shell);
    let members = cluster
        .status
        .as_ref()
        .map_or(&[][..], |status| &status.members);
    let outage = find(etcd.conditions, ETCD_HEALTHY)
        .and_then(|health| cluster::of_etcd(health, members, false, shell));
    if etcd.is_left_alone() {
        return Vec::from_iter(etcd.obstacle());
    } else if let Some(finding) = outage.or_else(|| of_restore_step(etcd.conditions, shell)) {
        return vec![finding];
    }
    let machines = machine::of_members(cluster, etcd.progress, now);
    let due = machines
        .iter()
        .filter(|machine| machine.state == State::Unprovisioned);
    let config = cluster.spec.machine_config.as_ref();
    let mut found = Vec::from_iter(etcd.obstacle());
    for machine in &machines {
        if let State::Broken(cause) = machine.state {
            found.push(faults::of_fault(shell, machine, cause));
        }
    }
    found.extend(faults::unprovisioned(
        due,
        &cluster.name_any(),
        config,
        is_restored(Some(cluster)),
        shell,
    ));
    let object = format!("etcdclusters.seedbed.dev/{}", cluster.name_any());
    found.extend(delivery::of_machines(&machines, &object, shell));
    found.extend(changes::of_window(cluster, shell).or_else(|| changes::of_joining(&machines)));
    if found.is_empty() {
        let changing =
            changes::of_membership(etcd.conditions).filter(|_| etcd.progress == Phase::Degraded);
        found.extend(changing.or_else(|| etcd.unexplained()));
    }
    found.extend(upkeep::of_quota(members, shell));
    found.extend(upkeep::of_backups(etcd.conditions, shell));
    found
}

/// While no operator runs, that is all there is to say of an object that commands cannot look at themselves.
pub(crate) fn unless_stale<K>(
    findings: Vec<Finding>,
    object: &Object<'_, K>,
    probes: &Probes,
    now: Timestamp,
) -> Vec<Finding> {
    let stopped = cluster::of_operator(probes, object.progress, object.shell, now)
        .filter(|_| probes.operator.is_stopped());
    stopped.map_or(findings, |stopped| vec![stopped])
}

fn of_restore_step(etcd: &[Condition], shell: &Shell<'_>) -> Option<Finding> {
    Some(
        Finding::new(Cause::Working, restore_step(etcd)?)
            .advise("to follow the restore", shell.restore()),
    )
}

/// Kubelets, kube-proxy and the network plugin use the endpoint, so a dead one explains their faults.
fn add_endpoint(found: &mut Vec<Finding>, endpoint: Option<Finding>) {
    if endpoint
        .as_ref()
        .is_some_and(|finding| finding.cause == Cause::EndpointDown)
    {
        let follow = [
            Cause::NodeNotReady,
            Cause::PodFailing,
            Cause::AddonUnready,
            Cause::PortBlocked,
        ];
        found.retain(|finding| !follow.contains(&finding.cause) && !finding.cause.is_of_pods());
    }
    found.extend(endpoint);
}

fn findings(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Vec<Finding> {
    let view = facts.view;
    // Without writes, no status and no Node is up to date.
    if let Some(finding) = cluster::of_writes(facts) {
        return vec![finding];
    } else if matches!(
        facts.phase,
        Phase::Deleting | Phase::Paused | Phase::MachinesInUse
    ) {
        return Vec::from_iter(cluster::of_phase(facts));
    } else if let Some(restore) = of_restore_step(view.etcd_conditions(), &facts.shell)
        .filter(|_| !facts.probes.operator.is_stopped())
    {
        return vec![restore];
    }
    let mut found = faults::of_machines(facts, machines);
    // A system pod that fails explains more, and so does a machine that is down with CoreDNS on it.
    if found
        .iter()
        .all(|it| it.cause.is_of_pods() || it.cause == Cause::AddonUnready)
    {
        found.extend(pods::of_other_nodes(facts, machines));
    }
    add_endpoint(&mut found, cluster::of_endpoint(facts, machines));
    found.extend(cluster::of_checks(facts));
    let has = |causes: &[Cause]| found.iter().any(|it| causes.contains(&it.cause));
    let has_failing_pods = has(&[
        Cause::EndpointDown,
        Cause::PodFailing,
        Cause::NoNetwork,
        Cause::PodsCannotStart,
        Cause::PodsCutOff,
    ]);
    let has_failing_addon = has(&[Cause::AddonUnready]);
    let is_held_by_machine = has(&[
        Cause::MachineDown,
        Cause::KubeletDown,
        Cause::AgentDown,
        Cause::MemberDown,
    ]) && true_reason(view.conditions(), STALLED)
        == Some(Reason::RolloutHeld);
    if !facts.probes.operator.is_stopped() {
        found.extend(of_phase_and_leaving(facts, is_held_by_machine));
        found.extend(changes::of_control_plane(
            facts,
            machines,
            found
                .iter()
                .any(|finding| finding.cause != Cause::EndpointHostGone),
        ));
        found.extend(changes::of_rotation(facts));
        found.extend(
            facts
                .pools
                .iter()
                .filter_map(|pool| changes::of_pool(facts, pool, machines)),
        );
        found.extend(upkeep::all(facts));
        found.extend(upkeep::of_kubeconfigs(facts));
        found.extend(addons::all(facts));
        found.extend(protection::all(facts));
        if !has_failing_pods {
            found.extend(of_components(facts, machines, has_failing_addon));
        }
    }
    found.extend(cluster::of_operator(
        facts.probes,
        facts.phase,
        &facts.shell,
        view.now,
    ));
    found
}

/// What the phase and the machines that leave have to say. A stall is left out if a machine, a drain or a missing leader explains it.
fn of_phase_and_leaving(facts: &Facts<'_>, is_held_by_machine: bool) -> Vec<Finding> {
    let view = facts.view;
    let leaving = Owner::of_control_plane(&view.control_plane).finding(&facts.shell, view.now);
    let lacks_leader = view
        .waiting()
        .is_some_and(|waiting| waiting.blocked == Some(true))
        && true_reason(view.conditions(), STALLED) == Some(Reason::RolloutHeld);
    let is_explained =
        is_held_by_machine || lacks_leader || explains_stall(leaving.as_ref(), view.conditions());
    let of_phase = cluster::of_phase(facts).filter(|_| !is_explained);
    of_phase.into_iter().chain(leaving).collect()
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
