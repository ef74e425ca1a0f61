//! The keys of a cluster, opened on this computer. They stay in memory.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_clients::backup::Owner;
use seedbed_clients::capsule::Capsule;
use seedbed_core::crd::{Founding, KeyAlgorithm};
use seedbed_core::domain::ControlPlane;
use seedbed_core::machine::keys::{Steps, is_ahead};
use seedbed_core::membership::LedgerRecord;
use seedbed_core::pki::inventory::{OperatorIdentity, operator_client};
use seedbed_core::pki::issue::issue_leaf;
use seedbed_core::pki::rotation::{self, Key, Phase, Record};
use seedbed_core::pki::state::{PkiState, SecretData, Secrets};
use seedbed_core::pki::{Ca, KeyPair, secret_names};

use super::Result;
use super::access::{Access, signer};

/// Of the certificates that a command signs for itself.
const VALIDITY: Duration = Duration::from_hours(4);

pub(crate) struct Keys {
    /// Where they are from, for people.
    pub source: String,
    /// Machines trust new keys that this copy lacks. They still accept these.
    pub is_behind: bool,
    cluster: String,
    secrets: BTreeMap<String, Secret>,
    ledger: Option<String>,
}

impl Keys {
    /// Of two `secrets` with one name, the later counts.
    pub(crate) fn new(
        source: String,
        cluster: &str,
        secrets: impl IntoIterator<Item = Secret>,
        ledger: Option<String>,
    ) -> Self {
        Self {
            source,
            is_behind: false,
            cluster: cluster.to_owned(),
            secrets: secrets
                .into_iter()
                .map(|one| (one.name_any(), one))
                .collect(),
            ledger,
        }
    }

    pub(crate) fn of_capsule(source: String, cluster: &str, capsule: Capsule) -> Self {
        let secrets = capsule.user_secrets.into_iter().chain(capsule.secrets);
        Self::new(source, cluster, secrets, capsule.ledger)
    }

    fn data(&self, name: &str) -> Option<SecretData> {
        self.secrets.get(name)?.data.clone()
    }

    /// The Secrets of the keys that have been rotated or extended, with their records.
    pub(crate) fn rotated(&self) -> impl Iterator<Item = (Key, &Secret, Record)> {
        Key::ALL.into_iter().filter_map(|key| {
            let secret = self
                .secrets
                .get(&rotation::secret(key).name(&self.cluster))?;
            Some((key, secret, Record::read(secret.data.as_ref()?)?))
        })
    }

    pub(crate) fn steps(&self) -> Steps {
        let records: rotation::Records = self
            .rotated()
            .map(|(key, _, record)| (key, record))
            .collect();
        rotation::steps(&records)
    }

    /// Whether this copy has two generations of a key.
    pub(crate) fn is_rotating(&self) -> bool {
        self.rotated()
            .any(|(.., record)| matches!(record.phase, Some(Phase::Trusting | Phase::Switching)))
    }

    /// Makes the `steps` that machines have made since this copy. Returns whether it has the keys for all of them.
    pub(crate) fn advance(&mut self, steps: &Steps) -> Result<bool> {
        for key in Key::ALL {
            let name = rotation::secret(key).name(&self.cluster);
            let data = self
                .secrets
                .get_mut(&name)
                .and_then(|secret| secret.data.as_mut());
            if let Some((data, step)) = data.zip(steps.get(key.as_str())) {
                rotation::advance(key, &name, data, *step)?;
            }
        }
        Ok(!is_ahead(steps, &self.steps()))
    }

    /// Whether machines with these `steps` accept this copy's credentials. The first step of a rotation only adds trust, and no client
    /// needs the encryption key.
    pub(crate) fn are_accepted(&self, steps: &Steps) -> bool {
        let own = self.steps();
        let mut keys = Key::ALL.into_iter().filter(|key| *key != Key::Encryption);
        keys.all(|key| {
            let [theirs, own] =
                [steps, &own].map(|all| all.get(key.as_str()).copied().unwrap_or(0));
            theirs <= own + 1
        })
    }

