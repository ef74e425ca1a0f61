//! Calls to the agents on machines of all kinds. The operator calls agents, never the other way round.

use std::sync::Arc;
use std::time::Duration;

use kube::{Client, Resource};
use seedbed_clients::dialer::Server;
use seedbed_clients::kube_ext::call::{CallError, within};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{AgentServer, HostPort, NodeName, untrusted};
use seedbed_core::machine::host::HostReport;
use seedbed_core::machine::{Account, MachineReport, Wanted, keys, node};
use seedbed_core::pki::inventory::{OperatorIdentity, agent_name};
use seedbed_core::pki::{Authority, KeyPair};
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, Role};

use super::MachineMemory;
use super::events::{Message, events};
use super::status::has_other_time;
use crate::context::Context;
use crate::error::Error;
use crate::own_certificates::OWN_RENEWAL;

/// How long an agent may take to answer.
const DEADLINE: Duration = Bound::ReportMilliseconds.time();

/// In place of the report of such a machine, so that it gets no files: they would bring back a key that was revoked.
pub const HAS_NEWER_KEYS: &str =
    "it has newer keys than the seed; put the Secrets of the newest backup there";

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
        let trials = group.hosts.trials.iter().map(|at| format!("reach={at}"));
        let query: Vec<String> = reboot
            .map(|_| "boot".to_owned())
            .into_iter()
            .chain(trials)
            .collect();
        let path = format!("/v1/report?{}", query.join("&"));
        let request = http::Request::get(path.trim_end_matches('?')).body(Vec::new());
        let answer = self.call(agent, has_answered, request, group.namespace, context);
        let (answer, now) = (answer.await?, context.clock.now());
        let report = MachineReport::from_json(&answer)?;
        let mut account = Account {
            has_other_time: has_other_time(&report, now),
            ..wanted.compare(machine, &report)?
        };
        let host = HostReport::from_json(&answer);
        let steps = host.as_ref().zip(group.hosts.keys.as_ref());
        if steps.is_some_and(|(host, known)| keys::is_ahead(&host.keys, known)) {
            return Err(HAS_NEWER_KEYS.to_owned());
        }
        wanted.compare_host(&mut account, (&report, host), reboot, now);
        Ok(account)
    }

    /// Sends a machine new files, and publishes events that name them on the object that it belongs to.
    ///
    /// # Errors
    /// Why its agent has not accepted them, for people.
    pub async fn send<K>(
        &self,
        agent: &AgentServer,
        message: &Message,
        object: &K,
        context: &Context,
    ) -> Result<(), String>
    where
        K: Resource<DynamicType = ()>,
    {
        let (path, body) = match message {
            Message::Change(change) => ("/v1/changes", serde_json::to_vec(change)),
            Message::OnHost(change) => ("/v1/host-changes", serde_json::to_vec(change)),
            Message::Rejoin(change) => ("/v1/rejoin", serde_json::to_vec(change)),
            Message::Register(name) => (node::ROUTE, Ok(name.clone().into_bytes())),
            Message::Confirm(told) => ("/v1/confirmations", serde_json::to_vec(told)),
        };
        let request = http::Request::post(path).body(body.map_err(|error| error.to_string())?);
        let namespace = object.meta().namespace.as_deref().unwrap_or_default();
        self.call(agent, false, request, namespace, context).await?;
        for event in events(message) {
            context.events.publish(object, &event).await;
        }
        Ok(())
    }

    /// Calls an agent and returns its answer. `namespace` is that of the object that its machine belongs to.
    ///
    /// # Errors
    /// Why there is no answer, or why the agent refuses, for people.
    pub async fn call(
        &self,
        agent: &AgentServer,
        has_answered: bool,
        request: http::Result<http::Request<Vec<u8>>>,
        namespace: &str,
        context: &Context,
    ) -> Result<String, String> {
        let at = &agent.address;
        if !has_answered {
            check_listens(at, context).await?;
        }
        let server = Server {
            at,
            name: agent.name.as_deref(),
            ca_pem: &self.ca_pem,
            identity: &self.identity,
            namespace,
        };
        let client = context.dialer().client(&server, context.leadership.fence());
        let client = client.map_err(|error| error.to_string())?;
        let request = request.map_err(|error| error.to_string())?;
        let answered = answer(&client, request, at).await;
        if has_answered && answered.is_err() {
            check_listens(at, context).await?;
        }
        answered
    }
}

/// Gives the same message each time, however the network fails. Takes a connection of its own.
async fn check_listens(at: &HostPort, context: &Context) -> Result<(), String> {
    let why = "its agent is restarting, or is not installed yet";
    let listens = context.dialer().listens(at).await.then_some(());
    listens.ok_or_else(|| format!("nothing listens at {at}: {why}"))
}

/// Sends a request to the agent `at` this address, and returns its answer.
///
/// # Errors
/// Why there is no answer, or why the agent refuses, for people.
pub(crate) async fn answer(
    client: &Client,
    request: http::Request<Vec<u8>>,
    at: &HostPort,
) -> Result<String, String> {
    let answer = within(DEADLINE, client.request_text(request)).await;
    answer.map_err(|error| match said(&error) {
        Some(why) => format!("its agent at {at} refuses: {why}"),
        None => format!("its agent at {at} does not answer: {error}"),
    })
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

/// Why an agent refuses a request, if it has answered. Kept per machine until the next call, so it is shortened.
fn said(error: &CallError) -> Option<String> {
    let CallError::Api(error) = error else {
        return None;
    };
    match &**error {
        kube::Error::Api(status) => Some(untrusted(&status.message, Bound::RowMessage.limit())),
        _ => None,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use kube::core::Status;

    use super::*;

    /// Asks an agent that never answers, for the table of bounds.
    pub async fn of_a_silent_agent(client: Client) {
        let at = HostPort {
            host: "198.18.0.11".to_owned(),
            port: 10270,
        };
        let request = http::Request::get("/v1/report").body(Vec::new()).unwrap();
        let silent = answer(&client, request, &at).await.unwrap_err();
        assert!(silent.contains("does not answer"), "{silent}");
    }

    /// There may be thousands of machines, and their owner writes these messages.
    #[test]
    fn of_a_long_refusal_only_the_beginning_is_kept() {
        let text = "no\n".repeat(Bound::ErrorAnswerBytes.limit() / 3);
        let refused = Status::failure(&text, "").with_code(409).boxed();
        let refused = CallError::Api(Box::new(kube::Error::Api(refused)));
        let said = said(&refused).unwrap();
        assert_eq!(said.chars().count(), Bound::RowMessage.limit());
        assert!(!said.contains('\n'), "{said}");
    }
}
