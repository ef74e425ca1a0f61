//! `EtcdCluster`: the members of one etcd cluster, stacked or on their own machines.

use k8s_openapi::api::core::v1::EnvVar;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use super::{
    Agent, Arg, Certificates, EtcdClusterStatus, Kubelet, Machine, MachineConfig, NodeLoss, Patch,
    Rollout, RolloutStrategy, rules,
};

/// One etcd cluster.
///
/// A ControlPlane with stacked etcd creates and owns one, and Seedbed reverts changes to it. An EtcdCluster
/// that you create runs on its own machines, and ControlPlanes can use it.
#[derive(Clone, Debug, CustomResource, Deserialize, PartialEq, Serialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "EtcdCluster",
    namespaced,
    status = "EtcdClusterStatus",
    shortname = "etcdc",
    category = "seedbed",
    derive = "PartialEq",
    doc = "One etcd cluster. A ControlPlane with stacked etcd creates and owns one, and Seedbed reverts changes to it. An EtcdCluster that you create runs on its own machines, and ControlPlanes can use it.",
    scale(
        spec_replicas_path = ".spec.size",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(name = "Version", type_ = "string", json_path = ".spec.version"),
    printcolumn(
        name = "Members",
        type_ = "string",
        json_path = ".status.healthyMembers",
        description = "Healthy voters and the size of the spec."
    ),
    printcolumn(name = "Health", type_ = "string", json_path = ".status.health"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.findings[0].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Cluster ID",
        type_ = "string",
        json_path = ".status.clusterID",
        priority = 1
    ),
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
    validation = rules::within_inventory("size"),
    validation = rules::one_way("dataDir", "'/var/lib/etcd'"),
    validation = rules::one_way("certificates.keyAlgorithm", "'ECDSA-P256'"),
    validation = rules::one_way("certificates.directory", "'/etc/kubernetes/pki'"),
    validation = rules::agent_for_in_place(),
    validation = rules::members_to_reprovision()
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdClusterSpec {
    /// etcd version such as `3.7.5`; the image tag follows from it.
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::etcd_version())]
    pub version: String,
    /// Number of voters: 1, 3, 5 or 7.
    #[schemars(range(min = 1, max = 7))]
    #[x_kube(validation = rules::odd_count("size"))]
    pub size: i32,
    /// The inventory. Machines beyond `size` are spares.
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[x_kube(validation = rules::unique_addresses())]
    #[x_kube(validation = rules::one_address_family())]
    pub machines: Vec<Machine>,
    /// Repository of the image. Default `registry.k8s.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::image_repository("imageRepository"))]
    pub image_repository: Option<String>,
    /// Tag of the image. Default `<version>-0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200))]
    #[x_kube(validation = rules::image_tag())]
    pub image_tag: Option<String>,
    /// Data directory on the machine. Default `/var/lib/etcd`. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::folder("dataDir"))]
    pub data_dir: Option<String>,
    /// Arguments of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub extra_args: Option<Vec<Arg>>,
    /// Environment variables of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::env_vars")]
    pub extra_envs: Option<Vec<EnvVar>>,
    /// Additional subject alternative names of the server certificates.
    #[serde(
        default,
        rename = "serverCertSANs",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 512), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = rules::sans("serverCertSANs"))]
    pub server_cert_sans: Option<Vec<String>>,
    /// Additional subject alternative names of the peer certificates.
    #[serde(
        default,
        rename = "peerCertSANs",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 512), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = rules::sans("peerCertSANs"))]
    pub peer_cert_sans: Option<Vec<String>>,
    /// Certificates and keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Certificates>,
    /// When and how to remove a lost member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_loss: Option<NodeLoss>,
    /// Kubelets of the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet: Option<Kubelet>,
    /// Patches with target etcd or kubeletconfiguration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::patch_targets(&["etcd", "kubeletconfiguration"]))]
    pub patches: Option<Vec<Patch>>,
    /// Files and commands for the machines, and the format of the user data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_config: Option<MachineConfig>,
    /// The agent that reports and updates the files of the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Agent>,
    /// How changes reach machines that run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// Backups, with the keys that make them usable. Default with agents: hourly, on the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<super::Backup>,
    /// Checks of arguments, settings and patches that only warn. A refusal names its check, unless that guards quorum,
    /// identity or other tenants. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub ignore_checks: Option<Vec<super::Check>>,
    /// Pause reconciliation of this object. Everything that exists stays. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
}

impl EtcdClusterSpec {
    /// `rollout.reboot`.
    pub fn reboot(&self) -> Option<&super::RolloutReboot> {
        self.rollout.as_ref()?.reboot.as_ref()
    }

    /// Whether an agent runs on its machines.
    pub fn has_agent(&self) -> bool {
        self.agent.as_ref().and_then(|agent| agent.enabled) == Some(true)
    }

    /// The backups that are taken: `backup`, or the default of a cluster with agents.
    pub fn backups(&self) -> Option<super::Backup> {
        super::Backup::in_force(self.backup.as_ref(), self.has_agent())
    }

    /// Whether its status says what machines run: by their agents or, if they are reimaged, by what they have joined with.
    pub fn reports_revisions(&self) -> bool {
        let strategy = self.rollout.as_ref().and_then(|rollout| rollout.strategy);
        self.has_agent() || strategy == Some(RolloutStrategy::Reprovision)
    }
}
