//! Status of an `EtcdCluster`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AdoptedSecret, MachineStatus, RolloutStatus};

/// A machine whose member stays until its Node is drained.
#[derive(Clone, Debug, Deserialize, Eq, Hash, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AwaitedDrain {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub machine: String,
    /// Whether this machine was told to leave. Otherwise there are too many voters, and Seedbed chose it.
    pub requested: bool,
}

/// Observed state of the etcd cluster.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct EtcdClusterStatus {
    /// Generation of the spec that this status is about; -1 until the operator has written one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions by type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "super::schema::conditions")]
    pub conditions: Vec<Condition>,
    /// The severity of the worst finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<super::Health>,
    /// Causes only, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub findings: Vec<super::FindingStatus>,
    /// Lease of the operator that writes this status, as `namespace/name`. While nobody renews it, the status is stale.
    /// Only without a ControlPlane as its owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 320))]
    pub operator_lease: Option<String>,
    /// etcd's cluster ID, hexadecimal. Set once a member has answered.
    #[serde(default, rename = "clusterID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub cluster_id: Option<String>,
    /// Revision of etcd's store when this status was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Revision of the store before an older disk or snapshot was restored. Seedbed changes no member
    /// until the annotation `seedbed.dev/accept-rollback` has this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_revision: Option<i64>,
    /// Voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// Healthy voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_replicas: Option<i32>,
    /// Healthy voters and the size of the spec, for the printer column: `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub healthy_members: Option<String>,
    /// Label selector of the machine-config Secrets, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub selector: Option<String>,
    /// One row per member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<MemberStatus>,
    /// For a cluster on its own machines: one row per machine that has a member. Without agents, it only says what the machine
    /// has joined with, and when the certificates expire that the member serves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<MachineStatus>,
    /// Progress of the rollout to its own machines. Absent with strategy OnBoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// For a cluster on its own machines: a CA that existed before the EtcdCluster and is in use. Whoever
    /// created it controls this cluster: compare the fingerprint with that of your own CA.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["secretName".into()]))]
    pub adopted: Vec<AdoptedSecret>,
    /// What the store of the backups holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<super::BackupStatus>,
    /// The copy of keys and membership record that outlives this object, if it has machines of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<super::KeptStatus>,
    /// Decisions of the operator that must never get lost. Written before the operator acts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger: Option<Ledger>,
    /// The change of membership in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending_operation: Option<PendingOperation>,
    /// The machine whose member is removed next, as soon as its ControlPlane has drained it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited_drain: Option<AwaitedDrain>,
    /// The last 20 decisions, newest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub decisions: Vec<Decision>,
}

impl AsRef<[Condition]> for EtcdClusterStatus {
    fn as_ref(&self) -> &[Condition] {
        &self.conditions
    }
}

/// A member, as it describes itself.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the member.
    #[schemars(length(max = 128))]
    pub name: String,
    /// Member ID, hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub id: Option<String>,
    /// Name of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub machine: Option<String>,
    /// Role in Raft. Voter: counts for quorum. Learner: receives the log and does not count.
    /// Unstarted: listed, never started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<MemberRole>,
    /// It says that it is the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<bool>,
    /// Healthy, by its own answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// Version of the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub version: Option<String>,
    /// Raft term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_term: Option<i64>,
    /// Committed Raft index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_index: Option<i64>,
    /// Applied Raft index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_applied_index: Option<i64>,
    /// Entries behind the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_entries: Option<i64>,
    /// Size of the database file, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size_bytes: Option<i64>,
    /// How much of its quota the database file takes, in steps of 5 percent. Only set from 80 percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_used_percent: Option<i32>,
    /// Alarms of this member: NOSPACE, CORRUPT.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(min = 1, max = 1024)))]
    pub alarms: Vec<String>,
    /// When it stopped answering, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub silent_since: Option<String>,
    /// How long it has been unreachable while an operator was watching. A Go duration, in steps of a fifth of
    /// `nodeLoss.timeout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub silent_for: Option<String>,
    /// When these figures were read, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub last_probe_time: Option<String>,
    /// What is wrong, or what Seedbed waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32768))]
    pub message: Option<String>,
}

/// Role of a member.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum MemberRole {
    /// Counts for quorum.
    Voter,
    /// Receives the log and does not count for quorum.
    Learner,
    /// Listed, but has never started.
    Unstarted,
}

/// Decisions of the operator that must never get lost.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Ledger {
    /// How the cluster was bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founding: Option<Founding>,
    /// The etcd member of a machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["machine".into()]))]
    pub slots: Vec<MemberSlot>,
    /// IDs of removed members, hexadecimal. They must never start again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1024), inner(length(min = 1, max = 16)))]
    pub tombstones: Vec<String>,
    /// Generation of the newest member that is not an initial member. Names are never reused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_generation: Option<i64>,
    /// Machines whose new members did not start, with the number of attempts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["machine".into()]))]
    pub joins: Vec<Join>,
    /// When Seedbed last removed a lost voter by itself, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub last_replacement: Option<String>,
    /// Machines that were announced as reinstalled. A row stays while the annotation `seedbed.dev/reimaged`
    /// names the machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["machine".into()]))]
    pub reimaged_machines: Vec<Announcement>,
    /// The same as earlier versions of Seedbed recorded it. It stays until the annotation changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reimaged: Option<AnnouncedValue>,
    /// Keyspaces of the ControlPlanes that use this cluster or used it before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["uid".into()]))]
    pub keyspaces: Vec<Keyspace>,
}

