//! Upgrades of containerd and runc under an application, with two real builds, and with all that can go wrong.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::build::{self, NEXT_CONTAINERD as NEXT};
use testbed::wait::block_until;

use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL, Site};
use crate::stage::MACHINES_LIMIT;
use crate::workloads::{Running, is_healthy, without_failed_calls};

const PAUSE: Duration = Duration::from_millis(5);
/// A program, its version, and its file on the mirror.
type Download = [&'static str; 3];
const CONTAINERD: Download = ["containerd", NEXT, "next"];
/// It prints its version, and does nothing else.
const RUNC: Download = ["runc", "1.4.9", "talker"];

/// A download with another checksum, a runc that starts no container, and one that belongs to a package.
pub fn wrong_runtime(site: &Site) -> Result<()> {
    fill_mirror(site)?;
    let (before, worker) = (Running::on(site)?, site.server(4));
    let restore = || {
        site.run("kubectl apply -f cluster.yaml")?;
        site.awaits_rollouts(&[POOL])
    };
    without_failed_calls(site, || {
        for (download, cause) in [
            (CONTAINERD, "installation.containerd.sha256 does not match"),
            (RUNC, "the new programs start no container"),
        ] {
            give(site, "wrong.yaml", "NodePool", download, RUNC)?;
            let (_, why) = site.awaits_failure(POOL)?;
            ensure!(why.contains(cause), "{why}");
            restore()?;
        }
        worker.shell_output(
            r"cp /var/lib/dpkg/status /root && echo /usr/local/sbin/runc >/var/lib/dpkg/info/runc.list &&
              printf 'Package: runc\nStatus: install ok installed\nVersion: 1\nArchitecture: all\nMaintainer: -\nDescription: -\n\n' >>/var/lib/dpkg/status",
        )?;
        give(site, "wrong.yaml", "NodePool", RUNC, RUNC)?;
        let message = block_until("a message about the worker", MACHINES_LIMIT, || {
            let message = site.get(POOL)?["status"]["machines"][0]["message"].to_string();
            ensure!(message.contains("runc"), "{message}");
            Ok(message)
        })?;
        ensure!(message.contains("upgrade it with its package"), "{message}");
        worker.shell_output("! runc --version | grep 1.4.9")?;
        restore()?;
        worker.shell_output("mv /root/status /var/lib/dpkg && rm /var/lib/dpkg/info/runc.list")
    })?;
    before.check_restarted(site, &[], &["server-4 containerd"])
}

/// The worker loses its power between two of the new files. It goes first, because a pool without a version of its own follows
/// its ControlPlane. On the servers, no pod restarts for a patch release.
pub fn new_containerd(site: &Site) -> Result<()> {
    fill_mirror(site)?;
    let worker = site.server(4);
    let modified =
        |name: &str| fs::metadata(worker.file(&format!("/usr/local/bin/{name}")))?.modified();
    // The shim is the first of three files.
    let shim = "containerd-shim-runc-v2";
    let old = modified(shim)?;
    let is_new = |name: &str| modified(name).is_ok_and(|at| at > old + PAUSE * 1000);
    give(site, "cluster.yaml", "NodePool", CONTAINERD, CONTAINERD)?;
    let began = Instant::now();
    while !is_new(shim) && !is_new("ctr") {
        ensure!(began.elapsed() < MACHINES_LIMIT, "no file was replaced");
        std::thread::sleep(PAUSE);
    }
    worker.power_off()?;
    ensure!(!is_new("containerd"), "the power was cut too late");
    worker.boot()?;
    run_the_next(site, POOL, "server-4")?;
    is_healthy(site)?;

    let before = Running::on(site)?;
    without_failed_calls(site, || {
        give(site, "cluster.yaml", "ControlPlane", CONTAINERD, CONTAINERD)?;
        run_the_next(site, CONTROL_PLANE, "server-{1,2,3}")
    })?;
    before.check_restarted(site, &Running::of_each("containerd", 1..=3), &[])?;
    site.run("kubectl delete pods -l app=web").map(drop)
}

fn fill_mirror(site: &Site) -> Result<()> {
    let file = |[_, _, name]: Download| site.servers.jump.file(&format!("/srv/mirror/{name}"));
    fs::copy(build::containerd_of(NEXT)?, file(CONTAINERD))?;
    Ok(fs::write(
        file(RUNC),
        "#!/bin/sh\necho runc version 1.4.9\n",
    )?)
}

/// Writes and applies a `manifest` that asks for a download, with the checksum of another one perhaps.
fn give(
    site: &Site,
    manifest: &str,
    kind: &'static str,
    download: Download,
    [.., summed]: Download,
) -> Result<()> {
    let sum = site
        .servers
        .jump
        .shell_output(&format!("sha256sum </srv/mirror/{summed} | head -c 64"))?;
    site.write_manifest(manifest, &installs(kind, download, &sum))?;
    site.run(&format!("kubectl apply -f {manifest}")).map(drop)
}

fn run_the_next(site: &Site, object: &str, nodes: &str) -> Result<()> {
    site.awaits_rollouts(&[object])?;
    block_until("the new containerd", MACHINES_LIMIT, || {
        let runs = site.run(&format!(
            "kubectl get nodes {nodes} -o jsonpath={{..containerRuntimeVersion}}"
        ))?;
        ensure!(runs.split(' ').all(|one| one.ends_with(NEXT)), "{runs}");
        Ok(())
    })
}

fn installs(kind: &'static str, [program, version, file]: Download, sum: &str) -> Edit {
    let download = json!({"version": version, "template": format!("https://198.18.0.3/{file}"), "sha256": {"amd64": sum, "arm64": sum}});
    Edit::of(Base::Init).spec_of(
        kind,
        json!({"machineConfig": {"installation": {program: download}}}),
    )
}

validate![
    installs("ControlPlane", CONTAINERD, &"0".repeat(64)),
    installs("NodePool", RUNC, &"0".repeat(64))
];
