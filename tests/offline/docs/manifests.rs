//! Every manifest of Seedbed's kinds in the documents resolves.
//!
//! A block without `apiVersion` is an excerpt, which is merged into a minimal object of its `kind`.

use seedbed::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed::resolve::fields::{Content, ReferencedData};
use seedbed::resolve::{control_plane, etcd_cluster, node_pool};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{blocks, documents, read};

/// What an excerpt of this kind is merged into.
fn minimal(kind: &str) -> Value {
    let machines =
        [1, 2, 3].map(|n| json!({"name": format!("m-{n}"), "address": format!("192.0.2.{n}")}));
    let spec = match kind {
        "ControlPlane" => json!({
            "version": "v1.37.1",
            "endpoint": {"host": "api.example.net"},
            "replicas": 3,
            "machines": machines,
        }),
        "EtcdCluster" => json!({"version": "3.7.1", "size": 3, "machines": machines}),
        _ => json!({"controlPlaneRef": {"name": "prod"}, "machines": [{"name": "w-1"}]}),
    };
    json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": kind,
        "metadata": {"name": "prod", "namespace": "clusters"},
        "spec": spec,
    })
}

fn parse<T: DeserializeOwned + Serialize>(manifest: &Value, place: &str) -> T {
    let object: T =
        serde_json::from_value(manifest.clone()).unwrap_or_else(|error| panic!("{place}: {error}"));
    // The types drop unknown fields, so a misspelt one would be missing here.
    let written = serde_json::to_value(&object).expect("JSON");
    assert_eq!(written["spec"], manifest["spec"], "{place}");
    crate::examples::in_a_seed(manifest)
}

fn check(kind: &str, manifest: &Value, place: &str) {
    let problems = match kind {
        "ControlPlane" => {
            let object: ControlPlane = parse(manifest, place);
            let mut inputs = control_plane::Inputs::default();
            for reference in control_plane::references(&object.spec) {
                let content = Content::Found(Zeroizing::new(b"{}".to_vec()));
                inputs.contents.insert(reference, content);
            }
            control_plane::resolve(&object, &inputs).err()
        }
        "EtcdCluster" => {
            let object: EtcdCluster = parse(manifest, place);
            etcd_cluster::resolve(&object, &ReferencedData::default()).err()
        }
        _ => {
            let object: NodePool = parse(manifest, place);
            let parent: ControlPlane = parse(&minimal("ControlPlane"), place);
            let inputs = node_pool::Inputs {
                control_plane: Some(&parent),
                ..node_pool::Inputs::default()
            };
            node_pool::resolve(&object, &inputs).err()
        }
    };
    assert!(problems.is_none(), "{place}: {problems:?}");
}

#[test]
fn every_manifest_in_the_documents_resolves() {
    let mut seen = 0;
    for document in documents() {
        for block in blocks(&read(&document), "yaml") {
            let place = format!("{}:\n{block}", document.display());
            let found: Vec<Value> = serde_saphyr::from_multiple(&block)
                .unwrap_or_else(|error| panic!("{place}: {error}"));
            for shown in found {
                let Some(kind @ ("ControlPlane" | "EtcdCluster" | "NodePool")) =
                    shown["kind"].as_str()
                else {
                    let is_anonymous = shown["kind"].is_null() && !shown["spec"].is_null();
                    assert!(!is_anonymous, "a spec needs its kind in {place}");
                    continue;
                };
                let mut manifest = match shown.get("apiVersion") {
                    Some(_) => json!({}),
                    None => minimal(kind),
                };
                json_patch::merge(&mut manifest, &shown);
                check(kind, &manifest, &place);
                seen += 1;
            }
        }
    }
    assert!(seen > 10, "{seen} manifests");
}
