//! The machines of a pool.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Taint;

use crate::crd::{self, NodePoolSpec, rules};
use crate::domain::{ControlPlane, NodeName, Patch, Worker, Workers, dns_subdomain, show};
use crate::objects::names;
use crate::resolve::fields;
use crate::resolve::fields::Checker;

/// Node label with the failure domain.
const ZONE: &str = "topology.kubernetes.io/zone";

/// Checks all machines of the pool. Returns those that are used.
pub fn workers(
    checker: &mut Checker,
    pool: &str,
    spec: &NodePoolSpec,
    cluster: Option<&ControlPlane>,
) -> Option<Workers> {
    let labels = fields::labels(checker, "spec.labels", spec.labels.as_ref());
    own_labels(checker, "spec.labels", &labels);
    let taints = spec.taints.clone().unwrap_or_default();
    let taints = fields::taints(checker, "spec.taints", &taints);
    let inherited = Inherited {
        labels: labels.into(),
        taints: taints.into(),
        patches: patches(checker, "spec.patches", spec.patches.as_ref()),
    };
    match (&spec.machines, spec.max_nodes) {
        (Some(machines), None) => listed(checker, machines, spec.replicas, inherited, cluster),
        (None, Some(max_nodes)) => {
            if spec.replicas.is_some() {
                let message = "an open pool has none; remove replicas, or list the machines";
                checker.invalid("spec.replicas", message);
            }
            free_name(checker, "metadata.name", pool);
            checker.within("spec.maxNodes", max_nodes.into(), 1, 5000);
            Some(Workers::Open {
                worker: Worker {
                    name: None,
                    hostname: None,
                    cri_socket: fields::CRI_SOCKET.to_owned(),
                    pool_labels: inherited.labels,
                    own_labels: BTreeMap::new(),
                    taints: inherited.taints,
                    resolv_conf: None,
                    kubelet_extra_args: Vec::new(),
                    patches: inherited.patches,
                },
                max_nodes: usize::try_from(max_nodes).unwrap_or_default(),
            })
        }
        _ => {
            let message = "list the machines (spec.machines), or say how many Nodes may join by \
                           themselves (spec.maxNodes); give one of the two";
            checker.invalid("spec.machines", message);
            None
        }
    }
}

/// What machines inherit from their pool. Shared, because a pool can have hundreds of machines.
struct Inherited {
    labels: Arc<BTreeMap<String, String>>,
    taints: Arc<[Taint]>,
    patches: Vec<Arc<Patch>>,
}

fn listed(
    checker: &mut Checker,
    machines: &[crd::Worker],
    replicas: Option<i32>,
    inherited: Inherited,
    cluster: Option<&ControlPlane>,
) -> Option<Workers> {
    if machines.len() > 512 {
        let message = format!("has {} machines; list at most 512", machines.len());
        checker.invalid("spec.machines", message);
    }
    let mut seen = BTreeSet::new();
    let mut addresses = BTreeMap::new();
    let mut workers = Vec::new();
    for machine in machines {
        if let Some(address) = &machine.address
            && let Some(other) = addresses.insert(address, &machine.name)
        {
            let message = format!(
                "{} is also the address of {}; give each machine its own",
                show(address),
                show(other)
            );
            checker.invalid(format!("spec.machines[{}].address", machine.name), message);
        }
        if !seen.insert(machine.name.as_str()) {
            let message = format!(
                "{} is the name of two machines; rename one",
                show(&machine.name)
            );
            checker.invalid("spec.machines", message);
        }
        workers.extend(worker(checker, machine, &inherited, cluster));
    }
    let count = i64::try_from(machines.len()).unwrap_or(i64::MAX);
    let replicas = replicas.map_or(count, i64::from);
    if !(0..=count).contains(&replicas) {
        let message = format!(
            "{replicas} is not 0 to {count}, the number of spec.machines; add machines or lower \
             replicas"
        );
        checker.invalid("spec.replicas", message);
    }
    workers.truncate(usize::try_from(replicas).unwrap_or_default());
    Some(Workers::Listed(workers))
}

