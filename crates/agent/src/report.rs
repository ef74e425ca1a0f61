//! Lists the files of the machine, without their contents.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::disk::{place, with_ours};
use crate::bounds::Bound;
use crate::domain::KubeVersion;
use crate::domain::sha256_hex;
use crate::machine::{
    BOOTSTRAP_KUBECONFIG, KUBELET_CERTIFICATE, KUBELET_CONFIG, KUBELET_FILES, MachinePod,
    ReportedFile, keys, lasting,
};
use crate::pki::state::client_certificate;
use crate::pki::{valid_since, valid_until};

/// Manifest of the pod in which `update` tries a new agent. Reports and the journal leave it out.
pub(super) const TRIAL_MANIFEST: &str = "/etc/kubernetes/manifests/seedbed-agent-trial.yaml";

/// There are more files than any machine config has. A partial list would look as if somebody had deleted the rest.
#[derive(Debug, thiserror::Error)]
#[error("{folders} have more than {limit} files; take away what Kubernetes does not need there")]
pub(super) struct TooManyFiles {
    folders: String,
    limit: usize,
}

/// Every regular file below these folders, by path, except the manifest of a trial pod. Links are not followed.
pub(super) fn files(folders: &[String]) -> Result<Vec<ReportedFile>, TooManyFiles> {
    let limit = Bound::MachineSpecFiles.limit();
    let mut left: Vec<PathBuf> = folders.iter().map(PathBuf::from).collect();
    // A folder may be inside another one.
    let mut found = BTreeMap::new();
    while let Some(folder) = left.pop() {
        // A folder may be missing.
        let entries = fs::read_dir(place(&folder)).into_iter().flatten().flatten();
        for entry in entries {
            let (path, kind) = (folder.join(entry.file_name()), entry.file_type());
            if kind.as_ref().is_ok_and(fs::FileType::is_dir) {
                left.push(path);
            } else if kind.is_ok_and(|kind| kind.is_file()) && path != Path::new(TRIAL_MANIFEST) {
                match file(&path) {
                    Ok(file) => found.extend([(file.path.clone(), file)]),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => tracing::warn!(?path, %error, "left out of the report"),
                }
            }
            if found.len() > limit {
                let folders = folders.join(", ");
                return Err(TooManyFiles { folders, limit });
            }
        }
    }
    Ok(found.into_values().collect())
}

/// The kubelet's own files, and those of the agent beside them. Their folders are not listed, because they also hold the
/// volumes of all pods.
pub(super) fn kubelet_files() -> impl Iterator<Item = ReportedFile> {
    let paths = KUBELET_FILES.into_iter().flat_map(with_ours);
    paths.filter_map(|path| file(&path).ok())
}

/// The release in the API server's manifest.
pub(super) fn api_server_version() -> Option<KubeVersion> {
    let manifest = fs::read(place(Path::new(&MachinePod::ApiServer.manifest()))).ok()?;
    seedbed_core::machine::host::api_server_version(&manifest)
}

/// The steps that the keys of this machine have made.
pub(super) fn keys() -> keys::Steps {
    let text = fs::read(place(Path::new(keys::PATH))).unwrap_or_default();
    serde_json::from_slice::<keys::Keys>(&text)
        .unwrap_or_default()
        .steps
}

/// Whether the machine has cgroup v1, and the kubelet's configuration does not accept it.
pub(super) fn has_cgroup_v1() -> bool {
    let text = |path: &str| fs::read_to_string(place(Path::new(path))).unwrap_or_default();
    let hierarchies = text("/proc/self/cgroup");
    // With cgroup v2, no line names a controller.
    let controllers = hierarchies
        .lines()
        .filter_map(|line| line.split(':').nth(1));
    let is_v1 = controllers
        .flat_map(|names| names.split(','))
        .any(|name| name == "memory");
    is_v1 && !text(KUBELET_CONFIG).contains("\nfailCgroupV1: false")
}

/// Whether the certificate of a worker's kubelet has expired or is lost, and its bootstrap kubeconfig has no valid one. Kubelets of
/// control planes have no such file: they use the certificate of `kubelet.conf`.
pub(super) fn is_kubelet_locked_out(now: Timestamp) -> bool {
    let read = |path: &str| fs::read(place(Path::new(path))).ok();
    let (own, bootstrap) = (read(KUBELET_CERTIFICATE), read(BOOTSTRAP_KUBECONFIG));
    // Without `kubelet.conf`, it has yet to join.
    let Some(bootstrap) =
        bootstrap.filter(|_| own.is_some() || read("/etc/kubernetes/kubelet.conf").is_some())
    else {
        return false;
    };
    let next = client_certificate(&bootstrap);
    let has_next = next.is_some_and(|next| valid_since(&next, now).is_some());
    own.and_then(|own| valid_until(&own))
        .is_none_or(|until| until <= now)
        && !has_next
}

/// A file, or the one that a symbolic link leads to.
pub(super) fn file(path: &Path) -> io::Result<ReportedFile> {
    file_at(path, path)
}

