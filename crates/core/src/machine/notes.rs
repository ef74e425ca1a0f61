//! An agent's notes about what it cannot see: the user's files outside its folders, containerd's settings, and the commands of
//! the first boot.
//!
//! A note travels like a file, under a path where no file is. So it needs no field of its own in a report or in what is wanted,
//! and an operator of an earlier release ignores it.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::deviation::{is_manifest, is_same, is_seen};
use super::report::is_note;
use super::virtual_ip::FORWARDER;
use super::{
    Account, BOOT_REVISION, Deviation, DeviationKind, Impact, MachinePod, MachineReport,
    MachineSpec, NodeFile, ReportedFile, Wanted, WantedFile, seen_folders,
};
use crate::bounds::Bound;
use crate::domain::{is_absolute_path, sha256_hex};

/// Followed by the path of a host file: the version that the machine has.
const HOST_FILES: &str = "/etc/seedbed/notes/files";

/// Followed by the path of a file that `preCommands` have edited: the version before that.
pub const BEFORE_COMMANDS: &str = "/etc/seedbed/notes/before-commands";

/// The hash of the commands that the machine has booted with. An agent that has this note has all others, too.
pub const COMMANDS: &str = "/etc/seedbed/notes/commands";

/// Where the first boot lists the SHA-256 of files before `preCommands` run. The agent deletes files with this prefix.
pub const FIRST_BOOT_SUMS: &str = "/etc/seedbed/.seedbed-sums";

/// Ends of the paths of keys and other files that only some settings put on a control-plane machine.
const OPTIONAL_KEYS: [&str; 7] = [
    super::FAST_FAILOVER,
    super::virtual_ip::SETTINGS,
    FORWARDER,
    "/ca.key",
    "/front-proxy-ca.key",
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/super-admin.conf",
];

/// Most bytes of paths that one change removes. A hostile agent could report a megabyte of notes.
const REMOVED_BYTES: usize = 16 << 10;

/// What the operator knows about a machine's files, and its agent does not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Confirmation {
    pub machine: String,
    /// Notes of what it has booted with. An agent that has some keeps its own.
    pub notes: Vec<ReportedFile>,
    /// Edited files that are as they should be.
    pub right: Vec<ReportedFile>,
    /// Deleted manifests that it should not have.
    pub unwanted: Vec<String>,
}

/// The path of the note about a host file.
pub fn note_path(path: &str) -> String {
    format!("{HOST_FILES}{path}")
}

/// The host file that a note is about.
pub(super) fn host_file(note: &str) -> Option<&str> {
    note.strip_prefix(HOST_FILES)
}

/// Whether an agent may delete this file although it has no note about it.
pub fn is_optional_key(path: &str, certificates_dir: &str) -> bool {
    let name = path.strip_prefix(certificates_dir);
    let name = name.map(|name| name.strip_prefix("/etcd").unwrap_or(name));
    let mut names = name.into_iter().chain([path]);
    names.any(|name| OPTIONAL_KEYS.contains(&name))
}

impl NodeFile {
    /// The note that a machine has this host file.
    pub(super) fn note(&self) -> ReportedFile {
        let content = self.of_any_release().content;
        ReportedFile {
            path: note_path(&self.path),
            mode: self.mode,
            sha256: sha256_hex(format!("{} {}", self.owner, content.sha256())),
        }
    }
}

impl MachineSpec {
    /// The notes of an agent whose machine has all of this.
    #[doc(hidden)]
    pub fn notes(&self, certificates_dir: &str) -> Vec<ReportedFile> {
        let folders = seen_folders(certificates_dir);
        let is_of_host = |file: &&NodeFile| {
            file.path != BOOT_REVISION
                && (file.impact == Impact::Machine || !is_seen(file, &folders))
        };
        let commands = Self {
            pre_commands: self.pre_commands.clone(),
            post_commands: self.post_commands.clone(),
            ..Self::default()
        };
        let commands = ReportedFile {
            path: COMMANDS.to_owned(),
            mode: 0,
            sha256: commands.hash(),
        };
        let files = self.files.iter().filter(is_of_host).map(NodeFile::note);
        files.chain([commands]).collect()
    }
}

