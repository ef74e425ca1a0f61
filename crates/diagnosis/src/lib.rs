//! What the status of an object means: its phase, what happens next, what a person has to do, and the exit code.
//!
//! The results are plain values that can be serialized, so a terminal, JSON and a web page only differ in their layout.
//! All of it is pure. `rules` name causes, from a `view` of the objects and the `probes` of a command.
//! This file has what all kinds share. A new reason of a condition gets its phase in `under_way`.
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
mod rules;
mod title;
pub mod view;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt};
use seedbed_core::conditions::{
    ETCD_HEALTHY, PAUSED, READY, RECONCILING, Reason, STALLED, is_stalled_outside_rollout, is_true,
    true_reason,
};
use seedbed_core::crd::{MemberStatus, RolloutPhase};
use seedbed_core::objects::hold::Hold;
use serde::Serialize;

pub use self::rules::*;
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

/// How urgently something needs a person, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Tone {
    Critical,
    Warning,
    Progressing,
    Healthy,
}

impl Tone {
    pub fn of_exit_code(code: u8) -> Self {
        match code {
            0 => Self::Healthy,
            1 => Self::Progressing,
            _ => Self::Critical,
        }
    }

    /// Each tone has its own sign, for those who cannot tell the colours apart.
    pub fn sign(self) -> &'static str {
        match self {
            Self::Critical => "✕",
            Self::Warning => "!",
            Self::Progressing => "›",
            Self::Healthy => "✓",
        }
    }

    pub fn needs_a_person(self) -> bool {
        self <= Self::Warning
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
    /// Nodes of deleted NodePools are drained and deleted.
    Draining,
    /// Anything else; most often something that used to answer is silent or unhealthy.
    Degraded,
}

/// `etcd` are the conditions of the EtcdCluster that the object is or uses; `None` if that cannot be read.
fn phase(
    object: &impl Resource,
    observed_generation: Option<i64>,
    conditions: &[Condition],
    etcd: Option<&[Condition]>,
) -> Phase {
    let metadata = object.meta();
    let etcd_health = etcd.and_then(|etcd| Reason::of(find(etcd, ETCD_HEALTHY)?));
    // A cluster that takes no writes is more urgent than a change that does not arrive.
    let stops_writes = etcd_health.is_some_and(Reason::stops_writes);
    match etcd_health {
        _ if metadata.deletion_timestamp.is_some() => Phase::Deleting,
        // The status may be from before the move: a cluster that manages itself may have lost its operator with its quorum.
        _ if Hold::of_move(object).is_some() => Phase::Paused,
        _ if conditions.is_empty() || observed_generation < metadata.generation => Phase::Unseen,
        _ if is_true(conditions, STALLED) && !stops_writes => Phase::Stalled,
        _ if is_true(conditions, PAUSED) => Phase::Paused,
        Some(Reason::Restoring) => Phase::Changing,
        Some(Reason::QuorumLost) => Phase::QuorumLost,
        Some(Reason::DatabaseFull) => Phase::DatabaseFull,
        Some(Reason::DataCorrupt) => Phase::DataCorrupt,
        _ if etcd.is_none_or(is_stalled_outside_rollout) => Phase::EtcdStalled,
        _ if is_true(conditions, READY) => Phase::Ready,
        _ => true_reason(conditions, RECONCILING).map_or(Phase::Degraded, under_way),
    }
}

/// The phase of an object that is `Reconciling` for this reason. All reasons are listed, so
/// that a new one needs a decision here.
fn under_way(reason: Reason) -> Phase {
    match reason {
        Reason::IssuingCertificates
        | Reason::AwaitingFounding
        | Reason::AwaitingDeletion
        | Reason::AwaitingControlPlane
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
        | Reason::KeyspacesPending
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
        | Reason::Blocked => Phase::Degraded,
    }
}

/// What a person has to know first. It has to make sense alone: lists, JSON and the dashboard have no details below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// Determines the exit code and the wording.
    pub phase: Phase,
    /// The state in a few words. For a ControlPlane, they follow "NAME is".
    #[serde(rename = "state")]
    pub is: String,
    /// What happens without anybody's help.
    pub next: String,
    /// What a person has to do; "none" if nothing.
    #[serde(rename = "action")]
    pub act: String,
}

impl Summary {
    /// 0: ready; 1: in progress; 2: nothing happens until a person acts.
    pub fn exit_code(&self) -> u8 {
        let needs_action = matches!(
            self.phase,
            Phase::Stalled
                | Phase::EtcdStalled
                | Phase::Paused
                | Phase::QuorumLost
                | Phase::DatabaseFull
                | Phase::DataCorrupt
                | Phase::MachinesInUse
        );
        Outcome::of(needs_action, self.phase == Phase::Ready).exit_code()
    }
}

