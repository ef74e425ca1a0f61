//! New arguments, certificates and patch releases reach running machines. Static pods restart only if they have to, on one
//! machine after another, and get their old files back if they do not start.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::clients::{Changes, EVERY_KIND};
use testbed::machine::Machine;
use testbed::stage::condition_of;

use crate::cluster::Cluster;
use crate::kills;
use crate::renewal::{bring_up, containers, renew};
use crate::reprovision::{add_argument, edit, wait_failed, wait_idle};
use crate::stage::{self, MachineStage, soak, tell};
use crate::status_rules;
use crate::watch::Watch;

/// Longest wait for a change of three machines, one after another, during which the operator may be killed several times.
const LIMIT: Duration = Duration::from_secs(20 * 60);
/// A new argument for the API servers.
const ARGUMENT: &str = "--audit-log-maxage=30";
/// An argument with which no API server starts.
const WRONG: &str = "--max-requests-inflight=-1";
/// The release on the machines, and the next patch release, which has the same programs under another tag.
const VERSIONS: [&str; 2] = ["v1.37.1", "v1.37.2"];
/// Images whose tag is the version of Kubernetes.
const PROGRAMS: [&str; 4] = [
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
];

#[test]
fn arguments_certificates_and_patch_releases_reach_machines_that_run() {
    stage::run_alone(|stage| kills::with_an_operator(stage, "in-place", changed));
}

fn changed(stage: &MachineStage) -> Result<()> {
    let (cluster, machines) = begin(stage, "in-place")?;
    let names: Vec<&str> = machines.iter().map(|machine| machine.name()).collect();
    let (first, members) = (containers(&cluster)?, cluster.member_ids()?);
    let load = cluster.load(&EVERY_KIND)?;
    let watch = Watch::begin(stage, "seedbed.dev", "v1alpha1", "ControlPlane")?;
    add_argument(&cluster, ARGUMENT)?;
    wait_idle(&cluster, LIMIT)?;
    check_statuses(&watch.versions_of(&cluster.name))?;
    let second = containers(&cluster)?;
    check_restarted(&first, &second, &names)?;
    for name in &names {
        let command = container(&cluster, PROGRAMS[0], name, "command")?;
        let command = command.as_array().context("no command")?;
        ensure!(command.iter().any(|part| part == ARGUMENT), "{command:?}");
    }
    tell(&cluster.name, "all API servers have the argument");
    renew(&cluster)?;
    check_restarted(&second, &containers(&cluster)?, &[])?;
    if soak() {
        patch_release(&cluster, &machines)?;
    }
    let seen = load.end()?;
    tell(&cluster.name, &format!("all machines changed: {seen:?}"));
    seen.check_nothing_failed(Changes {
        rollouts: 1 + usize::from(soak()),
        renewed_api_servers: machines.len(),
    })?;
    let now = cluster.member_ids()?;
    ensure!(now == members, "before: {members:?}, now: {now:?}");
    Ok(())
}

/// Checks what a pipeline would have seen during a rollout.
fn check_statuses(versions: &[Value]) -> Result<()> {
    let is_written =
        |one: &&Value| one["status"]["observedGeneration"] == one["metadata"]["generation"];
    let written: Vec<&Value> = versions.iter().filter(is_written).collect();
    let is_rolling = |one: &&Value| one["status"]["rollout"]["phase"] == "Rolling";
    ensure!(
        written.iter().any(is_rolling),
        "the watch missed the rollout"
    );
    for object in written {
        let broken = status_rules::broken(object);
        ensure!(broken.is_empty(), "{broken:?} in {:#}", object["status"]);
        ensure!(
            condition_of(object, "Stalled") == Some("False"),
            "{:#}",
            object["status"]
        );
    }
    Ok(())
}

fn patch_release(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    machines
        .iter()
        .try_for_each(|machine| bring_images(machine))?;
    let names: Vec<&str> = machines.iter().map(|machine| machine.name()).collect();
    let before = containers(cluster)?;
    let version = json!({"op": "replace", "path": "/spec/version", "value": VERSIONS[1]});
    edit(cluster, &version)?;
    wait_idle(cluster, LIMIT)?;
    check_restarted(&before, &containers(cluster)?, &names)?;
    for name in &names {
        for program in &PROGRAMS[..3] {
            let image = container(cluster, program, name, "image")?;
            let image = image.as_str().context("no image")?;
            ensure!(image.ends_with(VERSIONS[1]), "{name}: {image}");
        }
    }
    Ok(())
}

