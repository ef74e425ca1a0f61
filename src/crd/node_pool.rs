//! `NodePool`: machines that join a control plane as workers.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Taint;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use super::{
    Agent, AgentStatus, Arg, LocalObjectReference, MachineConfig, NodeKubelet, Patch,
    ServedCertificate, WorkerRollout, WorkerRolloutStatus, rules,
};

/// Workers of one ControlPlane: listed machines, or any number of machines from one Secret.
#[derive(Clone, Debug, CustomResource, Deserialize, PartialEq, Serialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "NodePool",
    namespaced,
    status = "NodePoolStatus",
    shortname = "np",
    category = "seedbed",
    derive = "PartialEq",
    doc = "Workers of one ControlPlane: listed machines, or any number of machines from one Secret.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Control Plane",
        type_ = "string",
        json_path = ".spec.controlPlaneRef.name"
    ),
    printcolumn(name = "Desired", type_ = "integer", json_path = ".status.replicas"),
    printcolumn(name = "Joined", type_ = "integer", json_path = ".status.joinedReplicas"),
    printcolumn(name = "Nodes Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Health", type_ = "string", json_path = ".status.health"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.findings[0].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Paused",
        type_ = "boolean",
        json_path = ".spec.paused",
        priority = 1
    ),
    printcolumn(
        name = "Machine",
        type_ = "string",
        json_path = ".status.findings[0].machine",
        priority = 1
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    ),
    validation = rules::name_fits_labels()
)]
#[x_kube(
    validation = rules::one_kind_of_pool(),
    validation = rules::replicas_of_listed_pool(),
    validation = rules::agents_of_listed_pool(),
    validation = rules::agent_for_in_place()
)]
// The derived functions are only called by those in `preset.rs`.
#[serde(rename_all = "camelCase", remote = "Self")]
#[schemars(!remote)]
pub struct NodePoolSpec {
    /// Which fields come from the preset of its ControlPlane.
    #[serde(skip)]
    #[doc(hidden)]
    pub supplied: super::Supplied,
    /// The ControlPlane to join. Immutable.
    #[x_kube(validation = rules::immutable("controlPlaneRef"))]
    pub control_plane_ref: LocalObjectReference,
    /// Kubernetes version of the kubelets. Default: the control plane's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::kubernetes_version())]
    pub version: Option<String>,
    /// Listed pool: the machines. The list may be empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Option<Vec<Worker>>,
    /// Open pool: how many Nodes it may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 5000))]
    pub max_nodes: Option<i32>,
    /// Listed pool: how many of the machines are used. Default all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 512))]
    pub replicas: Option<i32>,
    /// Labels of the Nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::labels")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Taints of the Nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::taints")]
    pub taints: Option<Vec<Taint>>,
    /// Kubelets of the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet: Option<NodeKubelet>,
    /// Patches with target kubeletconfiguration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::patch_targets(&["kubeletconfiguration"]))]
    pub patches: Option<Vec<Patch>>,
    /// Bootstrap tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Token>,
    /// How to drain the Node of a machine that leaves the pool, and all Nodes when the pool is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Drain>,
    /// Kubelet serving certificates signed by the cluster CA. Default false; true if the ControlPlane has profile
    /// Hardened, whose API servers trust no others.
    #[serde(
        default,
        rename = "serverTLSBootstrap",
        skip_serializing_if = "Option::is_none"
    )]
    pub server_tls_bootstrap: Option<bool>,
    /// Files and commands for the machines, and the format of the user data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_config: Option<MachineConfig>,
    /// Listed pool: the agent on each machine. The ControlPlane needs agents, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Agent>,
    /// How changes reach workers that run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<WorkerRollout>,
    /// Checks of arguments, settings and patches that only warn. A refusal names its check, unless that guards quorum,
    /// identity or other tenants. Those of the ControlPlane apply, too. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub ignore_checks: Option<Vec<super::Check>>,
    /// Pause reconciliation of this object. Everything that exists stays. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
}

impl NodePoolSpec {
    /// `rollout.reboot`.
    pub fn reboot(&self) -> Option<&super::RolloutReboot> {
        self.rollout.as_ref()?.reboot.as_ref()
    }

