//! The operator's client credentials for an etcd cluster.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use seedbed_core::pki::certificates_in_der;
use tower::BoxError;
use zeroize::Zeroizing;

/// Deadline of a TCP connection attempt.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// rustls keeps eight TLS sessions for each server, and reserves the memory at once.
const SESSIONS: usize = 8 * 8;

/// Authenticates the operator to the members of one cluster.
#[derive(Clone)]
pub struct EtcdCredentials {
    /// CA that signed the members' server certificates, PEM.
    pub ca_pem: String,
    /// Client certificate, PEM.
    pub certificate_pem: String,
    /// Its key, PEM.
    pub key_pem: Zeroizing<String>,
    /// Namespace of the EtcdCluster in the seed.
    pub namespace: String,
}

impl EtcdCredentials {
    /// TLS settings for all connections to the members. A later connection resumes a session, which saves both sides their
    /// signatures and checks of certificates.
    pub(super) fn tls(&self) -> Result<Arc<ClientConfig>, BoxError> {
        let certificates =
            |pem| certificates_in_der(pem).map(|all| all.into_iter().map(Into::into));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&self.ca_pem)?);
        let chain = certificates(&self.certificate_pem)?.collect();
        // The parser's error would quote a line of the key.
        let key = PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes())
            .map_err(|_| "the client key is not a PEM key")?;
        let mut tls = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        tls.resumption = Resumption::in_memory_sessions(SESSIONS);
        Ok(Arc::new(tls))
    }
}
