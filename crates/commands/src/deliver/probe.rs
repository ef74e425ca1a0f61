//! Tries the ways between machines, and to the hosts that they download from, before any machine changes.
//!
//! A firewall may reject as a closed port does, so machines that are still blank listen for a moment.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::IpAddr;

use futures::{StreamExt, stream};
use seedbed_core::domain::{is_public, untrusted};
use seedbed_core::machine_config::script::Needs;
use seedbed_core::workload::firewall::public_refusal;

use super::checks::{Check, Finding};
use super::facts::Facts;
use super::firewall::Rules;
use super::output::script_output;
use super::{AT_ONCE, Host, Network, REPOSITORY, Session};

#[cfg(test)]
mod registry_tests;
#[cfg(test)]
mod tests;

const KUBELET: u16 = 10_250;
const VXLAN: u16 = 8472;
const SCRIPT: &str = include_str!("probe.sh");

script_output! {
    /// What one peer has found in all three phases.
    struct Reachability from SCRIPT {
        listening_ports: BTreeSet<u16> = "listens",
        firewall: Option<String> = "firewall",
        has_closed_range: bool = "closed",
        refused: BTreeSet<(IpAddr, u16)> = "refused",
        blocked: BTreeSet<(IpAddr, u16)> = "blocked",
        /// Each URL with its error.
        failed_downloads: Vec<(String, String)> = "download",
        failed_registries: Vec<(String, String)> = "registry",
        /// The URLs of manifests that a registry does not have.
        missing_images: BTreeSet<String> = "missing",
        has_sent_udp: bool = "sent",
        heard_from: BTreeSet<String> = "heard",
        has_listened_to_the_end: bool = "listened",
    }
}

/// A machine that answers over SSH.
pub(super) struct Peer<'a> {
    pub host: &'a Host,
    /// `None`: it is set up already.
    pub new: Option<(&'a Needs, &'a Facts)>,
}

/// What is tried, and what that means. Pure.
pub(super) struct Probe<'a> {
    pub network: &'a Network,
    pub peers: Vec<Peer<'a>>,
}

/// `sessions` are those of the peers.
pub(super) async fn run(probe: &Probe<'_>, sessions: &[Session]) -> Vec<Finding> {
    let mut said = vec![Vec::new(); sessions.len()];
    for phase in ["listen", "try", "end"] {
        let ask = async |(peer, session): (&Peer<'_>, &Session)| {
            let (mut arguments, mut input) = (vec![phase.to_owned()], String::new());
            match phase {
                "try" => input = probe.tasks(peer),
                _ if peer.new.is_none() => return Vec::new(),
                _ => arguments.extend(
                    [VXLAN]
                        .iter()
                        .chain(&probe.ports(true, peer.host))
                        .map(u16::to_string),
                ),
            }
            let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
            // Whoever loses the connection here finds that out when it matters.
            session
                .run(SCRIPT, &arguments, input.as_bytes())
                .await
                .unwrap_or_default()
        };
        let answers: Vec<_> = stream::iter(probe.peers.iter().zip(sessions))
            .map(ask)
            .buffered(AT_ONCE)
            .collect()
            .await;
        said.iter_mut()
            .zip(answers)
            .for_each(|(all, lines)| all.extend(lines));
    }
    probe.judge(&Vec::from_iter(said.iter().map(Reachability::parse)))
}

/// The registry of an image as containerd names it, and the path of its manifest below `/v2` there.
fn manifest_of(image: &str) -> (&str, String) {
    let is_host = |(first, _): &(&str, &str)| first.contains(['.', ':']) || *first == "localhost";
    let (registry, rest) = (image.split_once('/').filter(is_host)).unwrap_or(("docker.io", image));
    let (tagged, digest) = rest.split_once('@').unzip();
    let tagged = tagged.unwrap_or(rest);
    let (name, tag) = tagged.split_once(':').unwrap_or((tagged, "latest"));
    let is_official = registry == "docker.io" && !name.contains('/');
    let owner = if is_official { "library/" } else { "" };
    let reference = digest.unwrap_or(tag);
    (registry, format!("{owner}{name}/manifests/{reference}"))
}

/// The first URL that a machine does not reach, and why.
fn unreached_urls(failures: &[(String, String)]) -> Option<String> {
    let failures = BTreeMap::from_iter(failures.iter().map(|(url, why)| (&**url, &**why)));
    let (url, why) = failures.first_key_value()?;
    // Without curl's timing, machines with the same fault share a line.
    let timing = why.split_once(" after ").zip(why.split_once(" ms"));
    let why = timing.map_or((*why).to_owned(), |(start, end)| [start.0, end.1].concat());
    let more = if failures.len() > 1 {
        format!(" and {} more", failures.len() - 1)
    } else {
        String::new()
    };
    Some(format!(
        "cannot reach {}{more}: {}",
        untrusted(url, 300),
        untrusted(&why, 200)
    ))
}