impl MachineReport {
    fn file(&self, path: &str) -> Option<&ReportedFile> {
        self.files.iter().find(|file| file.path == path)
    }

    /// See [`Account::restricted`](super::Account::restricted).
    pub(super) fn restricted(&self, wanted: &[Arc<WantedFile>]) -> Vec<String> {
        const OTHERS_READ: u32 = 0o004;
        let restricted = |note: &Arc<WantedFile>| {
            let path = host_file(&note.path).filter(|_| note.mode & OTHERS_READ == 0)?;
            let present = self.file(&note.path)?;
            (present.mode & OTHERS_READ != 0 && present.sha256 == note.sha256)
                .then(|| path.to_owned())
        };
        wanted.iter().filter_map(restricted).collect()
    }

    /// This report without what `preCommands` have done to files. Once another version of such a file is wanted, it counts as
    /// edited, because the commands will not run again.
    pub(super) fn before_commands(&self, wanted: &[Arc<WantedFile>]) -> Cow<'_, Self> {
        let mut report = Cow::Borrowed(self);
        for note in &self.files {
            let path = note.path.strip_prefix(BEFORE_COMMANDS);
            let wanted = path.and_then(|path| wanted.iter().find(|file| file.path == path));
            let Some(wanted) = wanted.filter(|file| !self.edited.contains(&file.path)) else {
                continue;
            };
            let report = report.to_mut();
            let now = report.files.iter_mut().find(|now| now.path == wanted.path);
            match now {
                Some(now) if note.sha256 == wanted.sha256 => now.sha256.clone_from(&note.sha256),
                Some(now) if !is_same(now, wanted) => {
                    report.edited.push(wanted.path.clone());
                    report.overwritable.entry(wanted.path.clone()).or_default();
                }
                _ => {}
            }
        }
        report
    }
}

/// A deviation that nobody has made by hand.
pub(super) fn unedited(path: &str, kind: DeviationKind, impact: Impact) -> Deviation {
    Deviation {
        path: path.to_owned(),
        kind,
        impact,
        is_edited: false,
    }
}

impl Wanted {
    fn file(&self, path: &str) -> Option<&WantedFile> {
        let found = self.files.iter().find(|file| file.path == path);
        found.map(AsRef::as_ref)
    }

    /// Whether the machine has yet to make a step of a rotation.
    pub(super) fn is_rotating(&self, report: &MachineReport) -> bool {
        let note = self.file(&note_path(super::keys::PATH));
        note.is_some_and(|note| {
            !report
                .file(&note.path)
                .is_some_and(|now| is_same(now, note))
        })
    }

    /// Lets the notes in a report, if it has any, say what the machine lacks of its host files and commands.
    pub(super) fn compare_notes(&self, report: &MachineReport, account: &mut Account) {
        if report.file(COMMANDS).is_none() {
            return;
        }
        let differs = |note: &&Arc<WantedFile>| {
            let now = report.file(&note.path);
            is_note(&note.path) && !now.is_some_and(|now| is_same(now, note))
        };
        let written = self.files.iter().filter(differs);
        let written = written.map(|note| note.path.clone());
        let written = written.map(|path| unedited(&path, DeviationKind::Changed, Impact::Machine));
        let mut notes: Vec<Deviation> = written.collect();
        let removed = self.removed(report).map(note_path);
        notes.extend(removed.map(|path| unedited(&path, DeviationKind::Foreign, Impact::Machine)));
        account.deviations.retain(|file| {
            let note = note_path(&file.path);
            match notes.iter().find(|other| other.path == note) {
                Some(note) if note.kind == DeviationKind::Foreign => false,
                Some(_) => file.is_edited && !self.overwrites_edits,
                None => {
                    file.path != BOOT_REVISION && (file.is_edited || self.file(&note).is_none())
                }
            }
        });
        account.deviations.extend(notes);
        account.boot_revision = None;
    }