fn worker(
    checker: &mut Checker,
    given: &crd::Worker,
    inherited: &Inherited,
    cluster: Option<&ControlPlane>,
) -> Option<Worker> {
    let base = format!("spec.machines[{}]", given.name);
    let at = |field: &str| format!("{base}.{field}");
    free_name(checker, &at("name"), &given.name);
    let name = checker.take(at("name"), given.name.parse::<NodeName>());
    if let Some(cluster) = cluster
        && name
            .as_ref()
            .is_some_and(|name| is_control_plane(cluster, name))
    {
        let message = format!(
            "{} is a machine of ControlPlane {}; a worker needs a name of its own",
            show(&given.name),
            show(&cluster.name)
        );
        checker.invalid(at("name"), message);
    }
    if let Some(hostname) = &given.hostname {
        let lower = hostname.to_ascii_lowercase();
        checker.take(at("hostname"), dns_subdomain(&lower).map(drop));
    }
    let cri_socket = given.cri_socket.as_deref();
    let cri_socket = fields::cri_socket(checker, &at("criSocket"), cri_socket);
    if let Some(path) = &given.resolv_conf {
        fields::absolute_path(checker, &at("resolvConf"), path);
    }
    let mut labels = fields::labels(checker, &at("labels"), given.labels.as_ref());
    own_labels(checker, &at("labels"), &labels);
    if let Some(domain) = &given.failure_domain {
        fields::label_value(checker, &at("failureDomain"), domain);
        if !inherited.labels.contains_key(ZONE) {
            labels.entry(ZONE.to_owned()).or_insert(domain.clone());
        }
    }
    let taints = match &given.taints {
        Some(own) => fields::taints(checker, &at("taints"), own).into(),
        None => Arc::clone(&inherited.taints),
    };
    let (path, own) = (at("kubeletExtraArgs"), given.kubelet_extra_args.as_ref());
    let mut kubelet_extra_args = fields::own_kubelet_args(checker, &path, &given.name, own);
    let id = given.provider_id.as_deref();
    fields::provider_id(checker, &at("providerID"), id, &mut kubelet_extra_args);
    let address = given.address.as_deref();
    if let Some(address) = address.and_then(|text| fields::address(checker, &at("address"), text)) {
        fields::default_node_ip(&mut kubelet_extra_args, address);
    }
    let own = patches(checker, &at("patches"), given.patches.as_ref());
    Some(Worker {
        name: Some(name?),
        hostname: given.hostname.clone(),
        cri_socket,
        pool_labels: Arc::clone(&inherited.labels),
        own_labels: labels,
        taints,
        resolv_conf: given.resolv_conf.clone(),
        kubelet_extra_args,
        patches: [&inherited.patches[..], &own].concat(),
    })
}

fn patches(checker: &mut Checker, path: &str, given: Option<&Vec<crd::Patch>>) -> Vec<Arc<Patch>> {
    fields::patches(checker, path, fields::OF_WORKERS, given)
}

/// Whether a control-plane machine, in use or spare, has this name.
pub fn is_control_plane(cluster: &ControlPlane, name: &NodeName) -> bool {
    let mut machines = cluster.machines.iter().chain(&cluster.spares);
    machines.any(|machine| machine.name == *name)
}

/// Refuses names with which the machine-config Secret, `<control plane>-<name>`, would collide with another Secret.
fn free_name(checker: &mut Checker, path: &str, name: &str) {
    let taken = rules::RESERVED_MACHINE_NAMES;
    let mut ends = rules::RESERVED_MACHINE_ENDS.to_vec();
    ends.extend(["-tokens", "-etcd-ledger"]);
    if taken.contains(&name) || ends.iter().any(|end| name.ends_with(end)) {
        let message = format!(
            "{} would give the machine-config Secret a name that Seedbed uses for something else; \
             choose a name other than {} and not ending with {}",
            show(name),
            taken.join(", "),
            ends.join(", ")
        );
        checker.invalid(path, message);
    }
}

/// Refuses the labels by which Seedbed finds its Nodes, and the one that only control planes may have.
fn own_labels(checker: &mut Checker, path: &str, labels: &BTreeMap<String, String>) {
    for key in labels.keys() {
        let control_plane = key == "node-role.kubernetes.io/control-plane";
        let ours = key.starts_with("seedbed.dev/") || key.starts_with(names::OWN_NODE_LABELS);
        if ours || control_plane {
            let message = format!("{} is set by Seedbed alone; remove it", show(key));
            checker.invalid(format!("{path}[{key}]"), message);
        }
    }
}
