//! Parsed certificates, as owned values.

use std::net::IpAddr;

use aws_lc_rs::signature::{
    ECDSA_P256_SHA512_ASN1, ECDSA_P384_SHA512_ASN1, ECDSA_P521_SHA256_ASN1, ECDSA_P521_SHA384_ASN1,
    ECDSA_P521_SHA512_ASN1, UnparsedPublicKey,
};
use jiff::{SignedDuration, Timestamp};
use pkcs8::LineEnding;
use pkcs8::der::{self, pem};
use rcgen::PublicKeyData;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{Error as PemError, PemObject};
use x509_parser::extensions::ExtendedKeyUsage;
use x509_parser::oid_registry::{
    OID_SIG_ECDSA_WITH_SHA256, OID_SIG_ECDSA_WITH_SHA384, OID_SIG_ECDSA_WITH_SHA512,
};
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};
use x509_parser::time::ASN1Time;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::key::PrivateKey;
use super::{CertSpec, Usage};
use crate::bounds::Bound;

/// How far certificates are backdated, so that clocks which are slightly behind accept them (kubeadm's `CertificateBackdate`).
pub const BACKDATE: SignedDuration = SignedDuration::from_mins(5);

/// A parsed certificate. Alternative names other than DNS names and IP addresses are left out: Seedbed issues none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// `CN` of the subject; empty without one.
    pub common_name: String,
    /// Every `O` of the subject: the groups of a Kubernetes user.
    pub organizations: Vec<String>,
    /// DNS names among the subject alternative names, in the certificate's order.
    pub dns_names: Vec<String>,
    /// IP addresses among the subject alternative names, in the certificate's order.
    pub ip_addresses: Vec<IpAddr>,
    /// `serverAuth` and `clientAuth`; others are left out.
    pub usages: Vec<Usage>,
    /// Start of its validity.
    pub not_before: Timestamp,
    /// End of its validity.
    pub not_after: Timestamp,
    /// `CA:TRUE`, and allowed to sign certificates.
    pub signs_certificates: bool,
    /// Distinguished names in DER.
    subject: Vec<u8>,
    issuer: Vec<u8>,
    /// The public key, as encoded in the certificate.
    pub(super) public_key: Vec<u8>,
    der: CertificateDer<'static>,
}

impl Certificate {
    /// Parses all certificates of a PEM bundle; `None` if one is malformed, or if more text follows in
    /// an END line. Go skips such a block, which comes from joining files without a final line break.
    pub(super) fn bundle(pem: &[u8]) -> Option<Vec<Self>> {
        let mut ends = pem
            .split(|byte| *byte == b'\n')
            .filter_map(|line| line.strip_prefix(b"-----END CERTIFICATE-----"));
        if ends.any(|more| !more.trim_ascii().is_empty()) {
            return None;
        }
        CertificateDer::pem_slice_iter(pem)
            .map(|der| Self::from_der(der.ok()?))
            .collect()
    }

    fn from_der(der: CertificateDer<'static>) -> Option<Self> {
        let (rest, parsed) = X509Certificate::from_der(&der).ok()?;
        if !rest.is_empty() {
            return None;
        }
        let names = parsed.subject_alternative_name().ok()?;
        let names = names.map_or(&[][..], |names| &names.value.general_names);
        let (dns_names, ip_addresses) = dns_and_ip(names)?;
        let usage = parsed.extended_key_usage().ok()?;
        let usages = usage.map(|usage| usages(usage.value)).unwrap_or_default();
        let may_sign = parsed
            .key_usage()
            .ok()?
            .is_none_or(|usage| usage.value.key_cert_sign());
        Some(Self {
            common_name: texts(parsed.subject().iter_common_name())
                .into_iter()
                .next()
                .unwrap_or_default(),
            organizations: texts(parsed.subject().iter_organization()),
            dns_names,
            ip_addresses,
            usages,
            not_before: timestamp(parsed.validity().not_before),
            not_after: timestamp(parsed.validity().not_after),
            signs_certificates: parsed.is_ca() && may_sign,
            subject: parsed.subject().as_raw().to_vec(),
            issuer: parsed.issuer().as_raw().to_vec(),
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
            der,
        })
    }

    /// Whether `key` is the private key of this certificate.
    pub(super) fn belongs_to(&self, key: &PrivateKey) -> bool {
        self.public_key == key.der_bytes()
    }

    /// Whether `ca` signed this certificate.
    pub(super) fn is_signed_by(&self, ca: &Self) -> bool {
        // This runs for every leaf with every CA. Comparing the names first mostly avoids parsing both again.
        if self.issuer != ca.subject {
            return false;
        }
        let signed = self
            .parsed(|certificate| ca.parsed(|ca| has_signature_of(certificate, ca.public_key())));
        signed.flatten().unwrap_or_default()
    }

