//! Clusters of the last releases are upgraded as the manual says, or by a restore.

use anyhow::{Result, ensure};
use testbed::wait::block_until;

use crate::site::{PLANS, Site, UP};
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

pub const LAST_FORMAT: &str = "5";

const RESTORE: &str = "seedbed restore -f cluster.yaml --backup before --yes";

/// The README's cluster, as 0.3.0 has made it.
pub fn new_seedbed(site: &Site) -> Result<()> {
    found(site, LAST_FORMAT)?;
    let script = format!("set -eo pipefail\n{KEYS}\n{RUNNING}");
    let kept = || anyhow::Ok([members(site)?, site.run(&script)?]);
    let before = kept()?;
    // No clients of the API: the virtual IP moves with the new build, which resets their connections once.
    without_failed_calls(site, || {
        tell("aged", &site.run(UP)?);
        has_new_agents(site)
    })?;
    let after = kept()?;
    ensure!(after == before, "{before:?} is now {after:?}");
    is_healthy(site)?;

    // The backup has the old operator, and the machines have the new agents.
    site.run(RESTORE)?;
    has_new_agents(site)?;
    is_healthy(site)
}

/// The laptop has the new CLI, and a cluster of 0.2.0 needs a restore before it was upgraded.
pub fn restore_by_new_seedbed(site: &Site) -> Result<()> {
    found(site, "4")?;
    site.run(RESTORE)?;
    has_new_agents(site)?;
    is_healthy(site)
}

fn found(site: &Site, format: &str) -> Result<()> {
    super::bring_earlier(site, format)?;
    let init = init_with_a_worker()?.replacen("seedbed", "./earlier", 1);
    site.run(&format!("{init} && ./earlier up -f cluster.yaml"))?;
    start_application(site)?;
    site.run("./earlier backup now --output before").map(drop)
}

fn has_new_agents(site: &Site) -> Result<()> {
    wait_for_new_agents(|script| site.run(script), PLANS)
}

/// Waits for four agents of today's version, and for `plans` to find nothing left to do.
pub fn wait_for_new_agents(in_seed: impl Fn(&str) -> Result<String>, plans: &str) -> Result<()> {
    block_until("today's agents", 2 * MACHINES_LIMIT, || {
        let versions = in_seed(
            "kubectl -n clusters get controlplanes.seedbed.dev,nodepools.seedbed.dev -o jsonpath={..agent.version}",
        )?;
        ensure!(
            versions == [env!("CARGO_PKG_VERSION"); 4].join(" "),
            "{versions}"
        );
        in_seed(plans).map(drop)
    })
}
