//! Generates all keys. Besides this file, only `key` is not pure, because signatures need randomness.
//!
//! All functions block: an RSA-4096 key takes seconds. The operator runs them under
//! `controllers::load` if users decide how many keys there are. Certificates have kubeadm's fields
//! (`util/pkiutil/pki_helpers.go`, `NewSelfSignedCACert` and `NewSignedCert`).

use std::collections::BTreeMap;
use std::time::Duration;

use aws_lc_rs::rand::fill;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1_SIGNING, ECDSA_P384_SHA384_ASN1_SIGNING, EcdsaKeyPair, RsaKeyPair,
};
use jiff::{SignedDuration, Timestamp};
use rand::RngExt;
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, SanType, SerialNumber,
};
use time::OffsetDateTime;
use zeroize::Zeroizing;

use super::inventory::{InventoryError, cluster_admin};
use super::key::{CryptoError, KeyError, PrivateKey};
use super::plan::plan;
pub use super::policy::BACKDATE;
use super::secret_names::ENCRYPTION_KEY;
use super::state::{PkiState, Secrets};
use super::{
    Ca, CertSpec, ClusterPki, EncryptionKeys, KeyPair, MachinePki, ServiceAccountKeys,
    SigningRequest, Usage,
};
use crate::crd::KeyAlgorithm;
use crate::domain::{ControlPlane, NodeName};

