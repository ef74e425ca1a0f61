//! The kubelet's program. It is fetched from the source in the machine config and checked before use, or somebody else installs
//! it. Only the process on the host sees it.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use sha2::{Digest, Sha256};

use super::{disk, image};
use crate::bounds::Bound;
use crate::domain::{KubeVersion, KubeletSource, hex, show, untrusted};
use crate::machine::KUBELET_SOURCE;
use crate::machine::programs::checksums_url;

/// The program that the kubelet's systemd unit starts.
pub(super) const KUBELET: &str = "/usr/bin/kubelet";

/// Temporary mount point of an image.
const IMAGE: &str = "/run/seedbed-kubelet";

/// runc lists a dozen files and a signature in 2 KiB.
const CHECKSUM_FILE_BYTES: u64 = 64 << 10;

/// The administrator's files with arguments for the kubelet, which its unit reads.
const ENVIRONMENT_FILES: [&str; 2] = ["/etc/default/kubelet", "/etc/sysconfig/kubelet"];
/// A flag of the kubelet, and the first minor release without it.
const REMOVED_FLAG: (&str, u32) = ("--pod-infra-container-image", 35);

/// The source of kubelets in the machine config.
fn source() -> Result<KubeletSource, String> {
    let source = fs::read(disk::place(Path::new(KUBELET_SOURCE)));
    let source = source.and_then(|text| Ok(serde_json::from_slice(&text)?));
    source.map_err(|error| format!("{KUBELET_SOURCE} cannot be read: {error}"))
}

/// Whether somebody else installs the kubelet.
pub(super) fn is_manual() -> bool {
    source() == Ok(KubeletSource::Manual)
}

/// Fetches the kubelet of a release and stages it beside the present one. `ctr` runs `ctr images`.
///
/// # Errors
/// A message that says why it is not staged.
pub(super) fn fetch(
    version: KubeVersion,
    ctr: impl Fn(&[&str]) -> Result<String, String>,
) -> Result<(), String> {
    check_arguments(version)?;
    let source = source()?;
    let architecture = architecture();
    let address = source.address(version, architecture).unwrap_or_default();
    check_way_back()?;
    check_room()?;
    let fetched = match &source {
        KubeletSource::Image { path, .. } => {
            let read = image::read(IMAGE, &address, path, ctr, |from| stage(from).map(drop));
            read.and_then(|()| check_fetched(version))
        }
        KubeletSource::Url { sha256, .. } => of_server(
            &address,
            pinned("spec.kubelet.source.url", sha256, architecture)?,
            version,
        ),
        KubeletSource::Manual => Err("somebody else installs this machine's kubelet".to_owned()),
    };
    if fetched.is_err()
        && let Err(error) = discard()
    {
        tracing::warn!(%error, "cannot remove a program that is not used");
    }
    fetched
}

/// Go's name for that of this machine.
pub(super) fn architecture() -> &'static str {
    match ARCH {
        "x86_64" => "amd64",
        "powerpc64" => "ppc64le",
        "aarch64" => "arm64",
        other => other,
    }
}

/// The checksum in this `field` of the spec for this machine, by Go's name of its `architecture` or that of `uname -m`. `None`: the spec has
/// none at all.
pub(super) fn pinned<'a>(
    field: &str,
    sha256: &'a BTreeMap<String, String>,
    architecture: &str,
) -> Result<Option<&'a String>, String> {
    match sha256.get(architecture).or(sha256.get(ARCH)) {
        None if !sha256.is_empty() => {
            let given: Vec<String> = sha256.keys().map(|key| show(key)).collect();
            Err(format!(
                "{field}.sha256 has only {}; add {architecture}",
                given.join(", ")
            ))
        }
        found => Ok(found),
    }
}

/// Checks that the administrator's files have no argument with which this release does not start. Images of Cluster API had
/// one until December 2025.
fn check_arguments(version: KubeVersion) -> Result<(), String> {
    let (flag, since) = REMOVED_FLAG;
    let has_flag = |line: &str| !line.trim_start().starts_with(['#', ';']) && line.contains(flag);
    for file in ENVIRONMENT_FILES {
        let text = fs::read(disk::place(Path::new(file))).unwrap_or_default();
        if version.minor >= since && String::from_utf8_lossy(&text).lines().any(has_flag) {
            return Err(format!(
                "{file} has {flag}, with which kubelet {version} does not start; remove it there"
            ));
        }
    }
    Ok(())
}

