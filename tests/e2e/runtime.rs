//! Upgrades of containerd and runc under an application, with two real builds, and with all that can go wrong.

use std::fs;

use anyhow::{Result, ensure};
use testbed::application::Since;
use testbed::build::{self, NEXT_CONTAINERD as NEXT};
use testbed::wait::block_until;

use crate::servers::{Site, UP, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{application_works, start_application};

const PAUSE: std::time::Duration = std::time::Duration::from_millis(5);
const CONTAINERS: &str =
    "kubectl get pods -A -o jsonpath={.items[*].status.containerStatuses[*].containerID}";

#[test]
fn a_patch_restarts_no_pod_and_a_wrong_one_leaves_a_working_machine() {
    let next = build::containerd_of(NEXT).unwrap();
    on_servers(2, "", |site| {
        let (jump, servers) = (&site.servers.jump, &site.servers.servers);
        fs::copy(next, jump.file("/srv/mirror/next"))?;
        fs::write(
            jump.file("/srv/mirror/talker"),
            "#!/bin/sh\necho runc version 1.4.9\n",
        )?;
        site.run(&format!("seedbed init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.12 >cluster.yaml && fit-to-testbed cluster.yaml && {UP}"))?;
        start_application(site)?;
        let (before, since) = (site.run(CONTAINERS)?, Since::now());

        give(
            site,
            "nodepool/prod-workers",
            "containerd",
            NEXT,
            "next",
            "talker",
        )?;
        fails(site, "installation.containerd.sha256 does not match")?;
        site.run("kubectl apply -f cluster.yaml")?;
        give(
            site,
            "nodepool/prod-workers",
            "runc",
            "1.4.9",
            "talker",
            "talker",
        )?;
        fails(site, "the new programs start no container")?;
        servers[1].shell_output("! runc --version | grep 1.4.9")?;

        site.run("kubectl apply -f cluster.yaml")?;
        give(
            site,
            "controlplanes.seedbed.dev/prod",
            "containerd",
            NEXT,
            "next",
            "next",
        )?;
        approve(site)?;
        runs_the_next(site, "server-1")?;
        ensure!(site.run(CONTAINERS)? == before, "a container has restarted");
        since.calls(servers)?.check_none_failed()?;

        // The shim is the first of three files.
        let shim = "/usr/local/bin/containerd-shim-runc-v2";
        let old = fs::metadata(servers[1].file(shim))?.modified()?;
        give(
            site,
            "nodepool/prod-workers",
            "containerd",
            NEXT,
            "next",
            "next",
        )?;
        let is_new = |path: &str| {
            fs::metadata(servers[1].file(path))
                .and_then(|it| it.modified())
                .is_ok_and(|at| at > old + PAUSE * 1000)
        };
        let began = std::time::Instant::now();
        while !is_new(shim) && !is_new("/usr/local/bin/ctr") {
            ensure!(began.elapsed() < MACHINES_LIMIT, "no file was replaced");
            std::thread::sleep(PAUSE);
        }
        servers[1].power_off()?;
        ensure!(
            !is_new("/usr/local/bin/containerd"),
            "the power was cut too late"
        );
        servers[1].boot()?;
        runs_the_next(site, "server-2")?;
        site.run("kubectl delete pods -l app=web")?;
        application_works(site)?;

        servers[0].shell_output("mkdir -p /var/lib/dpkg/info && printf 'Package: runc\\nStatus: install ok installed\\nVersion: 1\\nArchitecture: all\\nMaintainer: -\\nDescription: -\\n\\n' >>/var/lib/dpkg/status && \
             echo /usr/local/sbin/runc >/var/lib/dpkg/info/runc.list")?;
        give(
            site,
            "controlplanes.seedbed.dev/prod",
            "runc",
            "1.4.9",
            "talker",
            "talker",
        )?;
        approve(site)?;
        site.awaits(
            "{.status.machines[0].message}",
            "left alone, because Seedbed has not installed it: runc; upgrade it with its package",
        )
    });
}

/// Asks for a `version` of a program, which is the mirror's `file`, with the checksum of another one perhaps.
fn give(
    site: &Site,
    object: &str,
    program: &str,
    version: &str,
    file: &str,
    summed: &str,
) -> Result<()> {
    let sum = site
        .servers
        .jump
        .shell_output(&format!("sha256sum </srv/mirror/{summed} | head -c 64"))?;
    let download = serde_json::json!({"version": version, "template": format!("https://198.18.0.3/{file}"), "sha256": {"amd64": sum, "arm64": sum}});
    let patch =
        serde_json::json!({"spec": {"machineConfig": {"installation": {program: download}}}});
    site.run(&format!(
        "kubectl -n clusters patch {object} --type merge -p '{patch}'"
    ))
    .map(drop)
}

fn fails(site: &Site, cause: &str) -> Result<()> {
    let said = block_until("the failure", MACHINES_LIMIT, || {
        let (_, said) = site.attempt("seedbed plan prod-workers")?;
        ensure!(said.contains(cause), "{said}");
        Ok(said)
    })?;
    tell("runtime", &said);
    application_works(site)
}

fn runs_the_next(site: &Site, node: &str) -> Result<()> {
    block_until("the new containerd", MACHINES_LIMIT, || {
        let runs = site.run(&format!(
            "kubectl get node {node} -o jsonpath={{.status.nodeInfo.containerRuntimeVersion}}"
        ))?;
        ensure!(runs.ends_with(NEXT), "{runs}");
        site.run("seedbed plan prod && seedbed plan prod-workers")
            .map(drop)
    })
}

/// The only server changes once a person has agreed.
fn approve(site: &Site) -> Result<()> {
    block_until("the question", MACHINES_LIMIT, || {
        site.run("seedbed plan prod | grep -o 'kubectl -n clusters annotate .*' >approval && bash approval").map(drop)
    })
}
