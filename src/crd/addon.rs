//! Manifests for the workload cluster.

use std::fmt;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ContentSource, rules};

/// Manifests that the operator applies to the workload cluster. Set one of `builtin`, `content` and `contentFrom`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_addon_source())]
pub struct Addon {
    /// Name in the status and in messages.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::label_value("name"))]
    pub name: String,
    /// An addon whose manifests Seedbed renders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub builtin: Option<Builtin>,
    /// Objects as YAML documents, as for `kubectl apply`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 262144))]
    pub content: Option<String>,
    /// The same from a Secret or ConfigMap in the same namespace, as text or compressed with gzip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_from: Option<ContentSource>,
    /// OnChange: apply the objects whenever the content changes. Once: create those that are missing, and then leave them to
    /// another tool. Default OnChange.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<AddonPolicy>,
    /// Do not apply it. With only a name, this leaves out an addon of the preset. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
}

/// An addon whose manifests Seedbed renders.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Builtin {
    /// flannel: the pod network. network-policies: enforces NetworkPolicies. metrics-server: serves `kubectl top` and autoscalers.
    pub name: BuiltinName,
    /// Tag of its image, such as `v0.29.0`. Only you change it; `seedbed plan` names newer ones.
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::addon_version())]
    pub version: String,
    /// Repository of its image. Default: `spec.imageRepository` if that names a mirror, or else the repository of its makers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::image_repository("imageRepository"))]
    pub image_repository: Option<String>,
}

/// The built-in addons.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(transform = super::schema::values)]
pub enum BuiltinName {
    /// Flannel, with VXLAN.
    Flannel,
    /// kube-network-policies.
    NetworkPolicies,
    /// metrics-server.
    MetricsServer,
}

impl BuiltinName {
    /// The name as a spec has it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Flannel => "flannel",
            Self::NetworkPolicies => "network-policies",
            Self::MetricsServer => "metrics-server",
        }
    }
}

impl fmt::Display for BuiltinName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// When an addon is applied.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum AddonPolicy {
    /// Whenever its content changes.
    #[default]
    OnChange,
    /// Until all its objects have existed once.
    Once,
}

/// What has become of an addon.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddonStatus {
    /// Name of the addon.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Hash of the content that was last applied whole, or of the settings of a built-in addon. Absent: none was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub hash: Option<String>,
    /// Number of objects in that content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<i32>,
    /// ID of the etcd cluster that it was applied to. After a restore, it is applied again.
    #[serde(
        default,
        rename = "etcdClusterID",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 16))]
    pub etcd_cluster_id: Option<String>,
    /// Why the present content is not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub message: Option<String>,
}
