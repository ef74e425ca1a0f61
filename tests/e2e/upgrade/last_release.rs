//! Clusters of the last release are upgraded as the manual says, or by a restore.

use anyhow::{Result, ensure};
use serde_json::Value;
use testbed::rootfs::Software;
use testbed::wait::block_until;

use crate::site::{CONTROL_PLANE, Site, UP, json_in};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{
    init_with_a_worker, is_healthy, members, start_application, without_failed_calls,
};

/// What an upgrade of Seedbed keeps in the seed.
pub const KEYS: &str = "kubectl -n clusters get secrets prod-{ca,etcd,proxy,agent,sa,encryption} prod-server-{1,2,3}-certs -o jsonpath={..data} | sha256sum";
/// What it keeps in the cluster: Nodes, and the containers of the control plane and the application.
pub const RUNNING: &str = "kubectl get nodes -o jsonpath={..metadata.uid}
    kubectl get pods -o jsonpath={..containerID}
    kubectl -n kube-system get pods -l 'component in (etcd, kube-apiserver)' -o jsonpath={..containerID}";

const RESTORE: &str = "seedbed restore -f cluster.yaml --backup before --yes";

/// The README's cluster, as the last release has made it.
pub fn new_seedbed(site: &Site) -> Result<()> {
    found(site)?;
    let script = format!("set -eo pipefail\n{KEYS}\n{RUNNING}");
    let kept = || anyhow::Ok([members(site)?, site.run(&script)?]);
    let before = kept()?;
    // No clients of the API: the virtual IP moves with the new build, which resets their connections once.
    without_failed_calls(site, || {
        tell("upgrade", &site.run(UP)?);
        has_new_agents(site)
    })?;
    let after = kept()?;
    ensure!(after == before, "{before:?} is now {after:?}");
    without_failed_calls(site, || take_the_fixes(|script| site.run(script)))?;
    ensure!(members(site)? == before[0], "etcd has other members");
    is_healthy(site)?;

    // The backup has the old operator, and the machines have the new agents.
    site.run(RESTORE)?;
    has_new_agents(site)
}

/// The laptop has the new CLI, and the cluster needs a restore before it was upgraded.
pub fn restore_by_new_seedbed(site: &Site) -> Result<()> {
    found(site)?;
    site.run(RESTORE)?;
    has_new_agents(site)?;
    take_the_fixes(|script| site.run(script))
}

fn found(site: &Site) -> Result<()> {
    super::bring_earlier(site)?;
    let init = init_with_a_worker()?.replacen("seedbed", "./earlier", 1);
    site.run(&format!("{init} && ./earlier up -f cluster.yaml"))?;
    start_application(site)?;
    site.run("./earlier backup now --output before").map(drop)
}

fn has_new_agents(site: &Site) -> Result<()> {
    wait_for_new_agents(site, |script| site.run(script))
}

/// Waits for four agents of today's build, and for what needs no restart: the filter for Flannel, and backups.
pub fn wait_for_new_agents(site: &Site, in_seed: impl Fn(&str) -> Result<String>) -> Result<()> {
    block_until("today's agents", 2 * MACHINES_LIMIT, || {
        let versions = in_seed(
            "kubectl -n clusters get controlplanes.seedbed.dev,nodepools.seedbed.dev -o jsonpath={..agent.version}",
        )?;
        ensure!(
            versions == [env!("CARGO_PKG_VERSION"); 4].join(" "),
            "{versions}"
        );
        // Between releases, both builds have the same version.
        let image = in_seed(
            "kubectl -n seedbed-system get deployment seedbed -o jsonpath={.spec.template.spec.containers[0].image}",
        )?;
        let running = site.run("kubectl -n kube-system get pods -l component=seedbed-agent -o jsonpath={.items[*].spec.containers[0].image}")?;
        ensure!(
            running == [image.as_str(); 4].join(" "),
            "{running}, not {image}"
        );
        let control_plane = control_plane(&in_seed)?;
        is_true(&control_plane, "FirewallApplied")?;
        is_true(&control_plane, "AgentsConnected")?;
        let backups = &control_plane["status"]["backup"];
        ensure!(backups["available"][0].is_object(), "{backups}");
        Ok(())
    })
}

/// Approves the plan with the fixes that need a restart, and waits for their effects.
pub fn take_the_fixes(in_seed: impl Fn(&str) -> Result<String>) -> Result<()> {
    let etcd = Software::built()?.tags.etcd;
    block_until("the fixes", 2 * MACHINES_LIMIT, || {
        let control_plane = control_plane(&in_seed)?;
        let rollout = &control_plane["status"]["rollout"];
        if rollout["phase"] == "AwaitingApproval" {
            in_seed(&format!(
                "kubectl -n clusters annotate {CONTROL_PLANE} --overwrite seedbed.dev/approve={}",
                rollout["plan"]["hash"]
            ))?;
        }
        is_true(&control_plane, "UpToDate")?;
        let published = &control_plane["status"]["published"];
        ensure!(published["etcdImageTag"] == *etcd, "{published}");
        is_true(&control_plane, "KubeletsTrusted")
    })
}

fn control_plane(in_seed: impl Fn(&str) -> Result<String>) -> Result<Value> {
    json_in(&in_seed(&format!(
        "kubectl -n clusters get {CONTROL_PLANE} -o json"
    ))?)
}

fn is_true(object: &Value, condition: &str) -> Result<()> {
    let mut conditions = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    let found = conditions.find(|found| found["type"] == condition);
    ensure!(
        found.is_some_and(|found| found["status"] == "True"),
        "{condition}: {found:?}"
    );
    Ok(())
}
