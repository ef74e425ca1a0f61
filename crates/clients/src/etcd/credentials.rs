//! The operator's client credentials for an etcd cluster.

use std::time::Duration;

use zeroize::Zeroizing;

/// Deadline of a TCP connection attempt.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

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
