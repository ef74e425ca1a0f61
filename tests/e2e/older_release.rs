//! One operator brings up a control plane of an older release and one of the newest. A worker of the older release joins the
//! newest.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::Component;
use testbed::rootfs::{self, Software};

use crate::cluster::soon;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::membership::entry;
use crate::stage::{self, MachineStage, tell};
use crate::{etcd, layouts, node_pools, pods};

const VERSION: &str = "1.36.8";
const WORKER: (&str, Ipv4Addr) = ("w-16", Ipv4Addr::new(198, 18, 0, 26));

#[test]
fn an_older_release_founds_and_serves_beside_the_newest() {
    // The programs of the older release take many minutes to build.
    stage::run(founded);
}

fn founded(stage: &MachineStage) -> Result<()> {
    let software = rootfs::prepare(&Software::of_release(VERSION)?)?;
    let version = format!("v{VERSION}");
    let operator = stage.operator("seedbed-0")?;
    let older = stage.apply_with("older", &edits::version(&version))?;
    let newest = stage.apply_with("newest", &one_server_and_an_older_worker("newest")?)?;

    let machines = older.machines()?;
    for machine in &machines {
        machine.reimage_with(&software, &stage.user_data("older", machine.name())?)?;
    }
    let beside = newest.machines()?;
    for machine in machines.iter().chain(&beside) {
        machine.boot()?;
    }
    for cluster in [&older, &newest] {
        let ready = cluster.wait_ready()?.as_secs_f64();
        tell(&cluster.name, &format!("Ready {ready:.1} s later"));
    }
    for machine in &machines {
        let answer = older.kubectl_at(machine, &["get", "--raw=/version"])?;
        let wanted = format!("\"gitVersion\": \"{version}\"");
        ensure!(answer.contains(&wanted), "{}: {answer}", machine.name());
    }
    soon(|| etcd::check_three_voters(&older, &machines).map(drop))?;
    pods::wait_addons(&older)?;
    let kubelets = "-o=jsonpath={.items[*].status.nodeInfo.kubeletVersion}";
    let found = older.kubectl(&["get", "nodes", kubelets])?;
    ensure!(found == [version.as_str(); 3].join(" "), "{found}");

    let worker = node_pools::worker(stage, "newest", WORKER.0, WORKER.0, WORKER.1)?;
    worker.reimage_with(&software, &stage.user_data("newest", WORKER.0)?)?;
    worker.boot()?;
    node_pools::wait_pool(stage, "older-workers", "NodesReady")?;
    let found = newest.kubectl(&["get", "nodes", kubelets])?;
    ensure!(found.contains(&version), "{found}");
    tell("newest", "a worker of the older release has joined");
    // Here for profile Kubeadm. Other tests check the other profiles.
    for machine in &beside {
        layouts::check_reads(&newest, machine)?;
    }
    operator.process().stop()
}

/// Without the audit log of the stage, and the load balancer, which belongs to the other control plane.
fn one_server_and_an_older_worker(name: &str) -> Result<Edit> {
    let spec = json!({"apiServer": null, "endpoint": null, "profile": "Kubeadm", "replicas": 1, "machines": [entry(7)]});
    let pool = json!({"machines": [{"name": WORKER.0}], "version": format!("v{VERSION}")});
    let newest = edits::version(&format!("v{}", Component::Kubernetes.pinned_version()?));
    Ok(Edit::of(Base::Demo)
        .after(newest)
        .spec(spec)
        .and(node_pools::pool(name, "older-workers", pool)?))
}

validate![one_server_and_an_older_worker("demo")?];
