//! Changes the settings of kubelets, and tells which have restarted.

use std::sync::Arc;

use anyhow::Result;
use serde_json::json;
use testbed::machine::Machine;

use crate::manifest::{Base, Edit};

/// With this file, an agent tells systemd to restart the kubelet. It is gone afterwards.
pub(super) const CALL: &str = "/var/lib/seedbed/agent/kubelet";

pub(super) fn max_pods(count: u8) -> Edit {
    Edit::of(Base::Demo).spec(json!({"kubelet": {"config": {"maxPods": count}}}))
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

validate![max_pods(98)];
