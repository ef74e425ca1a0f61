//! Clusters that an earlier Seedbed or kubeadm has made, mostly with the previous minor release of Kubernetes.

mod endpoint;
mod last_chart;
mod last_release;
mod upgrade;

use std::fs;
use std::process::Command;

use anyhow::Result;
use testbed::build::{self, PREVIOUS_RELEASE};
use testbed::rootfs::addons::OLD_FLANNEL;
use testbed::rootfs::{self, Software};
use testbed::{checkout, progress};

use crate::site::{Site, Steps, on_servers};
use crate::workloads::{is_healthy, start_application};
use crate::{adopted, journey};

const OF_AN_EARLIER_SEEDBED: Steps = steps![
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
        (OF_AN_EARLIER_SEEDBED, |steps| {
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

/// Gives the laptop the build of a format as `./earlier` and `./earlier-chart`, and the servers the Flannel that it names.
fn bring_earlier(site: &Site, format: &str) -> Result<()> {
    let mut build = Command::new(checkout().join("tests/formats/build.sh"));
    let folder = progress::output(build.arg(format))?;
    for (from, to) in [
        ("seedbed", "/root/earlier"),
        ("chart", "/root/earlier-chart"),
    ] {
        let from = format!("{}/{from}", folder.trim());
        let to = site.servers.laptop.file(to);
        progress::output(Command::new("cp").args(["-rL", &from]).arg(to))?;
    }
    if format == last_release::LAST_FORMAT {
        return Ok(());
    }
    let mut servers = site.servers.servers.iter();
    servers.try_for_each(|server| OLD_FLANNEL.write(&server.file("/srv/flannel.tar")))
}

/// With the build of format 3, which cannot change an endpoint.
fn found_on_one_server(site: &Site) -> Result<()> {
    bring_earlier(site, "3")?;
    let images = site.state.join("older.tar");
    rootfs::write_images(&Software::of_release(PREVIOUS_RELEASE)?, &images)?;
    let kubelet = build::of_release("kubelet", PREVIOUS_RELEASE)?;
    for server in &site.servers.servers {
        fs::copy(&images, server.file("/srv/older.tar"))?;
        fs::copy(&kubelet, server.file("/usr/bin/kubelet"))?;
    }
    site.run(&format!(
        "./earlier init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.14 >cluster.yaml && fit-to-testbed cluster.yaml && \
         sed -i 's/^  version: .*/  version: v{PREVIOUS_RELEASE}/' cluster.yaml && ./earlier up -f cluster.yaml"
    ))?;
    start_application(site)
}
