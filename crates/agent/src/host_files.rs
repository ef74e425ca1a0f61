//! Writes and removes host files, which may be anywhere on the machine, and restarts the services that read them.
//!
//! The agent's pod puts the new contents into its state folder. The process on the host copies the old files there, too, before
//! it replaces any. Every function can be repeated after a crash.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use seedbed_core::crd::FileReader;

use super::on_host::{FOLDER, OnHost, discard, own};
use super::{Settings, disk, host, last_line, rebind, runtime};
use crate::domain::{is_absolute_path, is_below};
use crate::machine::host::{HostChange, HostWork};
use crate::machine::notes::{is_optional_key, note_path};
use crate::machine::{AGENT_STATE_FOLDER, Refusal, ReportedFile, programs};

/// Timeout of a command that copies or gives away one file.
const PATIENCE: Duration = Duration::from_secs(60);

/// Exists on a machine with SELinux.
const SELINUX: &str = "/sys/fs/selinux/enforce";

/// Folders of settings that systemd applies at boot, and its programs that apply one file.
const APPLIED: [(&str, &str); 2] = [
    (
        "/etc/modules-load.d",
        "/usr/lib/systemd/systemd-modules-load",
    ),
    ("/etc/sysctl.d", "/usr/lib/systemd/systemd-sysctl"),
];

/// Refuses paths that no machine config has, and the removal of files that did not come from one.
pub(super) fn check(
    settings: &Settings,
    change: &HostChange,
    notes: &[ReportedFile],
) -> Result<(), Refusal> {
    let may_be = |path: &String| {
        is_absolute_path(path) && !disk::is_ours(path) && !is_below(path, AGENT_STATE_FOLDER)
    };
    let has_content = |path: &String| {
        let file = change.files.get(path);
        file.is_some_and(|file| file.note.path == note_path(path))
    };
    let is_noted = |path: &String| {
        notes.iter().any(|note| note.path == note_path(path))
            || is_optional_key(path, &settings.certificates_dir)
    };
    let HostWork {
        written, removed, ..
    } = &change.work;
    let written = written.iter().map(|path| (path, has_content(path)));
    let mut all = written.chain(removed.iter().map(|path| (path, is_noted(path))));
    match all.find(|(path, is_known)| !is_known || !may_be(path)) {
        Some((path, _)) => Err(Refusal::NotOurs(path.clone())),
        None => Ok(()),
    }
}

/// Stores the new contents for the process on the host. Returns [`OnHost::written`].
pub(super) fn receive(
    state: &Path,
    change: &HostChange,
) -> io::Result<Vec<(ReportedFile, String)>> {
    discard(state)?;
    fs::create_dir_all(state.join(FOLDER))?;
    let files = change.work.written.iter();
    let files = files.filter_map(|path| change.files.get(path)).enumerate();
    let mut written = Vec::new();
    for (index, file) in files {
        let path = own(state, &format!("{index}.new"));
        disk::stage(&path, 0o600, &file.content)?;
        disk::put(&path)?;
        written.push((file.note.clone(), file.owner.clone()));
    }
    disk::settle([own(state, "0.new").as_path(), state.join(FOLDER).as_path()])?;
    Ok(written)
}

impl OnHost {
    /// Carries out the step that writes the files, with all that follows from them.
    pub(super) fn write_files(&self, settings: &Settings, goes_back: bool) -> Result<(), String> {
        let (state, work) = (&settings.state, &self.work);
        let wanted = work.written.iter().position(|path| path == programs::PATH);
        let wanted = wanted.filter(|_| work.installs && !goes_back);
        if let Some(index) = wanted {
            runtime::install(state, &own(state, &format!("{index}.new")))?;
        }
        self.put(state, goes_back)?;
        if work.rebinds && !goes_back {
            rebind::rebind(settings)?;
        }
        self.restart_services()?;
        wanted.map_or(Ok(()), |_| runtime::prove())
    }

    /// Puts the new files in place, or the old ones back.
    pub(super) fn put(&self, state: &Path, goes_back: bool) -> Result<(), String> {
        if goes_back {
            swap_back(state).map_err(|error| format!("an old file does not come back: {error}"))?;
        }
        for (index, path) in self.work.paths().enumerate() {
            let at = Path::new(path);
            let [new, old, kept] =
                ["new", "old", "kept"].map(|kind| own(state, &format!("{index}.{kind}")));
            let done = match goes_back {
                true if !kept.exists() => Ok(()),
                true => check_folders(at).and_then(|()| restore(at, &old)),
                false => check_folders(at)
                    .and_then(|()| keep(at, &old, &kept))
                    .and_then(|()| match self.written.get(index) {
                        Some((note, owner)) => write(at, &fs::read(&new)?, note.mode, owner),
                        None => remove(at),
                    }),
            };
            done.map_err(|error| format!("{path}: {error}"))?;
        }
        Ok(())
    }

