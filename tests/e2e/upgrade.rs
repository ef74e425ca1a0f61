//! Clusters that the last release of Seedbed or kubeadm has made get today's Seedbed, and the next minor release of Kubernetes.

mod endpoint;
mod last_chart;
pub mod last_release;
mod minor;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use testbed::build::{self, PREVIOUS_RELEASE};
use testbed::rootfs::{self, Software};
use testbed::{checkout, progress};

use crate::adopted::{self, seed, three_servers};
use crate::edits;
use crate::journey::Journey;
use crate::site::{Site, Steps, on_servers};
use crate::workloads::{checked, start_application};

const BY_UP: Steps = steps![last_release::new_seedbed];
const BY_HELM: Steps = steps![last_chart::new_chart];
/// It begins with the previous minor release of Kubernetes.
const OF_ONE_SERVER: Steps = steps![
    endpoint::growth,
    endpoint::dead_founder,
    minor::minor_upgrade,
    minor::restore_with_old_files,
    endpoint::wrong_endpoint,
    // The steps above need the virtual IP, which this one removes.
    endpoint::node_local_endpoint,
];
/// So does this cluster. Each step gives it back to kubeadm.
const OF_KUBEADM: Steps = steps![
    three_servers::refusals,
    three_servers::no_restart,
    adopted::upgrade_after_adoption,
    seed::separate_seed,
];

#[test]
fn journey() {
    // Built first, because a cluster that runs would slow this down.
    last_release().unwrap();
    build::of_release("kubelet", PREVIOUS_RELEASE).unwrap();
    Journey::default()
        .leg(BY_UP, |steps| {
            on_servers(4, "10.0.0.10", |site| steps.run(|step| checked(site, step)))
        })
        .leg(BY_HELM, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                steps.run(|step| {
                    site.with_one_holder(|| step(site))?;
                    last_chart::observed(site).check()
                })
            })
        })
        .leg(OF_ONE_SERVER, |steps| {
            on_servers(4, "10.0.0.10", |site| {
                found_on_one_server(site)?;
                if !steps.begin_with("growth") {
                    checked(site, endpoint::growth)?;
                }
                steps.run(|step| checked(site, step))
            })
        })
        .leg(OF_KUBEADM, |steps| {
            adopted::on_cluster(3, &format!("v{PREVIOUS_RELEASE}"), |site| {
                let observed = adopted::observed(site);
                observed.start_application()?;
                observed.check()?;
                steps.run(|step| step(site).and_then(|()| observed.check()))
            })
        })
        .end();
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
