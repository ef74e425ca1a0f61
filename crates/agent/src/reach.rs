//! Tries an endpoint from this machine, before clients move there.

use std::sync::Arc;
use std::time::Duration;

use axum::BoxError;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::Settings;
use crate::machine::host::Reach;
use crate::pki::certificates_in_der;

/// For a connection, and again for its handshake. The operator does not wait long for a report.
const GLANCE: Duration = Duration::from_millis(900);

/// What is at `host:port`. It only makes a TLS handshake, and has no credentials to send.
pub(super) async fn reach(settings: &Settings, at: &str) -> Reach {
    let Ok(Ok(connection)) = timeout(GLANCE, TcpStream::connect(at)).await else {
        return Reach::Silent;
    };
    match timeout(GLANCE, shake_hands(settings, at, connection)).await {
        Ok(Ok(())) => Reach::Reached,
        _ => Reach::Foreign,
    }
}

async fn shake_hands(settings: &Settings, at: &str, connection: TcpStream) -> Result<(), BoxError> {
    let mut roots = RootCertStore::empty();
    let ca = std::fs::read_to_string(format!("{}/ca.crt", settings.certificates_dir))?;
    for certificate in certificates_in_der(&ca)? {
        roots.add(certificate.into())?;
    }
    let config = ClientConfig::builder()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let (host, _) = at.rsplit_once(':').ok_or("it has no port")?;
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
    TlsConnector::from(Arc::new(config))
        .connect(name, connection)
        .await?;
    Ok(())
}
