//! How the files on a running machine differ from those that it should have.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;

use super::report::{MachineReport, ReportedFile, RestartProgress, lasting_sha256, seen_folders};
use super::{Impact, KUBELET_FILES, MachineSpec, NodeFile, STATIC_PODS};
use crate::bounds::Bound;
use crate::domain::{NodeName, untrusted};

/// File with the [`MachineSpec::boot_revision`] that a machine has booted with, if no label of a Node has it.
pub const BOOT_REVISION: &str = "/etc/seedbed/boot-revision";

/// A file as it should be, without its content.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WantedFile {
    /// Absolute path.
    pub path: String,
    /// Permission bits, for example `0o600`.
    pub mode: u32,
    /// SHA-256 of its [`lasting`](super::lasting) content, hexadecimal.
    pub sha256: String,
    /// What has to be restarted when the file changes.
    pub impact: Impact,
}

/// A file that differs from what is wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deviation {
    /// Absolute path.
    pub path: String,
    /// How it differs.
    pub kind: DeviationKind,
    /// What has to restart to undo the difference.
    pub impact: Impact,
    /// Somebody has changed the file since it was written. Otherwise it is only outdated.
    pub is_edited: bool,
}

/// How a file differs from what is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviationKind {
    /// It does not exist. That includes etcd's manifest while `etcd-guard` hides it from the kubelet.
    Missing,
    /// It has another content or other permission bits.
    Changed,
    /// It was changed again less than a day after it was put back.
    ChangedAgain,
    /// It is among the static pods, and not from the machine config. The kubelet runs it, even if it is a backup copy.
    Foreign,
}

impl fmt::Display for Deviation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.kind {
            DeviationKind::Missing => "is missing",
            DeviationKind::Changed => "was changed",
            DeviationKind::ChangedAgain => "was put back, and changed again within a day",
            DeviationKind::Foreign => "is not from the machine config",
        };
        write!(f, "{} {what}", self.path)
    }
}

impl MachineSpec {
    /// The files that an agent sees, by path. `certificates_dir` is kubeadm's `certificatesDir`.
    pub fn seen_files(&self, certificates_dir: &str) -> Vec<WantedFile> {
        let folders = seen_folders(certificates_dir);
        let seen = self.files.iter().filter(|file| is_seen(file, &folders));
        let wanted = |file: &NodeFile| WantedFile {
            path: file.path.clone(),
            mode: file.mode,
            sha256: lasting_sha256(&file.path, &file.content),
            impact: file.impact,
        };
        seen.map(wanted).collect()
    }

    /// The report of an agent whose machine has all of this. `certificates_dir` is kubeadm's `certificatesDir`.
    pub fn report(&self, name: &NodeName, certificates_dir: &str) -> MachineReport {
        let found = self.seen_files(certificates_dir).into_iter();
        let found = found.map(|file| ReportedFile {
            path: file.path,
            mode: file.mode,
            sha256: file.sha256,
        });
        MachineReport {
            machine: name.to_string(),
            files: found.collect(),
            ..MachineReport::default()
        }
    }

    /// A [`MachineSpec::hash`] of everything that an agent does not see, and that only a boot brings. It does not depend on the
    /// release of Kubernetes, because an upgrade by agents leaves the container runtime as it is.
    pub fn boot_revision(&self, certificates_dir: &str) -> String {
        let folders = seen_folders(certificates_dir);
        let unseen = self.files.iter().filter(|file| !is_seen(file, &folders));
        let unseen = Self {
            files: unseen.map(NodeFile::of_any_release).collect(),
            pre_commands: self.pre_commands.clone(),
            post_commands: self.post_commands.clone(),
            ..Self::default()
        };
        unseen.hash()
    }
}

pub(super) fn is_seen(file: &NodeFile, folders: &[String]) -> bool {
    let mut folders = folders.iter();
    let is_below = |folder: &String| {
        let below = file.path.strip_prefix(folder.as_str());
        below.is_some_and(|below| below.starts_with('/'))
    };
    KUBELET_FILES.contains(&file.path.as_str()) || folders.any(is_below)
}

