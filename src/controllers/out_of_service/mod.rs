//! Takes the machines of a ControlPlane or a NodePool out of service. `seedbed_core::out_of_service` decides.
//!
//! A kind lists each [`Machine`] that is unreachable, is to leave, or has a row in its status. `observe` asks about them, `turn`
//! gets the right to take the next Node, `act` takes a step, and `rows` writes what the status says.

mod act;
mod observe;
mod rows;
mod turn;

use std::net::IpAddr;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Node;
use kube::{Client, Resource};
use seedbed_clients::workload::drain_rules::DrainLimit;
use seedbed_clients::workload::is_node_ready;
use seedbed_core::crd::{LeavingStage as Stage, OutOfService, TurnStatus, WaitFor};
use seedbed_core::out_of_service::turn::{Need, Queued, admitted};
use seedbed_core::out_of_service::{Next, Wish, next};
use serde::de::DeserializeOwned;

use self::observe::Seen;
pub use self::rows::needs_fence;
use self::turn::Turn;
use crate::context::Context;
use crate::error::Error;
use crate::machines::agents::AgentTrust;
use crate::memory::{Expiring, Watched};
use crate::node_steps::until_deadline;

/// A kind whose machines have Nodes.
pub trait Owner:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + std::fmt::Debug
    + DeserializeOwned
    + Sync
{
}

impl Owner for seedbed_core::crd::ControlPlane {}
impl Owner for seedbed_core::crd::NodePool {}

/// What is remembered of an object between reconciles.
#[derive(Default)]
pub struct Memory {
    watched: Watched,
    /// Set when the object was last seen not to have the turn.
    without_turn: Expiring<()>,
    /// Set since everything in `rollout.waitFor` has held.
    recovered: Expiring<()>,
    /// Set when machines without a Node were last asked whether they are back.
    polled: Expiring<()>,
}

/// A machine that is unreachable, is to leave, or has a row in the status.
pub struct Machine<'a> {
    pub name: &'a str,
    pub wish: Wish,
    /// As this reconcile has read it.
    pub node: Option<&'a Node>,
    /// `None` here and for the port: the one on record.
    pub address: Option<IpAddr>,
    pub agent_port: Option<u16>,
    /// `None`: it is a worker.
    pub server: Option<Server<'a>>,
    pub drain_limit: DrainLimit,
    pub max_unavailable: usize,
    /// The deleted pool that it belonged to.
    pub pool: Option<&'a str>,
    /// Why its drain may not begin yet.
    pub hold: Option<String>,
    /// Why it is left alone for now: nobody was seen to take it out, so that declares nothing.
    pub rest: Option<String>,
}

/// What only a machine of a control plane has.
#[derive(Default)]
pub struct Server<'a> {
    /// Name of its etcd member, by the ledger.
    pub member: Option<String>,
    /// That member is removed once the machine is drained.
    pub is_awaited: bool,
    /// The data directory of stacked etcd.
    pub etcd_data: Option<&'a str>,
}

/// The rest of an object's machines.
#[derive(Clone, Copy, Default)]
pub struct Others {
    /// What their rollout needs of the turn.
    pub need: Need,
    /// How many of them count against `maxUnavailable`.
    pub unavailable: usize,
}

/// What a reconcile has found and done.
#[derive(Debug, Default)]
pub struct Outcome {
    pub rows: Vec<OutOfService>,
    pub turn: Option<TurnStatus>,
    /// Why the rollout may not take the Node that it wants.
    pub rollout_waits: Option<String>,
    /// The machines of which nothing is left in the cluster.
    pub gone: Vec<String>,
    /// When to look again.
    pub requeue: Option<Duration>,
}

/// Takes the machines of one object out of service during one reconcile.
pub struct Departures<'a, K> {
    pub object: &'a K,
    /// What the names of the machines' Secrets begin with.
    pub cluster: &'a str,
    pub stored: &'a [OutOfService],
    pub stored_turn: Option<&'a TurnStatus>,
    pub wait_for: &'a [WaitFor],
    /// Of the workload cluster.
    pub client: &'a Client,
    /// `None` without agents.
    pub trust: Option<&'a AgentTrust>,
    pub memory: &'a Memory,
    pub context: &'a Context,
}

