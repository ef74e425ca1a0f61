//! Status of a `ControlPlane`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{AddonStatus, RolloutStatus, VirtualIpStatus};

/// Observed state of the control plane.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ControlPlaneStatus {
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
    /// Causes only, the worst first. They include those of its etcd and of its NodePools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub findings: Vec<super::FindingStatus>,
    /// Version that all machines run: their API servers, not their kubelets. While an upgrade is under way, some run a later
    /// one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub version: Option<String>,
    /// Version that all API servers run already, while `version` waits for kubelets that have yet to get their settings of it.
    /// An earlier minor version is refused from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub api_server_version: Option<String>,
    /// Versions in the machine configs. An upgrade to a later minor version goes through those before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published: Option<PublishedVersions>,
    /// Machines that serve or will serve, without spares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// Machines whose API server answers and whose Node is Ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_replicas: Option<i32>,
    /// Ready and desired machines, for the printer column: `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub ready_machines: Option<String>,
    /// Label selector of the machine-config Secrets, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub selector: Option<String>,
    /// URL of the API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub endpoint: Option<String>,
    /// Who has `endpoint.virtualIP`. Absent: nobody, or it is unknown.
    #[serde(default, rename = "virtualIP", skip_serializing_if = "Option::is_none")]
    pub virtual_ip: Option<VirtualIpStatus>,
    /// The operator runs in the cluster of this control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub self_hosted: Option<bool>,
    /// One row per addon.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub addons: Vec<AddonStatus>,
    /// The endpoint at which the seed itself has last reached the cluster, as `host:port`. Absent: it may have no route there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub reached_endpoint: Option<String>,
    /// The webhook that makes `WritesAccepted` false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_webhook: Option<super::FailingWebhook>,
    /// What makes `PodsWorking` false.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub node_faults: Vec<super::NodeFault>,
    /// Since when it has been healthy with its settings, and what it waits for with `rollout.follows`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wave: Option<super::WaveStatus>,
    /// The state of each entry of `spec.kubeconfigs`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub kubeconfigs: Vec<super::KubeconfigStatus>,
    /// Static pods of the control plane and pods of the `components` that crash or cannot start, one for each component.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub failing_pods: Vec<FailingPod>,
    /// kube-proxy, the DaemonSets of the network plugin, CoreDNS, the built-in addons, and an operator that runs in this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub components: Vec<ComponentStatus>,
    /// True if the cluster has NetworkPolicies, and the pod check has got past its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unenforced_network_policies: Option<bool>,
    /// Nodes on which it has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), inner(length(max = 253)))]
    pub unenforcing_nodes: Vec<String>,
    /// What a change of the endpoint waits for, or who still uses the previous one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub endpoint_change: Option<String>,
    /// Lease of the operator that writes this status, as `namespace/name`. While nobody renews it, the status is stale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 320))]
    pub operator_lease: Option<String>,
    /// Name of the EtcdCluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub etcd_cluster: Option<String>,
    /// ID of the etcd cluster that has got kubeadm's objects. They are applied again after a restore.
    #[serde(
        default,
        rename = "etcdClusterID",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 16))]
    pub etcd_cluster_id: Option<String>,
    /// Healthy voters and members, for the printer column: `3/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub etcd_members: Option<String>,
    /// One row per machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<MachineStatus>,
    /// Machines that are unreachable, are leaving, or have left lately.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub out_of_service: Vec<super::OutOfService>,
    /// Set while the next Node has to wait for another object, or for `rollout.waitFor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<super::TurnStatus>,
    /// Progress of the rollout to running machines. Absent with strategy OnBoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// Certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<CertificatesStatus>,
    /// What the store of the backups holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<super::BackupStatus>,
    /// The copy of keys and membership record that outlives this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<KeptStatus>,
    /// Every image that the cluster needs, with its tag.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 512)))]
    pub images: Vec<String>,
    /// Defaults that were applied, by field path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::resolved")]
    pub resolved: Option<BTreeMap<String, String>>,
}

impl AsRef<[Condition]> for ControlPlaneStatus {
    fn as_ref(&self) -> &[Condition] {
        &self.conditions
    }
}

/// A DaemonSet or Deployment that the whole cluster depends on.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentStatus {
    /// Its namespace.
    #[schemars(length(max = 253))]
    pub namespace: String,
    /// Its name.
    #[schemars(length(max = 253))]
    pub name: String,
    /// How many of its pods are ready.
    pub ready: i32,
    /// How many it should have.
    pub desired: i32,
    /// The Node that has all of CoreDNS's pods, although another one could take some.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub only_node: Option<String>,
}

