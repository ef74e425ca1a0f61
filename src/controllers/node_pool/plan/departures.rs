//! Which workers of a pool are wanted out of service, and why. Pure.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use seedbed_clients::workload::drain_rules::DrainLimit;
use seedbed_clients::workload::is_node_ready;
use seedbed_clients::workload::node_view::is_node_silent;
use seedbed_core::crd::RolloutStrategy;
use seedbed_core::domain::rfc3339;
use seedbed_core::out_of_service::Wish;
use seedbed_core::rollout::workers;

use super::rollout::address;
use super::{Facts, Members};
use crate::out_of_service::{Machine, Others};

/// The workers that are unreachable, leave, or have a row in the status. `draining` has when each that leaves may begin.
pub fn machines<'a>(
    facts: &Facts<'a>,
    members: &Members<'a>,
    draining: &BTreeMap<String, Timestamp>,
    now: Timestamp,
) -> Vec<Machine<'a>> {
    let silent = members
        .joined
        .iter()
        .filter(|(_, node)| is_node_silent(node));
    let mut names: BTreeSet<&str> = silent.map(|(name, _)| *name).collect();
    names.extend(members.leaving.keys());
    names.extend(facts.out_of_service().iter().map(|row| row.name.as_str()));
    // A Node that could not be read would look deleted.
    names.retain(|name| !facts.workload.unread.contains(*name));
    let pool = facts.pool;
    let machines = names.into_iter().map(|name| {
        let node = members
            .joined
            .get(name)
            .or(members.leaving.get(name))
            .copied();
        let until = draining.get(name).filter(|until| **until > now);
        Machine {
            name,
            wish: wish(facts, members, name),
            node,
            address: node.and_then(|node| address(&pool.cluster, node)),
            agent_port: pool.cluster.agent.as_ref().map(|agent| agent.port),
            server: None,
            drain_limit: DrainLimit {
                timeout: pool.drain_timeout,
                then: facts.observed.object.spec.on_drain_timeout(),
            },
            max_unavailable: pool.max_unavailable,
            pool: None,
            hold: None,
            rest: until.map(|until| rests(*until)),
        }
    });
    machines.collect()
}

fn wish(facts: &Facts<'_>, members: &Members<'_>, name: &str) -> Wish {
    let pool = facts.pool;
    let mut listed = facts.observed.object.spec.machines.iter().flatten();
    if members.released.contains_key(name) {
        if pool.rollout.strategy == RolloutStrategy::Reprovision {
            Wish::Leave
        } else {
            Wish::Remove
        }
    } else if members.joined.contains_key(name) || pool.listed().any(|used| used.as_str() == name) {
        Wish::Stay
    } else if listed.any(|worker| worker.name == name) {
        Wish::Leave
    } else {
        Wish::Remove
    }
}

/// What the status says about a Node that is not drained before this time.
fn rests(until: Timestamp) -> String {
    let until = rfc3339(until);
    format!("not before {until}, because nobody was seen to take it out; list it to keep it")
}

/// The workers that stay. `rollout` has the facts of their rollout, if there is one.
pub fn others(
    facts: &Facts<'_>,
    members: &Members<'_>,
    rollout: Option<&workers::Facts>,
) -> Others {
    let is_changing = |name: &str| facts.changing().iter().any(|entry| entry.name == name);
    let joined = members.joined.iter();
    Others {
        need: rollout.map(workers::need).unwrap_or_default(),
        unavailable: joined
            .filter(|(name, node)| is_changing(name) || !is_node_ready(node))
            .count(),
    }
}
