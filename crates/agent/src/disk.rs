//! Replaces files atomically: even after a power cut, a file is the old or the new one.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{XattrFlags, fsetxattr, getxattr};

use crate::machine::{MachinePod, means_the_same};

/// Prefix of staged files. The kubelet ignores manifests whose name starts with a dot.
const STAGED: &str = ".seedbed-";
/// Prefix of old files that are kept in case they have to come back.
const KEPT: &str = ".seedbed-old-";

/// The extended attribute with the SELinux label of a file.
#[cfg(not(test))]
const LABEL: &str = "security.selinux";
/// Only root may set the real one.
#[cfg(test)]
const LABEL: &str = "user.selinux";

/// Where `etcd-guard` keeps etcd's manifest while it hides it from the kubelet.
pub(super) const GUARDED: &str = "/etc/seedbed/etcd.yaml";

/// Locks the files until the result is dropped: against the process that restarts the kubelet, and an agent that is exiting.
pub(super) fn lock(state: &Path) -> io::Result<File> {
    fs::create_dir_all(state)?;
    let folder = File::open(state)?;
    folder.lock()?;
    Ok(folder)
}

/// Paths of a file, of its staged and of its kept version.
pub(super) fn with_ours(path: &str) -> [PathBuf; 3] {
    let path = Path::new(path);
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    ["", STAGED, KEPT].map(|prefix| path.with_file_name(format!("{prefix}{name}")))
}

/// A path in the same folder, so that a rename suffices.
fn beside(path: &Path, prefix: &str) -> PathBuf {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    place(path).with_file_name(format!("{prefix}{name}"))
}

/// Whether a file is the agent's own, staged or kept.
pub(super) fn is_ours(path: &str) -> bool {
    let name = path.rsplit('/').next();
    name.is_some_and(|name| name.starts_with(STAGED))
}

/// Whether `etcd-guard` may hide this file from the kubelet. Only the guard restores it, and an agent never removes it.
pub(super) fn is_guarded(path: &Path) -> bool {
    path == Path::new(&MachinePod::Etcd.manifest())
}

/// Writes new content beside the file, with the same owner and SELinux label.
pub(super) fn stage(path: &Path, mode: u32, content: &[u8]) -> io::Result<()> {
    stage_with(path, mode, |file| file.write_all(content))
}

/// As [`stage`], for content that is too large for the agent's memory.
pub(super) fn stage_with(
    path: &Path,
    mode: u32,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    discard(path)?;
    make_folder(path)?;
    step(Call::Grow)?;
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    let mut file = options.open(beside(path, STAGED))?;
    step(Call::Grow)?;
    write(&mut file)?;
    step(Call::Change)?;
    file.set_permissions(Permissions::from_mode(mode))?;
    step(Call::Change)?;
    // A pod that does not run as root has to read its new key, too.
    let owner = |found: fs::Metadata| (found.uid(), found.gid());
    if let Ok(before) = fs::metadata(place(path)).map(owner)
        && before != owner(file.metadata()?)
    {
        fchown(&file, Some(before.0), Some(before.1))?;
    }
    keep_label(path, &file);
    step(Call::Settle)?;
    file.sync_all()
}

/// Gives a staged file the label of the one at `path`. It has that of its folder, and would keep it when it is renamed. Some
/// file systems have one label for all files and refuse this, which does no harm.
fn keep_label(path: &Path, staged: &File) {
    let mut label = [0; 4096];
    if let Ok(length) = getxattr(&*place(path), LABEL, &mut label[..])
        && let Err(error) = fsetxattr(staged, LABEL, &label[..length], XattrFlags::empty())
    {
        tracing::warn!(%error, path = %path.display(), "cannot keep the SELinux label");
    }
}

/// Creates the folder of a file if it is missing.
fn make_folder(path: &Path) -> io::Result<()> {
    let folder = path.parent();
    let Some(folder) = folder.filter(|folder| !place(folder).exists()) else {
        return Ok(());
    };
    step(Call::Grow)?;
    fs::create_dir(place(folder))?;
    settle([folder])
}

/// Stages the present version, so that the file can be removed and put back.
pub(super) fn stage_again(path: &Path) -> io::Result<()> {
    discard(path)?;
    step(Call::Grow)?;
    fs::hard_link(place(path), beside(path, STAGED))
}

/// Keeps the present version under another name.
pub(super) fn keep(path: &Path) -> io::Result<()> {
    step(Call::Grow)?;
    fs::hard_link(place(path), beside(path, KEPT))
}

/// Replaces the file by its staged version. Does nothing if there is none.
pub(super) fn put(path: &Path) -> io::Result<()> {
    step(Call::Change)?;
    unless_missing(fs::rename(beside(path, STAGED), place(path)))
}