impl MachineReport {
    /// Reads the response of an agent.
    ///
    /// # Errors
    /// A message: it is no report, or has more files than any machine.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let report: Self = serde_json::from_str(text).map_err(|error| {
            let why = untrusted(&error.to_string(), Bound::RowMessage.limit());
            format!("its agent's report cannot be read: {why}")
        })?;
        let lists = [
            report.files.len(),
            report.edited.len(),
            report.certificates.len(),
            report.overwritable.len(),
        ];
        let files = lists.into_iter().max().unwrap_or_default();
        let limit = Bound::ReportedFiles.limit();
        if files > limit {
            return Err(format!(
                "its agent reports {files} files; at most {limit} are read"
            ));
        }
        let told = |text: String| untrusted(&text, Bound::RowMessage.limit());
        let restart = report.restart.map(|restart| RestartProgress {
            name: told(restart.name),
            step: restart.step.map(told),
            failed: restart.failed.map(told),
        });
        Ok(Self {
            release: untrusted(&report.release, Bound::AgentRelease.limit()),
            restart,
            ..report
        })
    }

    /// Differences from the `wanted` files, by path. Files that no running process reads do not count.
    pub fn deviations<W: Borrow<WantedFile>>(&self, wanted: &[W]) -> Vec<Deviation> {
        let files = self.files.iter();
        let mut found: BTreeMap<&str, &ReportedFile> =
            files.map(|file| (file.path.as_str(), file)).collect();
        let mut deviations = Vec::new();
        // Only files of the user have this impact. There may be many, with long paths.
        let mut of_the_user = 0;
        for file in wanted {
            let file: &WantedFile = file.borrow();
            let kind = match found.remove(file.path.as_str()) {
                // Machines that booted under an earlier release of Seedbed do not have it.
                None if file.path == BOOT_REVISION => continue,
                None => DeviationKind::Missing,
                Some(reported) if is_same(reported, file) => continue,
                Some(_) => self.changed(&file.path),
            };
            of_the_user += usize::from(file.impact == Impact::Machine);
            let is_named =
                file.impact < Impact::Machine || of_the_user <= Bound::UsersDeviations.limit();
            if file.impact > Impact::Nothing && is_named {
                let is_edited = self.edited.contains(&file.path);
                let is_new = kind == DeviationKind::Missing && !is_edited;
                deviations.push(Deviation {
                    path: file.path.clone(),
                    kind,
                    impact: impact_on(&file.path, file.impact, is_new),
                    is_edited,
                });
            }
        }
        let foreign = found.into_keys().filter(|path| is_manifest(path));
        let foreign = foreign.take(Bound::ForeignManifests.limit());
        deviations.extend(foreign.map(|path| Deviation {
            path: untrusted(path, Bound::RowMessage.limit()),
            kind: DeviationKind::Foreign,
            impact: Impact::StaticPod,
            is_edited: true,
        }));
        deviations.sort_by(|a, b| a.path.cmp(&b.path));
        deviations
    }

    fn changed(&self, path: &str) -> DeviationKind {
        let before = self.overwritable.get(path);
        match before.is_some_and(|before| before.is_recent) {
            true => DeviationKind::ChangedAgain,
            false => DeviationKind::Changed,
        }
    }
}

pub(super) fn is_same(reported: &ReportedFile, wanted: &WantedFile) -> bool {
    (reported.mode, &reported.sha256) == (wanted.mode, &wanted.sha256)
}

/// What has to restart for a file that `is_new` to a machine, or replaces another one. Nothing reads a new file until a pod
/// restarts for the manifest that names it. New manifests are different: the kubelet runs them at once.
pub(super) fn impact_on(path: &str, impact: Impact, is_new: bool) -> Impact {
    match impact {
        Impact::StaticPod if is_new && !is_manifest(path) => Impact::Reload,
        impact => impact,
    }
}

/// Whether the kubelet starts a pod from this file.
pub(super) fn is_manifest(path: &str) -> bool {
    let name = path
        .strip_prefix(STATIC_PODS)
        .and_then(|below| below.strip_prefix('/'))
        .unwrap_or_default();
    let may_be = (1..=Bound::ManifestName.limit()).contains(&name.len());
    may_be && !name.starts_with('.') && !name.contains('/')
}

