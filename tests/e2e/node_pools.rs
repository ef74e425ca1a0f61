//! Applies node pools, and boots their workers from user data.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::example;
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::manifest::{Base, Edit};
use crate::minimal;
use crate::stage::{MACHINES_LIMIT, MachineStage, SEED_LIMIT};

/// Adds a pool whose machines have the network plugin of `tests/testbed/assets/demo.yaml`.
pub fn pool(cluster: &str, name: &str, mut spec: Value) -> Result<Edit> {
    spec["controlPlaneRef"] = json!({"name": cluster});
    spec["machineConfig"] = example::control_plane(cluster)?["spec"]["machineConfig"].take();
    Ok(Edit::of(Base::Demo).with_object(minimal::node_pool(json!({
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": spec,
    }))))
}

/// Provides a machine with the user data of its own Secret, or of an open pool's, switched off.
pub fn worker(
    stage: &MachineStage,
    cluster: &str,
    secret: &str,
    name: &str,
    address: Ipv4Addr,
) -> Result<Arc<Machine>> {
    let what = format!("the user data of {secret}");
    let user_data = block_until(&what, SEED_LIMIT, || stage.user_data(cluster, secret))?;
    stage.machine_from(name, address, &user_data)
}

pub fn wait_pool(stage: &MachineStage, name: &str, condition: &str) -> Result<()> {
    let what = format!("pool {name} to be {condition}");
    block_until(&what, MACHINES_LIMIT, || {
        let object = stage.get("nodepool", name)?;
        let yes = condition_of(&object, condition) == Some("True");
        ensure!(yes, "{name} is not {condition}: {:#}", object["status"]);
        Ok(())
    })
}

/// Waits until the kubelet has the serving certificate that it has requested.
pub fn wait_serving_certificate(worker: &Machine) -> Result<()> {
    let served = worker.file("/var/lib/kubelet/pki/kubelet-server-current.pem");
    let what = format!("a serving certificate of {}", worker.name());
    block_until(&what, SEED_LIMIT, || {
        let there = std::fs::symlink_metadata(&served).is_ok();
        ensure!(there, "{} has no serving certificate", worker.name());
        Ok(())
    })
}

validate![pool("demo", "open", json!({"maxNodes": 1}))?];