impl<K: Owner> Departures<'_, K> {
    /// Takes the next step for each of the `machines`. The rows of others stay as they are.
    ///
    /// # Errors
    /// The seed cannot be read.
    pub async fn advance(
        &self,
        machines: &[Machine<'_>],
        others: Others,
    ) -> Result<Outcome, Error> {
        let seen = self.observe_all(machines).await?;
        let out = self.out_of_service(&seen);
        let mut taken: Vec<Option<&str>> = out.iter().map(|row| row.pool.as_deref()).collect();
        taken.extend(std::iter::repeat_n(None, others.unavailable));
        let queue: Vec<Queued<'_>> = seen.iter().filter_map(queued).collect();
        let due = admitted(&queue, &taken);
        // Machines that leave go before those of a rollout.
        let ahead = out.first().map(|row| row.name.as_str());
        let ahead = ahead.or(due.first().copied());
        let need = Need {
            wants_next: !due.is_empty() || (others.need.wants_next && ahead.is_none()),
            has_nodes_out: !out.is_empty() || others.need.has_nodes_out,
            ..others.need
        };
        let turn = Box::pin(self.turn(need)).await?;

        let steps = seen.iter().map(|seen| {
            let name = seen.machine.name;
            let wait = if !is_in_service(seen) {
                None
            } else if due.contains(&name) {
                turn.why()
            } else {
                let first = "other machines go first, and maxUnavailable allows no more at a time";
                Some(seen.machine.hold.as_deref().unwrap_or(first))
            };
            Box::pin(async move { (name, self.step(seen, wait).await) })
        });
        let stepped = until_deadline(steps.collect(), &self.context.clock).await;
        let gone = stepped.iter().filter(|(name, row)| {
            let has_node =
                |seen: &Seen<'_>| seen.machine.name == *name && seen.machine.node.is_some();
            row.as_ref().is_none_or(|row| row.stage.is_over()) && !seen.iter().any(has_node)
        });
        let gone = gone.map(|(name, _)| (*name).to_owned()).collect();
        let now = self.context.clock.steady();
        let rows = rows::merged(self.stored, stepped, now);
        let rollout_waits = ahead.map(|name| format!("{name} leaves first"));
        let rollout_waits = rollout_waits.or_else(|| turn.why().map(str::to_owned));
        let turn = match turn {
            Turn::Awaited(status) => Some(status),
            Turn::Granted | Turn::Unneeded | Turn::Unknown(_) => None,
        };
        Ok(Outcome {
            requeue: rows::requeue(self.stored, &rows, need.wants_next, now),
            rollout_waits: rollout_waits.filter(|_| others.need.wants_next),
            rows,
            turn,
            gone,
        })
    }

    /// The rows on record of the Nodes that Seedbed has taken out. A dead machine is nobody's turn.
    fn out_of_service(&self, seen: &[Seen<'_>]) -> Vec<&OutOfService> {
        let is_dead = |row: &OutOfService| {
            let is_silent = |seen: &Seen<'_>| seen.facts.node.is_none_or(|node| node.is_silent);
            let found = seen.iter().find(|seen| seen.machine.name == row.name);
            let has_no_node = found.is_some_and(|seen| seen.machine.node.is_none());
            has_no_node || (row.stage == Stage::Deleting && found.is_some_and(is_silent))
        };
        let rows = self.stored.iter();
        rows.filter(|row| row.stage.is_under_way() && !is_dead(row))
            .collect()
    }
}

/// Whether applications may depend on a machine. The drain of any other one cannot make things worse, so it needs no turn.
fn is_in_service(seen: &Seen<'_>) -> bool {
    seen.machine.node.is_some_and(is_node_ready)
}

/// The machine, if its drain only waits for the turn.
fn queued<'a>(seen: &Seen<'a>) -> Option<Queued<'a>> {
    let machine = seen.machine;
    let is_free = machine.hold.is_none() && machine.rest.is_none();
    (is_free && is_in_service(seen) && next(&seen.facts) == Next::Begin).then_some(Queued {
        name: machine.name,
        pool: machine.pool,
        max_unavailable: machine.max_unavailable,
    })
}
