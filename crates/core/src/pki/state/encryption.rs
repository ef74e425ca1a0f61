//! Reads keys for encryption in etcd from their Secret, both Seedbed's own and a user's.

use k8s_openapi::ByteString;
use zeroize::Zeroizing;

use super::{SecretData, problem};
use crate::bounds::Bound;
use crate::pki::EncryptionKeys;
use crate::pki::problem::{Defect, PkiProblem};
use crate::pki::rotation::RECORD;
use crate::pki::secret_names::ENCRYPTION_KEY;

/// Reads the keys of one Secret.
///
/// # Errors
/// No key, too many, or one that is not 32 bytes long.
pub fn encryption_keys(secret: &str, data: &SecretData) -> Result<EncryptionKeys, PkiProblem> {
    let limit = Bound::EncryptionKeys.limit();
    let keys = || data.iter().filter(|(name, _)| *name != RECORD);
    if let Some((key, _)) = keys().nth(limit) {
        return Err(problem(secret, key, Defect::TooManyKeys(limit)));
    }
    if keys().next().is_none() {
        return Err(problem(secret, ENCRYPTION_KEY, Defect::MissingKey));
    }
    let read = |(name, bytes): (&String, &ByteString)| {
        let key = bytes.0.as_slice().try_into().map(Zeroizing::new);
        let wrong = |_| problem(secret, name, Defect::KeyLength(bytes.0.len()));
        Ok((name.clone(), key.map_err(wrong)?))
    };
    let keys = keys().map(read).collect::<Result<_, _>>();
    keys.map(EncryptionKeys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::state::encryption_data;

    fn read(keys: &[(&str, usize)]) -> Result<EncryptionKeys, String> {
        let data = keys.iter().map(|(name, length)| {
            let bytes = ByteString(vec![b'x'; *length]);
            ((*name).to_owned(), bytes)
        });
        let read = encryption_keys("prod-encryption", &data.collect());
        read.map_err(|problem| problem.to_string())
    }

    #[test]
    fn keys_of_users_are_taken_as_they_are_and_wrong_ones_are_named() {
        let own = read(&[("a", 32), ("b", 32)]).unwrap();
        assert_eq!(encryption_keys("", &encryption_data(&own)), Ok(own.clone()));
        assert_eq!(own.0.keys().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(format!("{own:?}"), "EncryptionKeys(..)");
        // 32 bytes, encoded by `base64`.
        let encoded = read(&[("a", 32), ("b", 45)]).unwrap_err();
        assert!(
            encoded.starts_with("Secret prod-encryption, key b: has 45 bytes; store 32"),
            "{encoded}"
        );
        let empty = read(&[]).unwrap_err();
        assert!(empty.contains("key key1: is missing"), "{empty}");
    }
}
