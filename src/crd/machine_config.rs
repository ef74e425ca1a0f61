//! Additions to the machine config by the user.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Installation, rules};

/// Files and commands for the machines, and the format of the user data.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineConfig {
    /// Format of the user data. CloudConfig: cloud-init's `#cloud-config`. Ignition: Ignition 3. Script: a shell script,
    /// which `seedbed deliver` runs on machines that have booted already. Default CloudConfig.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<MachineConfigFormat>,
    /// Additional files to write on the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["path".into()]))]
    pub files: Option<Vec<MachineFileSpec>>,
    /// Shell commands that run before the kubelet starts, in order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 8192)))]
    pub pre_commands: Option<Vec<String>>,
    /// Shell commands that run after the kubelet has started, in order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 8192)))]
    pub post_commands: Option<Vec<String>>,
    /// Also configure kernel modules, sysctls, the kubelet's unit and containerd. Default false: the
    /// operating system's image has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub os_preparation: Option<bool>,
    /// `{}`: the first boot installs containerd, runc, CNI plugins and the kubelet where they are missing. Implies
    /// `osPreparation`. Default: the operating system's image has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installation: Option<Installation>,
    /// Maximum size of the user data in the Secret, in bytes. Seedbed does not publish larger ones. Default
    /// 786432, which leaves room for the rest of the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 4096, max = 1048576))]
    pub size_budget_bytes: Option<i64>,
}

/// Format of the user data.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum MachineConfigFormat {
    /// cloud-init's `#cloud-config`.
    #[default]
    CloudConfig,
    /// Ignition 3, as JSON.
    Ignition,
    /// A POSIX shell script.
    Script,
}

/// A file to write on the machine. Set either `content` or `contentFrom`.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_content())]
pub struct MachineFileSpec {
    /// Absolute path on the machine.
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::absolute_path("path"))]
    pub path: String,
    /// Mode, four octal digits. Default "0600" for content from a Secret, otherwise "0644".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 4))]
    #[x_kube(validation = rules::permissions())]
    pub permissions: Option<String>,
    /// Owner and group, `user:group`. The image must have both. Default "root:root".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 65))]
    #[x_kube(validation = rules::owner())]
    pub owner: Option<String>,
    /// Content as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 262144))]
    pub content: Option<String>,
    /// Content from a Secret or ConfigMap in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_from: Option<ContentSource>,
    /// InPlace: what restarts when the file changes: kube-apiserver, kube-controller-manager, kube-scheduler, etcd, kubelet or
    /// containerd. `[]`: nothing. Default: the static pods that mount it, and containerd or the kubelet for their own settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 6))]
    pub restart: Option<Vec<FileReader>>,
}

/// A program that reads a file when it starts.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(transform = super::schema::values)]
pub enum FileReader {
    /// The API server.
    KubeApiserver,
    /// The controller manager.
    KubeControllerManager,
    /// The scheduler.
    KubeScheduler,
    /// The etcd member.
    Etcd,
    /// The kubelet.
    Kubelet,
    /// containerd. Containers keep running.
    Containerd,
}

/// Source of a file's content. Set exactly one field.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_source())]
pub struct ContentSource {
    /// A key of a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeySelector>,
    /// A key of a ConfigMap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeySelector>,
}

/// A key of a Secret or ConfigMap in the same namespace.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeySelector {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name("name"))]
    pub name: String,
    /// Key in its data.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::data_key())]
    pub key: String,
}
