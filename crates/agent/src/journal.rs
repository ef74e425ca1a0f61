//! What an agent remembers: the hash of each file as it was last written, which reveals edits, and the change under way. It has
//! no contents: an interrupted change resumes with the files that are staged.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::on_host::{self, OnHost};
use super::{disk, program, report};
use crate::domain::sha256_hex;
use crate::machine::host::{REBOOT_STEP, WRITE_HOST_FILES};
use crate::machine::notes::{BEFORE_COMMANDS, COMMANDS, Confirmation, FIRST_BOOT_SUMS, note_path};
use crate::machine::{
    BOOTSTRAP_KUBECONFIG, Change, KUBELET_FILES, KubeletChange, MachinePod, Overwrites,
    Overwritten, ReportedFile, RestartProgress, RestartStep, main_image, needed_steps,
};
use crate::versions::etcd_minor;

const NAME: &str = "journal.json";

/// Stored in the agent's state folder, which the first boot from a machine config empties.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Journal {
    /// Files as the machine config or the operator has last written them.
    files: Vec<ReportedFile>,
    /// New versions of files, in the order in which they replace the old ones. Empty: no change is being made.
    change: Vec<ReportedFile>,
    /// The last change that restarts something.
    #[serde(default)]
    pub restart: Option<Restart>,
    /// Files whose edits were overwritten.
    #[serde(default)]
    overwrites: Overwrites,
    /// Notes about host files and commands, which reports list with the files.
    #[serde(default)]
    pub notes: Vec<ReportedFile>,
}

/// A change that restarts static pods or the kubelet, which may take minutes.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Restart {
    /// The operator's name for it.
    pub name: String,
    /// Its files, and the manifests of all pods that stop. Empty once it is over.
    pub files: Vec<Replaced>,
    /// Steps that are left. Empty: it is over.
    pub steps: Vec<RestartStep>,
    /// Why the old files come back.
    pub failed: Option<String>,
    /// Something does not answer with them either.
    #[serde(default)]
    pub rollback_failed: bool,
    /// Set if the kubelet restarts, which no pod can do. `None`: only static pods restart.
    #[serde(default)]
    pub kubelet: Option<KubeletChange>,
    /// The process on the host has picked it up.
    #[serde(default)]
    pub is_taken_up: bool,
    /// When it was noted.
    #[serde(default)]
    pub begun: Timestamp,
    /// Set for a change of `POST /v1/host-changes`.
    #[serde(default)]
    pub host: Option<OnHost>,
}

/// A file whose new version is staged, and whose old version is kept.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Replaced {
    /// The old version.
    pub old: ReportedFile,
    /// The new version.
    pub new: ReportedFile,
}

