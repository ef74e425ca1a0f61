//! A cluster with the manifest of 0.2 takes the built-in addons, and Flannel serves both address families.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::checkout;
use testbed::rootfs::addons::{FLANNEL, METRICS_SERVER, OLD_FLANNEL};
use testbed::wait::block_until;

use crate::manifest::{Base, Edit, Manifest};
use crate::operate::metrics::are_served;
use crate::operate::network::{builtin, flannel, pods_of};
use crate::site::{CONTROL_PLANE, POOL, Site, UP, UP_AGREED};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{init_with_a_worker, start_application, without_failed_calls};

pub fn without_a_preset(site: &Site) -> Result<()> {
    from_a_config_map(site)?;
    missing_image(site)
}

fn from_a_config_map(site: &Site) -> Result<()> {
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
            site.change(&flannel(version))?;
            tell("addons", &site.run(UP_AGREED)?);
            ensure!(
                pods_of(site, version)? == 4,
                "up has not waited for {version}"
            );
        }
        Ok(())
    })
}

/// A running cluster turns on the certificates and the addon, whose image it cannot pull at first.
fn missing_image(site: &Site) -> Result<()> {
    without_failed_calls(site, || {
        site.change(&builtin("metrics", "metrics-server", "v0.99.0"))?;
        site.change(&serving_certificates())?;
        tell("addons", &site.run(UP_AGREED)?);
        site.awaits_rollouts(&[CONTROL_PLANE, POOL])?;
        site.run(&site.finds("AddonUnready", None)?)?;
        tell("addons", &site.run("seedbed status")?);
        site.change(&builtin(
            "metrics",
            "metrics-server",
            METRICS_SERVER.version,
        ))?;
        site.run(UP_AGREED)?;
        are_served(site)
    })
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
    are_served(site)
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

fn both_families() -> Edit {
    Edit::of(Base::Init).spec(json!({"network": {"podCIDRs": ["10.42.0.0/16", "fd00:42::/56"], "serviceCIDRs": ["10.43.0.0/16", "fd00:43::/112"]}}))
}

fn serving_certificates() -> Edit {
    Edit::of(Base::Init).spec(json!({"kubelet": {"config": {"serverTLSBootstrap": true}}}))
}

validate![
    flannel_from_a_config_map()?,
    both_families(),
    serving_certificates()
];
