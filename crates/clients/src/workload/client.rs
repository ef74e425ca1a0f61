//! Connects to the API server of one machine.

use std::error::Error;
use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::api::{PatchParams, PostParams};
use kube::client::ClientBuilder;
use kube::config::AuthInfo;
use kube::{Client, Config};
use rustls::CertificateError;
use secrecy::SecretString;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{HostPort, KubeVersion, untrusted};
use seedbed_core::pki::{KeyPair, certificates_in_der};
pub use seedbed_core::workload::Readiness;
use tokio::net::TcpStream;

use super::FIELD_MANAGER;
use crate::kube_ext::bounded::AnswerLimitLayer;
use crate::kube_ext::call::{CallError, reason, within};
use crate::kube_ext::client::FenceLayer;
use crate::runtime::lease::Fence;

/// How long a machine may take to accept a connection.
#[doc(hidden)]
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long it may take to open a connection with its TLS handshake, which needs seconds on a busy machine. By default
/// no other replica leads for 5 s after a write was let through.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a request may take, connection included.
pub const CALL_DEADLINE: Duration = Bound::AnswerMilliseconds.time();
/// How long a health check may take.
const READYZ_DEADLINE: Duration = Bound::ReadinessMilliseconds.time();

/// Parameters of a merge patch by the operator's field manager.
pub(super) fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// The same for creating and replacing an object.
pub(super) fn post_params() -> PostParams {
    PostParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    }
}

/// Why no client could be made. Never shows a key.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Host and port do not form a URL.
    #[error("{0} is not the address of an API server")]
    Address(String),
    /// The cluster CA's certificate cannot be parsed, so nothing could be trusted.
    #[error("the cluster CA is not a PEM certificate")]
    Ca,
    /// The client certificate or its key cannot be used.
    #[error("cannot set up TLS for {server}")]
    Tls {
        /// `host:port` of the API server.
        server: String,
        /// Error from the client library.
        #[source]
        source: Box<kube::Error>,
    },
}

/// A client for the API server at `server`. It trusts only `ca_certificate_pem` and authenticates as `identity`. It uses no
/// proxy, and does not retry: callers ask again on the next pass. Writes fail unless `may_write` allows them. `namespace` is
/// that of the ControlPlane in the seed.
pub fn connect(
    server: &HostPort,
    ca_certificate_pem: &str,
    identity: &KeyPair,
    may_write: Fence,
    namespace: &str,
) -> Result<Client, ClientError> {
    connect_to(
        server,
        None,
        ca_certificate_pem,
        identity,
        may_write,
        namespace,
    )
}

/// As [`connect`], for a server whose certificate has this `name`, whatever its address is. `None`: it has the address.
pub fn connect_to(
    server: &HostPort,
    name: Option<&str>,
    ca_certificate_pem: &str,
    identity: &KeyPair,
    may_write: Fence,
    namespace: &str,
) -> Result<Client, ClientError> {
    let config = config(server, name, ca_certificate_pem, identity)?;
    let builder = ClientBuilder::try_from(config).map_err(|source| ClientError::Tls {
        server: server.to_string(),
        source: Box::new(source),
    })?;
    Ok(builder
        .with_layer(&AnswerLimitLayer::new(namespace))
        .with_layer(&FenceLayer(Some(may_write)))
        .build())
}

/// The settings of such a client.
#[doc(hidden)]
pub fn config(
    server: &HostPort,
    name: Option<&str>,
    ca_certificate_pem: &str,
    identity: &KeyPair,
) -> Result<Config, ClientError> {
    let url = format!("https://{server}")
        .parse()
        .map_err(|_| ClientError::Address(server.to_string()))?;
    let ca = certificates_in_der(ca_certificate_pem).map_err(|_| ClientError::Ca)?;
    if ca.is_empty() {
        return Err(ClientError::Ca);
    }
    let mut config = Config::new(url);
    config.root_cert = Some(ca);
    config.tls_server_name = name.map(str::to_owned);
    config.connect_timeout = Some(HANDSHAKE_TIMEOUT);
    config.default_retry = false;
    config.auth_info = AuthInfo {
        client_certificate_data: Some(STANDARD.encode(&identity.certificate_pem)),
        client_key_data: Some(SecretString::from(
            STANDARD.encode(identity.key_pem.as_bytes()),
        )),
        ..AuthInfo::default()
    };
    Ok(config)
}

