//! Converts Secrets to certificates and keys, and back.
//!
//! Reading only checks what depends on neither time nor spec: whether the halves of a pair match,
//! and which CA has signed it. `policy` decides whether a certificate can stay.

mod authorities;
mod bundle;
mod data;
mod encryption;
mod fresh;
mod kubeconfig;
mod requests;
mod rotated;
mod secrets;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use zeroize::Zeroizing;

use self::authorities::stored_ca;
pub use self::authorities::{FoundCa, StoredCa, ca, client_of_etcd};
pub(super) use self::bundle::Bundle;
use self::bundle::stored_pair;
pub use self::data::{
    ca_data, encryption_data, machine_data, merge, requests_data, service_account_data,
};
pub use self::encryption::encryption_keys;
pub use self::fresh::FreshLeaf;
pub use self::kubeconfig::{client_certificate, kubeconfig_client};
use self::requests::stored_requests;
use super::certificate::{Certificate, is_public_half};
use super::inventory::Inventory;
use super::key::{KeyError, PrivateKey};
use super::problem::{Defect, PkiProblem};
pub use super::secret_data::SecretData;
use super::secret_names::{self, CERTIFICATE, PRIVATE_KEY, VALUE};
use super::{
    Authority, Ca, CertSpec, ClusterPki, EncryptionKeys, KeyPair, Leaf, MachinePki,
    ServiceAccountKeys, SigningRequest,
};
use crate::domain::NodeName;

/// The CAs that are stored and sound. Those without a key cannot sign.
pub type Signers = BTreeMap<Ca, Authority>;

/// Data of the Secrets that exist, as read live. A Secret that does not exist is left out.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secrets {
    /// Secrets of the CAs, the etcd CA of another object included.
    pub cas: BTreeMap<Ca, SecretData>,
    /// Secret of the service-account keys.
    pub service_account: Option<SecretData>,
    /// Secret of the keys for encryption in etcd.
    pub encryption: Option<SecretData>,
    /// Leaves by machine, and those of the operator.
    pub machines: BTreeMap<NodeName, SecretData>,
    /// The requests that somebody else has to sign, by CA.
    pub requests: BTreeMap<Ca, SecretData>,
    /// The administrators' kubeconfig.
    pub kubeconfig: Option<SecretData>,
    /// Secret of etcd's CA, if that belongs to another object.
    pub etcd_ca_secret: Option<String>,
}

/// A key pair with its parsed certificate.
#[derive(Clone)]
pub struct StoredPair {
    /// The certificate and its private key, as stored.
    pub pair: KeyPair,
    /// The first certificate of the pair, parsed.
    pub certificate: Certificate,
    /// The stored CAs that have signed it.
    pub(super) signers: Vec<Ca>,
    /// Secret and key of its data that hold the certificate.
    pub(super) secret: String,
    pub(super) key: String,
}

/// Everything stored for a control plane or an EtcdCluster. A missing entry is a missing Secret (CAs,
/// service-account keys) or a missing pair of keys in one (leaves).
#[derive(Clone, Debug)]
pub struct PkiState {
    /// Name of the object, the prefix of every Secret.
    pub name: String,
    etcd_ca_secret: Option<String>,
    /// The CAs, or what is wrong with them.
    pub cas: BTreeMap<Ca, Result<StoredCa, PkiProblem>>,
    /// The keys for service-account tokens, or what is wrong with them.
    pub service_account: Option<Result<ServiceAccountKeys, PkiProblem>>,
    /// The keys for encryption in etcd, or what is wrong with them.
    pub encryption: Option<Result<EncryptionKeys, PkiProblem>>,
    /// The leaves of each machine, or what is wrong with them.
    pub leaves: BTreeMap<NodeName, BTreeMap<Leaf, Result<StoredPair, PkiProblem>>>,
    /// The latest request for each leaf that somebody else signs.
    pub(super) requests: BTreeMap<NodeName, BTreeMap<Leaf, SigningRequest>>,
    /// The client pair in the administrators' kubeconfig.
    pub cluster_admin: Option<Result<StoredPair, PkiProblem>>,
    rotated: rotated::Rotated,
}

