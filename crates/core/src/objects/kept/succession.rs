//! Whether a Secret with a key may take the place of its version in the copy.

use k8s_openapi::api::core::v1::Secret;

use crate::pki::rotation::{RECORD, Record};
use crate::pki::secret_names::{CA_CERTIFICATE, CERTIFICATE, PRIVATE_KEY};
use crate::pki::state::SecretData;

/// Whether the copy loses no key by taking `live` in place of `kept`, other than one that was retired on purpose.
pub(super) fn may_succeed(kept: &Secret, live: &Secret) -> bool {
    let empty = SecretData::new();
    let kept = kept.data.as_ref().unwrap_or(&empty);
    let live = live.data.as_ref().unwrap_or(&empty);
    let step = |data| Record::read(data).map_or(0, |record| record.step);
    if step(live) != step(kept) {
        return step(live) > step(kept);
    }
    has_all_keys(kept, live) || is_signed_elsewhere(kept, live) || is_switched_by_hand(kept, live)
}

/// Certificates may change: they are extended, and bundles grow.
fn has_all_keys(kept: &SecretData, live: &SecretData) -> bool {
    kept.iter().all(|(name, value)| match name.as_str() {
        CERTIFICATE => live.contains_key(name),
        _ if name == RECORD || is_certificate(name) => true,
        _ => live.get(name) == Some(value),
    })
}

/// The user has taken a CA's key out of the seed, and has signed with it since, so it is not lost.
fn is_signed_elsewhere(kept: &SecretData, live: &SecretData) -> bool {
    let is_signed_request = |name: &String| {
        is_certificate(name) && ![CERTIFICATE, CA_CERTIFICATE].contains(&name.as_str())
    };
    !live.contains_key(PRIVATE_KEY)
        && live.get(CERTIFICATE) == kept.get(CERTIFICATE)
        && live.keys().any(is_signed_request)
}

/// The user replaces the service-account key in steps: another key signs, while both public keys are trusted.
fn is_switched_by_hand(kept: &SecretData, live: &SecretData) -> bool {
    let trusts_several = |data: &SecretData| {
        let text = data
            .get(CERTIFICATE)
            .map(|pem| String::from_utf8_lossy(&pem.0));
        text.is_some_and(|text| text.matches("-----BEGIN PUBLIC KEY").count() > 1)
    };
    live.contains_key(PRIVATE_KEY) && (trusts_several(kept) || trusts_several(live))
}

fn is_certificate(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, end)| end == "crt")
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    fn secret(entries: &[(&str, &str)]) -> Secret {
        let entry = |(name, value): &(&str, &str)| {
            ((*name).to_owned(), ByteString(value.as_bytes().to_vec()))
        };
        Secret {
            data: Some(entries.iter().map(entry).collect()),
            ..Secret::default()
        }
    }

    #[test]
    fn only_a_later_step_of_a_rotation_replaces_a_key() {
        let at = |key, record| secret(&[(CERTIFICATE, "a"), (PRIVATE_KEY, key), (RECORD, record)]);
        let kept = at("old", r#"{"step": 3}"#);
        assert!(may_succeed(&kept, &at("new", r#"{"step": 5}"#)));
        assert!(!may_succeed(&kept, &at("new", r#"{"step": 3}"#)));
        assert!(!may_succeed(&kept, &at("older", r#"{"step": 2}"#)));
        assert!(!may_succeed(&kept, &secret(&[])));
    }

    #[test]
    fn entries_may_be_added_and_certificates_may_change() {
        let ca = |certificate| secret(&[(CERTIFICATE, certificate), (PRIVATE_KEY, "key")]);
        assert!(may_succeed(&ca("old"), &ca("extended")));
        assert!(!may_succeed(&ca("old"), &secret(&[(PRIVATE_KEY, "key")])));
        let one = secret(&[("key1", "a")]);
        let two = secret(&[("key1", "a"), ("key2", "b")]);
        assert!(may_succeed(&one, &two));
        assert!(!may_succeed(&two, &one));
    }

    #[test]
    fn a_key_leaves_the_seed_once_its_owner_has_signed_with_it() {
        let kept = secret(&[(CERTIFICATE, "a"), (PRIVATE_KEY, "key")]);
        assert!(!may_succeed(&kept, &secret(&[(CERTIFICATE, "a")])));
        let signed = secret(&[(CERTIFICATE, "a"), ("cp-1.apiserver.crt", "b")]);
        assert!(may_succeed(&kept, &signed));
    }

    #[test]
    fn the_key_of_service_accounts_may_be_replaced_in_steps() {
        let public = "-----BEGIN PUBLIC KEY-----\n";
        let keys = |public: &str, key| secret(&[(CERTIFICATE, public), (PRIVATE_KEY, key)]);
        let kept = keys(public, "old");
        assert!(may_succeed(&kept, &keys(&public.repeat(2), "new")));
        assert!(!may_succeed(&kept, &keys(public, "new")));
    }
}
