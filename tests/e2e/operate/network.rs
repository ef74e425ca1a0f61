//! Flannel, NetworkPolicies and load balancers.

use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::images::content::TOOLS_IMAGE;
use testbed::rootfs::addons::{FLANNEL, NETWORK_POLICIES};

use crate::manifest::{Base, Edit, replace_by};
use crate::site::{Site, UP_AGREED};
use crate::stage::tell;
use crate::workloads::without_failed_calls;

/// How many pods of Flannel have this version.
pub fn pods_of(site: &Site, version: &str) -> Result<usize> {
    let images = site.run("kubectl -n kube-system get pods -l app=flannel -o jsonpath={.items[*].spec.containers[0].image}")?;
    Ok(images
        .split(' ')
        .filter(|image| image.ends_with(version))
        .count())
}

/// Its image has a shell and no Flannel, so its pod starts and then crashes.
pub fn broken_version(site: &Site) -> Result<()> {
    let broken = "v0.99.0";
    let image = FLANNEL.reference().replace(FLANNEL.version, broken);
    for server in &site.servers.servers[..4] {
        server.shell_output(&format!("ctr -n k8s.io images tag {TOOLS_IMAGE} {image}"))?;
    }
    site.history.breaks_pods();
    without_failed_calls(site, || {
        site.change(&flannel(broken))?;
        tell("addons", &site.fails(UP_AGREED)?);
        ensure!(
            pods_of(site, broken)? == 1 && pods_of(site, FLANNEL.version)? == 3,
            "it has not stopped at one Node"
        );
        site.change(&flannel(FLANNEL.version))?;
        site.run(UP_AGREED)?;
        ensure!(pods_of(site, FLANNEL.version)? == 4);
        Ok(())
    })
}

pub fn unenforced_policies(site: &Site) -> Result<()> {
    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny"}, "spec": {}});
    site.run(&format!("kubectl create -f - <<<'{policy}'"))?;
    site.finds("PoliciesNotEnforced", None)?;
    site.run("kubectl delete networkpolicy deny")?;

    let policies = builtin("policies", "network-policies", NETWORK_POLICIES.version);
    site.write_manifest("enforced.yaml", &policies)?;
    let (is_accepted, output) = site.attempt("seedbed up -f enforced.yaml --check")?;
    // The machines share this computer's kernel, and cannot load modules.
    let has_module = Path::new("/sys/module/nft_queue").exists();
    ensure!(
        is_accepted == has_module && output.contains("nft_queue") != has_module,
        "{output}"
    );
    Ok(())
}

pub fn load_balancers(site: &Site) -> Result<()> {
    let excluded = || {
        site.run("kubectl get nodes -o name -l node.kubernetes.io/exclude-from-external-load-balancers | wc -l")
    };
    ensure!(excluded()? == "3", "the default has changed");
    site.change(&behind_load_balancers())?;
    site.run(UP_AGREED)?;
    ensure!(excluded()? == "0");
    Ok(())
}

fn behind_load_balancers() -> Edit {
    Edit::of(Base::Init).spec(json!({"excludeFromLoadBalancers": false}))
}

/// Adds a built-in addon, or changes it.
pub fn builtin(addon: &str, name: &str, version: &str) -> Edit {
    let entry = json!({"name": addon, "builtin": {"name": name, "version": version}});
    Edit::of(Base::Init)
        .modify_spec(move |spec| replace_by(&mut spec["addons"], "name", entry.clone()))
}

pub fn flannel(version: &str) -> Edit {
    builtin("network", "flannel", version)
}

validate![
    behind_load_balancers(),
    flannel("v0.99.0"),
    builtin("policies", "network-policies", NETWORK_POLICIES.version),
    builtin("metrics", "metrics-server", "v0.99.0"),
];