impl PkiState {
    /// Reads what is stored.
    pub fn read(control_plane: &str, secrets: &Secrets) -> Self {
        Self::read_back(control_plane, secrets, &[])
    }

    /// Reads what is stored after the `fresh` leaves were issued. The result is that of [`read`](Self::read), only faster.
    pub fn read_back(control_plane: &str, secrets: &Secrets, fresh: &[FreshLeaf]) -> Self {
        let etcd_ca_secret = secrets.etcd_ca_secret.clone();
        let secret_of = |id| ca_secret(control_plane, etcd_ca_secret.as_deref(), id);
        let cas: BTreeMap<_, _> = secrets
            .cas
            .iter()
            .map(|(id, data)| {
                let offered = secrets.requests.get(id).cloned();
                let offered = offered.unwrap_or_default();
                (*id, stored_ca(&secret_of(*id), data, offered))
            })
            .collect();
        let leaves = secrets
            .machines
            .iter()
            .map(|(machine, data)| {
                let secret = secret_names::machine_certificates(control_plane, machine);
                (machine.clone(), stored_leaves(&secret, data, &cas, fresh))
            })
            .collect();
        let requests = secrets.machines.iter();
        let requests = requests.map(|(machine, data)| (machine.clone(), stored_requests(data)));
        let service_account = secrets
            .service_account
            .as_ref()
            .map(|data| self::service_account(&secret_names::service_account(control_plane), data));
        let encryption = secrets.encryption.as_ref();
        let encryption =
            encryption.map(|data| encryption_keys(&secret_names::encryption(control_plane), data));
        let cluster_admin = secrets
            .kubeconfig
            .as_ref()
            .map(|data| kubeconfig_client(&secret_names::kubeconfig(control_plane), data))
            .map(|stored| stored.map(|stored| stored.with_signers(&cas, fresh)));
        Self {
            name: control_plane.to_owned(),
            etcd_ca_secret,
            cas,
            service_account,
            encryption,
            leaves,
            requests: requests.collect(),
            cluster_admin,
            rotated: rotated::read(secrets),
        }
    }

    /// The sound leaves of machines, which [`read_back`](Self::read_back) need not check again.
    pub fn checked_leaves(&self) -> Vec<FreshLeaf> {
        let leaves = self.leaves.values().flat_map(BTreeMap::values).flatten();
        let checked = leaves.filter_map(|leaf| {
            let ca = self.cas.get(leaf.signers.first()?)?.as_ref().ok()?;
            Some(FreshLeaf {
                pair: leaf.pair.clone(),
                ca_key: ca.certificate.public_key.clone(),
            })
        });
        checked.collect()
    }

    /// Secret of a CA.
    pub fn ca_secret(&self, ca: Ca) -> String {
        ca_secret(&self.name, self.etcd_ca_secret.as_deref(), ca)
    }

    /// The CAs that are stored and sound.
    pub fn signers(&self) -> Signers {
        let cas = self.cas.iter();
        cas.filter_map(|(ca, stored)| Some((*ca, stored.as_ref().ok()?.authority.clone())))
            .collect()
    }

    /// The CA, if its key is elsewhere.
    pub(super) fn external(&self, ca: Ca) -> Option<&StoredCa> {
        let stored = self.cas.get(&ca)?.as_ref().ok()?;
        stored.authority.key_pem.is_none().then_some(stored)
    }

    /// A sound leaf; those of the operator are under [`NodeName::operator`].
    pub fn leaf(&self, machine: &NodeName, leaf: Leaf) -> Option<&StoredPair> {
        self.leaves.get(machine)?.get(&leaf)?.as_ref().ok()
    }

