//! The text of a manifest for servers, from what they have said. Pure.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use seedbed_core::builtin::{self, POLICY_MODULE};
use seedbed_core::crd::{BuiltinName, Preset, preset};
use seedbed_core::domain::{KubeVersion, is_public, show};
use seedbed_core::objects::names::ANNOTATION_PROTECTED;
use seedbed_core::workload::firewall::public_refusal;
use seedbed_core::yaml::to_block_yaml;
use serde_json::json;

use super::plugin::{self, Plugin};
use super::routes::{self, File, Mirror, SECRET_KEY};
use super::server::Server;
use crate::deliver::firewall::{PodNetwork, Rules};
use crate::deliver::{READ_ONLY_USR, grouped};
use crate::ops::state::PROXY;

#[cfg(test)]
mod tests;

/// Ranges of pods and of services. The first pair that no machine has a network or a route in is taken.
const RANGES: [[&str; 2]; 4] = [
    [preset::POD_CIDR, "10.96.0.0/12"],
    ["172.28.0.0/16", "172.29.0.0/16"],
    ["100.64.0.0/16", "100.65.0.0/16"],
    ["fd00:10:244::/56", "fd00:10:96::/112"],
];

pub(super) struct Cluster<'a> {
    pub name: &'a str,
    pub namespace: &'a str,
    pub version: KubeVersion,
    pub virtual_ip: Option<IpAddr>,
    pub endpoint: Option<&'a str>,
    /// Who can decrypt backups.
    pub recipients: &'a [String],
    pub control_plane: &'a [Server<'a>],
    pub workers: &'a [Server<'a>],
    /// The one that the machines' addresses have to be in.
    pub network: Option<IpNet>,
    pub plugin: &'a Plugin,
    pub without: &'a [BuiltinName],
    pub proxy: Option<&'a str>,
    pub mirrors: &'a [Mirror],
}

/// A server with what was chosen for it.
struct Machine<'a> {
    server: &'a Server<'a>,
    name: String,
    address: IpNet,
}

impl Machine<'_> {
    fn external_address(&self) -> Option<IpAddr> {
        self.server.external_address(self.address.addr())
    }
}

pub(super) struct Draft {
    pub manifest: String,
    /// The Secret that the manifest refers to if the proxy has a password. People commit the manifest.
    pub proxy_secret: Option<String>,
}

/// The manifest, or why a server cannot be in it. `note` gets what the user should know about one.
pub(super) fn manifest(
    cluster: &Cluster<'_>,
    mut note: impl FnMut(&str, &str),
) -> Result<Draft, Box<dyn Error>> {
    let machines = cluster.machines(&mut note)?;
    let (serving, workers) = machines.split_at(cluster.control_plane.len());
    let [pods, services] = cluster.ranges(
        machines.first().ok_or("give a host")?.address.addr(),
        &mut note,
    )?;
    cluster.exposure(&machines, [pods, services], &mut note);
    let files = cluster.files(&machines, [pods, services], &mut note)?;
    let (name, namespace) = (scalar(cluster.name), scalar(cluster.namespace));
    let head = |kind: &str, name: &str| {
        format!(
            "apiVersion: seedbed.dev/v1alpha1\nkind: {kind}\nmetadata:\n  name: {name}\n  namespace: {namespace}\n  annotations:\n    \
             {ANNOTATION_PROTECTED}: \"true\"\nspec:\n"
        )
    };
    let mut text = format!(
        "{}  preset: {}\n  version: {}\n",
        head("ControlPlane", &name),
        Preset::NEWEST.as_str(),
        cluster.version
    );
    text += &cluster.endpoint(serving, &mut note);
    let count = serving.len().min(7);
    let replicas = count + count % 2 - 1;
    if i32::try_from(replicas) != Ok(preset::REPLICAS) {
        writeln!(text, "  replicas: {replicas}")?;
    }
    cluster.list(&mut text, serving, true);
    text += &network(pods, services);
    cluster.settings(&mut text, serving, &files);
    text.push_str("  # Hourly, encrypted, on these machines. To keep one elsewhere: seedbed backup now --output DIR\n  backup:\n    recipients:\n");
    for recipient in cluster.recipients {
        writeln!(text, "    - {}", scalar(recipient))?;
    }
    let addon = cluster
        .plugin
        .addon(&scalar(&format!("{}-network", cluster.name)), &namespace)?;
    let entries = addon.entry + &cluster.disabled_addons(&mut note);
    if !entries.is_empty() {
        write!(text, "  addons:\n{entries}")?;
    }
    if !workers.is_empty() {
        text.push_str(FOR_WORKERS);
        // The preset drains no only server, although CoreDNS would go down with it.
        text.extend((serving.len() == 1).then_some("  rollout:\n    drain: Minor\n"));
        let pool = head("NodePool", &scalar(&format!("{}-workers", cluster.name)));
        writeln!(text, "---\n{pool}  controlPlaneRef:\n    name: {name}")?;
        cluster.list(&mut text, workers, false);
        cluster.settings(&mut text, workers, &files);
    }
    if !matches!(cluster.plugin, Plugin::Flannel) {
        note(
            cluster.name,
            &format!("its network plugin has to give pods addresses in {pods}"),
        );
    }
    Ok(Draft {
        manifest: text + &addon.document,
        proxy_secret: cluster.proxy_secret(&files)?,
    })
}

