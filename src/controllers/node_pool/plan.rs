//! Decides what to do next for a pool, in the seed and in the workload cluster. Pure.
//!
//! Plans one batch at a time, in an order that no crash can reverse. A token is stored, then created in the workload cluster,
//! then put into user data; it leaves user data before it is revoked. A request is recorded before it is approved. Certificates
//! of agents are stored before they are in user data. The driver plans again from the answers of the API servers. `release` has
//! the steps of machines that are reimaged.

mod agents;
pub mod answers;
mod configs;
pub mod departures;
mod members;
pub mod release;
pub mod rollout;

use std::collections::{BTreeMap, BTreeSet};

pub use agents::Certify;
#[cfg(test)]
pub use answers::tests::addresses_counted;
pub use answers::{Answer, Decision};
#[cfg(test)]
pub use configs::room_after;
use configs::{Configs, configs, unwritable};
pub use configs::{WorkerConfigs, machine};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt;
pub use members::Members;
pub use rollout::Published;
use seedbed_clients::workload::{is_cordoned_by_us, is_leaving};
use seedbed_core::crd::{ChangingWorker, NodePoolStatus, OutOfService, WorkerStatus};
use seedbed_core::domain::{NodePool, Problem};
use seedbed_core::objects::names;
use seedbed_core::tokens::plan::{self as tokens, Ensure, Renewal, Steps};
use seedbed_core::tokens::{Approval, PoolTokens, SHARED};

use super::observe::Observed;
use super::secrets::{PoolSecretMaker, machine_of, token_id};
use crate::node_pool::workload_view::WorkloadView;

/// How long a Node is left alone that the pool's status does not know: the seed may have been restored from a backup that is
/// older than the machine.
const REST_UNKNOWN: SignedDuration = SignedDuration::from_hours(1);

/// The next batch.
pub enum Next {
    /// Store new tokens and granted requests.
    Store(TokenChange),
    /// Create or extend tokens in the workload cluster.
    Ensure(Vec<Ensure>),
    /// Issue certificates for agents, and store them.
    Certify(Certify),
    /// Write machine configs, and delete those that are no longer needed.
    Publish(Vec<Publication>, Vec<Secret>),
    /// Remove the user data of machines whose release is requested.
    Empty(Vec<Secret>),
    /// Approve or deny certificate requests.
    Answer(Vec<Answer>),
    /// Delete tokens from the workload cluster.
    Revoke(Vec<String>),
    /// Store the tokens without those that are no longer needed.
    Forget(PoolTokens),
    /// Mark machines as released: they may be taken away.
    Release(Vec<Secret>),
    /// Only a person can help.
    Stalled(Vec<Problem>),
    /// Nothing is left to write.
    Settled(Box<Settled>),
}

/// What is added to the stored tokens.
#[derive(Default)]
pub struct TokenChange {
    pub renew: BTreeMap<String, Renewal>,
    /// Slot, Node and granted request.
    pub granted: Vec<(String, String, Approval)>,
}

/// A machine config to write.
pub struct Publication {
    pub desired: Secret,
    pub stored: Option<Secret>,
}

/// Nothing is left to write.
#[derive(Default)]
pub struct Settled {
    /// The machine configs, with the revision of each by slot.
    pub configs: WorkerConfigs,
    /// When the current token of each slot expires.
    pub expiries: BTreeMap<String, Timestamp>,
    /// When the first token is due for renewal.
    pub next_due: Option<Timestamp>,
}

/// Everything that the plan depends on.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    pub observed: &'a Observed,
    pub pool: &'a NodePool,
    pub owner: &'a OwnerReference,
    /// Certificate of the cluster CA, or a bundle.
    pub ca_pem: &'a str,
    pub stored: &'a PoolTokens,
    pub workload: &'a WorkloadView,
    /// Slots whose Secret belongs to somebody else, each with the problem to report.
    pub claimed: &'a BTreeMap<String, Problem>,
    /// Listed machines that are left to others, and why. They are not in `pool`.
    pub taken: &'a BTreeMap<String, Problem>,
    /// Machine configs that were in place at the last reconcile.
    pub in_place: Option<&'a WorkerConfigs>,
    pub now: Timestamp,
}

