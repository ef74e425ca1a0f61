//! The Nodes that concern a pool, read in pages.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::{Node, NodeCondition, NodeSpec, NodeStatus, NodeSystemInfo};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt as _};
use seedbed_clients::kube_ext::call::{CallError, within};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::workload::client::CALL_DEADLINE;
use seedbed_clients::workload::is_leaving;
use seedbed_clients::workload::pages::{Lightest, is_too_large, listed, pages};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::NodePool;
use seedbed_core::objects::names;
use seedbed_core::tokens::request::Request;
use seedbed_core::tokens::{PoolTokens, serving};

use super::observe::Observed;
use super::plan::answers::claimed_addresses;
use super::plan::pool_of;
use super::secrets::machine_of;
use crate::context::Context;
use crate::node_pool::workload_view::{WorkloadView, asked_names};

/// Nodes that are read concurrently.
const CALLS_AT_ONCE: usize = 8;

/// Whether any Node has the pool's label. If the status says that some have joined, this is not checked.
async fn has_nodes(
    client: &Client,
    workload: &WorkloadView,
    pool: &NodePool,
    observed: &Observed,
    context: &Context,
) -> Result<bool, CallError> {
    let status = observed.object.status.as_ref();
    if status.and_then(|status| status.joined_replicas) > Some(0) {
        return Ok(true);
    }
    let now = context.clock.monotonic();
    if let Some(populated) = context
        .workloads
        .is_populated(&workload.uid, &pool.name, now)
    {
        return Ok(populated);
    }
    let api: Api<PartialObjectMeta<Node>> = Api::all(client.clone());
    let of_pools = ListParams::default().labels(names::NODE_LABEL_POOL);
    let pool_of = |node: PartialObjectMeta<Node>| {
        let labels = node.labels();
        labels.get(names::NODE_LABEL_POOL).cloned()
    };
    let most = Bound::Nodes.limit();
    let (pools, are_all) = pages(&api, &of_pools, most, Bound::KeptBytes, pool_of).await?;
    if !are_all {
        // The pool of a Node that is too large to be read may be this one.
        return Ok(true);
    }
    let pools: BTreeSet<String> = pools.into_iter().collect();
    let populated = pools.contains(&pool.name);
    context.workloads.keep_populated(&workload.uid, pools, now);
    Ok(populated)
}

/// The Nodes that concern a pool.
pub struct Nodes {
    pub by_name: BTreeMap<String, Node>,
    /// Names of Nodes that exist, but are too large to be read.
    pub unread: BTreeSet<String>,
    /// Whether all Nodes with the pool's label were read.
    pub are_all: bool,
}

/// Reads the Nodes with the pool's label, and by name those that may not have it yet.
pub async fn nodes(
    client: &Client,
    workload: &WorkloadView,
    pool: &NodePool,
    observed: &Observed,
    stored: &PoolTokens,
    context: &Context,
) -> Result<Nodes, CallError> {
    let api: Api<Node> = Api::all(client.clone());
    let (mut labelled, mut unread, mut are_all) = (Vec::new(), BTreeSet::new(), true);
    if has_nodes(client, workload, pool, observed, context).await? {
        let ours = format!("{}={}", names::NODE_LABEL_POOL, pool.name);
        let ours = ListParams::default().labels(&ours);
        let most = Bound::Nodes.limit();
        let slim = |node: Node| Some(slim(node));
        (labelled, are_all) = pages(&api, &ours, most, Bound::ListBytes, slim).await?;
        if !are_all {
            // Those that were left out have places in the pool, too. Of them, only the names are kept.
            let api: Api<PartialObjectMeta<Node>> = Api::all(client.clone());
            let name = |node: PartialObjectMeta<Node>| Some(node.name_any());
            unread.extend(pages(&api, &ours, most, Bound::KeptBytes, name).await?.0);
        }
    }
    let mut known: BTreeSet<String> = labelled.iter().map(|node| node.name_any()).collect();
    unread.retain(|name| !known.contains(name));
    known.extend(unread.iter().cloned());
    let calls: Vec<_> = unlabelled(workload, pool, observed, stored, &known)
        .into_iter()
        .map(|name| {
            let api = api.clone();
            async move {
                let found = within(CALL_DEADLINE, get_opt(&api, &name)).await;
                (name, found)
            }
        })
        .collect();
    let mut answers = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    let mut kept = Lightest::up_to(Bound::ListBytes);
    for node in labelled {
        // It fits, because it has been weighed before.
        kept.add(node);
    }
    while let Some((name, answer)) = answers.next().await {
        let found = match answer {
            // Its kubelet may have made it so large, and must not hold up the others.
            Err(error) if is_too_large(&error) => {
                unread.insert(name);
                continue;
            }
            answer => answer?,
        };
        if let Some(largest) = found.and_then(|node| kept.add(slim(node))) {
            are_all &= pool_of(&largest) != Some(pool.name.as_str());
            unread.insert(largest.name_any());
        }
    }
    let nodes = kept.into_vec().into_iter();
    Ok(Nodes {
        by_name: nodes.map(|node| (node.name_any(), node)).collect(),
        unread,
        are_all,
    })
}