    /// What all machines share; `None` while something is missing or defective. The plan checks
    /// whether a CA of etcd or of agents is missing.
    pub fn cluster(&self) -> Option<ClusterPki> {
        let ca = |id| Some(self.cas.get(&id)?.as_ref().ok()?.authority.clone());
        Some(ClusterPki {
            ca: ca(Ca::Cluster)?,
            etcd_ca: ca(Ca::Etcd),
            front_proxy_ca: ca(Ca::FrontProxy)?,
            agent_ca: ca(Ca::Agent),
            service_account: self.service_account.as_ref()?.as_ref().ok()?.clone(),
            encryption: self.encryption.as_ref().and_then(|keys| keys.clone().ok()),
        })
    }

    /// The leaves of `wanted` that a machine has; `None` while one is missing or defective. Leaves
    /// that are stored but not wanted (any more) are left out.
    pub fn machine<'a>(
        &self,
        machine: &NodeName,
        wanted: impl IntoIterator<Item = &'a Leaf>,
    ) -> Option<MachinePki> {
        let leaves = self.leaves.get(machine)?;
        wanted
            .into_iter()
            .map(|leaf| Some((*leaf, self.bridged(*leaf, leaves.get(leaf)?.as_ref().ok()?))))
            .collect()
    }

    /// When each stored certificate that is `wanted` expires, by `<Secret>/<key>`. Nobody renews
    /// others, such as those of an earlier profile.
    pub fn expiries(&self, wanted: &Inventory) -> BTreeMap<String, Timestamp> {
        let cas = wanted.cas.iter().copied().chain(wanted.borrowed);
        let cas = cas.filter_map(|ca| {
            let not_after = self.cas.get(&ca)?.as_ref().ok()?.certificate.not_after;
            Some((format!("{}/{CERTIFICATE}", self.ca_secret(ca)), not_after))
        });
        let machines = wanted.machines.iter();
        let machines = machines.flat_map(|(machine, leaves)| self.of_leaves(machine, leaves));
        let clients = wanted.external.iter().map(|external| &external.clients);
        let clients = clients.flat_map(|leaves| self.of_leaves(&NodeName::operator(), leaves));
        let admin = self.cluster_admin.iter().filter_map(|stored| {
            let not_after = stored.as_ref().ok()?.certificate.not_after;
            let secret = secret_names::kubeconfig(&self.name);
            Some((format!("{secret}/{VALUE}"), not_after))
        });
        cas.chain(machines).chain(clients).chain(admin).collect()
    }

    /// The same for the leaves of one holder.
    fn of_leaves(
        &self,
        holder: &NodeName,
        wanted: &BTreeMap<Leaf, CertSpec>,
    ) -> Vec<(String, Timestamp)> {
        let secret = secret_names::machine_certificates(&self.name, holder);
        let stored = wanted.keys().filter_map(|leaf| {
            let stored = self.leaf(holder, *leaf);
            let used = stored.filter(|stored| self.is_used(holder, stored));
            let key = secret_names::leaf_certificate(*leaf);
            Some((format!("{secret}/{key}"), used?.certificate.not_after))
        });
        stored.collect()
    }

    /// Whether `holder` uses a leaf. If the key of the CA is stored, the operator signs for itself,
    /// and ignores what somebody else has signed before.
    fn is_used(&self, holder: &NodeName, stored: &StoredPair) -> bool {
        let mut signers = stored.signers.iter();
        *holder != NodeName::operator() || signers.any(|ca| self.external(*ca).is_some())
    }
}

impl StoredPair {
    fn with_signers(
        self,
        cas: &BTreeMap<Ca, Result<StoredCa, PkiProblem>>,
        fresh: &[FreshLeaf],
    ) -> Self {
        let (certificate, key) = (&self.pair.certificate_pem, self.pair.key_pem.as_bytes());
        let fresh = fresh::find(fresh, certificate, key);
        let signed = |ca: &StoredCa| {
            let (own, ca) = (&self.certificate, &ca.certificate);
            fresh.is_some_and(|leaf| own.has_issuer(ca, &leaf.ca_key)) || own.is_signed_by(ca)
        };
        let signers = cas.iter().filter(|(_, ca)| ca.as_ref().is_ok_and(signed));
        Self {
            signers: signers.map(|(id, _)| *id).collect(),
            ..self
        }
    }
}

