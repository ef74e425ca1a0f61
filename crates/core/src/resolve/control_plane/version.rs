//! The Kubernetes version: `spec.version`, and those that machines run on the way there.

use super::rollout::is_in_place;
use crate::crd::{ControlPlane, ControlPlaneSpec};
use crate::domain::{KubeVersion, Problem, show};
use crate::resolve::fields::Checker;
use crate::versions::{
    Oldest, UpgradeStep, meant, newer_etcd, release, upgrade_steps, version_now,
};

/// The versions that machines get until they run `spec.version`.
#[derive(Clone, Debug)]
pub struct Versions {
    /// `spec.version`.
    pub wanted: KubeVersion,
    /// What machines get now.
    pub now: UpgradeStep,
    /// What they get after that, in order.
    pub later: Vec<UpgradeStep>,
}

/// Determines the versions unless they are `known`. From then on, everything is checked for the release that machines get
/// now.
pub fn versions<'a>(
    checker: &mut Checker,
    object: &ControlPlane,
    known: &'a mut Option<Versions>,
) -> Option<&'a Versions> {
    if known.is_none() {
        *known = found(checker, object);
    }
    let versions = known.as_ref()?;
    checker.expect_kubernetes(versions.now.version);
    Some(versions)
}

/// The version that all API servers run, according to the status.
pub fn known_version(object: &ControlPlane) -> Option<KubeVersion> {
    object.status.as_ref()?.version.as_ref()?.parse().ok()
}

/// The version that all API servers run, even while kubelets have yet to follow. No earlier minor release is allowed.
fn oldest_version(object: &ControlPlane) -> Option<KubeVersion> {
    let ahead = object.status.as_ref()?.api_server_version.as_ref();
    let ahead = ahead.and_then(|version| version.parse().ok());
    ahead.or_else(|| known_version(object))
}

/// Determines the versions. Refuses unsupported releases, and a downgrade to an earlier minor release.
fn found(checker: &mut Checker, object: &ControlPlane) -> Option<Versions> {
    let (path, spec) = ("spec.version", &object.spec);
    let wanted = checker.take(path, parsed(&spec.version))?;
    checker.take(path, release(wanted))?;
    let oldest = oldest_version(object);
    let published = object.status.as_ref();
    let published = published.and_then(|status| status.published.as_ref());
    let last = published.and_then(|published| published.version.parse::<KubeVersion>().ok());
    let version = checker.take(path, version_now(last.or(oldest), oldest, wanted))?;
    let tag = checker.take(path, release(version))?.default_etcd_tag();
    let last = published.and_then(|published| published.etcd_image_tag.as_deref());
    let tag = last.map_or(tag, |last| newer_etcd(last, tag));
    let now = UpgradeStep {
        version,
        etcd: chooses_etcd(spec).then(|| tag.to_owned()),
    };
    let oldest = Oldest {
        version,
        etcd: None,
    };
    Some(Versions {
        wanted,
        later: upgrade_steps(&now, oldest, wanted, is_in_place(spec)),
        now,
    })
}

/// The error suggests the release that the user has meant.
fn parsed(text: &str) -> Result<KubeVersion, String> {
    text.parse::<KubeVersion>().map_err(|error| match meant(text) {
        Some(meant) if text.contains(&format!("{}-", &meant.to_string()[1..])) || text.contains('+') => format!(
            "{} is not an exact release; write it as {meant}. Images are then tagged without the suffix, so give yours that tag, or patch them in",
            show(text)
        ),
        Some(meant) => format!("{} is not an exact release; write it as {meant}", show(text)),
        None => error.to_string(),
    })
}

/// Whether Seedbed chooses the version of etcd.
fn chooses_etcd(spec: &ControlPlaneSpec) -> bool {
    let etcd = spec.etcd.as_ref();
    spec.has_stacked_etcd() && etcd.is_none_or(|etcd| etcd.image_tag.is_none())
}

/// Explains the problems that only a release on the way to `spec.version` has. `check` finds those of other versions.
pub fn on_the_way(
    mut problems: Vec<Problem>,
    versions: &Versions,
    check: impl FnOnce(Versions) -> Vec<Problem>,
) -> Vec<Problem> {
    let (minor, wanted) = (versions.now.version.minor, versions.wanted);
    if minor == wanted.minor {
        return problems;
    }
    let mut arrived = versions.clone();
    arrived.now.version = wanted;
    let lasting = check(arrived);
    for problem in problems.iter_mut().filter(|one| !lasting.contains(one)) {
        problem.message += &format!(" (machines run v1.{minor} before {wanted})");
    }
    problems
}