/// Replaces the file by its kept version.
pub(super) fn put_back(path: &Path) -> io::Result<()> {
    step(Call::Change)?;
    unless_missing(fs::rename(beside(path, KEPT), place(path)))
}

/// Removes the file, but neither its staged nor its kept version. If none is kept, keeps this one.
pub(super) fn take_away(path: &Path) -> io::Result<()> {
    let kept = beside(path, KEPT);
    step(Call::Change)?;
    unless_missing(match kept.exists() {
        true => fs::remove_file(place(path)),
        false => fs::rename(place(path), kept),
    })
}

/// Restores a file that was removed, and still keeps the old version.
pub(super) fn bring_back(path: &Path) -> io::Result<()> {
    if !place(path).exists() {
        step(Call::Grow)?;
        unless_missing(fs::hard_link(beside(path, KEPT), place(path)))?;
    }
    settle([path])
}

/// Content of a file. If it was removed, of its staged version, or else of its kept one.
pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let staged = |_| fs::read(beside(path, STAGED));
    fs::read(place(path))
        .or_else(staged)
        .or_else(|_| kept(path))
}

/// Content of the kept version.
pub(super) fn kept(path: &Path) -> io::Result<Vec<u8>> {
    fs::read(beside(path, KEPT))
}

/// Whether the present version says the same as the kept one. A file that was removed does not.
pub(super) fn is_reworded(path: &Path) -> bool {
    let now = fs::read(place(path));
    let versions = now.and_then(|now| Ok((kept(path)?, now)));
    versions.is_ok_and(|(old, now)| means_the_same(path, &old, &now))
}

/// Deletes the staged and the kept version, if there are any.
pub(super) fn discard(path: &Path) -> io::Result<()> {
    for prefix in [STAGED, KEPT] {
        step(Call::Change)?;
        unless_missing(fs::remove_file(beside(path, prefix)))?;
    }
    Ok(())
}

/// Deletes the agent's files in `paths`, which no change needs any more. If the original of a kept file is missing, restores it
/// instead, and returns `true`.
pub(super) fn tidy<'a>(paths: impl IntoIterator<Item = &'a Path>) -> io::Result<bool> {
    let mut came_back = false;
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let original = name.strip_prefix(KEPT);
        let original = original.map(|name| path.with_file_name(name));
        let is_away = |original: &PathBuf| !is_guarded(original) && !place(original).exists();
        match original.filter(is_away) {
            Some(original) => {
                put_back(&original)?;
                came_back = true;
            }
            None => {
                step(Call::Change)?;
                unless_missing(fs::remove_file(place(path)))?;
            }
        }
    }
    Ok(came_back)
}

/// Syncs the folders of these files. Without that, a power cut may undo a rename.
pub(super) fn settle<'a>(paths: impl IntoIterator<Item = &'a Path>) -> io::Result<()> {
    let folders: BTreeSet<&Path> = paths.into_iter().filter_map(Path::parent).collect();
    for folder in folders {
        step(Call::Settle)?;
        File::open(place(folder))?.sync_all()?;
        #[cfg(test)]
        machine::settled(&place(folder));
    }
    Ok(())
}

/// Free space on the disk of a file or folder, in bytes.
pub(super) fn free_space(path: &Path) -> io::Result<u64> {
    #[cfg(test)]
    {
        if let Some(free) = machine::free_space() {
            return Ok(free);
        }
    }
    let found = rustix::fs::statvfs(path)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Ignores that a file is missing.
pub(super) fn unless_missing(done: io::Result<()>) -> io::Result<()> {
    match done {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

/// Where this process finds a file of the machine: at its own path, except in tests.
pub(super) fn place(path: &Path) -> Cow<'_, Path> {
    #[cfg(test)]
    {
        if let Some(place) = machine::place(path) {
            return Cow::Owned(place);
        }
    }
    Cow::Borrowed(path)
}

/// What a system call needs from the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    /// Free space.
    Grow,
    /// Write access.
    Change,
    /// Neither.
    Settle,
}

/// Runs before every system call that writes, so that tests can make any of them fail.
fn step(call: Call) -> io::Result<()> {
    #[cfg(test)]
    machine::step(call)?;
    // Only tests use it.
    let _ = call;
    Ok(())
}

#[cfg(test)]
pub(super) mod machine;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn a_file_that_is_replaced_keeps_its_selinux_label() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("kubelet");
        let label = b"system_u:object_r:kubelet_exec_t:s0\0";
        let old = File::create(&path).unwrap();
        fsetxattr(old, LABEL, label, XattrFlags::empty()).unwrap();
        stage(&path, 0o755, b"new").unwrap();
        put(&path).unwrap();
        let mut found = [0; 64];
        let length = getxattr(&path, LABEL, &mut found[..]).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(&found[..length], label);
    }
}
