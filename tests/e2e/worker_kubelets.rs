//! Running workers with agents get kubelets of another release.

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::agent::{self, bring_image};
use testbed::build::{self, Component, OLDER_RELEASES};
use testbed::images;
use testbed::machine::Machine;
use testbed::mirror::Mirror;
use testbed::rootfs::{self, Rootfs, Software};
use testbed::stage::{NAMESPACE, check_up_to_date};
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::kubelet::{check_nothing_is_left, started};
use crate::minimal::VERSION;
use crate::stage::{self, MachineStage, tell};
use crate::{kills, node_pools};

/// Longest wait for a change of two workers, one after another, during which the operator may be killed several times.
const LIMIT: Duration = Duration::from_secs(20 * 60);
const POOL: &str = "workers";
const WORKERS: [(&str, Ipv4Addr); 2] = [
    ("w-11", Ipv4Addr::new(198, 18, 0, 21)),
    ("w-12", Ipv4Addr::new(198, 18, 0, 22)),
];

#[test]
fn kubelets_of_another_minor_release_reach_workers_that_run() {
    stage::run(|stage| kills::with_an_operator(stage, "pool-upgrade", upgraded));
}

fn upgraded(stage: &MachineStage) -> Result<()> {
    let mirror = Mirror::start(stage, &build::program(Component::Kubelet, "kubelet")?)?;
    let source = json!({"url": {"template": mirror.template()}});
    let (cluster, workers) = begin_older(stage, "pool-upgrade", &source)?;
    workers.iter().try_for_each(|worker| mirror.trust(worker))?;
    change(stage, &json!({"version": VERSION}))?;
    wait_upgraded(stage, &cluster, &workers)
}

#[test]
fn kubelets_come_out_of_an_image_that_machines_have() {
    stage::run(|stage| kills::with_an_operator(stage, "pool-image", out_of_an_image));
}

fn out_of_an_image(stage: &MachineStage) -> Result<()> {
    let (cluster, workers) = begin_older(stage, "pool-image", &images::kubelet::source())?;
    let archive = stage.state.join("kubelet.tar");
    images::kubelet::write(&archive)?;
    for worker in &workers {
        worker.import_images(&archive)?;
    }
    fs::remove_file(&archive)?;
    change(stage, &json!({"version": VERSION}))?;
    wait_upgraded(stage, &cluster, &workers)
}

#[test]
fn kubelets_restart_one_after_another_once_somebody_has_installed_them() {
    stage::run(|stage| kills::with_an_operator(stage, "pool-installed", installed));
}

fn installed(stage: &MachineStage) -> Result<()> {
    let manual = json!({"manual": {}});
    let (cluster, workers) = begin_older(stage, "pool-installed", &manual)?;
    let before = started(&workers)?;
    change(stage, &json!({"version": VERSION}))?;
    block_until("the workers to wait for their kubelets", LIMIT, || {
        let pool = stage.get("nodepool", POOL)?;
        let message = &pool["status"]["rollout"]["message"];
        let install = format!("install {VERSION}");
        ensure!(message.to_string().contains(&install), "{message}");
        Ok(())
    })?;
    ensure!(started(&workers)? == before, "a kubelet has restarted");
    let program = build::program(Component::Kubelet, "kubelet")?;
    for worker in &workers {
        // Replace it as package managers do.
        let [new, old] = ["/usr/bin/kubelet.new", "/usr/bin/kubelet"].map(|path| worker.file(path));
        fs::copy(&program, &new)?;
        fs::rename(&new, &old)?;
    }
    wait_upgraded(stage, &cluster, &workers)
}

/// Brings up workers with agents and the kubelet of an older release, whose programs take many minutes to build.
fn begin_older<'a>(
    stage: &'a MachineStage,
    name: &str,
    source: &Value,
) -> Result<(Cluster<'a>, Vec<Arc<Machine>>)> {
    let [.., old] = OLDER_RELEASES;
    let software = rootfs::prepare(&Software::of_release(old)?)?;
    let spec = json!({"version": format!("v{old}"), "kubelet": {"source": source}});
    begin(stage, name, spec, Some(&software))
}

/// Waits until all workers run the kubelet of the control plane's release, and accept pods.
fn wait_upgraded(
    stage: &MachineStage,
    cluster: &Cluster<'_>,
    workers: &[Arc<Machine>],
) -> Result<()> {
    block_until("every worker to be up to date", LIMIT, || {
        check_up_to_date(&stage.get("nodepool", POOL)?)
    })?;
    for worker in workers {
        let node = cluster.kubectl(&["get", "node", worker.name(), "-o", "json"])?;
        let node: Value = serde_json::from_str(&node)?;
        let runs = &node["status"]["nodeInfo"]["kubeletVersion"];
        ensure!(runs == VERSION, "{}: {runs}", worker.name());
        // The Node was drained, and has to be uncordoned.
        let spec = &node["spec"];
        ensure!(spec["unschedulable"] != true, "{spec:#}");
    }
    tell(&cluster.name, "both workers run the new kubelet");
    check_nothing_is_left(workers)
}

/// Brings up a control plane of one machine, and its workers. All of them have agents.
fn begin<'a>(
    stage: &'a MachineStage,
    name: &str,
    mut pool: Value,
    software: Option<&Rootfs>,
) -> Result<(Cluster<'a>, Vec<Arc<Machine>>)> {
    let cluster = stage.apply_with(name, |object| {
        let spec = &mut object["spec"];
        spec["agent"] = agent::enabled();
        spec["replicas"] = json!(1);
        if let Some(machines) = spec["machines"].as_array_mut() {
            machines.truncate(1);
        }
    })?;
    pool["machines"] = json!(WORKERS.map(|(name, _)| json!({"name": name})));
    pool["agent"] = agent::enabled();
    pool["rollout"] = json!({"strategy": "InPlace"});
    node_pools::pool(stage, name, POOL, pool)?;
    let mut machines = cluster.machines()?;
    machines.iter().try_for_each(|machine| machine.boot())?;
    cluster.wait_ready()?;

    let mut workers = Vec::new();
    for (worker, address) in WORKERS {
        let machine = node_pools::worker(stage, name, worker, worker, address)?;
        if let Some(software) = software {
            machine.reimage_with(software, &stage.user_data(name, worker)?)?;
        }
        machine.boot()?;
        workers.push(machine);
    }
    node_pools::wait_pool(stage, POOL, "NodesReady")?;
    machines.extend(workers.iter().cloned());
    for machine in &machines {
        bring_image(&stage.state, machine)?;
    }
    node_pools::wait_pool(stage, POOL, "AgentsConnected")?;
    Ok((cluster, workers))
}

/// Merges this into the pool's spec.
fn change(stage: &MachineStage, spec: &Value) -> Result<()> {
    let patch = json!({"spec": spec}).to_string();
    let object = ["-n", NAMESPACE, "patch", "nodepool", POOL];
    let patch = [&object[..], &["--type=merge", "-p", &patch]].concat();
    stage.kubectl(&patch).map(drop)
}
