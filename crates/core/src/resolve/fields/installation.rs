//! `machineConfig.installation`: the script that installs what a machine lacks, and the releases that its agent keeps installed.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::Checker;
use super::node_kubelet::{OFFICIAL, check_download};
use crate::crd::{Download, Installation, MachineConfig};
use crate::domain::{KubeVersion, KubeletSource, UserFile, is_below, shell_word, show};
use crate::machine::programs::{self, Program, Programs, Release, TRUST_STORES, numbers};

const PATH: &str = "spec.machineConfig.installation";

/// An official release. A mirror need not have the checksum file of one that is listed here, so none is ever removed.
#[derive(Clone, Copy)]
struct Pinned {
    version: &'static str,
    template: &'static str,
    /// For `amd64` and `arm64`.
    sha256: [&'static str; 2],
}

/// The static build: the other one needs a later glibc than RHEL 9 has.
const CONTAINERD: Pinned = Pinned {
    version: "2.3.9",
    template: "https://github.com/containerd/containerd/releases/download/v{version}/containerd-static-{version}-linux-{architecture}.tar.gz",
    sha256: [
        "f4bf30757586f83e8b8e5adb2cf1a2d4b0056108b3fa88308a324a52da1469b6",
        "57181c08cd11a694560635e597b112fdaa655af58c1238d9f47b9487a84269fb",
    ],
};

const CONTAINERD_2_3_4: Pinned = Pinned {
    version: "2.3.4",
    sha256: [
        "1d0eccd52471ab75e8d4645b538f73dc635f905cd2be776366eb1036a0089595",
        "ad21f456a69bca9c183a8bde892a7576d5d09ae88b3e376a47bde4a886037ab3",
    ],
    ..CONTAINERD
};

const CONTAINERD_2_2_7: Pinned = Pinned {
    version: "2.2.7",
    sha256: [
        "a1df5b5398fe9002c0217de7959bb5642e8deb5be965dcfef4c012ee90c09561",
        "5b1861b40bfdaa9078bb726eb192a8ec4c2667504b8e87c981189cfe2441bc9d",
    ],
    ..CONTAINERD
};

const RUNC: Pinned = Pinned {
    version: "1.4.5",
    template: "https://github.com/opencontainers/runc/releases/download/v{version}/runc.{architecture}",
    sha256: [
        "22e59962a5735051866690cbc71ccfd529dbbd35d912078b4f3bc313435f1b41",
        "f5ff61e55b266cfeff005d3a12878a420a167151cc2303fa29ae1d52e0b3991e",
    ],
};

const RUNC_1_4_3: Pinned = Pinned {
    version: "1.4.3",
    sha256: [
        "f6ae8efc0fa40079e1475e97cbe9d1bd3f106a28d6af78a11d9f1bd565515e60",
        "633301e2e32f8a5ad54031aab4901eb00308bec677dd15faa2751e8f9dab5ca4",
    ],
    ..RUNC
};

const CNI_PLUGINS: Pinned = Pinned {
    version: "1.9.1",
    template: "https://github.com/containernetworking/plugins/releases/download/v{version}/cni-plugins-linux-{architecture}-v{version}.tgz",
    sha256: [
        "b98f74a0f8522f0a83867178729c1aa70f2158f90c45a2ca8fa791db1c76b303",
        "56171987d3947707c3563db2f4001bccaf50fd63468611b9f3cbecb1375ee7ec",
    ],
};

/// The releases whose checksums Seedbed has. The first is the newest, and the default.
fn known(program: Program) -> &'static [Pinned] {
    match program {
        Program::Containerd => &[CONTAINERD, CONTAINERD_2_3_4, CONTAINERD_2_2_7],
        Program::Runc => &[RUNC, RUNC_1_4_3],
        Program::CniPlugins => &[CNI_PLUGINS],
    }
}

/// The newest release that Seedbed knows.
#[doc(hidden)]
pub fn newest_release(program: Program) -> &'static str {
    known(program)[0].version
}

/// The release that an entry without a `version` means. Checksums, and a URL without `{version}`, fit one file only: that of the
/// release which was the default when they were written.
fn implied(program: Program, given: &Download) -> Pinned {
    let has_checksums = given.sha256.as_ref().is_some_and(|sums| !sums.is_empty());
    let has_fixed_url = given.template.iter().any(|url| !url.contains("{version}"));
    match program {
        Program::Containerd if has_checksums || has_fixed_url => CONTAINERD_2_2_7,
        Program::Runc if has_checksums || has_fixed_url => RUNC_1_4_3,
        _ => known(program)[0],
    }
}

fn download_of(given: &Installation, program: Program) -> Download {
    let download = match program {
        Program::Containerd => &given.containerd,
        Program::Runc => &given.runc,
        Program::CniPlugins => &given.cni_plugins,
    };
    download.clone().unwrap_or_default()
}

