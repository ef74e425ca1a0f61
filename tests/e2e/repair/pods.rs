//! Every Node is Ready and every program runs, but pods do not work.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::images::content::TOOLS_IMAGE;

use crate::site::Site;
use crate::site::incidents::eventually;
use crate::workloads::is_healthy;

pub fn no_forwarding(site: &Site) -> Result<()> {
    site.history.breaks_pods();
    let file = "/etc/sysctl.d/99-sysctl.conf";
    site.on(
        4,
        &format!("echo net.ipv4.ip_forward=0 >>{file} && sysctl -w net.ipv4.ip_forward=0"),
    )?;
    let advice = site.finds_first("PodsCutOff", Some(4))?;
    site.run("seedbed status prod | grep 'net.ipv4.ip_forward is 0'")?;
    site.on(4, &format!("sed -i '$d' {file}"))?;
    site.follow(&advice).map(drop)
}

pub fn missing_plugins(site: &Site) -> Result<()> {
    site.history.breaks_pods();
    site.on(4, "mv /opt/cni/bin /opt/cni/moved")?;
    site.run(&format!(
        r#"kubectl run new --image {TOOLS_IMAGE} --restart Never --overrides '{{"spec": {{"nodeName": "server-4"}}}}' -- sh -c exit"#
    ))?;
    site.repairs("PodsCannotStart", Some(4))?;
    site.run("kubectl wait pod/new --for jsonpath={.status.phase}=Succeeded --timeout 2m && kubectl delete pod new")?;
    Ok(())
}

pub fn deleted_flannel(site: &Site) -> Result<()> {
    site.history.breaks_pods();
    site.run("kubectl -n kube-system delete daemonset flannel")?;
    site.until(
        "Flannel to return",
        "kubectl -n kube-system get daemonset flannel -o jsonpath={..numberReady} | grep -x 4",
    )
}

pub fn blocked_service(site: &Site) -> Result<()> {
    is_found(
        site,
        "forward",
        "ct original ip daddr 10.96.0.1",
        "ServicesUnreachable",
    )
}

/// As on a path with a smaller MTU, where nobody sends the ICMP error.
pub fn dropped_large_packets(site: &Site) -> Result<()> {
    is_found(
        site,
        "input",
        "udp dport 8472 meta length > 1200",
        "PodsCutOff",
    )
}

pub fn blocked_dns(site: &Site) -> Result<()> {
    is_found(site, "forward", "th dport 53", "NamesUnresolved")
}

pub fn frozen_kube_proxy(site: &Site) -> Result<()> {
    site.history.breaks_pods();
    let signal = |name: &str| {
        let task = "$(ctr -n k8s.io containers ls -q 'labels.\"io.kubernetes.container.name\"==kube-proxy')";
        let script = format!(
            "for task in {task}; do ctr -n k8s.io tasks kill -s {name} $task || true; done"
        );
        site.on(4, &script)
    };
    signal("SIGSTOP")?;
    site.finds_first("ServicesStale", Some(4))?;
    signal("SIGCONT").map(drop)
}

/// CoreDNS stays Ready, and answers from what it knew.
pub fn stale_dns(site: &Site) -> Result<()> {
    site.history.breaks_pods();
    let pods = site.run(
        "kubectl -n kube-system get pods -l k8s-app=kube-dns -o jsonpath={.items[*].status.podIP}",
    )?;
    let to_api = format!(
        "ct original ip saddr {{ {} }} tcp dport 6443",
        pods.replace(' ', ", ")
    );
    for server in 1..=4 {
        site.block_at(server, &["input", "forward"], &[&to_api])?;
    }
    let advice = site.finds_first("NamesStale", None)?;
    (1..=4).try_for_each(|server| site.unblock(server))?;
    site.follow(&advice).map(drop)
}

pub fn webhook_for_pods(site: &Site) -> Result<()> {
    let webhook = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration", "metadata": {"name": "injector"},
        "webhooks": [{
            "name": "injector.example.net", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
            "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-public"}},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
        }],
    });
    site.run(&format!("echo '{webhook}' | kubectl create -f -"))?;
    site.repairs("PodsBlocked", None)?;
    is_healthy(site)?;
    site.run("kubectl delete mutatingwebhookconfiguration injector")
        .map(drop)
}

/// The filter's pod brings the rules back, with the three other Nodes.
pub fn flushed_firewall(site: &Site) -> Result<()> {
    site.on(4, "nft delete table inet seedbed")?;
    eventually("the filter to return", || {
        site.on(
            4,
            "nft list chain inet seedbed nodes | grep -c saddr | grep -x 3",
        )
    })?;
    ensure!(site.condition("FirewallApplied")? == "True");
    ensure!(site.condition("KubeletsTrusted")? != "False");
    Ok(())
}

/// Has the worker drop these `packets`.
fn is_found(site: &Site, hook: &str, packets: &str, reason: &str) -> Result<()> {
    site.history.breaks_pods();
    site.block_at(4, &[hook], &[packets])?;
    site.repairs(reason, Some(4))?;
    let conditions = [site.condition("PodsWorking")?, site.condition("Ready")?];
    ensure!(conditions == ["False", "True"], "{conditions:?}");
    site.unblock(4)
}
