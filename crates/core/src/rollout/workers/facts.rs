//! What decides which workers are changed next.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use crate::conditions::{Cause, Reason};
use crate::crd::{
    RolloutApproval, RolloutDrain, RolloutPhase, RolloutStrategy, WorkerRolloutStatus,
};
use crate::machine::{KubeletChange, RestartProgress};
use crate::rollout::age::LONGEST;
use crate::rollout::drain::Drain;
use crate::rollout::in_place::Edits;
use crate::rollout::maintenance::Closed;
use crate::rollout::questions::short_hash;
use crate::rollout::step::PlanStep;

/// Everything that decides which workers are next.
#[derive(Clone, Debug)]
pub struct Facts {
    /// Namespace of the NodePool, for commands that people are told to run.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// How workers are changed. One whose change in place was begun is finished in any case.
    pub strategy: RolloutStrategy,
    /// Whether a person has to approve every plan.
    pub approval: RolloutApproval,
    /// Hash of the plan that a person has approved.
    pub approved: Option<String>,
    /// Identifies what people have written that goes into machine configs.
    pub source: String,
    /// How many workers may be missing or not Ready at the same time.
    pub most: usize,
    /// Set while no maintenance window is open. `None`: one is open, or none is configured.
    pub closed: Option<Closed>,
    /// Why no other Node may lose its pods now. `None`: it is the pool's turn.
    pub awaited_turn: Option<String>,
    /// `spec.rollout.drain`.
    pub drain: Option<RolloutDrain>,
    /// What the status has recorded.
    pub recorded: WorkerRolloutStatus,
    /// Version of the pool.
    pub version: String,
    /// All machines of the pool, in the order of its list.
    pub workers: Vec<Worker>,
    /// Time of a monotonic clock, for records.
    pub now: Timestamp,
    /// How long this operator has watched the pool.
    pub watched: Duration,
}

/// The state of a worker.
#[derive(Clone, Debug)]
pub struct Worker {
    /// Name of the machine.
    pub name: String,
    /// Revision of its published machine config.
    pub wanted: Option<String>,
    /// Its Node, if it has joined and is not about to leave.
    pub node: Option<WorkerNode>,
    /// The release of its machine is requested.
    pub release_requested: bool,
    /// What its kubelet gets, by a restart or with the next image; `None`: nothing, or unknown.
    pub change: Option<KubeletChange>,
    /// Edited files that this change overwrites.
    pub edits: Option<Edits>,
    /// A file that Seedbed's default mode is about to close to other users.
    pub restricted_file: Option<String>,
    /// Why it cannot get what it lacks.
    pub obstacle: Option<Cause>,
    /// The last change that its agent was given, or why that is unknown.
    pub last: Result<Option<RestartProgress>, String>,
    /// [`Account::failure`](crate::machine::Account::failure), if its agent has answered.
    pub failure: Reason,
}

impl Worker {
    /// Whether it has joined and lacks something.
    pub(super) fn is_due(&self) -> bool {
        self.node.is_some() && (self.change.is_some() || self.obstacle.is_some())
    }

    /// The steps in [`Self::edits`].
    pub(super) fn own_steps(&self) -> Vec<String> {
        let lines = self.edits.iter().flat_map(|edits| edits.step.lines());
        lines.map(str::to_owned).collect()
    }

    pub(super) fn edits(&self) -> &[String] {
        let hashes = self.edits.as_ref().map(|edits| &edits.hashes[..]);
        hashes.unwrap_or_default()
    }
}

/// What a Node says about its worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkerNode {
    /// It is Ready.
    pub is_ready: bool,
    /// It was cordoned by Seedbed, not by a person.
    pub is_cordoned: bool,
    /// When it was registered. `None`: unknown.
    pub registered: Option<Timestamp>,
}

impl Facts {
    /// Whether workers are released, to be reimaged.
    pub(super) fn reimages(&self) -> bool {
        self.strategy == RolloutStrategy::Reprovision
    }

    /// Whether a worker is being reimaged: it has no Node until it joins again.
    pub(super) fn awaits(&self, worker: &Worker) -> bool {
        self.reimages() && worker.node.is_none()
    }

    /// The phase while this worker has everything and is not Ready. After it was reimaged, that is normal for a while.
    pub(super) fn phase_without(&self, worker: &Worker) -> RolloutPhase {
        let registered = worker.node.and_then(|node| node.registered);
        let is_new = |at: Timestamp| self.now.duration_since(at) < LONGEST;
        match self.reimages() && registered.is_some_and(is_new) {
            true => RolloutPhase::Rolling,
            false => RolloutPhase::Held,
        }
    }

    /// Whether a Node that is Ready loses its pods if this worker begins in place.
    pub(super) fn loses_pods(&self, worker: &Worker) -> bool {
        let Some(change) = worker.change.as_ref().filter(|_| !self.reimages()) else {
            return false;
        };
        let ends_pods = reboots(worker) || change.is_minor() || self.drains(worker, change);
        ends_pods && worker.node.is_some_and(|node| node.is_ready)
    }

    /// Whether a worker is drained before this change. Its taints do not matter, because all kinds of pods run there.
    pub(super) fn drains(&self, worker: &Worker, change: &KubeletChange) -> bool {
        (reboots(worker) && self.drain != Some(RolloutDrain::Never))
            || Drain::before(change, self.drain, false).is_some()
    }
}

fn reboots(worker: &Worker) -> bool {
    PlanStep::read(&worker.own_steps()).any(|step| step == PlanStep::Reboot)
}

/// Identifies what a worker has to get.
pub(super) fn target(facts: &Facts, worker: &Worker) -> String {
    short_hash(&json!([facts.version, worker.wanted]).to_string())
}
