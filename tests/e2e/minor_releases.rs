//! Upgrades Kubernetes to later minor releases while clients write: in place, and by reimaging machines.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::agent::bring_image;
use testbed::build::{self, OLDER_RELEASES, PREVIOUS_RELEASE};
use testbed::clients::{Changes, Load, SOME};
use testbed::machine::Machine;
use testbed::mirror::Mirror;
use testbed::rootfs::{self, Software};
use testbed::wait::{Hopeless, block_until};

use crate::cluster::{Cluster, soon};
use crate::edits;
use crate::manifest::Edit;
use crate::membership::with_machines;
use crate::reprovision::{boot, give_back, wait_idle};
use crate::stage::{self, MACHINES_LIMIT, MachineStage, tell};
use crate::{kills, pods};

const NEW: &str = "v1.37.4";
/// Longest wait for two changes of three machines, one after another, during which the operator may be killed several times.
const LIMIT: Duration = Duration::from_secs(40 * 60);
/// The upgrade from the oldest supported release to [`NEW`]: what machines get, and which releases their API servers run
/// meanwhile.
const ALL_STEPS: [[&str; 2]; 10] = [
    ["v1.34.12 with etcd 3.6.18-0", "v1.34.12"],
    ["v1.35.12 with etcd 3.6.18-0", "v1.34.12"],
    ["v1.35.12 with etcd 3.6.18-0", "v1.34.12 v1.35.12"],
    ["v1.35.12 with etcd 3.6.18-0", "v1.35.12"],
    ["v1.36.8 with etcd 3.6.18-0", "v1.35.12"],
    ["v1.36.8 with etcd 3.6.18-0", "v1.35.12 v1.36.8"],
    ["v1.36.8 with etcd 3.6.18-0", "v1.36.8"],
    ["v1.37.4 with etcd 3.7.5-0", "v1.36.8"],
    ["v1.37.4 with etcd 3.7.5-0", "v1.36.8 v1.37.4"],
    ["v1.37.4 with etcd 3.7.5-0", "v1.37.4"],
];

#[test]
fn every_minor_release_on_the_way_reaches_machines_that_run() {
    stage::run(|stage| {
        // Built first, because machines that run would slow this down.
        for release in OLDER_RELEASES {
            build::of_release("kubernetes", release)?;
        }
        through_all_releases(stage)
    });
}

#[test]
fn a_minor_release_reaches_machines_that_are_imaged_anew() {
    stage::run(|stage| {
        // Built first, because the operator is killed for some minutes only.
        rootfs::prepare(&Software::of_release(PREVIOUS_RELEASE)?)?;
        kills::with_an_operator(stage, "imaged", imaged)
    });
}

fn through_all_releases(stage: &MachineStage) -> Result<()> {
    let operator = stage.operator("seedbed-0")?;
    let [first, between @ ..] = OLDER_RELEASES;
    let mirror = Mirror::start(stage, &build::kubelet()?)?;
    let (cluster, machines) = older(
        stage,
        "all-minors",
        first,
        with_kubelets_from(&mirror.template()),
    )?;
    for machine in &machines {
        bring_image(&stage.state, machine)?;
        mirror.trust(machine)?;
    }
    for release in between {
        bring_release(stage, &machines, &Software::of_release(release)?)?;
    }
    bring_release(stage, &machines, &Software::built()?)?;
    stage.wait_for_condition(&cluster.name, "AgentsConnected", MACHINES_LIMIT)?;
    wait_idle(&cluster, LIMIT)?;
    operator.process().stop()?;
    // Not earlier, because the operator is killed for some minutes only.
    kills::with_an_operator(stage, &cluster.name, |_| upgrade_from(&cluster, &machines))
}

/// Only `spec.version` changes. The kubelets have a source from the beginning, and are still upgraded only once.
fn upgrade_from(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let members = cluster.member_ids()?;
    let mut steps = vec![soon(|| versions(cluster, machines))?];
    let load = cluster.load(&SOME)?;
    cluster.edit(&edits::version(NEW))?;
    // Three changes of three machines.
    block_until("all API servers to run the last release", 3 * LIMIT, || {
        let now = versions(cluster, machines)?;
        let is_last = now[1] == NEW;
        let said = now.join(", API servers run ");
        if !steps.contains(&now) {
            tell(&cluster.name, &said);
            steps.push(now);
        }
        ensure!(is_last, "{said}");
        Ok(())
    })?;
    ensure!(steps == ALL_STEPS, "{steps:#?}");
    wait_kubelets(cluster, load)?;
    let now = cluster.member_ids()?;
    ensure!(now == members, "before: {members:?}, now: {now:?}");
    check_addons(cluster)
}

