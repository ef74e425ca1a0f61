//! Reads the certificate that a port serves.

use std::io;
use std::sync::Arc;

use jiff::Timestamp;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use seedbed_core::domain::HostPort;
use seedbed_core::pki::{certificates_in_der, shown_until};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tower::BoxError;

use super::unverified;

/// Reads the certificate of a server. Needs no client certificate: in TLS 1.3, the server sends its
/// own before it checks the client's.
pub async fn handshake(
    at: &HostPort,
    name: &str,
    ca_pem: Option<&str>,
) -> Result<Timestamp, BoxError> {
    let config = match ca_pem {
        Some(ca_pem) => trusting(ca_pem)?,
        None => unverified::config(),
    };
    let name = ServerName::try_from(name.to_owned())?;
    let connection = TcpStream::connect(at.to_string()).await?;
    let connector = TlsConnector::from(Arc::new(config));
    match connector.connect(name, connection).await {
        Ok(stream) => {
            let shown = stream.get_ref().1.peer_certificates();
            let shown = shown.and_then(<[_]>::first).ok_or("it has none")?;
            Ok(shown_until(shown).ok_or("it cannot be read")?)
        }
        Err(error) => Ok(expired_at(&error).ok_or(error)?),
    }
}

/// The certificate at a port, whoever has signed it.
pub async fn certificate(at: &HostPort) -> Option<Vec<u8>> {
    let name = ServerName::try_from(at.host.clone()).ok()?;
    let connection = TcpStream::connect(at.to_string()).await.ok()?;
    let connector = TlsConnector::from(Arc::new(unverified::config()));
    let stream = connector.connect(name, connection).await.ok()?;
    Some(stream.get_ref().1.peer_certificates()?.first()?.to_vec())
}

/// Trusts only servers with a certificate of this CA.
fn trusting(ca_pem: &str) -> Result<ClientConfig, BoxError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates_in_der(ca_pem)? {
        roots.add(certificate.into())?;
    }
    let config = ClientConfig::builder().with_root_certificates(roots);
    Ok(config.with_no_client_auth())
}

/// When a certificate expired, if that is why the handshake failed.
fn expired_at(error: &io::Error) -> Option<Timestamp> {
    let error: &rustls::Error = error.get_ref()?.downcast_ref()?;
    let rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) =
        error
    else {
        return None;
    };
    let seconds = i64::try_from(not_after.as_secs()).ok()?;
    Timestamp::from_second(seconds).ok()
}
