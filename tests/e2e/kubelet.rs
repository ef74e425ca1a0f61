//! Changes the settings of kubelets, and tells which have restarted.

use std::sync::Arc;

use anyhow::Result;
use serde_json::json;
use testbed::machine::Machine;

use crate::cluster::Cluster;
use crate::reprovision::edit;

/// With this file, an agent tells systemd to restart the kubelet. It is gone afterwards.
pub(super) const CALL: &str = "/var/lib/seedbed/agent/kubelet";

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
