//! Replacing and extending the keys of a control plane.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Replaces keys while the cluster runs.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rotation {
    /// Replace keys that were made before this time, RFC 3339, once it has come. A rotation under way finishes first.
    /// `seedbed rotate` sets it to now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub after: Option<String>,
    /// Which keys. Default: all that the control plane has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 6))]
    pub keys: Option<Vec<RotationKey>>,
}

/// A key that can be rotated.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
pub enum RotationKey {
    /// Signs kubeconfigs, API servers and kubelets.
    #[serde(rename = "ClusterCA")]
    ClusterCa,
    /// Signs etcd's members and clients.
    #[serde(rename = "EtcdCA")]
    EtcdCa,
    /// Signs the API servers as clients of aggregated APIs.
    #[serde(rename = "FrontProxyCA")]
    FrontProxyCa,
    /// Signs the agents, and the operator as their client.
    #[serde(rename = "AgentCA")]
    AgentCa,
    /// Signs service-account tokens.
    ServiceAccount,
    /// Encrypts Secrets and ConfigMaps in etcd.
    Encryption,
}

impl RotationKey {
    /// Every key, in the order of the enum.
    pub const ALL: [Self; 6] = [
        Self::ClusterCa,
        Self::EtcdCa,
        Self::FrontProxyCa,
        Self::AgentCa,
        Self::ServiceAccount,
        Self::Encryption,
    ];

    /// The name as the API spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ClusterCa => "ClusterCA",
            Self::EtcdCa => "EtcdCA",
            Self::FrontProxyCa => "FrontProxyCA",
            Self::AgentCa => "AgentCA",
            Self::ServiceAccount => "ServiceAccount",
            Self::Encryption => "Encryption",
        }
    }
}

/// How far a rotation has come.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
pub enum RotationPhase {
    /// It cannot be done, and nothing has changed.
    Refused,
    /// It has yet to begin.
    Pending,
    /// Machines learn of the new keys. The old ones still sign.
    Trusting,
    /// The new keys sign. The old ones are still accepted.
    Switching,
    /// The old keys are removed, and encrypted objects are rewritten.
    Retiring,
    /// Machines get new certificates of the same CAs.
    Extending,
}

/// A rotation or an extension that is requested or under way.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RotationStatus {
    /// How far it has come.
    pub phase: RotationPhase,
    /// The keys that it is about.
    #[schemars(length(max = 6))]
    pub keys: Vec<RotationKey>,
    /// What it waits for.
    #[schemars(length(max = 4096))]
    pub message: String,
    /// Set while it waits for a person: the value of the annotation `seedbed.dev/approve` that retires the old keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub hash: Option<String>,
}

/// Encryption at rest.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    /// Encrypt Secrets and ConfigMaps in etcd. A running cluster needs `rollout.strategy: InPlace` for that, and its objects
    /// are rewritten. Default false (profile Hardened: true). Cannot be turned off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
}
