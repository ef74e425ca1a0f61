//! The text of a manifest for servers, from what they have said. Pure.

use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use serde_json::{Value, json};

use crate::crd::rules::{RESERVED_MACHINE_ENDS, RESERVED_MACHINE_NAMES};
use crate::deliver::facts::Facts;
use crate::domain::{KubeVersion, NodeName};
use crate::resolve::fields::CRI_SOCKET;

#[cfg(test)]
mod tests;

/// Ranges of pods and of services. The first pair that no machine has a network in is taken.
const RANGES: [[&str; 2]; 4] = [
    ["10.244.0.0/16", "10.96.0.0/12"],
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
}

pub(super) struct Server<'a> {
    pub destination: &'a str,
    pub facts: &'a Facts,
}

/// The manifest, or why a server cannot be in it.
pub(super) fn manifest(cluster: &Cluster<'_>) -> Result<String, String> {
    let (name, namespace) = (scalar(cluster.name), scalar(cluster.namespace));
    let first = cluster.control_plane.first().ok_or("give a host")?;
    let first = first.address(cluster.virtual_ip)?;
    let [pods, services] = cluster.ranges(first)?;
    let mut text = format!(
        "apiVersion: seedbed.dev/v1alpha1\nkind: ControlPlane\nmetadata:\n  name: {name}\n  namespace: {namespace}\nspec:\n  version: {}\n",
        cluster.version
    );
    let shared = cluster.virtual_ip.map(|address| address.to_string());
    if let Some(host) = cluster.endpoint.or(shared.as_deref()) {
        let _ = writeln!(text, "  endpoint:\n    host: {}", scalar(host));
    }
    match (shared, cluster.endpoint) {
        (Some(address), Some(_)) => drop(writeln!(
            text,
            "    virtualIP:\n      address: {}",
            scalar(&address)
        )),
        (Some(_), None) => text.push_str("    virtualIP: {}\n"),
        (None, _) => {}
    }
    let count = cluster.control_plane.len().min(7);
    let _ = writeln!(text, "  replicas: {}", count + count % 2 - 1);
    cluster.machines(&mut text, "cp", cluster.control_plane, first)?;
    let _ = writeln!(
        text,
        "  # These cannot change later. They must not overlap any network that pods have to reach.\n  \
         network:\n    podCIDRs: [{}]\n    serviceCIDRs: [{}]",
        scalar(pods),
        scalar(services)
    );
    cluster.settings(
        &mut text,
        cluster.control_plane,
        "    source:\n      url: {}\n",
    );
    text.push_str("  # Hourly, encrypted, on these machines. To keep one elsewhere: seedbed backup now --output DIR\n  backup:\n    machines: {}\n    recipients:\n");
    for recipient in cluster.recipients {
        let _ = writeln!(text, "    - {}", scalar(recipient));
    }
    let _ = writeln!(
        text,
        "  addons:\n  - name: network\n    contentFrom:\n      configMapKeyRef: {{name: {}, key: flannel.yaml}}",
        scalar(&format!("{}-network", cluster.name))
    );
    if cluster.workers.is_empty() {
        text.push_str(
            "  # There are no workers, so pods may run on these machines.\n  taints: []\n",
        );
    } else {
        let _ = writeln!(
            text,
            "---\napiVersion: seedbed.dev/v1alpha1\nkind: NodePool\nmetadata:\n  name: {}\n  namespace: {namespace}\nspec:\n  \
             controlPlaneRef:\n    name: {name}",
            scalar(&format!("{}-workers", cluster.name))
        );
        cluster.machines(&mut text, "worker", cluster.workers, first)?;
        cluster.settings(&mut text, cluster.workers, "");
    }
    Ok(text + &cluster.network(pods, first))
}

