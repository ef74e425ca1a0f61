//! The edits of a key's Secret. A CA or public key is added at the end of `tls.crt`, moves to its front, and the one after it goes.

use jiff::Timestamp;
use k8s_openapi::ByteString;

use super::{Key, Phase, RECORD, Record, secret};
use crate::pki::issue::{self, IssueError, KeySettings};
use crate::pki::problem::PkiProblem;
use crate::pki::secret_names::{CERTIFICATE, ENCRYPTION_KEY, PRIVATE_KEY, PkiSecret};
use crate::pki::state::{self, SecretData};
use crate::pki::{Ca, KeyPair, certificate_pins, certificates_in_der};

/// The entry with the key that is trusted, and does not sign yet.
const NEXT_KEY: &str = "next.key";
/// Pods that have lived through more rotations than this have to restart.
const BRIDGES: usize = 2;
const RETIRED: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    Trust,
    Switch,
    Retire,
    /// A new certificate for the same key.
    Extend,
    /// Holds the ID of the etcd cluster.
    Finish(String),
    /// A restore has brought back traces of older keys.
    CleanAgain,
}

#[derive(Debug, thiserror::Error)]
pub enum EditError {
    #[error(transparent)]
    Issue(#[from] IssueError),
    #[error(transparent)]
    Defective(#[from] PkiProblem),
    #[error("somebody has edited Secret {0} during its rotation; take that back")]
    Edited(String),
}

impl Edit {
    /// The phase after it.
    pub fn phase(&self) -> Option<Phase> {
        match self {
            Self::Trust => Some(Phase::Trusting),
            Self::Switch => Some(Phase::Switching),
            Self::Retire | Self::CleanAgain => Some(Phase::Retiring),
            Self::Extend => Some(Phase::Extending),
            Self::Finish(_) => None,
        }
    }

    /// Edits the `data` of the Secret `name`, whose key was `made` at that time. Blocks while it makes a key.
    pub fn apply(
        &self,
        (key, name): (Key, &str),
        data: &SecretData,
        (settings, made): (KeySettings, Timestamp),
        now: Timestamp,
    ) -> Result<SecretData, EditError> {
        let mut edited = Edited::of(key, name, data);
        edited.record.made = made;
        match self {
            Self::Trust => edited.trust(settings, now)?,
            Self::Switch => edited.switch()?,
            Self::Retire => edited.retire(),
            Self::Extend => edited.extend(settings, now)?,
            Self::Finish(cluster) => edited.record.cleaned = Some(cluster.clone()),
            Self::CleanAgain => {}
        }
        edited.end(self.phase(), now)
    }
}

/// Brings a copy from the middle of a rotation to the `step` that machines have. It falls short if that is of a later rotation.
pub fn advance(key: Key, name: &str, data: &mut SecretData, step: i32) -> Result<(), EditError> {
    while let Some(record) = Record::read(data).filter(|record| record.step < step) {
        let mut edited = Edited::of(key, name, data);
        let phase = match record.phase {
            Some(Phase::Trusting) => edited.switch().map(|()| Phase::Switching)?,
            Some(Phase::Switching) => {
                edited.retire();
                Phase::Retiring
            }
            _ => break,
        };
        *data = edited.end(Some(phase), record.since)?;
    }
    Ok(())
}

/// The Secret that turns encryption on in a running cluster: a rotation from plain text.
pub fn first_encryption_key(now: Timestamp) -> Result<SecretData, EditError> {
    let mut edited = Edited::of(Key::Encryption, "", &SecretData::new());
    edited.add_encryption_key()?;
    (edited.record.made, edited.record.step) = (now, 1);
    edited.end(Some(Phase::Trusting), now)
}

struct Edited<'a> {
    key: Key,
    name: &'a str,
    data: SecretData,
    record: Record,
    /// The PEM blocks of `tls.crt`.
    trusted: Vec<String>,
}

impl<'a> Edited<'a> {
    fn of(key: Key, name: &'a str, data: &SecretData) -> Self {
        let text = data.get(CERTIFICATE).filter(|_| key != Key::Encryption);
        let text = String::from_utf8_lossy(text.map_or(&[][..], |text| &text.0));
        let blocks = text.split("-----BEGIN ").skip(1);
        Self {
            record: Record::read(data).unwrap_or_default(),
            trusted: blocks
                .map(|rest| format!("-----BEGIN {}\n", rest.trim_end()))
                .collect(),
            data: data.clone(),
            key,
            name,
        }
    }

