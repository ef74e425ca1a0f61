//! `machineConfig.installation`: the script that installs what a machine lacks.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::Checker;
use super::node_kubelet::{OFFICIAL, check_download};
use crate::crd::{Download, MachineConfig};
use crate::domain::{KubeVersion, KubeletSource, UserFile, shell_word};

const PATH: &str = "spec.machineConfig.installation";

/// An official release.
struct Pinned {
    version: &'static str,
    template: &'static str,
    /// For `amd64` and `arm64`.
    sha256: [&'static str; 2],
}

/// The static build: the other one needs a later glibc than RHEL 9 has.
const CONTAINERD: Pinned = Pinned {
    version: "2.3.4",
    template: "https://github.com/containerd/containerd/releases/download/v{version}/containerd-static-{version}-linux-{architecture}.tar.gz",
    sha256: [
        "1d0eccd52471ab75e8d4645b538f73dc635f905cd2be776366eb1036a0089595",
        "ad21f456a69bca9c183a8bde892a7576d5d09ae88b3e376a47bde4a886037ab3",
    ],
};

/// For a spec that names a mirror or checksums. They were chosen for this release, and would fail with another.
const MIRRORED_CONTAINERD: Pinned = Pinned {
    version: "2.2.7",
    template: CONTAINERD.template,
    sha256: [
        "a1df5b5398fe9002c0217de7959bb5642e8deb5be965dcfef4c012ee90c09561",
        "5b1861b40bfdaa9078bb726eb192a8ec4c2667504b8e87c981189cfe2441bc9d",
    ],
};

const RUNC: Pinned = Pinned {
    version: "1.4.3",
    template: "https://github.com/opencontainers/runc/releases/download/v{version}/runc.{architecture}",
    sha256: [
        "f6ae8efc0fa40079e1475e97cbe9d1bd3f106a28d6af78a11d9f1bd565515e60",
        "633301e2e32f8a5ad54031aab4901eb00308bec677dd15faa2751e8f9dab5ca4",
    ],
};

const CNI_PLUGINS: Pinned = Pinned {
    version: "1.9.1",
    template: "https://github.com/containernetworking/plugins/releases/download/v{version}/cni-plugins-linux-{architecture}-v{version}.tgz",
    sha256: [
        "b98f74a0f8522f0a83867178729c1aa70f2158f90c45a2ca8fa791db1c76b303",
        "56171987d3947707c3563db2f4001bccaf50fd63468611b9f3cbecb1375ee7ec",
    ],
};

/// The script, for a machine whose kubelet of this `version` comes from `source`. `None`: the spec asks for no installation.
pub(crate) fn installation(
    checker: &mut Checker,
    config: Option<&MachineConfig>,
    source: Option<&KubeletSource>,
    version: KubeVersion,
) -> Option<UserFile> {
    let given = config?.installation.as_ref()?;
    if config?.os_preparation == Some(false) {
        let message = "is false, but what installation puts on a machine needs its settings; remove one of the two";
        checker.invalid("spec.machineConfig.osPreparation", message);
    }
    let lines = include_str!("install.sh").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut script = lines.fold(String::new(), |text, line| text + line.trim_start() + "\n");
    let containerd = match &given.containerd {
        Some(download) if *download != Download::default() => MIRRORED_CONTAINERD,
        _ => CONTAINERD,
    };
    for (function, field, given, pinned) in [
        ("containerd", "containerd", &given.containerd, containerd),
        ("runc", "runc", &given.runc, RUNC),
        ("cni_plugins", "cniPlugins", &given.cni_plugins, CNI_PLUGINS),
    ] {
        let field = format!("{PATH}.{field}");
        let (url, sha256) = pinned.or(given.clone().unwrap_or_default());
        check_download(checker, &field, &url, &sha256);
        download(&mut script, function, &field, &url, &sha256);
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
    Some(UserFile::derived(UserFile::INSTALLATION, script))
}

impl Pinned {
    /// URL and checksums, with what the user has `given` in place of these.
    fn or(self, given: Download) -> (String, BTreeMap<String, String>) {
        let template = given.template.as_deref().unwrap_or(self.template);
        let sha256 = given.sha256.filter(|sums| !sums.is_empty());
        let pinned = ["amd64", "arm64"].into_iter().zip(self.sha256);
        let pinned = pinned.map(|(architecture, sum)| (architecture.to_owned(), sum.to_owned()));
        (
            template.replace("{version}", self.version),
            sha256.unwrap_or_else(|| pinned.collect()),
        )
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
