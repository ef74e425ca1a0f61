//! What the plan of a pool depends on in the workload cluster. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use k8s_openapi::api::core::v1::{Node, Secret};
use kube::ResourceExt;
use seedbed_core::domain::NodePool;
use seedbed_core::objects::names;
use seedbed_core::tokens::format::{self, Live, Purpose};
use seedbed_core::tokens::request::{Request, node_asked_for};
use seedbed_core::tokens::{NODE_POOL_GROUP, PoolTokens};

use super::observe::Observed;

/// The workload cluster, read live in this reconcile.
#[derive(Default)]
pub struct WorkloadView {
    /// UID of its ControlPlane.
    pub uid: String,
    /// Tokens of the pool by id.
    pub live: BTreeMap<String, Live>,
    /// The Nodes of the pool and those that requests ask for, by name.
    pub nodes: BTreeMap<String, Node>,
    /// Names of Nodes that exist, but are too large to be read.
    pub unread: BTreeSet<String>,
    /// Some Nodes with the pool's label were not read, because they are too many or too large.
    pub has_unread_nodes: bool,
    /// Undecided requests.
    pub requests: Vec<Request>,
    /// UIDs of granted requests whose kubelets may still wait for their certificates.
    pub waiting: BTreeSet<String>,
    /// Denied requests whose reason may be over.
    pub refused: Vec<Request>,
    /// The addresses that each Node claims, by name; `None` if no kubelet requests a serving certificate, or if there are too
    /// many Nodes.
    pub addresses: Option<BTreeMap<String, Vec<IpAddr>>>,
    /// UIDs of `requests` made with a token that no pool has.
    pub unknown: BTreeSet<String>,
    /// Names in requests to an open pool that are taken in the seed.
    pub taken: BTreeSet<String>,
    /// The first request that could not be answered in this reconcile, and why, for people.
    pub unanswered: Option<String>,
}

impl WorkloadView {
    /// Whether a Node of this name exists, even if it is too large to be read.
    pub fn has_node(&self, name: &str) -> bool {
        self.nodes.contains_key(name) || self.unread.contains(name)
    }
}

/// The description in the Secret of a token.
pub fn description(pool: &NodePool) -> String {
    format!("Seedbed NodePool {}/{}", pool.namespace, pool.name)
}

/// Labels with the owner of a token, by which the ControlPlane revokes it once the pool is gone.
pub fn token_labels(observed: &Observed, control_plane: &str) -> BTreeMap<String, String> {
    let pool = observed.object.uid().unwrap_or_default();
    BTreeMap::from([
        (
            names::TOKEN_LABEL_CONTROL_PLANE.to_owned(),
            control_plane.to_owned(),
        ),
        (names::TOKEN_LABEL_POOL.to_owned(), pool),
    ])
}

/// What the tokens of node pools are for.
pub fn purpose(description: &str) -> Purpose<'_> {
    Purpose {
        description,
        group: NODE_POOL_GROUP,
        // Machines have the CA in their user data and need no signed cluster-info.
        signing: false,
    }
}

/// The pool's tokens as they are in the workload cluster, by ID.
pub fn live_tokens(
    found: &BTreeMap<String, Secret>,
    pool: &NodePool,
    stored: &PoolTokens,
    labels: &BTreeMap<String, String>,
) -> BTreeMap<String, Live> {
    let text = description(pool);
    let tokens = stored.0.values().flat_map(|slot| slot.tokens());
    let live = tokens.filter_map(|token| {
        let secret = found.get(token.id())?;
        let mut live = format::live(secret, token, purpose(&text));
        live.intact &= labels
            .iter()
            .all(|(key, value)| secret.labels().get(key) == Some(value));
        Some((token.id().to_owned(), live))
    });
    live.collect()
}

/// The Node names in requests made with the pool's tokens.
pub fn asked_names(requests: &[Request], stored: &PoolTokens) -> BTreeSet<String> {
    let ours = requests.iter().filter(|request| {
        let id = request.token_id();
        id.is_some_and(|id| stored.slot_of(id).is_some())
    });
    ours.filter_map(|request| node_asked_for(request).ok())
        .collect()
}
