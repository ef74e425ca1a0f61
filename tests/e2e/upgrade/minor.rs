//! A cluster upgrades itself to the next minor release, and keeps it through a restore.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::build::PREVIOUS_RELEASE;
use testbed::clients::{Changes, SOME};
use testbed::images;
use testbed::machine::Machine;

use crate::cluster::soon;
use crate::edits;
use crate::kubelet::CALL;
use crate::manifest::{Base, Edit};
use crate::rescue;
use crate::site::{CONTROL_PLANE, Site};
use crate::stage::{tell, version};
use crate::workloads::{members, without_failed_calls};

/// One visit gives a server its new kubelet and its new static pods.
pub fn minor_upgrade(site: &Site) -> Result<()> {
    let (etcd, containers) = (
        members(site)?,
        of_pods(site, "tier=control-plane", "containerID")?,
    );
    let load = site.load(&SOME)?;
    without_failed_calls(site, || upgrade(site))?;
    load.end()?.check_nothing_failed(Changes::rollouts(1))?;
    ensure!(members(site)? == etcd, "etcd has other members");
    soon(|| {
        let now = of_pods(site, "tier=control-plane", "containerID")?;
        ensure!(
            !containers.split(' ').any(|id| now.contains(id)),
            "a static pod has outlived its kubelet"
        );
        // etcd would fail again and again if an old one still had its port and its data.
        let restarts = of_pods(site, "component=etcd", "restartCount")?;
        let is_steady = restarts.split(' ').all(|count| ["0", "1"].contains(&count));
        ensure!(is_steady, "etcd has restarted: {restarts}");
        Ok(())
    })?;
    for server in &site.servers.servers[..3] {
        let log = server.journal("seedbed-kubelet")?;
        ensure!(log.matches("stop kube-apiserver").count() == 1, "{log}");
    }
    ensure!(!site.server(4).file(CALL).exists(), "the worker has {CALL}");
    let events = site.run(
        "kubectl -n clusters get events --field-selector reason=FilesReplaced -o custom-columns=:message",
    )?;
    let parts = ["etcd.yaml", "kube-apiserver.yaml", &version()?];
    let has_all = |visit: &&str| parts.iter().all(|part| visit.contains(part));
    ensure!(events.lines().filter(has_all).count() == 3, "{events}");
    Ok(())
}

/// The manifest and the state directory are from before the upgrade.
pub fn restore_with_old_files(site: &Site) -> Result<()> {
    if site.get(CONTROL_PLANE)?["spec"]["version"] != version()? {
        upgrade(site)?;
    }
    site.write_manifest(
        "older.yaml",
        &edits::version(&format!("v{PREVIOUS_RELEASE}")),
    )?;
    let lost = &site.servers.servers[..2];
    lost.iter().try_for_each(Machine::power_off)?;
    let restore = "seedbed restore -f older.yaml --yes --lost server-1 --lost server-2";
    tell("upgrade", &site.run(restore)?);
    rescue::turn_on_together(lost)?;
    rescue::serves_again(site, "seedbed status -f older.yaml")?;
    site.awaits_release(&version()?)
}

/// With kubectl. The servers download their kubelets, and the worker takes its own from an image.
fn upgrade(site: &Site) -> Result<()> {
    let archive = site.state.join("kubelet.tar");
    images::kubelet::write(&archive)?;
    site.server(4).import_images(&archive)?;
    site.edit(&kubelet_from_an_image())?;
    site.edit(&edits::version(&version()?))?;
    site.awaits_release(&version()?)
}

/// A field of the status of each container in the pods of `kube-system` with this label.
fn of_pods(site: &Site, label: &str, field: &str) -> Result<String> {
    site.run(&format!(
        "kubectl -n kube-system get pods -l {label} -o jsonpath={{..containerStatuses[*].{field}}}"
    ))
}

fn kubelet_from_an_image() -> Edit {
    Edit::of(Base::Init).spec_of(
        "NodePool",
        json!({"kubelet": {"source": images::kubelet::source()}}),
    )
}

validate![kubelet_from_an_image()];
