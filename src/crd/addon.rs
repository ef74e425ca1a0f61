//! Manifests for the workload cluster.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ContentSource, rules};

/// Manifests that the operator applies to the workload cluster. Set either `content` or `contentFrom`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_content())]
pub struct Addon {
    /// Name in the status and in messages.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::label_value("name"))]
    pub name: String,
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
    /// Hash of the content that was last applied whole. Absent: none was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub hash: Option<String>,
    /// Number of objects in that content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<i32>,
    /// Why the present content is not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub message: Option<String>,
}
