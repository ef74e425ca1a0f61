//! This needs the programs of two releases, so it is a step of the journey `aged`.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::block_until;

use super::{ADOPT, LOOK, PLAN, PLANS, patch};
use crate::site::{CONTROL_PLANE, POOL, Site};
use crate::stage::{MACHINES_LIMIT, version};

pub fn upgrade_after_adoption(site: &Site) -> Result<()> {
    site.run(&format!("{LOOK} && {ADOPT} && {PLANS}"))?;
    let rollout = json!({"approval": "Automatic"});
    site.run(&patch(POOL, &json!({"rollout": rollout})))?;
    let source = json!({"manual": null, "url": {"template": "https://198.18.0.3/kubelet"}});
    let version = version()?;
    let spec = json!({"version": version, "kubelet": {"source": source}, "rollout": rollout});
    site.run(&patch(CONTROL_PLANE, &spec))?;
    block_until("the hold for containerd 1.6", MACHINES_LIMIT, || {
        let (_, said) = site.attempt(PLAN)?;
        ensure!(said.contains("needs containerd"), "{said}");
        Ok(())
    })?;
    site.run(&format!(
        "kubectl -n clusters annotate {CONTROL_PLANE} seedbed.dev/skip-runtime-check=v1.37"
    ))?;
    site.awaits_kubelets(&version)?;
    let manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml";
    let edit = format!("grep -e {version} {manifest} && grep gc-threshold=100 {manifest}");
    site.servers.servers[2].shell_output(&edit).map(drop)
}
