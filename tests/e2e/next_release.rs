//! The README's cluster, with a worker and an application, takes the release of Kubernetes after the one that `init` chooses.

use std::fs;

use anyhow::{Result, ensure};
use testbed::build::{self, NEXT_RELEASE};
use testbed::clients::{Changes, SOME};
use testbed::rootfs::{self, Software};
use testbed::wait::block_until;

use crate::edits;
use crate::site::{UP, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{found, is_healthy, members, without_failed_calls};

#[test]
fn an_upgrade_fails_no_call() -> Result<()> {
    let (next, version) = (Software::next()?, format!("v{NEXT_RELEASE}"));
    let kubelet = build::kubelet_of(NEXT_RELEASE)?;
    on_servers(4, "10.0.0.10", |site| {
        for server in &site.servers.servers {
            rootfs::write_images(&next, &server.file("/srv/next.tar"))?;
        }
        found(site)?;
        let mirror = &site.servers.jump;
        fs::copy(kubelet, mirror.file("/srv/mirror/kubelet"))?;
        mirror.shell_output("cd /srv/mirror && sha256sum kubelet >kubelet.sha256")?;
        site.change(&edits::version(&version))?;

        let (before, load) = (members(site)?, site.load(&SOME)?);
        without_failed_calls(site, || {
            tell("next", &site.run(UP)?);
            site.awaits_release(&version)
        })?;
        load.end()?.check_nothing_failed(Changes::rollouts(1))?;
        ensure!(members(site)? == before, "etcd has other members");
        let images =
            site.run("kubectl -n kube-system get pods -o jsonpath={..containers[*].image}")?;
        let count = |tag: &str| images.matches(tag).count();
        ensure!(
            count(&next.tags.etcd) == 3 && count(&next.tags.coredns) >= 2,
            "{images}"
        );
        block_until("metrics", MACHINES_LIMIT, || {
            site.run("kubectl top node server-1")
        })?;
        is_healthy(site)
    })
}