/// Fetches the kubelet from a web server. Without an `expected` SHA-256, uses the one that the server publishes.
fn of_server(url: &str, expected: Option<&String>, version: KubeVersion) -> Result<(), String> {
    let expected = match expected {
        Some(hash) => hash.clone(),
        None => published(&checksums_url("kubelet", url), "")?,
    };
    let mut found = String::new();
    download(url, |from| {
        found = stage(from)?;
        Ok(())
    })?;
    check(url, &found, &expected, version)
}

/// Stages a program beside the present one, and returns its SHA-256.
pub(super) fn stage(from: &mut dyn Read) -> io::Result<String> {
    let (path, mut hash) = (Path::new(KUBELET), String::new());
    disk::stage_with(path, 0o755, |file| {
        hash = receive(from, file)?;
        Ok(())
    })?;
    disk::settle([path])?;
    Ok(hash)
}

/// Checks the SHA-256 and the release of a fetched program.
fn check(url: &str, found: &str, expected: &str, version: KubeVersion) -> Result<(), String> {
    match found == expected {
        true => check_fetched(version),
        false => Err(format!("{url} has the SHA-256 {found}, not {expected}")),
    }
}

/// Checks that the old program can be kept, in case the new one does not start. An immutable file or a mount point cannot be
/// linked, and that has to fail before static pods end.
fn check_way_back() -> Result<(), String> {
    let linked = discard().and_then(|()| disk::keep(Path::new(KUBELET)));
    let linked = linked.and_then(|()| discard());
    linked.map_err(|error| format!("{KUBELET} cannot be replaced: {error}"))
}

/// Checks that the disk has room for the largest kubelet, and as much again for everything else.
fn check_room() -> Result<(), String> {
    let left = disk::free_space(Path::new(KUBELET));
    let left = left.map_err(|error| format!("{KUBELET}: {error}"))?;
    let needed = 2 * Bound::KubeletBytes.limit() as u64;
    match left >= needed {
        true => Ok(()),
        false => Err(format!(
            "the disk of {KUBELET} has {left} bytes left; {needed} are needed"
        )),
    }
}

/// The SHA-256 that a server publishes at this URL, in the first line that ends with `name`.
pub(super) fn published(url: &str, name: &str) -> Result<String, String> {
    let mut text = Vec::new();
    download(url, |from| {
        from.take(CHECKSUM_FILE_BYTES).read_to_end(&mut text)?;
        io::copy(from, &mut io::sink()).map(drop)
    })?;
    checksum_in(&String::from_utf8_lossy(&text), name)
        .ok_or_else(|| format!("{url} has no SHA-256"))
}

fn checksum_in(text: &str, name: &str) -> Option<String> {
    let hash = text.lines().find(|line| line.ends_with(name))?.get(..64)?;
    let is_hash = hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_hash.then(|| hash.to_lowercase())
}

/// `curl` that writes the content of a URL to its standard output. The machine's own curl knows its CAs.
pub(super) fn curl(url: &str) -> Command {
    let limit = Bound::KubeletMilliseconds.time().as_secs().to_string();
    let mut curl = Command::new("curl");
    curl.envs(proxy());
    curl.args(["-fgsSL", "--proto", "=https", "--proto-redir", "=https"]);
    curl.args(["--max-time", &limit, "--url", url]);
    curl.stdin(Stdio::null());
    curl.stdout(Stdio::piped()).stderr(Stdio::piped());
    curl
}

/// Passes the content of a URL to `take`.
pub(super) fn download(
    url: &str,
    take: impl FnOnce(&mut dyn Read) -> io::Result<()>,
) -> Result<(), String> {
    let mut curl = curl(url)
        .spawn()
        .map_err(|error| format!("curl cannot be started: {error}"))?;
    let taken = match curl.stdout.take() {
        Some(mut from) => take(&mut from),
        None => Err(io::ErrorKind::BrokenPipe.into()),
    };
    if taken.is_err() {
        // It may have ended already.
        let _ = curl.kill();
    }
    let ended = curl.wait_with_output().map_err(|error| error.to_string())?;
    let said = String::from_utf8_lossy(&ended.stderr);
    let said = untrusted(said.trim(), Bound::RowMessage.limit());
    match taken {
        Ok(()) if ended.status.success() => Ok(()),
        Err(error) if said.is_empty() => Err(format!("{url}: {error}")),
        _ => Err(format!("{url}: {said}")),
    }
}

