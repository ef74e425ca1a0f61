//! Replaces files while their readers run. A change is made as a whole, or not at all.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use jiff::Timestamp;

use super::Settings;
use super::disk;
use super::journal::Journal;
use super::report::{TooManyFiles, files, kubelet_files};
use crate::machine::notes::Confirmation;
use crate::machine::{
    AGENT_FOLDER, COMPONENT_KUBECONFIGS, Change, MachinePod, Overwritten, Refusal, ReportedFile,
    etcd_folders, seen_folders,
};
use crate::pki::state::client_certificate;
use crate::pki::{valid_since, valid_until};

/// Why a change was not made.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChangeError {
    /// The request is not a change.
    #[error("the change cannot be read: {0}")]
    Unreadable(String),
    /// The machine must not make it now.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A new agent has yet to prove itself.
    #[error("{0}")]
    Later(String),
    /// The machine's files cannot be listed.
    #[error(transparent)]
    Files(#[from] TooManyFiles),
    /// The file system failed. The next change finishes what was begun.
    #[error("files cannot be replaced: {0}")]
    Disk(#[from] io::Error),
}

/// The files of the machine, and the agent's own files beside them.
fn all_files(settings: &Settings) -> Result<[Vec<ReportedFile>; 2], TooManyFiles> {
    let all = files(&seen_folders(&settings.certificates_dir))?;
    let all = all.into_iter().chain(kubelet_files());
    let (ours, found) = all.partition(|file| disk::is_ours(&file.path));
    Ok([found, ours])
}

/// The files of the machine, and the journal.
pub(super) fn known(settings: &Settings) -> Result<(Vec<ReportedFile>, Journal), TooManyFiles> {
    let [found, _] = all_files(settings)?;
    let journal = Journal::read(&settings.state, &found);
    Ok((found, journal))
}

/// Finishes the change of an agent that died, or deletes what it had only staged. Does neither while something restarts, which
/// needs these files.
pub(super) fn resume(settings: &Settings) -> Result<Journal, ChangeError> {
    let [found, ours] = all_files(settings)?;
    let mut journal = Journal::read(&settings.state, &found);
    // Sync the journal first: a power cut could still undo what the last agent wrote.
    journal.write(&settings.state)?;
    if journal.restarting().is_none() {
        journal.finish(&settings.state)?;
        if disk::tidy(ours.iter().map(|file| Path::new(&file.path)))? {
            // A manifest was still away, so the journal that knew why is lost.
            let [found, _] = all_files(settings)?;
            journal = Journal::new(found);
            journal.write(&settings.state)?;
        }
    }
    Ok(journal)
}

/// Checks whether the change may be made now, and returns the files of the machine.
pub(super) fn check(
    settings: &Settings,
    change: &Change,
    journal: &Journal,
    now: Timestamp,
) -> Result<Vec<ReportedFile>, ChangeError> {
    if let Some(other) = journal.restarting() {
        return Err(Refusal::Busy(other.name.clone()).into());
    }
    let [found, _] = all_files(settings)?;
    let (edited, overwritable) = (journal.edited(&found), journal.overwritable(&found, now));
    check_change(
        settings,
        change,
        &found,
        (edited, &overwritable),
        &on_disk,
        now,
    )?;
    Ok(found)
}

/// Takes in what the operator knows about the files.
pub(super) fn confirm(settings: &Settings, told: Confirmation) -> Result<(), ChangeError> {
    if told.machine != settings.machine {
        return Err(Refusal::OtherMachine(settings.machine.clone()).into());
    }
    let (found, mut journal) = known(settings)?;
    journal.confirm(told, &found);
    Ok(journal.write(&settings.state)?)
}

/// Returns the content of a file by its path, if that can be read.
type Read<'a> = &'a dyn Fn(&str) -> Option<Vec<u8>>;

pub(super) fn on_disk(path: &str) -> Option<Vec<u8>> {
    fs::read(disk::place(Path::new(path))).ok()
}

/// Checks whether a machine with the files `found` may make a change. Somebody has `edited` some of them.
pub fn check_change(
    settings: &Settings,
    change: &Change,
    found: &[ReportedFile],
    (mut edited, overwritable): (Vec<String>, &BTreeMap<String, Overwritten>),
    read: Read<'_>,
    now: Timestamp,
) -> Result<(), Refusal> {
    let (machine, folder) = (&settings.machine, &settings.certificates_dir);
    let is_overwritten = |path: &String| {
        let before = overwritable.get(path);
        change.overwrites.contains(path) && before.is_some_and(|before| !before.is_recent)
    };
    edited.retain(|path| !is_overwritten(path));
    change.check(machine, folder, found, &edited)?;
    for (path, new) in &change.files {
        match check_certificate(path, &new.content, read, now) {
            // The newer certificate is an edit, so it does not mean that the seed was restored.
            Err(Refusal::Older(_)) if is_overwritten(path) => {}
            checked => checked?,
        }
        if is_overwritten(path) {
            check_data(path, &new.content, read)?;
        }
    }
    Ok(())
}

/// Refuses a manifest that would move etcd's data: a member that starts with other data forgets what it has acknowledged.
fn check_data(path: &str, new: &[u8], read: Read<'_>) -> Result<(), Refusal> {
    if path != MachinePod::Etcd.manifest() {
        return Ok(());
    }
    let old = read(path).and_then(|old| etcd_folders(&old));
    match old.is_some() && old == etcd_folders(new) {
        true => Ok(()),
        false => Err(Refusal::Data(path.to_owned())),
    }
}

/// Makes a change, unless it was made already.
pub(super) fn make(
    settings: &Settings,
    change: &Change,
    now: Timestamp,
) -> Result<(), ChangeError> {
    let mut journal = resume(settings)?;
    let found = check(settings, change, &journal, now)?;
    journal.overwrite(&change.overwrites, &found, now);
    // In reverse, a key precedes its certificate. A process that reads the files in between keeps the old pair.
    let wanted = change.files.iter().rev();
    let wanted = wanted.map(|(path, new)| (new.reported(path), &new.content));
    let left: Vec<_> = wanted.filter(|(file, _)| !journal.has(file)).collect();
    for (file, content) in &left {
        let path = Path::new(&file.path);
        // An immutable certificate cannot be linked: fail here, before its key is replaced. Staging deletes the link again.
        disk::unless_missing(disk::keep(path))?;
        disk::stage(path, file.mode, content)?;
    }
    let left: Vec<ReportedFile> = left.into_iter().map(|(file, _)| file).collect();
    disk::settle(left.iter().map(|file| Path::new(&file.path)))?;
    journal.begin(&settings.state, left.clone())?;
    journal.finish(&settings.state)?;
    if let Some(file) = left.iter().find(|file| !journal.has(file)) {
        return Err(Refusal::Edited(file.path.clone()).into());
    }
    for file in &left {
        tracing::info!(path = %file.path, "replaced");
    }
    Ok(())
}

/// Refuses a certificate that is not valid now, or that is older than the present one, as after a restore of the seed from a
/// backup. In a kubeconfig, nothing else would reveal that: the pod passes its probes all the same.
fn check_certificate(
    path: &str,
    new: &[u8],
    read: Read<'_>,
    now: Timestamp,
) -> Result<(), Refusal> {
    let Some(new) = certificate(path, new) else {
        return Ok(());
    };
    let new = valid_since(&new, now);
    let new = new.ok_or_else(|| Refusal::NotValid(path.to_owned()))?;
    // The agent's own certificate is not renewed. On a machine imaged after that backup, a refusal would block all others, too.
    if Path::new(path).starts_with(AGENT_FOLDER) {
        return Ok(());
    }
    let old = read(path).and_then(|old| valid_since(&certificate(path, &old)?, now));
    match old.is_some_and(|old| old > new) {
        true => Err(Refusal::Older(path.to_owned())),
        false => Ok(()),
    }
}

/// Expiry of the certificates that static pods read at start, by path of their kubeconfigs. Leaves out copies that no pod
/// mounts.
pub fn read_once(found: &[ReportedFile], read: Read<'_>) -> BTreeMap<String, Timestamp> {
    let paths = found.iter().map(|file| &file.path);
    let is_mounted = |pod: MachinePod| {
        let manifest = read(&pod.manifest()).and_then(|bytes| String::from_utf8(bytes).ok());
        !manifest.is_some_and(|manifest| manifest.contains(COMPONENT_KUBECONFIGS))
    };
    let paths = paths.filter(|path| path.ends_with(".conf"));
    let paths = paths.filter(|path| MachinePod::reading(path).is_some_and(is_mounted));
    let expiry = |path: &String| {
        let content = read(path)?;
        let expires = valid_until(&certificate(path, &content)?)?;
        Some((path.clone(), expires))
    };
    paths.filter_map(expiry).collect()
}

/// The certificate in a file, as PEM. `None`: files with this path have none.
fn certificate<'a>(path: &str, content: &'a [u8]) -> Option<Cow<'a, [u8]>> {
    match path.rsplit('.').next() {
        Some("crt" | "pem") => Some(Cow::Borrowed(content)),
        Some("conf") => client_certificate(content).map(Cow::Owned),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
