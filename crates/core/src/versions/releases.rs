//! Looks up releases by version.

use std::fmt::Write as _;

use super::release::{Minor, Release};
use super::{v1_34, v1_35, v1_36, v1_37, v1_38};
use crate::crd::rules::KUBERNETES_MINORS;
use crate::domain::KubeVersion;

/// Ascending.
const MINORS: [&Minor; KUBERNETES_MINORS.len()] = [
    &v1_34::MINOR,
    &v1_35::MINOR,
    &v1_36::MINOR,
    &v1_37::MINOR,
    &v1_38::MINOR,
];

/// What `seedbed init` chooses, and the kubelet that dedicated etcd machines install. Never one of which only a release candidate
/// was tested.
pub const DEFAULT_VERSION: KubeVersion = KubeVersion {
    major: 1,
    minor: v1_37::MINOR.minor,
    patch: v1_37::MINOR.newest_patch,
};

/// A Kubernetes version that this build of Seedbed does not know.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Kubernetes {version} is not supported; supported are {supported}")]
pub struct UnsupportedVersion {
    /// The version that was asked for.
    pub version: KubeVersion,
    /// `v1.36.x, v1.37.x`
    pub supported: String,
}

/// The release of a control plane or kubelet. A patch release that is newer than the table counts as the newest one in it:
/// patch releases rarely change anything here, and the spec can override each tag.
pub fn release(version: KubeVersion) -> Result<&'static Release, UnsupportedVersion> {
    let patches = minor(version).into_iter().flat_map(|minor| minor.patches);
    let reached = patches.take_while(|(first, _)| *first <= version.patch);
    reached
        .last()
        .map(|(_, release)| release)
        .ok_or_else(|| UnsupportedVersion {
            version,
            supported: supported(),
        })
}

/// The newest known patch release of this version's minor, if the version is newer still.
pub(super) fn newest_known(version: KubeVersion) -> Option<KubeVersion> {
    let patch = minor(version)?.newest_patch;
    (version.patch > patch).then_some(KubeVersion { patch, ..version })
}

/// A note for people if a patch release is newer than this release of Seedbed knows.
pub fn newer_patch_note(version: KubeVersion) -> Option<String> {
    let known = newest_known(version)?;
    Some(format!(
        "{version} is newer than this release of Seedbed knows: machines get what kubeadm {known} writes, with images of \
         {version}; see that its etcd and CoreDNS tags are right, or set them"
    ))
}

/// The newest known patch release of a Kubernetes 1 minor.
pub fn newest_of(minor: u32) -> Option<KubeVersion> {
    Some(KubeVersion {
        major: 1,
        minor,
        patch: known(minor)?.newest_patch,
    })
}

/// Resources that a Kubernetes 1 minor no longer serves: plural name, version and group of each.
pub fn dropped_resources(minor: u32) -> &'static [[&'static str; 3]] {
    let known = known(minor).map(|known| known.dropped_resources);
    known.unwrap_or_default()
}

/// The newest release that is more than a candidate, for machines without a Kubernetes version of their own.
pub fn newest() -> &'static Release {
    &v1_37::FIRST
}

/// Supported minors of Kubernetes 1, ascending.
pub fn supported_minors() -> Vec<u32> {
    MINORS.iter().map(|minor| minor.minor).collect()
}

fn minor(version: KubeVersion) -> Option<&'static Minor> {
    known(version.minor).filter(|_| version.major == 1)
}

fn known(minor: u32) -> Option<&'static Minor> {
    MINORS.into_iter().find(|known| known.minor == minor)
}

fn supported() -> String {
    supported_minors()
        .into_iter()
        .fold(String::new(), |mut text, minor| {
            let comma = if text.is_empty() { "" } else { ", " };
            let _ = write!(text, "{comma}v1.{minor}.x");
            text
        })
}

/// The release that people mean by a text such as `1.35.2`, `stable-1.36` or `v1.34.1-eks-1-34-9`.
#[doc(hidden)]
pub fn meant(text: &str) -> Option<KubeVersion> {
    let (_, rest) = text.split_once("1.")?;
    KubeVersion::reported(&format!("v1.{rest}")).or_else(|| newest_of(rest.parse().ok()?))
}
