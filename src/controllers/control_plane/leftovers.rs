//! Cleans up what deleted NodePools have left in the workload cluster: revokes their tokens, and finds their Nodes for
//! `departures`. NodePools have no finalizer, so labels in the workload cluster tell what is left.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt};
use kube::{Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload;
use seedbed_clients::workload::Labelled;
use seedbed_core::crd::ControlPlane;
use seedbed_core::objects::names;

use super::memory::Context;
use super::plan::leftovers::{Standing, Step, Strays, rests, settings, step};
use crate::error::Error;
use crate::node_steps::until_deadline;

/// How long to wait before looking again once nothing was left, unless another pool is deleted.
const PERIOD: Duration = Duration::from_secs(300);
/// Concurrent calls.
const CALLS_AT_ONCE: usize = 8;
/// Nodes that one reconcile looks at. The others follow once these are gone.
const NODES_AT_ONCE: usize = 64;

/// What is still left.
#[derive(Debug, Default)]
pub struct Left {
    pub strays: Strays,
    /// What the Nodes wait for that are not among these yet.
    pub resting: Vec<String>,
    /// What went wrong, for people.
    pub problems: Vec<String>,
}

/// Revokes the tokens of deleted pools, and finds their Nodes.
pub async fn take_back(
    object: &ControlPlane,
    client: &Client,
    context: &Context<'_>,
) -> Result<Left, Error> {
    let uid = object.uid().unwrap_or_default();
    let now = context.clock.monotonic();
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    let gone = context.known_pools.count(&namespace);
    let swept = context.memory.swept.unless_due(now, PERIOD, object);
    let mut left = Left::default();
    if swept.is_some_and(|swept| *swept == gone) {
        left.strays.are_known = true;
        return Ok(left);
    }
    // List tokens and Nodes before the pools: a pool exists before anything is made for it.
    let (tokens, nodes) = match labelled(client, &uid).await {
        Ok(found) => found,
        Err(error) => {
            let text = format!("looking for what deleted NodePools have left: {error}");
            left.problems.push(text);
            return Ok(left);
        }
    };
    if !nodes.are_all {
        let label = names::NODE_LABEL_CONTROL_PLANE;
        left.problems.push(workload::unread_nodes(label, &uid));
    }
    let (tokens, nodes) = (tokens.found, nodes.found);
    left.strays.are_known = left.problems.is_empty();
    let mut known = Standing::default();
    for pool in context.known_pools.existing(&namespace) {
        known.add(pool, &name);
    }
    // A list of a thousand pools takes more than a hundred requests, and there may be as many control planes.
    if !known.has_all(&tokens, &nodes) {
        // If the ControlPlane is being deleted, its pools may be as well, but its machines have to keep running.
        if context.still_wanted(object).await?.is_none() {
            return Ok(Left::default());
        }
        let standing = standing(object, context).await?;
        let sweep = Sweep {
            object,
            uid: &uid,
            client,
            standing: &standing,
            context,
        };
        sweep.revoke(standing.stray_tokens(tokens), &mut left).await;
        sweep.sort(standing.stray_nodes(nodes), &mut left).await;
    }
    if left.strays.names().next().is_none() && left.resting.is_empty() && left.problems.is_empty() {
        context.memory.swept.put(Arc::new(gone), now);
    }
    Ok(left)
}

/// Tokens with the UID of their pool, and Nodes with the name of theirs.
async fn labelled(client: &Client, uid: &str) -> Result<(Labelled, Labelled), CallError> {
    let tokens = format!("{}={uid}", names::TOKEN_LABEL_CONTROL_PLANE);
    let nodes = format!("{}={uid}", names::NODE_LABEL_CONTROL_PLANE);
    futures::try_join!(
        workload::labelled_tokens(client, &tokens, names::TOKEN_LABEL_POOL),
        workload::labelled_nodes(client, &nodes, names::NODE_LABEL_POOL),
    )
}

/// The existing pools, read live: one that the watch has not seen yet must not lose anything.
async fn standing(object: &ControlPlane, context: &Context<'_>) -> Result<Standing, Error> {
    let name = object.name_any();
    let mut standing = Standing {
        deleted: context
            .known_pools
            .seen_deleted(&object.namespace().unwrap_or_default()),
        ..Standing::default()
    };
    let pools = context.node_pools(object, |pool| {
        if pool.meta().deletion_timestamp.is_none() {
            standing.add(pool.into(), &name);
        }
    });
    pools.await?;
    Ok(standing)
}

struct Sweep<'a> {
    object: &'a ControlPlane,
    uid: &'a str,
    client: &'a Client,
    standing: &'a Standing,
    context: &'a Context<'a>,
}