#[cfg(test)]
impl<'a> Facts<'a> {
    /// About a pool for which nothing is stored, in 1970.
    pub fn of_new(observed: &'a Observed, pool: &'a NodePool, workload: &'a WorkloadView) -> Self {
        use std::sync::LazyLock;
        static OWNER: LazyLock<OwnerReference> = LazyLock::new(OwnerReference::default);
        static STORED: LazyLock<PoolTokens> = LazyLock::new(PoolTokens::default);
        static CLAIMED: BTreeMap<String, Problem> = BTreeMap::new();
        Self {
            observed,
            pool,
            owner: &OWNER,
            ca_pem: "",
            stored: &STORED,
            workload,
            claimed: &CLAIMED,
            taken: &CLAIMED,
            in_place: None,
            now: Timestamp::UNIX_EPOCH,
        }
    }
}

/// Plans the next batch.
pub fn plan(facts: &Facts<'_>) -> Next {
    let members = Members::of(facts);
    let published = facts.published();
    let token_facts = tokens::Facts {
        stored: facts.stored,
        live: &facts.workload.live,
        needed: &members.needed,
        published: &published,
        waiting: &facts.workload.waiting,
        ttl: facts.pool.token_ttl,
        now: facts.now,
    };
    let Steps {
        renew,
        ensure,
        revoke,
        forget,
    } = tokens::plan(&token_facts);
    if !members.problems.is_empty() {
        return without_stray_tokens(members.problems, ensure, revoke, forget);
    }
    let Decision { granted, answers } = answers::decide(facts, &members);
    if let Some(problem) = unwritable(facts, &renew) {
        return Next::Stalled(vec![problem]);
    }
    if !renew.is_empty() || !granted.is_empty() || facts.remembers_joined() {
        return Next::Store(TokenChange { renew, granted });
    }
    if !ensure.is_empty() {
        return Next::Ensure(ensure);
    }
    let Configs {
        certify,
        publications,
        in_place,
    } = match configs(facts, &members, &token_facts) {
        Ok(configs) => configs,
        Err(problems) => return Next::Stalled(problems),
    };
    if let Some(certify) = certify {
        return Next::Certify(certify);
    }
    let purge = facts.surplus(&members);
    if !publications.is_empty() || !purge.is_empty() {
        return Next::Publish(publications, purge);
    }
    let emptied = release::emptied(&members);
    if !emptied.is_empty() {
        return Next::Empty(emptied);
    }
    if !answers.is_empty() {
        return Next::Answer(answers);
    }
    if !revoke.is_empty() {
        return Next::Revoke(revoke);
    }
    if let Some(forget) = forget {
        return Next::Forget(forget);
    }
    let released = release::released(facts, &members);
    if !released.is_empty() {
        return Next::Release(released);
    }
    Next::Settled(Box::new(settled(&members, &token_facts, in_place)))
}

fn settled(members: &Members<'_>, facts: &tokens::Facts<'_>, configs: WorkerConfigs) -> Settled {
    let slots = members.needed.iter();
    let expiries = slots.filter_map(|slot| Some((slot.clone(), tokens::expiry(facts, slot)?)));
    Settled {
        configs,
        expiries: expiries.collect(),
        next_due: tokens::next_due(facts),
    }
}

/// Revokes the token of a name that belongs to somebody else before a person is called: if both took the name at the same time,
/// it has one already. The tokens of other machines stay alive.
fn without_stray_tokens(
    problems: Vec<Problem>,
    ensure: Vec<Ensure>,
    revoke: Vec<String>,
    forget: Option<PoolTokens>,
) -> Next {
    match forget {
        _ if !ensure.is_empty() => Next::Ensure(ensure),
        _ if !revoke.is_empty() => Next::Revoke(revoke),
        Some(forget) => Next::Forget(forget),
        None => Next::Stalled(problems),
    }
}

impl Facts<'_> {
    fn maker(&self) -> PoolSecretMaker<'_> {
        PoolSecretMaker {
            pool: self.pool,
            owner: self.owner,
        }
    }

    /// Whether the tokens still record the admission of a Node that has its label by now. After the Node is deleted, that would
    /// keep its name and its place taken.
    fn remembers_joined(&self) -> bool {
        let slots = self.stored.0.values();
        let mut admitted = slots.flat_map(|slot| slot.admitted.keys());
        admitted.any(|name| is_labelled(&self.workload.nodes, name, &self.pool.name))
    }

    /// IDs of the tokens in user data.
    fn published(&self) -> BTreeSet<String> {
        let secrets = self.observed.secrets.values();
        secrets.filter_map(token_id).map(str::to_owned).collect()
    }

    /// Machine configs of machines that no longer belong to the pool.
    fn surplus(&self, members: &Members<'_>) -> Vec<Secret> {
        let slots = members.slots(self.pool);
        // The Secret of a released machine stays, and says that it is released.
        let slots = slots.chain(members.released.keys().copied());
        let wanted: BTreeSet<String> = slots.map(|slot| self.maker().config_name(slot)).collect();
        let ours = self.observed.secrets.iter().filter(|(name, secret)| {
            let machine = machine_of(&self.pool.cluster.name, secret);
            let shared = **name == self.maker().config_name(SHARED);
            // Until a Node has its label, only this Secret says which pool it belongs to.
            let node = machine.and_then(|machine| members.leaving.get(machine));
            let is_found_again = node.is_none_or(|node| pool_of(node).is_some());
            (machine.is_some() || shared) && is_found_again
        });
        ours.filter(|(name, _)| !wanted.contains(*name))
            .map(|(_, secret)| secret.clone())
            .collect()
    }
}

