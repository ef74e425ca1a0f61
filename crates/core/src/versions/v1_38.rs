//! Kubernetes 1.38, as of its first release candidate.

use super::release::{Minor, Release};
use super::v1_37;

const FIRST: Release = Release {
    etcd_tag: "3.7.3-0",
    core_dns_tag: "v1.15.0",
    ..v1_37::FIRST
};

pub(super) const MINOR: Minor = Minor {
    minor: 38,
    newest_patch: 0,
    dropped_resources: &[],
    patches: &[(0, FIRST)],
};
