//! Which edit of which keys is next, as a pure function of their Secrets and the spec.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;

use super::{Edit, Key, Phase, Record, secret};
use crate::bounds::Bound;
use crate::crd::Certificates;
use crate::domain::ControlPlane;
use crate::machine::keys::Steps;
use crate::manifests::api_server_files::has_own_keys;
use crate::pki::certificate::BACKDATE;
use crate::pki::certificate_pins;
use crate::pki::secret_names::PkiSecret;
use crate::pki::state::{PkiState, StoredCa};

/// What a rotation needs to know of a stored key. Has nothing secret.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    pub record: Record,
    pub made: Timestamp,
    /// Of a CA: when its certificate was issued, and the pins of all that are trusted with it.
    issued: Option<Timestamp>,
    pub pins: Vec<String>,
    /// Why it cannot be replaced, and why it cannot be extended either.
    irreplaceable: Option<String>,
    foreign: Option<String>,
}

/// The keys that a control plane has.
#[derive(Clone, Debug, Default)]
pub struct StoredKeys {
    /// Those that are in use, and that a rotation can therefore name.
    pub in_use: BTreeMap<Key, Stored>,
    /// Of all keys that were ever rotated, including an encryption key that the user's own configuration has taken over since.
    records: BTreeMap<Key, Record>,
}

/// What to do once the machines have followed the last edit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Next {
    pub edit: Edit,
    pub keys: Vec<Key>,
    /// Why it must not be done.
    pub refusal: Option<String>,
}

impl StoredKeys {
    /// `owned` finds a Secret by its name if the control plane owns it.
    pub fn read<'a>(
        control_plane: &ControlPlane,
        state: &PkiState,
        owned: impl Fn(&str) -> Option<&'a Secret>,
    ) -> Self {
        let issued = |ca: &StoredCa| ca.certificate.not_before.saturating_add(BACKDATE).ok();
        // A Secret is made anew by every move and restore, and only certificates have a date of their own.
        let oldest = state.cas.values().flatten().filter_map(issued).min();
        let stored = |key: Key| {
            let (name, ca) = match secret(key) {
                PkiSecret::Ca(_)
                    if key == Key::EtcdCa && control_plane.etcd.stacked().is_none() =>
                {
                    return None;
                }
                PkiSecret::Ca(ca) => (
                    state.ca_secret(ca),
                    Some(state.cas.get(&ca)?.as_ref().ok()?),
                ),
                PkiSecret::Encryption if !has_own_keys(control_plane) => return None,
                other => (other.name(&state.name), None),
            };
            let (own, record) = (owned(&name), state.record(key));
            let created = own.and_then(|own| Some(own.metadata.creation_timestamp.as_ref()?.0));
            let made = record.map(|record| record.made).or(ca.and_then(issued));
            let pins = ca.and_then(|ca| certificate_pins(ca.authority.certificate_pem.as_bytes()));
            let foreign = foreign(ca, own.is_some()).map(|why| format!("Secret {name} {why}"));
            let irreplaceable =
                irreplaceable(key, ca, state).map(|why| format!("Secret {name} {why}"));
            let stored = Stored {
                record: record.cloned().unwrap_or_default(),
                made: made.or(created.into_iter().chain(oldest).min())?,
                issued: ca.and_then(issued),
                pins: pins.unwrap_or_default(),
                irreplaceable: foreign.clone().or(irreplaceable),
                foreign,
            };
            Some((key, stored))
        };
        Self {
            in_use: Key::ALL.into_iter().filter_map(stored).collect(),
            records: state.records(),
        }
    }

    pub fn steps(&self) -> Steps {
        super::steps(&self.records)
    }

    /// The keys that are in a phase.
    pub fn under_way(&self) -> impl Iterator<Item = (Key, &Record)> {
        let records = self
            .in_use
            .iter()
            .map(|(key, stored)| (*key, &stored.record));
        records.filter(|(_, record)| record.phase.is_some())
    }

    /// When the last rotation has made this key. A request from before that is done.
    fn made(&self, key: Key) -> Option<Timestamp> {
        self.records.get(&key).map(|record| record.made)
    }

    fn such(&self, holds: impl Fn(Key, &Stored) -> bool) -> Vec<Key> {
        let found = self
            .in_use
            .iter()
            .filter(|(key, stored)| holds(**key, stored));
        found.map(|(key, _)| *key).collect()
    }

    /// `cluster` is the ID of etcd's cluster. Keys that were requested together stay together, even if the operator has died between
    /// their Secrets: those in the earliest phase go first.
    pub fn next(&self, spec: &Certificates, cluster: &str, now: Timestamp) -> Option<Next> {
        let time =
            |text: Option<&String>| text?.parse().ok().filter(|time: &Timestamp| *time <= now);
        let rotation = spec.rotation.clone().unwrap_or_default();
        let (after, extend_after) = (
            time(rotation.after.as_ref()),
            time(spec.extend_cas_after.as_ref()),
        );
        let is_named = |key| {
            rotation
                .keys
                .as_ref()
                .is_none_or(|keys| keys.contains(&key))
        };
        let old = self
            .such(|key, it| it.record.phase.is_none() && is_named(key) && Some(it.made) < after);
        let short = self.such(|_, it| {
            it.record.phase.is_none() && it.issued.is_some() && it.issued < extend_after
        });
        let restored =
            self.such(|_, it| it.record.step > 0 && it.record.cleaned.as_deref() != Some(cluster));
        let are_all = |phase| {
            self.under_way()
                .all(|(_, record)| record.phase == Some(phase))
        };
        let is_idle = self.under_way().next().is_none();
        let mut absent = rotation
            .keys
            .iter()
            .flatten()
            .filter(|key| !self.in_use.contains_key(key) && self.made(**key) < after);
        let first = |keys: &[Key], why: fn(&Stored) -> Option<String>| {
            keys.iter().find_map(|key| why(&self.in_use[key]))
        };
        let (edit, keys, refusal) = if is_idle && !restored.is_empty() {
            (Edit::CleanAgain, restored, None)
        } else if let Some(key) = absent.next().filter(|_| is_idle) {
            (Edit::Trust, vec![*key], Some(lacks(*key)))
        } else if let refusal = first(&old, |it| it.irreplaceable.clone())
            && !old.is_empty()
            && (is_idle || (are_all(Phase::Trusting) && refusal.is_none()))
        {
            (Edit::Trust, old, refusal)
        } else if let refusal = first(&short, |it| it.foreign.clone())
            && !short.is_empty()
            && (is_idle || (are_all(Phase::Extending) && refusal.is_none()))
        {
            (Edit::Extend, short, refusal)
        } else {
            let earliest = self
                .under_way()
                .filter_map(|(_, record)| record.phase)
                .min()?;
            let edit = match earliest {
                Phase::Trusting => Edit::Switch,
                Phase::Switching => Edit::Retire,
                _ => Edit::Finish(cluster.to_owned()),
            };
            (
                edit,
                self.such(|_, it| it.record.phase == Some(earliest)),
                None,
            )
        };
        Some(Next {
            edit,
            keys,
            refusal,
        })
    }
}

