//! Address ranges, DNS domain and endpoint.

mod node_masks;

use std::net::IpAddr;

use crate::crd::ControlPlaneSpec;
use crate::domain::{Cidr, Component, HostPort, Machine, dns_subdomain, show};
use crate::resolve::fields;
use crate::resolve::fields::Checker;
use node_masks::node_masks;

const SERVICES: &str = "spec.network.serviceCIDRs";
const PODS: &str = "spec.network.podCIDRs";

/// The network with its defaults applied.
pub struct Network {
    pub pod_cidrs: Vec<Cidr>,
    pub service_cidrs: Vec<Cidr>,
    pub dns_domain: String,
}

/// Checks the ranges by kubeadm's rules (`ValidateNetworking`) and against each other, the machines and the controller
/// manager's arguments.
pub fn network(
    checker: &mut Checker,
    spec: &ControlPlaneSpec,
    inventory: &[Machine],
    manager: &Component,
) -> Network {
    let given = spec.network.clone().unwrap_or_default();
    let service_texts = given.service_cidrs.unwrap_or_else(|| {
        checker.note_default(SERVICES, &"10.96.0.0/12");
        vec!["10.96.0.0/12".to_owned()]
    });
    if service_texts.is_empty() {
        checker.invalid(SERVICES, "is empty; give one range or leave the field out");
    }
    let service_cidrs = ranges(checker, SERVICES, &service_texts);
    for (index, range) in service_cidrs.iter().enumerate() {
        size(checker, &format!("{SERVICES}[{index}]"), range, 20);
    }
    let pod_texts = given.pod_cidrs.unwrap_or_default();
    let pod_cidrs = ranges(checker, PODS, &pod_texts);
    for (index, range) in pod_cidrs.iter().enumerate() {
        let path = format!("{PODS}[{index}]");
        let most_bits = if range.is_ipv6() { 128 } else { 24 };
        size(checker, &path, range, most_bits);
        // Services may lie inside the pods' range: the controller manager gives no Node that part.
        let is_inside = |other: &Cidr| other.host_bits() < range.host_bits();
        let mut overlapping = service_cidrs.iter().filter(|other| other.overlaps(range));
        if let Some(other) = overlapping.find(|other| !is_inside(other)) {
            let message = format!("{range} overlaps serviceCIDRs ({other}); use separate ranges");
            checker.invalid(&path, message);
        }
    }
    node_masks(checker, manager, PODS, &pod_cidrs);
    // A range that cannot be parsed has no family.
    if [service_cidrs.len(), pod_cidrs.len()] == [service_texts.len(), pod_texts.len()] {
        families(checker, &service_cidrs, &pod_cidrs, inventory);
    }
    for machine in inventory {
        let path = format!("spec.machines[{}].address", machine.name);
        outside(checker, &path, &machine.address, &pod_cidrs, &service_cidrs);
    }
    let domain_path = "spec.network.dnsDomain";
    let dns_domain = checker.or_default(domain_path, given.dns_domain, "cluster.local".to_owned());
    checker.take(domain_path, dns_subdomain(&dns_domain));
    Network {
        pod_cidrs,
        service_cidrs,
        dns_domain,
    }
}

fn ranges(checker: &mut Checker, path: &str, texts: &[String]) -> Vec<Cidr> {
    let parsed: Vec<Cidr> = texts
        .iter()
        .enumerate()
        .filter_map(|(index, text)| checker.take(format!("{path}[{index}]"), text.parse()))
        .collect();
    if texts.len() > 2 {
        let message = format!(
            "has {} ranges; give one, or one of IPv4 and one of IPv6",
            texts.len()
        );
        checker.invalid(path, message);
    } else if let [first, second] = parsed.as_slice()
        && first.is_ipv6() == second.is_ipv6()
    {
        let message = "has two ranges of one family; give one, or one of IPv4 and one of IPv6";
        checker.invalid(path, message);
    }
    parsed
}

/// kubeadm requires at least 10 service and 14 pod addresses, both of which take 4 host bits, and allows at most 20 host
/// bits for services.
fn size(checker: &mut Checker, path: &str, range: &Cidr, most_bits: u8) {
    const LEAST_BITS: u8 = 4;
    let (bits, all) = (range.host_bits(), range.address_bits());
    let (size, limit) = if bits < LEAST_BITS {
        ("small", format!("most /{}", all - LEAST_BITS))
    } else if bits > most_bits {
        ("large", format!("least /{}", all - most_bits))
    } else {
        return;
    };
    let message = format!("{range} is too {size}; use a prefix of at {limit}");
    checker.invalid(path, message);
}

