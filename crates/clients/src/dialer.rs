//! Opens every connection to a machine: to its API server, its agent, its etcd member, or just a port.
//! Scenarios replace the network with simulated machines.

mod handshake;
mod tunnelled;
mod unverified;

use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use jiff::Timestamp;
use kube::Client;
use seedbed_core::domain::HostPort;
use seedbed_core::pki::KeyPair;
use tokio::net::TcpStream;
use tower::BoxError;

#[doc(hidden)]
pub use self::tunnelled::{Tunnelled, Tunnels};
use crate::etcd::{EtcdApi, EtcdClients, EtcdCredentials};
use crate::kube_ext::kubeconfig;
use crate::runtime::lease::Fence;
use crate::workload::client::{CONNECT_TIMEOUT, ask_with};
use crate::workload::{self, ClientError, Readiness};

/// An API server or an agent, and how it and the operator authenticate each other.
pub struct Server<'a> {
    /// Where it listens.
    pub at: &'a HostPort,
    /// The name in its certificate. `None`: that has its address.
    pub name: Option<&'a str>,
    /// The certificate of the only CA that is trusted.
    pub ca_pem: &'a str,
    /// The operator's client certificate.
    pub identity: &'a KeyPair,
    /// Namespace of the object that its machine belongs to.
    pub namespace: &'a str,
}

/// The way to machines. Callers set the deadlines of the futures.
pub trait Dialer: Send + Sync {
    /// Opens a TCP connection, and closes it again.
    fn connect<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, io::Result<()>>;

    /// A client that connects with its first request. Writes fail unless `may_write` allows them.
    fn client(&self, server: &Server<'_>, may_write: Fence) -> Result<Client, ClientError>;

    /// Clients for the members of one etcd cluster. Changes fail unless `may_change` allows them.
    fn etcd(&self, credentials: EtcdCredentials, may_change: Fence) -> Arc<dyn EtcdApi>;

    /// The certificate that is served `at` a port, in DER, whoever has signed it. The server has shown that it has the key.
    fn certificate<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, Option<Vec<u8>>>;

    /// When the certificate that is served `at` a port expires, even if that is in the past. It has to be signed by this CA;
    /// `None`: by anybody.
    fn certificate_expiry<'a>(
        &'a self,
        at: &'a HostPort,
        ca_pem: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Timestamp, BoxError>>;

    /// Whether the operator itself runs in the cluster that has this CA.
    #[doc(hidden)]
    fn is_own_cluster(&self, ca_pem: &str) -> bool {
        kubeconfig::is_of_own_cluster(ca_pem)
    }
}

impl dyn Dialer {
    /// Whether anything listens `at` a port.
    #[doc(hidden)]
    pub async fn listens(&self, at: &HostPort) -> bool {
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, self.connect(at)).await;
        matches!(connected, Ok(Ok(())))
    }

    /// Asks an API server whether it is ready, as [`workload::ask`] does.
    #[doc(hidden)]
    pub async fn readiness(
        &self,
        server: &Server<'_>,
        was_ready: bool,
        may_write: Fence,
    ) -> Result<Option<(Readiness, Client)>, ClientError> {
        let client = || self.client(server, may_write);
        ask_with(was_ready, || self.listens(server.at), client).await
    }
}

/// The real network.
#[doc(hidden)]
pub struct Network;

impl Dialer for Network {
    fn connect<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { TcpStream::connect(at.to_string()).await.map(drop) })
    }

    fn client(&self, server: &Server<'_>, may_write: Fence) -> Result<Client, ClientError> {
        let Server {
            at,
            name,
            ca_pem,
            identity,
            namespace,
        } = *server;
        workload::connect_to(at, name, ca_pem, identity, may_write, namespace)
    }

    fn etcd(&self, credentials: EtcdCredentials, may_change: Fence) -> Arc<dyn EtcdApi> {
        Arc::new(EtcdClients::new(credentials, may_change))
    }

    fn certificate<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(handshake::certificate(at))
    }

    fn certificate_expiry<'a>(
        &'a self,
        at: &'a HostPort,
        ca_pem: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Timestamp, BoxError>> {
        Box::pin(handshake::handshake(at, &at.host, ca_pem))
    }
}
