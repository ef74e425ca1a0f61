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
    /// The release that agents keep installed, such as `2.3.9`. Default: the program is installed once, and never changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub version: Option<String>,
    /// URL with the placeholders `{version}`, without a `v`, and `{architecture}`. Default: the official release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::program_url())]
    pub template: Option<String>,
    /// SHA-256 of the file by architecture, such as `amd64`. Default: those of the official release, which also fit a mirror. If
    /// Seedbed does not know the release, machines read its makers' checksum file, beside the download.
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

/// A forwarder on every machine, at `127.0.0.1:7445`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct NodeLocal {}

/// An endpoint that clients have got.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublishedEndpoint {
    /// IP address or DNS name.
    #[schemars(length(max = 253))]
    pub host: String,
    /// Port.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,
    /// As in the spec.
    #[serde(default, rename = "virtualIP", skip_serializing_if = "Option::is_none")]
    pub virtual_ip: Option<VirtualIp>,
    /// As in the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_local: Option<NodeLocal>,
    /// No machine uses it any more, so its virtual IP and its forwarders have stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired: Option<bool>,
}

/// How far the workers of a pool have followed a change of their cluster's endpoint or keys.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FollowingStatus {
    /// Stands for the endpoint and the keys that this is about.
    #[schemars(length(max = 64))]
    pub hash: String,
    /// The first worker that lacks them, and why. Absent: all have them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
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
