//! All examples resolve. `crd_admission` checks that the API server accepts them.

use std::path::Path;

use seedbed::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed::resolve::control_plane::{ContentKind, ContentRef, Inputs, references, resolve};
use seedbed::resolve::fields::{Content, ReferencedData};
use seedbed::resolve::{etcd_cluster, node_pool};
use serde_json::Value;
use zeroize::Zeroizing;

fn documents(name: &str) -> Vec<Value> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("examples")
        .join(name);
    let text = std::fs::read_to_string(&path).unwrap();
    serde_saphyr::from_multiple(&text).unwrap()
}

/// An object as the operator resolves it, which first fills in its own image.
pub fn in_a_seed<T: serde::de::DeserializeOwned>(document: &Value) -> T {
    let mut document = document.clone();
    let spec = &mut document["spec"];
    if (spec.get("agent").is_some() || spec.get("preset").is_some())
        && spec["agent"]["image"].is_null()
    {
        spec["agent"]["image"] = "registry.example.net/seedbed:own".into();
    }
    serde_json::from_value(document).unwrap()
}

/// The Secrets and ConfigMaps of the same file.
fn inputs(documents: &[Value]) -> Inputs {
    let mut inputs = Inputs::default();
    for document in documents {
        let (kind, data) = match document["kind"].as_str() {
            Some("Secret") => (ContentKind::Secret, &document["stringData"]),
            Some("ConfigMap") => (ContentKind::ConfigMap, &document["data"]),
            _ => continue,
        };
        for (key, value) in data.as_object().unwrap() {
            let reference = ContentRef {
                kind,
                name: document["metadata"]["name"].as_str().unwrap().to_owned(),
                key: key.clone(),
            };
            let content = Zeroizing::new(value.as_str().unwrap().as_bytes().to_vec());
            inputs.contents.insert(reference, Content::Found(content));
        }
    }
    inputs
}

#[test]
fn every_example_resolves() {
    let mut seen = Vec::new();
    for entry in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples")).unwrap()
    {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if !name.ends_with(".yaml") {
            continue;
        }
        let documents = documents(&name);
        let inputs = inputs(&documents);
        let mut found = 0;
        for document in documents
            .iter()
            .filter(|document| document["kind"] == "ControlPlane")
        {
            let object: ControlPlane = serde_json::from_value(document.clone()).unwrap();
            let unread: Vec<_> = references(&object.spec)
                .into_iter()
                .filter(|reference| !inputs.contents.contains_key(reference))
                .collect();
            assert!(unread.is_empty(), "{name} lacks {unread:?}");
            let resolved = resolve(&in_a_seed(document), &inputs)
                .unwrap_or_else(|problems| panic!("{name}: {problems:?}"));
            // The types drop unknown fields, so a misspelt one would be missing here.
            let spec = serde_json::to_value(&object.spec).unwrap();
            assert_eq!(spec, document["spec"], "{name}");
            assert!(!resolved.defaults.is_empty());
            // Otherwise no plain server gets a kubelet, or no Node gets Ready.
            let installs = object
                .spec
                .machine_config
                .as_ref()
                .is_some_and(|it| it.installation.is_some());
            let mut addons = object.spec.enabled_addons();
            assert!(
                installs && addons.any(|addon| addon.name == "network"),
                "{name}"
            );
            found += 1;
        }
        assert_eq!(
            found.max(pools(&name, &documents)),
            1,
            "{name} has one ControlPlane, or pools of one"
        );
        etcd_clusters(&name, &documents);
        seen.push(name);
    }
    for name in [
        "dual-stack.yaml",
        "external-etcd.yaml",
        "ha.yaml",
        "minimal.yaml",
        "production.yaml",
        "workers.yaml",
    ] {
        assert!(seen.iter().any(|seen| seen == name), "{name} is missing");
    }
}

/// Checks the EtcdClusters of a file, and that ControlPlanes refer to them.
fn etcd_clusters(name: &str, found: &[Value]) {
    let of_kind = |kind: &'static str| found.iter().filter(move |found| found["kind"] == kind);
    let clusters: Vec<EtcdCluster> = of_kind("EtcdCluster")
        .map(|document| {
            let object: EtcdCluster = serde_json::from_value(document.clone()).unwrap();
            let spec = serde_json::to_value(&object.spec).unwrap();
            assert_eq!(spec, document["spec"], "{name}");
            etcd_cluster::resolve(&in_a_seed(document), &ReferencedData::default())
                .unwrap_or_else(|problems| panic!("{name}: {problems:?}"));
            object
        })
        .collect();
    let known = |name: &Value| {
        let mut names = clusters.iter().map(|cluster| &cluster.metadata.name);
        names.any(|known| known.as_deref() == name.as_str())
    };
    for document in of_kind("ControlPlane") {
        let reference = &document["spec"]["etcd"]["clusterRef"]["name"];
        assert!(reference.is_null() || known(reference), "{name}");
    }
    let referred = of_kind("ControlPlane").any(|d| d["spec"]["etcd"]["clusterRef"].is_object());
    assert_eq!(clusters.is_empty(), !referred, "{name}");
}

/// Checks the NodePools of a file, all for its own control plane or else that of `ha.yaml`. Returns 1 if there are any.
fn pools(name: &str, found: &[Value]) -> usize {
    let own = found
        .iter()
        .find(|document| document["kind"] == "ControlPlane")
        .cloned();
    let control_plane: ControlPlane =
        in_a_seed(&own.unwrap_or_else(|| documents("ha.yaml").remove(0)));
    let mut pools = 0;
    for document in found
        .iter()
        .filter(|document| document["kind"] == "NodePool")
    {
        let object: NodePool = serde_json::from_value(document.clone()).unwrap();
        let spec = serde_json::to_value(&object.spec).unwrap();
        assert_eq!(spec, document["spec"], "{name}");
        let inputs = node_pool::Inputs {
            control_plane: Some(&control_plane),
            ..node_pool::Inputs::default()
        };
        node_pool::resolve(&object.following(&control_plane.spec), &inputs)
            .unwrap_or_else(|problems| panic!("{name}: {problems:?}"));
        pools = 1;
    }
    pools
}
