//! Clusters that the last release of Seedbed or kubeadm has made, mostly with the previous minor release of Kubernetes.

mod endpoint;
mod last_chart;
mod last_release;
mod upgrade;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use testbed::build::{self, PREVIOUS_RELEASE};
use testbed::rootfs::{self, Software};
use testbed::{checkout, progress};

use crate::site::{Site, Steps, on_servers};
use crate::workloads::{is_healthy, start_application};
use crate::{adopted, edits, journey};

const OF_ONE_SERVER: Steps = steps![
    endpoint::growth,
    endpoint::dead_founder,
    upgrade::minor_upgrade,
    upgrade::restore_with_old_files,
    endpoint::wrong_endpoint,
    // The steps above need the virtual IP, which this one removes.
    endpoint::node_local_endpoint,
];
const OF_THE_LAST_RELEASE: Steps = steps![last_release::new_seedbed];
const OF_THE_LAST_CHART: Steps = steps![last_chart::new_chart];
const NOT_YET_UPGRADED: Steps = steps![last_release::restore_by_new_seedbed];
const OF_KUBEADM: Steps = steps![adopted::upgrade_after_adoption];

#[test]
fn journey() {
    journey::run(&[
        (OF_ONE_SERVER, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                found_on_one_server(site)?;
                if !steps.begin_with("growth") {
                    endpoint::growth(site)?;
                    is_healthy(site)?;
                }
                steps.run(|step| step(site).and_then(|()| is_healthy(site)))
            })
        }),
        (OF_THE_LAST_RELEASE, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| step(site)))
        }),
        (OF_THE_LAST_CHART, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| step(site)))
        }),
        (NOT_YET_UPGRADED, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| step(site)))
        }),
        (OF_KUBEADM, |steps| {
            adopted::on_cluster(3, &format!("v{PREVIOUS_RELEASE}"), |site| {
                steps.run(|step| step(site))
            })
        }),
    ]);
}

/// The folder with the program and the chart of the last release, which has written the newest of the stored formats.
pub fn last_release() -> Result<PathBuf> {
    let formats = fs::read_to_string(checkout().join("tests/formats/commits"))?;
    let newest = formats
        .lines()
        .last()
        .and_then(|line| line.split(' ').next());
    let mut build = Command::new(checkout().join("tests/formats/build.sh"));
    let folder = progress::output(build.arg(newest.context("no format")?))?;
    Ok(folder.trim().into())
}

/// Gives the laptop the last release as `./earlier` and `./earlier-chart`.
fn bring_earlier(site: &Site) -> Result<()> {
    let folder = last_release()?;
    for (from, to) in [
        ("seedbed", "/root/earlier"),
        ("chart", "/root/earlier-chart"),
    ] {
        let mut copy = Command::new("cp");
        copy.arg("-rL").arg(folder.join(from));
        progress::output(copy.arg(site.servers.laptop.file(to)))?;
    }
    Ok(())
}

fn found_on_one_server(site: &Site) -> Result<()> {
    bring_earlier(site)?;
    let images = site.state.join("older.tar");
    rootfs::write_images(&Software::of_release(PREVIOUS_RELEASE)?, &images)?;
    let kubelet = build::of_release("kubelet", PREVIOUS_RELEASE)?;
    for server in &site.servers.servers {
        fs::copy(&images, server.file("/srv/older.tar"))?;
        fs::copy(&kubelet, server.file("/usr/bin/kubelet"))?;
    }
    site.run("./earlier init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.14 >cluster.yaml && fit-to-testbed cluster.yaml")?;
    site.change(&edits::version(&format!("v{PREVIOUS_RELEASE}")))?;
    site.run("./earlier up -f cluster.yaml")?;
    start_application(site)
}
