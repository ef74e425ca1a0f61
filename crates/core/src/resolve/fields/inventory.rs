//! The inventory of a ControlPlane or EtcdCluster.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Taint;

use super::{
    Checker, absolute_path, address, args_find_static_pods, cri_socket, label_value, labels,
    machine_name, own_kubelet_args, patches, provider_id, taints,
};
use crate::crd;
use crate::crd::PatchTarget;
use crate::crd::rules::LISTENING_PORTS;
use crate::domain::{Machine, Patch, dns_subdomain, show, spread};

/// What machines inherit from their ControlPlane or EtcdCluster.
pub struct Inherited {
    /// Taints of a machine that has none of its own.
    pub taints: Vec<Taint>,
    /// Patches that are applied before a machine's own.
    pub patches: Vec<Arc<Patch>>,
    /// Targets of a machine's own patches.
    pub targets: &'static [PatchTarget],
}

/// Checks every machine. Returns those that could be parsed, in order.
pub fn inventory(
    checker: &mut Checker,
    machines: &[crd::Machine],
    inherited: &Inherited,
) -> Vec<Machine> {
    let count = machines.len();
    if !(1..=64).contains(&count) {
        let message = format!("has {count} machines; list 1 to 64");
        checker.invalid("spec.machines", message);
    }
    unique(checker, machines);
    let machines = machines.iter();
    let parsed: Vec<Machine> = machines
        .filter_map(|given| machine(checker, given, inherited))
        .collect();
    one_family(checker, &parsed);
    parsed
}

/// Splits the inventory into machines in use and spares, both in its order. `field` is the spec field with the number of
/// machines in use.
pub fn split(
    checker: &mut Checker,
    field: &str,
    number: i32,
    listed: usize,
    inventory: Vec<Machine>,
) -> Option<(Vec<Machine>, Vec<Machine>)> {
    let path = format!("spec.{field}");
    let count = usize::try_from(number)
        .ok()
        .filter(|count| matches!(count, 1 | 3 | 5 | 7));
    let Some(count) = count else {
        let message = format!(
            "{number} is not 1, 3, 5 or 7; an even number of etcd members survives no more \
             failures than one member less"
        );
        checker.invalid(path, message);
        return None;
    };
    if count > listed {
        let message = format!(
            "{count} is more than the {listed} machines of spec.machines; add machines or lower \
             {field}"
        );
        checker.invalid(path, message);
    }
    if count > inventory.len() {
        return None;
    }
    let domains = inventory
        .iter()
        .map(|machine| machine.failure_domain.as_deref());
    let chosen = spread(domains, count);
    let (used, others): (Vec<_>, Vec<_>) = inventory
        .into_iter()
        .enumerate()
        .partition(|(index, _)| chosen.contains(index));
    let machines = |list: Vec<(usize, Machine)>| list.into_iter().map(|(_, m)| m).collect();
    Some((machines(used), machines(others)))
}

/// Checks that no two machines have the same name or address.
fn unique(checker: &mut Checker, machines: &[crd::Machine]) {
    let mut names = BTreeMap::<&str, usize>::new();
    let mut addresses = BTreeMap::<IpAddr, &str>::new();
    for machine in machines {
        let count = names.entry(&machine.name).or_default();
        *count += 1;
        // A missing name is reported for each machine.
        if *count == 2 && !machine.name.is_empty() {
            let message = format!(
                "{} is the name of two machines; rename one",
                show(&machine.name)
            );
            checker.invalid("spec.machines", message);
        }
        let Ok(address) = machine.address.parse() else {
            continue;
        };
        if let Some(other) = addresses.insert(address, &machine.name) {
            let path = format!("spec.machines[{}].address", machine.name);
            let message = format!(
                "{address} is also the address of {}; give each machine its own",
                show(other)
            );
            checker.invalid(path, message);
        }
    }
}

/// Checks that all addresses are of one family: an etcd member listens on one address only, and all others have to reach it.
fn one_family(checker: &mut Checker, machines: &[Machine]) {
    let [first, others @ ..] = machines else {
        return;
    };
    let is_ipv6 = first.address.is_ipv6();
    if let Some(other) = others.iter().find(|m| m.address.is_ipv6() != is_ipv6) {
        let path = format!("spec.machines[{}].address", other.name);
        let message = format!(
            "{} is not of the family of {}, the address of {}; give all machines IPv4 addresses, or all IPv6 ones",
            other.address, first.address, first.name
        );
        checker.invalid(path, message);
    }
}

fn machine(checker: &mut Checker, given: &crd::Machine, inherited: &Inherited) -> Option<Machine> {
    let base = format!("spec.machines[{}]", given.name);
    let at = |field: &str| format!("{base}.{field}");
    let name = machine_name(checker, &at("name"), &given.name);
    let address = address(checker, &at("address"), &given.address);
    match given.failure_domain.as_deref() {
        Some("") => checker.invalid(
            at("failureDomain"),
            "is empty; name a domain or leave it out",
        ),
        Some(domain) => {
            label_value(checker, &at("failureDomain"), domain);
        }
        None => {}
    }
    if let Some(hostname) = &given.hostname {
        checker.take(
            at("hostname"),
            dns_subdomain(&hostname.to_ascii_lowercase()).map(|_| ()),
        );
    }
    let cri_socket = cri_socket(checker, &at("criSocket"), given.cri_socket.as_deref());
    let ca_directories = given.ca_directories.clone().unwrap_or_default();
    for (index, directory) in ca_directories.iter().enumerate() {
        absolute_path(
            checker,
            &format!("{base}.caDirectories[{index}]"),
            directory,
        );
    }
    if let Some(path) = &given.resolv_conf {
        absolute_path(checker, &at("resolvConf"), path);
    }
    let bind_port = bind_port(checker, &at("bindPort"), given.bind_port);
    let labels = labels(checker, &at("labels"), given.labels.as_ref());
    let taints = match &given.taints {
        Some(own) => taints(checker, &at("taints"), own),
        None => inherited.taints.clone(),
    };
    let own = given.kubelet_extra_args.as_ref();
    let mut kubelet_extra_args =
        own_kubelet_args(checker, &at("kubeletExtraArgs"), &given.name, own);
    args_find_static_pods(checker, &at("kubeletExtraArgs"), &kubelet_extra_args);
    let id = given.provider_id.as_deref();
    provider_id(checker, &at("providerID"), id, &mut kubelet_extra_args);
    let (path, targets) = (at("patches"), inherited.targets);
    let own = patches(checker, &path, targets, given.patches.as_ref());
    Some(Machine {
        name: name?,
        address: address?,
        failure_domain: given.failure_domain.clone(),
        hostname: given.hostname.clone(),
        cri_socket,
        labels,
        taints,
        ca_directories,
        resolv_conf: given.resolv_conf.clone(),
        kubelet_extra_args,
        patches: [&inherited.patches[..], &own].concat(),
        bind_port: bind_port?,
    })
}

fn bind_port(checker: &mut Checker, path: &str, given: Option<i32>) -> Option<u16> {
    let Some(port) = given else {
        checker.note_default("machines[].bindPort", &6443);
        return Some(6443);
    };
    let port = checker.port(path, port)?;
    if LISTENING_PORTS.contains(&port) {
        let message = format!("{port} is taken by another component; use 6443 or a free port");
        checker.invalid(path, message);
        return None;
    }
    Some(port)
}
