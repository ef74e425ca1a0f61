//! What people do to machines that are being changed, and to their ControlPlane.

use std::fs;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::faults::trial::{LIMIT, Trial};

/// The manifest of the scheduler.
const MANIFEST: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";

/// A script that edits the manifest atomically, because the kubelet may read it at any time. The kubelet ignores names that
/// start with a dot.
fn edit_manifest() -> String {
    format!(
        "set -e; cd $(dirname {MANIFEST}); cp -a {MANIFEST} /root/manifest; cp -a {MANIFEST} .edited
        echo '# edited' >>.edited; mv .edited {MANIFEST}"
    )
}

/// A script that reverts the edit.
fn take_back() -> String {
    format!("mv /root/manifest {MANIFEST}")
}

/// No machine begins while one has a manifest that is not Seedbed's, and the rollout goes on once that is undone.
pub fn manifests_are_touched(trial: &mut Trial<'_>) -> Result<()> {
    manifest_is_half_written(trial)?;
    backup_is_left(trial)?;
    manifest_is_edited(trial)
}

/// F23. Somebody has edited the manifest of a scheduler. The message names the file.
fn manifest_is_edited(trial: &mut Trial<'_>) -> Result<()> {
    let machine = Arc::clone(&trial.machines[1]);
    machine.shell_output(&edit_manifest())?;
    wait_drift(&trial.cluster, &json!([MANIFEST]))?;
    trial.change()?;
    trial.wait_for("Held", &[machine.name(), MANIFEST])?;
    let changed = trial.changed()?;
    ensure!(changed.is_empty(), "{changed:?}");
    machine.shell_output(&take_back()).map(drop)
}

/// F24. A backup copy of a manifest lies beside it. The message names the file.
fn backup_is_left(trial: &mut Trial<'_>) -> Result<()> {
    let machine = Arc::clone(&trial.machines[1]);
    let backup = format!("{MANIFEST}.bak");
    machine.shell_output(&format!("cp -a {MANIFEST} {backup}"))?;
    wait_drift(&trial.cluster, &json!([backup]))?;
    trial.check_held(&[machine.name(), &backup])?;
    machine.shell_output(&format!("rm {backup}"))?;
    wait_drift(&trial.cluster, &Value::Null)
}

/// Waits until the status lists these edited files for the second machine.
fn wait_drift(cluster: &Cluster<'_>, files: &Value) -> Result<()> {
    block_until("edited files in the status", LIMIT, || {
        let status = cluster.status()?;
        let drift = &status["machines"][1]["drift"];
        ensure!(drift == files, "{drift}");
        Ok(())
    })
}

/// F25. Another tool stops halfway through writing the manifest of a scheduler. No machine begins, the file stays, and the
/// message names it.
fn manifest_is_half_written(trial: &mut Trial<'_>) -> Result<()> {
    let machine = Arc::clone(&trial.machines[1]);
    let path = machine.file(MANIFEST);
    let whole = fs::read(&path)?;
    let half = &whole[..whole.len() / 2];
    fs::write(&path, half)?;
    wait_drift(&trial.cluster, &json!([MANIFEST]))?;
    trial.check_held(&[machine.name(), MANIFEST])?;
    ensure!(fs::read(&path)? == half, "the manifest was replaced");
    fs::write(&path, &whole)?;
    wait_drift(&trial.cluster, &Value::Null)
}

/// F57. The ControlPlane is deleted while a machine is being changed, and made again. The agent ends the change by itself.
pub fn control_plane_is_deleted(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    let machine = trial.begun()?;
    let (stage, name) = (trial.cluster.stage, &trial.cluster.name);
    let object = stage.get("controlplane", name)?;
    let delete = ["-n", NAMESPACE, "delete", "controlplane", name];
    stage.kubectl(&[&delete[..], &["--cascade=orphan"]].concat())?;
    trial.wait_changed(&machine)?;
    let changed = trial.changed()?;
    ensure!(changed == [machine.name()], "{changed:?}");

    stage.apply_object(&json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": object["spec"],
    }))?;
    let reclaim = format!("seedbed.dev/reclaim={}", jiff::Timestamp::now());
    stage.kubectl(&["-n", NAMESPACE, "annotate", "controlplane", name, &reclaim])?;
    trial.approve()
}
