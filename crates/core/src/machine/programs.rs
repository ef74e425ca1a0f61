//! The releases of containerd, runc and the CNI plugins that an agent keeps installed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::domain::UserFile;

/// The host file with the [`Programs`]. It only has those whose `version` the spec sets.
pub const PATH: &str = UserFile::DERIVED[4];

/// Where Debian and Red Hat take further CAs, and the command after which downloads and pulls trust them.
pub const TRUST_STORES: [(&str, &str); 2] = [
    ("/usr/local/share/ca-certificates", "update-ca-certificates"),
    ("/etc/pki/ca-trust/source/anchors", "update-ca-trust"),
];

pub type Programs = BTreeMap<Program, Release>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Program {
    Containerd,
    Runc,
    CniPlugins,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Release {
    pub version: String,
    /// With the placeholder `{architecture}`.
    pub url: String,
    /// By architecture. Empty: the server has it, at [`checksums_url`].
    pub sha256: BTreeMap<String, String>,
}

impl Program {
    pub const ALL: [Self; 3] = [Self::Containerd, Self::Runc, Self::CniPlugins];

    /// Its field in `machineConfig.installation`.
    pub fn field(self) -> &'static str {
        match self {
            Self::Containerd => "containerd",
            Self::Runc => "runc",
            Self::CniPlugins => "cniPlugins",
        }
    }

    /// Where the first boot puts the one of its binaries that tells its version.
    pub fn path(self) -> &'static str {
        match self {
            Self::Containerd => "/usr/local/bin/containerd",
            Self::Runc => "/usr/local/sbin/runc",
            Self::CniPlugins => "/opt/cni/bin/bridge",
        }
    }
}

/// Where the makers of a `program` publish the checksum of its download. `install.sh` has the same rule.
#[doc(hidden)]
pub fn checksums_url(program: &str, url: &str) -> String {
    match (program, url.rsplit_once('/')) {
        ("containerd", _) => format!("{url}.sha256sum"),
        ("runc", Some((folder, _))) => format!("{folder}/runc.sha256sum"),
        _ => format!("{url}.sha256"),
    }
}

/// The numbers of a version such as `v1.7.24~ds1`. `None`: it does not begin with three.
pub fn numbers(version: &str) -> Option<[u32; 3]> {
    let mut parts = version
        .trim_start_matches('v')
        .split(|c: char| !c.is_ascii_digit());
    let mut next = || parts.next()?.parse().ok();
    Some([next()?, next()?, next()?])
}

/// The oldest containerd for a minor release of Kubernetes, if `runtime` is an older one. `runtime` is as a Node reports it. The
/// table is that of containerd's `RELEASES.md`.
pub fn needed_containerd(runtime: &str, kubernetes: u32) -> Option<&'static str> {
    let [major, minor, _] = numbers(runtime.strip_prefix("containerd://")?)?;
    match kubernetes {
        ..=34 => None,
        35 => ((major, minor) != (1, 7) && (major, minor) < (2, 1)).then_some("2.1"),
        36 => ((major, minor) < (2, 2)).then_some("2.2"),
        _ => ((major, minor) < (2, 3)).then_some("2.3"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_containerd_that_is_known_to_be_too_old_holds_an_upgrade() {
        for (runtime, kubernetes, needed) in [
            ("containerd://1.6.20~ds1", 34, None),
            ("containerd://1.6.20~ds1", 35, Some("2.1")),
            ("containerd://1.7.28", 35, None),
            ("containerd://1.7.28", 36, Some("2.2")),
            ("containerd://v2.2.7", 37, Some("2.3")),
            ("containerd://2.10.0", 37, None),
            ("containerd://Unknown", 37, None),
            ("cri-o://1.33.0", 37, None),
        ] {
            assert_eq!(needed_containerd(runtime, kubernetes), needed, "{runtime}");
        }
    }
}
