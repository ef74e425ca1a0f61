//! What a machine knows about the virtual IP that it shares with the others, and about its own forwarder.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::domain::UserFile;

/// The file with the [`Settings`]. It is reloaded, and without it a machine does not compete for the address.
pub const SETTINGS: &str = UserFile::DERIVED[1];
/// The file with the [`Forwarder`]. It is reloaded, too.
pub const FORWARDER: &str = UserFile::DERIVED[2];
/// Where that listens.
pub const NODE_LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7445);
/// Name of the Lease in `kube-system` whose holder has the address.
pub const LEASE: &str = "seedbed-virtual-ip";
/// The argument with which an API server lets the forwarder listen on its port, too.
pub const PORT_SHARING: &str = "permit-port-sharing";

/// Fields of later releases are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// The shared address, with the port of the endpoint.
    pub endpoint: SocketAddr,
    /// `None`: the one that has the machine's own address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
    /// The API server of every machine in the inventory. Those that do not serve are never ready.
    pub servers: Vec<SocketAddr>,
}

impl Settings {
    /// The shared address.
    pub fn address(&self) -> IpAddr {
        self.endpoint.ip()
    }
}

/// For `endpoint.nodeLocal`. The servers come as a file, so that the list does not depend on a connection to one of them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forwarder {
    pub servers: Vec<SocketAddr>,
    /// Path of the certificates of their CA.
    pub ca_file: String,
}
