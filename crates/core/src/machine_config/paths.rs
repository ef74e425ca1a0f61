//! Checks the paths of the user's files.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use super::{MachineConfigError, boot};
use crate::domain::{UserFile, elements, is_below};
use crate::machine::{BOOT_REVISION, CONTAINERD_CONFIG, NodeFile, STATIC_PODS};
use crate::yaml;

/// Why the path of a user's file is refused. The spec's own checks have already covered its syntax.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathFault {
    /// Seedbed writes this file itself.
    Rendered,
    /// containerd's configuration, which `osPreparation` writes.
    Containerd,
    /// Two entries have this path.
    Repeated,
    /// In this reserved folder.
    Reserved(String),
    /// Another file needs a folder at this path.
    Folder(String),
    /// The file is a static pod that mounts this kubeconfig, which the machine does not have.
    Lacks(&'static str),
}

/// Kubeconfigs of administrators. Static pods beside the control plane, such as kube-vip, often mount them.
const ADMIN_KUBECONFIGS: [&str; 2] = [
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/super-admin.conf",
];

impl fmt::Display for PathFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rendered => f.write_str(
                "is a file that Seedbed writes itself; use the field of its component, or patches",
            ),
            Self::Containerd => f.write_str(
                "is a file that osPreparation writes; change it in preCommands, which run before containerd reads it",
            ),
            Self::Repeated => f.write_str("is listed twice; remove one of the two entries"),
            Self::Reserved(folder) => {
                write!(
                    f,
                    "is below {folder}, which is reserved; choose another folder"
                )
            }
            Self::Folder(below) => {
                write!(
                    f,
                    "would have to be a folder, because of {below}; rename one of the two"
                )
            }
            Self::Lacks(kubeconfig) => write!(
                f,
                "reads {kubeconfig}, which not every machine has; give it a kubeconfig of its own, or use profile \
                 Kubeadm and {}",
                ADMIN_KUBECONFIGS[0]
            ),
        }
    }
}

pub(super) fn check(
    rendered: &[NodeFile],
    user: &[&UserFile],
    reserved_directories: &[String],
) -> Result<(), MachineConfigError> {
    let own: BTreeSet<&str> = rendered.iter().map(|file| file.path.as_str()).collect();
    let mut all = own.clone();
    for file in user {
        let path = file.path.as_str();
        if own.contains(path) {
            let fault = match path {
                // Neither spec fields nor patches can change it.
                CONTAINERD_CONFIG => PathFault::Containerd,
                _ => PathFault::Rendered,
            };
            return Err(wrong(path, fault));
        }
        if !all.insert(path) {
            return Err(wrong(path, PathFault::Repeated));
        }
        let reserved = reserved_directories.iter().map(String::as_str);
        let mut reserved = reserved.chain([
            boot::SUCCESS_MARKER,
            boot::FIRST_BOOT_FOLDER,
            boot::FIRST_BOOT_UNIT_FILE,
            boot::HOLD_FILE,
            BOOT_REVISION,
        ]);
        if let Some(folder) = reserved.find(|folder| is_below(path, folder)) {
            return Err(wrong(path, PathFault::Reserved(folder.to_owned())));
        }
    }
    for file in user.iter().filter(|file| is_below(&file.path, STATIC_PODS)) {
        let mounted = host_paths(&file.content);
        let mut missing = ADMIN_KUBECONFIGS
            .iter()
            .filter(|path| !all.contains(**path));
        if let Some(lacks) = missing.find(|path| mounted.iter().any(|mount| mount == *path)) {
            return Err(wrong(&file.path, PathFault::Lacks(lacks)));
        }
    }
    // A search from `a` would meet `a.b` before `a/b`, so start from `a/`.
    for path in &all {
        let folder = format!("{}/", path.trim_end_matches('/'));
        let mut below = all.range(folder.as_str()..).filter(|below| *below != path);
        if let Some(below) = below.next().filter(|below| below.starts_with(&folder)) {
            return Err(wrong(path, PathFault::Folder((*below).to_owned())));
        }
    }
    Ok(())
}

/// `hostPath` volumes of a static pod; empty if the file is no pod.
fn host_paths(manifest: &[u8]) -> Vec<String> {
    let text = std::str::from_utf8(manifest).unwrap_or_default();
    let pod = serde_saphyr::from_str_with_options::<Value>(text, yaml::bounded());
    let pod = pod.unwrap_or_default();
    let volumes = elements(&pod["spec"]["volumes"]);
    let paths = volumes.filter_map(|volume| volume["hostPath"]["path"].as_str());
    paths.map(str::to_owned).collect()
}

fn wrong(path: &str, fault: PathFault) -> MachineConfigError {
    let path = path.to_owned();
    MachineConfigError::Path { path, fault }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Such as another runtime or a registry mirror.
    #[test]
    fn who_brings_settings_of_containerd_is_told_where_they_go() {
        let rendered = [NodeFile::new(CONTAINERD_CONFIG, 0o644, "version = 3\n")];
        let own = UserFile {
            path: CONTAINERD_CONFIG.to_owned(),
            mode: 0o644,
            owner: "root:root".to_owned(),
            content: b"version = 3\n".to_vec().into(),
        };
        let said = check(&rendered, &[&own], &[]).unwrap_err().to_string();
        assert!(said.contains("change it in preCommands"), "{said}");
    }
}