impl Sweep<'_> {
    async fn revoke(&self, ids: Vec<String>, left: &mut Left) {
        let calls = ids.into_iter().map(|id| async move {
            let revoked = workload::revoke_token(self.client, &id).await;
            revoked
                .err()
                .map(|error| format!("bootstrap token {id}: {error}"))
        });
        let calls: Vec<_> = calls.collect();
        let failed = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
        let failed: Vec<_> = failed.filter_map(std::future::ready).collect().await;
        left.problems.extend(failed);
    }

    /// Finds out which Nodes are due, and which still rest.
    async fn sort(&self, mut nodes: Vec<String>, left: &mut Left) {
        let rows = || {
            self.object
                .status
                .iter()
                .flat_map(|status| &status.out_of_service)
        };
        nodes.sort_by_cached_key(|name| (rows().all(|row| row.name != *name), name.clone()));
        let further = nodes.split_off(nodes.len().min(NODES_AT_ONCE)).len();
        let steps = nodes
            .iter()
            .map(|name| async move { (name, self.step(name).await) });
        let mut done = until_deadline(steps.collect(), &self.context.clock).await;
        left.strays.are_known &= done.len() == nodes.len();
        done.sort_by_key(|(name, _)| *name);
        for (name, step) in done {
            match step {
                Ok(None | Some((Step::Leave, _))) => {}
                Ok(Some((Step::TakeOut, _))) => drop(left.strays.due.insert(name.clone())),
                Ok(Some((Step::Note(until) | Step::Rest(until), pool))) => {
                    if self.standing.deleted.contains(&pool) {
                        left.resting.push(format!(
                            "Node {name} of a deleted NodePool {}",
                            rests(until)
                        ));
                    } else {
                        left.strays.unseen.insert(name.clone(), until);
                    }
                }
                Err(error) => {
                    left.strays.are_known = false;
                    left.problems
                        .push(format!("Node {name} of a deleted NodePool: {error}"));
                }
            }
        }
        if further > 0 {
            left.resting.push(format!(
                "{further} further Nodes of deleted NodePools follow"
            ));
        }
    }

    /// The step of a Node, and its pool. Notes on the Node when its rest ends. `None`: it is gone.
    async fn step(&self, name: &str) -> Result<Option<(Step, String)>, CallError> {
        let Some(node) = workload::node(self.client, name).await? else {
            return Ok(None);
        };
        let step = step(&node, self.uid, self.standing, self.context.clock.steady());
        if let Step::Note(from) = step {
            let label = from.as_second().to_string();
            workload::note(self.client, &node, names::NODE_LABEL_DRAIN_FROM, &label).await?;
        }
        let pool = settings(&node).pool.unwrap_or_default();
        Ok(Some((step, pool.to_owned())))
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use serde_json::json;

    use super::*;
    use crate::context::tests::alone;
    use crate::control_plane::memory::Memory;
    use crate::known_pools::tests::pool;
    use crate::minimal;

    /// Otherwise a thousand control planes would list a thousand pools each, every five minutes and after each deletion.
    #[tokio::test]
    async fn pools_are_not_listed_if_the_watch_knows_those_of_all_nodes() {
        let client = served(|_, address| {
            let labels = json!({names::NODE_LABEL_POOL: "web"});
            let node = json!({"metadata": {"name": "w-1", "labels": labels}});
            let is_of_nodes = address.contains("/api/v1/nodes");
            let items = Vec::from_iter(is_of_nodes.then_some(node));
            (200, json!({"metadata": {}, "items": items}))
        });
        // The seed never answers.
        let shared = alone(&Clock::manual(Timestamp::UNIX_EPOCH));
        let memory = Memory::default();
        let context = Context::new(&shared, &memory);
        let metadata = json!({"name": "prod", "namespace": "clusters", "uid": "u"});
        let prod: ControlPlane = minimal::control_plane(json!({"metadata": metadata}));
        assert!(take_back(&prod, &client, &context).await.is_err());
        shared.known_pools.exists("clusters", pool("web"));
        let left = take_back(&prod, &client, &context).await.unwrap();
        assert!(left.problems.is_empty(), "{left:?}");
    }
}
