//! What rotations have recorded beside the keys, and what follows from that for machines.

use std::collections::BTreeMap;

use super::{PkiState, Secrets, StoredPair};
use crate::domain::{ControlPlane, UserFile};
use crate::machine::keys::{self, Keys};
use crate::manifests::api_server_files::encrypt;
use crate::pki::rotation::{self, Key, Record, secret};
use crate::pki::secret_names::PkiSecret;
use crate::pki::{KeyPair, Leaf};

/// Each record, and whether its key is the one that it has left there.
pub(super) type Rotated = BTreeMap<Key, (Record, bool)>;

pub(super) fn read(secrets: &Secrets) -> Rotated {
    let record = |key| {
        let data = match secret(key) {
            PkiSecret::Ca(ca) => secrets.cas.get(&ca),
            PkiSecret::ServiceAccount => secrets.service_account.as_ref(),
            _ => secrets.encryption.as_ref(),
        }?;
        let record = Record::read(data)?;
        let is_recorded = record.vouches_for(data);
        Some((key, (record, is_recorded)))
    };
    Key::ALL.into_iter().filter_map(record).collect()
}

#[doc(hidden)]
impl PkiState {
    pub fn record(&self, key: Key) -> Option<&Record> {
        self.rotated.get(&key).map(|(record, _)| record)
    }

    pub fn records(&self) -> BTreeMap<Key, Record> {
        let records = self.rotated.iter();
        records
            .map(|(key, (record, _))| (*key, record.clone()))
            .collect()
    }

    /// Whether a recorded step has brought the key of this Secret, so that machines may get it in place of another one.
    pub fn is_rotated(&self, of: &PkiSecret) -> bool {
        let mut all = self.rotated.iter();
        all.any(|(key, (record, is_recorded))| {
            *is_recorded && record.step > 0 && secret(*key) == *of
        })
    }

    /// Gives a control plane what follows from its stored keys. A spec from before encryption was turned on must not turn it off.
    pub fn complete(&self, control_plane: &mut ControlPlane) {
        if self.encryption.is_some() {
            encrypt(control_plane);
        }
        let keys = Keys {
            steps: rotation::steps(&self.records()),
            encrypts_with: self
                .record(Key::Encryption)
                .and_then(|it| it.encrypts_with.clone()),
        };
        control_plane.files.retain(|file| file.path != keys::PATH);
        let file = (!keys.steps.is_empty()).then(|| UserFile::derived_json(keys::PATH, &keys));
        control_plane.files.extend(file);
    }

    /// A leaf as a machine gets it. Pods and kubelets verify these two with the CA that they have read at their start.
    pub(super) fn bridged(&self, leaf: Leaf, stored: &StoredPair) -> KeyPair {
        let mut pair = stored.pair.clone();
        if let (Leaf::ApiServer | Leaf::ApiServerKubeletClient, Some(record)) =
            (leaf, self.record(Key::ClusterCa))
        {
            pair.certificate_pem += &record.bridges();
        }
        pair
    }
}