/// Names the first of the images whose manifests are not at these `urls`.
fn missing_images(urls: &BTreeSet<String>) -> Option<String> {
    let (repository, reference) = urls.first()?.rsplit_once("/manifests/")?;
    let repository = repository.trim_start_matches("https://");
    let separator = if reference.contains(':') { '@' } else { ':' };
    let image = format!(
        "{}{separator}{reference}",
        repository.replacen("/v2/", "/", 1)
    );
    let image = untrusted(&image, 300);
    Some(match urls.len() - 1 {
        0 => format!("the image {image} does not exist"),
        more => format!("the image {image} and {more} more do not exist"),
    })
}

impl Probe<'_> {
    fn is_server(&self, host: &Host) -> bool {
        self.network.servers.contains(host)
    }

    /// The TCP ports at which a server, or else a worker, has to reach a machine.
    fn ports(&self, from_server: bool, to: &Host) -> Vec<u16> {
        let Network {
            api_ports,
            agent_port,
            has_etcd,
            ..
        } = self.network;
        let mut ports = Vec::from_iter(api_ports.get(&to.name).copied());
        if from_server {
            ports.extend(
                [KUBELET]
                    .iter()
                    .filter(|_| !api_ports.is_empty())
                    .chain(agent_port),
            );
            ports.extend(
                [2379, 2380]
                    .iter()
                    .filter(|_| *has_etcd && self.is_server(to)),
            );
        }
        ports
    }

    /// The others that a machine tries, each with its place among the peers. Workers only try servers.
    fn targets<'p>(
        &'p self,
        from: &'p Peer<'_>,
    ) -> impl Iterator<Item = (usize, &'p Peer<'p>, IpAddr)> {
        self.peers
            .iter()
            .enumerate()
            .filter_map(move |(index, to)| {
                let is_new = from.new.is_some() || to.new.is_some();
                let is_tried = to.host != from.host
                    && is_new
                    && (self.is_server(from.host) || self.is_server(to.host));
                Some((index, to, to.host.address.filter(|_| is_tried)?))
            })
    }

    /// The input of `probe.sh try`. A proxy's password is there, and in no command line.
    fn tasks(&self, from: &Peer<'_>) -> String {
        let mut tasks = String::new();
        for (_, to, address) in self.targets(from) {
            for port in self.ports(self.is_server(from.host), to.host) {
                let _ = writeln!(tasks, "tcp {address} {port}");
            }
            if self.network.uses_vxlan && to.new.is_some() {
                let _ = writeln!(tasks, "udp {address} {VXLAN} {}", from.host.name);
            }
        }
        let Some((needs, facts)) = from.new else {
            // Nothing tells whether the traffic of pods reaches a machine that runs, so its rules have to do.
            tasks.extend(
                self.targets(from)
                    .map(|(.., address)| format!("range {address}\n")),
            );
            return tasks;
        };
        tasks.extend(
            self.network
                .ranges
                .iter()
                .map(|range| format!("range {range}\n")),
        );
        tasks.extend(
            needs
                .proxy
                .iter()
                .map(|variable| format!("proxy {variable}\n")),
        );
        let architecture = match &*facts.architecture {
            "aarch64" => "arm64",
            _ => "amd64",
        };
        for download in &needs.downloads {
            let is_there = match &*download.program {
                "containerd" => facts.has_containerd,
                "kubelet" => facts.has_kubelet,
                other => facts.programs.contains(other),
            };
            if !is_there
                && (needs.configures_containerd
                    || !matches!(&*download.program, "containerd" | "runc"))
            {
                let _ = writeln!(
                    tasks,
                    "download {}{}",
                    download.url.replace("{architecture}", architecture),
                    // The machine has yet to get that CA, and nothing of the answer is kept.
                    if needs.adds_cas { " --insecure" } else { "" }
                );
            }
        }
        // Another runtime, or one that the user has set up, may have mirrors that nothing here knows of.
        let images = needs
            .images
            .iter()
            .chain(&self.network.images)
            .filter(|_| needs.configures_containerd);
        let lacking =
            images.filter(|image| !image.starts_with(REPOSITORY) && !facts.images.contains(*image));
        for (name, path) in BTreeSet::from_iter(lacking.map(|image| manifest_of(image))) {
            let mirror = needs
                .mirrors
                .get(name)
                .or(needs.mirrors.get("_default"))
                .map_or("", |url| url.trim_end_matches('/'));
            let _ = writeln!(
                tasks,
                "registry {name} https://{} {path} {mirror}",
                name.replace("docker.io", "registry-1.docker.io")
            );
        }
        tasks
    }

    /// By the place of the machine that is not reached: the ports, and who has tried them.
    fn closed(
        &self,
        found: &[Reachability],
    ) -> BTreeMap<usize, (BTreeSet<String>, BTreeSet<&str>)> {
        let mut closed = BTreeMap::<usize, (BTreeSet<String>, BTreeSet<&str>)>::new();
        for (from, tried) in self.peers.iter().zip(found) {
            for (index, to, address) in self.targets(from) {
                // Silence and refusals only count at a port that had our listener from start to end.
                let listens = |port: u16| {
                    found[index].has_listened_to_the_end
                        && found[index].listening_ports.contains(&port)
                };
                let is_closed = |port: &u16| {
                    let target = (address, *port);
                    tried.blocked.contains(&target)
                        || (listens(*port) && tried.refused.contains(&target))
                };
                let ports = self
                    .ports(self.is_server(from.host), to.host)
                    .into_iter()
                    .filter(is_closed);
                let is_unheard = self.network.uses_vxlan
                    && listens(VXLAN)
                    && tried.has_sent_udp
                    && !found[index].heard_from.contains(&from.host.name);
                for port in ports
                    .map(|port| port.to_string())
                    .chain(is_unheard.then(|| format!("{VXLAN}/udp")))
                {
                    let (ports, senders) = closed.entry(index).or_default();
                    ports.insert(port);
                    senders.insert(&from.host.name);
                }
            }
        }
        closed
    }

    /// What the internet could do to a new machine, and whether that is only a warning.
    fn exposure(&self, peer: &Peer<'_>) -> Option<(bool, String)> {
        let (_, facts) = peer.new?;
        let address = peer.host.address.or(facts.default_route_source)?;
        if self.network.refuses_public_addresses && is_public(address) {
            // Refusing one more machine would protect nothing, and keep the cluster from being repaired.
            let mut running = self.peers.iter().filter(|other| other.new.is_none());
            let runs_in_public = running.any(|other| other.host.address.is_some_and(is_public));
            return Some((runs_in_public, public_refusal(address)));
        }
        let warning = Rules::of(self.network, peer.host).exposure(facts, address)?;
        Some((true, warning))
    }

    /// `found` has what each peer has printed.
    fn judge(&self, found: &[Reachability]) -> Vec<Finding> {
        let (mut findings, mut closed) = (Vec::new(), self.closed(found));
        for (index, (peer, tried)) in self.peers.iter().zip(found).enumerate() {
            let mut note = |check, is_warning, text| {
                findings.push(Finding {
                    machine: peer.host.name.clone(),
                    check: Some(check),
                    text,
                    is_warning,
                })
            };
            let unreached = closed.remove(&index).map(|(ports, senders)| {
                let senders = Vec::from_iter(senders.into_iter().take(5)).join(", ");
                format!(
                    "{senders} cannot reach it at port {}",
                    Vec::from_iter(ports).join(", ")
                )
            });
            match (&tried.firewall, unreached) {
                (Some(firewall), unreached) if unreached.is_some() || tried.has_closed_range => {
                    let is_guess = unreached.is_none() && peer.new.is_none();
                    let what = unreached.unwrap_or_else(|| {
                        "its firewall has no rule for all traffic of pods".to_owned()
                    });
                    note(
                        Check::Firewall,
                        is_guess,
                        format!(
                            "{what}; as root there, run:\n      {}",
                            Rules::of(self.network, peer.host).commands(firewall)
                        ),
                    );
                }
                (_, Some(what)) => note(
                    Check::Network,
                    false,
                    format!("{what}; open that in the firewalls between them, or correct address"),
                ),
                (_, None) => {}
            }
            if let Some((is_warning, text)) = self.exposure(peer) {
                note(Check::Firewall, is_warning, text);
            }
            // The user's commands may open the way, or bring what is missing.
            let may_change = peer.new.is_some_and(|(needs, _)| needs.has_commands);
            for (failures, check, fix) in [
                (
                    &tried.failed_downloads,
                    Check::Downloads,
                    "give seedbed init a --proxy, or name a mirror in spec.machineConfig.installation and spec.kubelet.source",
                ),
                (
                    &tried.failed_registries,
                    Check::Images,
                    "give seedbed init a --proxy or a --registry-mirror",
                ),
            ] {
                if let Some(what) = unreached_urls(failures) {
                    note(check, may_change, format!("{what}; {fix}"));
                }
            }
            if let Some(images) = missing_images(&tried.missing_images) {
                let fix = "correct its version, its tag or spec.imageRepository";
                note(Check::Images, may_change, format!("{images}; {fix}"));
            }
        }
        findings
    }
}