fn ca_secret(name: &str, etcd: Option<&str>, ca: Ca) -> String {
    match (ca, etcd) {
        (Ca::Etcd, Some(secret)) => secret.to_owned(),
        _ => secret_names::ca(name, ca),
    }
}

/// Reads a leaf from the Secret of a machine's certificates.
pub fn leaf(secret: &str, data: &SecretData, leaf: Leaf) -> Result<KeyPair, PkiProblem> {
    let certificate = secret_names::leaf_certificate(leaf);
    let stored = stored_pair(
        secret,
        data,
        &certificate,
        &secret_names::leaf_key(leaf),
        &[],
    );
    stored.map(|stored| stored.pair)
}

/// Reads service-account keys from their Secret: `tls.crt` is the public key.
pub fn service_account(secret: &str, data: &SecretData) -> Result<ServiceAccountKeys, PkiProblem> {
    let at = |key: &str, defect| problem(secret, key, defect);
    let (private, private_pem) = private_key(secret, data, PRIVATE_KEY)?;
    let public = text(secret, data, CERTIFICATE, Defect::NotAPublicKey)?;
    let der = SubjectPublicKeyInfoDer::from_pem_slice(public.as_bytes())
        .map_err(|_| at(CERTIFICATE, Defect::NotAPublicKey))?;
    if !is_public_half(&der, &private) {
        return Err(at(CERTIFICATE, Defect::OtherPair(PRIVATE_KEY.to_owned())));
    }
    Ok(ServiceAccountKeys {
        public_pem: public.to_owned(),
        private_pem,
    })
}

fn stored_leaves(
    secret: &str,
    data: &SecretData,
    cas: &BTreeMap<Ca, Result<StoredCa, PkiProblem>>,
    fresh: &[FreshLeaf],
) -> BTreeMap<Leaf, Result<StoredPair, PkiProblem>> {
    Leaf::ALL
        .into_iter()
        .filter_map(|leaf| {
            let certificate = secret_names::leaf_certificate(leaf);
            let key = secret_names::leaf_key(leaf);
            // A key without its certificate is ignored, so deleting the certificate is enough to get a new pair.
            data.contains_key(&certificate).then(|| {
                let stored = stored_pair(secret, data, &certificate, &key, fresh);
                (leaf, stored.map(|stored| stored.with_signers(cas, fresh)))
            })
        })
        .collect()
}

fn private_key(
    secret: &str,
    data: &SecretData,
    key: &str,
) -> Result<(PrivateKey, Zeroizing<String>), PkiProblem> {
    let pem = text(secret, data, key, KeyError::NotPem.into())?;
    let private = PrivateKey::from_pem(pem).map_err(|error| problem(secret, key, error.into()))?;
    Ok((private, Zeroizing::new(pem.to_owned())))
}

fn text<'a>(
    secret: &str,
    data: &'a SecretData,
    key: &str,
    malformed: Defect,
) -> Result<&'a str, PkiProblem> {
    let bytes = data
        .get(key)
        .ok_or_else(|| problem(secret, key, Defect::MissingKey))?;
    std::str::from_utf8(&bytes.0).map_err(|_| problem(secret, key, malformed))
}

fn problem(secret: &str, key: &str, defect: Defect) -> PkiProblem {
    PkiProblem {
        secret: secret.to_owned(),
        key: key.to_owned(),
        defect,
    }
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secrets(..)")
    }
}

impl fmt::Debug for StoredPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoredPair")
            .field("certificate", &self.certificate)
            .finish_non_exhaustive()
    }
}

// Paths that earlier releases had.
#[doc(hidden)]
pub use self::StoredPair as Stored;

#[cfg(test)]
mod tests;
