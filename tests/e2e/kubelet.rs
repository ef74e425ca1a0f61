//! Changes the settings of kubelets, and tells which have restarted.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::machine::Machine;

use crate::cluster::Cluster;
use crate::reprovision::edit;

/// With this file, an agent tells systemd to restart the kubelet. It is gone afterwards.
const CALL: &str = "/var/lib/seedbed/agent/kubelet";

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
