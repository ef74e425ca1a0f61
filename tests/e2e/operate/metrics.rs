//! metrics-server, which verifies the certificates of kubelets.

use anyhow::Result;
use jiff::Timestamp;
use serde_json::json;
use testbed::images::content::TOOLS_IMAGE;
use testbed::wait::block_until;

use crate::site::Site;
use crate::stage::MACHINES_LIMIT;

/// Waits until every Ready Node has been measured anew.
pub fn are_served(site: &Site) -> Result<()> {
    let began = Timestamp::now();
    block_until("new metrics of every Node", MACHINES_LIMIT, || {
        site.observed().check_metrics_since(began)
    })
}

/// A busy pod gets a second replica.
pub fn autoscaler(site: &Site) -> Result<()> {
    let labels = json!({"app": "busy"});
    let container = json!({
        "name": "busy", "image": TOOLS_IMAGE, "command": ["sh", "-c", "trap exit TERM; while :; do sleep 0.1; done"],
        "resources": {"requests": {"cpu": "1m"}},
    });
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "busy"}, "spec": {
        "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
    }});
    are_served(site)?;
    site.run(&format!(
        "kubectl create -f - <<<'{deployment}' && kubectl autoscale deployment busy --max 2"
    ))?;
    block_until("a second replica", MACHINES_LIMIT, || {
        site.run("kubectl get deployment busy -o jsonpath={.spec.replicas} | grep -x 2")
    })?;
    site.run("kubectl delete hpa,deployment busy").map(drop)
}
