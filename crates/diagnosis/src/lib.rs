//! The one verdict on ControlPlanes, EtcdClusters and NodePools, which the operator stores and commands print. Pure.
//!
//! `rules` turn a `view` of the objects and a command's `probes` into findings. Everything else derives from those: the health and
//! the `summary` with its phase and exit code, and what is `published` in a status. Each kind has a file that puts this together.
//! A new reason of a condition gets its phase in `under_way`.
#![allow(missing_docs, reason = "this crate is no API for other programs")]
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::large_futures,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::too_many_lines,
        clippy::unwrap_used,
        reason = "a test fails by panicking, and reads best in one piece"
    )
)]

pub mod control_plane;
pub mod etcd_cluster;
#[cfg(test)]
#[path = "../../../tests/support/minimal.rs"]
mod minimal;
pub mod node_pool;
pub mod probes;
pub mod published;
mod rules;
mod summary;
mod title;
pub mod view;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Resource;
use seedbed_core::conditions::{PAUSED, READY, RECONCILING, Reason, STALLED, is_true, true_reason};
pub use seedbed_core::crd::Health as Tone;
use seedbed_core::crd::RolloutPhase;
use seedbed_core::objects::hold::Hold;
use serde::Serialize;

pub use self::rules::*;
pub use self::summary::{Summary, Verdict};
pub use self::title::Title;

/// Whether there is anything to wait for or to do. Of several outcomes, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Outcome {
    /// Everything is as desired.
    Done = 0,
    /// Seedbed is working or waiting.
    InProgress = 1,
    /// Nothing happens until a person acts.
    ActionNeeded = 2,
}

impl Outcome {
    /// The exit code of a command that ends with this.
    pub fn exit_code(self) -> u8 {
        self as u8
    }

    /// The colour of a command that ends with this.
    pub fn tone(self) -> Tone {
        match self {
            Self::Done => Tone::Healthy,
            Self::InProgress => Tone::Progressing,
            Self::ActionNeeded => Tone::Critical,
        }
    }

    fn of(needs_action: bool, is_done: bool) -> Self {
        match (needs_action, is_done) {
            (true, _) => Self::ActionNeeded,
            (false, true) => Self::Done,
            (false, false) => Self::InProgress,
        }
    }

    /// Of a rollout, as `seedbed explain` counts it.
    pub fn of_rollout(phase: RolloutPhase) -> Self {
        Self::of(phase == RolloutPhase::Failed, phase == RolloutPhase::Idle)
    }

    /// Of `seedbed plan`, for which a held rollout needs action, too. `phase` is `None` without a rollout.
    pub fn of_plan(phase: Option<RolloutPhase>, is_up_to_date: bool) -> Self {
        match phase {
            Some(RolloutPhase::Held) => Self::ActionNeeded,
            Some(phase) => Self::of_rollout(phase),
            None => Self::of(false, is_up_to_date),
        }
    }
}

/// Where an object is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Phase {
    /// It has a `deletionTimestamp`.
    Deleting,
    /// The operator has not reconciled it, or not its latest spec.
    Unseen,
    /// Only a person can help.
    Stalled,
    /// Its etcd is stalled, or its EtcdCluster cannot be read.
    EtcdStalled,
    /// `spec.paused` is set, and the operator has acknowledged it.
    Paused,
    /// Fewer etcd voters are healthy than a quorum needs, so nothing is changed.
    QuorumLost,
    /// etcd's database has reached its quota, so etcd rejects writes.
    DatabaseFull,
    /// etcd has found the data of a member corrupt, and rejects writes.
    DataCorrupt,
    /// Condition `Ready` is true.
    Ready,
    /// The EtcdCluster that it refers to is not there, or not founded.
    AwaitingEtcd,
    /// Certificates and machine configs are being created.
    Preparing,
    /// Machine configs are published, and no machine answers yet.
    AwaitingMachines,
    /// Some machines answer, others have yet to boot.
    Starting,
    /// Machines run another cluster, which would be lost if they booted now.
    MachinesInUse,
    /// All API servers are ready, kubeadm's objects are being applied.
    Completing,
    /// etcd members are being added or removed, or a change is on its way to the machines.
    Changing,
    /// Machines are drained, and their Nodes deleted.
    Draining,
    /// Anything else; most often something that used to answer is silent or unhealthy.
    Degraded,
}