    /// Whether `ca` signed this certificate, if it is known that the private half of `public_key` did.
    pub(super) fn has_issuer(&self, ca: &Self, public_key: &[u8]) -> bool {
        self.issuer == ca.subject && ca.public_key == public_key
    }

    /// Whether the certificate matches `spec`, apart from signer and validity.
    pub(super) fn says(&self, spec: &CertSpec) -> bool {
        self.common_name == spec.subject.common_name
            && self.organizations.as_slice() == spec.subject.organization.as_slice()
            && self.dns_names == spec.dns_names
            && self.ip_addresses == spec.ip_addresses
            && self.usages == spec.usages
    }

    /// The first thing in `spec` that the certificate lacks, for people. Additional names and usages do
    /// no harm, and many CAs add some. Organizations have to match, because they are Kubernetes groups.
    pub(super) fn lacks(&self, spec: &CertSpec) -> Option<String> {
        let subject = &spec.subject;
        let organizations = subject.organization.as_slice();
        if self.common_name != subject.common_name || self.organizations != organizations {
            let groups = organizations.iter().map(|group| format!("O={group}, "));
            let groups: String = groups.collect();
            return Some(format!("the subject {groups}CN={}", subject.common_name));
        }
        let mut names = spec.dns_names.iter();
        let name = names.find(|name| !self.dns_names.contains(name)).cloned();
        let mut addresses = spec.ip_addresses.iter();
        let address = addresses.find(|address| !self.ip_addresses.contains(address));
        if let Some(name) = name.or_else(|| address.map(ToString::to_string)) {
            return Some(format!("the alternative name {name}"));
        }
        let mut usages = spec.usages.iter();
        if let Some(usage) = usages.find(|usage| !self.usages.contains(usage)) {
            return Some(format!("the extended key usage {}", usage.as_str()));
        }
        let lacking = self.parsed(|found| {
            let usage = found.key_usage().ok().flatten();
            if found.is_ca() {
                Some("the basic constraints CA:FALSE")
            } else if usage.is_some_and(|usage| !usage.value.digital_signature()) {
                Some("the key usage digitalSignature")
            } else {
                None
            }
        });
        lacking.flatten().map(str::to_owned)
    }

