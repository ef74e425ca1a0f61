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
    /// The newest data that has survived: that of a member, or the newest backup if that has more. Only without a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivors: Option<Survivors>,
    /// One of the cluster's backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<RestoredBackup>,
}

impl RestoreSource {
    /// The Secret that opens the backup. `None`: the seed's own identity does.
    pub fn identity_secret_name(&self) -> Option<&str> {
        match &self.backup {
            Some(backup) => backup.identity_secret_name.as_deref(),
            None => self.survivors.as_ref()?.identity_secret_name.as_deref(),
        }
    }
}

/// The newest data.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Survivors {
    /// As `backup.identitySecretName`, in case a backup is newer than every member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = super::rules::object_name("identitySecretName"))]
    pub identity_secret_name: Option<String>,
}

/// A backup, and the key that opens it.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoredBackup {
    /// A name from `status.backup.available` of the cluster, or `latest`.
    #[schemars(length(min = 1, max = 128))]
    pub name: String,
    /// Secret with an age identity under the key `identity`. If the EtcdRestore owns it, it is deleted at the end. Default: the
    /// seed's own identity, which opens the backups of a cluster without `backup.recipients`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = super::rules::object_name("identitySecretName"))]
    pub identity_secret_name: Option<String>,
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
    /// staged. Replacing: old members stop, and the new one starts. Recovering: it runs, the other machines join it, and
    /// the spec is applied again. Completed: the cluster is back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<RestorePhase>,
    /// What happens once it is approved. It does not change after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
    /// What the restore still looks after once the new cluster runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RestoreRecovery>,
    /// What is left for you to do.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 8192)))]
    pub to_do: Vec<String>,
}

/// What follows the start of the new cluster.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreRecovery {
    /// When the new cluster has first answered, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
    /// Machines whose kubelets have yet to restart. Absent: none has been asked yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = RestoreRecovery::MAX_PENDING), inner(length(min = 1, max = 253)))]
    pub pending_kubelets: Option<Vec<String>>,
    /// Why the first of them has not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub kubelet_failure: Option<String>,
    /// Machines that keep the data from before the restore, until the annotation `seedbed.dev/delete-old-data` is `true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128), inner(length(min = 1, max = 63)))]
    pub old_data_on: Vec<String>,
    /// The entries of `toDo` that Seedbed cannot tell to be done.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 8192)))]
    pub notes: Vec<String>,
}

impl RestoreRecovery {
    /// Most kubelets whose restart is tried again: as many Nodes as Kubernetes supports.
    pub const MAX_PENDING: usize = 5000;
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
    /// The new cluster runs, and the rest is coming back.
    Recovering,
    /// The cluster is back.
    Completed,
}

impl RestorePhase {
    /// Whether it is approved, and the new cluster does not run yet. No other restore may begin meanwhile.
    pub fn is_under_way(self) -> bool {
        matches!(self, Self::Preparing | Self::Replacing)
    }

    /// Whether the new cluster has taken the place of the old one.
    pub fn has_replaced(self) -> bool {
        matches!(self, Self::Recovering | Self::Completed)
    }

    /// Whether a plan has been approved.
    pub fn has_begun(self) -> bool {
        self.is_under_way() || self.has_replaced()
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
    /// What stops working meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub expected_outage: Option<String>,
    /// ID of the cluster that is replaced, hexadecimal.
    #[serde(rename = "oldClusterID")]
    #[schemars(length(max = 16))]
    pub old_cluster_id: String,
    /// What happens to each machine.
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<RestoreMachine>,
}

impl RestorePlan {
    /// The name of the backup. `None`: the source is a survivor.
    pub fn backup(&self) -> Option<&str> {
        self.source_time.as_ref().map(|_| &*self.source)
    }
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