#[cfg(any(test, feature = "fixtures"))]
impl Deviation {
    /// A file with another content.
    pub fn changed(path: &str, impact: Impact, is_edited: bool) -> Self {
        Self {
            path: path.to_owned(),
            kind: DeviationKind::Changed,
            impact,
            is_edited,
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl MachineReport {
    /// Reads a report with this many manifests, for the table of bounds.
    pub fn of_manifests(count: usize) -> Result<Self, String> {
        let file = |n| {
            let path = format!("{STATIC_PODS}/{n}");
            serde_json::json!({"path": path, "mode": "0600", "sha256": ""})
        };
        let files: Vec<serde_json::Value> = (0..count).map(file).collect();
        let report = serde_json::json!({"machine": "cp-1", "release": "", "files": files});
        Self::from_json(&report.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::file::CONTAINERD_CONFIG;

    const PKI: &str = "/etc/kubernetes/pki";

    fn file(path: &str, content: &str) -> NodeFile {
        NodeFile::new(path, 0o600, content)
    }

    /// A machine with some files of a control plane. `rendered` has other contents for them.
    fn machine(users: Vec<NodeFile>, rendered: &[(&str, &str)]) -> MachineSpec {
        let paths = [
            CONTAINERD_CONFIG,
            "/etc/kubernetes/admin.conf",
            "/etc/kubernetes/manifests/etcd.yaml",
            "/etc/kubernetes/manifests/kube-apiserver.yaml",
            "/etc/kubernetes/pki/apiserver.crt",
            "/var/lib/kubelet/config.yaml",
        ];
        let content = |path: &str| {
            let mut changed = rendered.iter().filter(|(changed, _)| *changed == path);
            changed
                .next()
                .map_or("as rendered", |(_, content)| *content)
        };
        let files = paths.map(|path| file(path, content(path)));
        MachineSpec::new(files.to_vec(), users, PKI)
    }

    /// The report of an agent that finds these `files`.
    fn report(files: &[WantedFile]) -> MachineReport {
        let found = |file: &WantedFile| ReportedFile {
            path: file.path.clone(),
            mode: file.mode,
            sha256: file.sha256.clone(),
        };
        MachineReport {
            machine: "cp-1".to_owned(),
            release: "0.1.0".to_owned(),
            files: files.iter().map(found).collect(),
            ..MachineReport::default()
        }
    }

    /// The text and the impact of each deviation, after this `change` of the report.
    fn deviations(change: impl FnOnce(&mut Vec<ReportedFile>)) -> Vec<(String, Impact)> {
        let wanted = machine(Vec::new(), &[]).seen_files(PKI);
        let mut report = report(&wanted);
        change(&mut report.files);
        let found = report.deviations(&wanted).into_iter();
        found.map(|one| (one.to_string(), one.impact)).collect()
    }

    fn at<'a>(files: &'a mut [ReportedFile], path: &str) -> &'a mut ReportedFile {
        let mut files = files.iter_mut();
        files.find(|file| file.path == path).expect("it is seen")
    }

    #[test]
    fn what_somebody_has_changed_is_named_with_what_it_takes() {
        let said = |text: &str, impact| vec![(text.to_owned(), impact)];
        let api_server = "/etc/kubernetes/manifests/kube-apiserver.yaml";
        let nothing = Vec::<(String, Impact)>::new();
        assert_eq!(deviations(|_| ()), nothing);
        assert_eq!(
            deviations(|files| at(files, api_server).sha256.clear()),
            said(&format!("{api_server} was changed"), Impact::StaticPod)
        );
        assert_eq!(
            deviations(|files| at(files, "/etc/kubernetes/pki/apiserver.crt").mode = 0o666),
            said(
                "/etc/kubernetes/pki/apiserver.crt was changed",
                Impact::Reload
            )
        );
        let etcd = "/etc/kubernetes/manifests/etcd.yaml";
        assert_eq!(
            deviations(|files| files.retain(|file| file.path != etcd)),
            said(&format!("{etcd} is missing"), Impact::Etcd)
        );
        // Only people read it.
        let admin = "/etc/kubernetes/admin.conf";
        assert_eq!(deviations(|files| at(files, admin).sha256.clear()), nothing);
    }

    /// The kubelet starts a backup copy as a second pod.
    #[test]
    fn only_what_the_kubelet_starts_is_foreign() {
        for (path, is_foreign) in [
            ("/etc/kubernetes/manifests/kube-apiserver.yaml.bak", true),
            ("/etc/kubernetes/manifests/.kube-apiserver.yaml.swp", false),
            ("/etc/kubernetes/manifests/old/kube-apiserver.yaml", false),
            ("/etc/kubernetes/kube-apiserver.yaml", false),
        ] {
            let found = deviations(|files| {
                files.push(ReportedFile {
                    path: path.to_owned(),
                    mode: 0o600,
                    sha256: String::new(),
                });
            });
            let text = format!("{path} is not from the machine config");
            let expected = is_foreign.then_some((text, Impact::StaticPod));
            assert_eq!(found, Vec::from_iter(expected), "{path}");
        }
    }

    #[test]
    fn only_what_no_agent_sees_needs_a_boot() {
        let revision = |users, rendered: &[_]| machine(users, rendered).boot_revision(PKI);
        let before = revision(Vec::new(), &[]);
        for seen in [
            "/etc/kubernetes/pki/apiserver.crt",
            "/etc/kubernetes/manifests/kube-apiserver.yaml",
            "/var/lib/kubelet/config.yaml",
        ] {
            assert_eq!(revision(Vec::new(), &[(seen, "new")]), before, "{seen}");
        }
        let users = vec![file("/etc/motd", "hello")];
        assert_ne!(revision(users, &[]), before);
        let runtime = |content| revision(Vec::new(), &[(CONTAINERD_CONFIG, content)]);
        assert_ne!(runtime("new"), before);
        let [old, new] = ["3.10.1", "3.10.2"].map(|tag| format!("sandbox = 'a/pause:{tag}'\n"));
        assert_eq!(runtime(&old), runtime(&new));
        assert_ne!(runtime(&old), runtime("sandbox = 'b/pause:3.10.1'\n"));
        let mut with_command = machine(Vec::new(), &[]);
        with_command.pre_commands.push("modprobe ipvs".to_owned());
        assert_ne!(with_command.boot_revision(PKI), before);
    }
}