/// What machines get, and which releases their API servers run, as in [`ALL_STEPS`].
fn versions(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<[String; 2]> {
    let status = cluster.status()?;
    let rollout = &status["rollout"];
    let has_failed = rollout["phase"] == "Failed";
    ensure!(!has_failed, Hopeless(format!("{rollout:#}")));
    let published = ["version", "etcdImageTag"].map(|field| {
        let version = status["published"][field].as_str();
        version.unwrap_or_default()
    });
    let mut running = BTreeSet::new();
    for machine in machines {
        let url = format!("https://{}:6443/version", machine.address());
        let curl = ["curl", "--silent", "--fail", "--insecure"];
        let answer = machine.exec(&[&curl[..], &["--max-time", "5", &url]].concat())?;
        let answer: Value = serde_json::from_str(&answer)?;
        let version = answer["gitVersion"].as_str().context("no version")?;
        running.insert(version.to_owned());
    }
    let running = Vec::from_iter(running).join(" ");
    Ok([published.join(" with etcd "), running])
}

/// Imports all images of a release, so that no registry is needed.
fn bring_release(
    stage: &MachineStage,
    machines: &[Arc<Machine>],
    software: &Software,
) -> Result<()> {
    let archive = stage.state.join("images.tar");
    rootfs::write_images(software, &archive)?;
    for machine in machines {
        machine.import_images(&archive)?;
    }
    Ok(fs::remove_file(&archive)?)
}

/// Waits until all kubelets run [`NEW`]. Each old kubelet's static pods have to end with it.
fn wait_kubelets(cluster: &Cluster<'_>, load: Load) -> Result<()> {
    wait_idle(cluster, LIMIT)?;
    let seen = load.end()?;
    tell(&cluster.name, &format!("all kubelets run {NEW}: {seen:?}"));
    // Three releases of Kubernetes.
    seen.check_nothing_failed(Changes::rollouts(3))?;
    check_kubelets(cluster, NEW)?;
    // etcd would fail again and again if an old one still had its port and its data.
    let restarts = "-o=jsonpath={.items[*].status.containerStatuses[*].restartCount}";
    let get = ["-n", "kube-system", "get", "pods", "-l=component=etcd"];
    soon(|| {
        let found = cluster.kubectl(&[&get[..], &[restarts]].concat())?;
        let is_steady = found.split(' ').all(|count| ["0", "1"].contains(&count));
        ensure!(is_steady, "etcd has restarted: {found}");
        Ok(())
    })
}

fn imaged(stage: &MachineStage) -> Result<()> {
    let (cluster, _) = older(
        stage,
        "imaged",
        PREVIOUS_RELEASE,
        reimaged_without_backups(),
    )?;
    wait_idle(&cluster, LIMIT)?;
    let writer = cluster.writer()?;
    cluster.edit(&edits::version(NEW))?;
    let mut free = 4;
    for generation in 1..=3 {
        boot(&cluster, free, generation)?;
        free = give_back(&cluster)?;
        tell(&cluster.name, &format!("cp-{free} was released"));
    }
    wait_idle(&cluster, LIMIT)?;
    let written = writer.end()?;
    tell(
        &cluster.name,
        &format!("all machines run {NEW}: {written:?}"),
    );
    written.check_went_on()?;
    check_kubelets(&cluster, NEW)?;
    check_addons(&cluster)
}

/// Brings up three machines with an older release. There is also a spare.
fn older<'a>(
    stage: &'a MachineStage,
    name: &str,
    release: &str,
    edit: Edit,
) -> Result<(Cluster<'a>, Vec<Arc<Machine>>)> {
    let software = rootfs::prepare(&Software::of_release(release)?)?;
    let version = edits::version(&format!("v{release}"));
    let cluster = stage.apply_with(name, &with_machines(4, 3).and(version).and(edit))?;
    let mut machines = Vec::new();
    for (name, address) in cluster.published()?.into_iter().take(3) {
        let machine = stage.provision(&cluster.name, &name, address)?;
        machine.reimage_with(&software, &stage.user_data(&cluster.name, &name)?)?;
        machine.boot()?;
        machines.push(machine);
    }
    cluster.wait_ready()?;
    Ok((cluster, machines))
}

fn check_kubelets(cluster: &Cluster<'_>, version: &str) -> Result<()> {
    let kubelets = "-o=jsonpath={.items[*].status.nodeInfo.kubeletVersion}";
    soon(|| {
        let found = cluster.kubectl(&["get", "nodes", kubelets])?;
        ensure!(found == [version; 3].join(" "), "{found}");
        Ok(())
    })
}

/// Checks kube-proxy and the `kubeadm-config` ConfigMap, which are upgraded last.
fn check_addons(cluster: &Cluster<'_>) -> Result<()> {
    let images = "-o=jsonpath={.spec.template.spec.containers[*].image}";
    soon(|| {
        let get = [
            "-n",
            "kube-system",
            "get",
            "daemonset",
            "kube-proxy",
            images,
        ];
        let found = cluster.kubectl(&get)?;
        ensure!(found.ends_with(NEW), "{found}");
        let get = ["-n", "kube-system", "get", "configmap", "kubeadm-config"];
        let found = cluster.kubectl(&[&get[..], &["-o", "yaml"]].concat())?;
        let wanted = format!("kubernetesVersion: {NEW}");
        ensure!(found.contains(&wanted), "{found}");
        Ok(())
    })?;
    pods::wait_addons(cluster)
}

fn with_kubelets_from(template: &str) -> Edit {
    edits::agents()
        .and(edits::in_place())
        .spec(json!({"kubelet": {"source": {"url": {"template": template}}}}))
}

fn reimaged_without_backups() -> Edit {
    edits::by_reimaging().spec(json!({"backup": {"disabled": true}}))
}

validate![
    with_kubelets_from("https://198.18.0.2/{version}/{architecture}/kubelet"),
    reimaged_without_backups()
];
