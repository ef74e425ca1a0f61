//! Whether a stored certificate can stay.
//!
//! A leaf is issued again if its content has to change, or if it cannot be used. If the operator can
//! bring new files to running machines, it is also renewed before it expires. Leaves that somebody
//! else signs are requested ahead, because signing takes time.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use sha2::{Digest, Sha256};

pub use super::certificate::BACKDATE;
use super::problem::{Defect, PkiProblem};
use super::state::StoredPair;
use super::{CertSpec, Certificate, authority};

/// The successor of a certificate that somebody else signs is requested this long before it expires, at the earliest.
const NOTICE: SignedDuration = SignedDuration::from_hours(30 * 24);

/// With less than this left, a certificate in use expires soon.
const WEEK: SignedDuration = SignedDuration::from_hours(7 * 24);

const YEAR: SignedDuration = SignedDuration::from_hours(365 * 24);

/// Earliest renewal of a leaf, in thousandths of its validity: two thirds less a twentieth.
const EARLIEST: i64 = 617;
/// How much later the last leaves are renewed, in thousandths.
const SPREAD: i64 = 100;

/// Why a leaf is issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Why {
    /// None is stored.
    Missing,
    /// The stored one has another subject, other alternative names or other usages.
    Changed,
    /// The stored one has expired.
    Expired,
    /// The stored one is not valid yet: the clock was ahead when it was issued.
    NotYetValid,
    /// The stored one is defective, and no machine has booted from it yet.
    Defective,
    /// The stored one is still valid, but old enough to be renewed, or somebody has requested it.
    Due,
}

/// What to do about one leaf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The stored leaf is still the right one.
    Keep,
    /// Issue a new leaf, for this reason.
    Issue(Why),
    /// Only a person can decide, because a running machine may depend on the stored leaf.
    Refuse(PkiProblem),
}

/// What to do about a leaf. `ca_secret` is the Secret of its CA, and `ca_stored` whether that
/// exists or has yet to be issued. For `founded`, see [`super::plan::plan`].
pub fn leaf_verdict(
    ca_secret: &str,
    stored: Option<&Result<StoredPair, PkiProblem>>,
    spec: &CertSpec,
    ca_stored: bool,
    founded: bool,
    now: Timestamp,
) -> Verdict {
    let defective = |problem: &PkiProblem| {
        if founded {
            Verdict::Refuse(problem.clone())
        } else {
            Verdict::Issue(Why::Defective)
        }
    };
    let stored = match stored {
        None => return Verdict::Issue(Why::Missing),
        Some(Err(problem)) => return defective(problem),
        Some(Ok(stored)) => stored,
    };
    if !ca_stored {
        return Verdict::Issue(Why::Defective);
    }
    if stored.certificate.not_after <= now {
        return Verdict::Issue(Why::Expired);
    }
    if stored.certificate.not_before > now {
        return Verdict::Issue(Why::NotYetValid);
    }
    if !stored.signers.contains(&spec.signer) {
        return defective(&PkiProblem {
            secret: stored.secret.clone(),
            key: stored.key.clone(),
            defect: Defect::OtherCa(ca_secret.to_owned()),
        });
    }
    // Only now, because whoever trusts another CA would reject the new leaf.
    if !stored.certificate.says(spec) {
        return Verdict::Issue(Why::Changed);
    }
    Verdict::Keep
}

/// Why a CA cannot sign `leaves` at this time.
pub fn ca_defect<'a>(
    ca: &Certificate,
    leaves: impl Iterator<Item = &'a CertSpec>,
    now: Timestamp,
) -> Option<Defect> {
    outdated(ca, now).or_else(|| authority::forbidden(ca, leaves).map(Defect::Forbidden))
}

/// Why a certificate that somebody else has signed cannot be used. It has to be signed by `ca`, and to match `spec`.
pub fn signed_defect(
    certificate: &Certificate,
    ca: &Certificate,
    spec: &CertSpec,
    now: Timestamp,
) -> Option<Defect> {
    if let Some(why) = certificate.parsed(authority::unreadable).flatten() {
        return Some(Defect::Unreadable { number: 1, why });
    }
    if !certificate.is_signed_by(ca) {
        return Some(Defect::OtherIssuer);
    }
    let lacking = certificate.lacks(spec).map(Defect::NotAsAsked);
    lacking.or_else(|| outdated(certificate, now))
}

