//! What a server has said about itself, as fields of a machine. Pure.

use std::cmp::Reverse;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use seedbed_core::crd::preset;
use seedbed_core::crd::rules::{RESERVED_MACHINE_ENDS, RESERVED_MACHINE_NAMES};
use seedbed_core::domain::is_public;
use seedbed_core::domain::{NodeName, show};
use seedbed_core::resolve::fields::CRI_SOCKET;
use serde_json::{Value, json};

use crate::deliver::facts::Facts;

pub(super) struct Server<'a> {
    pub destination: &'a str,
    pub facts: &'a Facts,
}

impl Server<'_> {
    /// Its hostname, if that can be the name of a machine.
    pub(super) fn name(&self) -> Option<String> {
        let name = self.facts.hostname.to_ascii_lowercase();
        let is_taken = name.starts_with("localhost")
            || RESERVED_MACHINE_NAMES.contains(&&*name)
            || RESERVED_MACHINE_ENDS.iter().any(|end| name.ends_with(end));
        (!is_taken && name.len() <= 63 && name.parse::<NodeName>().is_ok()).then_some(name)
    }

    pub(super) fn networks(&self) -> impl Iterator<Item = IpNet> {
        self.facts.networks()
    }

    /// Its routes, but for a VPN's halves of the default route, which say nothing about what is in use.
    pub(super) fn routes(&self) -> impl Iterator<Item = IpNet> {
        let routes = self.facts.routes.iter().copied();
        routes.filter(|route| route.prefix_len() >= 8)
    }

    /// The network of one of its addresses. Clouds give an address without a prefix, and a route to its network.
    pub(super) fn network_of(&self, own: IpNet) -> IpNet {
        let is_alone = own.prefix_len() == own.max_prefix_len();
        let routes = self.routes().filter(|it| is_alone && it.contains(&own));
        routes.max_by_key(IpNet::prefix_len).unwrap_or(own.trunc())
    }

    /// The address in its destination.
    pub(super) fn reached(&self) -> Option<IpAddr> {
        let host = self.destination.rsplit('@').next()?;
        let with_port = || host.parse().map(|at: SocketAddr| at.ip());
        host.parse().or_else(|_| with_port()).ok()
    }

    /// Where this computer reaches it, if that is not its `address` in the cluster. A name may stand for its public address.
    pub(super) fn external_address(&self, address: IpAddr) -> Option<IpAddr> {
        let public = || self.facts.default_route_source.filter(|it| is_public(*it));
        let external = self.reached().or_else(public)?;
        (external != address && !external.is_loopback()).then_some(external)
    }

    /// The addresses that may be its own, best first: in the network of `beside`, in a private one with the `others`, in that of
    /// most of them, the one that SSH has reached, that of its default route. One that another server has too is behind a NAT, or
    /// of a bridge for containers.
    pub(super) fn addresses(
        &self,
        others: &[&Server<'_>],
        network: Option<IpNet>,
        beside: Option<IpAddr>,
    ) -> Vec<IpNet> {
        let theirs = || {
            others
                .iter()
                .flat_map(|other| other.networks())
                .map(|theirs| theirs.addr())
        };
        let fits = |own: &IpNet| {
            network.is_none_or(|network| network.contains(&own.addr()))
                && beside.is_none_or(|other| other.is_ipv6() == own.addr().is_ipv6())
                && theirs().all(|address| address != own.addr())
        };
        let mut own: Vec<IpNet> = self.networks().filter(fits).collect();
        own.sort_by_key(|own| {
            let network = self.network_of(*own);
            let is_near = beside.is_some_and(|other| network.contains(&other));
            // Nearly every machine shares an IPv6 prefix with its neighbours, and most people mean IPv4.
            let shared = theirs()
                .filter(|address| address.is_ipv4() && network.contains(address))
                .count();
            (
                !is_near,
                shared == 0 || is_public(own.addr()),
                Reverse(shared),
                Some(own.addr()) != self.reached(),
                Some(own.addr()) != self.facts.default_route_source,
                Reverse(network.prefix_len()),
            )
        });
        own
    }

    pub(super) fn lacks_address(&self) -> String {
        let own: Vec<_> = self.networks().take(8).map(|own| own.to_string()).collect();
        let own = if own.is_empty() {
            "none, or lacks the program ip".to_owned()
        } else {
            own.join(", ")
        };
        format!(
            "{} has no usable address; it has: {own}. It needs one that no other server has, in the same IP family as theirs, and \
             inside --network if you give that",
            self.destination
        )
    }

    /// What the user may not expect of it.
    pub(super) fn remarks(&self) -> impl Iterator<Item = String> {
        let mut sockets = self.facts.runtime_sockets.iter().map(|path| show(path));
        let runtimes = sockets.next().zip(sockets.next());
        let runtimes = runtimes.map(|(first, second)| {
            format!("has two container runtimes, and gets {first}; for {second}, set criSocket")
        });
        runtimes.into_iter().chain(
            self.facts
                .has_kubernetes
                .then(|| "warning: it is in a cluster already".to_owned()),
        )
    }

    /// The fields that kubeadm would find out on the machine, where the preset does not fit it.
    pub(super) fn detected(&self, serves: bool) -> Vec<(&'static str, Value)> {
        let socket = self.facts.runtime_sockets.first();
        let socket = socket.map(|path| format!("unix://{path}"));
        let socket = socket.filter(|socket| socket != CRI_SOCKET);
        let folders = Vec::from_iter(self.facts.ca_directories.iter().take(16));
        let has_others = serves && !folders.is_empty() && folders != preset::CA_DIRECTORIES;
        let fields = [
            ("criSocket", json!(socket)),
            ("caDirectories", json!(has_others.then_some(folders))),
        ];
        fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .collect()
    }
}