const FOR_WORKERS: &str = "  # The workers take the pods and the traffic of load balancers.
  taints:
  - {key: node-role.kubernetes.io/control-plane, effect: NoSchedule}
  excludeFromLoadBalancers: true
";

impl<'a> Cluster<'a> {
    fn servers(&self) -> impl Iterator<Item = &'a Server<'a>> + Clone {
        self.control_plane.iter().chain(self.workers)
    }

    fn others(&self, server: &Server<'_>) -> Vec<&'a Server<'a>> {
        let is_other = |other: &&Server<'_>| !std::ptr::addr_eq(*other, server);
        self.servers().filter(is_other).collect()
    }

    /// A machine has its hostname as its name, if that can be one, and no other machine has it.
    fn machines(&self, note: &mut impl FnMut(&str, &str)) -> Result<Vec<Machine<'a>>, String> {
        let serving = (1..)
            .zip(self.control_plane)
            .map(|(number, server)| (format!("cp-{number}"), server));
        let workers = (1..)
            .zip(self.workers)
            .map(|(number, server)| (format!("worker-{number}"), server));
        let mut machines = Vec::<Machine<'_>>::new();
        for (place, server) in serving.chain(workers) {
            let Server { destination, facts } = server;
            if facts.has_read_only_usr && !facts.has_kubelet {
                return Err(format!("{destination}: {READ_ONLY_USR}"));
            }
            let others = self.others(server);
            let beside = self
                .virtual_ip
                .or(machines.first().map(|first| first.address.addr()));
            let addresses = server.addresses(&others, self.network, beside);
            let Some((&address, rest)) = addresses.split_first() else {
                return Err(server.lacks_address());
            };
            if let Some(advice) = self.other_network(server, address.addr(), rest) {
                note(destination, &advice);
            }
            let own = server.name().filter(|name| {
                others
                    .iter()
                    .all(|other| other.name().as_ref() != Some(name))
            });
            let name = own
                .clone()
                .unwrap_or_else(|| format!("{}-{place}", self.name));
            if own.is_none() {
                let hostname = show(&facts.hostname);
                note(
                    destination,
                    &format!(
                        "is going to be renamed {name}, because {hostname} cannot be the name of its Node"
                    ),
                );
            }
            server.remarks().for_each(|text| note(destination, &text));
            machines.push(Machine {
                server,
                name,
                address,
            });
        }
        Ok(machines)
    }

    /// How a server gets one of its `other` addresses in place of the `chosen` one. Only names a network in which every server has
    /// an address, and no public one in place of a private one.
    fn other_network(
        &self,
        server: &Server<'_>,
        chosen: IpAddr,
        other: &[IpNet],
    ) -> Option<String> {
        let suits_all = |network: &IpNet| {
            let suits = |one: &Server<'_>| {
                let others = self.others(one);
                !one.addresses(&others, Some(*network), None).is_empty()
            };
            !network.contains(&chosen) && self.servers().all(suits)
        };
        let is_option = |it: &&IpNet| {
            self.virtual_ip.is_none()
                && it.addr().is_ipv6() == chosen.is_ipv6()
                && (is_public(chosen) || !is_public(it.addr()))
        };
        other.iter().filter(is_option).find_map(|other| {
            let own = server.network_of(*other);
            let lengths = (1..=own.prefix_len() / 8).rev().map(|bytes| 8 * bytes);
            let wider = lengths.filter_map(|length| IpNet::new(own.addr(), length).ok());
            let mut networks = [own].into_iter().chain(wider).map(|it| it.trunc());
            let network = networks.find(suits_all)?;
            Some(format!(
                "gets the address {chosen}; for {} instead, add --network {network}",
                other.addr()
            ))
        })
    }

    /// Says what the internet reaches on machines without a firewall, and how to close that.
    fn exposure(
        &self,
        machines: &[Machine<'_>],
        ranges: [&str; 2],
        note: &mut impl FnMut(&str, &str),
    ) {
        let has_flannel = matches!(self.plugin, Plugin::Flannel);
        let mut addresses = machines.iter().map(|machine| machine.address.addr());
        if has_flannel && let Some(public) = addresses.find(|address| is_public(*address)) {
            let text = format!("warning: up will refuse this: {}", public_refusal(public));
            note(self.name, &text);
        }
        let rules = |place| Rules {
            pod_network: if has_flannel {
                PodNetwork::Filtered
            } else {
                PodNetwork::Unfiltered
            },
            machines: machines.iter().map(|it| it.address.addr()).collect(),
            ranges: ranges.map(str::to_owned).into(),
            api_port: (place < self.control_plane.len()).then_some(6443),
        };
        let warnings = machines.iter().enumerate().filter_map(|(place, it)| {
            let text = rules(place).exposure(it.server.facts, it.address.addr())?;
            Some((it.server.destination, format!("warning: {text}")))
        });
        for (servers, text) in grouped(warnings) {
            text.lines().for_each(|line| note(&servers, line));
        }
    }

    fn ranges(
        &self,
        first: IpAddr,
        note: &mut impl FnMut(&str, &str),
    ) -> Result<[&'static str; 2], String> {
        let is_free = |text: &&str, with_routes: bool| {
            let routes = self.servers().flat_map(Server::routes);
            let routes = routes.filter(|_| with_routes);
            let mut taken = self.servers().flat_map(Server::networks).chain(routes);
            let fits = |range: IpNet| {
                range.addr().is_ipv6() == first.is_ipv6()
                    && !taken.any(|own| own.contains(&range) || range.contains(&own))
            };
            text.parse().is_ok_and(fits)
        };
        let free = |with_routes| {
            RANGES
                .into_iter()
                .find(|pair| pair.iter().all(|range| is_free(range, with_routes)))
        };
        let tried = RANGES.as_flattened().join(", ");
        let despite_routes = || {
            free(false).inspect(|[pods, services]| {
                let text = format!("warning: its servers have routes into {pods} or {services}; if pods need those, change the ranges");
                note(self.name, &text);
            })
        };
        free(true).or_else(despite_routes).ok_or_else(|| {
            format!("the machines have networks in each of {tried}; write the manifest by hand")
        })
    }

    /// The lines of `spec.endpoint`.
    fn endpoint(&self, serving: &[Machine<'_>], note: &mut impl FnMut(&str, &str)) -> String {
        let shared = self.virtual_ip.map(|address| scalar(&address.to_string()));
        let virtual_ip = match (&shared, self.endpoint) {
            (None, None)
                if let [first, rest @ ..] = serving
                    && (!rest.is_empty() || first.external_address().is_some()) =>
            {
                if let Some(second) = rest.first() {
                    let advice = format!(
                        "kubectl reaches it at {}. While that is down, use --context {}-{}; or set endpoint.host to a DNS name for all servers",
                        first.name, self.name, second.name
                    );
                    let spare = format!(
                        "{} is a spare, because etcd needs three servers to outlive one",
                        second.name
                    );
                    note(self.name, if serving.len() > 2 { &advice } else { &spare });
                }
                let host = first.external_address().unwrap_or(first.address.addr());
                format!("host: {}\n    nodeLocal: {{}}", scalar(&host.to_string()))
            }
            (None, None) => return String::new(),
            (None, Some(host)) => return format!("  endpoint:\n    host: {}\n", scalar(host)),
            (Some(address), None) => format!("host: {address}\n    virtualIP: {{}}"),
            (Some(address), Some(host)) => format!(
                "host: {}\n    virtualIP:\n      address: {address}",
                scalar(host)
            ),
        };
        format!("  endpoint:\n    {virtual_ip}\n")
    }

    /// The lines of `spec.addons` that leave out optional addons of the preset.
    fn disabled_addons(&self, note: &mut impl FnMut(&str, &str)) -> String {
        let policies = BuiltinName::NetworkPolicies;
        let mut without =
            BTreeSet::from_iter(self.without.iter().map(|it| builtin::entry_name(*it)));
        // The plugin has its own entry.
        without.remove(builtin::entry_name(BuiltinName::Flannel));
        let has_policies =
            matches!(self.plugin, Plugin::Flannel) && !self.without.contains(&policies);
        let lacking = self.servers().filter(|it| it.facts.lacks_nft_queue);
        let lacking = Vec::from_iter(lacking.map(|it| it.destination)).join(", ");
        if has_policies && !lacking.is_empty() {
            without.insert(builtin::entry_name(policies));
            let text = format!(
                "warning: NetworkPolicies will have no effect: addon {policies} is left out, because the kernel of {lacking} lacks \
                 {POLICY_MODULE}; install the kernel's extra modules and run init again"
            );
            note(self.name, &text);
        }
        without.into_iter().map(plugin::disabled).collect()
    }

    /// Those of the proxy and the mirrors.
    fn files(
        &self,
        machines: &[Machine<'_>],
        ranges: [&str; 2],
        note: &mut impl FnMut(&str, &str),
    ) -> Result<Vec<File>, String> {
        let mut exempt: Vec<String> = machines
            .iter()
            .map(|it| it.server.network_of(it.address).to_string())
            .collect();
        exempt.extend(self.virtual_ip.map(|address| address.to_string()));
        exempt.extend(self.endpoint.into_iter().chain(ranges).map(str::to_owned));
        for server in self.servers() {
            exempt.extend(routes::of_server(server, self.proxy, self.mirrors, note));
        }
        exempt.sort();
        exempt.dedup();
        let proxy = self
            .proxy
            .map(|url| routes::proxy(url, &exempt))
            .transpose()?;
        Ok(proxy
            .into_iter()
            .chain(routes::mirrors(self.mirrors))
            .collect())
    }

    /// `<name>-proxy` is the CA of the front proxy.
    fn proxy_secret_name(&self) -> String {
        format!("{}-http-proxy", self.name)
    }

    fn proxy_secret(&self, files: &[File]) -> Result<Option<String>, Box<dyn Error>> {
        let Some(file) = files.iter().find(|file| file.is_secret) else {
            return Ok(None);
        };
        Ok(Some(to_block_yaml(&json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": self.proxy_secret_name(), "namespace": self.namespace},
            "stringData": {SECRET_KEY: file.content},
        }))?))
    }

    /// Writes what these machines need beyond the preset.
    fn settings(&self, text: &mut String, machines: &[Machine<'_>], files: &[File]) {
        if machines
            .iter()
            .any(|machine| machine.server.facts.has_cgroup_v1)
        {
            text.push_str("  kubelet:\n    config:\n      failCgroupV1: false\n");
        }
        text.extend((!files.is_empty()).then_some("  machineConfig:\n    files:\n"));
        for file in files {
            let _ = writeln!(
                text,
                "    - path: {}\n      permissions: \"0600\"",
                json!(file.path)
            );
            if file.is_secret {
                let name = scalar(&self.proxy_secret_name());
                let _ = writeln!(
                    text,
                    "      # seedbed init has written this Secret to {PROXY} in the state directory.\n      \
                     contentFrom:\n        secretKeyRef: {{name: {name}, key: {SECRET_KEY}}}"
                );
            } else {
                text.push_str("      content: |\n");
                text.extend(
                    file.content
                        .lines()
                        .flat_map(|line| ["        ", line, "\n"]),
                );
            }
        }
    }

    /// Writes `spec.machines`.
    fn list(&self, text: &mut String, machines: &[Machine<'_>], serves: bool) {
        text.push_str("  machines:\n");
        for machine in machines {
            let (server, address) = (machine.server, scalar(&machine.address.addr().to_string()));
            let _ = writeln!(
                text,
                "  - name: {}\n    address: {address}",
                scalar(&machine.name)
            );
            if let Some(external) = machine.external_address().filter(|_| serves) {
                let _ = writeln!(
                    text,
                    "    externalAddress: {}",
                    scalar(&external.to_string())
                );
            }
            if server.destination != machine.address.addr().to_string() {
                let destination = scalar(server.destination);
                let _ = writeln!(text, "    ssh: {{destination: {destination}}}");
            }
            for (field, value) in server.detected(serves) {
                let _ = writeln!(text, "    {field}: {value}");
            }
        }
    }
}

/// The lines of `spec.network`, unless the preset has these ranges.
fn network(pods: &str, services: &str) -> String {
    if pods == preset::POD_CIDR {
        return String::new();
    }
    format!(
        "  # These cannot change later. They must not overlap any network that pods have to reach.\n  \
         network:\n    podCIDRs: [{}]\n    serviceCIDRs: [{}]\n",
        scalar(pods),
        scalar(services)
    )
}

/// Any text as a YAML scalar that may stand in brackets, too. Names and IPv4 addresses go without quotes.
fn scalar(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./@".contains(&byte);
    let is_word =
        text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.bytes().all(is_plain);
    let plain = seedbed_core::yaml::to_yaml(&text).is_ok_and(|written| written.trim_end() == text);
    match is_word && plain || text.parse::<Ipv4Addr>().is_ok() {
        true => text.to_owned(),
        false => json!(text).to_string(),
    }
}