    /// `rollout.waitFor`, or else that of the `control_plane`.
    pub fn wait_for<'a>(
        &'a self,
        control_plane: &'a super::ControlPlaneSpec,
    ) -> &'a [super::WaitFor] {
        let rollout = self.rollout.as_ref();
        let own = rollout.and_then(|rollout| rollout.wait_for.as_deref());
        own.unwrap_or_else(|| control_plane.wait_for())
    }

    /// `rollout.onDrainTimeout`, or its default.
    pub fn on_drain_timeout(&self) -> super::OnDrainTimeout {
        self.rollout
            .as_ref()
            .and_then(|rollout| rollout.on_drain_timeout)
            .unwrap_or_default()
    }

    /// Whether an agent runs on its machines.
    pub fn has_agent(&self) -> bool {
        self.agent.as_ref().and_then(|agent| agent.enabled) == Some(true)
    }
}

/// A Node that is being drained.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainStatus {
    /// Name of the Node.
    #[schemars(length(max = 253))]
    pub name: String,
    /// When its drain began, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
}

/// A worker of a listed pool.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Worker {
    /// The Node's name: a DNS-1123 subdomain.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::node_name())]
    pub name: String,
    /// Rack, zone or host group, which the Node gets as label `topology.kubernetes.io/zone`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::label_value("failureDomain"))]
    pub failure_domain: Option<String>,
    /// The operating system's hostname, if it differs from the name. Sets `--hostname-override`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = rules::hostname())]
    pub hostname: Option<String>,
    /// Socket of the container runtime. Default `unix:///run/containerd/containerd.sock`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::cri_socket())]
    pub cri_socket: Option<String>,
    /// Labels of the Node, in addition to those of the pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::labels")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Taints of the Node. Absent: those of the pool; `[]`: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::taints")]
    pub taints: Option<Vec<Taint>>,
    /// `resolvConf` of the kubelet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::absolute_path("resolvConf"))]
    pub resolv_conf: Option<String>,
    /// Arguments of this machine's kubelet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub kubelet_extra_args: Option<Vec<Arg>>,
    /// Patches of this machine, applied after those of the pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub patches: Option<Vec<Patch>>,
    /// IP address of the Node. The kubelet's serving certificate then names no other, except those of this machine's argument
    /// `node-ip`. Default: the kubelet chooses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 45))]
    #[x_kube(validation = rules::machine_address())]
    pub address: Option<String>,
    /// The Node's `spec.providerID`, by which a cloud provider or an autoscaler knows the machine. A Node keeps its first one.
    #[serde(
        default,
        rename = "providerID",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = rules::provider_id())]
    pub provider_id: Option<String>,
    /// How `seedbed deliver` and `seedbed reset` reach the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<super::Ssh>,
}

/// Bootstrap tokens of a pool.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// Lifetime of a token, a Go duration of 1m to 24h. Default 15m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("ttl", "1m", "24h"))]
    pub ttl: Option<String>,
}

/// How to drain a Node.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    /// How long a drain may take before `rollout.onDrainTimeout` applies, a Go duration. Default 10m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("timeout", "1s", "24h"))]
    pub timeout: Option<String>,
}

/// Observed state of the pool.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodePoolStatus {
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
    /// Set once the endpoint or the keys of its cluster have changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub following: Option<super::FollowingStatus>,
    /// Machines the pool should have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i32>,
    /// Machines whose Node exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined_replicas: Option<i32>,
    /// Machines whose Node is Ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_replicas: Option<i32>,
    /// Machines that run the version and revision of the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to_date_replicas: Option<i32>,
    /// Label selector of the machine-config Secrets, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub selector: Option<String>,
    /// Listed pool: one row per machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub machines: Vec<WorkerStatus>,
    /// Nodes that are being drained.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub draining: Vec<DrainStatus>,
    /// Machines that are unreachable, are leaving, or have left lately.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 512))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub out_of_service: Vec<super::OutOfService>,
    /// Set while the next Node has to wait for another object, or for `rollout.waitFor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turn: Option<super::TurnStatus>,
    /// Progress of the rollout to running workers. Absent with strategy OnBoot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<WorkerRolloutStatus>,
    /// Open pool: name of the machine-config Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub secret_name: Option<String>,
    /// Open pool: when the token in it expires, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub token_expiry: Option<String>,
}

impl AsRef<[Condition]> for NodePoolStatus {
    fn as_ref(&self) -> &[Condition] {
        &self.conditions
    }
}

/// A worker of a listed pool.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkerStatus {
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
    /// Expiry of each serving certificate of the machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub served_certificates: Vec<ServedCertificate>,
    /// When its token expires, RFC 3339; absent once it has joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub token_expiry: Option<String>,
    /// Its Node exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<bool>,
    /// True while its Node is gone, although its kubelet still runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_deleted: Option<bool>,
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
    /// What is wrong, or what Seedbed waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32768))]
    pub message: Option<String>,
}
