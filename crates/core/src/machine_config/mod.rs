//! The machine config: user data that turns a blank machine into a control-plane machine, an etcd machine or a worker.
//!
//! This module renders the desired state of a machine (`machine`) as user data and enforces the size budget. It is pure and
//! deterministic, and returns every file or an error, never a part. File contents come from `manifests` and from the user.
//!
//! `compose`, `etcd_machine` and `worker` collect what goes into a machine config, one for each kind of machine.
//! `cloud_config`, `ignition` and `script` render the three formats; a new format is a file beside them. `boot` has the commands of the
//! first boot, `copies` the files that it derives from others, `guard` the script that protects etcd's data at every start, and
//! `paths` the paths that users may not write.

mod boot;
mod boot_drop_in;
mod cloud_config;
mod compose;
mod copies;
mod etcd_machine;
mod guard;
mod ignition;
mod paths;
#[doc(hidden)]
pub mod script;
mod stored;
mod worker;

use std::collections::BTreeMap;

use libdeflater::CompressionLvl;

use crate::crd::MachineConfigFormat;
use crate::domain::{KubeVersion, UserFile};
use crate::machine::{BOOT_REVISION, Folder, MachineSpec, NodeFile};
use crate::manifests::ManifestError;

pub use boot::SUCCESS_MARKER;
pub use compose::machine_contents;
pub use etcd_machine::etcd_machine_contents;
pub use paths::PathFault;
pub use stored::PLAIN_LIMIT_BYTES;
pub use worker::worker_contents;

/// `format` of the machine-config Secret for `#cloud-config` (Cluster API's name for it).
pub const CLOUD_CONFIG_FORMAT: &str = "cloud-config";
/// `format` of the machine-config Secret for Ignition (Cluster API's name for it).
pub const IGNITION_FORMAT: &str = "ignition";
/// `format` of the machine-config Secret for a shell script.
pub const SCRIPT_FORMAT: &str = "script";

/// How many files [`MachineConfigError::TooLarge`] names.
const LARGEST_FILES: usize = 5;

/// What a machine boots from. No `Debug`: the user data holds keys.
pub struct MachineConfig {
    /// Value of the machine-config Secret, always ASCII text.
    pub user_data: Vec<u8>,
    /// `format` of the machine-config Secret.
    pub format: &'static str,
    /// [`MachineSpec::revision`].
    pub revision: String,
    /// SHA-256 of each file's content, hexadecimal, by path.
    pub files: BTreeMap<String, String>,
    /// Kubernetes version of a control-plane machine, for whatever installs the kubelet.
    pub version: Option<KubeVersion>,
}

/// What goes into a machine config besides the rendered files.
#[derive(Clone, Debug, Default)]
pub struct Additions<'a> {
    /// Format of the user data.
    pub format: MachineConfigFormat,
    /// Hostname to set. `None`: the machine has one already.
    pub hostname: Option<&'a str>,
    /// Folder of the rendered certificates, kubeadm's `certificatesDir`.
    pub certificates_dir: &'a str,
    /// The user's files; their paths are canonical.
    pub files: &'a [UserFile],
    /// The user's shell commands that run before the kubelet starts, in order.
    pub pre_commands: &'a [String],
    /// The user's shell commands that run after the kubelet starts, in order.
    pub post_commands: &'a [String],
    /// Folders to create before the kubelet starts.
    pub folders: Vec<Folder>,
    /// Folders that may not hold the user's files.
    pub reserved_directories: Vec<String>,
    /// The boot succeeds only once the kubelet has its client certificate.
    pub joins: bool,
    /// Adds a file with a hash of everything that only a boot can change, for the agent. The revision does not cover this
    /// file.
    pub notes_boot: bool,
    /// Revision of the machine without the files that only its first boot reads. `None`: the hash of everything here.
    pub revision: Option<String>,
    /// Kubernetes version of a control-plane machine, for whatever installs the kubelet.
    pub version: Option<KubeVersion>,
}

/// A machine and how it boots, before both are rendered as user data.
#[derive(Clone, Debug)]
pub struct Contents {
    /// Desired state of the machine.
    pub machine: MachineSpec,
    /// Format of the user data. It is no part of the revision, because the machine gets the same files in each.
    pub format: MachineConfigFormat,
    hostname: Option<String>,
    joins: bool,
    version: Option<KubeVersion>,
    /// Content of [`boot_drop_in::PATH`].
    boot_drop_in: Option<String>,
    /// The first boot keeps pods from the metadata service. That is no part of the revision, because agents do it without a restart.
    blocks_metadata: bool,
    /// The script of `machineConfig.installation`. It is no part of the revision, because it never replaces a program.
    installation: Option<String>,
    certificates_dir: String,
}

/// A file in a machine config that is too large.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contributor {
    /// Absolute path on the machine.
    pub path: String,
    /// Size of the content in bytes, compressed on its own.
    pub compressed_bytes: usize,
}

/// Why a machine config cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub enum MachineConfigError {
    /// One of Seedbed's own files cannot be rendered.
    #[error(transparent)]
    Manifests(#[from] ManifestError),
    /// The user may not write a file at this path.
    #[error("spec.machineConfig.files: path {path:?} {fault}")]
    Path {
        /// The path as the spec has it.
        path: String,
        /// Why it is refused.
        fault: PathFault,
    },
    /// The user data exceeds its budget, so nothing is published.
    #[error(
        "the machine config has {size} bytes as stored, {budget} are allowed; largest files: {}; \
         leave something out, as \"Size\" in docs/machines.md says, or \
         raise spec.machineConfig.sizeBudgetBytes to what the machines' platform takes",
        list(largest)
    )]
    TooLarge {
        /// Size in bytes, as stored.
        size: usize,
        /// `spec.machineConfig.sizeBudgetBytes`.
        budget: usize,
        /// The five largest files, largest first.
        largest: Vec<Contributor>,
    },
}

