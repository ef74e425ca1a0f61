//! The listed workers of a pool, for the driver of machines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Node;
use kube::Client;
use seedbed_core::domain::HostPort;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::{BOOTSTRAP_KUBECONFIG, LackingFile, MachineSpec};
use seedbed_core::pki::{Ca, secret_names, state};
use seedbed_core::rollout::group::MachineGroup;

use super::memory::Context;
use super::nodes::reconcile_nodes;
use super::plan::rollout::{group, policy};
use super::plan::{Facts, Members, Published, Settled, departures, machine};
use super::progress::{Leaving, Live};
use super::rejoin::bootstrap_kubeconfig;
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;
use crate::following;
use crate::machines::agents::AgentTrust;
use crate::machines::served::KUBELET_PORT;
use crate::machines::{Driver, MaxUnavailable, Servers, Source};
use crate::out_of_service::Departures;

/// Probes the machines of a pool whose Secrets and tokens are in place, reconciles their Nodes, and changes the next ones.
pub async fn look_after(
    client: &Client,
    facts: &Facts<'_>,
    settled: &Settled,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Live, Error> {
    let (members, configs) = (Members::of(facts), &settled.configs);
    let trust = trust(facts, context).await?;
    let driver = Driver {
        object: &*facts.observed.object,
        trust: trust.as_ref(),
        memory: &context.memory.machines,
        context,
    };
    let said = facts
        .observed
        .object
        .status
        .as_ref()
        .and_then(|status| status.following.as_ref());
    let is_behind = said.is_some_and(|said| said.message.is_some());
    let changing =
        |name: &NodeName| is_behind || facts.changing().iter().any(|one| one.name == name.as_str());
    let listed = group(&Published::new(facts, &members, configs, None));
    let asked = Box::pin(driver.ask_agents(&listed, &configs.wanted, &changing));
    let answers = match trust {
        Some(_) => permit.while_waiting(asked).await,
        None => asked.await,
    };
    let accounts = trust.as_ref().map(|_| &answers.agents);
    let published = Published::new(facts, &members, configs, accounts);
    // The time that agents take does not count as the workload cluster's.
    let asking = context
        .workloads
        .asking(&facts.workload.uid, &context.clock);
    let nodes = reconcile_nodes(client, &published, context).await;
    asking.ended();
    drop(asking);
    let group = group(&published);
    let mut policy = policy(&published, &group, context.clock.steady(), answers.watched);
    let leaving = Box::pin(take_out(
        client,
        &published,
        &mut policy,
        trust.as_ref(),
        context,
    ));
    let leaving = permit.while_waiting(leaving).await?;
    let source = Workers {
        published: &published,
        client,
        context,
    };
    let rolled = Box::pin(driver.roll_out(&group, &answers, &policy, &source, permit)).await?;
    let servers = Servers::default();
    let hash = facts
        .observed
        .control_plane
        .as_ref()
        .and_then(following::hash);
    let joined = members.joined.keys().copied();
    let live = Live::of(&published, settled, nodes, leaving, rolled);
    Ok(Live {
        without_node: without_node(&group, &live, context).await,
        following: hash
            .zip(accounts)
            .map(|(hash, of)| following::status(hash, joined, of, &group.hosts.trials)),
        served: driver.served_certificates(&group, &servers).await,
        ..live
    })
}

/// Takes the next step for the workers that leave, and holds the `policy` unless it is the pool's turn.
async fn take_out(
    client: &Client,
    published: &Published<'_>,
    policy: &mut MaxUnavailable,
    trust: Option<&AgentTrust>,
    context: &Context<'_>,
) -> Result<Leaving, Error> {
    let Published { facts, members, .. } = *published;
    let object = &*facts.observed.object;
    // This clock ignores changes of the wall clock. To a later process, its times are as good as wall time.
    let now = context.clock.steady();
    let names = members.leaving.keys();
    let draining = names.map(|name| ((*name).to_owned(), facts.drains_from(members, name, now)));
    let draining = draining.collect();
    let control_plane = facts.observed.control_plane.as_ref();
    let driver = Departures {
        object,
        cluster: &facts.pool.cluster.name,
        stored: facts.out_of_service(),
        stored_turn: object
            .status
            .as_ref()
            .and_then(|status| status.turn.as_ref()),
        wait_for: control_plane.map_or(&[], |control_plane| {
            object.spec.wait_for(&control_plane.spec)
        }),
        client,
        trust,
        memory: &context.memory.departures,
        context,
    };
    let machines = departures::machines(facts, members, &draining, now);
    let others = departures::others(facts, members, policy.facts.as_ref());
    let outcome = driver.advance(&machines, others).await?;
    if let Some(rollout) = &mut policy.facts {
        rollout.awaited_turn.clone_from(&outcome.rollout_waits);
    }
    Ok(Leaving { draining, outcome })
}

/// Tells workers whose Node was deleted from those that have to be set up, by the kubelet at the address that the Node had.
async fn without_node(
    group: &MachineGroup<'_>,
    live: &Live,
    context: &Context<'_>,
) -> BTreeSet<String> {
    let (memory, now) = (&context.memory.addresses, context.clock.monotonic());
    let before = memory.get(now, Duration::MAX).unwrap_or_default();
    let lost = before
        .iter()
        .filter(|(name, _)| live.missing.contains_key(*name) && !live.released.contains_key(*name));
    let tries = lost.map(|(name, address)| async move {
        let kubelet = HostPort {
            host: address.to_string(),
            port: KUBELET_PORT,
        };
        context
            .dialer()
            .listens(&kubelet)
            .await
            .then(|| (name.clone(), *address))
    });
    let mut addresses: BTreeMap<_, _> = join_all(tries).await.into_iter().flatten().collect();
    let running = addresses.keys().cloned().collect();
    addresses.extend(
        group
            .machines
            .iter()
            .filter_map(|worker| Some((worker.name.to_string(), worker.address?))),
    );
    memory.put(Arc::new(addresses), now);
    running
}

/// `None` if the pool has no agents.
async fn trust(facts: &Facts<'_>, context: &Context<'_>) -> Result<Option<AgentTrust>, Error> {
    let cluster = &facts.pool.cluster;
    let Some((ca, _)) = facts
        .observed
        .agents_ca
        .as_ref()
        .zip(cluster.agent.as_ref())
    else {
        return Ok(None);
    };
    let secret = secret_names::ca(&cluster.name, Ca::Agent);
    let ca = state::ca(&secret, ca).map_err(|error| Error::Bug(error.to_string()))?;
    let trust = AgentTrust::new(&ca, &context.memory.machines, context);
    trust.await.map(Some)
}

/// The workers of a pool, with the Secrets and Nodes that this reconcile has read.
struct Workers<'a> {
    published: &'a Published<'a>,
    client: &'a Client,
    context: &'a Context<'a>,
}

