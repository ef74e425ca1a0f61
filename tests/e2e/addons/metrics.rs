//! metrics-server, which verifies the certificates of kubelets.

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde_json::json;
use testbed::images::content::TOOLS_IMAGE;
use testbed::rootfs::addons::{FLANNEL, METRICS_SERVER};
use testbed::wait::block_until;

use super::list;
use crate::manifest::{Base, Edit};
use crate::site::{CONTROL_PLANE, POOL, Site, UP_AGREED};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::without_failed_calls;

/// Waits until every machine that is on has been measured anew.
pub fn are_served(site: &Site) -> Result<()> {
    let began = Timestamp::now();
    block_until("new metrics of every Node", MACHINES_LIMIT, || {
        for server in site.servers.servers.iter().filter(|it| it.is_on()) {
            let measured = site.run(&format!(
                "kubectl get nodes.metrics.k8s.io {} --request-timeout=5s -o jsonpath={{.timestamp}}",
                server.name()
            ))?;
            ensure!(measured.parse::<Timestamp>()? > began, "{measured}");
        }
        site.run("kubectl top nodes && kubectl top pods | grep web-")
    })
.map(drop)
}

/// A running cluster turns on the certificates and the addon, whose image it cannot pull at first.
pub fn missing_image(site: &Site) -> Result<()> {
    without_failed_calls(site, || {
        list(site, FLANNEL.version, &[("metrics-server", "v0.99.0")])?;
        site.change(&serving_certificates())?;
        tell("addons", &site.run(UP_AGREED)?);
        site.awaits_rollouts(&[CONTROL_PLANE, POOL])?;
        site.run(&site.finds("AddonUnready", None)?)?;
        tell("addons", &site.run("seedbed status")?);
        list(
            site,
            FLANNEL.version,
            &[("metrics-server", METRICS_SERVER.version)],
        )?;
        site.run(UP_AGREED)?;
        are_served(site)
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

pub fn dead_server(site: &Site) -> Result<()> {
    let nodes =
        "kubectl -n kube-system get pods -l k8s-app=metrics-server -o jsonpath={..nodeName}";
    let lost = site.named(&site.run(&format!("{nodes} | xargs -n 1 | sort | head -n 1"))?)?;
    lost.unplug().and_then(|()| lost.power_off())?;
    autoscaler(site)?;
    lost.boot()
}

/// Of the keys that metrics-server depends on. The restore brings back the CAs' old ConfigMaps.
pub fn rotation_and_restore(site: &Site) -> Result<()> {
    site.run("seedbed backup now --output before")?;
    site.run("seedbed rotate -f cluster.yaml --key ClusterCA --key FrontProxyCA --key ServiceAccount --yes")?;
    autoscaler(site)?;
    site.run("seedbed restore -f cluster.yaml --backup before --yes")?;
    autoscaler(site)
}

fn serving_certificates() -> Edit {
    Edit::of(Base::Init).spec(json!({"kubelet": {"config": {"serverTLSBootstrap": true}}}))
}

validate![serving_certificates()];
