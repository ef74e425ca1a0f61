//! The steps of an upgrade to a later minor release of Kubernetes.
//!
//! API servers may be one minor release apart, and so may etcd members. So all machines finish one step before the first of
//! them begins the next.

use std::fmt;

use super::etcd::etcd_release;
use super::releases::{newest_of, release};
use crate::domain::KubeVersion;

/// How many minor releases a kubelet may be older than any API server (Kubernetes' version skew policy).
pub const KUBELETS_BEHIND: u32 = 3;

/// The versions that all machines have to run before the next step begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeStep {
    /// Version of Kubernetes.
    pub version: KubeVersion,
    /// Tag of the etcd image. `None`: etcd is not on these machines, or the user has chosen its tag.
    pub etcd: Option<String>,
}

impl fmt::Display for UpgradeStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.etcd {
            Some(etcd) => write!(f, "{} with etcd {etcd}", self.version),
            None => write!(f, "{}", self.version),
        }
    }
}

/// The oldest versions that any machine runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Oldest {
    /// Of an API server.
    pub version: KubeVersion,
    /// Minor and patch release of an etcd 3 member. `None`: unknown.
    pub etcd: Option<(u32, u32)>,
}

/// Machines would go back to an earlier minor release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "all machines run v1.{oldest} or later, and Kubernetes never goes back to an earlier minor release: {wanted} is one; \
     choose v1.{oldest}.x or later"
)]
pub struct Downgrade {
    wanted: KubeVersion,
    /// The earliest minor release that may be chosen.
    oldest: u32,
}

/// The version that machines get now: `wanted`, unless an upgrade has to go through another one first. `published` is the
/// version that they got last, and `oldest` the oldest one that any of them runs, if that is known.
///
/// # Errors
/// All machines run a later minor release.
pub fn version_now(
    published: Option<KubeVersion>,
    oldest: Option<KubeVersion>,
    wanted: KubeVersion,
) -> Result<KubeVersion, Downgrade> {
    let Some(published) = published else {
        return Ok(wanted);
    };
    // A seed that was restored from a backup may have published an earlier one.
    let later = oldest.filter(|oldest| oldest.minor > published.minor);
    let published = later.unwrap_or(published);
    // A release is published only when all machines run the one before it.
    let oldest = oldest.unwrap_or(published).minor;
    let oldest = oldest.max(published.minor.saturating_sub(1));
    match wanted.minor {
        minor if minor < oldest => Err(Downgrade { wanted, oldest }),
        minor if minor > published.minor => Ok(published),
        _ => Ok(wanted),
    }
}

/// The remaining steps until all machines run `wanted`, in order. The first is `published` if a machine does not run that
/// yet. The steps are the same whether or not machines change in place.
pub fn upgrade_steps(
    published: &UpgradeStep,
    oldest: Oldest,
    wanted: KubeVersion,
    _in_place: bool,
) -> Vec<UpgradeStep> {
    let mut steps = Vec::new();
    let mut at = published.clone();
    // etcd takes its next minor release only from a late patch release, such as every default is.
    let etcd = oldest.etcd.or(at.etcd_release());
    let waits_for_etcd = at.version.minor < wanted.minor && etcd < at.etcd_release();
    if oldest.version.minor < at.version.minor || waits_for_etcd {
        steps.push(at.clone());
    }
    while at.version.minor < wanted.minor
        && let Some(next) = next(&at, wanted)
    {
        steps.push(next.clone());
        at = next;
    }
    steps
}

/// The kubelet version that a machine gets. `runs` is its present one, and `now` what machines get on their way to `wanted`.
/// A kubelet of another minor release restarts all pods of its machine. So it is upgraded only at the last step, or when the
/// next one would leave it too far behind.
pub fn kubelet_version(runs: KubeVersion, now: KubeVersion, wanted: KubeVersion) -> KubeVersion {
    let is_on_the_way = now.minor < wanted.minor;
    // A kubelet is ahead if its machine had the next release before somebody took that back.
    let may_stay = runs.minor..runs.minor.saturating_add(KUBELETS_BEHIND);
    match is_on_the_way && may_stay.contains(&now.minor) {
        true => runs,
        false => now,
    }
}

/// The newer of two tags of the etcd image, because members are never downgraded.
pub fn newer_etcd<'a>(one: &'a str, other: &'a str) -> &'a str {
    match etcd_release(one) > etcd_release(other) {
        true => one,
        false => other,
    }
}

impl UpgradeStep {
    fn etcd_release(&self) -> Option<(u32, u32)> {
        self.etcd.as_deref().and_then(etcd_release)
    }
}

/// The step after `at`, once all machines run that.
fn next(at: &UpgradeStep, wanted: KubeVersion) -> Option<UpgradeStep> {
    let minor = at.version.minor + 1;
    let version = if minor == wanted.minor {
        wanted
    } else {
        newest_of(minor)?
    };
    let usual = release(version).ok()?.default_etcd_tag();
    let etcd = at
        .etcd
        .as_deref()
        .map(|tag| newer_etcd(tag, usual).to_owned());
    Some(UpgradeStep { version, etcd })
}

#[cfg(test)]
mod tests;