/// Copies a program, up to the largest size of a kubelet, and returns its SHA-256.
pub(super) fn receive(from: &mut dyn Read, to: &mut impl Write) -> io::Result<String> {
    let limit = Bound::KubeletBytes.limit();
    let (mut hash, mut length, mut buffer) = (Sha256::new(), 0, vec![0; 1 << 16]);
    loop {
        let count = from.read(&mut buffer)?;
        length += count;
        if length > limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        if count == 0 {
            return Ok(hex(&hash.finalize()));
        }
        hash.update(&buffer[..count]);
        to.write_all(&buffer[..count])?;
    }
}

/// Checks that the fetched program runs on this machine, and is of this release.
fn check_fetched(version: KubeVersion) -> Result<(), String> {
    let [_, fetched, _] = disk::with_ours(KUBELET);
    let said = ask(&fetched)?;
    check_release(&said, said == format!("Kubernetes {version}"), version)
}

/// Checks that the installed program is of this release. A build by a distribution will do.
pub(super) fn check_installed(version: KubeVersion) -> Result<(), String> {
    check_arguments(version)?;
    let said = ask(Path::new(KUBELET))?;
    check_release(&said, release(&said) == Some(version), version)
}

/// The release in the output of `kubelet --version`.
pub(super) fn release(said: &str) -> Option<KubeVersion> {
    KubeVersion::reported(said.trim().strip_prefix("Kubernetes ")?)
}

/// The output of `--version`.
fn ask(program: &Path) -> Result<String, String> {
    let said = Command::new(&*disk::place(program))
        .arg("--version")
        .output();
    let said = said.map_err(|error| format!("the new kubelet does not run here: {error}"))?;
    Ok(String::from_utf8_lossy(&said.stdout).trim().to_owned())
}

fn check_release(said: &str, is_right: bool, version: KubeVersion) -> Result<(), String> {
    match is_right {
        true => Ok(()),
        false => Err(format!(
            "the new kubelet calls itself {}, not {version}",
            show(said)
        )),
    }
}

/// Whether a fetched program is staged, and whether the old one is kept.
fn beside() -> [bool; 2] {
    let [_, fetched, kept] = disk::with_ours(KUBELET);
    [fetched, kept].map(|path| disk::place(&path).exists())
}

/// Puts the fetched program in place, or the old one back. Writes nothing if there is neither: the disk may be read-only.
pub(super) fn put(goes_back: bool) -> io::Result<()> {
    let path = Path::new(KUBELET);
    match (goes_back, beside()) {
        (_, [false, false]) => {
            // A process may have died after it put the old program back, before the sync. A read-only disk may refuse it.
            let _ = disk::settle([path]);
            return Ok(());
        }
        (true, [_, true]) => disk::put_back(path)?,
        (false, [true, is_kept]) => {
            if !is_kept {
                disk::keep(path)?;
            }
            disk::put(path)?;
        }
        (true, [_, false]) | (false, [false, _]) => {}
    }
    disk::settle([path])
}

/// Deletes the fetched and the kept program.
pub(super) fn discard() -> io::Result<()> {
    match beside() {
        [false, false] => Ok(()),
        _ => disk::discard(Path::new(KUBELET)),
    }
}

