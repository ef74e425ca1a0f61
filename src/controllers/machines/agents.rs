//! How the operator reaches the agents on machines of all kinds, and what their reports mean.

use std::sync::Arc;

use kube::Resource;
use seedbed_clients::agent::{AgentClient, AgentError, Report};
use seedbed_clients::dialer::Server;
use seedbed_core::domain::{AgentServer, HostPort, NodeName};
use seedbed_core::machine::{Account, Wanted, keys};
use seedbed_core::pki::inventory::{OperatorIdentity, agent_name};
use seedbed_core::pki::{Authority, KeyPair};
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, Role};

use super::MachineMemory;
use super::events::{Message, events};
use super::status::has_other_time;
use crate::context::Context;
use crate::error::Error;
use crate::own_certificates::OWN_RENEWAL;

/// In place of the report of such a machine, so that it gets no files: they would bring back a key that was revoked.
pub const HAS_NEWER_KEYS: &str =
    "it has newer keys than the seed; put the Secrets of the newest backup there";

/// Whether [`HAS_NEWER_KEYS`] stands in place of a report. `Accounts` is a promised type, and has only text for a missing one.
pub fn has_newer_keys(account: &Result<Account, String>) -> bool {
    account.as_ref().is_err_and(|why| why == HAS_NEWER_KEYS)
}

/// Mutual authentication with agents.
#[derive(Clone)]
pub struct AgentTrust {
    /// The certificate of the agents' CA, which the operator trusts.
    pub ca_pem: String,
    /// The operator's own certificate, with its key.
    pub identity: Arc<KeyPair>,
}

impl AgentTrust {
    /// Trusts the agents of `ca`. The operator's own certificate is kept in `memory`, and issued again for another CA.
    pub async fn new(
        ca: &Authority,
        memory: &MachineMemory,
        context: &Context,
    ) -> Result<Self, Error> {
        let now = context.clock.monotonic();
        let known = memory.trust.get(now, OWN_RENEWAL).filter(|known| {
            known.ca_pem == ca.certificate_pem && context.is_valid(&known.identity.certificate_pem)
        });
        if let Some(known) = known {
            return Ok((*known).clone());
        }
        let pair = ca.pair();
        let pair = pair.ok_or_else(|| Error::Bug("the agents' CA has no key".to_owned()))?;
        let own = context.own_certificate(OperatorIdentity::Agent, &pair);
        let trust = Self {
            identity: Arc::new(own.await?),
            ca_pem: pair.certificate_pem,
        };
        memory.trust.put(Arc::new(trust.clone()), now);
        Ok(trust)
    }

    /// Compares what an agent reports of its machine with what the machine should have. `has_answered`: it did last time.
    ///
    /// # Errors
    /// Why that is unknown, for people.
    pub async fn account(
        &self,
        agent: &AgentServer,
        has_answered: bool,
        machine: &NodeName,
        wanted: &Wanted,
        group: &MachineGroup<'_>,
        context: &Context,
    ) -> Result<Account, String> {
        let reboot = group.hosts.reboot;
        let client = self
            .client(agent, has_answered, group.namespace, context)
            .await?;
        let Report {
            machine: report,
            host,
        } = client
            .report_with(reboot.is_some(), &group.hosts.trials)
            .await?;
        let now = context.clock.now();
        let mut account = Account {
            has_other_time: has_other_time(&report, now),
            ..wanted.compare(machine, &report)?
        };
        let steps = host.as_ref().zip(group.hosts.keys.as_ref());
        if steps.is_some_and(|(host, known)| keys::is_ahead(&host.keys, known)) {
            return Err(HAS_NEWER_KEYS.to_owned());
        }
        wanted.compare_host(&mut account, (&report, host), reboot, now);
        Ok(account)
    }

    /// Sends a machine new files, and publishes events that name them on the object that it belongs to.
    pub async fn send<K>(
        &self,
        agent: &AgentServer,
        message: &Message,
        object: &K,
        context: &Context,
    ) -> Result<(), AgentError>
    where
        K: Resource<DynamicType = ()>,
    {
        let namespace = object.meta().namespace.as_deref().unwrap_or_default();
        let client = self.client(agent, false, namespace, context).await?;
        match message {
            Message::Change(change) => client.change(change).await?,
            Message::OnHost(change) => client.change_host(change).await?,
            Message::Rejoin(change) => client.rejoin(change).await?,
            Message::Register(name) => client.register_node(name).await?,
            Message::Confirm(confirmation) => client.confirm(confirmation).await?,
        }
        for event in events(message) {
            context.events.publish(object, &event).await;
        }
        Ok(())
    }

    /// A client for an agent. `has_answered`: it did last time. `namespace` is that of the object that its machine belongs to.
    pub async fn client(
        &self,
        agent: &AgentServer,
        has_answered: bool,
        namespace: &str,
        context: &Context,
    ) -> Result<AgentClient, AgentError> {
        let server = Server {
            at: &agent.address,
            name: agent.name.as_deref(),
            ca_pem: &self.ca_pem,
            identity: &self.identity,
            namespace,
        };
        let may_write = context.leadership.fence();
        AgentClient::dial(context.dialer(), &server, may_write, has_answered).await
    }

    /// For the agent of a server, without trying its port first.
    pub fn client_at(
        &self,
        at: HostPort,
        namespace: &str,
        context: &Context,
    ) -> Option<AgentClient> {
        let server = Server {
            at: &at,
            name: None,
            ca_pem: &self.ca_pem,
            identity: &self.identity,
            namespace,
        };
        let client = context
            .dialer()
            .client(&server, context.leadership.fence())
            .ok()?;
        Some(AgentClient::new(client, at))
    }
}

/// Where the agent of a machine listens.
///
/// # Errors
/// Why there is no such place, for people.
pub fn server(group: &MachineGroup<'_>, machine: &GroupMachine<'_>) -> Result<AgentServer, String> {
    let agent = group.agent.ok_or("it has no agent")?;
    let address = machine.address.ok_or("its Node has no address")?;
    Ok(AgentServer {
        address: HostPort {
            host: address.to_string(),
            port: agent.port,
        },
        // A worker may claim any address, but no other machine has a certificate with its name.
        name: (machine.role == Role::Worker).then(|| agent_name(machine.name)),
    })
}
