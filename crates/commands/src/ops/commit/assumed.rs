//! What files cannot tell: the contents of Secrets that are elsewhere or encrypted, and the state of machines. Pure.

use k8s_openapi::ByteString;
use kube::ResourceExt;
use seedbed_core::crd::Machine;
use seedbed_core::domain::sha256_hex;
use seedbed_core::json_text;
use seedbed_core::resolve::fields::{ContentKind, ContentRef};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::ops::manifest::{self, Manifest, ManifestError};
use crate::ops::review::Change;

/// The objects of one cluster. A content that is missing or encrypted is empty YAML, with a comment that changes when SOPS' text does.
pub(super) fn manifest(documents: Vec<Value>) -> Result<Manifest, ManifestError> {
    if documents.is_empty() {
        return Ok(Manifest::default());
    }
    let encrypted = Vec::from_iter(
        documents
            .iter()
            .filter(|document| !document["sops"].is_null())
            .cloned(),
    );
    let mut manifest = manifest::of_documents(documents, &[])?;
    let mut references = manifest.references();
    references.retain(|to| match to.kind {
        ContentKind::Secret => !manifest.secrets.contains_key(&to.name),
        ContentKind::ConfigMap => !manifest.config_maps.contains_key(&to.name),
    });
    for ContentRef { kind, name, key } in references {
        let source = encrypted
            .iter()
            .find(|document| document["metadata"]["name"] == name);
        let text = source
            .map(|source| json!([source["data"][&key], source["stringData"][&key]]).to_string());
        let content = format!("# {}\n{{}}\n", sha256_hex(text.unwrap_or_default()));
        if kind == ContentKind::Secret {
            let secret = manifest.secrets.entry(name.clone()).or_default();
            secret.metadata.name = Some(name);
            secret
                .data
                .get_or_insert_default()
                .insert(key, ByteString(content.into_bytes()));
        } else {
            let config_map = manifest.config_maps.entry(name.clone()).or_default();
            config_map.metadata.name = Some(name);
            config_map.data.get_or_insert_default().insert(key, content);
        }
    }
    Ok(manifest)
}

/// The change if all machines of the `old` objects are healthy, and run what those say.
pub(super) fn running(mut old: Manifest, mut new: Manifest, given: Vec<String>) -> Change {
    old.default_agent_images();
    new.default_agent_images();
    for object in &mut old.control_planes {
        let spec = &object.spec;
        object.status = servers(
            &spec.machines,
            spec.replicas,
            &spec.version,
            spec.has_agent(),
        );
    }
    for object in &mut old.etcd_clusters {
        let spec = &object.spec;
        object.status = servers(&spec.machines, spec.size, &spec.version, spec.has_agent());
    }
    let version = old
        .control_planes
        .first()
        .map(|object| object.spec.version.clone());
    for pool in &mut old.node_pools {
        let (version, agent) = (
            pool.spec.version.as_ref().or(version.as_ref()),
            agent(
                pool.spec
                    .agent
                    .as_ref()
                    .is_some_and(|agent| agent.enabled == Some(true)),
            ),
        );
        let row = |name: &str| json!({"name": name, "joined": true, "nodeReady": true, "kubeletVersion": version, "agent": agent});
        let rows = Value::from_iter(
            pool.spec
                .machines
                .iter()
                .flatten()
                .map(|machine| row(&machine.name)),
        );
        pool.status = json_text::from_value(&json!({"machines": rows})).ok();
    }
    macro_rules! keep_status {
        ($($list:ident),+) => {$(
            for object in &mut new.$list {
                let stored = old.$list.iter().find(|stored| stored.name_any() == object.name_any());
                object.status = stored.and_then(|stored| stored.status.clone());
                object.metadata.generation = Some(2);
            }
        )+};
    }
    keep_status!(control_planes, etcd_clusters, node_pools);
    Change { old, new, given }
}

fn agent(has_one: bool) -> Option<Value> {
    has_one.then(|| json!({"version": env!("CARGO_PKG_VERSION")}))
}

/// The status of a ControlPlane or an EtcdCluster. The first `count` machines serve.
fn servers<S: DeserializeOwned>(
    machines: &[Machine],
    count: i32,
    version: &str,
    has_agent: bool,
) -> Option<S> {
    let row = |(number, machine): (i32, &Machine)| match number <= count {
        true => {
            json!({"name": machine.name, "apiServerReady": true, "kubeletVersion": version, "agent": agent(has_agent)})
        }
        false => json!({"name": machine.name, "spare": true}),
    };
    let rows = Value::from_iter((1..).zip(machines).map(row));
    json_text::from_value(&json!({"version": version, "machines": rows})).ok()
}
