//! Faults of static pods, and of what they need to start.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::firewall;
use testbed::wait::block_until;

use crate::faults::trial::{LIMIT, Trial, image_of, scheduler_image};
use crate::reprovision::wait_failed;

/// Images that no registry has.
const MISSING: &str = "registry.k8s.io/kube-scheduler:missing";
const DELETED: &str = "registry.k8s.io/kube-scheduler:deleted";
const REFUSED: &str = "registry.k8s.io/kube-scheduler:refused";
/// A holder of the scheduler's Lease that does not exist.
const NOBODY: &str = "nobody";

/// F6. A scheduler answers neither with its new manifest nor with its old one. The old files stay, the message has both
/// reasons, and no other machine begins.
pub fn pod_never_answers(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    let machine = trial.begun()?;
    // Neither the kubelet nor the agent reaches the scheduler.
    firewall::filter(machine.namespace(), ["in iif lo tcp dport 10259 drop"])?;
    let (taken_back, why) = wait_failed(&trial.cluster, LIMIT)?;
    ensure!(taken_back == machine.name(), "{taken_back}: {why}");
    ensure!(why.contains("with its old files"), "{why}");
    let changed = trial.changed()?;
    ensure!(changed.is_empty(), "{changed:?}");
    firewall::heal(machine.namespace())?;
    trial.approve()
}

/// F9. One machine cannot pull the next image of its scheduler. No machine begins, and the message names the image.
pub fn image_is_missing(trial: &mut Trial<'_>) -> Result<()> {
    let image = image_of("kube-scheduler")?;
    let (last, others) = trial.machines.split_last().context("no machines")?;
    for machine in others {
        machine.tag_image(&image, MISSING)?;
    }
    set_image(trial, MISSING)?;
    trial.wait_for("Rolling", &[last.name(), &format!("{MISSING}: ")])?;
    let changed = trial.with_text(MISSING)?;
    ensure!(changed.is_empty(), "{changed:?}");
    last.tag_image(&image, MISSING)
}

/// F10. The next image of a scheduler is deleted after the pull, and no registry has it. The kubelet tries to pull it, the old
/// files come back, and no other machine is touched.
pub fn image_is_deleted(trial: &mut Trial<'_>) -> Result<()> {
    for machine in &trial.machines {
        machine.tag_image(&image_of("kube-scheduler")?, DELETED)?;
    }
    let before = set_image(trial, DELETED)?;
    // From this step on, etcd has yet to open a window, and the old pod has yet to end.
    let machine = block_until("all images to be pulled", LIMIT, || {
        let rollout = trial.cluster.status()?["rollout"].take();
        ensure!(rollout["step"] == "Restart", "{rollout:#}");
        let mut machines = trial.machines.iter();
        let found = machines.find(|machine| rollout["machine"] == machine.name());
        found.context("no machine is on record")
    })?;
    machine.exec(&["ctr", "-n", "k8s.io", "images", "remove", DELETED])?;
    let (taken_back, why) = wait_failed(&trial.cluster, LIMIT)?;
    ensure!(taken_back == machine.name(), "{taken_back}: {why}");
    ensure!(why.starts_with("kube-scheduler has not answered"), "{why}");
    ensure!(!why.contains("with its old files"), "{why}");
    let journal = machine.journal("kubelet")?;
    let is_pull = |line: &str| line.contains("ErrImagePull") && line.contains(DELETED);
    ensure!(journal.lines().any(is_pull), "the kubelet has not pulled");
    let changed = trial.with_text(DELETED)?;
    ensure!(changed.is_empty(), "{changed:?}");
    trial.set_spec(&before)
}

/// Gives the schedulers another image. Returns the spec from before.
fn set_image(trial: &Trial<'_>, image: &str) -> Result<Value> {
    trial.edit_spec(&scheduler_image(image))
}

/// F29. Nobody leads among the schedulers once the first machine is changed. No other machine begins before one of them leads.
pub fn nobody_leads(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    trial.begun()?;
    let lease = |verb: &[&str]| {
        let lease = ["-n", "kube-system", verb[0], "lease", "kube-scheduler"];
        trial.cluster.kubectl(&[&lease[..], &verb[1..]].concat())
    };
    let spec = json!({"holderIdentity": NOBODY, "leaseDurationSeconds": 60});
    let patch = json!({"spec": spec}).to_string();
    block_until("a rollout that waits for a leader", LIMIT, || {
        // A scheduler that ends releases the Lease, whoever holds it by then.
        if lease(&["get", "-o=jsonpath={.spec.holderIdentity}"])? != NOBODY {
            lease(&["patch", "--type=merge", "-p", &patch])?;
        }
        trial.is_in("Held", &["kube-scheduler"])
    })?;
    trial.is_in("Held", &["leads yet"])
}

/// F39. An admission webhook fails, and refuses every pod. No machine begins before images can be pulled, and the message has
/// the reason.
pub fn webhook_refuses(trial: &mut Trial<'_>) -> Result<()> {
    const NAME: &str = "fails.example.com";
    let everything = json!({
        "apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"],
    });
    // Nothing listens there.
    let webhook = json!({
        "name": NAME,
        "clientConfig": {"url": "https://127.0.0.1:1"},
        "rules": [everything],
        "failurePolicy": "Fail",
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    });
    trial.cluster.apply(&json!([{
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": NAME},
        "webhooks": [webhook],
    }]))?;
    // An image that a static pod runs already is not pulled.
    for machine in &trial.machines {
        machine.tag_image(&image_of("kube-scheduler")?, REFUSED)?;
    }
    set_image(trial, REFUSED)?;
    trial.wait_for("Rolling", &[NAME, "pulling images"])?;
    let changed = trial.with_text(REFUSED)?;
    ensure!(changed.is_empty(), "{changed:?}");
    let kind = "validatingwebhookconfiguration";
    trial.cluster.kubectl(&["delete", kind, NAME])?;
    Ok(())
}
