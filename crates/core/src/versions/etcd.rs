//! What depends on the version of etcd.

/// For each etcd 3 minor, the image of the first patch release without a known flaw. In earlier ones, a user who may read one key
/// can read all keys after it, and a power cut after a defragmentation can lose writes.
const FIXED: [&str; 2] = ["3.6.18-0", "3.7.5-0"];

/// The image that replaces a version or tag with known flaws; `None`: Seedbed knows of none.
pub fn fixed_etcd(tag: &str) -> Option<&'static str> {
    FIXED.into_iter().find(|fixed| {
        etcd_minor(fixed) == etcd_minor(tag) && etcd_release(fixed) > etcd_release(tag)
    })
}

/// Whether this version of etcd, as its members report it, confines users to what their roles permit.
pub fn etcd_keeps_users_apart(version: &str) -> bool {
    etcd_minor(version) >= etcd_minor(FIXED[0]) && fixed_etcd(version).is_none()
}

/// Per etcd 3 minor, the image that all members must run before the first of them is upgraded to the next minor: earlier
/// patch releases may not work beside it (etcd's upgrade guides).
const BEFORE_NEXT_MINOR: [(u32, &str); 2] = [(5, "3.5.32-0"), (6, "3.6.11-0")];

/// Tag of the oldest image from which this etcd 3 minor can be upgraded to the next one; `None`: any.
pub(super) fn etcd_before_next_minor(minor: u32) -> Option<&'static str> {
    let mut known = BEFORE_NEXT_MINOR.iter();
    known
        .find(|(known, _)| *known == minor)
        .map(|(_, tag)| *tag)
}

/// Why members cannot be upgraded to the image with this tag while one of them runs release `oldest`, and what to choose
/// instead, in the form of `tag`: a version, or the tag of an image such as `3.6.11-0`. `None`: they can.
pub fn etcd_upgrade_fault(tag: &str, oldest: (u32, u32)) -> Option<String> {
    let (minor, _) = etcd_release(tag)?;
    let (runs, patch) = oldest;
    let needed = etcd_before_next_minor(runs);
    let before = needed.filter(|before| etcd_release(before) > Some(oldest));
    let spelt = |image: &'static str| {
        if tag.contains('-') {
            image
        } else {
            image.trim_end_matches("-0")
        }
    };
    match before {
        _ if minor > runs.saturating_add(1) => Some(format!(
            "{tag} leaves a minor release out: a member runs 3.{runs}.{patch}; choose 3.{}.x first",
            runs + 1
        )),
        Some(before) if minor > runs => Some(format!(
            "a member runs 3.{runs}.{patch}, and all need {} or later before one gets {tag}; choose {} first",
            spelt(before),
            spelt(fixed_etcd(before).unwrap_or(before))
        )),
        _ => None,
    }
}

/// Minor release in a version or image tag of etcd 3: 7 for `3.7.0` and `v3.7.0-0`.
pub fn etcd_minor(version: &str) -> Option<u32> {
    etcd_release(version).map(|(minor, _)| minor)
}

/// Minor and patch release in a version or image tag of etcd 3: 7 and 1 for `3.7.1`, `v3.7.1-0` and `3.7.1@sha256:…`.
pub fn etcd_release(version: &str) -> Option<(u32, u32)> {
    let version = version.strip_prefix('v').unwrap_or(version);
    let mut numbers = version.split(['.', '-', '@']).map(|part| part.parse().ok());
    match (numbers.next()?, numbers.next()?, numbers.next()?) {
        (Some(3), Some(minor), Some(patch)) => Some((minor, patch)),
        _ => None,
    }
}
