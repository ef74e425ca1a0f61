//! Upgrades containerd, runc and the CNI plugins. Runs on the host, and again after a crash.
//!
//! Paths stay, because running shims use them. Each file is renamed into place, because it may be running, and a folder may have
//! the files of others.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::on_host::own;
use super::{disk, host, host_files, program};
use crate::machine::CONTAINERD_CONFIG;
use crate::machine::programs::{self, Program, Programs, Release, numbers};

/// The file in the agent's state folder with the programs that were left alone.
const PACKAGED: &str = "packaged.json";
/// Name of the container that tries the new programs.
const TRIAL: &str = "seedbed-trial";
const PATIENCE: Duration = Duration::from_secs(60);

fn read<T: serde::de::DeserializeOwned + Default>(path: &Path) -> T {
    serde_json::from_slice(&fs::read(disk::place(path)).unwrap_or_default()).unwrap_or_default()
}

pub(super) fn packaged(state: &Path) -> BTreeSet<Program> {
    read(&state.join(PACKAGED))
}

/// Installs what differs between the file `new` and that which the machine has. Nothing is replaced before all is checked.
pub(super) fn install(state: &Path, new: &Path) -> Result<(), String> {
    let (before, wanted): (Programs, Programs) = (read(Path::new(programs::PATH)), read(new));
    let (mut files, mut left_alone) = (Vec::new(), BTreeSet::new());
    for (program, release) in &wanted {
        let has = version(Path::new(program.path()));
        if !is_ours(*program) {
            left_alone.insert(*program);
        } else if before
            .get(program)
            .is_none_or(|it| it.version != release.version)
            && has != numbers(&release.version)
        {
            check_step(*program, has, &release.version)?;
            files.extend(fetch(state, *program, release)?);
        }
    }
    for (from, to) in files {
        let content = fs::read(&from).map_err(|error| format!("{}: {error}", from.display()))?;
        host_files::swap(state, &to, Some(&content), 0o755)?;
    }
    let note = serde_json::to_vec(&left_alone).map_err(|error| error.to_string())?;
    host_files::swap(state, &state.join(PACKAGED), Some(&note), 0o600)
}

/// Whether the program is where the first boot puts it, and belongs to no package.
fn is_ours(program: Program) -> bool {
    let path = program.path();
    let is_packaged =
        |command: [&str; 2]| host::run(PATIENCE, &[command[0], command[1], path]).is_ok();
    fs::symlink_metadata(path).is_ok_and(|found| found.is_file())
        && ![["dpkg", "-S"], ["rpm", "-qf"]]
            .into_iter()
            .any(is_packaged)
}

/// What a program says of itself. CNI plugins use standard error.
fn version(path: &Path) -> Option<[u32; 3]> {
    let said = host::run(
        PATIENCE,
        &[
            "sh",
            "-c",
            r#""$0" --version 2>&1 </dev/null"#,
            &path.to_string_lossy(),
        ],
    );
    said.ok()?
        .lines()
        .next()?
        .split_whitespace()
        .find_map(numbers)
}

/// containerd only promises to read what the minor release before has stored, or the previous one with long-term support.
fn check_step(program: Program, has: Option<[u32; 3]>, wanted: &str) -> Result<(), String> {
    let versions = has
        .zip(numbers(wanted))
        .filter(|_| program == Program::Containerd);
    let Some(([major, minor, patch], [to_major, to_minor, _])) = versions else {
        return Ok(());
    };
    let (next, is_promised) = match (major, minor) {
        (1, 7) => ((2, 3), to_major == 2 && [0, 3].contains(&to_minor)),
        _ => ((major, minor + 1), false),
    };
    match is_promised || major == to_major && to_minor <= minor + 1 {
        true => Ok(()),
        false => Err(format!(
            "containerd {major}.{minor}.{patch} cannot go to {wanted} in one step; choose a release of {}.{} first",
            next.0, next.1
        )),
    }
}

/// The hash that the download from `url` must have, and the field or the list that says so.
fn checksum(
    program: Program,
    release: &Release,
    field: &str,
    url: &str,
) -> Result<(String, String), String> {
    let architecture = program::architecture();
    if let Some(hash) = program::pinned(field, &release.sha256, architecture)? {
        return Ok((hash.clone(), format!("{field}.sha256")));
    }
    let list = programs::checksums_url(program.field(), url);
    let name = (program == Program::Runc).then(|| format!("runc.{architecture}"));
    Ok((program::published(&list, &name.unwrap_or_default())?, list))
}

