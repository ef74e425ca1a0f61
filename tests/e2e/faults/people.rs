//! What people do to machines that are being changed, and to their ControlPlane.

use std::fs;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::converged::settle;
use crate::faults::trial::{LIMIT, Trial};
use crate::reprovision::{approve, edit, hash_to_approve, wait_idle};

/// The manifest of the scheduler.
const MANIFEST: &str = "/etc/kubernetes/manifests/kube-scheduler.yaml";

/// F21.
pub fn older_plan_is_approved(trial: &mut Trial<'_>) -> Result<String> {
    set_approval(&trial.cluster, "Manual")?;
    trial.change()?;
    let older = hash_to_approve(&trial.cluster)?;
    trial.change()?;
    let newer = block_until("the next plan", LIMIT, || {
        let hash = hash_to_approve(&trial.cluster)?;
        ensure!(hash != older, "the plan is still {hash}");
        Ok(hash)
    })?;
    approve(&trial.cluster, &older)?;
    settle(&trial.cluster, &trial.operator)?;
    trial.said("AwaitingApproval", &[&newer])?;
    let changed = trial.changed()?;
    ensure!(changed.is_empty(), "{changed:?}");
    approve(&trial.cluster, &newer)?;
    wait_idle(&trial.cluster, LIMIT)?;
    set_approval(&trial.cluster, "Automatic")?;
    Ok(format!("{newer} waited, though {older} was approved"))
}

/// F60.
pub fn approval_is_withdrawn(trial: &mut Trial<'_>) -> Result<String> {
    set_approval(&trial.cluster, "Manual")?;
    trial.change()?;
    trial.approve()?;
    let machine = trial.begun()?;
    let (stage, name) = (trial.cluster.stage, &trial.cluster.name);
    let annotate = ["-n", NAMESPACE, "annotate", "controlplane", name];
    stage.kubectl(&[&annotate[..], &["seedbed.dev/approve-"]].concat())?;
    trial.wait_changed(&machine)?;
    trial.wait_said("AwaitingApproval", &[])?;
    let changed = trial.changed()?;
    ensure!(changed == [machine.name()], "{changed:?}");
    trial.approve()?;
    wait_idle(&trial.cluster, LIMIT)?;
    set_approval(&trial.cluster, "Automatic")?;
    Ok(format!("{} was finished, and alone", machine.name()))
}

fn set_approval(cluster: &Cluster<'_>, approval: &str) -> Result<()> {
    set_rollout(cluster, "approval", approval)
}

fn set_rollout(cluster: &Cluster<'_>, field: &str, value: &str) -> Result<()> {
    let path = format!("/spec/rollout/{field}");
    edit(cluster, &json!({"op": "add", "path": path, "value": value}))?;
    wait_idle(cluster, LIMIT)
}

/// F22.
pub fn spec_changes(trial: &mut Trial<'_>) -> Result<String> {
    trial.change()?;
    let machine = trial.begun()?;
    let first = trial.argument().to_owned();
    trial.change()?;
    trial.wait_changed(&machine)?;
    let changed = trial.with_text(&first)?;
    ensure!(changed == [machine.name()], "{changed:?}");
    let name = machine.name();
    Ok(format!(
        "{name} was finished with {first}, no other one got it"
    ))
}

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

/// F23.
pub fn manifest_is_edited(trial: &mut Trial<'_>) -> Result<String> {
    by_hand(trial, &edit_manifest(), MANIFEST, &take_back())
}

/// F23.
pub fn edit_is_overwritten(trial: &mut Trial<'_>) -> Result<String> {
    set_rollout(&trial.cluster, "driftPolicy", "Overwrite")?;
    let machine = Arc::clone(&trial.machines[1]);
    let read = || fs::read_to_string(machine.file(MANIFEST));
    let before = read()?;
    machine.shell_output(&edit_manifest())?;
    block_until("Seedbed's manifest", LIMIT, || {
        ensure!(read()? == before, "it is still edited");
        Ok(())
    })?;
    wait_idle(&trial.cluster, LIMIT)?;
    machine.shell_output(&edit_manifest())?;
    trial.wait_false("UpToDate")?;
    settle(&trial.cluster, &trial.operator)?;
    ensure!(read()? != before, "it was overwritten twice");
    machine.shell_output(&take_back())?;
    set_rollout(&trial.cluster, "driftPolicy", "Report")?;
    let name = machine.name();
    Ok(format!("{name} had its manifest again, then kept an edit"))
}

/// F24.
pub fn backup_is_left(trial: &mut Trial<'_>) -> Result<String> {
    let backup = format!("{MANIFEST}.bak");
    let copy = format!("cp -a {MANIFEST} {backup}");
    by_hand(trial, &copy, &backup, &format!("rm {backup}"))
}

/// Changes this file on a machine with one script, and reverts that with another one. No machine may be changed in between.
fn by_hand(trial: &mut Trial<'_>, edit: &str, file: &str, back: &str) -> Result<String> {
    let machine = Arc::clone(&trial.machines[1]);
    machine.shell_output(edit)?;
    wait_drift(&trial.cluster, &json!([file]))?;
    trial.change()?;
    let seen = trial.wait_said("Held", &[machine.name(), file])?;
    let changed = trial.changed()?;
    ensure!(changed.is_empty(), "{changed:?}");
    machine.shell_output(back)?;
    Ok(seen)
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

/// F25.
pub fn manifest_is_half_written(trial: &mut Trial<'_>) -> Result<String> {
    let machine = Arc::clone(&trial.machines[1]);
    let path = machine.file(MANIFEST);
    let whole = fs::read(&path)?;
    let half = &whole[..whole.len() / 2];
    fs::write(&path, half)?;
    wait_drift(&trial.cluster, &json!([MANIFEST]))?;
    let seen = trial.check_held(&[machine.name(), MANIFEST])?;
    ensure!(fs::read(&path)? == half, "the manifest was replaced");
    fs::write(&path, &whole)?;
    wait_drift(&trial.cluster, &Value::Null)?;
    Ok(seen)
}

/// F57.
pub fn control_plane_is_deleted(trial: &mut Trial<'_>) -> Result<String> {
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
    take_over(&trial.cluster)?;
    trial.approve()?;
    let name = machine.name();
    Ok(format!(
        "{name} has ended it; the others followed once the ControlPlane was there again"
    ))
}

/// Makes a ControlPlane the owner of what an earlier one of the same name has left behind, as docs/deleting.md says.
fn take_over(cluster: &Cluster<'_>) -> Result<()> {
    let (stage, name) = (cluster.stage, &cluster.name);
    let object = stage.get("controlplane", name)?;
    let owner = json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "name": name,
        "uid": object["metadata"]["uid"],
        "controller": true,
        "blockOwnerDeletion": true,
    });
    let patch = json!({"metadata": {"ownerReferences": [owner]}}).to_string();
    let selector = format!("--selector=seedbed.dev/control-plane={name}");
    let kinds = "secrets,configmaps,etcdclusters";
    let get = ["-n", NAMESPACE, "get", kinds, &selector, "-o", "name"];
    for left in stage.kubectl(&get)?.lines() {
        let object = ["-n", NAMESPACE, "patch", left, "--type=merge"];
        stage.kubectl(&[&object[..], &["-p", &patch]].concat())?;
    }
    Ok(())
}
