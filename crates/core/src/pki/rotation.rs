//! Replaces a key by three edits of its Secret, each of which an ordinary rollout follows.
//!
//! The Secret records its own phase, so one write advances a key, and moves and backups carry that along. Neighbouring phases work
//! together, so a rotation can rest in each. `steps` says which edit is next, and `edit` makes it.

mod edit;
pub mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::edit::{Edit, EditError, advance, first_encryption_key};
use super::Ca;
use super::secret_data::SecretData;
use super::secret_names::{PRIVATE_KEY, PkiSecret};
pub use crate::crd::{RotationKey as Key, RotationPhase as Phase};
use crate::domain::sha256_hex;
use crate::machine::keys::{EXTENSIONS, Steps};

/// The entry of a Secret with the [`Record`].
pub const RECORD: &str = "rotation.json";

/// What has happened to a key. Fields of later releases are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record {
    /// Counts the edits that machines have to follow. It never goes back.
    pub step: i32,
    pub extensions: i32,
    /// `None`: nothing is under way.
    pub phase: Option<Phase>,
    /// When the newest key was made.
    pub made: Timestamp,
    /// When the phase began.
    pub since: Timestamp,
    /// Pins of the last CAs that were retired.
    pub retired: Vec<String>,
    /// The etcd cluster whose data has no trace of older keys. A restore makes another one.
    pub cleaned: Option<String>,
    /// The name of the encryption key that writes.
    pub encrypts_with: Option<String>,
    /// Hash of the key that signs or writes. Another one was put there by hand.
    signer: String,
    /// During `Trusting`: the name of the new encryption key, or the bridge to the new cluster CA.
    next: Option<String>,
    /// Certificates of the last cluster CAs, each signed by the one before, the newest first.
    bridges: Vec<String>,
}

pub type Records = BTreeMap<Key, Record>;

impl Record {
    pub fn read(data: &SecretData) -> Option<Self> {
        serde_json::from_slice(&data.get(RECORD)?.0).ok()
    }

    /// Of two copies of a Secret, the one with the higher rank is newer.
    pub fn rank(data: &SecretData) -> Option<(i32, i32)> {
        Self::read(data).map(|record| (record.step, record.extensions))
    }

    /// Whether the key in `data` is the one that the last step has left there.
    pub(super) fn vouches_for(&self, data: &SecretData) -> bool {
        self.signer == self.signer_in(data)
    }

    fn signer_in(&self, data: &SecretData) -> String {
        let key = data.get(self.encrypts_with.as_deref().unwrap_or(PRIVATE_KEY));
        sha256_hex(key.map_or(&[][..], |key| &key.0))
    }

    /// What follows a leaf, so that clients which only know an earlier CA accept it.
    pub(super) fn bridges(&self) -> String {
        self.bridges.concat()
    }
}

/// What machines are told of these records.
pub fn steps<'a>(records: impl IntoIterator<Item = (&'a Key, &'a Record)>) -> Steps {
    let mut steps = Steps::new();
    for (key, record) in records {
        let counts = [(key.as_str(), record.step), (EXTENSIONS, record.extensions)];
        for (name, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            let sum = steps.entry(name.to_owned()).or_default();
            *sum = sum.saturating_add(count);
        }
    }
    steps
}

/// The Secret of a key.
pub fn secret(key: Key) -> PkiSecret {
    match key {
        Key::ClusterCa => PkiSecret::Ca(Ca::Cluster),
        Key::EtcdCa => PkiSecret::Ca(Ca::Etcd),
        Key::FrontProxyCa => PkiSecret::Ca(Ca::FrontProxy),
        Key::AgentCa => PkiSecret::Ca(Ca::Agent),
        Key::ServiceAccount => PkiSecret::ServiceAccount,
        Key::Encryption => PkiSecret::Encryption,
    }
}
