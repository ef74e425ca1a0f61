//! Spec and status of rollouts to running machines.

use std::fmt;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// How changes reach machines that run.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rollout {
    /// OnBoot: a machine changes when it boots from its Secret again. InPlace: static pods and kubelets restart with new
    /// files, on one machine after another, for which it needs an agent. Reprovision: Seedbed releases one outdated machine
    /// after another, to be reimaged. Default OnBoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<RolloutStrategy>,
    /// Manual: no machine is changed before you approve the plan. Automatic: Seedbed asks only if a change puts the API or
    /// etcd at risk, or if something is not as expected, and `status.rollout.message` says what. Approve with the annotation
    /// `seedbed.dev/approve`. Default Automatic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<RolloutApproval>,
    /// Maintenance windows: a change to a machine starts only in an open window, and may end after it. Repairs of etcd's
    /// members and certificates that are about to expire never wait. Default: always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub windows: Option<Vec<RolloutWindow>>,
    /// InPlace: when to drain a Node before its kubelet restarts. Never: neither drain nor cordon it. Minor:
    /// before another minor version. Always: also before new settings and patch versions. Default Minor, but Nodes whose taints
    /// keep pods away are only cordoned. Machines that leave or are reimaged are always drained. An EtcdCluster has no Nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<RolloutDrain>,
    /// What a drain does when a PodDisruptionBudget outlasts its timeout. Delete: the pods are deleted anyway. Wait: they stay,
    /// and the object is `Stalled` until the budget lets them go. Default Wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_drain_timeout: Option<OnDrainTimeout>,
    /// What has to hold in the workload cluster before the next Node is drained or rebooted, such as healthy volumes. NodePools
    /// inherit it. Not for an EtcdCluster. Default: nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub wait_for: Option<Vec<super::WaitFor>>,
    /// How to handle files that were edited on a machine. Report: they stay, `status.machines` names them, and one for
    /// which something would have to restart holds every rollout InPlace. Overwrite: with strategy InPlace, Seedbed's files come
    /// back like any other change, each at most once a day. Default Report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift_policy: Option<DriftPolicy>,
    /// InPlace: reboot machines, one after another, after a drain. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<RolloutReboot>,
    /// Begin a change only after this ControlPlane has run it, and has stayed healthy. That includes the NodePools, new agents, and
    /// the files of a new Seedbed. Not for an EtcdCluster. Default: at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<super::RolloutFollows>,
}

/// Which machines reboot.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutReboot {
    /// Reboot machines that booted before this time, RFC 3339, once it has come. `seedbed reboot` sets it to now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub after: Option<String>,
    /// Reboot machines that have the file `/run/reboot-required`, as Debian and Ubuntu do after some updates. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when_required: Option<bool>,
}

impl Rollout {
    /// Whether agents put files back that somebody has edited.
    pub fn overwrites_edits(&self) -> bool {
        self.strategy == Some(RolloutStrategy::InPlace)
            && self.drift_policy == Some(DriftPolicy::Overwrite)
    }
}

/// A recurring period in which changes to machines may start.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutWindow {
    /// When the window opens, in the five fields of a CronJob: minute, hour, day of the month, month, day of the week. Such as
    /// `0 2 * * SAT`.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(validation = rules::schedule())]
    pub schedule: String,
    /// How long it is open, a Go duration of 1m to 168h.
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("duration", "1m", "168h"))]
    pub duration: String,
    /// Time zone of the schedule, as the IANA Time Zone Database names it, such as `Europe/Berlin`. Default `UTC`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = rules::time_zone())]
    pub time_zone: Option<String>,
}

/// How changes reach machines.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RolloutStrategy {
    /// When a machine boots from its Secret again.
    #[default]
    OnBoot,
    /// Static pods and kubelets restart with new files, on one machine after another.
    InPlace,
    /// One machine after another is released, to be reimaged.
    Reprovision,
}

/// What a drain does when a PodDisruptionBudget outlasts its timeout.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum OnDrainTimeout {
    /// The pods are deleted anyway.
    Delete,
    /// The pods stay until the budget lets them go.
    #[default]
    Wait,
}

/// Who lets a plan begin.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RolloutApproval {
    /// Seedbed, unless the plan has to be approved for another reason.
    #[default]
    Automatic,
    /// A person, each time.
    Manual,
}

/// When to drain a Node before its kubelet restarts.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RolloutDrain {
    /// Never: pods keep running unless the kubelet restarts them.
    Never,
    /// Before another minor release, which may restart all containers.
    Minor,
    /// Also before new settings and patch releases.
    Always,
}

