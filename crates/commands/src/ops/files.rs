//! Writes files and folders in one step each, with their modes.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// An operation on a file or folder has failed.
#[derive(Debug, thiserror::Error)]
#[error("{path}: cannot {what}")]
pub(crate) struct FileError {
    what: &'static str,
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// Adds the operation and the path to an error.
pub(crate) fn context<T>(
    what: &'static str,
    path: &Path,
    result: io::Result<T>,
) -> Result<T, FileError> {
    result.map_err(|source| FileError {
        what,
        path: path.to_owned(),
        source,
    })
}

pub(crate) fn make_folder(path: &Path) -> Result<(), FileError> {
    let made = DirBuilder::new().recursive(true).mode(0o755).create(path);
    context("make folder", path, made)
}

/// Creates a folder that only its owner can enter. Leaves the mode of an existing one alone, because it may be /tmp.
pub(crate) fn private_folder(path: &Path) -> Result<(), FileError> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    context("make folder", path, made)
}

pub(crate) fn set_mode(path: &Path, mode: u32) -> Result<(), FileError> {
    let set = fs::set_permissions(path, Permissions::from_mode(mode));
    context("set the mode of", path, set)
}

/// Writes a file beside its place, and then renames it, so that nobody sees half of it.
pub(crate) fn write_file(path: &Path, mode: u32, content: &[u8]) -> Result<(), FileError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let new = path.with_file_name(format!(".{}-seedbed-{name}", std::process::id()));
    match fs::remove_file(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return context("remove", &new, Err(error));
        }
        _ => {}
    }
    let open = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new);
    let mut file = context("write", &new, open)?;
    context(
        "write",
        &new,
        file.write_all(content).and_then(|()| file.sync_all()),
    )?;
    set_mode(&new, mode)?;
    context("write", path, fs::rename(&new, path))
}

/// Adds the `patterns` that the `.gitignore` of this folder lacks.
pub(crate) fn hide_from_git(folder: &Path, patterns: &[impl AsRef<str>]) -> Result<(), FileError> {
    let path = folder.join(".gitignore");
    let before = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => context("read", &path, read)?,
    };
    let mut lines = Vec::from_iter(before.lines());
    let known = lines.len();
    for pattern in patterns.iter().map(AsRef::as_ref) {
        if !lines.contains(&pattern) {
            lines.push(pattern);
        }
    }
    if lines.len() == known {
        return Ok(());
    }
    write_file(&path, 0o600, (lines.join("\n") + "\n").as_bytes())
}

/// Puts the folder `new` in the place of `old`, if there is one.
pub(crate) fn replace_folder(new: &Path, old: &Path) -> Result<(), FileError> {
    let name = old.file_name().unwrap_or_default().to_string_lossy();
    let aside = old.with_file_name(format!(".old-{name}"));
    remove_folder(&aside)?;
    if old.exists() {
        context("move", old, fs::rename(old, &aside))?;
    }
    context("move", new, fs::rename(new, old))?;
    remove_folder(&aside)
}

/// Removes a folder and everything in it, if it exists.
pub(crate) fn remove_folder(path: &Path) -> Result<(), FileError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            context("remove", path, Err(error))
        }
        _ => Ok(()),
    }
}

/// Removes whatever is at a path, if anything is.
pub(crate) fn remove(path: &Path) -> Result<(), FileError> {
    match fs::remove_file(path) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(_) if path.is_dir() => remove_folder(path),
        Err(error) => context("remove", path, Err(error)),
    }
}