impl Cluster<'_> {
    fn servers(&self) -> impl Iterator<Item = &Server<'_>> {
        self.control_plane.iter().chain(self.workers)
    }

    fn ranges(&self, first: IpAddr) -> Result<[&'static str; 2], String> {
        let is_free = |text: &&str| {
            let Ok(range) = text.parse::<IpNet>() else {
                return false;
            };
            let mut networks = self.servers().flat_map(|server| server.facts.addresses());
            range.addr().is_ipv6() == first.is_ipv6()
                && !networks.any(|(own, _)| own.contains(&range) || range.contains(&own))
        };
        let free = RANGES.into_iter().find(|pair| pair.iter().all(is_free));
        let tried = RANGES.as_flattened().join(", ");
        free.ok_or_else(|| {
            format!("the machines have networks in each of {tried}; write the manifest by hand")
        })
    }

    /// Writes `spec.machines`. A machine has its hostname as its name, if that can be one, and no other machine has it.
    fn machines(
        &self,
        text: &mut String,
        prefix: &str,
        servers: &[Server<'_>],
        first: IpAddr,
    ) -> Result<(), String> {
        text.push_str("  machines:\n");
        for (number, server) in (1..).zip(servers) {
            let is_alone = |name: &String| {
                let mut all = self
                    .servers()
                    .filter(|other| other.name().as_ref() == Some(name));
                all.nth(1).is_none()
            };
            let name = server.name().filter(is_alone);
            let name = name.unwrap_or_else(|| format!("{}-{prefix}-{number}", self.name));
            let address = server.address(self.virtual_ip.or(Some(first)))?;
            let _ = writeln!(
                text,
                "  - name: {}\n    address: {}\n    ssh: {{destination: {}}}",
                scalar(&name),
                scalar(&address.to_string()),
                scalar(server.destination)
            );
            for (field, value) in server.detected(prefix == "cp") {
                let _ = writeln!(text, "    {field}: {value}");
            }
        }
        Ok(())
    }

    /// Writes what a ControlPlane and a NodePool have alike. `kubelet` has further lines of that field.
    fn settings(&self, text: &mut String, servers: &[Server<'_>], kubelet: &str) {
        let any = |fact| servers.iter().any(|server| server.facts.is(fact));
        let mut config = String::new();
        config.extend(any("cgroup-v1").then_some("      failCgroupV1: false\n"));
        config.extend(any("swap").then_some("      failSwapOn: false\n"));
        let head = if config.is_empty() {
            ""
        } else {
            "    config:\n"
        };
        if !(kubelet.is_empty() && config.is_empty()) {
            let _ = write!(text, "  kubelet:\n{kubelet}{head}{config}");
        }
        text.push_str(
            "  agent:\n    enabled: true\n  rollout:\n    strategy: InPlace\n  machineConfig:\n    format: Script\n    installation: {}\n",
        );
    }

    /// The ConfigMap with the network plugin.
    fn network(&self, pods: &str, first: IpAddr) -> String {
        let (ranges, subnet, everywhere) = match first {
            IpAddr::V4(_) => (json!({"Network": pods}), "FLANNEL_SUBNET", "0.0.0.0/0"),
            IpAddr::V6(_) => (
                json!({"EnableIPv4": false, "EnableIPv6": true, "IPv6Network": pods}),
                "FLANNEL_IPV6_SUBNET",
                "::/0",
            ),
        };
        let ranges = ranges.to_string();
        let objects = include_str!("flannel.yaml")
            .replace("RANGES", &ranges[1..ranges.len() - 1])
            .replace("FLANNEL_SUBNET", subnet)
            .replace("EVERYWHERE", everywhere);
        let head = format!(
            "---\n# The network plugin. For another one, put its manifest here before the cluster exists.\n\
             apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {}\n  namespace: {}\ndata:\n  flannel.yaml: |\n",
            scalar(&format!("{}-network", self.name)),
            scalar(self.namespace)
        );
        objects
            .lines()
            .fold(head, |text, line| text + "    " + line + "\n")
    }
}

impl Server<'_> {
    fn name(&self) -> Option<String> {
        let name = self.facts.one("hostname")?.to_ascii_lowercase();
        let is_taken = name.starts_with("localhost")
            || RESERVED_MACHINE_NAMES.contains(&&*name)
            || RESERVED_MACHINE_ENDS.iter().any(|end| name.ends_with(end));
        (!is_taken && name.len() <= 63 && name.parse::<NodeName>().is_ok()).then_some(name)
    }

    /// Its address in the network of `beside`; or else the one that SSH has reached; or else that of its default route.
    fn address(&self, beside: Option<IpAddr>) -> Result<IpAddr, String> {
        let reached = self
            .destination
            .rsplit('@')
            .next()
            .and_then(|host| host.parse().ok());
        let source: Option<IpAddr> = self.facts.number("source");
        let own = self.facts.addresses().map(|(own, _)| own);
        let own = own.filter(|own| beside.is_none_or(|it| it.is_ipv6() == own.addr().is_ipv6()));
        let best = own.min_by_key(|own| {
            let is_near = beside.is_some_and(|other| own.contains(&other));
            (
                !is_near,
                Some(own.addr()) != reached,
                Some(own.addr()) != source,
            )
        });
        best.map(|own| own.addr()).ok_or_else(|| {
            let destination = self.destination;
            format!("{destination} has no address of the others' family, or lacks the program ip; give it one, or install iproute2")
        })
    }

    /// The fields that kubeadm would find out on the machine.
    fn detected(&self, serves: bool) -> Vec<(&'static str, Value)> {
        let socket = self
            .facts
            .one("socket")
            .map(|path| format!("unix://{path}"));
        let socket = socket.filter(|socket| socket != CRI_SOCKET);
        let resolv_conf = self
            .facts
            .is("resolved")
            .then_some("/run/systemd/resolve/resolv.conf");
        let folders: Vec<&str> = self.facts.all("ca-directory").take(16).collect();
        let fields = [
            ("criSocket", json!(socket)),
            ("resolvConf", json!(resolv_conf)),
            (
                "caDirectories",
                json!((serves && !folders.is_empty()).then_some(folders)),
            ),
        ];
        fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .collect()
    }
}

/// Any text as a YAML scalar that may stand in brackets, too. Names and IPv4 addresses go without quotes.
fn scalar(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./@".contains(&byte);
    let is_word =
        text.starts_with(|c: char| c.is_ascii_alphanumeric()) && text.bytes().all(is_plain);
    let plain = crate::yaml::to_yaml(&text).is_ok_and(|written| written.trim_end() == text);
    match is_word && plain || text.parse::<Ipv4Addr>().is_ok() {
        true => text.to_owned(),
        false => json!(text).to_string(),
    }
}
