//! The manifests that the suites begin with, as far as they can be had without servers.

use std::fs;

use anyhow::Result;
use serde_json::{Value, json};
use testbed::checkout;

use super::Manifest;
use crate::{minimal, stage};

#[derive(Clone, Copy)]
pub enum Base {
    /// What `init` prints for three servers and a worker.
    Init,
    /// What `adopt` prints for them.
    Adopted,
    /// The ControlPlane `demo`, for machines that boot from user data.
    Demo,
    /// `examples/ha.yaml`.
    Example,
    /// `examples/gitops/base`.
    Shared,
    /// The same with its overlay `staging`.
    Staging,
}

impl Base {
    pub fn manifest(self) -> Result<Manifest> {
        match self {
            Self::Init => printed_by_init(),
            Self::Adopted => adopted(),
            Self::Demo => stage::manifest("demo").map(Manifest::of),
            Self::Example => Manifest::read(&checkout().join("examples/ha.yaml")),
            Self::Shared => overlaid(&["base"]),
            Self::Staging => overlaid(&["base", "clusters/staging"]),
        }
    }
}

/// The simulator's machines get the names and addresses of the servers.
fn printed_by_init() -> Result<Manifest> {
    let printed = fs::read_to_string(checkout().join("tests/golden/init-with-worker.txt"))?;
    Manifest::parse(
        &printed
            .replace("198.18.0.", "10.0.0.")
            .replace("cp-", "server-"),
    )
}

/// `adopt` adds the machines, agents and a pool to what `import` prints.
fn adopted() -> Result<Manifest> {
    let imported = checkout().join("tests/golden/import/running-cluster/control-plane.yaml");
    let mut manifest = Manifest::read(&imported)?;
    let server = |number: u8| {
        let address = format!("10.0.0.1{number}");
        json!({"name": format!("server-{number}"), "address": address, "ssh": {"destination": format!("ubuntu@{address}")}})
    };
    let servers = [1, 2, 3].map(server);
    let managed = json!({"agent": {"enabled": true}, "rollout": {"strategy": "InPlace", "approval": "Manual"}});
    let control_plane = &mut manifest.object("ControlPlane")?["spec"];
    json_patch::merge(control_plane, &managed);
    json_patch::merge(control_plane, &json!({"replicas": 3, "machines": servers}));
    let mut pool: Value = minimal::node_pool(json!({"spec": managed}));
    pool["spec"]["machines"] = json!([server(4)]);
    manifest.objects.push(pool);
    Ok(manifest)
}

/// Kustomize merges the patches of custom resources in the same way.
fn overlaid(folders: &[&str]) -> Result<Manifest> {
    let mut manifest = Manifest::default();
    for file in ["control-plane.yaml", "workers.yaml"] {
        let mut object = json!({});
        for folder in folders {
            let layer =
                Manifest::read(&checkout().join("examples/gitops").join(folder).join(file))?;
            json_patch::merge(&mut object, &layer.objects[0]);
        }
        manifest.objects.push(object);
    }
    Ok(manifest)
}