/// Names of the Nodes that may not have the pool's label yet, without those that are `known` to have it.
fn unlabelled(
    workload: &WorkloadView,
    pool: &NodePool,
    observed: &Observed,
    stored: &PoolTokens,
    known: &BTreeSet<String>,
) -> Vec<String> {
    let mut others = asked_names(&workload.requests, stored);
    others.extend(pool.listed().map(ToString::to_string));
    let mut own = others.clone();
    own.retain(|name| pool.worker(name).is_some());
    let secrets = observed.secrets.values();
    let machines = secrets.filter_map(|secret| machine_of(&pool.cluster.name, secret));
    others.extend(machines.map(str::to_owned));
    let admitted = stored.0.values().flat_map(|slot| slot.admitted.keys());
    others.extend(admitted.cloned());
    others.retain(|name| !known.contains(name));
    // Others choose the names in requests, so those of the pool itself come first.
    bounded(others, &own)
}

/// The addresses that each Node of the cluster claims; `None` if no kubelet requests a serving certificate, or if there are too
/// many Nodes.
pub async fn addresses(
    client: &Client,
    workload: &WorkloadView,
    pool: &NodePool,
) -> Result<Option<BTreeMap<String, Vec<IpAddr>>>, CallError> {
    let asks = |request: &Request| serving::asking_node(request).is_some();
    if !pool.server_tls_bootstrap || !workload.requests.iter().any(asks) {
        return Ok(None);
    }
    let api: Api<Node> = Api::all(client.clone());
    let (every, most) = (ListParams::default(), Bound::Nodes.limit());
    let claims = |node: Node| {
        let addresses: Vec<IpAddr> = claimed_addresses(&node).collect();
        Some((node.name_any(), addresses))
    };
    let nodes = listed(&api, &every, most, Bound::KeptBytes, claims).await?;
    // A kubelet can make its Node too large to be read. That frees the addresses that it claims, and holds up nobody.
    Ok(nodes.has_ended.then(|| nodes.kept.into_iter().collect()))
}

/// The names that are read: all of the pool itself, and up to [`Bound::NodesByName`] others.
fn bounded(names: BTreeSet<String>, own: &BTreeSet<String>) -> Vec<String> {
    let mut names: Vec<String> = names.into_iter().collect();
    names.sort_by_key(|name| !own.contains(name));
    names.truncate(own.len() + Bound::NodesByName.limit());
    names
}

/// How many Nodes are read by name if this many are asked for, for the table of bounds.
#[cfg(test)]
pub fn asked_by_name(names: usize) -> usize {
    let names = (0..names).map(|n| format!("n-{n}")).collect();
    bounded(names, &BTreeSet::new()).len()
}

/// A Node with only what a pool needs: the rest may be large.
fn slim(node: Node) -> Node {
    // Without its value, which the kubelet may make large.
    let leaving = (names::ANNOTATION_DRAIN_STARTED.to_owned(), String::new());
    let annotations = is_leaving(&node).then(|| [leaving].into());
    let metadata = node.metadata;
    let (spec, status) = (
        node.spec.unwrap_or_default(),
        node.status.unwrap_or_default(),
    );
    let conditions = status.conditions.into_iter().flatten();
    let ready = conditions.filter(|condition| condition.type_ == "Ready");
    let ready = ready.map(|condition| NodeCondition {
        type_: condition.type_,
        status: condition.status,
        ..NodeCondition::default()
    });
    let version = status.node_info.map(|info| NodeSystemInfo {
        kubelet_version: info.kubelet_version,
        ..NodeSystemInfo::default()
    });
    Node {
        metadata: ObjectMeta {
            name: metadata.name,
            uid: metadata.uid,
            resource_version: metadata.resource_version,
            creation_timestamp: metadata.creation_timestamp,
            labels: metadata.labels,
            annotations,
            finalizers: metadata.finalizers,
            managed_fields: metadata.managed_fields,
            ..ObjectMeta::default()
        },
        spec: Some(NodeSpec {
            taints: spec.taints,
            unschedulable: spec.unschedulable,
            ..NodeSpec::default()
        }),
        status: Some(NodeStatus {
            addresses: status.addresses,
            conditions: Some(ready.collect()),
            node_info: version,
            // It only matters whether there are any.
            volumes_attached: status
                .volumes_attached
                .map(|volumes| volumes.into_iter().take(1).collect()),
            ..NodeStatus::default()
        }),
    }
}

#[cfg(test)]
mod tests;
