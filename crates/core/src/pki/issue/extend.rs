//! Gives a certificate that has expired a new lifetime, so that its key can stay where it is.

use std::time::Duration;

use jiff::Timestamp;
use pkcs8::der::{AnyRef, Decode, Encode};

use super::signer::SUBJECT;
use super::{IssueError, Signer, backdated, common_params};
use crate::pki::KeyPair;

/// The same certificate with another serial number, valid from `now`, in PEM. The caller has checked that `ca` has issued it.
///
/// # Errors
/// The CA cannot sign, or `der` is no certificate.
pub fn extend(
    ca: &KeyPair,
    der: &[u8],
    validity: Duration,
    now: Timestamp,
) -> Result<String, IssueError> {
    let signer = Signer::load(ca)?;
    let params = common_params(backdated(now).max(signer.not_before), now, validity)?;
    let mut draft = signer.draft(params, &signer.key)?;
    let body = Vec::<AnyRef<'_>>::from_der(der)?.into_iter().take(1);
    let body: Vec<u8> = body
        .map(|body| body.to_der())
        .next()
        .transpose()?
        .unwrap_or_default();
    let (old, new) = (
        Vec::<AnyRef<'_>>::from_der(&body)?,
        Vec::<AnyRef<'_>>::from_der(&draft.body)?,
    );
    // The subject is followed by the public key and the extensions.
    let fields: Vec<_> = new
        .into_iter()
        .take(SUBJECT)
        .chain(old.into_iter().skip(SUBJECT))
        .collect();
    draft.body = fields.to_der()?;
    draft.sign(&signer.key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::KeyAlgorithm;
    use crate::pki::inventory::cluster_admin;
    use crate::pki::issue::{issue_ca, issue_leaf};
    use crate::pki::{Ca, certificates_in_der, is_issued_by, is_valid_at};

    #[test]
    fn an_expired_certificate_keeps_its_key_and_names() {
        let (day, then) = (
            Duration::from_hours(24),
            "2026-01-01T00:00:00Z".parse().unwrap(),
        );
        let ca = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, 100 * day, then).unwrap();
        let old = issue_leaf(&cluster_admin(), &ca, KeyAlgorithm::EcdsaP256, day, then).unwrap();
        let (old, now) = (
            certificates_in_der(&old.certificate_pem).unwrap().remove(0),
            then + 50 * day,
        );
        let new = extend(&ca, &old, day, now).unwrap();
        assert!(is_valid_at(&new, now));
        let new = certificates_in_der(&new).unwrap().remove(0);
        assert!(is_issued_by(&new, ca.certificate_pem.as_bytes()));
        let [old, new] =
            [&old, &new].map(|der| x509_parser::parse_x509_certificate(der).unwrap().1);
        assert_eq!(
            (old.subject(), old.public_key()),
            (new.subject(), new.public_key())
        );
        assert_eq!(old.extensions(), new.extensions());
        assert_ne!(old.serial, new.serial);
    }
}