/// Why nothing could be issued.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// `notAfter` would be later than the year 9999, which X.509 cannot express.
    #[error("a validity of {0:?} ends after the last date that a certificate can hold; shorten it")]
    Validity(Duration),
    /// A DNS name is not ASCII, as X.509 requires.
    #[error("{0:?} cannot stand in a certificate; use ASCII letters, digits, '-' and '.'")]
    Name(String),
    /// The CA's certificate is malformed.
    #[error("the signing CA's certificate cannot be used: {0}")]
    SignerCertificate(&'static str),
    /// The CA's private key is malformed or of a kind that is not supported.
    #[error("the signing CA's key {0}")]
    SignerKey(#[from] KeyError),
    /// The names of a certificate cannot be determined.
    #[error(transparent)]
    Inventory(#[from] InventoryError),
    /// The cryptographic library failed to generate or encode a key.
    #[error(transparent)]
    Crypto(#[from] CryptoError),
    /// A plan asks for a leaf whose CA is neither stored nor issued before it: a bug.
    #[error("the CA that has to sign a certificate is neither stored nor part of the plan")]
    NoSigner,
    /// rcgen failed to encode or sign the certificate.
    #[error("the certificate could not be made")]
    Certificate(#[from] rcgen::Error),
    /// The issuer could not be put into the certificate.
    #[error("the certificate could not be encoded")]
    Encoding(#[from] pkcs8::der::Error),
}

mod carry_out;
mod certify;
mod extend;
mod pair;
mod signer;

pub use carry_out::{Issued, KeySettings, carry_out};
pub use certify::certify;
#[doc(hidden)]
pub use extend::extend;
use pair::pair;
use signer::{Draft, Signer};

/// A new, self-signed CA.
pub fn issue_ca(
    ca: Ca,
    algorithm: KeyAlgorithm,
    validity: Duration,
    now: Timestamp,
) -> Result<KeyPair, IssueError> {
    let key = generate(algorithm)?;
    let params = ca_params(ca, validity, now)?;
    pair(params, &key, &key, |params| Draft::own(&params, &key))
}

/// A second certificate for the `new` cluster CA, signed by the `old` one. Clients that only know that accept what follows from it.
pub(super) fn bridge(
    old: &KeyPair,
    new: &KeyPair,
    validity: Duration,
    now: Timestamp,
) -> Result<String, IssueError> {
    let (old, key) = (Signer::load(old)?, PrivateKey::from_pem(&new.key_pem)?);
    old.draft(ca_params(Ca::Cluster, validity, now)?, &key)?
        .sign(&old.key)
}

fn ca_params(ca: Ca, validity: Duration, now: Timestamp) -> Result<CertificateParams, IssueError> {
    let name = ca.common_name();
    let mut params = common_params(backdated(now), now, validity)?;
    params.distinguished_name = distinguished_name(name, None)?;
    params.subject_alt_names = vec![dns_name(name)?];
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages.push(KeyUsagePurpose::KeyCertSign);
    Ok(params)
}

/// A new pair of keys for service-account tokens.
pub fn issue_service_account(algorithm: KeyAlgorithm) -> Result<ServiceAccountKeys, IssueError> {
    let key = generate(algorithm)?;
    Ok(ServiceAccountKeys {
        public_pem: key.public_pem()?,
        private_pem: key.to_pem()?,
    })
}

/// A new key for encryption in etcd.
#[expect(clippy::disallowed_methods, reason = "keys are random")]
pub fn issue_encryption_key() -> Result<EncryptionKeys, IssueError> {
    let mut key = Zeroizing::new([0; 32]);
    fill(&mut *key).map_err(|_| CryptoError)?;
    Ok(EncryptionKeys([(ENCRYPTION_KEY.to_owned(), key)].into()))
}

/// A new leaf certificate with a new key, signed by `signer`, which must be the pair of
/// [`CertSpec::signer`].
pub fn issue_leaf(
    spec: &CertSpec,
    signer: &KeyPair,
    algorithm: KeyAlgorithm,
    validity: Duration,
    now: Timestamp,
) -> Result<KeyPair, IssueError> {
    let signer = Signer::load(signer)?;
    leaf_signed_by(&signer, spec, algorithm, validity, now)
}

/// A client certificate for a person, who may be in any number of groups.
#[doc(hidden)]
pub fn issue_user(
    (user, groups): (&str, &[String]),
    signer: &KeyPair,
    algorithm: KeyAlgorithm,
    validity: Duration,
    now: Timestamp,
) -> Result<KeyPair, IssueError> {
    let (signer, key) = (Signer::load(signer)?, generate(algorithm)?);
    let params = leaf_params(&signer, &cluster_admin(), validity, now)?;
    pair(params, &key, &signer.key, |params| {
        signer.draft(params, &key)?.for_user(user, groups)
    })
}

/// A new key, and a signing request for somebody else. It asks for every extension that [`issue_leaf`] writes.
pub fn request_leaf(
    spec: &CertSpec,
    algorithm: KeyAlgorithm,
) -> Result<SigningRequest, IssueError> {
    let key = generate(algorithm)?;
    let mut params = CertificateParams::default();
    params.key_usages = leaf_usages();
    describe(&mut params, spec)?;
    Ok(SigningRequest {
        request_pem: params.serialize_request(&key)?.pem()?,
        key_pem: key.to_pem()?,
    })
}

/// Issues all certificates and keys of a control plane.
pub fn issue_control_plane(
    control_plane: &ControlPlane,
    now: Timestamp,
) -> Result<(ClusterPki, BTreeMap<NodeName, MachinePki>), IssueError> {
    let nothing = PkiState::read(&control_plane.name, &Secrets::default());
    let steps = plan(control_plane, &nothing, false, now)?.steps;
    let mut issued = carry_out(&steps, &nothing.signers(), control_plane.into(), now)?;
    let mut ca = |ca| issued.cas.remove(&ca).ok_or(IssueError::NoSigner);
    let cluster = ClusterPki {
        ca: ca(Ca::Cluster)?.into(),
        front_proxy_ca: ca(Ca::FrontProxy)?.into(),
        etcd_ca: ca(Ca::Etcd).ok().map(Into::into),
        agent_ca: ca(Ca::Agent).ok().map(Into::into),
        service_account: issued.service_account.ok_or(IssueError::NoSigner)?,
        encryption: issued.encryption,
    };
    Ok((cluster, issued.machines))
}

fn leaf_signed_by(
    signer: &Signer,
    spec: &CertSpec,
    algorithm: KeyAlgorithm,
    validity: Duration,
    now: Timestamp,
) -> Result<KeyPair, IssueError> {
    let key = generate(algorithm)?;
    let params = leaf_params(signer, spec, validity, now)?;
    pair(params, &key, &signer.key, |params| {
        signer.draft(params, &key)
    })
}

/// Parameters of a leaf, which is not valid before its CA.
fn leaf_params(
    signer: &Signer,
    spec: &CertSpec,
    validity: Duration,
    now: Timestamp,
) -> Result<CertificateParams, IssueError> {
    let not_before = backdated(now).max(signer.not_before);
    let mut params = common_params(not_before, now, validity)?;
    describe(&mut params, spec)?;
    Ok(params)
}

/// Sets what `spec` determines.
fn describe(params: &mut CertificateParams, spec: &CertSpec) -> Result<(), IssueError> {
    let subject = &spec.subject;
    params.distinguished_name =
        distinguished_name(&subject.common_name, subject.organization.as_deref())?;
    for name in &spec.dns_names {
        params.subject_alt_names.push(dns_name(name)?);
    }
    let ips = spec.ip_addresses.iter().copied();
    params.subject_alt_names.extend(ips.map(SanType::IpAddress));
    params.is_ca = IsCa::NoCa;
    params.custom_extensions = vec![not_a_ca()];
    params.extended_key_usages = spec.usages.iter().map(|usage| purpose(*usage)).collect();
    Ok(())
}

/// Basic constraints `CA:FALSE`, critical. rcgen's own `ExplicitNoCa` would add a subject key
/// identifier, which kubeadm's leaves do not have.
fn not_a_ca() -> CustomExtension {
    const EMPTY_SEQUENCE: [u8; 2] = [0x30, 0x00];
    let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, 19], EMPTY_SEQUENCE.to_vec());
    extension.set_criticality(true);
    extension
}

fn purpose(usage: Usage) -> ExtendedKeyUsagePurpose {
    match usage {
        Usage::ServerAuth => ExtendedKeyUsagePurpose::ServerAuth,
        Usage::ClientAuth => ExtendedKeyUsagePurpose::ClientAuth,
    }
}

/// Parameters that CAs and leaves share. They replace rcgen's defaults, which are valid from 1975
/// to 4096 and have a serial number derived from the key.
fn common_params(
    not_before: Timestamp,
    now: Timestamp,
    validity: Duration,
) -> Result<CertificateParams, IssueError> {
    let not_after = SignedDuration::try_from(validity)
        .ok()
        .and_then(|validity| now.checked_add(validity).ok())
        .and_then(date)
        .ok_or(IssueError::Validity(validity))?;
    let mut params = CertificateParams::default();
    params.serial_number = Some(serial_number());
    params.not_before = date(not_before).ok_or(IssueError::Validity(validity))?;
    params.not_after = not_after;
    params.key_usages = leaf_usages();
    Ok(params)
}

fn leaf_usages() -> Vec<KeyUsagePurpose> {
    vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyEncipherment,
    ]
}

fn backdated(now: Timestamp) -> Timestamp {
    now.checked_sub(BACKDATE).unwrap_or(Timestamp::MIN)
}

/// A date in whole seconds, the precision of X.509.
fn date(at: Timestamp) -> Option<OffsetDateTime> {
    OffsetDateTime::from_unix_timestamp(at.as_second()).ok()
}

/// Random, from 1 to 2^63 - 2 (kubeadm's range).
#[expect(clippy::disallowed_methods, reason = "serial numbers are random")]
fn serial_number() -> SerialNumber {
    let number: u64 = rand::rng().random_range(1..=(1 << 63) - 2);
    SerialNumber::from(number)
}

fn distinguished_name(
    common_name: &str,
    organization: Option<&str>,
) -> Result<DistinguishedName, IssueError> {
    let mut name = DistinguishedName::new();
    // Go's order: the organization comes first.
    if let Some(organization) = organization {
        name.push(DnType::OrganizationName, text(organization));
    }
    name.push(DnType::CommonName, text(common_name));
    Ok(name)
}

/// A PrintableString if possible, else a UTF8String, as Go chooses.
fn text(value: &str) -> DnValue {
    match value.try_into() {
        Ok(printable) => DnValue::PrintableString(printable),
        Err(_) => DnValue::Utf8String(value.to_owned()),
    }
}

fn dns_name(name: &str) -> Result<SanType, IssueError> {
    name.try_into()
        .map(SanType::DnsName)
        .map_err(|_| IssueError::Name(name.to_owned()))
}

fn generate(algorithm: KeyAlgorithm) -> Result<PrivateKey, CryptoError> {
    let rsa = |size| RsaKeyPair::generate(size).map(PrivateKey::Rsa);
    let key = match algorithm {
        KeyAlgorithm::EcdsaP256 => {
            EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING).map(PrivateKey::P256)
        }
        KeyAlgorithm::EcdsaP384 => {
            EcdsaKeyPair::generate(&ECDSA_P384_SHA384_ASN1_SIGNING).map(PrivateKey::P384)
        }
        KeyAlgorithm::Rsa2048 => rsa(KeySize::Rsa2048),
        KeyAlgorithm::Rsa3072 => rsa(KeySize::Rsa3072),
        KeyAlgorithm::Rsa4096 => rsa(KeySize::Rsa4096),
    };
    key.map_err(|_| CryptoError)
}

#[cfg(test)]
mod tests;
