//! How far a reconcile of a pool got, and what it has found out about the machines.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use seedbed_clients::workload::{NodeView, is_revision};
use seedbed_core::conditions::Cause;
use seedbed_core::crd::{FollowingStatus, RolloutStrategy, WorkerRolloutStatus};
use seedbed_core::domain::{NodeName, NodePool, Problem};
use seedbed_core::machine::Accounts;
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::release;
use seedbed_core::rollout::workers::Decision;
use seedbed_core::rollout::{Closed, ServedCertificates};
use seedbed_core::tokens::SHARED;

use super::nodes::Outcome;
use super::plan::rollout::closed;
use super::plan::{Published, Settled};
use crate::machine_secrets::plan::Blocked;
use crate::machines::Rolled;
use crate::machines::rollout_status::Standing;
use crate::machines::status::{edited, refusing};
use crate::out_of_service;
use crate::published_spec::is_about_the_spec;
use seedbed_core::crd::OutOfService;
use seedbed_core::out_of_service::in_words;

/// How far a reconcile got.
pub enum Progress {
    /// The object is paused or held, so nothing was checked.
    Paused(Hold),
    /// The pool waits for something, or needs a person.
    Blocked(Blocked),
    /// Everything is published, and the Nodes were reconciled.
    Live(Box<Live>),
}

/// The result of following one spec.
pub struct Attempt {
    /// `None`: the spec cannot be resolved.
    pub pool: Option<NodePool>,
    pub progress: Progress,
}

impl Attempt {
    pub fn unresolved(problems: Vec<Problem>) -> Self {
        Self {
            pool: None,
            progress: Progress::Blocked(Blocked::Stalled(problems)),
        }
    }

    /// What is wrong with the spec. `None`: nothing, or the spec is not to blame.
    pub fn refusal(&self) -> Option<Vec<Problem>> {
        let Progress::Blocked(Blocked::Stalled(problems)) = &self.progress else {
            return None;
        };
        (self.pool.is_none() || is_about_the_spec(problems)).then(|| problems.clone())
    }

    /// The attempt with the `last` published spec if that got through, and otherwise this one, which has these `problems`.
    pub fn or(self, mut last: Self, problems: Vec<Problem>) -> Self {
        let Progress::Live(live) = &mut last.progress else {
            return self;
        };
        live.refused = problems;
        last
    }
}

/// The workers that are out of service.
pub struct Leaving {
    /// From when each Node that leaves may be drained.
    pub draining: BTreeMap<String, Timestamp>,
    pub outcome: out_of_service::Outcome,
}

/// The present state of the pool's machines.
#[derive(Default)]
pub struct Live {
    /// Nodes that stay, by name.
    pub joined: BTreeMap<String, NodeView>,
    /// Those of them that run an older version or machine config.
    pub outdated: BTreeSet<String>,
    /// The revision that each Node runs, if that is known.
    pub running: BTreeMap<String, String>,
    /// Set if these have to wait for a maintenance window.
    pub closed: Option<Closed>,
    /// Progress of the rollout; `None`: there is nothing to say.
    pub rollout: Option<WorkerRolloutStatus>,
    pub standing: Standing,
    /// Why no other worker may begin.
    pub held: Option<Cause>,
    /// What agents have reported; `None` without agents.
    pub accounts: Option<Accounts>,
    pub following: Option<FollowingStatus>,
    /// Workers that do not take reloadable files, and why.
    pub refusing: Vec<Cause>,
    /// Files that somebody has edited. In place, the rollout says so.
    pub edited: Vec<Cause>,
    /// The expiry of the certificates that workers serve.
    pub served: ServedCertificates,
    /// Machines that have not joined, with the expiry of each token.
    pub missing: BTreeMap<String, Option<Timestamp>>,
    /// Those of them that had a Node, and whose kubelet still runs.
    pub without_node: BTreeSet<String>,
    /// Those of them whose Node belongs to another pool, with its name.
    pub elsewhere: BTreeMap<String, String>,
    /// Listed machines that are left to others, and why.
    pub taken: BTreeMap<String, Problem>,
    /// Machines whose release is requested, and whether each is released.
    pub released: BTreeMap<String, bool>,
    /// Machines that leave, with what each is doing.
    pub leaving: BTreeMap<String, String>,
    pub departures: out_of_service::Outcome,
    /// When the drain of each began.
    pub draining: BTreeMap<String, Timestamp>,
    pub revisions: BTreeMap<String, String>,
    pub next_due: Option<Timestamp>,
    pub problems: Vec<String>,
    /// What is wrong with the current spec, if all this is about the last published one.
    pub refused: Vec<Problem>,
}

