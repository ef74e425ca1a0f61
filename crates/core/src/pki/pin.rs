//! Pins of CA certificates, by which a machine recognizes the cluster that it joins.

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::domain::sha256_hex;

/// `sha256:` and the hash of the public key (SubjectPublicKeyInfo) of each certificate in a PEM bundle,
/// in its order (kubeadm `pubkeypin.Hash`). `None` without a certificate, or if one cannot be parsed.
pub fn certificate_pins(pem: &[u8]) -> Option<Vec<String>> {
    let pins: Option<Vec<String>> = CertificateDer::pem_slice_iter(pem)
        .map(|der| {
            let der = der.ok()?;
            let (_, certificate) = X509Certificate::from_der(&der).ok()?;
            let hash = sha256_hex(certificate.public_key().raw);
            Some(format!("sha256:{hash}"))
        })
        .collect();
    pins.filter(|pins| !pins.is_empty())
}

/// Whether two PEM bundles have a CA in common, even if that was extended in between.
#[doc(hidden)]
pub fn share_a_key(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|pem| certificate_pins(pem.as_bytes()).unwrap_or_default());
    one.iter().any(|pin| other.contains(pin))
}

/// `sha256:` and the hash of the first certificate in a PEM text, or of the first public key if there is no
/// certificate. For a certificate, `openssl x509 -fingerprint -sha256` prints the same hash with colons.
pub fn fingerprint(pem: &[u8]) -> Option<String> {
    let certificate = CertificateDer::from_pem_slice(pem);
    let der = certificate.map(|der| der.to_vec());
    let der = der.or_else(|_| SubjectPublicKeyInfoDer::from_pem_slice(pem).map(|der| der.to_vec()));
    Some(format!("sha256:{}", sha256_hex(der.ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crd::KeyAlgorithm;
    use crate::pki::{Ca, issue};

    #[test]
    fn every_certificate_of_a_bundle_is_pinned() {
        let ca = || {
            let (validity, now) = (
                std::time::Duration::from_secs(3600),
                jiff::Timestamp::UNIX_EPOCH,
            );
            let ca = issue::issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, validity, now);
            ca.unwrap().certificate_pem
        };
        let (first, second) = (ca(), ca());
        let pins = certificate_pins(format!("{first}{second}").as_bytes()).unwrap();
        assert_eq!(pins[0], certificate_pins(first.as_bytes()).unwrap()[0]);
        assert_eq!(pins[1], certificate_pins(second.as_bytes()).unwrap()[0]);
        assert_ne!(pins[0], pins[1]);
        assert_eq!(pins[0].len(), "sha256:".len() + 64);
        assert_eq!(certificate_pins(b""), None);
        assert_eq!(certificate_pins(b"no certificate"), None);
    }
}
