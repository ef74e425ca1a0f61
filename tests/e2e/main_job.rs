//! What Seedbed is for, as the one test on machines of `make test`.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::checkout;
use testbed::wait::block_until;

use crate::gitops::{add_the_delivery, make_seed};
use crate::site::{Site, on_servers};
use crate::stage::MACHINES_LIMIT;

const KUBECTL: &str = "kubectl --kubeconfig prod.kubeconfig --request-timeout=10s";

/// `up` makes a seed of one server, a manifest makes a cluster, a server dies, and three voters return.
#[test]
fn a_cluster_from_a_manifest_outlives_a_server() -> Result<()> {
    on_servers(5, "10.0.0.10", |site| {
        make_seed(site, 5)?;
        add_the_delivery(site)?;
        let manifest = site.servers.laptop.file("/root/cluster.yaml");
        fs::copy(checkout().join("examples/ha.yaml"), manifest)?;
        site.run("echo '  - {name: cp-4, address: 10.0.0.14}' >>cluster.yaml && fit-to-testbed cluster.yaml")?;
        site.edit(
            &["ControlPlane"],
            &json!({"etcd": {"nodeLoss": {"timeout": "1m"}}}),
        )?;
        awaits_voters(site, "cp-1 cp-2 cp-3")?;
        site.awaits("{.status.health}", "Healthy")?;
        site.run("kubectl -n clusters get secret prod-kubeconfig -o jsonpath={.data.value} | base64 -d >prod.kubeconfig")?;
        site.run(&format!("{KUBECTL} create configmap acknowledged"))?;

        site.server(1).unplug()?;
        site.server(1).power_off()?;
        awaits_voters(site, "cp-2 cp-3 cp-4")?;
        site.run(&format!("{KUBECTL} get configmap acknowledged"))?;
        let marked = site.run(&format!("{KUBECTL} get events --field-selector reason=MachineSilent -o jsonpath={{..involvedObject.name}}"))?;
        ensure!(
            marked.split(' ').all(|node| node == "cp-1"),
            "the pods of {marked:?} were marked as not ready"
        );
        Ok(())
    })
}

/// Waits until these machines vote, and their API servers are ready.
fn awaits_voters(site: &Site, machines: &str) -> Result<()> {
    block_until(&format!("{machines} to vote"), MACHINES_LIMIT, || {
        let voters = site.run(r#"kubectl -n clusters get etcdclusters.seedbed.dev prod -o 'jsonpath={.status.members[?(@.role=="Voter")].machine}'"#)?;
        ensure!(voters == machines, "{voters}");
        Ok(())
    })?;
    site.awaits("{.status.readyMachines} {.status.etcdMembers}", "3/3 3/3")
}
