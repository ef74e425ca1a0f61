//! This needs the programs of two releases, so it is no step of the journey.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::build::OLDER_RELEASES;
use testbed::wait::block_until;

use super::{ADOPT, LOOK, PLAN, PLANS, on_cluster, patch};
use crate::minimal;
use crate::site::{CONTROL_PLANE, POOL};
use crate::stage::MACHINES_LIMIT;

#[test]
fn an_adopted_cluster_is_upgraded_to_the_next_minor_release_with_its_worker() -> Result<()> {
    let older = format!("v{}", OLDER_RELEASES[OLDER_RELEASES.len() - 1]);
    on_cluster(3, &older, |site| {
        site.run(&format!("{LOOK} && {ADOPT} && {PLANS}"))?;
        let rollout = json!({"approval": "Automatic"});
        site.run(&patch(POOL, &json!({"rollout": rollout})))?;
        let source = json!({"manual": null, "url": {"template": "https://198.18.0.3/kubelet"}});
        let spec =
            json!({"version": minimal::VERSION, "kubelet": {"source": source}, "rollout": rollout});
        site.run(&patch(CONTROL_PLANE, &spec))?;
        block_until("the hold for containerd 1.6", MACHINES_LIMIT, || {
            let (_, said) = site.attempt(PLAN)?;
            ensure!(said.contains("needs containerd"), "{said}");
            Ok(())
        })?;
        site.run(&format!(
            "kubectl -n clusters annotate {CONTROL_PLANE} seedbed.dev/skip-runtime-check=v1.37"
        ))?;
        block_until("the upgrade", 2 * MACHINES_LIMIT, || {
            let versions = site
                .run("kubectl get nodes -o jsonpath={.items[*].status.nodeInfo.kubeletVersion}")?;
            let plans = site.run(PLANS)?;
            ensure!(
                versions == [minimal::VERSION; 4].join(" "),
                "{versions}\n{plans}"
            );
            Ok(())
        })?;
        let manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml";
        let edit = format!(
            "grep -e {} {manifest} && grep gc-threshold=100 {manifest}",
            minimal::VERSION
        );
        site.servers.servers[2].shell_output(&edit).map(drop)
    })
}