impl Journal {
    /// Reads the journal. If it is missing or unreadable, the files that were `found` count as last written.
    pub(super) fn read(folder: &Path, found: &[ReportedFile]) -> Self {
        let text = fs::read(folder.join(NAME));
        let journal = text.and_then(|text| Ok(serde_json::from_slice(&text)?));
        journal.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(%error, "the journal cannot be read: edits until now are forgotten");
            }
            Self {
                notes: before_commands(found),
                ..Self::new(found.to_vec())
            }
        })
    }

    /// A journal that knows only these files, and no edits.
    pub(super) fn new(files: Vec<ReportedFile>) -> Self {
        Self {
            files,
            change: Vec::new(),
            restart: None,
            overwrites: Overwrites::default(),
            notes: Vec::new(),
        }
    }

    /// Replaces the stored journal atomically, and syncs it. Syncs it even if it has not changed, because an agent may have
    /// died before that. This takes no space.
    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        let (path, text) = (folder.join(NAME), serde_json::to_vec(self)?);
        if fs::read(&path).ok().as_ref() != Some(&text) {
            fs::create_dir_all(folder)?;
            disk::stage(&path, 0o600, &text)?;
            disk::put(&path)?;
        }
        disk::settle([path.as_path()])
    }

    /// Paths of files that somebody has edited, created or deleted. Files of a change under way do not count.
    pub(super) fn edited(&self, found: &[ReportedFile]) -> Vec<String> {
        let gone = self.files.iter().filter(|file| !found.contains(file));
        let new = found.iter().filter(|file| !self.files.contains(file));
        let edited: BTreeSet<&String> = gone.chain(new).map(|file| &file.path).collect();
        let restarting = self.restart.iter().flat_map(|restart| &restart.files);
        let restarting = restarting.map(|file| &file.old.path);
        // Otherwise the operator would not send the change again, which finishes it.
        let changing = self.change.iter().map(|file| &file.path);
        let of_host = self.restart.iter().flat_map(|restart| &restart.host);
        let changing = changing.chain(of_host.flat_map(|host| host.work.paths()));
        let changing: BTreeSet<&String> = changing.chain(restarting).collect();
        edited.difference(&changing).copied().cloned().collect()
    }

    /// Edited files that the operator may overwrite: they exist, and were written before.
    pub(super) fn overwritable(
        &self,
        found: &[ReportedFile],
        now: Timestamp,
    ) -> BTreeMap<String, Overwritten> {
        let edited = self.edited(found).into_iter();
        let is_there = |path: &String| found.iter().any(|file| file.path == *path);
        let ours = edited.filter(|path| is_there(path) && self.written(Path::new(path)).is_some());
        ours.map(|path| {
            let before = self.overwrites.of(&path, now);
            (path, before)
        })
        .collect()
    }

    /// Treats edited files as last written, so that a change can replace them. This is not stored before the change itself.
    pub(super) fn overwrite(
        &mut self,
        paths: &BTreeSet<String>,
        found: &[ReportedFile],
        now: Timestamp,
    ) {
        for file in found.iter().filter(|file| paths.contains(&file.path)) {
            if !self.has(file) {
                self.overwrites.note(&file.path, now);
                self.wrote(file);
            }
        }
    }

    /// Whether a file is as it was last written.
    pub(super) fn has(&self, file: &ReportedFile) -> bool {
        self.files.contains(file)
    }

    /// The change that is restarting something now.
    pub(super) fn restarting(&self) -> Option<&Restart> {
        let restart = self.restart.as_ref();
        restart.filter(|restart| !restart.steps.is_empty())
    }

    /// Whether a change waits for the process on the host.
    pub(super) fn waits_for_host(&self) -> bool {
        let restart = self.restarting();
        restart.is_some_and(|restart| restart.is_on_host() && !restart.is_taken_up)
    }

    /// Notes that the process on the host is at work. After that, the agent does not abandon the change.
    pub(super) fn take_up(&mut self, folder: &Path) -> io::Result<()> {
        let is_of_host = |restart: &&mut Restart| restart.is_on_host();
        let restart = self.restart.as_mut().filter(is_of_host);
        if let Some(restart) = restart.filter(|restart| !restart.steps.is_empty()) {
            restart.is_taken_up = true;
            self.write(folder)?;
        }
        Ok(())
    }

    /// Ends a change before its first step.
    pub(super) fn give_up(&mut self, folder: &Path, why: &str) -> io::Result<()> {
        if let Some(restart) = &mut self.restart {
            restart.failed = Some(why.to_owned());
            restart.steps.clear();
        }
        self.close(folder)
    }

    /// Progress of the last change that restarts something, for the operator.
    pub(super) fn progress(&self) -> Option<RestartProgress> {
        self.restart.as_ref().map(|restart| RestartProgress {
            name: restart.name.clone(),
            step: restart.steps.first().map(|step| match step {
                _ if *step == WRITE_HOST_FILES => "write host files".to_owned(),
                _ if *step == REBOOT_STEP && restart.host.is_some() => "reboot".to_owned(),
                step => step.to_string(),
            }),
            failed: restart.failed.clone(),
        })
    }

    /// Notes a change whose files are staged, before any of them replaces an old one.
    pub(super) fn begin(&mut self, folder: &Path, files: Vec<ReportedFile>) -> io::Result<()> {
        self.change = files;
        self.write(folder)
    }

    /// Makes the change, or what is left of it. Replaces only files that are as they were last written, so an edit made
    /// meanwhile stays.
    pub(super) fn finish(&mut self, folder: &Path) -> io::Result<()> {
        if self.change.is_empty() {
            return Ok(());
        }
        let change = std::mem::take(&mut self.change);
        let paths = || change.iter().map(|file| Path::new(&file.path));
        for path in paths() {
            if found(path)?.as_ref() == self.written(path) {
                disk::put(path)?;
            }
        }
        disk::settle(paths())?;
        for new in &change {
            let path = Path::new(&new.path);
            disk::discard(path)?;
            if found(path)?.as_ref() == Some(new) {
                self.wrote(new);
            }
        }
        self.write(folder)
    }

    /// Ends a change that has no steps left. New files count as last written. An old file that came back is what it was before,
    /// which may be an edit.
    pub(super) fn close(&mut self, folder: &Path) -> io::Result<()> {
        let restart = self.restart.as_mut();
        let (files, begun) = restart.map_or_else(Default::default, |restart| {
            (std::mem::take(&mut restart.files), restart.begun)
        });
        for Replaced { old, new } in &files {
            let path = Path::new(&old.path);
            let now = match found(path)? {
                // `etcd-guard` will restore the file as it is now. That is no edit.
                None if disk::is_guarded(path) => found_at(Path::new(disk::GUARDED), path)?,
                now => now,
            };
            if now.as_ref() == Some(new) {
                if old != new && !self.has(old) {
                    self.overwrites.note(&new.path, begun);
                }
                self.wrote(new);
            }
        }
        let host = self
            .restart
            .as_mut()
            .and_then(|restart| restart.host.take());
        let has_failed = self.restart.iter().any(|restart| restart.failed.is_some());
        if let Some(host) = host.as_ref().filter(|_| !has_failed) {
            self.wrote_on_host(host)?;
        }
        self.write(folder)?;
        if host.is_some() {
            on_host::discard(folder)?;
        }
        let mut paths = files.iter().map(|file| Path::new(&file.old.path));
        paths.try_for_each(disk::discard)
    }

    /// Notes the new host files. Those in folders that the agent sees count as last written, too.
    fn wrote_on_host(&mut self, host: &OnHost) -> io::Result<()> {
        for path in host.work.paths() {
            let notes = [note_path(path), format!("{BEFORE_COMMANDS}{path}")];
            self.notes.retain(|note| !notes.contains(&note.path));
            self.files.retain(|file| file.path != *path);
            if host.seen.contains(path) {
                self.files.extend(found(Path::new(path))?);
            }
        }
        if let Some(file) = found(Path::new(BOOTSTRAP_KUBECONFIG))?.filter(|_| host.work.rebinds) {
            self.wrote(&file);
        }
        let notes = host.written.iter().map(|(note, _)| note.clone());
        self.notes.extend(notes);
        Ok(())
    }

    /// Takes in what the operator knows, as far as it is still true of the files that were `found`.
    pub(super) fn confirm(&mut self, told: Confirmation, found: &[ReportedFile]) {
        if self.notes.iter().all(|note| note.path != COMMANDS) {
            self.notes.extend(told.notes);
        }
        for file in told.right.iter().filter(|file| found.contains(file)) {
            self.wrote(file);
        }
        let is_gone = |path: &String| found.iter().all(|file| file.path != *path);
        let unwanted = |path: &String| told.unwanted.contains(path) && is_gone(path);
        self.files.retain(|file| !unwanted(&file.path));
    }

    pub(super) fn wrote(&mut self, file: &ReportedFile) {
        if !self.has(file) {
            let before = format!("{BEFORE_COMMANDS}{}", file.path);
            self.notes.retain(|note| note.path != before);
        }
        self.files.retain(|before| before.path != file.path);
        self.files.push(file.clone());
    }

    /// A file as it was last written. `None`: it did not exist.
    fn written(&self, path: &Path) -> Option<&ReportedFile> {
        let mut files = self.files.iter();
        files.find(|file| Path::new(&file.path) == path)
    }
}

