//! Flannel, NetworkPolicies and load balancers.

use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::checkout;
use testbed::images::content::TOOLS_IMAGE;
use testbed::rootfs::addons::{FLANNEL, NETWORK_POLICIES, OLD_FLANNEL};
use testbed::wait::block_until;

use super::list;
use crate::manifest::{Base, Edit, Manifest};
use crate::site::{Site, UP, UP_AGREED};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{init_with_a_worker, start_application, without_failed_calls};

pub fn from_a_config_map(site: &Site) -> Result<()> {
    for server in &site.servers.servers {
        OLD_FLANNEL.write(&server.file("/srv/old-flannel.tar"))?;
    }
    site.run(&init_with_a_worker()?)?;
    // A manifest of 0.2 has no preset, which would supply the fields that the next edit removes.
    site.run("seedbed render -f cluster.yaml -o out && awk 'FNR == 1 { print \"---\" } 1' out/*/expanded.yaml >cluster.yaml")?;
    site.change(&flannel_from_a_config_map()?)?;
    site.run(UP)?;
    start_application(site)?;

    without_failed_calls(site, || {
        for version in [OLD_FLANNEL.version, FLANNEL.version] {
            list(site, version, &[])?;
            tell("addons", &site.run(UP_AGREED)?);
            ensure!(
                pods_of(site, version)? == 4,
                "up has not waited for {version}"
            );
        }
        Ok(())
    })
}

/// How many pods of Flannel have this version.
fn pods_of(site: &Site, version: &str) -> Result<usize> {
    let images = site.run("kubectl -n kube-system get pods -l app=flannel -o jsonpath={.items[*].spec.containers[0].image}")?;
    Ok(images.split(' ').filter(|it| it.ends_with(version)).count())
}

/// Its image has a shell and no Flannel, so its pod starts and then crashes.
pub fn broken_version(site: &Site) -> Result<()> {
    let broken = "v0.99.0";
    let image = FLANNEL.reference().replace(FLANNEL.version, broken);
    for server in &site.servers.servers {
        server.shell_output(&format!("ctr -n k8s.io images tag {TOOLS_IMAGE} {image}"))?;
    }
    without_failed_calls(site, || {
        list(site, broken, &[])?;
        tell("addons", &site.fails(UP_AGREED)?);
        ensure!(
            pods_of(site, broken)? == 1 && pods_of(site, FLANNEL.version)? == 3,
            "it has not stopped at one Node"
        );
        list(site, FLANNEL.version, &[])?;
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

    list(
        site,
        FLANNEL.version,
        &[("network-policies", NETWORK_POLICIES.version)],
    )?;
    let (is_accepted, said) = site.attempt(&format!("{UP} --check"))?;
    // The machines share this computer's kernel, and cannot load modules.
    let has_module = Path::new("/sys/module/nft_queue").exists();
    ensure!(
        is_accepted == has_module && said.contains("nft_queue") != has_module,
        "{said}"
    );
    list(site, FLANNEL.version, &[])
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

pub fn dual_stack(site: &Site) -> Result<()> {
    site.run("seedbed init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.12 --network 10.0.0.0/24 >cluster.yaml && fit-to-testbed cluster.yaml")?;
    site.change(&both_families())?;
    site.run(UP)?;
    start_application(site)?;
    let addresses = site.run("kubectl get pods -l app=web -o jsonpath={..podIPs[*].ip}")?;
    let counts = ["10.42.", "fd00:42:"].map(|start| addresses.matches(start).count());
    ensure!(counts == [2, 2], "{addresses}");
    // One of the two pods is on another Node than the client.
    for address in addresses.split(' ').filter(|it| it.contains(':')) {
        let call =
            format!("kubectl exec deployment/client -- curl -fsS -m 5 'http://[{address}]/passwd'");
        block_until(address, MACHINES_LIMIT, || site.run(&call))?;
    }
    super::metrics::are_served(site)
}

fn flannel_from_a_config_map() -> Result<Edit> {
    let mut earlier = Manifest::read(&checkout().join("tests/formats/4/cluster.yaml"))?;
    let source = json!({"configMapKeyRef": {"name": "prod-network", "key": "flannel.yaml"}});
    let spec = json!({
        "preset": null,
        "addons": [{"name": "network", "contentFrom": source}],
        "excludeFromLoadBalancers": null,
        "kubelet": {"config": {"serverTLSBootstrap": null}},
    });
    // What the preset would have supplied, and the schema asks for.
    let expanded = Edit::of(Base::Init).spec(json!({"replicas": 3, "agent": {"enabled": true}}));
    Ok(Edit::of(Base::Init)
        .after(expanded)
        .spec(spec)
        .with_object(earlier.object("ConfigMap")?.take()))
}

fn behind_load_balancers() -> Edit {
    Edit::of(Base::Init).spec(json!({"excludeFromLoadBalancers": false}))
}

fn both_families() -> Edit {
    Edit::of(Base::Init).spec(json!({"network": {"podCIDRs": ["10.42.0.0/16", "fd00:42::/56"], "serviceCIDRs": ["10.43.0.0/16", "fd00:43::/112"]}}))
}

validate![
    flannel_from_a_config_map()?,
    behind_load_balancers(),
    both_families()
];