fn foreign(ca: Option<&StoredCa>, is_owned: bool) -> Option<&'static str> {
    Some(match ca {
        Some(ca) if ca.authority.key_pem.is_none() => {
            "is an external CA, which only the holder of its key can change"
        }
        _ if !is_owned => "is your own, and Seedbed never writes to it",
        Some(ca) if !ca.certificate.is_signed_by(&ca.certificate) => {
            "is an intermediate CA, which only its issuer can change"
        }
        _ => return None,
    })
}

fn irreplaceable(key: Key, ca: Option<&StoredCa>, state: &PkiState) -> Option<&'static str> {
    let path_length = ca.and_then(|ca| {
        let constraint = ca
            .certificate
            .parsed(|ca| ca.basic_constraints().ok()??.value.path_len_constraint);
        constraint.flatten()
    });
    let count = state
        .encryption
        .iter()
        .flatten()
        .map(|keys| keys.0.len())
        .sum::<usize>();
    match key {
        Key::ClusterCa if path_length == Some(0) => {
            Some("has a path length of 0, so running pods could not trust its successor")
        }
        Key::Encryption if count >= Bound::EncryptionKeys.limit() => {
            Some("has no room for another key; remove the oldest once no backup needs it")
        }
        _ => None,
    }
}

fn lacks(key: Key) -> String {
    match key {
        Key::Encryption => {
            "Seedbed has no encryption key for this cluster; set spec.encryption.enabled".to_owned()
        }
        key => format!("this ControlPlane has no {} of its own", key.as_str()),
    }
}