    /// Host files and keys that the machine has from an earlier machine config.
    fn removed<'a>(&'a self, report: &'a MachineReport) -> impl Iterator<Item = &'a str> {
        let key = self
            .files
            .iter()
            .find(|file| file.path.ends_with("/sa.pub"));
        let key = key.filter(|_| self.file(&MachinePod::ApiServer.manifest()).is_some());
        let certificates_dir = key.and_then(|file| file.path.strip_suffix("/sa.pub"));
        let unwanted = report.files.iter();
        let unwanted = unwanted.filter(|file| self.file(&file.path).is_none());
        let removed = unwanted.filter_map(move |file| match host_file(&file.path) {
            // Seedbed may render it by now.
            Some(path) => (is_absolute_path(path) && self.file(path).is_none()).then_some(path),
            None => {
                let is_key = certificates_dir.is_some_and(|at| is_optional_key(&file.path, at));
                let is_ours = (is_key || file.path == FORWARDER)
                    && !report.edited.contains(&file.path)
                    && report.file(&note_path(&file.path)).is_none();
                is_ours.then_some(file.path.as_str())
            }
        });
        removed.scan(0, |bytes, path| {
            *bytes += path.len();
            (*bytes <= REMOVED_BYTES).then_some(path)
        })
    }

    /// What the agent has to be told, as deviations without an impact: that it lacks its notes, and which edits are right.
    pub(super) fn unconfirmed(&self, report: &MachineReport) -> Vec<Deviation> {
        let is_right = |path: &&String| match (report.file(path), self.file(path)) {
            (Some(now), Some(wanted)) => is_same(now, wanted),
            (None, None) => is_manifest(path),
            _ => false,
        };
        let right = report.edited.iter().filter(is_right);
        let right = right.take(Bound::ForeignManifests.limit());
        let right = right.map(|path| unedited(path, DeviationKind::Changed, Impact::Nothing));
        let notes = report.file(COMMANDS).is_none();
        let notes = notes.then(|| unedited(COMMANDS, DeviationKind::Changed, Impact::Nothing));
        right.chain(notes).collect()
    }

    /// What to tell the agent of `machine`. `None`: nothing. `has_booted_so` is as for [`Account::obstacle`].
    #[doc(hidden)]
    pub fn confirmation(
        &self,
        machine: &str,
        account: &Account,
        has_booted_so: bool,
    ) -> Option<Confirmation> {
        let reported = |file: &WantedFile| ReportedFile {
            path: file.path.clone(),
            mode: file.mode,
            sha256: file.sha256.clone(),
        };
        let is_outdated = |path: &str| {
            let mut files = account.deviations.iter();
            files.any(|file| file.path == path && file.impact > Impact::Nothing && !file.is_edited)
        };
        let mut told = Confirmation::default();
        let unconfirmed = account.deviations.iter();
        let unconfirmed = unconfirmed
            .filter(|file| (file.kind, file.impact) == (DeviationKind::Changed, Impact::Nothing));
        for Deviation { path, .. } in unconfirmed {
            match self.file(path) {
                _ if path == COMMANDS && (!has_booted_so || is_outdated(BOOT_REVISION)) => {}
                _ if path == COMMANDS => {
                    let notes = self.files.iter().filter(|file| is_note(&file.path));
                    let notes =
                        notes.filter(|note| !host_file(&note.path).is_some_and(is_outdated));
                    told.notes.extend(notes.map(|note| reported(note)));
                }
                Some(file) => told.right.push(reported(file)),
                None => told.unwanted.push(path.clone()),
            }
        }
        (told != Confirmation::default()).then(|| Confirmation {
            machine: machine.to_owned(),
            ..told
        })
    }
}
