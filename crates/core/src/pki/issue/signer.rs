//! A CA that signs leaves. Go compares names byte by byte, so a leaf must repeat its CA's subject
//! exactly. rcgen cannot, because it keeps only one value per attribute. So rcgen writes a draft,
//! and this file replaces the issuer and signs.

use jiff::Timestamp;
use pkcs8::der::{AnyRef, Decode, Encode, Tag};
use rcgen::{
    CertificateParams, Issuer, KeyIdMethod, PublicKeyData, SignatureAlgorithm, SigningKey,
};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::extensions::ParsedExtension;

use super::IssueError;
use crate::pki::KeyPair;
use crate::pki::certificate::{timestamp, to_pem};
use crate::pki::key::PrivateKey;

/// Position of the issuer in a `TBSCertificate`: after version, serial number and algorithm (RFC 5280, 4.1).
const ISSUER: usize = 3;
/// Position of the subject: after the issuer and the validity.
pub(super) const SUBJECT: usize = 5;

/// A CA that is ready to sign.
pub(super) struct Signer {
    pub(super) key: PrivateKey,
    /// DER of its subject.
    subject: Vec<u8>,
    subject_key_id: Option<Vec<u8>>,
    pub(super) not_before: Timestamp,
    pub(super) not_after: Timestamp,
}

impl Signer {
    pub(super) fn load(pair: &KeyPair) -> Result<Self, IssueError> {
        let wrong = IssueError::SignerCertificate;
        let der = CertificateDer::from_pem_slice(pair.certificate_pem.as_bytes())
            .map_err(|_| wrong("it is not a PEM certificate"))?;
        let (_, certificate) = x509_parser::parse_x509_certificate(&der)
            .map_err(|_| wrong("it is not an X.509 certificate"))?;
        let validity = certificate.validity();
        let key_id = |extension: &ParsedExtension<'_>| match extension {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        };
        let mut extensions = certificate.extensions().iter();
        Ok(Self {
            key: PrivateKey::from_pem(&pair.key_pem)?,
            subject: certificate.subject().as_raw().to_vec(),
            subject_key_id: extensions.find_map(|extension| key_id(extension.parsed_extension())),
            not_before: timestamp(validity.not_before),
            not_after: timestamp(validity.not_after),
        })
    }

    /// The certificate that `params` describe for the key of `holder`, with this CA as its issuer.
    pub(super) fn draft(
        &self,
        mut params: CertificateParams,
        holder: &impl PublicKeyData,
    ) -> Result<Draft, IssueError> {
        // As Go does: without a subject key identifier in the CA, there is nothing to refer to.
        params.use_authority_key_identifier_extension = self.subject_key_id.is_some();
        let mut nobody = CertificateParams::default();
        let key_id = self.subject_key_id.clone().unwrap_or_default();
        nobody.key_identifier_method = KeyIdMethod::PreSpecified(key_id);
        let issuer = Issuer::from_params(&nobody, Unsigned(&self.key));
        let mut draft = Draft::of(&params.signed_by(holder, &issuer)?)?;
        let mut fields = Vec::<AnyRef<'_>>::from_der(&draft.body)?;
        *fields.get_mut(ISSUER).ok_or_else(malformed)? = AnyRef::from_der(&self.subject)?;
        draft.body = fields.to_der()?;
        Ok(draft)
    }
}

/// A certificate that is not signed yet.
pub(super) struct Draft {
    /// DER of its `TBSCertificate`.
    pub(super) body: Vec<u8>,
    /// DER of its `signatureAlgorithm`.
    algorithm: Vec<u8>,
}

impl Draft {
    /// The certificate that `params` describe for `key`, with itself as its issuer.
    pub(super) fn own(params: &CertificateParams, key: &PrivateKey) -> Result<Self, IssueError> {
        Self::of(&params.self_signed(&Unsigned(key))?)
    }

    fn of(certificate: &rcgen::Certificate) -> Result<Self, IssueError> {
        let parts = Vec::<AnyRef<'_>>::from_der(certificate.der())?;
        let [body, algorithm, _] = parts[..] else {
            return Err(malformed());
        };
        Ok(Self {
            body: body.to_der()?,
            algorithm: algorithm.to_der()?,
        })
    }

    /// Replaces the subject. Kubernetes takes each organization for a group, and rcgen keeps only one.
    pub(super) fn for_user(mut self, user: &str, groups: &[String]) -> Result<Self, IssueError> {
        const ORGANIZATION: [u8; 3] = [0x55, 4, 10];
        const COMMON_NAME: [u8; 3] = [0x55, 4, 3];
        let groups = groups.iter().map(|group| (ORGANIZATION, group.as_str()));
        let mut names = Vec::new();
        for (kind, value) in groups.chain([(COMMON_NAME, user)]) {
            let kind = AnyRef::new(Tag::ObjectIdentifier, &kind)?;
            let attribute = [kind, AnyRef::new(Tag::Utf8String, value.as_bytes())?].to_der()?;
            names.extend(AnyRef::new(Tag::Set, &attribute)?.to_der()?);
        }
        let mut fields = Vec::<AnyRef<'_>>::from_der(&self.body)?;
        *fields.get_mut(SUBJECT).ok_or_else(malformed)? = AnyRef::new(Tag::Sequence, &names)?;
        self.body = fields.to_der()?;
        Ok(self)
    }

    /// Signs with the key of its issuer, and returns the certificate in PEM.
    pub(super) fn sign(&self, key: &PrivateKey) -> Result<String, IssueError> {
        // A bit string begins with the number of bits that its last byte leaves unused.
        let signature = [&[0][..], &key.sign(&self.body)?].concat();
        let parts = [
            AnyRef::from_der(&self.body)?,
            AnyRef::from_der(&self.algorithm)?,
            AnyRef::new(Tag::BitString, &signature)?,
        ];
        Ok(to_pem(&parts.to_der()?)?)
    }
}

fn malformed() -> IssueError {
    IssueError::Certificate(rcgen::Error::CouldNotParseCertificate)
}

/// A key that leaves signatures empty, because rcgen writes no certificate without signing it.
struct Unsigned<'a>(&'a PrivateKey);

impl PublicKeyData for Unsigned<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl SigningKey for Unsigned<'_> {
    fn sign(&self, _message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}