/// As [`file()`], for a file that is `at` another path for a while.
pub(super) fn file_at(at: &Path, path: &Path) -> io::Result<ReportedFile> {
    let limit = Bound::MachineSpecBytes.limit();
    let file = File::open(place(at))?;
    let mode = file.metadata()?.permissions().mode() & 0o7777;
    let mut content = Vec::new();
    file.take(limit as u64 + 1).read_to_end(&mut content)?;
    if content.len() > limit {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let path = path.to_str().ok_or(io::ErrorKind::InvalidData)?;
    Ok(ReportedFile {
        path: path.to_owned(),
        mode,
        sha256: sha256_hex(lasting(path, &content)),
    })
}

/// Whether a setting of the kernel is 0. The agent's pod is in the machine's network, so it sees the machine's settings.
pub(super) fn is_off(setting: &str) -> bool {
    std::fs::read_to_string(format!("/proc/sys/{setting}")).is_ok_and(|value| value.trim() == "0")
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::time::Duration;

    use jiff::SignedDuration;

    use super::*;
    use crate::disk::machine::is_in;
    use crate::pki::Ca;
    use crate::pki::issue::issue_ca;
    use seedbed_core::crd::KeyAlgorithm;
    use seedbed_core::manifests::{Kubeconfig, KubeconfigCa, KubeconfigClient, kubeconfig};

    /// Writes a file of the machine that is in this folder.
    fn write(folder: &Path, path: &str, text: &str) {
        let path = folder.join(&path[1..]);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    #[test]
    fn regular_files_are_told_by_mode_and_hash_and_links_are_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let text = |path: PathBuf| path.to_str().unwrap().to_owned();
        fs::create_dir(at("etcd")).unwrap();
        for (name, mode) in [("ca.crt", 0o644), ("etcd/ca.key", 0o600)] {
            fs::write(at(name), "hunter2").unwrap();
            fs::set_permissions(at(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        symlink("/etc/passwd", at("link.crt")).unwrap();
        symlink("/etc", at("link")).unwrap();
        symlink(folder.path(), at("etcd/circle")).unwrap();
        let large = File::create(at("large")).unwrap();
        large
            .set_len(Bound::MachineSpecBytes.limit() as u64 + 1)
            .unwrap();

        let folders = [folder.path().to_path_buf(), at("etcd"), at("absent")].map(text);
        let found = files(&folders).unwrap();
        let found: Vec<(&str, u32)> = found
            .iter()
            .map(|file| {
                assert_eq!(file.sha256, sha256_hex("hunter2"));
                (file.path.as_str(), file.mode)
            })
            .collect();
        let expected = [
            (text(at("ca.crt")), 0o644),
            (text(at("etcd/ca.key")), 0o600),
        ];
        assert_eq!(
            found,
            expected
                .each_ref()
                .map(|(path, mode)| (path.as_str(), *mode))
        );
    }

    #[test]
    fn cgroup_v1_is_told_unless_the_kubelet_takes_it() {
        let folder = tempfile::tempdir().unwrap();
        is_in(folder.path());
        let v1 = "9:name=systemd:/\n4:cpu,cpuacct:/\n2:memory:/kubepods\n0::/\n";
        let usual = "apiVersion: kubelet.config.k8s.io/v1beta1\n";
        let takes_it = format!("{usual}failCgroupV1: false\n");
        for (hierarchies, config, expected) in [
            (v1, usual, true),
            (v1, takes_it.as_str(), false),
            ("0::/\n", usual, false),
        ] {
            write(folder.path(), "/proc/self/cgroup", hierarchies);
            write(folder.path(), KUBELET_CONFIG, config);
            assert_eq!(has_cgroup_v1(), expected, "{hierarchies} {config}");
        }
    }

    #[test]
    fn a_kubelet_is_locked_out_until_it_has_a_valid_certificate_to_join_with() {
        let folder = tempfile::tempdir().unwrap();
        is_in(folder.path());
        let now: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
        let issued = |days: i64| {
            let (at, day) = (now - SignedDuration::from_hours(24 * days), 24 * 3600);
            let validity = Duration::from_secs(day);
            issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, validity, at).unwrap()
        };
        let (old, new) = (issued(2), issued(0));
        let [with_old, with_new] = [&old, &new].map(|pair| {
            let parts = Kubeconfig {
                cluster: "prod",
                server: "https://198.18.0.10:6443",
                ca: KubeconfigCa::Embedded(&new.certificate_pem),
                user: "system:node:w-1",
                client: KubeconfigClient::Embedded(pair),
            };
            kubeconfig(&parts).unwrap()
        });
        write(folder.path(), KUBELET_CERTIFICATE, &old.certificate_pem);
        assert!(!is_kubelet_locked_out(now), "as on control planes");
        let without = "users:\n- name: tls-bootstrap-token-user\n  user:\n";
        for (own, bootstrap, expected) in [
            (&old, without, true),
            (&old, with_old.as_str(), true),
            (&old, with_new.as_str(), false),
            (&new, without, false),
        ] {
            write(folder.path(), KUBELET_CERTIFICATE, &own.certificate_pem);
            write(folder.path(), BOOTSTRAP_KUBECONFIG, bootstrap);
            assert_eq!(is_kubelet_locked_out(now), expected);
        }
    }

    /// A partial list would look as if somebody had deleted the rest.
    #[test]
    fn too_many_files_are_told_in_words() {
        let folder = tempfile::tempdir().unwrap();
        let limit = Bound::MachineSpecFiles.limit();
        let folders = [folder.path().to_str().unwrap().to_owned()];
        for number in 0..limit {
            fs::write(folder.path().join(number.to_string()), "").unwrap();
        }
        assert_eq!(files(&folders).unwrap().len(), limit);
        fs::write(folder.path().join("more"), "").unwrap();
        let error = files(&folders).unwrap_err().to_string();
        assert!(
            error.contains(&folders[0]) && error.contains("256"),
            "{error}"
        );
    }
}