fn list(largest: &[Contributor]) -> String {
    let one = |file: &Contributor| format!("{} ({} bytes)", file.path, file.compressed_bytes);
    largest.iter().map(one).collect::<Vec<_>>().join(", ")
}

impl Contents {
    /// Combines rendered files and additions. Refuses user files at paths that users may not write.
    pub fn new(
        mut rendered: Vec<NodeFile>,
        additions: Additions<'_>,
    ) -> Result<Self, MachineConfigError> {
        let (mut users, mut installation) = (Vec::new(), None);
        for file in additions.files {
            match file.path.as_str() {
                UserFile::INSTALLATION => {
                    installation = Some(String::from_utf8_lossy(&file.content).into_owned());
                }
                _ if file.is_derived() => rendered.push(file.into()),
                _ => users.push(file),
            }
        }
        paths::check(&rendered, &users, &additions.reserved_directories)?;
        let users = users.into_iter().map(NodeFile::from);
        let mut machine = MachineSpec {
            folders: additions.folders,
            pre_commands: additions.pre_commands.to_vec(),
            post_commands: additions.post_commands.to_vec(),
            ..MachineSpec::new(rendered, users, additions.certificates_dir)
        };
        machine.revision = additions.revision.unwrap_or_else(|| {
            // Earlier releases had no veto. With another revision, a machine that has an edited file would hold a rollout.
            let files = guard::without_veto(&machine.files);
            MachineSpec {
                files,
                ..machine.clone()
            }
            .hash()
        });
        if additions.notes_boot {
            let revision = machine.boot_revision(additions.certificates_dir);
            let note = NodeFile::new(BOOT_REVISION, 0o600, revision);
            machine.files.push(note);
            machine.files.sort_by(|a, b| a.path.cmp(&b.path));
        }
        Ok(Self {
            machine,
            format: additions.format,
            hostname: additions.hostname.map(str::to_owned),
            joins: additions.joins,
            version: additions.version,
            boot_drop_in: None,
            blocks_metadata: false,
            installation,
            certificates_dir: additions.certificates_dir.to_owned(),
        })
    }

    /// Renders the user data. Fails if it exceeds `size_budget_bytes` as stored.
    pub fn assemble(&self, size_budget_bytes: usize) -> Result<MachineConfig, MachineConfigError> {
        self.assemble_with(boot::optional(self), size_budget_bytes)
            .or_else(|_| {
                // A budget that was enough for releases without the veto and the optional steps must not stall a cluster.
                let mut smaller = self.clone();
                smaller.machine.files = guard::without_veto(&self.machine.files);
                let assembled = smaller.assemble_with(boot::optional(self), size_budget_bytes);
                let only_metadata = || Vec::from_iter(boot::block_metadata(self));
                assembled
                    .or_else(|_| smaller.assemble_with(only_metadata(), size_budget_bytes))
                    .or_else(|_| smaller.assemble_with(Vec::new(), size_budget_bytes))
            })
    }

    fn assemble_with(
        &self,
        optional: Vec<boot::Command>,
        size_budget_bytes: usize,
    ) -> Result<MachineConfig, MachineConfigError> {
        let (files, hostname) = (&self.machine.files, self.hostname.as_deref());
        let (given, copying) = copies::split(files);
        let (format, stored) = match self.format {
            MachineConfigFormat::CloudConfig => {
                let boot = boot::boot(self, &given, copying, optional);
                let document = cloud_config::document(&given, hostname, &boot);
                let stored = stored::cloud_config(document, size_budget_bytes);
                (CLOUD_CONFIG_FORMAT, stored)
            }
            MachineConfigFormat::Ignition => {
                let script = boot::script(self, copying, optional);
                let document = ignition::document(&given, hostname, &script);
                let stored = ignition::store(document, size_budget_bytes);
                (IGNITION_FORMAT, stored)
            }
            MachineConfigFormat::Script => {
                let stored = script::stored(self, optional, size_budget_bytes);
                (SCRIPT_FORMAT, stored)
            }
        };
        let user_data = stored.map_err(|size| MachineConfigError::TooLarge {
            size,
            budget: size_budget_bytes,
            largest: largest(&given),
        })?;
        let hash = |file: &NodeFile| (file.path.clone(), file.content.sha256().to_owned());
        Ok(MachineConfig {
            user_data: user_data.into_bytes(),
            format,
            revision: self.machine.revision.clone(),
            files: files.iter().map(hash).collect(),
            version: self.version,
        })
    }
}

fn largest(files: &[&NodeFile]) -> Vec<Contributor> {
    let mut all: Vec<_> = files
        .iter()
        .map(|file| Contributor {
            path: file.path.clone(),
            compressed_bytes: stored::gzip(&file.content, CompressionLvl::best()).len(),
        })
        .collect();
    all.sort_by(|a, b| (b.compressed_bytes, &a.path).cmp(&(a.compressed_bytes, &b.path)));
    all.truncate(LARGEST_FILES);
    all
}