/// An API server starts only if its address and the first service range are of the same family
/// (`validatePublicIPServiceClusterIPRangeIPFamilies`). Pods reach only services of a family that they have themselves.
fn families(checker: &mut Checker, services: &[Cidr], pods: &[Cidr], inventory: &[Machine]) {
    let [first, ..] = services else { return };
    if let Some(machine) = inventory.first()
        && machine.address.is_ipv6() != first.is_ipv6()
    {
        let (wanted, example) = if machine.address.is_ipv6() {
            ("IPv6", "fd00:10:96::/112")
        } else {
            ("IPv4", "10.96.0.0/12")
        };
        let message = format!(
            "begins with {first}, but the address of {}, {}, is {wanted}, and an API server needs both of one \
             family; put an {wanted} range first, such as {example}",
            machine.name, machine.address
        );
        checker.invalid(SERVICES, message);
    }
    let lacks = |ipv6: bool| {
        let of_family = |range: &Cidr| range.is_ipv6() == ipv6;
        services.iter().any(of_family) && !pods.iter().any(of_family)
    };
    if !pods.is_empty() && (lacks(false) || lacks(true)) {
        let family = if lacks(false) { "IPv4" } else { "IPv6" };
        let message = format!("has no {family} range, and serviceCIDRs has one; add one here");
        checker.invalid(PODS, message);
    }
}

pub(super) fn outside(
    checker: &mut Checker,
    path: &str,
    address: &IpAddr,
    pod_cidrs: &[Cidr],
    service_cidrs: &[Cidr],
) {
    for (field, ranges) in [("podCIDRs", pod_cidrs), ("serviceCIDRs", service_cidrs)] {
        if let Some(range) = ranges.iter().find(|range| range.contains(address)) {
            let message = format!("{address} lies in {field} ({range}); use separate ranges");
            checker.invalid(path, message);
        }
    }
}

/// The port of all API servers, if they have the same one. kubeadm uses it for an endpoint without a port.
fn common_port(inventory: &[Machine]) -> Option<u16> {
    let mut ports = inventory.iter().map(|machine| machine.bind_port);
    // An empty inventory is reported elsewhere.
    let first = ports.next().unwrap_or(6443);
    ports.all(|port| port == first).then_some(first)
}

/// Checks the endpoint: an IP address or a lower-case DNS name, required as soon as a second machine
/// may serve.
pub fn endpoint(
    checker: &mut Checker,
    spec: &ControlPlaneSpec,
    network: &Network,
    inventory: &[Machine],
) -> Option<HostPort> {
    let Some(given) = &spec.endpoint else {
        if spec.machines.len() > 1 {
            let message = "is required with more than one machine in spec.machines; give the load \
                           balancer, virtual IP or DNS name in front of them, or {host: FIRST_ADDRESS, nodeLocal: {}}";
            checker.invalid("spec.endpoint", message);
        }
        return None;
    };
    let host_path = "spec.endpoint.host";
    if let Ok(parsed) = given.host.parse::<IpAddr>() {
        if parsed.is_loopback() {
            let message = format!(
                "{parsed} is a loopback address; give an address that clients can reach, or localhost if every machine \
                 runs a proxy in front of all API servers"
            );
            checker.invalid(host_path, message);
            return None;
        }
        let address = fields::address(checker, host_path, &given.host)?;
        outside(
            checker,
            host_path,
            &address,
            &network.pod_cidrs,
            &network.service_cidrs,
        );
    } else if dns_subdomain(&given.host).is_err()
        || given.host.bytes().all(|b| b.is_ascii_digit() || b == b'.')
    {
        let message = format!(
            "{} is neither an IP address nor a lower-case DNS name; write api.example.net, 192.168.10.10 \
             or fd00::10, and the port in endpoint.port",
            show(&given.host)
        );
        checker.invalid(host_path, message);
    }
    let port_path = "spec.endpoint.port";
    let port = match (given.port, common_port(inventory)) {
        (Some(given), _) => checker.port(port_path, given)?,
        (None, Some(common)) => {
            checker.note_default(port_path, &common);
            common
        }
        (None, None) => {
            let message = "is required when machines have different bindPorts; give the port at which \
                           clients reach the control plane";
            checker.invalid(port_path, message);
            return None;
        }
    };
    Some(HostPort {
        host: given.host.clone(),
        port,
    })
}
