//! Spec and status of how Nodes are taken out of service.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most rows that `status.outOfService` has.
pub const MAX_OUT_OF_SERVICE: usize = 512;

/// A field that has to have a good value in all objects of a resource.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitFor {
    /// Group and version of the resource, such as `longhorn.io/v1beta2`.
    #[schemars(length(min = 1, max = 317))]
    pub api_version: String,
    /// Plural name of the resource, such as `volumes`. All namespaces count.
    #[schemars(length(min = 1, max = 63))]
    pub resource: String,
    /// Path of the field, such as `status.robustness` or `status.conditions[type=Ready].status`.
    #[schemars(length(min = 1, max = 256))]
    pub field: String,
    /// The field has to have one of these values. Set either this or `notIn`.
    #[serde(default, rename = "in", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16), inner(length(max = 256)))]
    pub one_of: Option<Vec<String>>,
    /// The field must have none of these values.
    #[serde(default, rename = "notIn", skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16), inner(length(max = 256)))]
    pub none_of: Option<Vec<String>>,
}

/// A machine that is unreachable, is leaving, or has left.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutOfService {
    /// Name of the machine and its Node.
    #[schemars(length(max = 253))]
    pub name: String,
    /// How far it is: Unreachable, Waiting, Draining, Drained, Stopping, Stopped, Deleting, Deleted or Left.
    pub stage: LeavingStage,
    /// When it reached that stage, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
    /// What it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
    /// Its drain has outlasted its timeout, and cannot end without you.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<bool>,
    /// Pods that cannot move while it is unreachable, those of StatefulSets first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(max = 320)))]
    pub pods: Vec<String>,
    /// It has answered since it was told to leave, so that request does not declare it gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered: Option<bool>,
    /// IP address of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 45))]
    pub address: Option<String>,
    /// Port of its agent, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_port: Option<i32>,
    /// UID of its Node.
    #[serde(default, rename = "nodeUID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub node_uid: Option<String>,
    /// The etcd member whose removal waits for the drain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub member: Option<String>,
    /// The deleted NodePool that it belonged to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub pool: Option<String>,
}

/// How far a machine is on its way out of service.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Hash, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum LeavingStage {
    /// Its kubelet is silent, and nobody knows whether its pods still run.
    Unreachable,
    /// It waits for its replacement or its turn.
    #[default]
    Waiting,
    /// Its pods are being evicted.
    Draining,
    /// Its pods have moved. Its etcd member, if it has one, is removed next.
    Drained,
    /// Its agent stops the kubelet and the containers.
    Stopping,
    /// Its containers have ended, and its Node is being deleted.
    Stopped,
    /// It was declared gone, or is drained and no agent can stop it. Its Node is being deleted.
    Deleting,
    /// Its Node is deleted. The machine is stopped and erased if its agent answers again.
    Deleted,
    /// Its Node is deleted, and its agent has erased the cluster's keys.
    Left,
}

impl LeavingStage {
    /// Whether Seedbed has taken the Node out of service, and has yet to delete it.
    pub fn is_under_way(self) -> bool {
        matches!(
            self,
            Self::Draining | Self::Drained | Self::Stopping | Self::Stopped | Self::Deleting
        )
    }

    /// Whether the Node is deleted.
    pub fn is_over(self) -> bool {
        matches!(self, Self::Deleted | Self::Left)
    }
}

/// Why an object may not take its next Node out of service yet.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TurnStatus {
    /// The object whose turn it is, as `Kind/name`. Absent: `rollout.waitFor` holds the Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 320))]
    pub holder: Option<String>,
    /// When the wait began, RFC 3339. The annotation `seedbed.dev/skip-wait` with this value skips `rollout.waitFor` once.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
    /// What it waits for.
    #[schemars(length(max = 1024))]
    pub message: String,
}
