//! What ties a kubelet to its cluster. A worker's kubelet writes its own kubeconfig when it joins, and never updates it.
//!
//! A machine only has this host file if that may differ from what it has joined with. For each new version, its agent brings the
//! kubeconfig up to date, and restarts the kubelet.

use serde::{Deserialize, Serialize};

use crate::domain::{HostPort, UserFile};

/// The file with the [`Binding`].
pub const PATH: &str = UserFile::DERIVED[3];

/// Fields of later releases are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Binding {
    pub host: String,
    pub port: u16,
}

impl Binding {
    /// Where the API is. The kubelet of a control plane keeps the server in its rendered kubeconfig.
    pub fn server(&self) -> HostPort {
        HostPort {
            host: self.host.clone(),
            port: self.port,
        }
    }
}