impl Workers<'_> {
    async fn desired(
        &self,
        name: &NodeName,
        lacking: &[LackingFile],
    ) -> Result<MachineSpec, String> {
        let (facts, context) = (self.published.facts, self.context);
        let node = self.node(name).ok_or("it has no Node any more")?;
        let render = || machine(facts, name);
        let desired = context.load.compute(&*facts.observed.object, render).await;
        let mut desired = desired.ok_or("its machine config cannot be rendered")?;
        if lacking.iter().any(|file| file.path == BOOTSTRAP_KUBECONFIG) {
            let file = bootstrap_kubeconfig(facts, name, node, context).await?;
            desired.files.push(file);
        }
        Ok(desired)
    }
}

impl Source for Workers<'_> {
    fn render<'a>(
        &'a self,
        machine: &'a NodeName,
        lacking: &'a [LackingFile],
    ) -> BoxFuture<'a, Result<Option<MachineSpec>, Stop<String>>> {
        Box::pin(async {
            self.desired(machine, lacking)
                .await
                .map(Some)
                .map_err(Stop::At)
        })
    }

    fn workload(&self) -> Result<Client, String> {
        Ok(self.client.clone())
    }

    fn node(&self, machine: &NodeName) -> Option<&Node> {
        self.published.members.joined.get(machine.as_str()).copied()
    }
}
