//! What the machines say over SSH. Nothing is assumed from the state directory, which may be as old as the cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures::future::join_all;
use jiff::Timestamp;
use seedbed_core::domain::{ClusterId, KubeVersion, show};
use seedbed_core::membership::quorum;
use seedbed_core::pki::share_a_key;
use seedbed_core::pki::{certificates_in_der, common_name, is_issued_by, valid_until};
use serde::Deserialize;

use super::journal::{self, Journal};
use crate::deliver::facts::{ListeningPort, skew};
use crate::deliver::output::script_output;
use crate::deliver::{Host, SshError};
use crate::ops::Result;
use crate::ops::site::Site;

const SCRIPT: &str = include_str!("survey.sh");

script_output! {
    /// What one machine has, and what runs there.
    pub(super) struct Inspection from SCRIPT {
        time: Option<i64> = "time",
        /// See [`skew`].
        skew: i64,
        own_addresses: Vec<IpAddr> = "own",
        free_kib: Option<u64> = "free",
        ports: Vec<ListeningPort> = "port",
        journal_lines: Vec<String> = "journal",
        ca_lines: Vec<String> = "ca",
        runs_kubelet: bool = "kubelet-runs",
        kubelet: Option<KubeVersion> = "kubelet",
        /// Each with the path of its file.
        certificate_lines: Vec<(String, String)> = "certificate",
        member_name: Option<String> = "member",
        has_data: bool = "data",
        api_server: Option<KubeVersion> = "api-server",
        etcd_tag: Option<String> = "etcd",
        cluster_id: Option<ClusterId> = "cluster",
        /// `None`: its member does not answer.
        members_json: Option<String> = "members",
        has_quorum: bool = "quorum",
    }
}

#[derive(Clone)]
pub(super) struct Survey {
    /// In the order of the manifest.
    pub machines: Vec<Machine>,
    /// How many members the manifest wants.
    pub replicas: usize,
    pub agent_port: u16,
    pub now: Timestamp,
    pub ca_pem: String,
}

#[derive(Clone)]
pub(super) struct Machine {
    pub host: Host,
    pub is_worker: bool,
    pub state: State,
}

#[derive(Clone)]
pub(super) enum State {
    /// It runs this cluster.
    Own(Inspection),
    /// It runs none.
    Blank(Inspection),
    Foreign,
    /// Has the reason.
    Unreachable(String),
}

/// A member, as another one lists it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Member {
    pub name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(rename = "isLearner")]
    is_learner: bool,
}

impl Member {
    pub(super) fn address(&self) -> Option<IpAddr> {
        let (host, _) = self
            .peer_urls
            .first()?
            .strip_prefix("https://")?
            .rsplit_once(':')?;
        host.trim_matches(['[', ']']).parse().ok()
    }
}

impl Survey {
    /// Asks all machines but those that are `lost`. Those with the CA `ca_pem` are the cluster's.
    pub(super) async fn take(site: &Site, ca_pem: &str, lost: &[String]) -> Result<Self> {
        if let Some(name) = lost
            .iter()
            .find(|name| site.hosts.iter().all(|host| host.name != **name))
        {
            let known: Vec<&str> = site.hosts.iter().map(|host| &*host.name).collect();
            return Err(format!(
                "--lost {} is no machine of the manifest; use one of {}",
                show(name),
                known.join(", ")
            )
            .into());
        }
        for host in site.hosts.iter().filter(|host| lost.contains(&host.name)) {
            site.ssh.give_up(&host.destination, "it is given as --lost");
        }
        site.ssh.connect_all(site.hosts.iter()).await;
        let ask = async |host: &Host| Machine {
            host: host.clone(),
            is_worker: !site.servers().contains(host),
            state: state(site, host, ca_pem).await.unwrap_or_else(|error| {
                match error.downcast_ref() {
                    Some(SshError::Connect(_, why)) => State::Unreachable(why.clone()),
                    _ => State::Unreachable(error.to_string()),
                }
            }),
        };
        Ok(Self {
            machines: join_all(site.hosts.iter().map(ask)).await,
            replicas: site.control_plane.machines.len(),
            agent_port: site
                .control_plane
                .agent
                .as_ref()
                .map_or(0, |agent| agent.port),
            now: site.context.clock.now(),
            ca_pem: ca_pem.to_owned(),
        })
    }

    pub(super) async fn again(&self, site: &Site) -> Result<Self> {
        Self::take(site, &self.ca_pem, &[]).await
    }

    /// The machines of the control plane.
    pub(super) fn servers(&self) -> impl Iterator<Item = &Machine> + Clone {
        self.machines.iter().filter(|one| !one.is_worker)
    }

    /// The facts of those that run this cluster.
    pub(super) fn own_servers(&self) -> impl Iterator<Item = &Inspection> + Clone {
        self.servers().filter_map(Machine::own)
    }

    /// The members that any running one knows. Learners that have not started have no name.
    pub(super) fn members(&self) -> Vec<Member> {
        let lists = self.own_servers().filter_map(|facts| {
            serde_json::from_str::<Vec<Member>>(facts.members_json.as_ref()?).ok()
        });
        let by_address: BTreeMap<_, _> = lists
            .flatten()
            .map(|member| (member.address(), member))
            .collect();
        by_address.into_values().collect()
    }

