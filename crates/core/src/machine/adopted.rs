//! Files that kubeadm or a person has written, and that say the same as Seedbed's in other bytes.
//!
//! `seedbed adopt` leaves a note beside the agent for each. An agent reports the hash of that note like any other, so the operator
//! can tell whether it is about the file that is there and the one that is wanted. Once either changes, it has no effect.

use std::borrow::Cow;
use std::sync::Arc;

use super::deviation::is_same;
use super::report::lasting_sha256;
use super::{MachineReport, NodeFile, ReportedFile, WantedFile};

/// Followed by the path of the file that a note is about.
const NOTES: &str = "/etc/seedbed/adopted";

/// The note that the file `found` stands for the `wanted` one. `None`: no machine config has it, and it may stay.
pub fn note(found: &NodeFile, wanted: Option<&NodeFile>) -> NodeFile {
    let version = |file: &NodeFile| version(file.mode, &lasting_sha256(&file.path, &file.content));
    let text = text(&version(found), wanted.map(version));
    NodeFile::new(format!("{NOTES}{}", found.path), 0o600, text)
}

fn version(mode: u32, sha256: &str) -> String {
    format!("{mode:o} {sha256}")
}

fn text(found: &str, wanted: Option<String>) -> String {
    format!(
        "{found} stands for {}\n",
        wanted.as_deref().unwrap_or("nothing")
    )
}

impl MachineReport {
    /// This report with each adopted file as the one that it stands for.
    pub(super) fn as_adopted(&self, wanted: &[Arc<WantedFile>]) -> Cow<'_, Self> {
        let mut report = Cow::Borrowed(self);
        for note in &self.files {
            let path = note.path.strip_prefix(NOTES);
            let Some(now) = path.and_then(|path| self.files.iter().find(|it| it.path == path))
            else {
                continue;
            };
            let wanted = wanted.iter().find(|file| file.path == now.path);
            let expected = text(
                &version(now.mode, &now.sha256),
                wanted.map(|file| version(file.mode, &file.sha256)),
            );
            if wanted.is_some_and(|file| is_same(now, file))
                || crate::domain::sha256_hex(expected) != note.sha256
            {
                continue;
            }
            let files = &mut report.to_mut().files;
            files.retain(|file| file.path != now.path);
            files.extend(wanted.map(|file| ReportedFile {
                path: file.path.clone(),
                mode: file.mode,
                sha256: file.sha256.clone(),
            }));
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::machine::{MachineSpec, Wanted};

    const PKI: &str = "/etc/kubernetes/pki";

    #[test]
    fn a_file_stands_for_another_until_one_of_them_changes() {
        let file = |name: &str, mode, text: &str| {
            NodeFile::new(format!("/etc/kubernetes/manifests/{name}"), mode, text)
        };
        let pod = |mode, text| file("kube-scheduler.yaml", mode, text);
        let balancer = |text| file("kube-vip.yaml", 0o600, text);
        let notes = [
            note(&pod(0o644, "theirs"), Some(&pod(0o600, "ours"))),
            note(&balancer("theirs"), None),
        ];
        let compared = |has: [&'static str; 2], wanted| {
            let has = [pod(0o644, has[0]), balancer(has[1])];
            let has = MachineSpec::new([has, notes.clone()].concat(), [], PKI);
            let wanted = MachineSpec::new(vec![pod(0o600, wanted)], [], PKI);
            let name = "cp-1".parse().unwrap();
            let wanted = Wanted::new(&wanted, PKI, &mut BTreeSet::new());
            wanted.compare(&name, &has.report(&name, PKI)).unwrap()
        };
        assert_eq!(compared(["theirs", "theirs"], "ours").deviations, []);
        assert_eq!(compared(["edited", "edited"], "ours").deviations.len(), 2);

        // The agent replaces only the version that it has.
        let newer = compared(["theirs", "theirs"], "newer");
        let from = Some(pod(0o644, "theirs").content.sha256().to_owned());
        assert_eq!(newer.restarting[0].from, from);
        assert_eq!(newer.obstacle(Some(true), ""), None);
    }
}