impl Live {
    /// Collects everything that the status says about machines.
    pub fn of(
        published: &Published<'_>,
        settled: &Settled,
        nodes: Outcome,
        Leaving { draining, outcome }: Leaving,
        rolled: Rolled<Decision>,
    ) -> Self {
        let (rollout, attempts) = (rolled.decision, &rolled.attempts);
        let (facts, members) = (published.facts, published.members);
        let joined = members.joined.iter();
        let joined = joined.map(|(name, node)| {
            let view = NodeView::from((*node).clone());
            ((*name).to_owned(), view)
        });
        let (mut running, mut outdated) = (BTreeMap::new(), BTreeSet::new());
        // An open pool lists no machines, so this goes by its Nodes.
        for (name, node) in &members.joined {
            let Ok(name) = name.parse::<NodeName>() else {
                continue;
            };
            let machine = published.machine(&name, Some(node));
            let runs = machine.revision().filter(|runs| is_revision(runs));
            running.extend(runs.map(|runs| (name.to_string(), runs.to_owned())));
            if machine.lacks(facts.pool.cluster.version) {
                outdated.insert(name.to_string());
            }
        }
        let closed = closed(facts).filter(|_| !outdated.is_empty());
        let accounts = published.accounts;
        let is_in_place = facts.pool.rollout.strategy == RolloutStrategy::InPlace;
        let edited = accounts.filter(|_| !is_in_place).map(edited);
        let missing = members.needed.iter();
        let missing = missing.map(|slot| (slot.clone(), settled.expiries.get(slot).copied()));
        let elsewhere = members.elsewhere.iter();
        let elsewhere = elsewhere.map(|(name, pool)| ((*name).to_owned(), (*pool).to_owned()));
        let released = members.released.iter();
        let released =
            released.map(|(name, config)| ((*name).to_owned(), release::is_released(config)));
        // They leave in the next reconcile. `Ready` must not be true until then.
        let requested = rollout.released.into_iter().map(|name| (name, false));
        Self {
            joined: joined.collect(),
            outdated,
            running,
            closed,
            rollout: rollout.record,
            standing: rolled.standing,
            held: rollout.held,
            refusing: accounts.map_or_else(Vec::new, |accounts| refusing(accounts, attempts)),
            edited: edited.unwrap_or_default(),
            accounts: accounts.cloned(),
            following: None,
            served: ServedCertificates::new(),
            without_node: BTreeSet::new(),
            missing: missing.collect(),
            elsewhere: elsewhere.collect(),
            taken: facts.taken.clone(),
            released: released.chain(requested).collect(),
            leaving: leaving(&draining, &outcome.rows),
            departures: outcome,
            draining,
            revisions: settled.configs.revisions.clone(),
            next_due: settled.next_due,
            problems: nodes.problems,
            refused: Vec::new(),
        }
    }

    /// The machines that are missing from the pool, for people.
    pub fn absent(&self) -> String {
        let missing = self.missing.keys().filter(|slot| *slot != SHARED);
        let missing: Vec<&str> = missing.map(String::as_str).collect();
        let released = |is_released: bool| -> Vec<&str> {
            let machines = self.released.iter();
            let machines = machines.filter(|(_, released)| **released == is_released);
            machines.map(|(name, _)| name.as_str()).collect()
        };
        let lists = [
            ("not joined yet", missing),
            ("release requested", released(false)),
            ("released, to be imaged", released(true)),
        ];
        let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
        let texts = lists.map(|(what, names)| format!("{what}: {}", names.join(", ")));
        texts.collect::<Vec<_>>().join("; ")
    }
}

/// What each machine is doing that leaves, or that has a Node among those that are `draining`.
fn leaving(
    draining: &BTreeMap<String, Timestamp>,
    rows: &[OutOfService],
) -> BTreeMap<String, String> {
    let mut leaving: BTreeMap<String, String> = draining
        .keys()
        .map(|name| (name.clone(), "is about to leave".to_owned()))
        .collect();
    for row in rows {
        if let Some(doing) = in_words(row) {
            leaving.insert(row.name.clone(), doing);
        } else if let Some(doing) = leaving.get_mut(&row.name) {
            "is unreachable, and keeps its Node until it is declared gone".clone_into(doing);
        }
    }
    leaving
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// A pool that waits for this machine.
    pub fn waiting_for(machine: &str) -> Live {
        Live {
            missing: BTreeMap::from([(machine.to_owned(), Some(at(1000)))]),
            ..Live::default()
        }
    }
}