    /// Has systemd and containerd read their files again.
    fn restart_services(&self) -> Result<(), String> {
        let paths = || self.work.paths();
        if paths().any(|path| is_below(path, "/etc/systemd")) {
            host::systemctl(&["daemon-reload"])?;
        }
        for (folder, program) in APPLIED {
            let files = paths().filter(|path| is_below(path, folder) && path.ends_with(".conf"));
            for path in files.filter(|path| Path::new(path).exists()) {
                host::run(PATIENCE, &[program, path])?;
            }
        }
        if self.work.readers.contains(&FileReader::Containerd) {
            // Without this, a start that has just failed too often would keep the old settings from coming back.
            let _ = host::systemctl(&["reset-failed", "containerd"]);
            let restarted = host::systemctl(&["restart", "containerd"]);
            restarted
                .map_err(|_| last_line::of_service("containerd", "containerd does not start"))?;
        }
        Ok(())
    }
}

/// Replaces or removes a file that the change does not list, because only this machine knows its content. It comes back with the
/// others.
pub(super) fn swap(
    state: &Path,
    path: &Path,
    content: Option<&[u8]>,
    mode: u32,
) -> Result<(), String> {
    let name = path.to_string_lossy().replace('/', "%");
    let [old, kept] = ["old", "kept"].map(|kind| own(state, &format!("{name}.{kind}")));
    let done = keep(path, &old, &kept).and_then(|()| match content {
        Some(content) => write(path, content, mode, "+0:+0"),
        None => remove(path),
    });
    done.map_err(|error| format!("{}: {error}", path.display()))
}

fn swap_back(state: &Path) -> io::Result<()> {
    for entry in fs::read_dir(state.join(FOLDER)).into_iter().flatten() {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if let Some(name) = name
            .strip_suffix(".kept")
            .filter(|name| name.starts_with('%'))
        {
            restore(
                Path::new(&name.replace('%', "/")),
                &own(state, &format!("{name}.old")),
            )?;
        }
    }
    Ok(())
}

/// Refuses a path that leads through a link: whoever made that would choose where the file goes. Links in the root folder,
/// such as `/lib`, are the operating system's own.
fn check_folders(path: &Path) -> io::Result<()> {
    let folders = path.ancestors().skip(1);
    let mut folders = folders.filter(|folder| folder.components().count() > 2);
    match folders.find(|folder| disk::place(folder).is_symlink()) {
        None => Ok(()),
        Some(link) => Err(io::Error::other(format!(
            "{} is a symbolic link; use the path that it leads to",
            link.display()
        ))),
    }
}

fn run(words: &[&str], paths: &[&Path]) -> io::Result<()> {
    let paths: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
    let paths = paths.iter().map(AsRef::as_ref);
    let words: Vec<&str> = words.iter().copied().chain(paths).collect();
    let done = host::run(PATIENCE, &words);
    done.map(drop).map_err(io::Error::other)
}

/// Copies a file or a link with its owner, mode and labels.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    run(&["cp", "-aT", "--remove-destination", "--"], &[from, to])?;
    match to.is_symlink() {
        true => Ok(()),
        false => File::open(to)?.sync_all(),
    }
}

/// Copies the present version to `old`, if there is one, and then creates `kept`.
fn keep(path: &Path, old: &Path, kept: &Path) -> io::Result<()> {
    if kept.exists() {
        return Ok(());
    }
    let place = disk::place(path);
    match fs::symlink_metadata(&place) {
        Ok(found) if found.is_file() || found.is_symlink() => copy(&place, old)?,
        Ok(_) => return Err(io::Error::other("it is no regular file")),
        missing => disk::unless_missing(missing.map(drop))?,
    }
    disk::settle([old])?;
    File::create(kept)?;
    disk::settle([kept])
}

/// Replaces the file by a rename, so that a link at its path is replaced and not followed.
fn write(path: &Path, content: &[u8], mode: u32, owner: &str) -> io::Result<()> {
    let [_, staged, _] = disk::with_ours(&disk::place(path).to_string_lossy());
    staged.parent().map_or(Ok(()), fs::create_dir_all)?;
    disk::stage(path, 0o600, content)?;
    if let Err(error) = run(&["chown", "-h", "--", owner], &[&staged]) {
        return disk::discard(path).and(Err(error));
    }
    // After the owner, whose change clears the setuid bit.
    fs::set_permissions(&staged, Permissions::from_mode(mode))?;
    let is_new = !disk::place(path).exists();
    disk::put(path)?;
    // It has no label to keep, and with the one that a service's new file gets, systemd would not load its modules.
    if is_new
        && disk::place(Path::new(SELINUX)).exists()
        && let Err(error) = run(&["restorecon", "--"], &[path])
    {
        tracing::warn!(%error, path = %path.display(), "cannot set the SELinux label");
    }
    disk::settle([path])
}

fn remove(path: &Path) -> io::Result<()> {
    disk::unless_missing(fs::remove_file(disk::place(path)).and_then(|()| disk::settle([path])))
}

fn restore(path: &Path, old: &Path) -> io::Result<()> {
    if fs::symlink_metadata(old).is_err() {
        return remove(path);
    }
    let [_, staged, _] = disk::with_ours(&disk::place(path).to_string_lossy());
    copy(old, &staged)?;
    disk::put(path)?;
    disk::settle([path])
}