#[test]
fn a_bad_argument_stays_on_one_machine_and_is_taken_back() {
    stage::run(|stage| kills::with_an_operator(stage, "reverted", reverted));
}

fn reverted(stage: &MachineStage) -> Result<()> {
    let (cluster, _) = begin(stage, "reverted")?;
    let before = containers(&cluster)?;
    add_argument(&cluster, WRONG)?;
    let (machine, why) = wait_failed(&cluster, LIMIT)?;
    let named = ["kube-apiserver", "--max-requests-inflight"];
    ensure!(named.iter().all(|name| why.contains(name)), "{why}");
    let object = stage.get("controlplane", &cluster.name)?;
    ensure!(condition_of(&object, "UpToDate") == Some("False"));
    ensure!(condition_of(&object, "Stalled") == Some("True"));

    let after = containers(&cluster)?;
    check_restarted(&before, &after, &[&machine])?;
    let of_others = |pods: &BTreeMap<String, String>| {
        let mut pods = pods.clone();
        pods.retain(|pod, _| !pod.ends_with(&machine));
        pods
    };
    ensure!(of_others(&before) == of_others(&after), "{after:#?}");
    tell(&cluster.name, &format!("{machine}: {why}"));

    // The first two arguments are for the audit log.
    let wrong = json!({"op": "remove", "path": "/spec/apiServer/extraArgs/2"});
    edit(&cluster, &wrong)?;
    wait_idle(&cluster, LIMIT)?;
    check_restarted(&after, &containers(&cluster)?, &[])?;
    cluster.wait_ready().map(drop)
}

/// Brings up three machines that change in place.
pub(super) fn begin<'a>(
    stage: &'a MachineStage,
    name: &str,
) -> Result<(Cluster<'a>, Vec<Arc<Machine>>)> {
    let (cluster, machines) = bring_up(stage, name, "8760h")?;
    let strategy = json!({"strategy": "InPlace"});
    let rollout = json!({"op": "add", "path": "/spec/rollout", "value": strategy});
    edit(&cluster, &rollout)?;
    wait_idle(&cluster, LIMIT)?;
    Ok((cluster, machines))
}

/// Checks that the API servers of these machines have restarted, but no other one, no etcd member and no agent. Controller
/// managers and schedulers may restart: a leader exits if its API server is away for too long.
fn check_restarted(
    before: &BTreeMap<String, String>,
    now: &BTreeMap<String, String>,
    machines: &[&str],
) -> Result<()> {
    let new = now.iter().filter(|(pod, id)| before.get(*pod) != Some(*id));
    let may_restart =
        |pod: &str| pod.starts_with("kube-controller-manager") || pod.starts_with("kube-scheduler");
    let new = new.map(|(pod, _)| pod.as_str());
    let new: Vec<&str> = new.filter(|pod| !may_restart(pod)).collect();
    let expected = machines.iter();
    let expected = expected.map(|machine| format!("kube-apiserver-{machine}"));
    let expected: Vec<String> = expected.collect();
    ensure!(new == expected, "restarted: {new:?}");
    Ok(())
}

/// A field of a static pod's container.
fn container(cluster: &Cluster<'_>, program: &str, machine: &str, field: &str) -> Result<Value> {
    let name = format!("{program}-{machine}");
    let get = ["-n", "kube-system", "get", "pod", &name, "-o", "json"];
    let mut pod: Value = serde_json::from_str(&cluster.kubectl(&get)?)?;
    Ok(pod["spec"]["containers"][0][field].take())
}

/// Tags the images of the next patch release, so that no registry is needed.
fn bring_images(machine: &Machine) -> Result<()> {
    for program in PROGRAMS {
        let [old, new] = VERSIONS.map(|version| format!("registry.k8s.io/{program}:{version}"));
        machine.tag_image(&old, &new)?;
    }
    Ok(())
}
