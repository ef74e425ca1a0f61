//! What is special about the workers of a pool, for their rollout. Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use seedbed_clients::own_image;
use seedbed_clients::workload::{is_cordoned_by_us, is_node_ready};
use seedbed_core::crd::RolloutStrategy;
use seedbed_core::domain::{Cidr, NodeName, is_of_a_machine};
use seedbed_core::machine::{Accounts, KnownRevisions};
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, NodeState, Role};
use seedbed_core::rollout::{Closed, approved, wave, workers};

use super::answers::claimed_addresses;
use super::{Facts, Members, WorkerConfigs, joined_for, revision_of};
use crate::machines::MaxUnavailable;

/// A pool whose machine configs are published, and its workers.
pub struct Published<'a> {
    pub facts: &'a Facts<'a>,
    pub members: &'a Members<'a>,
    pub configs: &'a WorkerConfigs,
    /// What agents have reported; `None` without agents, or before they are asked.
    pub accounts: Option<&'a Accounts>,
}

impl<'a> Published<'a> {
    pub fn new(
        facts: &'a Facts<'a>,
        members: &'a Members<'a>,
        configs: &'a WorkerConfigs,
        accounts: Option<&'a Accounts>,
    ) -> Self {
        Self {
            facts,
            members,
            configs,
            accounts,
        }
    }

    /// A worker as its Node and its agent show it.
    pub fn machine<'n>(&self, name: &'n NodeName, node: Option<&'n Node>) -> GroupMachine<'n>
    where
        'a: 'n,
    {
        let (configs, key) = (self.configs, name.as_str());
        let published = configs.revision(key);
        let held_back = configs.held_back.get(key).map(String::as_str);
        GroupMachine {
            address: node.and_then(|node| address(&self.facts.pool.cluster, node)),
            revisions: KnownRevisions {
                published,
                // A Node without a revision has just joined, and is about to be labelled.
                joined: node.and_then(revision_of).or(held_back).or(published),
                before: None,
            },
            desired: configs.wanted.get(name),
            report: self.accounts.and_then(|accounts| accounts.get(name)),
            node: node.map(|node| self.node_state(node, published)),
            release_requested: self.members.released.contains_key(key),
            ..GroupMachine::new(name, Role::Worker)
        }
    }

    fn node_state<'n>(&self, node: &'n Node, published: Option<&str>) -> NodeState<'n> {
        let version = self.facts.pool.cluster.version.to_string();
        let info = node.status.as_ref().and_then(|of| of.node_info.as_ref());
        NodeState {
            uid: node.metadata.uid.as_deref(),
            kubelet: info.map(|info| info.kubelet_version.as_str()),
            // On workers, that is in a file.
            boot_revision: None,
            is_ready: is_node_ready(node),
            is_cordoned: is_cordoned_by_us(node),
            is_imaged: revision_of(node).is_none_or(|joined| published == Some(joined))
                && joined_for(node, &version) == Some(&*version),
            registered: node.metadata.creation_timestamp.as_ref().map(|at| at.0),
        }
    }
}

/// The address of a machine, as its Node claims.
pub fn address(cluster: &seedbed_core::domain::ControlPlane, node: &Node) -> Option<IpAddr> {
    // The agent listens on the primary IP family of the cluster.
    let ranges = &cluster.service_cidrs;
    claimed_address(node, ranges.first().is_some_and(Cidr::is_ipv6))
}

/// The same in a given family.
pub fn claimed_address(node: &Node, is_ipv6: bool) -> Option<IpAddr> {
    let is_its = |address: &IpAddr| address.is_ipv6() == is_ipv6 && is_of_a_machine(*address);
    claimed_addresses(node).find(is_its)
}

/// The listed workers.
pub fn group<'a>(published: &Published<'a>) -> MachineGroup<'a> {
    let (pool, status) = (
        published.facts.pool,
        &published.facts.observed.object.status,
    );
    let rows = status.iter().flat_map(|status| &status.machines);
    let rows: BTreeMap<&str, _> = rows.map(|row| (row.name.as_str(), row)).collect();
    let machines = pool.listed().map(|name| {
        let node = published.members.joined.get(name.as_str()).copied();
        let row = rows.get(name.as_str());
        GroupMachine {
            // Its agent has answered since it has joined.
            has_agent: pool.cluster.agent.is_some() && row.is_some_and(|row| row.agent.is_some()),
            recorded_certificates: row.map_or(&[], |row| &row.served_certificates),
            ..published.machine(name, node)
        }
    });
    let spec = &published.facts.observed.object.spec;
    let mut group = MachineGroup::node_pool(pool, machines.collect());
    let control_plane = published.facts.observed.control_plane.iter();
    group.hosts.trials = control_plane
        .flat_map(|it| Endpoints::of(it).trials(true))
        .collect();
    group
        .on_drain_timeout(spec.on_drain_timeout())
        .with_hosts(spec.machine_config.as_ref(), spec.reboot())
}

/// The policy for the workers. `steady` is the time by a clock that never jumps, and `watched` how long this operator has
/// watched the pool.
pub fn policy(
    published: &Published<'_>,
    group: &MachineGroup<'_>,
    steady: Timestamp,
    watched: Duration,
) -> MaxUnavailable {
    let (facts, pool) = (published.facts, published.facts.pool);
    let object = &*facts.observed.object;
    let recorded = object.status.as_ref().and_then(|of| of.rollout.as_ref());
    let is_rolling =
        pool.rollout.strategy != RolloutStrategy::OnBoot || !facts.changing().is_empty();
    MaxUnavailable {
        facts: is_rolling.then(|| workers::Facts {
            approved: approved(object),
            source: published.configs.source(),
            recorded: recorded.cloned().unwrap_or_default(),
            closed: closed(facts),
            now: steady,
            watched,
            ..group.worker_facts(pool, facts.now)
        }),
        spec_has_changed: is_rolling && facts.observed.spec_has_changed(pool),
    }
}

/// Set if no worker may begin because of a wave or a maintenance window. `None`: one may, or Seedbed changes no workers.
pub fn closed(facts: &Facts<'_>) -> Option<Closed> {
    let rollout = &facts.pool.rollout;
    match rollout.strategy {
        RolloutStrategy::OnBoot => None,
        RolloutStrategy::InPlace | RolloutStrategy::Reprovision => {
            let (observed, image) = (facts.observed, own_image::get());
            let of_wave = observed.control_plane.as_ref().and_then(|control_plane| {
                wave::closed(control_plane, Some(&observed.object), image.as_deref())
            });
            of_wave.or_else(|| Closed::at(&rollout.windows, facts.now))
        }
    }
}

#[cfg(test)]
pub mod tests;
