//! New kubelet settings reach running machines. One kubelet after another restarts, and gets its old files back if it does not
//! start. No static pod restarts.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::wait::block_until;

use crate::cluster::{Cluster, soon};
use crate::in_place::begin;
use crate::renewal::containers;
use crate::reprovision::{edit, wait_failed, wait_idle};
use crate::stage::{self, MachineStage, tell};
use crate::{kills, pods};

/// Longest wait for a change of three machines, one after another, during which the operator may be killed several times.
const LIMIT: Duration = Duration::from_secs(20 * 60);
/// With this file, an agent tells systemd to restart the kubelet. It is gone afterwards.
const CALL: &str = "/var/lib/seedbed/agent/kubelet";

#[test]
fn settings_of_kubelets_reach_machines_that_run() {
    stage::run_alone(|stage| kills::with_an_operator(stage, "kubelets", changed));
}

fn changed(stage: &MachineStage) -> Result<()> {
    let (cluster, machines) = begin(stage, "kubelets")?;
    let before = containers(&cluster)?;
    let load = cluster.load(&SOME)?;
    set_max_pods(&cluster, 99)?;
    wait_idle(&cluster, LIMIT)?;
    for machine in &machines {
        wait_max_pods(&cluster, machine, "99")?;
    }
    let seen = load.end()?;
    tell(&cluster.name, &format!("all kubelets restarted: {seen:?}"));
    seen.check_nothing_failed(Changes::rollouts(1))?;
    let now = containers(&cluster)?;
    ensure!(now == before, "before: {before:#?}, now: {now:#?}");
    check_nothing_is_left(&machines)
}

#[test]
fn a_kubelet_that_does_not_start_goes_back_and_no_other_one_is_touched() {
    stage::run(|stage| kills::with_an_operator(stage, "kubelet-reverted", reverted));
}

fn reverted(stage: &MachineStage) -> Result<()> {
    let (cluster, machines) = begin(stage, "kubelet-reverted")?;
    let before = containers(&cluster)?;
    let started = started(&machines)?;
    break_kubelets(&cluster)?;
    let (touched, why) = wait_failed(&cluster, LIMIT)?;
    // Nobody waits two minutes for an answer.
    let named = [
        "kubelet has ended",
        "last with: ",
        "/var/lib/kubelet/config.yaml",
    ];
    ensure!(named.iter().all(|name| why.contains(name)), "{why}");
    tell(&cluster.name, &format!("{touched}: {why}"));
    check_restarted(&machines, &started, &touched)?;
    check_nothing_is_left(&machines)?;

    mend_kubelets(&cluster)?;
    wait_idle(&cluster, LIMIT)?;
    cluster.wait_ready()?;
    let now = containers(&cluster)?;
    ensure!(now == before, "before: {before:#?}, now: {now:#?}");
    Ok(())
}

#[test]
fn pods_leave_a_control_plane_machine_before_its_kubelet_restarts() {
    stage::run(|stage| kills::with_an_operator(stage, "kubelet-drained", drained));
}

fn drained(stage: &MachineStage) -> Result<()> {
    let (cluster, machines) = begin(stage, "kubelet-drained")?;
    for (path, value) in [
        ("/spec/taints", json!([])),
        ("/spec/rollout/drain", json!("Always")),
    ] {
        edit(
            &cluster,
            &json!({"op": "add", "path": path, "value": value}),
        )?;
    }
    pods::run_protected(&cluster, machines[0].name())?;
    // Eviction would respect its budget for ten minutes.
    cluster.kubectl(&["delete", "poddisruptionbudget", "protected"])?;
    set_max_pods(&cluster, 99)?;
    wait_idle(&cluster, LIMIT)?;
    let pod = ["get", "pod", "protected", "--ignore-not-found", "-o=name"];
    let left = cluster.kubectl(&pod)?;
    ensure!(left.is_empty(), "{left} was not evicted");
    soon(|| {
        let cordoned = "-o=jsonpath={.items[*].spec.unschedulable}";
        let found = cluster.kubectl(&["get", "nodes", cordoned])?;
        ensure!(found.is_empty(), "Nodes are left cordoned: {found}");
        Ok(())
    })?;
    tell(&cluster.name, "all machines were drained, and take pods");
    check_nothing_is_left(&machines)
}

/// Sets a cgroup that does not exist. Only a kubelet on its machine can tell that this is wrong, and it ends at once.
pub(super) fn break_kubelets(cluster: &Cluster<'_>) -> Result<()> {
    let path = "/spec/kubelet/config/cgroupRoot";
    edit(
        cluster,
        &json!({"op": "add", "path": path, "value": "/missing"}),
    )
}

/// Replaces the setting of [`break_kubelets`] with one that works.
pub(super) fn mend_kubelets(cluster: &Cluster<'_>) -> Result<()> {
    let path = "/spec/kubelet/config/cgroupRoot";
    edit(cluster, &json!({"op": "remove", "path": path}))?;
    set_max_pods(cluster, 99)
}

pub(super) fn set_max_pods(cluster: &Cluster<'_>, count: i64) -> Result<()> {
    edit(
        cluster,
        &json!({"op": "add", "path": "/spec/kubelet/config/maxPods", "value": count}),
    )
}

/// Waits until a Node has this capacity of pods, which its kubelet reports at most ten seconds after its start.
pub(super) fn wait_max_pods(cluster: &Cluster<'_>, machine: &Machine, count: &str) -> Result<()> {
    block_until("a Node with its new settings", LIMIT, || {
        let node = cluster.kubectl(&["get", "node", machine.name(), "-o", "json"])?;
        let node: Value = serde_json::from_str(&node)?;
        let pods = &node["status"]["capacity"]["pods"];
        ensure!(pods == count, "{}: {pods}", machine.name());
        Ok(())
    })
}

/// When systemd started the kubelet of each machine.
pub(super) fn started(machines: &[Arc<Machine>]) -> Result<Vec<String>> {
    let show = [
        "systemctl",
        "show",
        "--property=ExecMainStartTimestampMonotonic",
        "kubelet",
    ];
    machines.iter().map(|machine| machine.exec(&show)).collect()
}

/// Checks that the kubelet of this machine has restarted since `before`, and no other one.
pub(super) fn check_restarted(
    machines: &[Arc<Machine>],
    before: &[String],
    touched: &str,
) -> Result<()> {
    let now = started(machines)?;
    for (machine, (first, last)) in machines.iter().zip(before.iter().zip(&now)) {
        let (name, has_restarted) = (machine.name(), first != last);
        ensure!(
            has_restarted == (name == touched),
            "{name}: {first}, {last}"
        );
    }
    Ok(())
}

pub(super) fn check_nothing_is_left(machines: &[Arc<Machine>]) -> Result<()> {
    for machine in machines {
        let is_there = machine.file(CALL).exists();
        ensure!(!is_there, "{} has {CALL}", machine.name());
    }
    Ok(())
}