impl Restart {
    /// A change that has yet to get its name, and of which no step is done.
    pub(super) fn new(
        change: &Change,
        files: Vec<Replaced>,
        steps: Vec<RestartStep>,
        now: Timestamp,
    ) -> Self {
        Self {
            name: String::new(),
            files,
            steps,
            failed: None,
            rollback_failed: false,
            kubelet: change.kubelet.clone(),
            is_taken_up: false,
            begun: now,
            host: None,
        }
    }

    /// Whether the process on the host makes this change, and not the agent's pod.
    pub(super) fn is_on_host(&self) -> bool {
        self.kubelet.is_some() || self.host.is_some()
    }

    /// The steps that undo a change on the host: those that have begun, and the start of each pod that these have touched.
    fn undoing(&self, planned: &[RestartStep]) -> Vec<RestartStep> {
        let begun = planned.len().saturating_sub(self.steps.len()) + 1;
        let is_away = |pod: MachinePod| {
            pod != MachinePod::Etcd && matches!(found(Path::new(&pod.manifest())), Ok(None))
        };
        let is_touched = |step: &RestartStep| match step {
            RestartStep::Restart(pod) => {
                let mut files = self.files.iter().filter(|file| file.old != file.new);
                let is_new = files.any(|file| file.old.path == pod.manifest());
                let mut steps = planned.iter().take(begun);
                steps.any(|step| *step == RestartStep::Stop(*pod))
                    || (is_new && (self.has_put(&pod.manifest()) || is_away(*pod)))
            }
            _ => false,
        };
        let steps = planned.iter().enumerate();
        let steps = steps.filter(|(index, step)| *index < begun || is_touched(step));
        let steps = steps.map(|(_, step)| step.clone());
        steps
            .filter(|step| !step.readies_kubelet() && *step != REBOOT_STEP)
            .collect()
    }