/// Names the programs of which Seedbed knows a newer release than machines may have.
#[doc(hidden)]
pub fn newer_programs(config: Option<&MachineConfig>) -> Vec<String> {
    let given = config.and_then(|config| config.installation.as_ref());
    let note = |program: Program| {
        let (field, newest) = (program.field(), newest_release(program));
        let download = download_of(given?, program);
        let implied = implied(program, &download).version;
        match download.version {
            Some(version) if numbers(&version) < numbers(newest) => Some(format!(
                "{PATH}.{field}.version is {version}; Seedbed knows {newest}"
            )),
            None if implied != newest => Some(format!(
                "{PATH}.{field}.version is not set, so its template or sha256 stands for {implied}; Seedbed knows {newest}"
            )),
            _ => None,
        }
    };
    Program::ALL.into_iter().filter_map(note).collect()
}

/// The script, for a machine whose kubelet of this `version` comes from `source`, and the file for its agent. Empty: the spec asks
/// for no installation.
pub(crate) fn installation(
    checker: &mut Checker,
    config: Option<&MachineConfig>,
    source: Option<&KubeletSource>,
    version: KubeVersion,
) -> Vec<UserFile> {
    let Some((config, given)) = config.and_then(|it| Some((it, it.installation.as_ref()?))) else {
        return Vec::new();
    };
    if config.os_preparation == Some(false) {
        let message = "is false, but what installation puts on a machine needs its settings; remove one of the two";
        checker.invalid("spec.machineConfig.osPreparation", message);
    }
    let lines = include_str!("install.sh").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut script = lines.fold(String::new(), |text, line| text + line.trim_start() + "\n");
    // A proxy that opens TLS needs its CA for the downloads, which come before the user's commands.
    for (folder, command) in TRUST_STORES {
        if config
            .files
            .iter()
            .flatten()
            .any(|file| is_below(&file.path, folder))
        {
            let _ = writeln!(script, "! has {command} || {command}");
        }
    }
    let mut kept = Programs::new();
    for (program, function) in Program::ALL
        .into_iter()
        .zip(["containerd", "runc", "cni_plugins"])
    {
        let (field, given) = (
            format!("{PATH}.{}", program.field()),
            download_of(given, program),
        );
        let release = release(checker, &field, program, &given);
        check_download(checker, &field, &release.url, &release.sha256);
        download(&mut script, function, &field, &release.url, &release.sha256);
        kept.extend(given.version.map(|_| (program, release)));
    }
    let (field, version) = ("spec.kubelet.source.url", version.to_string());
    let of_version = |template: &str| template.replace("{version}", &version);
    match source {
        Some(KubeletSource::Manual) => {}
        Some(KubeletSource::Image { reference, path }) => {
            let (image, path) = (shell_word(&of_version(reference)), shell_word(path));
            let _ = writeln!(script, "with_kubelet_of {image} {path}");
        }
        Some(KubeletSource::Url { template, sha256 }) => {
            download(&mut script, "kubelet", field, &of_version(template), sha256);
        }
        None => {
            let url = of_version(OFFICIAL);
            download(&mut script, "kubelet", field, &url, &BTreeMap::new());
        }
    }
    let kept = (!kept.is_empty()).then(|| UserFile::derived_json(programs::PATH, &kept));
    let script = UserFile::derived(UserFile::INSTALLATION, script);
    kept.into_iter().chain([script]).collect()
}

/// An official release, with what the user has `given` in place of its parts.
fn release(checker: &mut Checker, field: &str, program: Program, given: &Download) -> Release {
    let usual = implied(program, given);
    let version = given.version.as_deref().unwrap_or(usual.version);
    let pinned = known(program).iter().find(|it| it.version == version);
    let pinned = pinned
        .into_iter()
        .flat_map(|it| ["amd64", "arm64"].into_iter().zip(it.sha256));
    let pinned = pinned.map(|(architecture, sum)| (architecture.to_owned(), sum.to_owned()));
    let sha256 = given.sha256.clone().filter(|sums| !sums.is_empty());
    let sha256 = sha256.unwrap_or_else(|| pinned.collect());
    let meant = match numbers(version) {
        Some([major, minor, patch]) => format!("{major}.{minor}.{patch}"),
        None => newest_release(program).to_owned(),
    };
    if meant != version {
        let message = format!("{} is not a release; write it as {meant}", show(version));
        checker.invalid(format!("{field}.version"), message);
    }
    let template = given.template.as_deref().unwrap_or(usual.template);
    Release {
        url: template.replace("{version}", version),
        version: version.to_owned(),
        sha256,
    }
}

fn download(
    script: &mut String,
    program: &str,
    field: &str,
    url: &str,
    sha256: &BTreeMap<String, String>,
) {
    let _ = write!(script, "with_{program} {field} {}", shell_word(url));
    for (architecture, sum) in sha256 {
        let _ = write!(script, " {}", shell_word(&format!("{architecture}={sum}")));
    }
    script.push('\n');
}
