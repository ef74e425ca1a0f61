//! What the machines of a manifest have to reach.

use std::rc::Rc;

use seedbed_core::builtin;
use seedbed_core::crd::{BuiltinName, ControlPlane};
use seedbed_core::workload::addon::{self, AddonObject, images};
use seedbed_core::workload::firewall;

use super::inventory::Inventory;
use super::manifest::Manifest;
use crate::deliver::Network;
use crate::deliver::firewall::PodNetwork;

/// `agent_port` is given if the operator runs on the servers.
pub(crate) fn of(manifest: &Manifest, agent_port: Option<u16>) -> Rc<Network> {
    let pools = manifest.node_pools.iter();
    let etcd_clusters = manifest.etcd_clusters.iter();
    let mut network = Network {
        workers: pools
            .flat_map(|pool| Inventory::of_pool(pool, None).hosts)
            .collect(),
        servers: etcd_clusters
            .flat_map(|one| Inventory::of_etcd_cluster(one).hosts)
            .collect(),
        has_etcd: true,
        agent_port,
        ..Network::default()
    };
    if let Some(object) = manifest.control_planes.first() {
        let (spec, ranges) = (
            &object.spec,
            object.spec.network.clone().unwrap_or_default(),
        );
        let port = |given: Option<i32>| given.and_then(|port| port.try_into().ok()).unwrap_or(6443);
        network.servers = Inventory::of_control_plane(object).hosts;
        network.api_ports = spec
            .machines
            .iter()
            .map(|one| (one.name.clone(), port(one.bind_port)))
            .collect();
        network.uses_vxlan = builtin::has(spec, BuiltinName::Flannel);
        if firewall::is_wanted(spec) {
            network.pod_network = PodNetwork::Filtered;
        }
        network.refuses_public_addresses =
            firewall::refuses_public_addresses(spec) && !runs_in_public(object);
        network.enforces_policies = builtin::has(spec, BuiltinName::NetworkPolicies);
        network.has_etcd = spec.has_stacked_etcd();
        network.ranges = [ranges.pod_cidrs, ranges.service_cidrs]
            .into_iter()
            .flatten()
            .flatten()
            .collect();
    }
    for (_, content) in manifest.addons() {
        let objects = addon::objects(&content).unwrap_or_default();
        let mentions = |object: &AddonObject, text| object.value.to_string().contains(text);
        let plugins = objects
            .iter()
            .filter(|one| one.kind == "DaemonSet" && mentions(one, "/etc/cni/net.d"));
        network.images.extend(plugins.flat_map(images));
        network.uses_vxlan |= memchr::memmem::find(&content, br#""Type": "vxlan""#).is_some();
    }
    Rc::new(network)
}

/// Whether Flannel runs between public addresses already. A finding says so, and the cluster still gets its spares.
fn runs_in_public(object: &ControlPlane) -> bool {
    let mut rows = object.status.iter().flat_map(|status| &status.addons);
    let flannel = builtin::all(&object.spec).find(|(_, addon)| addon.name == BuiltinName::Flannel);
    let is_applied = flannel
        .is_some_and(|(entry, _)| rows.any(|row| row.name == entry.name && row.hash.is_some()));
    is_applied && firewall::first_public_address(&object.spec, []).is_some()
}
