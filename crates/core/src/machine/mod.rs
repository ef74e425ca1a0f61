//! The desired state of a machine: files, folders, services and commands, under one revision.
//!
//! This module knows what has to restart when a file changes, and how two machines differ. It writes a machine as JSON for other
//! programs, compares it with an agent's report, and decides which files an agent may replace, in which steps. Pure.
//!
//! It does not know how a machine gets its files: `manifests` renders them, `machine_config` delivers them as user data, and
//! any other way of delivery needs this module only. A new file gets its row in `readers`, or in `pod` if a single static pod
//! reads it. `kubelet` lists the files that an agent can replace for a kubelet. `running` reads what manifests and a kubelet's
//! configuration say about the processes that run from them. `host` and `notes` are about files that may be anywhere, and reboots.

mod account;
#[doc(hidden)]
pub mod adopted;
#[doc(hidden)]
pub mod backups;
#[doc(hidden)]
pub mod binding;
mod change;
mod content;
mod deviation;
mod difference;
mod file;
#[doc(hidden)]
pub mod host;
mod impact;
mod json;
#[doc(hidden)]
pub mod keys;
mod kubelet;
#[doc(hidden)]
pub mod leave;
#[doc(hidden)]
pub mod member;
#[doc(hidden)]
pub mod metadata;
#[doc(hidden)]
pub mod node;
#[doc(hidden)]
pub mod notes;
mod overwrites;
mod pod;
#[doc(hidden)]
pub mod programs;
#[doc(hidden)]
pub mod proxy;
#[doc(hidden)]
pub mod quota;
mod readers;
mod report;
#[doc(hidden)]
pub mod restore;
mod revision;
mod running;
mod steps;
#[doc(hidden)]
pub mod virtual_ip;

use std::fmt;

use serde::{Deserialize, Serialize};

pub(crate) use account::account_of;
pub use account::{Account, Accounts, KnownRevisions, Wanted, reported};
pub use change::{Change, LackingFile, Refusal};
pub use content::FileContent;
pub use deviation::{BOOT_REVISION, Deviation, DeviationKind, WantedFile};
pub use difference::Difference;
pub use file::{CONTAINERD_CONFIG, Folder, NodeFile};
pub use impact::Impact;
pub use json::{API_VERSION, ReadError};
pub(crate) use kubelet::KUBELET_KUBECONFIG;
pub use kubelet::{
    BOOTSTRAP_KUBECONFIG, KUBELET_CERTIFICATE, KUBELET_CLIENT, KUBELET_CONFIG, KUBELET_DROP_IN,
    KUBELET_FILES, KUBELET_FLAGS, KUBELET_SOURCE, KubeletChange,
};
pub use overwrites::{Overwrites, Overwritten};
pub use pod::{COMPONENT_KUBECONFIGS, MachinePod, STATIC_PODS};
pub use readers::{
    AGENT_FOLDER, AGENT_MANIFEST, AGENT_STATE_FOLDER, ETCD_GUARD, FAST_FAILOVER, SERVICES,
};
pub use report::{
    MIN_FREE_SPACE, MachineReport, ReportedFile, RestartProgress, lasting, seen_folders,
};
pub use running::{
    PodProbe, etcd_folders, kubelet_probe, main_image, means_the_same, new_in_manifest, pod_probe,
    says_the_same, stale_checkpoints,
};
pub use steps::{API_SERVER_PAUSE, RestartStep, needed_steps, restart_steps};

/// The desired state of a machine, as `spec` is that of a Kubernetes object.
#[derive(Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MachineSpec {
    /// Changes exactly when the desired state does; 16 hexadecimal digits.
    ///
    /// It is a [`MachineSpec::hash`] that leaves out what only the first boot reads, such as the founding members of etcd or a
    /// bootstrap token, and on workers the certificates of the agent. So it cannot be computed from `files`.
    pub revision: String,
    /// Every file, by path.
    pub files: Vec<NodeFile>,
    /// Folders that are created before the kubelet starts, in this order.
    pub folders: Vec<Folder>,
    /// systemd services, apart from the kubelet, that have to restart to read their files, in this order.
    pub services: Vec<String>,
    /// The user's shell commands that run once, before the kubelet starts for the first time, in order.
    pub pre_commands: Vec<String>,
    /// The user's shell commands that run once, after the kubelet has started for the first time, in order.
    pub post_commands: Vec<String>,
}

impl MachineSpec {
    /// A machine with the files that Seedbed has rendered and those of the user, without folders and commands.
    /// `certificates_dir` is kubeadm's `certificatesDir`.
    pub fn new(
        mut rendered: Vec<NodeFile>,
        users: impl IntoIterator<Item = NodeFile>,
        certificates_dir: &str,
    ) -> Self {
        readers::classify(&mut rendered, certificates_dir);
        let services = readers::services(&rendered);
        let mut files = rendered;
        files.extend(users);
        files.sort_by(|a, b| a.path.cmp(&b.path));
        Self {
            files,
            services,
            ..Self::default()
        }
    }
}

impl fmt::Debug for MachineSpec {
    /// Without the commands: they may hold passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineSpec")
            .field("revision", &self.revision)
            .field("files", &self.files)
            .finish_non_exhaustive()
    }
}
