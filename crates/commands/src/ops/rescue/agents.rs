//! Agents and etcd members, through SSH: that of their own machine, or else that of another server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use seedbed_clients::agent::{AgentClient, AgentError};
use seedbed_clients::etcd::{EtcdApi, MemberEndpoint};
use seedbed_core::domain::HostPort;
use seedbed_core::machine::restore::RestoreReport;
use seedbed_core::pki::inventory::OperatorIdentity;
use tokio::time::timeout;

use super::survey::Survey;
use crate::deliver::{Session, Ssh};
use crate::ops::access::Access;
use crate::ops::keys::Keys;
use crate::ops::site::Site;
use crate::ops::{Result, backups};

/// Deadline of a call, which may bring a megabyte over a slow line.
const CALL: Duration = Duration::from_secs(30);
/// How long another server tries to reach one that seems lost.
pub(super) const PROBE: Duration = Duration::from_secs(3);

pub(super) struct Tunnels<'a> {
    pub etcd: Arc<dyn EtcdApi>,
    ssh: &'a Ssh,
    access: Access,
    port: u16,
    /// By address.
    sessions: BTreeMap<String, Session>,
    /// Names and addresses of the servers that SSH does not reach, and of members that the manifest lacks.
    pub away: Vec<(String, String)>,
}

impl<'a> Tunnels<'a> {
    pub(super) fn new(site: &'a Site, keys: &Keys, survey: &Survey) -> Result<Self> {
        let (mut sessions, mut away) = (BTreeMap::new(), Vec::new());
        for machine in survey.servers() {
            let address = machine.address();
            match machine
                .facts()
                .and(site.ssh.connected(&machine.host.destination))
            {
                Some(session) => drop(sessions.insert(address, session)),
                None => away.push((machine.host.name.clone(), address)),
            }
        }
        let mut tunnels = Self {
            etcd: backups::etcd(
                &site.ssh,
                keys.client(OperatorIdentity::EtcdClient, site.context.clock.now())?,
            ),
            access: keys.client(OperatorIdentity::Agent, site.context.clock.now())?,
            ssh: &site.ssh,
            port: survey.agent_port,
            sessions,
            away,
        };
        tunnels.add_former(
            survey
                .members()
                .iter()
                .filter_map(|member| Some(member.address()?.to_string())),
        );
        Ok(tunnels)
    }

    /// Adds addresses that had members. One that the manifest lacks is also the name of its machine, whose own may be reused.
    pub(super) fn add_former(&mut self, addresses: impl Iterator<Item = String>) {
        for address in addresses {
            if !self.sessions.contains_key(&address)
                && self.away.iter().all(|(_, known)| *known != address)
            {
                self.away.push((address.clone(), address));
            }
        }
    }

    pub(super) fn has_ssh(&self, address: &str) -> bool {
        self.sessions.contains_key(address)
    }

    async fn local(&self, address: &str, port: u16) -> Result<HostPort, String> {
        let session = self.sessions.get(address).or(self.sessions.values().next());
        let (session, host) = (
            session.ok_or("no server answers over SSH")?,
            address.to_owned(),
        );
        let local = session.tunnel(&HostPort { host, port }).await;
        local.map_err(|error| error.to_string())
    }

    pub(super) async fn member(&self, address: &str) -> Result<MemberEndpoint, String> {
        let client_url = format!("https://{}", self.local(address, 2379).await?);
        Ok(MemberEndpoint { client_url })
    }

    /// The revision of this cluster's member at an address, if one runs.
    pub(super) async fn revision(&self, address: &str) -> Option<i64> {
        let member = self.member(address).await.ok()?;
        Some(
            timeout(PROBE, self.etcd.space(&member))
                .await
                .ok()?
                .ok()?
                .revision,
        )
    }

    /// A new client for the agent of a server.
    pub(super) async fn agent(&self, address: &str) -> Result<AgentClient, AgentError> {
        let local = self.local(address, self.port).await;
        let local = local.map_err(AgentError::NotSent)?;
        let Access {
            ca_pem, identity, ..
        } = &self.access;
        let client = self.ssh.client(&local, address, ca_pem, identity);
        let client = client.map_err(AgentError::not_sent)?;
        Ok(AgentClient::tunnelled(client, self.port, CALL))
    }

    /// What the agent of a server says of the restore with this `uid`.
    pub(super) async fn report(
        &self,
        address: &str,
        uid: &str,
    ) -> Result<RestoreReport, AgentError> {
        self.agent(address).await?.restore_report(uid).await
    }

    /// Those that are away, and whose agent or member answers all the same.
    pub(super) async fn still_on(&self) -> Vec<String> {
        let answers = async |(name, address): &(String, String)| {
            let (report, revision) = futures::join!(
                timeout(PROBE, self.report(address, "")),
                self.revision(address)
            );
            let has_answered = matches!(report, Ok(Ok(_) | Err(AgentError::Unreadable(_))));
            (has_answered || revision.is_some()).then(|| name.clone())
        };
        join_all(self.away.iter().map(answers))
            .await
            .into_iter()
            .flatten()
            .collect()
    }
}