    /// Puts the new version in place, or the old one after a failure. `false`: somebody has edited the file.
    pub(super) fn put(&self, path: &str) -> io::Result<bool> {
        let Some(file) = self.files.iter().find(|file| file.old.path == path) else {
            return Ok(false);
        };
        let (from, to) = match self.failed {
            None => (&file.old, &file.new),
            Some(_) => (&file.new, &file.old),
        };
        let path = Path::new(path);
        match (found(path)?, &self.failed) {
            (None, _) if disk::is_guarded(path) => return Ok(false),
            // Already there, but an agent may have died before the sync.
            (Some(now), _) if now == *to => {}
            (Some(now), _) if now != *from => return Ok(false),
            (_, None) => disk::put(path)?,
            (_, Some(_)) => disk::put_back(path)?,
        }
        disk::settle([path])?;
        Ok(true)
    }

    /// Whether the new version is in place.
    pub(super) fn has_put(&self, path: &str) -> bool {
        let now = found(Path::new(path)).ok().flatten();
        now.is_some_and(|now| self.files.iter().any(|file| file.new == now))
    }

    /// Whether the old version of a file that changes is still in place.
    pub(super) fn has_old(&self, path: &str) -> bool {
        let now = found(Path::new(path)).ok().flatten();
        now.is_some_and(|now| {
            self.files
                .iter()
                .any(|file| file.old == now && file.new != now)
        })
    }

    /// Removes a file until [`Self::put`] restores it. `false`: somebody has edited it.
    pub(super) fn take_away(&self, path: &str) -> io::Result<bool> {
        let path = Path::new(path);
        if let Some(now) = found(path)? {
            let mut files = self.files.iter();
            if !files.any(|file| now == file.old || now == file.new) {
                return Ok(false);
            }
            disk::take_away(path)?;
        }
        disk::settle([path])?;
        Ok(true)
    }

