//! The form in which both keys and the records of their rotations are stored.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;

/// Data of a Secret. Never print it.
pub type SecretData = BTreeMap<String, ByteString>;
