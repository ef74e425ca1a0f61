//! What servers need that were not made for Kubernetes: a way in, programs, and an address in common.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// How `seedbed deliver` and `seedbed reset` reach a machine. The operator never does.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Ssh {
    /// `[user@]host`, or an alias of your SSH configuration. Default: `address`, else `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::ssh_destination())]
    pub destination: Option<String>,
}

/// Where the first boot gets the programs that a machine lacks. The kubelet comes from `kubelet.source`, or else from the
/// official releases.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Installation {
    /// containerd: an archive with the directory `bin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containerd: Option<Download>,
    /// runc: the binary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runc: Option<Download>,
    /// The reference CNI plugins: an archive of binaries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cni_plugins: Option<Download>,
}

/// A file on a web server.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Download {
    /// URL with the placeholders `{version}`, without a `v`, and `{architecture}`. Default: the official release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::program_url())]
    pub template: Option<String>,
    /// SHA-256 of the file by architecture, such as `amd64`. Default: those of the official release, which also fit a mirror.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::checksums")]
    #[x_kube(validation = rules::architectures())]
    pub sha256: Option<BTreeMap<String, String>>,
}

/// An address that the control-plane machines share.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct VirtualIp {
    /// A free address in the machines' network. Default: `endpoint.host`; required if that is a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 45))]
    #[x_kube(validation = rules::machine_address())]
    pub address: Option<String>,
    /// Network interface that gets it. Default: the one that has the machine's `address`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 15))]
    #[x_kube(validation = rules::label_value("interface"))]
    pub interface: Option<String>,
}

/// Who has the virtual IP.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct VirtualIpStatus {
    /// The machine that holds it.
    #[schemars(length(max = 63))]
    pub machine: String,
    /// Since when, by that machine's clock, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub since: Option<String>,
}
