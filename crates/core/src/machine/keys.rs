//! Which step of their rotation the keys of a machine have reached. A machine only has this host file after the first step.
//!
//! Files that all machines share, such as a CA, are only replaced together with it. So a key that somebody has swapped by hand stays
//! held, and an operator with an old copy of the keys can tell.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::domain::UserFile;

/// The file with the [`Keys`].
pub const PATH: &str = UserFile::DERIVED[5];

/// The entry of [`Steps`] that counts how often CAs were extended.
pub const EXTENSIONS: &str = "extensions";

/// By the name of the key in the API.
pub type Steps = BTreeMap<String, i32>;

/// Fields of later releases are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Keys {
    pub steps: Steps,
    /// The name of the encryption key that writes, once that has been rotated. `None`: API servers still write plain text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encrypts_with: Option<String>,
}

/// Whether a machine with these steps has a key that is newer than the `known` one. An extended CA is the same key.
pub fn is_ahead(steps: &Steps, known: &Steps) -> bool {
    let mut keys = steps.iter().filter(|(key, _)| *key != EXTENSIONS);
    keys.any(|(key, step)| Some(step) > known.get(key).or(Some(&0)))
}

/// A number that grows with every step.
pub fn version(steps: &Steps) -> i64 {
    steps.values().copied().map(i64::from).sum()
}