/// Asks one API server whether it is ready (`/readyz`).
pub async fn readyz(client: &Client) -> Readiness {
    let request = match http::Request::get("/readyz").body(Vec::new()) {
        Ok(request) => request,
        Err(error) => return Readiness::Unreachable(error.to_string()),
    };
    match within(READYZ_DEADLINE, client.request_text(request)).await {
        Ok(_) => Readiness::Ready,
        Err(CallError::Api(error)) if matches!(*error, kube::Error::Api(_)) => {
            Readiness::NotReady(said(&error))
        }
        Err(CallError::Api(error)) if is_of_another_ca(&*error) => Readiness::OtherCluster,
        Err(error) => Readiness::Unreachable(error.to_string()),
    }
}

/// Whether the API server rejects the client's certificate. [`readyz`] keeps only the server's words for that.
#[doc(hidden)]
pub fn is_unauthorized(answer: &Readiness) -> bool {
    matches!(answer, Readiness::NotReady(why) if why == "Unauthorized")
}

/// The release that an API server reports. `None`: it did not answer.
pub async fn served_version(client: &Client) -> Option<KubeVersion> {
    let info = within(READYZ_DEADLINE, client.apiserver_version()).await;
    KubeVersion::reported(&info.ok()?.git_version)
}

/// Asks the API server at `server` whether it is ready. Returns the client, too, which is as [`connect`] makes it. `None`:
/// nothing listens, so the machine has probably not booted. If it `was_ready`, that is only checked once it has not answered.
pub async fn ask(
    server: &HostPort,
    was_ready: bool,
    ca_certificate_pem: &str,
    identity: &KeyPair,
    may_write: Fence,
    namespace: &str,
) -> Result<Option<(Readiness, Client)>, ClientError> {
    let client = || connect(server, ca_certificate_pem, identity, may_write, namespace);
    ask_with(was_ready, || listens(server), client).await
}

/// As [`ask`], with the caller's ways to try the port and to make the client.
pub(crate) async fn ask_with<F: Future<Output = bool>>(
    was_ready: bool,
    listens: impl Fn() -> F,
    client: impl FnOnce() -> Result<Client, ClientError>,
) -> Result<Option<(Readiness, Client)>, ClientError> {
    if !was_ready && !listens().await {
        return Ok(None);
    }
    let client = client()?;
    let readiness = readyz(&client).await;
    if was_ready && matches!(readiness, Readiness::Unreachable(_)) && !listens().await {
        return Ok(None);
    }
    Ok(Some((readiness, client)))
}

/// Whether anything listens at `server`.
pub async fn listens(server: &HostPort) -> bool {
    let connected = TcpStream::connect(server.to_string());
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connected).await;
    matches!(connected, Ok(Ok(_)))
}

/// Whether a connection failed because another CA has signed the server's certificate.
#[doc(hidden)]
pub fn is_of_another_ca(error: &(dyn Error + 'static)) -> bool {
    // The CAs of all clusters are called `kubernetes`, so usually the name fits and the signature does not.
    matches!(
        certificate_error(error),
        Some(
            CertificateError::UnknownIssuer
                | CertificateError::BadSignature
                | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. }
        )
    )
}

/// The problem with the server's certificate, if the connection failed because of it.
fn certificate_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a CertificateError> {
    if let Some(rustls::Error::InvalidCertificate(why)) = error.downcast_ref::<rustls::Error>() {
        return Some(why);
    }
    // `source` skips the error that an `io::Error` wraps.
    let wrapped = error.downcast_ref::<io::Error>();
    match wrapped.and_then(io::Error::get_ref) {
        Some(wrapped) => certificate_error(wrapped),
        None => error.source().and_then(certificate_error),
    }
}

/// The first failed check of `/readyz`, or else the first line of an API server's error message. Both are untrusted.
fn said(error: &kube::Error) -> String {
    let text = reason(error);
    let failed = text.lines().find(|line| line.starts_with("[-]"));
    let first = failed.or(text.lines().next()).unwrap_or_default();
    untrusted(first, Bound::UntrustedMessage.limit())
}

#[cfg(test)]
pub(crate) mod tests;
