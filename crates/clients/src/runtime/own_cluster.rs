//! How `seedbed up` tells an operator that it runs on the control plane which it manages.

use std::net::SocketAddr;

use seedbed_core::domain::ControlPlane;
use serde_json::{Value, json};

/// `NAMESPACE/NAME` of the ControlPlane.
const CONTROL_PLANE: &str = "SEEDBED_OWN_CONTROL_PLANE";
const NODE_IP: &str = "SEEDBED_NODE_IP";
const NODE_API_PORT: &str = "SEEDBED_NODE_API_PORT";

/// Whether the user has opened the operator's port to everybody.
pub fn has_public_metrics() -> bool {
    std::env::var("SEEDBED_PUBLIC_METRICS").is_ok_and(|value| value == "true")
}

pub struct OwnCluster {
    pub namespace: String,
    pub name: String,
    /// The API server on the pod's Node.
    pub local: SocketAddr,
}

impl OwnCluster {
    /// The variables for the operator's container.
    pub fn variables(of: &ControlPlane) -> [Value; 3] {
        let port = of.machines.first().map_or(6443, |first| first.bind_port);
        [
            json!({"name": CONTROL_PLANE, "value": format!("{}/{}", of.namespace, of.name)}),
            json!({"name": NODE_IP, "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}),
            json!({"name": NODE_API_PORT, "value": port.to_string()}),
        ]
    }

    pub fn from_environment() -> Option<Self> {
        let variable = |name| std::env::var(name).ok();
        let object = variable(CONTROL_PLANE)?;
        let (namespace, name) = object.split_once('/')?;
        Some(Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            local: SocketAddr::new(
                variable(NODE_IP)?.parse().ok()?,
                variable(NODE_API_PORT)?.parse().ok()?,
            ),
        })
    }
}