    /// Takes those keys from another copy that are newer there. Returns whether there were any.
    pub(crate) fn take_newer(&mut self, other: &Self) -> bool {
        let before = self.steps();
        for (_, secret, _) in other.rotated() {
            if is_newer(secret, self.secrets.get(&secret.name_any())) {
                self.secrets.insert(secret.name_any(), secret.clone());
            }
        }
        self.steps() != before
    }

    pub(crate) fn signer(&self, ca: Ca) -> Result<KeyPair> {
        let name = secret_names::ca(&self.cluster, ca);
        let data = self
            .data(&name)
            .ok_or_else(|| format!("{} has no Secret {name}", self.source))?;
        Ok(signer(&name, &data)?)
    }

    /// Credentials like the operator's, which need no role.
    pub(crate) fn client(
        &self,
        identity: OperatorIdentity,
        now: jiff::Timestamp,
    ) -> Result<Access> {
        let spec = operator_client(identity);
        let ca = self.signer(spec.signer)?;
        let own = issue_leaf(&spec, &ca, KeyAlgorithm::EcdsaP256, VALIDITY, now)?;
        Ok(Access::of(&ca.certificate_pem, &own))
    }

    /// Whose backups are of this cluster.
    pub(crate) fn owner(&self) -> Option<Owner> {
        Owner::of(
            self.secrets
                .get(&secret_names::ca(&self.cluster, Ca::Etcd))?,
        )
    }

    /// How etcd was founded first. No restore changes that.
    pub(crate) fn founding(&self) -> Result<Founding> {
        let record = self
            .ledger
            .as_deref()
            .and_then(|text| serde_json::from_str::<LedgerRecord>(text).ok());
        Ok(record
            .ok_or_else(|| format!("{} has no record of etcd", self.source))?
            .founding)
    }

    pub(crate) fn state(&self, control_plane: &ControlPlane) -> PkiState {
        let Ok(secrets) =
            Secrets::of_control_plane(control_plane, |name| Ok::<_, Infallible>(self.data(name)));
        PkiState::read(&self.cluster, &secrets)
    }
}

/// Whether a key has made more steps in `one` copy of its Secret than in the `other`.
pub(crate) fn is_newer(one: &Secret, other: Option<&Secret>) -> bool {
    let rank = |secret: &Secret| Record::rank(secret.data.as_ref()?);
    rank(one) > other.and_then(rank)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value};

    use super::*;

    #[test]
    fn the_rotations_of_earlier_formats_can_be_finished() {
        [4, 5].into_iter().for_each(finish_rotation);
    }

    fn finish_rotation(format: u8) {
        let read = |file: &str| -> Value {
            serde_json::from_slice(
                &std::fs::read(format!("../../tests/formats/{format}/unfinished/{file}")).unwrap(),
            )
            .unwrap()
        };
        let object: seedbed_core::crd::ControlPlane =
            from_value(read("control-plane.json")).unwrap();
        assert!(crate::ops::rotate::under_way(&object.status.unwrap()).is_some());
        let secrets: Vec<Secret> = from_value(read("secrets.json")["items"].take()).unwrap();
        let mut keys = Keys::new(String::new(), "prod", secrets, None);
        let mut steps = from_value::<seedbed_core::machine::keys::Keys>(read("keys.json"))
            .unwrap()
            .steps;
        assert!(keys.is_rotating());
        assert_eq!(keys.steps(), steps);

        let old = keys.signer(Ca::Cluster).unwrap().key_pem;
        steps.values_mut().for_each(|step| *step += 2);
        keys.advance(&steps).unwrap();
        assert!(!keys.is_rotating());
        assert!(keys.signer(Ca::Cluster).unwrap().key_pem != old);
    }
}
