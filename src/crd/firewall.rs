//! Exceptions from what Seedbed closes by default.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// What to leave open. Each field is false by default.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Firewall {
    /// Flannel takes packets from hosts that are no Nodes.
    #[serde(
        default,
        rename = "allowAnyVXLANSource",
        skip_serializing_if = "Option::is_none"
    )]
    pub allow_any_vxlan_source: Option<bool>,
    /// Flannel may run, unencrypted, between public addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_public_addresses: Option<bool>,
    /// Pods on servers may reach the metadata service, which has the cluster's keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_metadata_service: Option<bool>,
}
