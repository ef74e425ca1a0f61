//! The one driver for the machines of all three kinds. It probes them, compares what they have with what they should have, lets
//! a policy decide, and takes the steps.
//!
//! A kind describes its machines as a [`MachineGroup`], renders their files ([`Source`]), and picks a [`Policy`]: one at a time
//! under quorum, or `maxUnavailable`.
//!
//! - `probe`: the reports of agents, compared with the desired files; `served`: the certificates that machines serve
//! - `policy`: both policies behind one interface
//! - `steps`: every step of a machine, and how it is taken. A new one goes here.
//! - `agents`: calls to agents
//! - `status`, `rollout_status` and `events`: what people are told

pub mod agents;
mod events;
mod policy;
mod probe;
pub mod rollout_status;
pub mod served;
pub mod status;
mod steps;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Node;
use kube::{Client, Resource};
use seedbed_core::domain::NodeName;
use seedbed_core::machine::{LackingFile, MachineSpec};
use seedbed_core::rollout::group::MachineGroup;
use seedbed_core::rollout::{ANSWER_PERIOD, Attempt, Attempts, MachineAnswers, with_attempts};

use self::agents::AgentTrust;
pub use self::policy::{MaxUnavailable, Policy, Quorum};
use self::probe::Reports;
pub use self::probe::{Desired, Servers};
#[cfg(test)]
pub use self::probe::{shortened, with_locked_out};
use self::rollout_status::Standing;
use self::served::ServedMemory;
pub use self::steps::{Action, Step};
use super::context::Context;
use super::error::{Error, Stop};
use super::fair_limit::Permit;
use super::memory::{Expiring, Logged, Watched};

/// A machine that refuses a new agent for this long is not just pulling and trying its image.
const AGENT_TRIAL: Duration = Duration::from_secs(600);

/// What the driver remembers of an object's machines between reconciles.
#[derive(Default)]
pub struct MachineMemory {
    /// Since when the machines have been watched.
    watched: Watched,
    /// The operator's identity towards agents.
    trust: Expiring<AgentTrust>,
    reports: Expiring<Reports>,
    /// Set when all agents were asked.
    asked: Expiring<()>,
    /// The last attempts to send machines reloadable files.
    attempts: Expiring<Attempts>,
    /// The first machine that refuses a new agent, with the generation of the spec. Its age tells since when.
    refusing_agent: Expiring<(NodeName, Option<i64>)>,
    /// What the status has said when a machine last got a new agent.
    restarting_agent: Expiring<String>,
    served: ServedMemory,
    pub logged: Logged,
}

/// What only its kind can get for a machine.
pub trait Source: Sync {
    /// The desired state of a machine with the contents of its files, at least of the `lacking` ones. It is rendered for each
    /// change, because keys are not kept in memory. `None`: certificates are missing for the moment.
    fn render<'a>(
        &'a self,
        machine: &'a NodeName,
        lacking: &'a [LackingFile],
    ) -> BoxFuture<'a, Result<Option<MachineSpec>, Stop<String>>>;

    /// A client for the cluster that has the machines' Nodes, or why there is none.
    fn workload(&self) -> Result<Client, String> {
        Err("its machines have no Nodes".to_owned())
    }

    /// A machine's Node, if this reconcile has read it.
    fn node(&self, _machine: &NodeName) -> Option<&Node> {
        None
    }
}

/// Drives the machines of one object during one reconcile.
pub struct Driver<'a, K> {
    pub object: &'a K,
    /// `None` without agents.
    pub trust: Option<&'a AgentTrust>,
    pub memory: &'a MachineMemory,
    pub context: &'a Context,
}

/// What a reconcile has decided and done about machines.
pub struct Rolled<D> {
    pub decision: D,
    pub standing: Standing,
    /// The attempts to send reloadable files, with those of this reconcile.
    pub attempts: Attempts,
}

