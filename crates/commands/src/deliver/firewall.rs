//! The rules that a machine's firewall needs, and what the internet reaches without one. Pure.

use std::net::IpAddr;

use seedbed_core::domain::is_public;

use super::facts::Facts;
use super::{Host, Network};

/// What a machine has to admit. That covers any network plugin.
pub(crate) struct Rules {
    pub machines: Vec<IpAddr>,
    /// Those of pods and Services.
    pub ranges: Vec<String>,
    /// `None`: it has no API server.
    pub api_port: Option<u16>,
    pub pod_network: PodNetwork,
}

/// What keeps strangers out of the pod network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PodNetwork {
    /// Nothing of Seedbed's: it is another plugin's, or the spec has turned the filter off.
    #[default]
    Unfiltered,
    /// Seedbed's filter for Flannel.
    Filtered,
}

impl Rules {
    pub(super) fn of(network: &Network, host: &Host) -> Self {
        let machines = network.servers.iter().chain(&network.workers);
        Self {
            machines: machines.filter_map(|it| it.address).collect(),
            ranges: network.ranges.clone(),
            api_port: network.api_ports.get(&host.name).copied(),
            pod_network: network.pod_network,
        }
    }

    /// One line for `ufw`, or else for firewalld.
    pub(super) fn commands(&self, firewall: &str) -> String {
        let machines = self.machines.iter().map(IpAddr::to_string);
        let sources = Vec::from_iter(machines.chain(self.ranges.iter().cloned())).join(" ");
        let api = self.api_port;
        if firewall == "ufw" {
            let api = api.map_or_else(String::new, |port| format!("; ufw allow {port}/tcp"));
            let routes = self.ranges.join(" ");
            return format!(
                "for from in {sources}; do ufw allow from $from; done; for range in {routes}; do ufw route allow from $range; ufw route allow to $range; done{api}"
            );
        }
        let api = api.map_or_else(String::new, |port| {
            format!("firewall-cmd --permanent --add-port={port}/tcp; ")
        });
        format!(
            "for from in {sources}; do firewall-cmd --permanent --zone=trusted --add-source=$from; done; {api}firewall-cmd --reload"
        )
    }

    /// What the internet can do to a machine that has this `address` in the cluster. Without Seedbed's filter, a private one does
    /// not protect it, because VXLAN listens at all addresses.
    pub(crate) fn exposure(&self, facts: &Facts, address: IpAddr) -> Option<String> {
        const PLAIN: &str = "etcd and the pods use public addresses, and the pods' traffic is not encrypted; give the servers a private network";
        if self.pod_network != PodNetwork::Unfiltered {
            return None;
        }
        let mut own = facts.networks().map(|own| own.addr());
        let is_open = own.any(|own| is_public(own) && own.is_ipv6() == address.is_ipv6());
        // A machine that has joined is not asked about its firewall.
        if !is_open || facts.filters_input || facts.has_agent {
            return is_public(address).then(|| PLAIN.to_owned());
        }
        let mut ssh: Vec<u16> = facts.ssh_ports.iter().copied().take(8).collect();
        ssh.extend(ssh.is_empty().then_some(22));
        let each = |rule: fn(&u16) -> String| String::from_iter(ssh.iter().map(rule));
        let (firewall, commands) = match facts.prefers_firewalld {
            true => (
                "firewalld",
                format!(
                    "{}systemctl enable --now firewalld; {}",
                    each(|port| format!("firewall-offline-cmd --add-port={port}/tcp; ")),
                    self.commands("firewalld")
                ),
            ),
            false => (
                "ufw",
                format!(
                    "{}{}; ufw --force enable",
                    each(|port| format!("ufw allow {port}/tcp; ")),
                    self.commands("ufw")
                ),
            ),
        };
        let (plain, etcd) = match is_public(address) {
            true => (format!("{PLAIN}. There is"), "etcd, "),
            false => ("has a public address and".to_owned(), ""),
        };
        Some(format!(
            "{plain} no firewall, so anyone can send packets into the pod network, and reach {etcd}the kubelet and Seedbed's own ports; \
             unless your provider's firewall admits only SSH and the API, install {firewall}, and run this as root there:\n      {commands}"
        ))
    }
}
