//! An adopted cluster takes the next minor release, and goes back to kubeadm with it.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::wait::block_until;

use super::{ADOPT, LOOK, PLAN, PLANS, without_approvals};
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL, Site};
use crate::stage::{MACHINES_LIMIT, version};

pub fn upgrade_after_adoption(site: &Site) -> Result<()> {
    site.run(&format!("{LOOK} && {ADOPT} && {PLANS}"))?;
    let version = version()?;
    site.patch(POOL, &without_approvals("NodePool"))?;
    site.patch(CONTROL_PLANE, &upgrade(&version))?;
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
    site.servers.servers[2].shell_output(&edit)?;
    site.awaits_rollouts(&[CONTROL_PLANE, POOL])?;
    site.run(&format!("{ADOPT} --undo")).map(drop)
}

fn upgrade(version: &str) -> Edit {
    let source = json!({"manual": null, "url": {"template": "https://198.18.0.3/kubelet"}});
    Edit::of(Base::Adopted)
        .spec(json!({"version": version, "kubelet": {"source": source}}))
        .and(without_approvals("ControlPlane"))
}

validate![upgrade(&version()?)];