    /// What `read` finds in the certificate. Never `None`, because the certificate was parsed before.
    pub(super) fn parsed<T>(&self, read: impl FnOnce(&X509Certificate<'_>) -> T) -> Option<T> {
        let (_, certificate) = X509Certificate::from_der(&self.der).ok()?;
        Some(read(&certificate))
    }
}

fn has_signature_of(certificate: &X509Certificate<'_>, key: &SubjectPublicKeyInfo<'_>) -> bool {
    if certificate.verify_signature(Some(key)).is_ok() {
        return true;
    }
    // x509-parser does not support every hash with every curve, but signers may choose any: openssl
    // uses SHA-256 with P-521, too.
    let others = [
        (OID_SIG_ECDSA_WITH_SHA256, &ECDSA_P521_SHA256_ASN1),
        (OID_SIG_ECDSA_WITH_SHA384, &ECDSA_P521_SHA384_ASN1),
        (OID_SIG_ECDSA_WITH_SHA512, &ECDSA_P521_SHA512_ASN1),
        (OID_SIG_ECDSA_WITH_SHA512, &ECDSA_P384_SHA512_ASN1),
        (OID_SIG_ECDSA_WITH_SHA512, &ECDSA_P256_SHA512_ASN1),
    ];
    let signed_with = &certificate.signature_algorithm.algorithm;
    let body = certificate.tbs_certificate.as_ref();
    let mut others = others.iter().filter(|(id, _)| id == signed_with);
    others.any(|(_, algorithm)| {
        let key = UnparsedPublicKey::new(*algorithm, &key.subject_public_key.data);
        key.verify(body, &certificate.signature_value.data).is_ok()
    })
}

/// A certificate in PEM, as kubeadm writes it.
pub(super) fn to_pem(certificate: &[u8]) -> Result<String, der::Error> {
    Ok(pem::encode_string(
        "CERTIFICATE",
        LineEnding::LF,
        certificate,
    )?)
}

/// The certificates in a PEM text, in DER. Other blocks are ignored, as Kubernetes does.
pub fn certificates_in_der(pem: &str) -> Result<Vec<Vec<u8>>, PemError> {
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .map(|certificate| certificate.map(|der| der.to_vec()))
        .collect()
}

/// Whether the first certificate of a PEM text is valid at this time. An unreadable one is not.
pub fn is_valid_at(pem: &str, now: Timestamp) -> bool {
    valid_since(pem.as_bytes(), now).is_some()
}

/// Start of validity of the first certificate in a PEM text; `None` if it is not valid at this time.
pub fn valid_since(pem: &[u8], now: Timestamp) -> Option<Timestamp> {
    let found = first(pem)?;
    (found.not_before <= now && now < found.not_after).then_some(found.not_before)
}

/// When the first certificate of a PEM text expires; `None` if it cannot be read.
pub fn valid_until(pem: &[u8]) -> Option<Timestamp> {
    Some(first(pem)?.not_after)
}

/// When a certificate that an untrusted server has presented expires, in DER; `None` if it is unreadable or too large.
pub fn shown_until(der: &[u8]) -> Option<Timestamp> {
    if der.len() > Bound::ShownCertificateBytes.limit() {
        return None;
    }
    let (_, shown) = X509Certificate::from_der(der).ok()?;
    Some(timestamp(shown.validity().not_after))
}

/// Whether the first certificate in `ca_pem` has signed the one that a server has shown, even if either has expired.
#[doc(hidden)]
pub fn is_issued_by(der: &[u8], ca_pem: &[u8]) -> bool {
    let is_read = der.len() <= Bound::ShownCertificateBytes.limit();
    let shown = is_read.then(|| Certificate::from_der(der.to_vec().into()));
    let cas = Certificate::bundle(ca_pem).unwrap_or_default();
    let pair = shown.flatten().zip(cas.first());
    pair.is_some_and(|(shown, ca)| shown.is_signed_by(ca))
}

/// The common name of the first certificate in a PEM text.
#[doc(hidden)]
pub fn common_name(pem: &[u8]) -> Option<String> {
    let first = Certificate::bundle(pem)?.into_iter().next();
    first.map(|certificate| certificate.common_name)
}

/// The time of a certificate, or the latest that jiff knows: certificates without an expiry end in the last second of the year
/// 9999 (RFC 5280, 4.1.2.5), which is a day later.
pub(super) fn timestamp(time: ASN1Time) -> Timestamp {
    let second = time.timestamp().min(Timestamp::MAX.as_second());
    Timestamp::from_second(second).unwrap_or(Timestamp::MAX)
}

fn first(pem: &[u8]) -> Option<Certificate> {
    Certificate::from_der(CertificateDer::from_pem_slice(pem).ok()?)
}

/// The first certificate of a PEM bundle; `None` if it is the only one.
pub fn first_of_bundle(pem: &str) -> Option<String> {
    let mut certificates = CertificateDer::pem_slice_iter(pem.as_bytes());
    let first = certificates.next()?.ok()?;
    certificates.next()?.ok()?;
    to_pem(&first).ok()
}

/// Whether a `PUBLIC KEY` in DER is the public half of `key`.
pub(super) fn is_public_half(spki_der: &[u8], key: &PrivateKey) -> bool {
    SubjectPublicKeyInfo::from_der(spki_der)
        .is_ok_and(|(_, info)| info.subject_public_key.data.as_ref() == key.der_bytes())
}

/// The DNS names and IP addresses among alternative names, in their order; `None` if an address is malformed.
pub(super) fn dns_and_ip(names: &[GeneralName<'_>]) -> Option<(Vec<String>, Vec<IpAddr>)> {
    let (mut dns_names, mut ip_addresses) = (Vec::new(), Vec::new());
    for name in names {
        match name {
            GeneralName::DNSName(name) => dns_names.push((*name).to_owned()),
            GeneralName::IPAddress(bytes) => ip_addresses.push(ip_address(bytes)?),
            _ => {}
        }
    }
    Some((dns_names, ip_addresses))
}

/// `serverAuth` and `clientAuth` among extended key usages.
pub(super) fn usages(usage: &ExtendedKeyUsage<'_>) -> Vec<Usage> {
    let pairs = [
        (usage.server_auth, Usage::ServerAuth),
        (usage.client_auth, Usage::ClientAuth),
    ];
    let pairs = pairs.into_iter().filter(|(on, _)| *on);
    pairs.map(|(_, usage)| usage).collect()
}

pub(super) fn texts<'a>(
    attributes: impl Iterator<Item = &'a x509_parser::x509::AttributeTypeAndValue<'a>>,
) -> Vec<String> {
    attributes
        .filter_map(|attribute| attribute.as_str().ok().map(str::to_owned))
        .collect()
}

/// The address in an `iPAddress` of a certificate or request: 4 bytes or 16 (RFC 5280, 4.2.1.6).
pub fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// CAs of companies often have none.
    #[test]
    fn a_certificate_without_an_expiry_can_be_read() {
        let never = ASN1Time::from_timestamp(253_402_300_799).unwrap();
        assert!(never.to_string().contains("9999"));
        assert_eq!(timestamp(never).to_string(), "9999-12-30T22:00:00Z");
    }
}