/// What the operator says that it does with an object. This is a fact for the rules, which judge its health.
fn progress(
    object: &impl Resource,
    observed_generation: Option<i64>,
    conditions: &[Condition],
) -> Phase {
    let metadata = object.meta();
    match true_reason(conditions, STALLED) {
        _ if metadata.deletion_timestamp.is_some() => Phase::Deleting,
        // The status may be from before the move: a cluster that manages itself may have lost its operator with its quorum.
        _ if Hold::of_move(object).is_some() => Phase::Paused,
        _ if conditions.is_empty() || observed_generation < metadata.generation => Phase::Unseen,
        // It follows from a finding, and so must not cause another one.
        Some(reason) if reason.is_of_outage() => under_way(reason),
        _ if is_true(conditions, STALLED) => Phase::Stalled,
        _ if is_true(conditions, PAUSED) => Phase::Paused,
        _ if is_true(conditions, READY) => Phase::Ready,
        // With nothing left to do itself, it may still wait for the status of its etcd.
        _ => true_reason(conditions, RECONCILING)
            .or_else(|| Reason::of(find(conditions, READY)?))
            .map_or(Phase::Degraded, under_way),
    }
}

/// The phase of an object that is `Reconciling` for this reason. All reasons are listed, so
/// that a new one needs a decision here.
#[expect(clippy::too_many_lines, reason = "one line for each reason")]
fn under_way(reason: Reason) -> Phase {
    match reason {
        Reason::IssuingCertificates
        | Reason::AwaitingFounding
        | Reason::AwaitingDeletion
        | Reason::AwaitingControlPlane
        | Reason::KeyspacesPending
        | Reason::TakingBack => Phase::Preparing,
        Reason::AwaitingEtcdCluster => Phase::AwaitingEtcd,
        Reason::AwaitingMachines => Phase::AwaitingMachines,
        Reason::MachinesStarting => Phase::Starting,
        Reason::MachinesInUse => Phase::MachinesInUse,
        Reason::MembershipChanging
        | Reason::StepHeld
        | Reason::RollingOut
        | Reason::Restoring
        | Reason::EndpointChanging
        | Reason::AwaitingLeader
        | Reason::AwaitingWindow => Phase::Changing,
        Reason::Draining => Phase::Draining,
        Reason::WorkloadPending | Reason::AddonFailed => Phase::Completing,
        // Something that worked before, or a reason of other conditions.
        Reason::Degraded
        | Reason::NotObserved
        | Reason::AsDesired
        | Reason::Idle
        | Reason::NotStalled
        | Reason::NotPaused
        | Reason::Paused
        | Reason::Moved
        | Reason::Moving
        | Reason::InvalidSpec
        | Reason::NotYetSupported
        | Reason::MissingInput
        | Reason::InvalidObject
        | Reason::KeyspaceConflict
        | Reason::NodesNotReady
        | Reason::NoApiServer
        | Reason::QuorumLost
        | Reason::DatabaseFull
        | Reason::DataCorrupt
        | Reason::EvenMembers
        | Reason::SplitBrain
        | Reason::IdentityMismatch
        | Reason::RolledBack
        | Reason::FoundingHalted
        | Reason::CertificatesExpiring
        | Reason::TokensExpired
        | Reason::AwaitingApproval
        | Reason::RolloutHeld
        | Reason::RestoreHeld
        | Reason::EndpointUnreachable
        | Reason::KeysOutdated
        | Reason::RolloutFailed
        | Reason::Outdated
        | Reason::RollbackFailed
        | Reason::UnexpectedManifest
        | Reason::DiskPressure
        | Reason::MachineUnfit
        | Reason::AgentSilent
        | Reason::NoBackup
        | Reason::BackupFailed
        | Reason::BackupOverdue
        | Reason::UnreachableFromSeed
        | Reason::StateUnknown
        | Reason::EndpointDown
        | Reason::ControllerDown
        | Reason::WebhookDown
        | Reason::KubeletDown
        | Reason::PodCheckFailed
        | Reason::FirewallFailed
        | Reason::KubeletUntrusted
        | Reason::Blocked => Phase::Degraded,
    }
}

fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

fn is_false(conditions: &[Condition], type_: &str) -> bool {
    find(conditions, type_).is_some_and(|condition| condition.status == "False")
}

/// The message of a condition, unless it is empty.
fn message<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a str> {
    Some(find(conditions, type_)?.message.as_str()).filter(|message| !message.is_empty())
}

/// `a`, `a and b`, `a, b and c`; `None` without names.
pub fn joined<'a>(names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    match &names.into_iter().collect::<Vec<_>>()[..] {
        [] => None,
        [one] => Some((*one).to_owned()),
        [most @ .., last] => Some(format!("{} and {last}", most.join(", "))),
    }
}

/// How long from `earlier` to `later`, in its largest unit.
pub fn span(later: Timestamp, earlier: Timestamp) -> String {
    let span = later.duration_since(earlier);
    let seconds = span.as_secs().max(0);
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests;