/// Downloads and checks a release. Returns each file with its place. That which tells the version is the last, so that a process
/// that has died in between does not take the release for installed.
fn fetch(
    state: &Path,
    program: Program,
    release: &Release,
) -> Result<Vec<(PathBuf, PathBuf)>, String> {
    let field = format!("spec.machineConfig.installation.{}", program.field());
    let (folder, place) = (own(state, program.field()), Path::new(program.path()));
    let (name, failed) = (
        place.file_name().unwrap_or_default(),
        |error: std::io::Error| format!("{}: {error}", folder.display()),
    );
    disk::unless_missing(fs::remove_dir_all(&folder))
        .and_then(|()| fs::create_dir_all(&folder))
        .map_err(failed)?;
    let url = release
        .url
        .replace("{architecture}", program::architecture());
    let (expected, source) = checksum(program, release, &field, &url)?;
    let (download, mut found) = (folder.join("download"), String::new());
    program::download(&url, |from| {
        program::receive(from, &mut File::create(&download)?).map(|hash| found = hash)
    })?;
    if expected != found {
        return Err(format!("{source} does not match {url}, which has {found}"));
    }
    let binaries = folder.join(if program == Program::Containerd {
        "bin"
    } else {
        ""
    });
    if program == Program::Runc {
        let executable = fs::set_permissions(&download, fs::Permissions::from_mode(0o755));
        executable
            .and_then(|()| fs::rename(&download, folder.join(name)))
            .map_err(failed)?;
    } else {
        host::run(
            PATIENCE,
            &[
                "tar",
                "-xzf",
                &download.to_string_lossy(),
                "-C",
                &folder.to_string_lossy(),
            ],
        )?;
    }
    let says = version(&binaries.join(name));
    if says != numbers(&release.version) {
        let says = says.map_or("does not run here".to_owned(), |[major, minor, patch]| {
            format!("is {major}.{minor}.{patch}")
        });
        return Err(format!(
            "what {url} has {says}, but {field}.version is {}",
            release.version
        ));
    }
    let entries = fs::read_dir(&binaries).map_err(failed)?.flatten();
    let is_program = |entry: &fs::DirEntry| {
        entry
            .metadata()
            .is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o100 != 0)
    };
    let files = entries
        .filter(is_program)
        .map(|entry| (entry.path(), place.with_file_name(entry.file_name())));
    let mut files: Vec<_> = files.collect();
    files.sort_by_key(|(_, to)| to == place);
    Ok(files)
}

/// Starts and removes a container of the sandbox image. A containerd that runs proves nothing about its shim or runc.
pub(super) fn prove() -> Result<(), String> {
    let ctr = |words: &[&str]| host::run(PATIENCE, &[&["ctr", "-n", "k8s.io"], words].concat());
    let (config, images) = (
        fs::read_to_string(CONTAINERD_CONFIG).unwrap_or_default(),
        ctr(&["images", "list", "-q"])?,
    );
    let named = images
        .lines()
        .find(|image| config.contains(&format!("'{image}'")));
    let image = named.or(images.lines().find(|image| image.contains("/pause:")));
    let image = image.ok_or("containerd has no sandbox image to try the new programs with")?;
    // A crash may have left one, and a failed start leaves a part.
    let remove = || {
        let _ = ctr(&["tasks", "delete", "--force", TRIAL]);
        let _ = ctr(&["containers", "delete", TRIAL]);
    };
    remove();
    let started = ctr(&["run", "--detach", "--null-io", image, TRIAL]);
    remove();
    started
        .map(drop)
        .map_err(|why| format!("the new programs start no container: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containerd_takes_only_the_steps_that_its_makers_support() {
        let step = |has, wanted| check_step(Program::Containerd, numbers(has), wanted);
        for (has, wanted) in [("2.2.7", "2.3.4"), ("2.3.5", "2.3.4"), ("1.7.28", "2.3.4")] {
            assert_eq!(step(has, wanted), Ok(()));
        }
        for (has, wanted, first) in [
            ("2.1.0", "2.3.4", "2.2"),
            ("1.7.28", "2.4.0", "2.3"),
            ("1.6.20", "2.3.4", "1.7"),
        ] {
            let advice = format!("choose a release of {first} first");
            assert!(step(has, wanted).unwrap_err().ends_with(&advice));
        }
    }
}
