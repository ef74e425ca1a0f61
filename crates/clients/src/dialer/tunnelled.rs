//! The way to machines from a computer that may reach them only over SSH.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use jiff::Timestamp;
use kube::Client;
use seedbed_core::domain::HostPort;
use tower::BoxError;

use super::{Dialer, Network, Server, handshake};
use crate::etcd::{EtcdApi, EtcdClients, EtcdCredentials};
use crate::runtime::lease::Fence;
use crate::workload::ClientError;

/// The local end of a tunnel, by the `host:port` that it leads to.
pub type Tunnels = Arc<BTreeMap<String, HostPort>>;

/// For controllers that stand in for the operator of a cluster that manages itself. Ports without a tunnel are dialed directly.
pub struct Tunnelled {
    /// The tunnels that are open.
    pub tunnels: Tunnels,
    /// The CA of that cluster.
    pub ca_pem: String,
}

impl Tunnelled {
    fn route<'a>(&'a self, at: &'a HostPort) -> &'a HostPort {
        self.tunnels.get(&at.to_string()).unwrap_or(at)
    }
}

impl Dialer for Tunnelled {
    fn connect<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, io::Result<()>> {
        Network.connect(self.route(at))
    }

    fn client(&self, server: &Server<'_>, may_write: Fence) -> Result<Client, ClientError> {
        let routed = Server {
            at: self.route(server.at),
            name: server.name.or(Some(&server.at.host)),
            ..*server
        };
        Network.client(&routed, may_write)
    }

    fn etcd(&self, credentials: EtcdCredentials, may_change: Fence) -> Arc<dyn EtcdApi> {
        Arc::new(EtcdClients::new(credentials, may_change).through(Arc::clone(&self.tunnels)))
    }

    fn certificate<'a>(&'a self, at: &'a HostPort) -> BoxFuture<'a, Option<Vec<u8>>> {
        Network.certificate(self.route(at))
    }

    fn certificate_expiry<'a>(
        &'a self,
        at: &'a HostPort,
        ca_pem: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Timestamp, BoxError>> {
        Box::pin(handshake::handshake(self.route(at), &at.host, ca_pem))
    }

    fn is_own_cluster(&self, ca_pem: &str) -> bool {
        let certificates = |pem| seedbed_core::pki::certificates_in_der(pem).unwrap_or_default();
        let own = certificates(&self.ca_pem);
        certificates(ca_pem).iter().any(|one| own.contains(one))
    }
}