/// Whether to request the successor of a certificate that somebody else signs: in the last third of
/// its validity, but at most 30 days before it expires.
pub fn is_due(certificate: &Certificate, now: Timestamp) -> bool {
    let validity = certificate.not_after.duration_since(certificate.not_before);
    certificate.not_after.duration_since(now) < NOTICE.min(validity / 3)
}

/// Whether to renew a valid leaf: after about two thirds of its validity, or if somebody has
/// `asked` since it was issued. `holder` spreads machines that were created together. It is hashed,
/// so that a restart of the operator changes nothing.
pub fn is_due_for_renewal(
    certificate: &Certificate,
    holder: &str,
    asked: Option<Timestamp>,
    now: Timestamp,
) -> bool {
    let issued = certificate.not_before.as_second() + BACKDATE.as_secs();
    // A request by a clock that is ahead has to wait.
    if asked.is_some_and(|asked| issued < asked.as_second() && asked <= now) {
        return true;
    }
    let validity = certificate.not_after.duration_since(certificate.not_before);
    let age = now.duration_since(certificate.not_before);
    let share = EARLIEST + SPREAD * i64::from(Sha256::digest(holder)[0]) / 255;
    age.as_secs() * 1000 >= validity.as_secs() * share
}

/// Whether a certificate in use has expired or will soon: less than a tenth of its validity is left, or less than
/// a week. For a short validity, a fifth takes the place of the week, because leaves are renewed with more than a
/// quarter left. A longer validity counts as a year, because the certificate may be older than that setting.
pub fn expires_soon(expiry: Timestamp, validity: Duration, now: Timestamp) -> bool {
    let validity = SignedDuration::try_from(validity).unwrap_or(YEAR);
    let validity = validity.min(YEAR);
    let notice = WEEK.min(validity / 5).max(validity / 10);
    expiry.duration_since(now) < notice
}

fn outdated(certificate: &Certificate, now: Timestamp) -> Option<Defect> {
    if certificate.not_after <= now {
        Some(Defect::Expired(certificate.not_after))
    } else if certificate.not_before > now {
        Some(Defect::NotYetValid(certificate.not_before))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::KeyAlgorithm;
    use crate::pki::{Ca, inventory, issue};

    /// Running API servers would load it, and etcd, which trusts the earlier CA, would reject them.
    #[test]
    fn no_other_ca_signs_a_leaf_in_use_whose_content_has_changed() {
        let now: Timestamp = "2026-05-04T03:02:01Z".parse().unwrap();
        let (algorithm, year) = (
            KeyAlgorithm::EcdsaP256,
            Duration::from_secs(365 * 24 * 3600),
        );
        let ca = issue::issue_ca(Ca::Cluster, algorithm, year, now).unwrap();
        let mut spec = inventory::cluster_admin();
        let pair = issue::issue_leaf(&spec, &ca, algorithm, year, now).unwrap();
        let mut bundle = Certificate::bundle(pair.certificate_pem.as_bytes()).unwrap();
        let mut stored = StoredPair {
            certificate: bundle.remove(0),
            pair,
            signers: vec![spec.signer],
            secret: "prod-cp-1-certs".to_owned(),
            key: "apiserver-etcd-client.crt".to_owned(),
        };
        spec.subject.common_name.push_str(":uid");
        let verdict = |stored: &StoredPair| {
            let stored = Ok(stored.clone());
            leaf_verdict("prod-etcd", Some(&stored), &spec, true, true, now)
        };
        assert_eq!(verdict(&stored), Verdict::Issue(Why::Changed));
        stored.signers.clear();
        assert!(matches!(verdict(&stored), Verdict::Refuse(_)));
    }

    #[test]
    fn a_tenth_or_a_week_is_too_little() {
        let day = Duration::from_secs(24 * 3600);
        for (validity, last) in [
            (3650 * day, 73 * day / 2),
            (365 * day, 73 * day / 2),
            (60 * day, 7 * day),
            (10 * day, 2 * day),
            (Duration::from_secs(600), Duration::from_secs(120)),
        ] {
            let now = Timestamp::UNIX_EPOCH;
            let soon = |left: Duration| expires_soon(now.checked_add(left).unwrap(), validity, now);
            let second = Duration::from_secs(1);
            assert_eq!((soon(last), soon(last - second)), (false, true), "{last:?}");
        }
        assert!(expires_soon(Timestamp::MIN, day, Timestamp::MAX));
    }
}
