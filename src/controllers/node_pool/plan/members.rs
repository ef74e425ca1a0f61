//! Which Nodes belong to the pool, which machines have yet to join, and which Nodes leave.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, Secret};
use seedbed_clients::workload::is_control_plane_node;
use seedbed_core::domain::{NodeName, NodePool, Problem, ProblemReason, Workers, show};
use seedbed_core::objects::release;
use seedbed_core::tokens::SHARED;

use super::{Facts, pool_of};
use crate::node_pool::secrets::machine_of;

/// The pool's machines, by name.
#[derive(Default)]
pub struct Members<'a> {
    /// Nodes that belong to the pool and stay.
    pub joined: BTreeMap<&'a str, &'a Node>,
    /// Nodes that are drained and deleted.
    pub leaving: BTreeMap<&'a str, &'a Node>,
    /// Listed machines whose release is requested, with their machine configs.
    pub released: BTreeMap<&'a str, &'a Secret>,
    /// Listed machines whose Node belongs to another pool, with its name. They join once that Node is deleted.
    pub elsewhere: BTreeMap<&'a str, &'a str>,
    /// Slots that need a token.
    pub needed: BTreeSet<String>,
    /// Listed names that the pool cannot have.
    pub problems: Vec<Problem>,
}

impl<'a> Members<'a> {
    /// Sorts the Nodes that were read.
    pub fn of(facts: &Facts<'a>) -> Self {
        let mut members = Self::default();
        let own = |node: &Node| pool_of(node) == Some(facts.pool.name.as_str());
        let wanted: BTreeSet<&str> = facts.pool.listed().map(NodeName::as_str).collect();
        let released = wanted.iter().copied();
        let released = released.filter_map(|name| Some((name, requested_release(facts, name)?)));
        members.released = released.collect();
        // A Node that has joined and is not labelled yet is known by its Secret, or was admitted.
        let secrets = facts.observed.secrets.values();
        let known: BTreeSet<&str> = secrets
            .filter_map(|secret| machine_of(&facts.pool.cluster.name, secret))
            .collect();
        let admitted = facts.stored.0.get(SHARED).map(|slot| &slot.admitted);
        let open = matches!(facts.pool.workers, Workers::Open { .. });
        for (name, node) in &facts.workload.nodes {
            let name = name.as_str();
            // Its Node may have the label of this pool from before.
            if facts.taken.contains_key(name) {
                continue;
            }
            let let_in = admitted.is_some_and(|admitted| admitted.contains_key(name));
            let other = pool_of(node).filter(|_| !own(node));
            // Nodes of others matter only if this pool lists their names.
            if is_control_plane_node(node) {
                if wanted.contains(name) {
                    members.problems.push(control_plane_node(name));
                }
            } else if let Some(other) = other {
                if wanted.contains(name) {
                    members.elsewhere.insert(name, other);
                }
            } else if members.released.contains_key(name) {
                members.leaving.insert(name, node);
            } else if wanted.contains(name) || (open && (own(node) || let_in)) {
                members.joined.insert(name, node);
            } else if own(node) || known.contains(name) || let_in {
                members.leaving.insert(name, node);
            }
        }
        members.problems.extend(facts.claimed.values().cloned());
        let missing = |name: &&str| {
            !members.joined.contains_key(*name)
                && !members.released.contains_key(*name)
                && !facts.claimed.contains_key(*name)
        };
        members.needed = if open && facts.claimed.contains_key(SHARED) {
            BTreeSet::new()
        } else if open {
            BTreeSet::from([SHARED.to_owned()])
        } else {
            wanted
                .into_iter()
                .filter(missing)
                .map(str::to_owned)
                .collect()
        };
        members
    }

    /// Slots with user data.
    pub fn slots<'b>(&'b self, pool: &'b NodePool) -> impl Iterator<Item = &'b str> {
        let names: Vec<&str> = match &pool.workers {
            Workers::Open { .. } if self.needed.contains(SHARED) => vec![SHARED],
            Workers::Open { .. } => Vec::new(),
            Workers::Listed(_) => {
                let names = pool.listed().map(NodeName::as_str);
                names
                    .filter(|name| self.needed.contains(*name) || self.joined.contains_key(name))
                    .collect()
            }
        };
        names.into_iter()
    }
}

/// The machine config of a machine whose release is requested.
fn requested_release<'a>(facts: &Facts<'a>, machine: &str) -> Option<&'a Secret> {
    let name = facts.maker().config_name(machine);
    let config = facts.observed.secrets.get(&name)?;
    release::is_requested(config).then_some(config)
}

fn control_plane_node(name: &str) -> Problem {
    Problem {
        path: format!("spec.machines[{name}].name"),
        reason: ProblemReason::InvalidSpec,
        message: format!(
            "Node {} is a control-plane node; a worker needs a name of its own",
            show(name)
        ),
    }
}

#[cfg(test)]
mod tests;
