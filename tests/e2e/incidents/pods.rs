//! Every Node is Ready and every program runs, but pods do not work.

use anyhow::{Result, ensure};
use testbed::images::content::TOOLS_IMAGE;

use super::cluster::Cluster;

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
