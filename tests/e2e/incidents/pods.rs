//! Every Node is Ready and every program runs, but pods do not work.

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::images::content::TOOLS_IMAGE;

use super::cluster::{Cluster, eventually};

pub fn no_forwarding(cluster: &Cluster) -> Result<()> {
    let file = "/etc/sysctl.d/99-sysctl.conf";
    cluster.on(
        4,
        &format!("echo net.ipv4.ip_forward=0 >>{file} && sysctl -w net.ipv4.ip_forward=0"),
    )?;
    let advice = cluster.finds_first("PodsCutOff", Some(4))?;
    cluster.run("seedbed status prod | grep 'net.ipv4.ip_forward is 0'")?;
    cluster.on(4, &format!("sed -i '$d' {file}"))?;
    cluster.follow(&advice).map(drop)
}

pub fn missing_plugins(cluster: &Cluster) -> Result<()> {
    cluster.on(4, "mv /opt/cni/bin /opt/cni/moved")?;
    cluster.run(&format!(
        r#"kubectl run new --image {TOOLS_IMAGE} --restart Never --overrides '{{"spec": {{"nodeName": "server-4"}}}}' -- sh -c exit"#
    ))?;
    cluster.repairs("PodsCannotStart", Some(4))?;
    cluster.run("kubectl wait pod/new --for jsonpath={.status.phase}=Succeeded --timeout 2m && kubectl delete pod new")?;
    Ok(())
}

pub fn deleted_flannel(cluster: &Cluster) -> Result<()> {
    cluster.run("kubectl -n kube-system delete daemonset flannel")?;
    cluster.until(
        "Flannel to return",
        "kubectl -n kube-system get daemonset flannel -o jsonpath={..numberReady} | grep -x 4",
    )
}

pub fn blocked_service(cluster: &Cluster) -> Result<()> {
    is_found(
        cluster,
        "forward",
        "ct original ip daddr 10.96.0.1",
        "ServicesUnreachable",
    )
}

/// As on a path with a smaller MTU, where nobody sends the ICMP error.
pub fn dropped_large_packets(cluster: &Cluster) -> Result<()> {
    is_found(
        cluster,
        "input",
        "udp dport 8472 meta length > 1200",
        "PodsCutOff",
    )
}

pub fn blocked_dns(cluster: &Cluster) -> Result<()> {
    is_found(cluster, "forward", "th dport 53", "NamesUnresolved")
}

pub fn frozen_kube_proxy(cluster: &Cluster) -> Result<()> {
    let signal = |name: &str| {
        let task = "$(ctr -n k8s.io containers ls -q 'labels.\"io.kubernetes.container.name\"==kube-proxy')";
        let script = format!(
            "for task in {task}; do ctr -n k8s.io tasks kill -s {name} $task || true; done"
        );
        cluster.on(4, &script)
    };
    signal("SIGSTOP")?;
    cluster.finds_first("ServicesStale", Some(4))?;
    signal("SIGCONT").map(drop)
}

/// CoreDNS stays Ready, and answers from what it knew.
pub fn stale_dns(cluster: &Cluster) -> Result<()> {
    let pods = cluster.run(
        "kubectl -n kube-system get pods -l k8s-app=kube-dns -o jsonpath={.items[*].status.podIP}",
    )?;
    let to_api = format!(
        "ct original ip saddr {{ {} }} tcp dport 6443",
        pods.replace(' ', ", ")
    );
    for server in 1..=4 {
        cluster.block_at(server, &["input", "forward"], &[&to_api])?;
    }
    let advice = cluster.finds_first("NamesStale", None)?;
    (1..=4).try_for_each(|server| cluster.unblock(server))?;
    cluster.follow(&advice).map(drop)
}

pub fn webhook_for_pods(cluster: &Cluster) -> Result<()> {
    let webhook = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration", "metadata": {"name": "injector"},
        "webhooks": [{
            "name": "injector.example.net", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail",
            "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-public"}},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
        }],
    });
    cluster.run(&format!("echo '{webhook}' | kubectl create -f -"))?;
    cluster.repairs("PodsBlocked", None)?;
    cluster.is_healthy()?;
    cluster
        .run("kubectl delete mutatingwebhookconfiguration injector")
        .map(drop)
}

/// The filter's pod brings the rules back, with the three other Nodes.
pub fn flushed_firewall(cluster: &Cluster) -> Result<()> {
    cluster.on(4, "nft delete table inet seedbed")?;
    eventually("the filter to return", || {
        cluster.on(
            4,
            "nft list chain inet seedbed nodes | grep -c saddr | grep -x 3",
        )
    })?;
    ensure!(cluster.condition("FirewallApplied")? == "True");
    ensure!(cluster.condition("KubeletsTrusted")? != "False");
    Ok(())
}

/// Has the worker drop these `packets`.
fn is_found(cluster: &Cluster, hook: &str, packets: &str, reason: &str) -> Result<()> {
    cluster.block_at(4, &[hook], &[packets])?;
    cluster.repairs(reason, Some(4))?;
    let conditions = [
        cluster.condition("PodsWorking")?,
        cluster.condition("Ready")?,
    ];
    ensure!(conditions == ["False", "True"], "{conditions:?}");
    cluster.unblock(4)
}
