//! Spec and status of rollouts to running workers.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    DriftPolicy, RolloutApproval, RolloutClass, RolloutDrain, RolloutPhase, RolloutStrategy,
    RolloutWindow,
};

/// How changes reach workers that run.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkerRollout {
    /// OnBoot: a worker changes when it boots from its Secret again. InPlace: kubelets restart with new files, and in another
    /// version where `kubelet.source` is set, for which each worker needs an agent. Reprovision: Seedbed drains and releases
    /// workers that run an older version or machine config, to be reimaged. The last two only for listed pools. Default
    /// OnBoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strategy: Option<RolloutStrategy>,
    /// Manual: no worker is changed or released before you approve the plan with the annotation `seedbed.dev/approve`. Default
    /// Automatic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<RolloutApproval>,
    /// How many workers may be out of service at the same time, while they are changed or leave the pool. Default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 512))]
    pub max_unavailable: Option<i32>,
    /// Maintenance windows: a change to a worker starts only in an open window, and may end after it. Default: always.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub windows: Option<Vec<RolloutWindow>>,
    /// InPlace: when to drain a Node before its kubelet restarts. Never: do not drain it. Minor: before another minor version.
    /// Always: also before new settings and patch versions. Workers that are reimaged are always drained. Default Minor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<RolloutDrain>,
    /// What a drain does when a PodDisruptionBudget outlasts its timeout. Delete: the pods are deleted anyway. Wait: they stay,
    /// and the object is `Stalled` until the budget lets them go. Default Wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_drain_timeout: Option<super::OnDrainTimeout>,
    /// What has to hold in the workload cluster before the next Node is drained or rebooted. Default: the ControlPlane's; `[]`:
    /// nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub wait_for: Option<Vec<super::WaitFor>>,
    /// How to handle files that were edited on a worker. Report: they stay, `status.machines` names them, and rollouts
    /// InPlace leave out a worker with another file for its kubelet. Overwrite: with strategy InPlace, Seedbed's files come back
    /// like any other change, each at most once a day. Default Report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift_policy: Option<DriftPolicy>,
    /// InPlace: reboot workers, as many at a time as `maxUnavailable` allows, after a drain. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot: Option<super::RolloutReboot>,
}

/// How far changes of workers are that run.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkerRolloutStatus {
    /// What the rollout does now: Idle, AwaitingApproval, AwaitingWindow, Rolling, Held or Failed.
    pub phase: RolloutPhase,
    /// The pending changes. Absent while every worker is up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<WorkerPlan>,
    /// Workers that are being changed in place. `status.machines` says which ones are being reimaged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<ChangingWorker>,
    /// What the rollout waits for, and what to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub message: Option<String>,
}

/// Pending changes of workers. An approval names its hash.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkerPlan {
    /// Changes with every other plan, and when the change fails on a worker.
    #[schemars(length(max = 16))]
    pub hash: String,
    /// Changes with the spec of the pool or of its ControlPlane, and with what they refer to.
    #[schemars(length(max = 16))]
    pub source: String,
    /// Highest impact on a worker: Kubelet, AllPods if the kubelet gets another minor version, for which the worker is
    /// drained, or Machine if it is reimaged. Absent: not known yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<RolloutClass>,
    /// Oldest version of a kubelet that gets another one, when the plan was made. Absent: none does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub from: Option<String>,
    /// Version that the kubelets get.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub to: Option<String>,
    /// Workers with pending changes, in the order in which they are changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<PlannedWorker>,
    /// Workers that are being reimaged, from the request for their release until they have joined again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512), inner(length(max = 63)))]
    pub reimaging: Vec<String>,
    /// A worker whose change failed. No other worker changes until the plan is approved, or the spec changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub taken_back: Option<String>,
    /// Why it failed. Absent: its release was cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub failure: Option<String>,
}

/// A worker that has yet to get something.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedWorker {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub name: String,
    /// What is done for it, in this order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 1024)))]
    pub steps: Vec<String>,
    /// Hashes of the local edits on the worker that the plan overwrites.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 16)))]
    pub edits: Vec<String>,
    /// Why it is left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
}

/// A worker that is being changed.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangingWorker {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub name: String,
    /// What happens to it: Drain, Kubelet, Settle or Uncordon.
    pub step: WorkerStep,
    /// When that began, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
    /// Changes with what it gets.
    #[schemars(length(max = 16))]
    pub target: String,
    /// `edits` of the plan when it was begun.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 16)))]
    pub edits: Vec<String>,
    /// What it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
}

/// What happens to a worker that is being changed.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum WorkerStep {
    /// Its Node is cordoned and drained before its kubelet restarts.
    Drain,
    /// Its kubelet restarts.
    Kubelet,
    /// It is the first one with what its kubelet has got, and its Node has to stay Ready for a minute.
    Settle,
    /// Its change is over, and its Node takes pods again.
    Uncordon,
}
