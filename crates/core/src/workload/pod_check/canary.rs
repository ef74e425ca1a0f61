//! A Service that is replaced every two minutes. Only a kube-proxy and a CoreDNS that follow changes know the newest one. Pure.
//!
//! It leads to API servers, because probes reach those anyway, and so its EndpointSlice is small in a cluster of any size. A
//! ConfigMap tells all probes of it with one write.

use std::net::SocketAddr;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{LABEL, NAME, NAMESPACE};

/// The value of [`LABEL`] on the Services and the ConfigMap.
pub const ROLE: &str = "canary";
/// Where a probe has the ConfigMap, and its key.
pub const FOLDER: &str = "/canary";
pub const KEY: &str = "target";
pub const PORT: u16 = 443;
/// A kubelet takes up to 90 s to update a volume, and the previous Service stays for this long.
const PERIOD: SignedDuration = SignedDuration::from_mins(2);

/// What probes try.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Target {
    pub service: String,
    pub made: Timestamp,
    pub address: SocketAddr,
    /// `None`: the cluster may have no DNS.
    pub name: Option<String>,
}

impl Target {
    pub fn is_outdated(&self, now: Timestamp) -> bool {
        now.duration_since(self.made).abs() >= PERIOD
    }

    pub fn config_map(&self) -> Value {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata(NAME), "data": {KEY: json!(self).to_string()}})
    }
}

/// No resolver can have cached that this name does not exist.
pub fn service_name(now: Timestamp) -> String {
    format!("{NAME}-{}", now.as_second())
}

pub fn service(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata(name), "spec": {"ports": [{"port": PORT}]}})
}

/// It has those of the `api_servers` that are like the first in family and port, and goes with its Service.
pub fn endpoint_slice(
    service: &str,
    service_uid: &str,
    api_servers: &[SocketAddr],
) -> Option<Value> {
    let first = api_servers.first()?;
    let alike = api_servers
        .iter()
        .filter(|server| server.port() == first.port() && server.is_ipv4() == first.is_ipv4());
    let endpoints =
        alike.map(|server| json!({"addresses": [server.ip()], "conditions": {"ready": true}}));
    let mut metadata = metadata(service);
    metadata["labels"]["kubernetes.io/service-name"] = service.into();
    metadata["labels"]["endpointslice.kubernetes.io/managed-by"] = "seedbed.dev".into();
    metadata["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "Service", "name": service, "uid": service_uid}]);
    Some(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "addressType": if first.is_ipv4() { "IPv4" } else { "IPv6" },
        "ports": [{"name": "", "port": first.port()}], "endpoints": Vec::from_iter(endpoints),
    }))
}

fn metadata(name: &str) -> Value {
    json!({"name": name, "namespace": NAMESPACE, "labels": {LABEL: ROLE}})
}
