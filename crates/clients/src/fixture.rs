//! Peers for the tests of this crate and of those above it.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use kube::client::Body;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use seedbed_core::crd::KeyAlgorithm;
use seedbed_core::domain::HostPort;
use seedbed_core::pki::issue::issue_leaf;
use seedbed_core::pki::{Ca, CertSpec, KeyPair, Subject, Usage};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// A client whose API server answers by method and address.
pub fn served(answer: impl Fn(&str, &str) -> (u16, Value) + Send + 'static) -> Client {
    let server = tower::service_fn(move |request: http::Request<Body>| {
        let (status, body) = answer(request.method().as_str(), &request.uri().to_string());
        let mut response = http::Response::new(Body::from(body.to_string().into_bytes()));
        *response.status_mut() = http::StatusCode::from_u16(status).unwrap();
        async move { Ok::<_, Infallible>(response) }
    });
    Client::new(server, "default")
}

/// Whether a caller waits at least this long for a peer that never answers. Time is virtual: it jumps to the next deadline when
/// nothing else can run.
pub fn is_waited_for<T>(milliseconds: usize, silent: impl Future<Output = T>) -> bool {
    let mut executor = tokio::runtime::Builder::new_current_thread();
    let executor = executor.enable_all().start_paused(true).build();
    let waited = executor.unwrap().block_on(async {
        let began = tokio::time::Instant::now();
        silent.await;
        began.elapsed()
    });
    Duration::from_millis(milliseconds as u64) <= waited
}

/// An API server that never answers.
pub fn silent() -> kube::Client {
    type Answer = Result<http::Response<kube::client::Body>, std::convert::Infallible>;
    let server =
        tower::service_fn(|_: http::Request<kube::client::Body>| std::future::pending::<Answer>());
    kube::Client::new(server, "default")
}

/// A TLS server on localhost with a certificate from this CA. It requests a client certificate, and then hangs up.
pub async fn tls_server(ca: &KeyPair, validity: Duration, made: Timestamp) -> HostPort {
    let address = vec![Ipv4Addr::LOCALHOST.into()];
    serve(ca, Vec::new(), address, validity, made).await
}

pub(crate) async fn serve(
    ca: &KeyPair,
    dns_names: Vec<String>,
    ip_addresses: Vec<IpAddr>,
    validity: Duration,
    made: Timestamp,
) -> HostPort {
    let tls = acceptor(ca, dns_names, ip_addresses, validity, made);
    let (listener, server) = listen().await;
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            drop(tls.accept(connection).await);
        }
    });
    server
}

pub(crate) fn acceptor(
    ca: &KeyPair,
    dns_names: Vec<String>,
    ip_addresses: Vec<IpAddr>,
    validity: Duration,
    made: Timestamp,
) -> TlsAcceptor {
    let spec = CertSpec {
        signer: Ca::Cluster,
        subject: Subject {
            common_name: "cp-1".to_owned(),
            organization: None,
        },
        dns_names,
        ip_addresses,
        usages: vec![Usage::ServerAuth],
    };
    let own = issue_leaf(&spec, ca, KeyAlgorithm::EcdsaP256, validity, made).unwrap();
    let certificate = CertificateDer::from_pem_slice(own.certificate_pem.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(own.key_pem.as_bytes()).unwrap();
    let mut clients = RootCertStore::empty();
    let trusted = CertificateDer::from_pem_slice(ca.certificate_pem.as_bytes()).unwrap();
    clients.add(trusted).unwrap();
    let clients = WebPkiClientVerifier::builder(Arc::new(clients));
    let config = ServerConfig::builder()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(vec![certificate], key)
        .unwrap();
    TlsAcceptor::from(Arc::new(config))
}

/// A socket at a free port of localhost, and its address.
pub(crate) async fn listen() -> (TcpListener, HostPort) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let server = HostPort {
        host: Ipv4Addr::LOCALHOST.to_string(),
        port: listener.local_addr().unwrap().port(),
    };
    (listener, server)
}
