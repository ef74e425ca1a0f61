//! The checkpoints of the kubelet's CPU and memory managers. A kubelet ends at once over one that does not fit its settings.

use std::fs;
use std::path::Path;

use super::disk::place;
use crate::machine::{KUBELET_CONFIG, KUBELET_FLAGS, stale_checkpoints};

/// Removes those that do not fit the kubelet's present files, new or restored. The kubelet has to be stopped.
pub(super) fn remove_stale() {
    let read = |path: &str| fs::read_to_string(place(Path::new(path))).ok();
    let [config, flags] =
        [KUBELET_CONFIG, KUBELET_FLAGS].map(|path| read(path).unwrap_or_default());
    for path in stale_checkpoints(config.as_bytes(), flags.as_bytes(), read) {
        match fs::remove_file(place(Path::new(&path))) {
            Ok(()) => tracing::info!(path, "the kubelet's checkpoint is removed"),
            Err(error) => tracing::warn!(%error, path, "cannot remove the kubelet's checkpoint"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::machine::is_in;

    fn write(path: &str, text: &str) {
        let path = place(Path::new(path));
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn a_checkpoint_stays_unless_the_kubelet_may_refuse_it() {
        let folder = tempfile::tempdir().unwrap();
        is_in(folder.path());
        let none = r#"{"policyName":"none","defaultCpuSet":"","checksum":1}"#;
        let idle = r#"{"policyName":"static","defaultCpuSet":"0-3","checksum":1}"#;
        let pinned = r#"{"policyName":"static","entries":{"pod":{"app":"1"}},"checksum":1}"#;
        let (usual, pins) = ("maxPods: 50", "cpuManagerPolicy: static");
        let memory = r#"{"policyName":"None","machineState":{},"checksum":1}"#;
        for (manager, checkpoint, config, flag, stays) in [
            ("cpu", none, usual, "", true),
            ("cpu", none, pins, "", false),
            ("cpu", none, usual, "--cpu-manager-policy='static'", false),
            ("cpu", none, pins, "--cpu-manager-policy=none", true),
            ("cpu", pinned, pins, "", true),
            ("cpu", pinned, usual, "", false),
            ("cpu", idle, pins, "", false),
            ("cpu", none, pins, "--root-dir=/srv/kubelet", true),
            ("memory", memory, pins, "", true),
            ("memory", memory, "memoryManagerPolicy: Static", "", false),
        ] {
            let path = format!("/var/lib/kubelet/{manager}_manager_state");
            write(&path, checkpoint);
            write(KUBELET_CONFIG, config);
            write(KUBELET_FLAGS, &format!("KUBELET_KUBEADM_ARGS=\"{flag}\""));
            remove_stale();
            assert_eq!(
                place(Path::new(&path)).exists(),
                stays,
                "{checkpoint} {config} {flag}"
            );
        }
    }
}