    /// Starts to go back to the old files, step by step. If that fails, too, puts back all of them and ends the change.
    pub(super) fn fail(&mut self, why: &str) -> io::Result<()> {
        if let Some(first) = &self.failed {
            for file in &self.files {
                self.put(&file.old.path)?;
            }
            if self.kubelet.is_some() {
                program::put(true)?;
            }
            self.failed = Some(format!("{first}; with its old files, {why}"));
            self.rollback_failed = true;
            self.steps.clear();
            return Ok(());
        }
        let why = match self.keeps_etcd() {
            true => format!("{why}; etcd keeps its later minor release"),
            false => why.to_owned(),
        };
        let mut replaced = Vec::new();
        for Replaced { old, new } in &self.files {
            let path = Path::new(&old.path);
            let is_replaced = match found(path)? {
                None => !disk::is_guarded(path),
                Some(now) => now == *new && now != *old,
            };
            if is_replaced {
                replaced.push(old.path.as_str());
            }
        }
        self.steps = match &self.kubelet {
            _ if let Some(host) = &self.host => self.undoing(&host.steps),
            None => {
                let is_same = |path: &str| disk::is_reworded(Path::new(path));
                needed_steps(replaced, is_same, self.has(MachinePod::ApiServer))
            }
            // The new kubelet was not ready, so nothing has changed.
            Some(_) if self.steps.first().is_some_and(RestartStep::readies_kubelet) => Vec::new(),
            Some(kubelet) => {
                let steps = kubelet.steps(self.has(MachinePod::ApiServer)).into_iter();
                steps.filter(|step| !step.readies_kubelet()).collect()
            }
        };
        self.failed = Some(why);
        Ok(())
    }

    /// Whether the new etcd stays. Once a member of a later minor release has answered, the cluster's data may be in its
    /// format, with which the earlier release does not start.
    fn keeps_etcd(&mut self) -> bool {
        let manifest = MachinePod::Etcd.manifest();
        let path = Path::new(&manifest);
        let minor = |manifest: io::Result<Vec<u8>>| {
            let image = main_image(&manifest.ok()?)?;
            etcd_minor(image.split('@').next()?.rsplit(':').next()?)
        };
        let (old, new) = (minor(disk::kept(path)), minor(disk::read(path)));
        // A kubelet that fails may have started it before.
        let has_answered = !self.steps.contains(&RestartStep::Restart(MachinePod::Etcd))
            || (matches!(self.steps.first(), Some(RestartStep::Kubelet { .. }))
                && self.has_put(&manifest));
        let mut files = self.files.iter_mut();
        let file = files.find(|file| file.old.path == manifest);
        match file.filter(|_| has_answered && old.is_some() && new > old) {
            Some(file) => {
                file.old = file.new.clone();
                true
            }
            None => false,
        }
    }

    /// Whether the change has the manifest of this pod.
    fn has(&self, pod: MachinePod) -> bool {
        let manifest = pod.manifest();
        self.files.iter().any(|file| file.old.path == manifest)
    }

    /// Paths of the files that the kubelet reads at start.
    pub(super) fn of_kubelet(&self) -> impl Iterator<Item = &str> {
        let paths = self.files.iter().map(|file| file.old.path.as_str());
        paths.filter(|path| KUBELET_FILES.contains(path))
    }
}

/// Notes the files that `preCommands` have edited, by the sums that the first boot has taken before them.
fn before_commands(found: &[ReportedFile]) -> Vec<ReportedFile> {
    let sums = fs::read_to_string(disk::place(Path::new(FIRST_BOOT_SUMS))).unwrap_or_default();
    let sums = sums.lines().filter_map(|line| line.split_once("  "));
    let edited = sums.filter_map(|(sha256, path)| {
        let now = found.iter().find(|file| file.path == path)?;
        let content = fs::read(disk::place(Path::new(path))).ok()?;
        // A report hashes some files without their lines for the first boot, so no sum is comparable.
        let is_comparable = sha256_hex(content) == now.sha256;
        (is_comparable && now.sha256 != sha256).then(|| ReportedFile {
            path: format!("{BEFORE_COMMANDS}{path}"),
            mode: now.mode,
            sha256: sha256.to_owned(),
        })
    });
    edited.collect()
}

/// A file as it is now. `None`: it does not exist.
fn found(path: &Path) -> io::Result<Option<ReportedFile>> {
    found_at(path, path)
}

/// As [`found`], for a file that is `at` another path for a while.
fn found_at(at: &Path, path: &Path) -> io::Result<Option<ReportedFile>> {
    match report::file_at(at, path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
