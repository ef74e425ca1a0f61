//! Finds out the state of the machines that may be leaving.

use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod, Secret};
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use seedbed_clients::agent::{AgentClient, AgentError, RefusalCause};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::workload::drain_rules::{has_to_leave_for_good, progress};
use seedbed_clients::workload::node_view::{has_taint, is_cordoned, is_node_silent};
use seedbed_clients::workload::{self, NodePods};
use seedbed_core::crd::{LeavingStage as Stage, OutOfService};
use seedbed_core::domain::{AgentServer, HostPort};
use seedbed_core::machine::leave::LeaveState;
use seedbed_core::objects::names;
use seedbed_core::out_of_service::{Agent, Facts, Member, NodeFacts, Pods, Wish};
use seedbed_core::pki::inventory::agent_name;

use super::rows::{poll_period, since};
use super::{Departures, Machine, Owner};
use crate::error::Error;
use crate::machines::served::KUBELET_PORT;
use crate::node_steps::until_deadline;

const ETCD_PORT: u16 = 2379;
/// Unreachable machines whose pods are named. A whole pool may be cut off.
const NAMED_MACHINES: usize = 16;

/// A machine, and what is known of it.
pub(super) struct Seen<'a> {
    pub machine: &'a Machine<'a>,
    /// Its row, unless that is about an earlier installation.
    pub row: Option<&'a OutOfService>,
    pub facts: Facts,
    pub address: Option<IpAddr>,
    pub agent_port: Option<u16>,
    /// Set if its agent has answered.
    pub agent: Option<AgentClient>,
    /// The pods that have to leave. `None`: they do not matter yet.
    pub pods: Option<Result<NodePods, CallError>>,
    /// How long the operator has watched the object.
    pub watched: Duration,
}

/// What is the same for all machines of a reconcile.
#[derive(Clone, Copy)]
struct Round {
    now: Timestamp,
    watched: Duration,
    /// Machines without a Node are asked whether they are back.
    polls: bool,
}

impl<'a, K: Owner> Departures<'a, K> {
    /// Leaves out the machines for which there was no time.
    pub(super) async fn observe_all(
        &self,
        machines: &'a [Machine<'a>],
    ) -> Result<Vec<Seen<'a>>, Error> {
        let clock = &self.context.clock;
        let period = poll_period(self.stored, clock.steady());
        let round = Round {
            now: clock.steady(),
            watched: self.memory.watched.note(clock.monotonic()),
            polls: self.memory.polled.get(clock.monotonic(), period).is_none(),
        };
        if round.polls {
            self.memory.polled.put(().into(), clock.monotonic());
        }
        let mut silent = 0;
        let mut looks = Vec::new();
        for machine in machines {
            let is_silent = machine.node.is_some_and(is_node_silent);
            silent += usize::from(is_silent);
            let names_pods = is_silent && silent <= NAMED_MACHINES;
            looks.push(Box::pin(self.observe(machine, names_pods, round)));
        }
        let seen = until_deadline(looks, clock).await.into_iter();
        let mut seen = seen.collect::<Result<Vec<_>, _>>()?;
        seen.sort_by_key(|seen| seen.machine.name);
        Ok(seen)
    }

    async fn observe(
        &self,
        machine: &'a Machine<'a>,
        names_pods: bool,
        round: Round,
    ) -> Result<Seen<'a>, Error> {
        let row = self.stored.iter().find(|row| row.name == machine.name);
        let row = row.filter(|row| machine.node.is_none_or(|node| row.node_uid == node.uid()));
        let recorded_port = row.and_then(|row| u16::try_from(row.agent_port?).ok());
        let mut seen = Seen {
            machine,
            row,
            facts: recorded(machine, row, round),
            address: machine
                .address
                .or_else(|| row?.address.as_ref()?.parse().ok()),
            agent_port: machine.agent_port.or(recorded_port),
            agent: None,
            pods: None,
            watched: round.watched,
        };
        if is_worth_asking(&seen, round) {
            let (answer, shows_life) =
                futures::join!(self.ask_agent(&seen), self.shows_life(&seen));
            if self.is_reinstalled(&seen, &answer).await? {
                seen.row = None;
                seen.facts = Facts {
                    wish: Wish::Stay,
                    ..recorded(machine, None, round)
                };
                return Ok(seen);
            }
            seen.facts.agent = answer.state;
            seen.facts.shows_life = shows_life;
            seen.agent = answer.client;
        }
        let is_draining = matches!(
            seen.facts.stage,
            Some(Stage::Draining | Stage::Drained | Stage::Stopping)
        );
        if let Some(node) = seen
            .facts
            .node
            .as_mut()
            .filter(|_| is_draining || names_pods)
        {
            let draining = row.filter(|row| row.stage == Stage::Draining);
            let started = draining.map_or(Timestamp::MIN, |row| since(row, round.now));
            let leaves = |pod: &Pod| has_to_leave_for_good(pod, started);
            let found = workload::pods_on(self.client, machine.name, leaves).await;
            if let Some(found) = found.as_ref().ok().filter(|found| found.are_all) {
                let states = found.pods.iter().map(|pod| progress(pod, round.now));
                node.pods = states.min().unwrap_or(Pods::None);
            }
            seen.pods = Some(found);
        }
        Ok(seen)
    }

    async fn ask_agent(&self, seen: &Seen<'_>) -> Answer {
        let machine = seen.machine;
        let (Some(trust), Some(address), Some(port)) = (self.trust, seen.address, seen.agent_port)
        else {
            return Answer::without_client(Agent::Absent);
        };
        // A worker may claim any address, but no other machine has a certificate with its name.
        let worker = machine
            .name
            .parse()
            .ok()
            .filter(|_| machine.server.is_none());
        let server = AgentServer {
            address: at(address, port),
            name: worker.as_ref().map(agent_name),
        };
        let namespace = self.object.namespace().unwrap_or_default();
        let Ok(client) = trust.client(&server, false, &namespace, self.context).await else {
            return Answer::without_client(Agent::Silent);
        };
        match client.leave_report().await {
            Ok(report) if report.machine == machine.name => Answer {
                state: match report.state {
                    LeaveState::Running => Agent::Running,
                    LeaveState::Stopping => Agent::Stopping,
                    LeaveState::Stopped => Agent::Stopped,
                },
                member: report.member,
                client: Some(client),
            },
            Err(AgentError::Refused {
                cause: RefusalCause::Unsupported,
                ..
            }) => Answer::without_client(Agent::TooOld),
            Ok(_) | Err(_) => Answer::without_client(Agent::Silent),
        }
    }

    /// Whether the kubelet or the etcd member of a machine answers that a person has taken out.
    async fn shows_life(&self, seen: &Seen<'_>) -> bool {
        let is_in_doubt = seen.facts.wish == Wish::Remove && !seen.facts.has_answered;
        let Some(address) = seen.address.filter(|_| is_in_doubt) else {
            return false;
        };
        let has_etcd = seen
            .machine
            .server
            .iter()
            .any(|server| server.etcd_data.is_some());
        let ports = [KUBELET_PORT]
            .into_iter()
            .chain(has_etcd.then_some(ETCD_PORT));
        let tries = ports.map(async |port| self.context.dialer().listens(&at(address, port)).await);
        join_all(tries).await.contains(&true)
    }

    /// Whether the agent that has answered belongs to a later installation than the row, which must not be stopped.
    async fn is_reinstalled(&self, seen: &Seen<'_>, answer: &Answer) -> Result<bool, Error> {
        let Some(row) = seen.row.filter(|_| answer.state == Agent::Running) else {
            return Ok(false);
        };
        let member = seen
            .machine
            .server
            .as_ref()
            .and_then(|server| server.member.as_ref());
        let is_past_member = seen.facts.member == Member::Removed
            || matches!(row.stage, Stage::Stopping | Stage::Stopped | Stage::Deleted);
        if is_past_member && member.is_some() && member == answer.member.as_ref() {
            return Ok(true);
        }
        if row.stage != Stage::Deleted {
            return Ok(false);
        }
        // Another object may have the machine by now.
        let secrets: Api<PartialObjectMeta<Secret>> = self.context.api(self.object);
        let config = get_opt(&secrets, &names::worker_config(self.cluster, &row.name)).await;
        let config = config.map_err(Error::api("reading a machine config"))?;
        Ok(config.is_some_and(|config| !is_controlled_by(&config.metadata, self.object)))
    }
}

