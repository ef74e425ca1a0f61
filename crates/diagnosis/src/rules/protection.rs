//! What should be closed, and is open, or is closed to the wrong party. The cluster serves meanwhile.

use seedbed_core::builtin::NAMESPACE;
use seedbed_core::conditions::{FIREWALL_APPLIED, KUBELETS_TRUSTED};
use seedbed_core::workload::firewall::{LABEL, first_public_address, refuses_public_addresses};

use super::facts::Facts;
use super::finding::{Cause, Finding};

pub(super) fn all(facts: &Facts<'_>) -> impl Iterator<Item = Finding> {
    [firewall(facts), public(facts), kubelets(facts)]
        .into_iter()
        .flatten()
}

fn firewall(facts: &Facts<'_>) -> Option<Finding> {
    let evidence = facts.failed(FIREWALL_APPLIED)?;
    let pods = ["-n", NAMESPACE, "get", "pods", "-o", "wide", "-l", LABEL];
    let finding = Finding::new(Cause::FirewallFailed, "Seedbed's firewall rules are not in place")
        .because([evidence])
        .advise(
            "correct that; Seedbed keeps trying. To do without the rules, set allowAnyVXLANSource or allowMetadataService in \
             spec.firewall. To see the pods that filter for Flannel",
            facts.shell.kubectl_in_workload(&pods),
        );
    Some(finding)
}

fn public(facts: &Facts<'_>) -> Option<Finding> {
    let spec = &facts.view.control_plane.spec;
    let address = first_public_address(spec, facts.pools.iter().copied())
        .filter(|_| refuses_public_addresses(spec))?;
    let finding = Finding::new(Cause::PodNetworkPublic, "the pod network uses public addresses")
        .because([format!("{address} is public, and Flannel's traffic is not encrypted and can be forged")])
        .advise(
            "move to machines with private addresses, or to a network plugin that encrypts. If you trust the network between \
             the machines, set spec.firewall.allowPublicAddresses: true, and apply that",
            facts.shell.up(),
        );
    Some(finding)
}

fn kubelets(facts: &Facts<'_>) -> Option<Finding> {
    // A rollout or a rotation may be replacing that certificate.
    let evidence = facts
        .failed(KUBELETS_TRUSTED)
        .filter(|_| !facts.expects_restarts())?;
    let finding = Finding::new(Cause::KubeletUntrusted, "API servers refuse a kubelet's certificate, so logs and exec fail there")
        .because([evidence])
        .advise(
            "set serverTLSBootstrap: true for a pool, or node-ip to its address for a server. To stop verifying kubelets, give \
             kubelet-certificate-authority an empty value in spec.apiServer.extraArgs. Then apply that",
            facts.shell.up(),
        );
    Some(finding)
}
