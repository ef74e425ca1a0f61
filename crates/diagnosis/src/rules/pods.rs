//! What the pod check has found: Nodes that are Ready, and whose pods do not work.

use seedbed_core::conditions::PODS_WORKING;
use seedbed_core::crd::{NodeFault, PodCheckLeg};
use seedbed_core::workload::pod_check::{LABEL, NAMESPACE};

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::machine::Machine;
use super::shell::{Shell, is_script};
use crate::joined;

/// The faults that count now. While programs restart on purpose, pods may lose a Service for a moment.
pub(super) fn faults<'a>(facts: &Facts<'a>) -> &'a [NodeFault] {
    let counts = facts.failed(PODS_WORKING).is_some() && !facts.expects_restarts();
    let status = facts.view.status().filter(|_| counts);
    status.map_or(&[], |status| &status.node_faults)
}

pub(super) fn cause(fault: &NodeFault) -> Cause {
    match fault.leg {
        PodCheckLeg::Start => Cause::PodsCannotStart,
        PodCheckLeg::Service => Cause::ServicesUnreachable,
        PodCheckLeg::Name => Cause::NamesUnresolved,
        PodCheckLeg::NewService => Cause::ServicesStale,
        PodCheckLeg::NewName => Cause::NamesStale,
        _ => Cause::PodsCutOff,
    }
}

/// The faults of all Nodes together, and those of Nodes that are no machine of Seedbed's.
pub(super) fn of_other_nodes(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Vec<Finding> {
    let is_known = |node: &String| machines.iter().any(|machine| machine.name == node);
    let others = faults(facts)
        .iter()
        .filter(|fault| !fault.node.as_ref().is_some_and(is_known));
    others
        .map(|fault| finding(&facts.shell, fault, None))
        .collect()
}

/// What the pods fail to do, and the advice.
fn words(cause: Cause) -> (&'static str, &'static str) {
    match cause {
        Cause::PodsCannotStart => (
            "do not start",
            "check its container runtime and its network plugin",
        ),
        Cause::ServicesUnreachable => (
            "do not reach Services",
            "check kube-proxy, or what replaces it, and the firewall",
        ),
        Cause::NamesUnresolved => (
            "do not resolve names",
            "check CoreDNS, and the way to it at port 53",
        ),
        Cause::ServicesStale => (
            "do not reach new Services",
            "restart kube-proxy, or what replaces it, and check that it reaches the API",
        ),
        Cause::NamesStale => (
            "do not resolve the names of new Services",
            "restart CoreDNS, and check that it reaches the API",
        ),
        _ => (
            "are cut off from other Nodes",
            "check the network plugin, its ports in the firewall, and the MTU",
        ),
    }
}

pub(super) fn finding(
    shell: &Shell<'_>,
    fault: &NodeFault,
    machine: Option<&Machine<'_>>,
) -> Finding {
    let cause = cause(fault);
    let node = fault.node.as_deref();
    let (failure, advice) = words(cause);
    let names = |nodes: &[String]| joined(nodes.iter().map(String::as_str));
    let mut finding = Finding::new(
        cause,
        format!("pods on {} {failure}", node.unwrap_or("all Nodes")),
    )
    .because(
        names(&fault.cannot_reach).map(|nodes| format!("they get no answer from pods on {nodes}")),
    )
    .because(
        names(&fault.not_reached_from)
            .map(|nodes| format!("pods on {nodes} get no answer from them")),
    )
    .because(
        fault
            .forwarding_off
            .as_ref()
            .map(|setting| format!("its kernel forwards no packets: {setting} is 0")),
    )
    .because(fault.cause.as_ref().map(|cause| format!("> {cause}")));
    finding.machine.clone_from(&fault.node);
    finding.is_concern = machine.is_none() && node.is_some();
    let turn_on = match fault.forwarding_off.as_deref() {
        Some(NodeFault::IPV4_FORWARDING) => Some("sudo sysctl -w net.ipv4.ip_forward=1"),
        Some(NodeFault::IPV6_FORWARDING) => Some("sudo sysctl -w net.ipv6.conf.all.forwarding=1"),
        _ => None,
    };
    let is_over_ssh = machine.is_some_and(|machine| {
        !machine.is_cordoned
            && (machine.pool).is_none_or(|pool| is_script(pool.spec.machine_config.as_ref()))
    });
    match (turn_on, node) {
        (Some(command), Some(node)) => finding.advise(
            "remove what turns it off, such as a line in /etc/sysctl.d, and turn it on",
            shell.ssh(machine.map_or(node, |machine| machine.destination), command),
        ),
        (_, Some(_)) if cause == Cause::PodsCannotStart && is_over_ssh && shell.up().is_some() => {
            finding.advise(format!("{advice}. To restore missing programs over SSH"), shell.up())
        }
        (_, None) if cause == Cause::NamesStale => finding.advise(
            advice,
            shell.kubectl_in_workload(&["-n", NAMESPACE, "rollout", "restart", "deployment/coredns"]),
        ),
        (_, Some(node)) => finding.advise(
            format!("{advice}. To see the Node's system pods"),
            shell.kubectl_in_workload(&["-n", NAMESPACE, "get", "pods", "--field-selector", &format!("spec.nodeName={node}")]),
        ),
        (_, None) => finding.advise(
            format!("{advice}. If a policy for the whole cluster stops only the check, allow the label {LABEL}, or set spec.podCheck.disabled. To see the system pods"),
            shell.kubectl_in_workload(&["-n", NAMESPACE, "get", "pods", "-o", "wide"]),
        ),
    }
}
