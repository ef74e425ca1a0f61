//! A patch release reaches running machines, one after another. No etcd member restarts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use testbed::clients::{Changes, EVERY_KIND};
use testbed::machine::Machine;

use crate::cluster::Cluster;
use crate::edits;
use crate::kills;
use crate::renewal::{bring_up, containers};
use crate::reprovision::wait_idle;
use crate::stage::{self, MachineStage};

/// Longest wait for a change of three machines, one after another, during which the operator may be killed several times.
const LIMIT: Duration = Duration::from_secs(20 * 60);
/// The release on the machines, and the next patch release, which has the same programs under another tag.
const VERSIONS: [&str; 2] = ["v1.37.4", "v1.37.5"];
/// Images whose tag is the version of Kubernetes.
const PROGRAMS: [&str; 4] = [
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
];

#[test]
fn a_patch_release_reaches_machines_that_run() {
    stage::run(|stage| {
        kills::with_an_operator(stage, "in-place", |stage| {
            let (cluster, machines) = begin(stage, "in-place")?;
            let load = cluster.load(&EVERY_KIND)?;
            patch_release(&cluster, &machines)?;
            load.end()?.check_nothing_failed(Changes::rollouts(1))
        })
    });
}

fn patch_release(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    machines
        .iter()
        .try_for_each(|machine| bring_images(machine))?;
    let names: Vec<&str> = machines.iter().map(|machine| machine.name()).collect();
    let (before, members) = (containers(cluster)?, cluster.member_ids()?);
    cluster.edit(&edits::version(VERSIONS[1]))?;
    wait_idle(cluster, LIMIT)?;
    check_restarted(&before, &containers(cluster)?, &names)?;
    ensure!(cluster.member_ids()? == members, "etcd has other members");
    for name in &names {
        for program in &PROGRAMS[..3] {
            let image = container(cluster, program, name, "image")?;
            let image = image.as_str().context("no image")?;
            ensure!(image.ends_with(VERSIONS[1]), "{name}: {image}");
        }
    }
    Ok(())
}

/// Brings up three machines that change in place.
pub(super) fn begin<'a>(
    stage: &'a MachineStage,
    name: &str,
) -> Result<(Cluster<'a>, Vec<Arc<Machine>>)> {
    let (cluster, machines) = bring_up(stage, name, edits::in_place())?;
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