/// What an agent has said.
struct Answer {
    state: Agent,
    /// The etcd member that its machine was set up for.
    member: Option<String>,
    client: Option<AgentClient>,
}

impl Answer {
    fn without_client(state: Agent) -> Self {
        Self {
            state,
            member: None,
            client: None,
        }
    }
}

fn at(address: IpAddr, port: u16) -> HostPort {
    HostPort {
        host: address.to_string(),
        port,
    }
}

/// Whether an answer of the machine could change its next step. Hundreds may wait for their turn, and a dead one takes seconds.
fn is_worth_asking(seen: &Seen<'_>, round: Round) -> bool {
    let facts = &seen.facts;
    let is_alive = facts.node.is_some_and(|node| !node.is_silent);
    match facts.stage {
        _ if seen.machine.rest.is_some() => false,
        Some(Stage::Left | Stage::Deleting) => false,
        Some(Stage::Deleted) => round.polls,
        None | Some(Stage::Unreachable) => facts.wish != Wish::Stay,
        Some(Stage::Waiting) => !is_alive || (facts.wish == Wish::Remove && !facts.has_answered),
        Some(Stage::Draining | Stage::Drained | Stage::Stopping | Stage::Stopped) => true,
    }
}

/// The facts before the machine is asked, and before its pods are read.
fn recorded(machine: &Machine<'_>, row: Option<&OutOfService>, round: Round) -> Facts {
    let age = row.map(|row| {
        round
            .now
            .duration_since(since(row, round.now))
            .unsigned_abs()
    });
    let drained_for = row.and_then(|row| row.member.as_ref());
    let server = machine.server.as_ref();
    let member = match server.and_then(|server| server.member.as_ref()) {
        present if drained_for.is_some() && drained_for != present => Member::Removed,
        None => Member::None,
        Some(_) if server.is_some_and(|server| server.is_awaited) => Member::AwaitsDrain,
        Some(_) => Member::Needed,
    };
    Facts {
        stage: row.map(|row| row.stage),
        in_stage: age.unwrap_or_default().min(round.watched),
        wish: machine.wish,
        has_answered: row.is_some_and(|row| row.answered == Some(true)),
        shows_life: false,
        member,
        node: machine.node.map(node_facts),
        agent: Agent::Absent,
    }
}

fn node_facts(node: &Node) -> NodeFacts {
    NodeFacts {
        is_silent: is_node_silent(node),
        is_cordoned: is_cordoned(node),
        is_declared_gone: has_taint(node, names::TAINT_OUT_OF_SERVICE),
        pods: Pods::Running,
    }
}
