//! `EtcdRestore`: founds an etcd cluster anew, from a surviving member or from a backup.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One restore of an etcd cluster. Nothing stops until you approve its plan.
#[expect(
    clippy::duplicated_attributes,
    reason = "printer columns have the same keys"
)]
#[derive(Clone, Debug, CustomResource, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "EtcdRestore",
    namespaced,
    status = "EtcdRestoreStatus",
    category = "seedbed",
    derive = "PartialEq",
    doc = "One restore of an etcd cluster, from a surviving member or from a backup. Nothing stops until you approve its plan. The spec is immutable.",
    printcolumn(
        name = "Cluster",
        type_ = "string",
        json_path = ".spec.clusterRef.name"
    ),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Source", type_ = "string", json_path = ".status.plan.source"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    )
)]
#[x_kube(validation = Rule::new("self == oldSelf").message("spec is immutable; create another EtcdRestore"))]
#[serde(rename_all = "camelCase")]
pub struct EtcdRestoreSpec {
    /// The cluster to restore, in the same namespace.
    pub cluster_ref: RestoredCluster,
    /// Where the data comes from. Set exactly one.
    pub source: RestoreSource,
    /// Machines that must not become the first member, even if they answer. Unreachable machines count as lost anyway.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63)))]
    pub lost_machines: Vec<String>,
}

/// A ControlPlane with stacked etcd, or an EtcdCluster.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct RestoredCluster {
    /// Kind of the object.
    pub kind: RestoredKind,
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = super::rules::object_name("name"))]
    pub name: String,
}

/// A kind that has etcd members.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RestoredKind {
    /// One with stacked etcd.
    ControlPlane,
    /// One on machines of its own.
    EtcdCluster,
}

/// Where the data comes from.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[x_kube(validation = Rule::new("has(self.survivors) != has(self.backup)").message("set either survivors: {} or backup"))]
pub struct RestoreSource {
    /// The surviving member with the newest data. Only for a cluster without a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivors: Option<Survivors>,
    /// A backup in the store of the cluster's `spec.backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<RestoredBackup>,
}

/// Has no settings.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct Survivors {}

/// A backup, and the key that opens it.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoredBackup {
    /// A name from `seedbed backup list`, or `latest`.
    #[schemars(length(min = 1, max = 128))]
    pub name: String,
    /// Secret with an age identity under the key `identity`. If the EtcdRestore owns it, it is deleted at the end.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = super::rules::object_name("identitySecretName"))]
    pub identity_secret_name: String,
}

/// Progress of a restore.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct EtcdRestoreStatus {
    /// Generation of the spec that this status is about; -1 until the operator has written one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions by type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Planning, Blocked, AwaitingApproval: nothing has changed. Preparing: approved, and the data is being checked and
    /// staged. Replacing: old members stop, and the new one starts. Completed: it runs, and the other machines join it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<RestorePhase>,
    /// What happens once it is approved. It does not change after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
    /// What is left for you to do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 8192)))]
    pub to_do: Vec<String>,
}

impl AsRef<[Condition]> for EtcdRestoreStatus {
    fn as_ref(&self) -> &[Condition] {
        &self.conditions
    }
}

/// How far a restore has come.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RestorePhase {
    /// The source is being examined.
    #[default]
    Planning,
    /// There is no plan until a person acts.
    Blocked,
    /// The plan waits for the annotation `seedbed.dev/approve`.
    AwaitingApproval,
    /// The data is being checked and staged. Nothing has stopped.
    Preparing,
    /// Old members stop, and the new one starts.
    Replacing,
    /// The new cluster runs.
    Completed,
}

impl RestorePhase {
    /// Whether it is approved, and not finished.
    pub fn is_under_way(self) -> bool {
        matches!(self, Self::Preparing | Self::Replacing)
    }
}

impl EtcdRestore {
    /// `status.phase`.
    pub fn phase(&self) -> RestorePhase {
        let status = self.status.as_ref();
        status.and_then(|status| status.phase).unwrap_or_default()
    }
}

/// What a restore does.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestorePlan {
    /// The value for the annotation `seedbed.dev/approve`.
    #[schemars(length(max = 16))]
    pub hash: String,
    /// Name of the backup, or of the surviving machine.
    #[schemars(length(max = 128))]
    pub source: String,
    /// When the backup was taken, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub source_time: Option<String>,
    /// Revision of the store in the source.
    pub revision: i64,
    /// Which writes are lost.
    #[schemars(length(max = 1024))]
    pub expected_loss: String,
    /// ID of the cluster that is replaced, hexadecimal.
    #[serde(rename = "oldClusterID")]
    #[schemars(length(max = 16))]
    pub old_cluster_id: String,
    /// What happens to each machine.
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<RestoreMachine>,
}

/// A machine in the plan of a restore.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct RestoreMachine {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Its address.
    #[schemars(length(max = 64))]
    pub address: String,
    /// Name of its member in the old cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub member: Option<String>,
    /// Founder: starts the new cluster. NewFounder: does so once you have installed it from its new machine config. Rejoins:
    /// stops, and joins the new cluster. Off: must be off, and stay off until the restore has completed.
    pub role: RestoreRole,
}

/// The part that a machine has in a restore.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum RestoreRole {
    /// Starts the new cluster.
    Founder,
    /// Starts the new cluster, once it is installed from its new machine config.
    NewFounder,
    /// Stops, and joins the new cluster.
    Rejoins,
    /// Is unreachable, and must be off.
    Off,
}
