//! The endpoint or the operator fails.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::cluster::{Cluster, eventually};
use crate::endpoints::node_local;
use crate::manifest::{Base, Edit};
use crate::site::UP;

pub fn deleted_operator(cluster: &Cluster) -> Result<()> {
    cluster.run("kubectl -n seedbed-system delete deployment seedbed --cascade=foreground")?;
    cluster.repairs("OperatorDown", None)
}

pub fn dead_webhook(cluster: &Cluster) -> Result<()> {
    let exempt = json!({"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system", "kube-node-lease"]});
    let webhook = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "policy", "labels": {"incident": "webhook"}},
        "webhooks": [{
            "name": "policy.example.net", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
            "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
            "namespaceSelector": {"matchExpressions": [exempt]},
            "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "operations": ["CREATE", "UPDATE"], "scope": "Namespaced"}],
        }],
    });
    cluster.run(&format!("echo '{webhook}' | kubectl create -f -"))?;
    let said = cluster.fails(UP)?;
    ensure!(said.contains("policy.example.net"), "{said}");
    cluster.repairs("WebhookDown", None)?;
    cluster.is_healthy()?;
    cluster
        .run("kubectl delete validatingwebhookconfiguration policy")
        .map(drop)
}

pub fn hung_virtual_ip(cluster: &Cluster) -> Result<()> {
    let holder = cluster.holders().pop().context("nobody has the address")?;
    cluster.on(holder, "systemctl kill -s STOP seedbed-virtual-ip")?;
    let advice = cluster.finds_first("EndpointDown", None)?;
    eventually("another holder", || {
        cluster
            .holders()
            .pop()
            .filter(|now| *now != holder)
            .context("none yet")
    })?;
    cluster.follow(&advice)?;
    cluster
        .on(holder, "systemctl restart seedbed-virtual-ip")
        .map(drop)
}

pub fn deleted_virtual_ip(cluster: &Cluster) -> Result<()> {
    const ACCEPT: &str =
        "kubectl -n clusters annotate controlplanes.seedbed.dev prod seedbed.dev/accept-endpoint";
    cluster.may_lose(&[4]);
    cluster.write_manifest("wrong.yaml", &without_virtual_ip())?;
    cluster.run("kubectl apply -f wrong.yaml")?;
    cluster.finds_first("Stalled", None)?;
    ensure!(cluster.holders().len() == 1);
    // The load balancer that was to take the address over never does.
    cluster.run(&format!("{ACCEPT}=10.0.0.10:6443"))?;
    eventually("the address to go", || {
        (1..=3).try_for_each(|server| {
            cluster
                .on(server, "! systemctl is-active seedbed-virtual-ip")
                .map(drop)
        })
    })?;
    operator_keeps_leading(cluster)?;
    cluster.repairs("EndpointDown", None)?;
    cluster.run(&format!("{ACCEPT}-")).map(drop)
}

/// To the machines, this is the same as a load balancer that is gone for good.
pub fn lost_endpoint(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[4]);
    (1..=4).try_for_each(|server| cluster.block(server, &["ip daddr 10.0.0.10"]))?;
    operator_keeps_leading(cluster)?;
    let said = cluster.fails(&format!("timeout 30 {UP}"))?;
    ensure!(!said.contains("is ready"), "{said}");
    cluster.change(&node_local("10.0.0.11"))?;
    cluster.repairs("EndpointDown", None)
}

/// The same process holds the Lease for longer than that lasts without a renewal.
fn operator_keeps_leading(cluster: &Cluster) -> Result<()> {
    let lease = |field| {
        cluster.run(&format!(
            "for n in 1 2 3; do kubectl -s https://10.0.0.1$n:6443 -n seedbed-system get lease seedbed -o jsonpath={{.spec.{field}}} 2>/dev/null && break; done"
        ))
    };
    let holder = lease("holderIdentity")?;
    sleep(Duration::from_secs(20));
    let renewed = lease("renewTime")?;
    sleep(Duration::from_secs(6));
    ensure!(
        lease("holderIdentity")? == holder && lease("renewTime")? != renewed,
        "{holder} no longer leads"
    );
    Ok(())
}

fn without_virtual_ip() -> Edit {
    Edit::of(Base::Init).spec(json!({"endpoint": {"virtualIP": null}}))
}

validate![without_virtual_ip()];