impl Phase {
    fn says(self, is: &str, next: &str, act: &str) -> Summary {
        Summary {
            phase: self,
            is: is.to_owned(),
            next: next.to_owned(),
            act: act.to_owned(),
        }
    }
}

/// The summary that fits any kind. `members` are those of its etcd.
fn general<K: Resource<DynamicType = ()>>(
    object: &K,
    phase: Phase,
    conditions: &[Condition],
    members: &[MemberStatus],
) -> Summary {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    let elsewhere = |act: &str| phase.says("not managed by this seed", "nothing", act);
    match phase {
        Phase::Ready => phase.says("ready", "nothing", "none"),
        Phase::Stalled => stalled(conditions),
        Phase::Unseen => {
            let is = match conditions {
                [] => "waiting for the operator",
                _ => "waiting for the operator to see its new spec",
            };
            let act = format!(
                "none; if this lasts for more than a minute, see whether the operator runs and watches \
                 namespace {namespace}, and read its log"
            );
            phase.says(is, "the operator reconciles it", &act)
        }
        Phase::Paused if let Some(hold) = Hold::of_move(object) => elsewhere(&hold.message()),
        Phase::Paused
            if let Some(held) = find(conditions, PAUSED)
                && matches!(Reason::of(held), Some(Reason::Moved | Reason::Moving)) =>
        {
            elsewhere(&held.message)
        }
        Phase::Paused => {
            let act = format!(
                r#"resume it: kubectl -n {namespace} patch {}.seedbed.dev {name} --type=merge -p '{{"spec":{{"paused":false}}}}'"#,
                K::plural(&())
            );
            phase.says("paused", "nothing until it is resumed", &act)
        }
        Phase::QuorumLost => {
            let silent = members.iter().filter(|member| member.id.is_none());
            let machines = silent.map(MemberStatus::display_name);
            let first = match joined(machines) {
                Some(silent) => format!("bring back {silent} with the same disks"),
                None => "see why its members are not healthy".to_owned(),
            };
            let act = format!("{first}, or else run: seedbed restore {name} -n {namespace}");
            let next = "nothing until quorum is back";
            phase.says("down: etcd has lost quorum", next, &act)
        }
        Phase::DatabaseFull => phase.says(
            "read-only, as etcd's database has reached its quota",
            "Seedbed compacts and defragments it, and etcd takes writes again if that frees enough",
            "if it does not, raise quota-backend-bytes",
        ),
        Phase::DataCorrupt => phase.says(
            "read-only, as etcd has found the data of a member corrupt",
            "that member is replaced, and etcd takes no writes until the alarm is disarmed",
            "once it is replaced, compare the others with etcdctl endpoint hashkv --cluster, then alarm disarm",
        ),
        Phase::Deleting => phase.says("being deleted", "its Secrets go with it", "none"),
        _ => {
            let progress = message(conditions, RECONCILING).filter(|_| phase != Phase::Degraded);
            let next = progress.unwrap_or("it recovers when the problem is solved");
            phase.says("not ready", next, "see why it is not ready")
        }
    }
}

fn stalled(conditions: &[Condition]) -> Summary {
    let says = |is, next, act| Phase::Stalled.says(is, next, act);
    match true_reason(conditions, STALLED) {
        Some(Reason::MissingInput) => says(
            "stalled by a missing Secret or ConfigMap",
            "nothing until it exists",
            "create it",
        ),
        Some(Reason::FoundingHalted) => says(
            "stalled by the record of its etcd",
            "nothing until the record of its etcd is in order",
            "restore that record",
        ),
        Some(Reason::EndpointUnreachable) => says(
            "stalled by its new endpoint",
            "clients keep the endpoint that they have",
            "correct spec.endpoint or what is behind it",
        ),
        Some(Reason::AwaitingApproval) => says(
            "waiting for approval",
            "no machine changes until then",
            "approve the plan",
        ),
        Some(Reason::RolloutHeld) => says(
            "stalled by a blocked rollout",
            "no machine changes until you act",
            "unblock it",
        ),
        Some(Reason::RolloutFailed) => says(
            "stalled by a failed rollout",
            "no other machine changes",
            "correct the spec, or approve the plan to try again",
        ),
        Some(Reason::InvalidSpec | Reason::NotYetSupported | Reason::InvalidObject) => says(
            "stalled by its spec",
            "nothing until the spec is changed",
            "fix the spec",
        ),
        _ => says("stalled", "nothing until you act", "see why it is stalled"),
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
