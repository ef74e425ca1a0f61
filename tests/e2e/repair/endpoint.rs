//! The endpoint or the operator fails.

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::endpoints::node_local;
use crate::manifest::{Base, Edit};
use crate::site::incidents::eventually;
use crate::site::{Site, UP};
use crate::workloads::is_healthy;

pub fn deleted_operator(site: &Site) -> Result<()> {
    site.run("kubectl -n seedbed-system delete deployment seedbed --cascade=foreground")?;
    site.repairs("OperatorDown", None)
}

pub fn dead_webhook(site: &Site) -> Result<()> {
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
    site.run(&format!("echo '{webhook}' | kubectl create -f -"))?;
    let output = site.fails(UP)?;
    ensure!(output.contains("policy.example.net"), "{output}");
    site.repairs("WebhookDown", None)?;
    is_healthy(site)?;
    site.run("kubectl delete validatingwebhookconfiguration policy")
        .map(drop)
}

pub fn hung_virtual_ip(site: &Site) -> Result<()> {
    let holder = site.holders()?.pop().context("nobody has the address")?;
    site.on(holder, "systemctl kill -s STOP seedbed-virtual-ip")?;
    let advice = site.finds_first("EndpointDown", None)?;
    eventually("another holder", || {
        site.holders()?
            .pop()
            .filter(|now| *now != holder)
            .context("none yet")
    })?;
    site.follow(&advice)?;
    site.on(holder, "systemctl restart seedbed-virtual-ip")
        .map(drop)
}

pub fn deleted_virtual_ip(site: &Site) -> Result<()> {
    const ACCEPT: &str =
        "kubectl -n clusters annotate controlplanes.seedbed.dev prod seedbed.dev/accept-endpoint";
    site.may_lose(&[4]);
    site.write_manifest("wrong.yaml", &without_virtual_ip())?;
    site.run("kubectl apply -f wrong.yaml")?;
    site.finds_first("Stalled", None)?;
    ensure!(site.holders()?.len() == 1);
    // The load balancer that was to take the address over never does.
    site.run(&format!("{ACCEPT}=10.0.0.10:6443"))?;
    eventually("the address to go", || {
        (1..=3).try_for_each(|server| {
            site.on(server, "! systemctl is-active seedbed-virtual-ip")
                .map(drop)
        })
    })?;
    operator_keeps_leading(site)?;
    site.repairs("EndpointDown", None)?;
    site.run(&format!("{ACCEPT}-")).map(drop)
}

/// To the machines, this is the same as a load balancer that is gone for good.
pub fn lost_endpoint(site: &Site) -> Result<()> {
    site.may_lose(&[4]);
    (1..=4).try_for_each(|server| site.block(server, &["ip daddr 10.0.0.10"]))?;
    operator_keeps_leading(site)?;
    let output = site.fails(&format!("timeout 30 {UP}"))?;
    ensure!(!output.contains("is ready"), "{output}");
    site.change(&node_local("10.0.0.11"))?;
    site.repairs("EndpointDown", None)
}

/// The same process holds the Lease for longer than that lasts without a renewal.
fn operator_keeps_leading(site: &Site) -> Result<()> {
    let lease = |field| {
        site.run(&format!(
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
