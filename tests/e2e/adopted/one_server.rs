//! A single server without a `controlPlaneEndpoint`, and its worker.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::servers::Servers;
use testbed::wait::block_until;

use super::{ADMIN, ADOPT, LOOK, PLANS, without_approvals};
use crate::endpoints::two_more_servers;
use crate::site::{Site, UP_AGREED};
use crate::stage::{MACHINES_LIMIT, tell, version};

/// Adoption brings the cluster back, and kubeadm can then take it over again.
pub fn expired_certificates(site: &Site) -> Result<()> {
    let server = &site.servers.servers[0];
    server.shell_output(
        "set -e; cd /etc/kubernetes; own=/var/lib/kubelet/pki/kubelet-client-current.pem
         sed 's/^kind: ClusterConfiguration/&\\ncertificateValidityPeriod: 1s/' /etc/kubeadm.yaml >/root/brief.yaml
         kubeadm certs renew all --config /root/brief.yaml
         (openssl x509 -x509toreq -in $own -key $own | openssl x509 -req -CA pki/ca.crt -CAkey pki/ca.key -days 0; openssl pkey -in $own) >/root/own; cat /root/own >$own; sync",
    )?;
    server.power_off()?;
    server.boot()?;
    server.wait_booted(MACHINES_LIMIT)?;
    server.shell_output("sysctl -qw net.ipv4.ip_forward=1")?;
    site.fails(&format!("{ADMIN} get nodes --request-timeout=5s"))?;

    let said = site.run("seedbed adopt ubuntu@10.0.0.11 ubuntu@10.0.0.12 >cluster.yaml")?;
    ensure!(
        said.contains("server-1: has expired certificates"),
        "{said}"
    );
    tell("adoption", &site.run(ADOPT)?);
    site.run(&format!(
        "{PLANS} && kubectl wait --for condition=Ready nodes --all --timeout=2m"
    ))?;

    site.run(&format!("{ADOPT} --undo"))?;
    // Also for the release that runs, kubeadm writes all manifests and certificates, and waits for the new pods.
    let sum = || server.shell_output("sha256sum /etc/kubernetes/pki/apiserver.crt");
    let before = sum()?;
    server.shell_output(&format!(
        "kubeadm upgrade apply {} --yes --ignore-preflight-errors=all",
        version()?
    ))?;
    ensure!(sum()? != before, "kubeadm has renewed nothing");
    server.shell_output("grep audit-policy-file /etc/kubernetes/manifests/kube-apiserver.yaml")?;
    site.run(&format!(
        "{ADMIN} -n kube-system get daemonset/kube-proxy deployment/coredns"
    ))
    .map(drop)
}

/// It grows to three servers, and then does without the first one.
pub fn growth(site: &Site) -> Result<()> {
    let servers = &site.servers.servers;
    site.run(&format!("{LOOK} && {ADOPT}"))?;
    site.change(&without_approvals("ControlPlane").and(without_approvals("NodePool")))?;
    for server in &servers[2..] {
        Servers::install_programs(server)?;
        // This cluster has no network plugin that would do it.
        let network = servers[0].shell_output("cat /etc/cni/net.d/10-pods.conflist")?;
        let own = network.replace(
            "10.244.0.",
            &format!("10.244.{}.", server.name().trim_start_matches("server-")),
        );
        server.shell_output(&format!(
            "mkdir -p /etc/cni/net.d && echo '{own}' >/etc/cni/net.d/10-pods.conflist"
        ))?;
    }
    site.change(&two_more_servers(
        [3, 4],
        json!({"host": "10.0.0.11", "nodeLocal": {}}),
    ))?;
    site.run(UP_AGREED)?;
    site.awaits(
        "{.status.etcdMembers} {.status.published.previousEndpoint.retired}",
        "3/3 true",
    )?;
    servers[0].power_off()?;
    let renewed = "kubectl --context kubernetes-server-3 --request-timeout=5s -n kube-node-lease get lease server-2 -o jsonpath={.spec.renewTime}";
    let before = block_until("another server", MACHINES_LIMIT, || site.run(renewed))?;
    block_until("the worker", Duration::from_secs(60), || {
        ensure!(site.run(renewed)? != before, "it has not renewed its Lease");
        Ok(())
    })
}