/// The keys of one ControlPlane in an etcd cluster that it shares with others.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Keyspace {
    /// UID of the ControlPlane. A new ControlPlane with the same name has another UID.
    #[schemars(length(max = 36))]
    pub uid: String,
    /// UID of a later ControlPlane that has taken the running cluster back, and uses these keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub taken_back_by: Option<String>,
    /// Name of the ControlPlane.
    #[schemars(length(max = 253))]
    pub control_plane: String,
    /// `--etcd-prefix` of its API servers. It never changes. `/registry` for a ControlPlane that is older
    /// than keyspaces.
    #[schemars(length(max = 64))]
    pub prefix: String,
    /// etcd's user and role, and the common name of its API servers' client certificates.
    #[schemars(length(max = 64))]
    pub user: String,
    /// Active: the ControlPlane uses this cluster. Orphaned: the ControlPlane is gone, but its keys and user
    /// still exist. Removing: Seedbed is deleting them, as confirmed with `seedbed.dev/delete-keyspace`.
    pub phase: KeyspacePhase,
    /// Its user and role exist, and etcd requires authentication.
    pub ready: bool,
    /// The annotation `seedbed.dev/delete-keyspace` named it while its ControlPlane still used it, which has
    /// no effect. Remove the annotation, and set it again once the ControlPlane is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed_too_early: Option<bool>,
}

/// State of a keyspace.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum KeyspacePhase {
    /// Its ControlPlane uses the EtcdCluster.
    Active,
    /// Its ControlPlane is gone, but its keys and user still exist.
    Orphaned,
    /// Seedbed is deleting its keys and user, as a person has confirmed.
    Removing,
}

/// A machine whose new members did not start.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Join {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub machine: String,
    /// Number of members that did not start on it.
    pub attempts: i32,
    /// Seedbed removed its last member as unreachable or corrupt. So the machine is not about to be reimaged, and its
    /// agent may start the next member beside the old data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoins: Option<bool>,
}

/// The announcement that a machine was reinstalled. It applies to the member that the machine had at that
/// time.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Announcement {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub machine: String,
    /// Generation of the newest member at that time. The announcement does not apply to newer ones.
    pub generation: i64,
}

/// One announcement for all machines that the annotation named.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AnnouncedValue {
    /// Value of the annotation `seedbed.dev/reimaged`.
    #[schemars(length(max = 1024))]
    pub value: String,
    /// Generation of the newest member at that time. The announcement does not apply to newer ones.
    pub generation: i64,
}

/// How the cluster was founded. This happens only once.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Founding {
    /// `--initial-cluster-token`, unique to this bootstrap. Not a credential.
    #[schemars(length(max = 128))]
    pub token: String,
    /// The initial members.
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<FoundingMember>,
}

/// A founding member, as in `--initial-cluster`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FoundingMember {
    /// Name of the member.
    #[schemars(length(max = 128))]
    pub name: String,
    /// Its peer URL.
    #[serde(rename = "peerURL")]
    #[schemars(length(max = 512))]
    pub peer_url: String,
}

/// The etcd member of a machine.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberSlot {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub machine: String,
    /// 0 for initial members. Later members are numbered in the order in which they joined the cluster.
    pub generation: i64,
    /// Name of the member. An initial member has the name of its machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub name: Option<String>,
    /// Its peer URL. For initial members, see `founding`.
    #[serde(default, rename = "peerURL", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub peer_url: Option<String>,
    /// Member ID, hexadecimal. Set once it is known.
    #[serde(default, rename = "memberID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub member_id: Option<String>,
    /// This member has answered at least once.
    pub started: bool,
    /// It was added as a learner and is a voter now. Initial members are always voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promoted: Option<bool>,
}

/// A change of membership in progress.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PendingOperation {
    /// Kind of the operation: AddLearner, Promote, Remove or MoveLeader; or Window, a restart lock: the machine may
    /// restart and no member changes.
    #[schemars(length(max = 64))]
    pub kind: String,
    /// The machine to change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub machine: Option<String>,
    /// The member to change, hexadecimal.
    #[serde(default, rename = "memberID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub member_id: Option<String>,
    /// Peer URL of the member to add.
    #[serde(default, rename = "peerURL", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub peer_url: Option<String>,
    /// Name of the member to add.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub name: Option<String>,
    /// Generation of the member to add.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// The next leader, hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub target: Option<String>,
    /// Why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub reason: Option<String>,
    /// Seedbed removes a lost voter by itself, and nobody asked for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic: Option<bool>,
    /// When it was recorded, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub started_at: String,
    /// Number of attempts so far. A restart lock has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<i32>,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub message: Option<String>,
}

impl MemberStatus {
    /// What people call it: the name of its machine, or else its own.
    #[doc(hidden)]
    pub fn display_name(&self) -> &str {
        self.machine.as_ref().unwrap_or(&self.name)
    }
}

impl PendingOperation {
    /// Whether this is a window, in which a machine may restart and no member changes.
    #[doc(hidden)]
    pub fn is_window(&self) -> bool {
        self.kind == "Window"
    }

    /// Whether this is a removal that waits for the API server on its machine to stop.
    pub fn is_delayed(&self) -> bool {
        self.kind == "Remove" && self.attempts == Some(0)
    }
}

/// A decision, with the facts behind it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    /// When, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub time: String,
    /// The step.
    #[schemars(length(max = 256))]
    pub step: String,
    /// The facts behind it.
    #[schemars(length(max = 32768))]
    pub because: String,
    /// The rule that holds the step back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub held_by: Option<String>,
}

// Paths that earlier releases had.
#[doc(hidden)]
pub use self::MemberSlot as Slot;