/// How to handle files that were edited on a machine.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum DriftPolicy {
    /// They stay, and the status names them.
    #[default]
    Report,
    /// Seedbed's files come back.
    Overwrite,
}

/// How far a rollout is.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutStatus {
    /// What the rollout does now: Idle, AwaitingApproval, AwaitingWindow, Rolling, Held or Failed.
    pub phase: RolloutPhase,
    /// The pending changes. Absent while every machine is up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RolloutPlan>,
    /// The machine that is being changed. It is finished before another one begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub machine: Option<String>,
    /// What happens to that machine: Pull, Restart, Drain or Kubelet, or else Release, GiveUp or Replace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<RolloutStep>,
    /// When machine or step last changed, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub since: Option<String>,
    /// What the rollout waits for, and what to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub message: Option<String>,
    /// Generation of the spec when every machine was last up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled_generation: Option<i64>,
}

impl RolloutStatus {
    /// Whether something restarts on the machine that is being changed.
    pub fn restarts(&self) -> bool {
        matches!(self.step, Some(RolloutStep::Restart | RolloutStep::Kubelet))
    }

    /// The machine whose etcd member is removed without a replacement. Its release has been requested by then, so it does not
    /// get the next member at once.
    pub fn given_up(&self) -> Option<&str> {
        let machine = self.machine.as_deref();
        machine.filter(|_| self.step == Some(RolloutStep::GiveUp))
    }
}

/// What a rollout does now.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RolloutPhase {
    /// Nothing is to be done.
    #[default]
    Idle,
    /// A person has to approve the plan.
    AwaitingApproval,
    /// The next machine changes when a maintenance window opens, or when the change has soaked in the leader.
    AwaitingWindow,
    /// A machine is being changed.
    Rolling,
    /// Something else has to be in order first.
    Held,
    /// The change failed on a machine. No other machine changes until the plan is approved again, or the spec changes.
    Failed,
}

/// What happens to the machine that is being changed.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RolloutStep {
    /// All machines pull the images of the plan.
    Pull,
    /// Its static pods restart with new files, as soon as etcd can do without it.
    Restart,
    /// Its Node is cordoned, and drained where its pods have to leave before its kubelet restarts.
    Drain,
    /// Its kubelet restarts, or it reboots, as soon as etcd can do without it.
    Kubelet,
    /// Its release is being requested.
    Release,
    /// Its etcd member is removed, although no machine is free to take its place.
    GiveUp,
    /// Its etcd member is replaced, if it has one. Then it is released, reimaged, and joins again.
    Replace,
}

/// Highest impact of a plan on a machine, from low to high.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
pub enum RolloutClass {
    /// The kubelet restarts. All pods run on.
    Kubelet,
    /// The API server, the controller manager or the scheduler restarts.
    StaticPods,
    /// The etcd member restarts, and the API server over it.
    Etcd,
    /// All pods restart, because the kubelet gets another minor release or the machine reboots.
    AllPods,
    /// The machine is reimaged.
    Machine,
}

impl fmt::Display for RolloutClass {
    /// As it is in the status.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Machines and their pending changes. An approval names its hash.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutPlan {
    /// Changes with every machine and revision in the plan.
    #[schemars(length(max = 16))]
    pub hash: String,
    /// Highest impact on a machine, from low to high: Kubelet, StaticPods, Etcd, AllPods, or Machine if it is
    /// reimaged. Absent: nothing restarts, or not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<RolloutClass>,
    /// How the machines are changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<RolloutStrategy>,
    /// Lowest version that ran when the plan was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub from: Option<String>,
    /// Version of the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub to: Option<String>,
    /// What is left of an upgrade to a later minor version: all machines run the first of these before one of them gets the
    /// next.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 256)))]
    pub releases: Vec<String>,
    /// Machines that were outdated when the plan was made, in their order. One that was reimaged since is left out.
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<PlannedMachine>,
    /// A machine whose change was reverted: a user cancelled its release, or its agent rolled it back. No other machine is
    /// touched before the plan is approved again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub taken_back: Option<String>,
    /// Why that machine has not taken its change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub failure: Option<String>,
    /// No machine is free to take the place of one that is reimaged: losing another one meanwhile stops etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_spare: Option<bool>,
}

/// A machine of a plan.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedMachine {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Revision of what the plan brings it.
    #[schemars(length(max = 128))]
    pub revision: String,
    /// What its agent does, in this order. Only with strategy InPlace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 1024)))]
    pub steps: Vec<String>,
    /// Hashes of the local edits on the machine that the plan overwrites.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 16)))]
    pub edits: Vec<String>,
}
