//! The report of an agent on its machine, which the operator reads.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{BOOTSTRAP_KUBECONFIG, FileContent, Overwritten, json};
use crate::domain::{KubeVersion, sha256_hex};

/// Folders that every agent reports.
const SEEN_FOLDERS: [&str; 2] = ["/etc/kubernetes", "/etc/seedbed"];

/// Files with lines that only the first boot reads, and the prefixes of these lines.
const FIRST_BOOT_LINES: [(&str, &[&str]); 3] = [
    (BOOTSTRAP_KUBECONFIG, &["token: "]),
    (
        "/etc/kubernetes/manifests/etcd.yaml",
        &["- --initial-cluster", "- --name="],
    ),
    ("/etc/seedbed/etcd-guard", &["name=", "data=", "set -- "]),
];

/// Free bytes on the disk of its agent without which nothing restarts on a machine. A new pod takes some for its layers
/// and logs, and etcd 64 MB at a time for its write-ahead log.
pub const MIN_FREE_SPACE: u64 = 256 << 20;

/// What a machine has according to its agent, like the `status` of a Kubernetes object. Fields of later releases are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MachineReport {
    /// Name of the machine.
    pub machine: String,
    /// Release of the agent.
    pub release: String,
    /// Time by the machine's clock. `None`: an earlier release does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<Timestamp>,
    /// All files in the folders that the agent sees, by path.
    pub files: Vec<ReportedFile>,
    /// Paths of files that differ from what the machine config or the operator has last written, including deleted ones.
    #[serde(default)]
    pub edited: Vec<String>,
    /// Edited files that the operator may overwrite: they exist, and it or the machine config wrote them before.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub overwritable: BTreeMap<String, Overwritten>,
    /// Expiry of the certificates that static pods have read at start, by path of their kubeconfigs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificates: BTreeMap<String, Timestamp>,
    /// The last change that restarts something. `None`: there was none yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartProgress>,
    /// Something answers neither with the new files of this change nor with its old ones.
    #[serde(default)]
    pub rollback_failed: bool,
    /// The machine's API server does not listen, or says that it is not ready, although it has had minutes to start.
    #[serde(default)]
    pub api_server_down: bool,
    /// The machine has cgroup v1, and its kubelet lacks the setting that later releases need to accept it.
    #[serde(default)]
    pub cgroup_v1: bool,
    /// The certificate of a worker's kubelet has expired, and it has no other identity to request the next one with.
    #[serde(default)]
    pub kubelet_expired: bool,
    /// Less than [`MIN_FREE_SPACE`] is left.
    #[serde(default)]
    pub disk_pressure: bool,
    /// Release of the kubelet that somebody has installed, which may not run yet. `None`: it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installed_kubelet: Option<KubeVersion>,
}

/// Progress of a change that restarts static pods or the kubelet.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartProgress {
    /// The operator's name for it.
    pub name: String,
    /// The present step. `None`: the change is over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// Why the old files come back, or have come back; `None`: the new ones are in place, or will be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
}

/// A file without its content.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedFile {
    /// Absolute path.
    pub path: String,
    /// Permission bits, for example `0o600`.
    #[serde(with = "json::octal")]
    pub mode: u32,
    /// SHA-256 of its [`lasting`] content, hexadecimal.
    pub sha256: String,
}

/// Whether this is the path of one of the agent's [notes](super::notes), and of no file.
pub(super) fn is_note(path: &str) -> bool {
    path.starts_with("/etc/seedbed/notes/")
}

/// The folders that an agent sees, including everything below. `certificates_dir` is kubeadm's `certificatesDir`.
pub fn seen_folders(certificates_dir: &str) -> Vec<String> {
    let mut folders = SEEN_FOLDERS.map(str::to_owned).to_vec();
    if !SEEN_FOLDERS
        .iter()
        .any(|folder| Path::new(certificates_dir).starts_with(folder))
    {
        folders.push(certificates_dir.to_owned());
    }
    folders
}

/// The content of a file without the lines that only the first boot reads, which may differ on otherwise equal machines.
pub fn lasting<'a>(path: &str, content: &'a [u8]) -> Cow<'a, [u8]> {
    let mut files = FIRST_BOOT_LINES.iter();
    let Some((_, starts)) = files.find(|(of, _)| *of == path) else {
        return Cow::Borrowed(content);
    };
    let lasts = |line: &&[u8]| {
        let line = line.trim_ascii_start();
        !starts
            .iter()
            .any(|start| line.starts_with(start.as_bytes()))
    };
    let lines = content.split_inclusive(|byte| *byte == b'\n');
    let lines: Vec<&[u8]> = lines.filter(lasts).collect();
    Cow::Owned(lines.concat())
}

/// SHA-256 of the [`lasting`] content, hexadecimal.
pub(super) fn lasting_sha256(path: &str, content: &FileContent) -> String {
    match lasting(path, content) {
        Cow::Borrowed(_) => content.sha256().to_owned(),
        Cow::Owned(lasting) => sha256_hex(lasting),
    }
}