/// A pod of the workload cluster that crashes or cannot start.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailingPod {
    /// Its namespace.
    #[schemars(length(max = 253))]
    pub namespace: String,
    /// Its name.
    #[schemars(length(max = 253))]
    pub name: String,
    /// Name of its Node.
    #[schemars(length(max = 253))]
    pub node: String,
    /// The container that keeps crashing. Absent: it does not start at all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub crashing_container: Option<String>,
    /// What is wrong.
    #[schemars(length(max = 1024))]
    pub message: String,
}

/// Versions in the machine configs.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublishedVersions {
    /// Version of Kubernetes.
    #[schemars(length(max = 32))]
    pub version: String,
    /// Tag of etcd's image, where `spec.etcd` has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub etcd_image_tag: Option<String>,
    /// The endpoint that clients get. It follows `spec.endpoint` once that is proven to lead to this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<super::PublishedEndpoint>,
    /// The one before. API servers keep its host in their certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_endpoint: Option<super::PublishedEndpoint>,
    /// How many steps of rotations each key has made on all machines of the control plane. Workers follow these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 16))]
    pub keys: Option<std::collections::BTreeMap<String, i32>>,
}

/// A machine of a control plane, or of an EtcdCluster on machines of its own.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineStatus {
    /// Name of the machine.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Name of its machine-config Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub secret_name: Option<String>,
    /// Revision of the machine config: a hash of what the machine should be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub revision: Option<String>,
    /// Revision that the machine runs. Absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub running_revision: Option<String>,
    /// Files that were edited on the machine since it booted, or added to its static pod manifests. Only with an agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 512)))]
    pub drift: Vec<String>,
    /// The agent on the machine, once it has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentStatus>,
    /// Earliest expiry of the serving certificates of the machine's API server and etcd member, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub certificates_expire: Option<String>,
    /// Expiry of each serving certificate of the machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub served_certificates: Vec<ServedCertificate>,
    /// Its API server answers `/readyz` on the machine's own address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_server_ready: Option<bool>,
    /// Its Node is Ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_ready: Option<bool>,
    /// True while its kubelet does not answer, although the machine does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet_down: Option<bool>,
    /// True while its Node has the taint of a full disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_pressure: Option<bool>,
    /// Somebody else than Seedbed has cordoned its Node, so nothing repairs the machine over SSH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cordoned: Option<bool>,
    /// Version of its kubelet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub kubelet_version: Option<String>,
    /// ID of its etcd member, hexadecimal.
    #[serde(
        default,
        rename = "etcdMemberID",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 16))]
    pub etcd_member_id: Option<String>,
    /// It is a spare: nothing runs on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare: Option<bool>,
    /// What is wrong, or what Seedbed waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32768))]
    pub message: Option<String>,
}

/// A serving certificate of a machine.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServedCertificate {
    /// Who serves it: `kube-apiserver`, `etcd`, `etcd-peer`, `kubelet` or `seedbed-agent`, and `kube-controller-manager` or
    /// `kube-scheduler` if they listen on the machine's address.
    #[schemars(length(max = 32))]
    pub name: String,
    /// When it expires, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub expires: String,
}

/// The agent on a machine.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AgentStatus {
    /// Version of the agent.
    #[schemars(length(max = 64))]
    pub version: String,
    /// When the agent last answered, RFC 3339. Absent while it answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub last_seen: Option<String>,
}

/// Certificates of the control plane.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificatesStatus {
    /// When the first certificate expires, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub earliest_expiry: Option<String>,
    /// Which certificate that is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub earliest_expiry_of: Option<String>,
    /// CAs and keys that existed before the ControlPlane and are in use. Whoever created them controls this cluster:
    /// compare the fingerprints with those of your own CAs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 5))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["secretName".into()]))]
    pub adopted: Vec<AdoptedSecret>,
    /// The rotation or extension that is requested or under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<super::RotationStatus>,
}

/// The copy of keys and ledger that outlives an object.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeptStatus {
    /// Name of its Secret, which stays until you delete it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub secret_name: Option<String>,
    /// When this object took the running cluster of an earlier one back from that Secret, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub taken_back: Option<String>,
    /// Why the copy cannot be written, which Secrets have lost a key that it has, or why another copy is not used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub message: Option<String>,
}

/// A Secret that existed before its owner and is in use.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdoptedSecret {
    /// Name of the Secret.
    #[schemars(length(max = 253))]
    pub secret_name: String,
    /// `sha256:` and the hash of its certificate, or of its public key for service accounts, hexadecimal. Absent for
    /// encryption keys, which have no public part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    pub fingerprint: Option<String>,
}