/// The variables with which `curl` and `ctr` reach the internet as containerd does.
pub(super) fn proxy() -> Vec<(String, String)> {
    use crate::machine::proxy::{PATH, variables};
    let all = variables(&std::fs::read_to_string(PATH).unwrap_or_default());
    let pairs = all.iter().filter_map(|variable| variable.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::machine::is_in;

    #[test]
    fn a_program_that_is_not_the_right_one_is_not_used() {
        let folder = tempfile::tempdir().unwrap();
        is_in(folder.path());
        let [_, staged, _] = disk::with_ours(KUBELET);
        let staged = disk::place(&staged).into_owned();
        fs::create_dir_all(staged.parent().unwrap()).unwrap();
        let kubelet = |version: &str| format!("#!/bin/sh\necho Kubernetes {version}\n");
        for (program, hash, why) in [
            (kubelet("v1.37.1"), "a", None),
            (kubelet("v1.37.1"), "b", Some("has the SHA-256 a, not b")),
            (kubelet("v1.36.8"), "a", Some("not v1.37.1")),
            // For another architecture.
            ("\x7fELF".to_owned(), "a", Some("the new kubelet ")),
        ] {
            // Written by a shell: a child of this process could inherit the open file, and running it would fail (ETXTBSY).
            let write = "printf %s \"$1\" >\"$0\" && chmod 755 \"$0\"";
            let mut shell = Command::new("sh");
            shell.args(["-c", write]).arg(&staged).arg(&program);
            assert!(shell.status().unwrap().success());
            let version = "v1.37.1".parse().unwrap();
            let checked = check("https://example.net/kubelet", "a", hash, version);
            let is_right = match (&checked, why) {
                (Ok(()), None) => true,
                (Err(said), Some(why)) => said.contains(why),
                _ => false,
            };
            assert!(is_right, "{checked:?}");
        }
    }

    /// Otherwise the API server would stay stopped, while the change is tried until the disk accepts it.
    #[test]
    fn nothing_is_fetched_where_the_old_program_could_not_come_back() {
        let folder = tempfile::tempdir().unwrap();
        is_in(folder.path());
        let source = disk::place(Path::new(KUBELET_SOURCE)).into_owned();
        fs::create_dir_all(source.parent().unwrap()).unwrap();
        let text = r#"{"image": {"reference": "a.net/kubelet:1", "path": "/kubelet"}}"#;
        fs::write(source, text).unwrap();
        // A folder cannot be linked either.
        fs::create_dir_all(disk::place(Path::new(KUBELET))).unwrap();
        let version = "v1.37.1".parse().unwrap();
        let why = fetch(version, |asked| panic!("{asked:?}")).unwrap_err();
        assert!(
            why.starts_with("/usr/bin/kubelet cannot be replaced: "),
            "{why}"
        );
    }

    #[test]
    fn a_list_of_checksums_gives_that_of_the_named_file() {
        let [a, b] = ["a", "B"].map(|digit| digit.repeat(64));
        let signed =
            format!("-----BEGIN PGP SIGNED MESSAGE-----\n\n{a}  runc.amd64\n{b}  runc.arm64\n");
        assert_eq!(checksum_in(&signed, "runc.arm64"), Some(b.to_lowercase()));
        assert_eq!(checksum_in(&signed, "runc.s390x"), None);
        assert_eq!(checksum_in(&a, ""), Some(a));
        assert_eq!(checksum_in(&"<html>".repeat(20), ""), None);
    }

    #[test]
    fn checksums_for_other_architectures_alone_do_not_make_the_server_trusted() {
        let found = |keys: &[&str]| {
            let given = keys
                .iter()
                .map(|key| ((*key).to_owned(), format!("of {key}")));
            pinned("spec.kubelet.source.url", &given.collect(), "ours")
                .map(Option::<&String>::cloned)
        };
        assert_eq!(found(&[]), Ok(None));
        assert_eq!(found(&["other", "ours"]), Ok(Some("of ours".to_owned())));
        assert_eq!(found(&[ARCH]), Ok(Some(format!("of {ARCH}"))));
        let why = "spec.kubelet.source.url.sha256 has only \"other\"; add ours";
        assert_eq!(found(&["other"]), Err(why.to_owned()));
    }

    #[test]
    fn a_removed_flag_in_the_files_of_the_image_is_named_before_anything_stops() {
        let [old, new] = ["v1.34.2", "v1.35.0"].map(|version| version.parse().unwrap());
        let line = "KUBELET_EXTRA_ARGS=--pod-infra-container-image=a.net/pause:3.10\n";
        for name in ENVIRONMENT_FILES {
            let folder = tempfile::tempdir().unwrap();
            is_in(folder.path());
            let file = disk::place(Path::new(name)).into_owned();
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, format!("# {line}")).unwrap();
            assert_eq!(check_arguments(new), Ok(()));
            fs::write(&file, line).unwrap();
            assert_eq!(check_arguments(old), Ok(()));
            for checked in [
                check_installed(new),
                fetch(new, |asked| panic!("{asked:?}")),
            ] {
                let why = checked.unwrap_err();
                assert!(why.starts_with(&format!("{name} has --pod-infra")), "{why}");
            }
        }
    }

    /// Distributions may add a suffix to the version.
    #[test]
    fn a_program_that_somebody_has_installed_is_used_in_its_release_only() {
        let folder = tempfile::tempdir().unwrap();
        is_in(folder.path());
        let program = disk::place(Path::new(KUBELET)).into_owned();
        fs::create_dir_all(program.parent().unwrap()).unwrap();
        let write =
            "printf '#!/bin/sh\\necho Kubernetes v1.37.1-gke.1\\n' >\"$0\" && chmod 755 \"$0\"";
        let mut shell = Command::new("sh");
        assert!(
            shell
                .args(["-c", write])
                .arg(&program)
                .status()
                .unwrap()
                .success()
        );
        let checked = |version: &str| check_installed(version.parse().unwrap());
        assert_eq!(checked("v1.37.1"), Ok(()));
        let why = "the new kubelet calls itself \"Kubernetes v1.37.1-gke.1\", not v1.37.2";
        assert_eq!(checked("v1.37.2"), Err(why.to_owned()));
    }
}