impl<K: Resource<DynamicType = ()> + Sync> Driver<'_, K> {
    /// Decides which machines change next, takes the steps that are on record, and sends reloadable files.
    ///
    /// # Errors
    /// The seed cannot be read or written.
    pub async fn roll_out<P: Policy>(
        &self,
        group: &MachineGroup<'_>,
        answers: &MachineAnswers,
        policy: &P,
        source: &dyn Source,
        permit: &mut Permit,
    ) -> Result<Rolled<P::Decision>, Error> {
        let clock = &self.context.clock;
        let upkeep: Vec<Action> = group.machines.iter().filter_map(Action::upkeep).collect();
        Box::pin(self.take(group, &upkeep, source, permit)).await?;
        let (mut decision, actions) = policy.decide();
        let mut held_drains = Vec::new();
        for (machine, done) in self.take(group, &actions, source, permit).await? {
            if done.as_ref().is_err_and(|left| left.is_held) {
                held_drains.push(machine.to_string());
            }
            let done = done.map_err(|left| left.why);
            P::note(&mut decision, machine.as_str(), done, clock.steady());
        }
        let time = clock.monotonic();
        let due = policy.to_reload(group, answers, (clock.now(), time));
        let reload = |machine: &NodeName| Action::new(machine.as_str(), Step::Reload);
        let reloads: Vec<Action> = due.iter().map(reload).collect();
        let sent = self.take(group, &reloads, source, permit).await?;
        let attempts = self.note_attempts(group, sent, time);
        let mut standing = policy.standing(&decision, &answers.agents, &attempts);
        standing.is_agent_refused = self.agent_refused_for(answers, &attempts, time) >= AGENT_TRIAL;
        standing.agent_update = self.agent_update(answers, &attempts, time);
        standing.held_drains = held_drains;
        Ok(Rolled {
            standing,
            decision,
            attempts,
        })
    }

    /// The old agent reports the new manifest before the kubelet stops it, so an update outlasts the last report that lacks it.
    fn agent_update(
        &self,
        answers: &MachineAnswers,
        attempts: &Attempts,
        now: Duration,
    ) -> Option<String> {
        let restarting = &self.memory.restarting_agent;
        let Some(message) = rollout_status::agent_update(&answers.agents) else {
            return restarting.get(now, ANSWER_PERIOD).map(Arc::unwrap_or_clone);
        };
        let has_just_got_it = |(machine, last): (&NodeName, &Attempt)| {
            last.at == now && last.refused.is_none() && reports_old_agent(answers, machine)
        };
        if attempts.iter().any(has_just_got_it) {
            restarting.put(Arc::new(message.clone()), now);
        }
        Some(message)
    }

    /// How long the same machine has refused the agent of this spec; zero if none does.
    fn agent_refused_for(
        &self,
        answers: &MachineAnswers,
        attempts: &Attempts,
        now: Duration,
    ) -> Duration {
        let known = &self.memory.refusing_agent;
        let mut refused = attempts.iter().filter(|(_, last)| last.refused.is_some());
        let refusing = refused.find(|(machine, _)| reports_old_agent(answers, machine));
        match refusing.map(|(machine, _)| (machine.clone(), self.object.meta().generation)) {
            None => known.forget(),
            Some(same) if known.get(now, Duration::MAX).as_deref() == Some(&same) => {}
            Some(other) => known.put(Arc::new(other), now),
        }
        known.age(now)
    }

    /// Remembers which machines were `sent` reloadable files, and returns all attempts.
    fn note_attempts(
        &self,
        group: &MachineGroup<'_>,
        sent: Vec<(&NodeName, steps::Done)>,
        now: Duration,
    ) -> Attempts {
        let sent = sent.into_iter().map(|(machine, done)| {
            let refused = done.err().map(|left| probe::short(group.role, &left.why));
            (machine.clone(), Attempt::new(now, refused))
        });
        let used = group.machines.iter().map(|machine| machine.name);
        let attempts = with_attempts(&self.memory.attempts(now), used, sent);
        self.memory.attempts.put(Arc::new(attempts.clone()), now);
        attempts
    }
}

fn reports_old_agent(answers: &MachineAnswers, machine: &NodeName) -> bool {
    matches!(answers.agents.get(machine), Some(Ok(account)) if status::lacks_agent(account))
}

impl MachineMemory {
    fn attempts(&self, now: Duration) -> Arc<Attempts> {
        let attempts = self.attempts.get(now, Duration::MAX);
        attempts.unwrap_or_default()
    }
}