    fn quorum(&self) -> usize {
        let voters = self
            .members()
            .iter()
            .filter(|member| !member.is_learner)
            .count();
        quorum(if voters == 0 { self.replicas } else { voters })
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.own_servers().any(|facts| facts.has_quorum)
    }

    pub(super) fn could_have_quorum(&self) -> bool {
        self.own_servers().filter(|facts| facts.has_data).count() >= self.quorum()
    }

    /// Whether enough members run, with or without contact.
    pub(super) fn runs_enough_members(&self) -> bool {
        self.own_servers()
            .filter(|facts| facts.members_json.is_some())
            .count()
            >= self.quorum()
    }

    pub(super) fn expired_on(&self) -> Vec<&str> {
        let machines = self
            .machines
            .iter()
            .filter(|one| !one.expired(self.now).is_empty());
        machines.map(|one| &*one.host.name).collect()
    }

    /// Refuses if somebody else is restoring the cluster.
    pub(super) fn check_turn(&self, own: &Journal) -> Result<(), String> {
        self.servers().try_for_each(|machine| {
            let text = machine.facts().map(|facts| facts.journal_lines.concat());
            own.check_turn(&machine.host, &text.unwrap_or_default())
        })
    }
}

async fn state(site: &Site, host: &Host, ca_pem: &str) -> Result<State> {
    let (spec, session) = (
        &site.control_plane,
        site.ssh.connect(&host.destination).await?,
    );
    let data = spec.etcd.stacked().map_or("", |etcd| &etcd.data_dir);
    let in_urls = match host.address {
        Some(IpAddr::V6(address)) => format!("[{address}]"),
        other => other.map(|address| address.to_string()).unwrap_or_default(),
    };
    let arguments = [
        &*spec.certificates_dir,
        data,
        &in_urls,
        journal::ON_MACHINES,
    ];
    let before = session.context.clock.now();
    let mut facts = Inspection::parse(session.run(SCRIPT, &arguments, &[]).await?);
    facts.skew = skew(facts.time, before, session.context.clock.now());
    if let Some(address) = host.address
        && !facts.own_addresses.contains(&address)
    {
        return Err(format!(
            "{} does not have the address {address}; correct the manifest",
            host.destination
        )
        .into());
    }
    let ca = facts.ca_lines.join("\n");
    Ok(match ca.is_empty() {
        true => State::Blank(facts),
        false if share_a_key(&ca, ca_pem) => State::Own(facts),
        false => State::Foreign,
    })
}

impl Machine {
    pub(super) fn own(&self) -> Option<&Inspection> {
        match &self.state {
            State::Own(facts) => Some(facts),
            _ => None,
        }
    }

    /// Those of a machine that runs this cluster, or can.
    pub(super) fn facts(&self) -> Option<&Inspection> {
        match &self.state {
            State::Own(facts) | State::Blank(facts) => Some(facts),
            _ => None,
        }
    }

    /// Every server has one.
    pub(super) fn address(&self) -> String {
        self.host
            .address
            .map(|address| address.to_string())
            .unwrap_or_default()
    }

    pub(super) fn is_blank(&self) -> bool {
        matches!(self.state, State::Blank(_))
    }

    /// Its certificates from the cluster's CAs in PEM, by their paths. Of a worker's, only those with its own name count: it may have
    /// found others.
    pub(super) fn certificates(&self) -> BTreeMap<&str, String> {
        let mut all = BTreeMap::<&str, String>::new();
        let lines = self.own().map(|own| &own.certificate_lines);
        for (path, line) in lines.into_iter().flatten() {
            all.entry(path).or_default().extend([line, "\n"]);
        }
        let names =
            ["system:node", "seedbed-agent"].map(|kind| Some(format!("{kind}:{}", self.host.name)));
        let cas: Vec<String> = all
            .iter()
            .filter(|(path, _)| path.ends_with("ca.crt"))
            .map(|(_, pem)| pem.clone())
            .collect();
        all.retain(|_, pem| {
            let der = certificates_in_der(pem)
                .into_iter()
                .flatten()
                .next()
                .unwrap_or_default();
            cas.iter().any(|ca| is_issued_by(&der, ca.as_bytes()))
                && (!self.is_worker || names.contains(&common_name(pem.as_bytes())))
        });
        all
    }

    pub(super) fn expired(&self, now: Timestamp) -> BTreeMap<&str, String> {
        let mut all = self.certificates();
        all.retain(|_, pem| valid_until(pem.as_bytes()).is_some_and(|end| end <= now));
        all
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn own(lines: &[&str]) -> State {
        State::Own(Inspection::parse(lines))
    }

    pub fn survey(states: [State; 3]) -> Survey {
        let machine = |state| Machine {
            host: Host {
                name: "cp".to_owned(),
                destination: String::new(),
                address: None,
                hostname: None,
            },
            is_worker: false,
            state,
        };
        Survey {
            machines: states.map(machine).into(),
            replicas: 3,
            agent_port: 10270,
            now: Timestamp::UNIX_EPOCH,
            ca_pem: String::new(),
        }
    }
}