impl<'a> Facts<'a> {
    /// Workers on record that are being changed in place.
    pub fn changing(&self) -> &'a [ChangingWorker] {
        let observed: &'a Observed = self.observed;
        let status = observed.object.status.as_ref();
        let rollout = status.and_then(|status| status.rollout.as_ref());
        rollout.map_or(&[][..], |rollout| &rollout.machines)
    }

    /// The rows of `status.outOfService`.
    pub fn out_of_service(&self) -> &'a [OutOfService] {
        let observed: &'a Observed = self.observed;
        let status = observed.object.status.as_ref();
        status.map_or(&[][..], |status| &status.out_of_service)
    }

    /// Whether the Node of a worker that stays is still cordoned from a drain that nothing continues.
    pub fn is_left_drained(&self, name: &str, node: &Node) -> bool {
        let is_changing = self.changing().iter().any(|entry| entry.name == name);
        let mut rows = self.out_of_service().iter();
        let is_out = rows.any(|row| row.name == name && row.stage.is_under_way());
        let was_leaving =
            node.labels().contains_key(names::NODE_LABEL_DRAIN_FROM) || is_leaving(node);
        !is_changing && !is_out && (was_leaving || is_cordoned_by_us(node))
    }

    /// When the drain of a Node that leaves has begun, or will begin: at once only if the status shows that the pool had its
    /// machine, so that somebody has taken it out.
    pub fn drains_from(&self, members: &Members<'_>, name: &str, now: Timestamp) -> Timestamp {
        let latest = now.checked_add(REST_UNKNOWN).unwrap_or(now);
        let status = self.observed.object.status.as_ref();
        let mut draining = status.into_iter().flat_map(|status| &status.draining);
        let known = draining.find(|drain| drain.name == name);
        if let Some(since) = known.and_then(|drain| drain.since.parse::<Timestamp>().ok()) {
            // A later time comes from a clock that was ahead.
            return since.min(latest);
        }
        let had_machine = |status: &NodePoolStatus| {
            // Rows of Nodes that leave name no Secret. Format 1 had only that row and the cordon to show a drain.
            let is_begun = self.workload.nodes.get(name).is_some_and(is_cordoned_by_us);
            let is_it =
                |row: &WorkerStatus| row.name == name && (row.secret_name.is_some() || is_begun);
            let is_open = status.secret_name.is_some();
            is_open || status.machines.iter().any(is_it)
        };
        match members.released.contains_key(name) || status.is_some_and(had_machine) {
            true => now,
            false => latest,
        }
    }
}

/// Whether there is a Node of this name that has the label of this pool.
pub fn is_labelled(nodes: &BTreeMap<String, Node>, name: &str, pool: &str) -> bool {
    nodes.get(name).and_then(pool_of) == Some(pool)
}

/// The pool that a Node belongs to, by its label.
pub fn pool_of(node: &Node) -> Option<&str> {
    let labels = node.metadata.labels.as_ref()?;
    labels.get(names::NODE_LABEL_POOL).map(String::as_str)
}

/// The revision of the machine config that a Node has joined with, by its label.
pub fn revision_of(node: &Node) -> Option<&str> {
    let labels = node.metadata.labels.as_ref()?;
    labels.get(names::LABEL_NODE_REVISION).map(String::as_str)
}

/// The version that the pool had when a Node joined, by its label. A Node without a revision has just joined, with the
/// `present` version. `None`: unknown.
pub fn joined_for<'a>(node: &'a Node, present: &'a str) -> Option<&'a str> {
    if revision_of(node).is_none() {
        return Some(present);
    }
    let labels = node.metadata.labels.as_ref()?;
    labels.get(names::LABEL_NODE_VERSION).map(String::as_str)
}
