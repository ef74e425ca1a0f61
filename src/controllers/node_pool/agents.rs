//! Asks the agents of workers for reports, and sends them files.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;

use super::memory::Context;
use super::plan::reported::{kept, short};
use super::plan::rollout::agent;
use super::plan::{Facts, Members, Settled, WorkerReports, machine};
use super::rejoin::{bootstrap_kubeconfig, with_locked_out};
use crate::controllers::agents::AgentTrust;
use crate::controllers::error::Error;
use crate::controllers::fair_limit::Permit;
use crate::controllers::node_steps::until_deadline;
use crate::domain::NodeName;
use crate::machine::{Accounts, BOOTSTRAP_KUBECONFIG, Change, KubeletChange, LackingFile};
use crate::pki::{Ca, secret_names, state};
use crate::rollout::{ANSWER_PERIOD, Attempts, workers_to_reload};

/// How long the report of an agent is used.
pub const REPORTED_PERIOD: Duration = Duration::from_secs(3600);

/// The agents of a pool.
pub struct WorkerAgents<'a> {
    trust: AgentTrust,
    facts: &'a Facts<'a>,
    members: &'a Members<'a>,
    context: &'a Context<'a>,
}

impl<'a> WorkerAgents<'a> {
    /// `None` if the pool has no agents.
    pub async fn new(
        facts: &'a Facts<'a>,
        members: &'a Members<'a>,
        context: &'a Context<'a>,
    ) -> Result<Option<Self>, Error> {
        let wanted = facts.pool.cluster.agent.as_ref();
        let Some(ca) = facts
            .observed
            .agents_ca
            .as_ref()
            .filter(|_| wanted.is_some())
        else {
            return Ok(None);
        };
        let secret = secret_names::ca(&facts.pool.cluster.name, Ca::Agent);
        let ca = state::ca(&secret, ca).map_err(|error| Error::Bug(error.to_string()))?;
        let trust = AgentTrust::new(&ca, &context.memory.agents, context).await?;
        Ok(Some(Self {
            trust,
            facts,
            members,
            context,
        }))
    }

    /// Asks the agents of workers that are being changed each time, and all others once per [`ANSWER_PERIOD`].
    pub async fn ask(&self, settled: &Settled, permit: &mut Permit) -> Arc<WorkerReports> {
        let (memory, now) = (self.context.memory, self.context.clock.monotonic());
        let wanted = &settled.configs.wanted;
        let known = memory.reported.get(now, REPORTED_PERIOD);
        let known = known.filter(|known| Arc::ptr_eq(&known.wanted, wanted));
        let is_recent = known.is_some() && memory.asked.get(now, ANSWER_PERIOD).is_some();
        let is_due = |name: &NodeName| {
            let mut changing = self.facts.changing().iter();
            !is_recent || changing.any(|entry| entry.name == name.as_str())
        };
        let steps = self.members.joined.iter().filter_map(|(name, node)| {
            let (name, wanted) = wanted.get_key_value(&name.parse::<NodeName>().ok()?)?;
            is_due(name).then_some(async move {
                let account = match agent(self.facts, name, node) {
                    Ok(agent) => {
                        let namespace = &self.facts.pool.namespace;
                        let (trust, context) = (&self.trust, self.context);
                        let account =
                            trust.account(&agent, false, name, wanted, namespace, context);
                        account.await
                    }
                    Err(why) => Err(why),
                };
                (name.clone(), kept(with_locked_out(account, node)))
            })
        });
        let steps: Vec<_> = steps.collect();
        let mut answers = Vec::new();
        if !steps.is_empty() {
            let asked = until_deadline(steps, &self.context.clock);
            answers = permit.while_waiting(Box::pin(asked)).await;
        }
        let mut accounts = known.map_or_else(Accounts::new, |known| known.accounts.clone());
        accounts.retain(|name, _| self.members.joined.contains_key(name.as_str()));
        accounts.extend(answers);
        let reported = Arc::new(WorkerReports {
            wanted: Arc::clone(wanted),
            accounts,
        });
        memory.reported.put(Arc::clone(&reported), now);
        if !is_recent {
            memory.asked.put(Arc::new(()), now);
        }
        reported
    }

    /// Sends workers the reloadable files that they lack. Returns when each was last sent some, and what came of it.
    pub async fn bring(&self, accounts: &Accounts, permit: &mut Permit) -> Arc<Attempts> {
        let now = self.context.clock.monotonic();
        let memory = &self.context.memory.agents;
        let before = memory.attempts(now);
        let due = workers_to_reload(accounts, &before, now).into_iter();
        let steps = due.filter_map(|name| {
            let lacking = &accounts.get(name)?.as_ref().ok()?.lacking;
            Some(async move {
                let given = Box::pin(self.give(name, lacking, None)).await;
                (name, given.map_err(|why| short(&why)))
            })
        });
        let steps: Vec<_> = steps.collect();
        if steps.is_empty() {
            return before;
        }
        let given = until_deadline(steps, &self.context.clock);
        let given = permit.while_waiting(Box::pin(given)).await;
        memory.with_attempts(accounts.keys(), given, now)
    }

    /// Sends a worker the current contents of the `lacking` files. With `restart`, a name and the change of the kubelet, its
    /// agent then restarts the kubelet.
    ///
    /// # Errors
    /// Why it has not taken them, for people.
    pub async fn give(
        &self,
        name: &NodeName,
        lacking: &[LackingFile],
        restart: Option<(&str, &KubeletChange)>,
    ) -> Result<(), String> {
        let object = &*self.facts.observed.object;
        let node: Option<&&Node> = self.members.joined.get(name.as_str());
        let node = node.ok_or("it has no Node any more")?;
        let agent = agent(self.facts, name, node)?;
        let render = || machine(self.facts, name);
        let wanted = self.context.load.compute(object, render).await;
        let mut wanted = wanted.ok_or("its machine config cannot be rendered")?;
        let is_expired = |file: &LackingFile| file.path == BOOTSTRAP_KUBECONFIG;
        if lacking.iter().any(is_expired) {
            let file = bootstrap_kubeconfig(self.facts, name, node, self.context);
            wanted.files.push(Box::pin(file).await?);
        }
        let (restart, kubelet) = restart.unzip();
        let change = Change {
            restart: restart.map(str::to_owned),
            kubelet: kubelet.cloned(),
            ..Change::new(name.as_str(), lacking, &wanted)
        };
        let given = self.trust.give(&agent, &change, object, self.context);
        given.await
    }
}
