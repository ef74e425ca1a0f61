//! Minimal valid objects of our kinds, so that tests state only what they are about.
//!
//! `differs` is merged into the minimal object as by `kubectl patch --type merge`: lists are replaced, and null removes a
//! field. The result is our type, or a [`Value`] for more changes, whichever the caller needs.
//!
//! Unit tests have this file as `crate::minimal`, and so has every test target that needs it, by `#[path]`.
#![allow(
    dead_code,
    reason = "every test that includes this module uses a part of it"
)]

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The default Kubernetes release: the one that the testbed runs.
pub const VERSION: &str = "v1.37.1";

/// A ControlPlane of one machine.
pub fn control_plane<T: DeserializeOwned>(differs: Value) -> T {
    let spec = json!({
        "version": VERSION,
        "replicas": 1,
        "machines": [{"name": "cp-1", "address": "198.18.0.11"}],
    });
    merged("ControlPlane", "prod", spec, differs)
}

/// A ControlPlane of three machines, which needs an endpoint.
pub fn three_machines<T: DeserializeOwned>(differs: Value) -> T {
    let spec = json!({
        "version": VERSION,
        "endpoint": {"host": "api.prod.example.net"},
        "replicas": 3,
        "machines": [
            {"name": "cp-1", "address": "198.18.0.11"},
            {"name": "cp-2", "address": "198.18.0.12"},
            {"name": "cp-3", "address": "198.18.0.13"},
        ],
    });
    merged("ControlPlane", "prod", spec, differs)
}

/// An EtcdCluster on a machine of its own.
pub fn etcd_cluster<T: DeserializeOwned>(differs: Value) -> T {
    let spec = json!({
        "version": "3.7.0",
        "size": 1,
        "machines": [{"name": "etcd-1", "address": "198.18.0.41"}],
    });
    merged("EtcdCluster", "state", spec, differs)
}

/// A NodePool of the ControlPlane above. To be valid, it also needs either `machines` or `maxNodes`.
pub fn node_pool<T: DeserializeOwned>(differs: Value) -> T {
    let spec = json!({"controlPlaneRef": {"name": "prod"}});
    merged("NodePool", "workers", spec, differs)
}

fn merged<T: DeserializeOwned>(kind: &str, name: &str, spec: Value, differs: Value) -> T {
    let mut object = json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": spec,
    });
    json_patch::merge(&mut object, &differs);
    serde_json::from_value(object).unwrap_or_else(|error| panic!("no {kind}: {error}"))
}