    fn ca(&self) -> Result<KeyPair, EditError> {
        let pair = state::ca(self.name, &self.data)?.pair();
        pair.ok_or_else(|| self.edited())
    }

    fn edited(&self) -> EditError {
        EditError::Edited(self.name.to_owned())
    }

    fn trust(&mut self, settings: KeySettings, now: Timestamp) -> Result<(), EditError> {
        self.record.made = now;
        self.record.step += 1;
        let (public, private) = match secret(self.key) {
            PkiSecret::Ca(ca) => {
                let (algorithm, validity) = (settings.algorithm, settings.ca_validity);
                let new = issue::issue_ca(ca, algorithm, validity, now)?;
                if ca == Ca::Cluster {
                    self.record.next = Some(issue::bridge(&self.ca()?, &new, validity, now)?);
                }
                (new.certificate_pem, new.key_pem)
            }
            PkiSecret::ServiceAccount => {
                let new = issue::issue_service_account(settings.algorithm)?;
                (new.public_pem, new.private_pem)
            }
            _ => {
                // Without a record, the first key writes.
                let first = self.data.keys().find(|name| *name != RECORD).cloned();
                self.record.encrypts_with = self.record.encrypts_with.take().or(first);
                return self.add_encryption_key();
            }
        };
        self.trusted.push(public);
        self.data
            .insert(NEXT_KEY.to_owned(), ByteString(private.as_bytes().to_vec()));
        Ok(())
    }

    /// Data in old backups names its key, so no name is used twice.
    fn add_encryption_key(&mut self) -> Result<(), EditError> {
        let numbers = self
            .data
            .keys()
            .filter_map(|name| name.strip_prefix("key")?.parse::<u32>().ok());
        let name = format!("key{}", u64::from(numbers.max().unwrap_or_default()) + 1);
        let new = issue::issue_encryption_key()?.0[ENCRYPTION_KEY].to_vec();
        self.data.insert(name.clone(), ByteString(new));
        self.record.next = Some(name);
        Ok(())
    }

    fn switch(&mut self) -> Result<(), EditError> {
        self.record.step += 1;
        let next = self.record.next.take();
        if self.key == Key::Encryption {
            let next = next.filter(|name| self.data.contains_key(name));
            self.record.encrypts_with = Some(next.ok_or_else(|| self.edited())?);
            return Ok(());
        }
        let new = self.data.remove(NEXT_KEY).zip(self.trusted.pop());
        let (private, public) = new.ok_or_else(|| self.edited())?;
        self.data.insert(PRIVATE_KEY.to_owned(), private);
        self.trusted.insert(0, public);
        self.record.bridges.splice(..0, next);
        self.record.bridges.truncate(BRIDGES);
        Ok(())
    }

    /// Old encryption keys stay, for reading old backups, so machines get nothing new.
    fn retire(&mut self) {
        if self.key == Key::Encryption {
            return;
        }
        self.record.step += 1;
        if self.trusted.len() > 1 {
            let pins = certificate_pins(self.trusted.remove(1).as_bytes());
            self.record.retired.splice(..0, pins.unwrap_or_default());
            self.record.retired.truncate(RETIRED);
        }
    }

    fn extend(&mut self, settings: KeySettings, now: Timestamp) -> Result<(), EditError> {
        let ca = self.ca()?;
        let own = certificates_in_der(&ca.certificate_pem)
            .into_iter()
            .flatten()
            .next();
        let own = own.ok_or_else(|| self.edited())?;
        self.trusted[0] = issue::extend(&ca, &own, settings.ca_validity, now)?;
        self.record.extensions += 1;
        Ok(())
    }

    /// Refuses a result that could not be read.
    fn end(mut self, phase: Option<Phase>, now: Timestamp) -> Result<SecretData, EditError> {
        if self.key != Key::Encryption {
            let text = self.trusted.concat().into_bytes();
            self.data.insert(CERTIFICATE.to_owned(), ByteString(text));
        }
        (self.record.phase, self.record.since) = (phase, now);
        self.record.signer = self.record.signer_in(&self.data);
        let text = serde_json::to_vec(&self.record).expect("all keys are texts");
        self.data.insert(RECORD.to_owned(), ByteString(text));
        match self.key {
            Key::Encryption => drop(state::encryption_keys(self.name, &self.data)?),
            Key::ServiceAccount => drop(state::service_account(self.name, &self.data)?),
            _ => drop(self.ca()?),
        }
        Ok(self.data)
    }
}
