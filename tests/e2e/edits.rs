//! Edits that several suites make.

use serde_json::{Value, json};
use testbed::agent;

use crate::manifest::{Base, Edit, items};

/// The shortest wait for a lost member that the API allows.
pub fn short_loss_timeout() -> Edit {
    Edit::of(Base::Init).spec(json!({"etcd": {"nodeLoss": {"timeout": "1m"}}}))
}

pub fn version(version: &str) -> Edit {
    Edit::of(Base::Init).spec(json!({"version": version}))
}

/// For machines that boot from user data.
pub fn agents() -> Edit {
    Edit::of(Base::Demo).spec(json!({"agent": agent::enabled()}))
}

pub fn in_place() -> Edit {
    Edit::of(Base::Demo)
        .spec(json!({"rollout": {"strategy": "InPlace"}}))
        .after(agents())
}

pub fn by_reimaging() -> Edit {
    Edit::of(Base::Demo).spec(json!({"rollout": {"strategy": "Reprovision"}}))
}

/// Keeps so many of the machines, and has them all serve.
pub fn first_machines(count: usize) -> Edit {
    Edit::of(Base::Demo).modify_spec(move |spec| {
        items(&mut spec["machines"]).truncate(count);
        spec["replicas"] = json!(count);
    })
}

pub fn replicas(count: u8) -> Edit {
    Edit::of(Base::Demo).spec(json!({"replicas": count}))
}

/// Replaces etcd's arguments.
pub fn quota(mebibytes: u64) -> Edit {
    let argument = json!({"name": "quota-backend-bytes", "value": (mebibytes << 20).to_string()});
    Edit::of(Base::Init).spec(json!({"etcd": {"extraArgs": [argument]}}))
}

/// No API server starts with this one, and only it can tell.
pub fn fatal_argument() -> Edit {
    Edit::of(Base::Init).argument("apiServer", "max-requests-inflight", "-1")
}

pub fn bucket(s3: &Value) -> Edit {
    Edit::of(Base::Init).spec(json!({"backup": {"s3": s3}}))
}

/// An EtcdRestore in the namespace of the clusters.
pub fn restore(name: &str, control_plane: &str, source: &Value) -> Edit {
    Edit::of(Base::Demo).with_object(json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "EtcdRestore", "metadata": {"name": name, "namespace": "clusters"},
        "spec": {"clusterRef": {"kind": "ControlPlane", "name": control_plane}, "source": source},
    }))
}

/// For the validation, in place of a running server's.
pub fn example_bucket() -> Value {
    json!({"endpoint": "https://198.18.0.3:9000", "bucket": "backups", "credentialsSecretName": "s3"})
}

pub const EXAMPLE_RECIPIENT: &str =
    "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";
pub const EXAMPLE_TIME: &str = "2027-01-01T00:00:00Z";

validate![
    short_loss_timeout(),
    version(&format!("v{}", testbed::build::PREVIOUS_RELEASE)),
    agents(),
    in_place(),
    by_reimaging(),
    first_machines(1),
    replicas(1),
    quota(24),
    fatal_argument(),
    bucket(&example_bucket()),
    restore("undo", "demo", &json!({"backup": {"name": "newest"}})),
    restore("split", "demo", &json!({"survivors": {}})),
];
