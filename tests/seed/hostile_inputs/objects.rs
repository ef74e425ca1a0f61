//! Objects that a user with all permissions in one namespace of the seed may write.

mod crowds;
mod patches;
mod secrets;

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use self::crowds::crowds;
use self::patches::patches;
use self::secrets::secrets;
use crate::minimal;
use crate::operator_objects::silent_control_plane;

/// One hostile input.
pub struct Input {
    /// A short description.
    pub what: &'static str,
    /// In order of creation. The last one is refused or served.
    pub objects: Vec<Object>,
    /// Part of the JSON of its conditions then.
    pub says: &'static str,
}

/// An object as JSON text, because some are nested too deep for a parser.
#[derive(Clone)]
pub struct Object {
    pub plural: &'static str,
    pub name: String,
    pub text: String,
}

impl Object {
    fn new(plural: &'static str, value: &Value) -> Self {
        let name = value["metadata"]["name"].as_str().unwrap_or_default();
        Self {
            plural,
            name: name.to_owned(),
            text: value.to_string(),
        }
    }

    /// The API path of its collection.
    pub fn collection(&self, namespace: &str) -> String {
        let group = match self.plural {
            "configmaps" | "secrets" => "/api/v1",
            _ => "/apis/seedbed.dev/v1alpha1",
        };
        format!("{group}/namespaces/{namespace}/{}", self.plural)
    }
}

/// Name of the control plane that the node pools refer to.
pub const BASE: &str = "base";
/// Part of the message for an object that its namespace has no room for.
pub const NAMESPACE_FULL: &str = "the objects of this kind in this namespace have more than";
const KILO: usize = 1_000;

fn control_plane(name: &str, change: impl FnOnce(&mut Value)) -> Object {
    let mut object = silent_control_plane(name);
    change(&mut object["spec"]);
    Object::new("controlplanes", &object)
}

fn etcd_cluster(name: &str, change: impl FnOnce(&mut Value)) -> Object {
    let machine = |n: u8| json!({"name": format!("e-{n}"), "address": format!("198.19.1.{n}")});
    let mut object: Value = minimal::etcd_cluster(json!({
        "metadata": {"name": name},
        "spec": {"size": 3, "machines": [machine(1), machine(2), machine(3)]},
    }));
    change(&mut object["spec"]);
    Object::new("etcdclusters", &object)
}

/// A node pool of this many listed machines.
pub fn node_pool(name: &str, of: &str, machines: usize, change: impl FnOnce(&mut Value)) -> Object {
    let machines: Vec<Value> = (0..machines)
        .map(|n| json!({"name": format!("{name}-{n}")}))
        .collect();
    let mut object: Value = minimal::node_pool(json!({
        "metadata": {"name": name},
        "spec": {"controlPlaneRef": {"name": of}, "machines": machines},
    }));
    change(&mut object["spec"]);
    Object::new("nodepools", &object)
}

fn config_map(name: &str, keys: usize, bytes: usize) -> Object {
    let data: serde_json::Map<String, Value> = (0..keys)
        .map(|n| (format!("k{n}"), "0".repeat(bytes).into()))
        .collect();
    let value =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
    Object::new("configmaps", &value)
}

fn secret(name: &str, labels: &Value, data: &[(&str, Vec<u8>)]) -> Object {
    let data: serde_json::Map<String, Value> = data
        .iter()
        .map(|(key, value)| ((*key).to_owned(), json!(ByteString(value.clone()))))
        .collect();
    let value = json!({"apiVersion": "v1", "kind": "Secret",
        "metadata": {"name": name, "labels": labels}, "data": data});
    Object::new("secrets", &value)
}

/// Nests the free-form field of an object this many levels deep.
fn nested(object: Object, levels: usize) -> Object {
    let value = format!("{}1{}", r#"{"a":"#.repeat(levels), "}".repeat(levels));
    let text = object
        .text
        .replace(r#"{"x":1}"#, &format!(r#"{{"x":{value}}}"#));
    Object { text, ..object }
}

fn nested_kubelet(name: &str, levels: usize) -> Object {
    let object = control_plane(name, |spec| spec["kubelet"] = json!({"config": {"x": 1}}));
    nested(object, levels)
}

fn files(count: usize, from: impl Fn(usize) -> Value) -> Value {
    let file = |n| json!({"path": format!("/opt/{n}"), "contentFrom": from(n)});
    json!({"files": (0..count).map(file).collect::<Value>()})
}

fn machines(count: usize, subnet: u8) -> Value {
    (0..count)
        .map(|n| json!({"name": format!("m-{n}"), "address": format!("198.19.{subnet}.{}", n + 1)}))
        .collect()
}

fn row(what: &'static str, says: &'static str, objects: Vec<Object>) -> Input {
    Input {
        what,
        objects,
        says,
    }
}

/// Every input, each with names of its own.
pub fn inputs() -> Vec<Input> {
    [
        secrets(),
        numbers(),
        crowds(),
        nesting(),
        content(),
        patches(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn nesting() -> Vec<Input> {
    let proxy = control_plane("proxy", |spec| {
        spec["kubeProxy"] = json!({"config": {"x": 1}})
    });
    let etcd = etcd_cluster("deep-etcd", |spec| {
        spec["kubelet"] = json!({"config": {"x": 1}})
    });
    let pool = node_pool("deep-pool", BASE, 1, |spec| {
        spec["kubelet"] = json!({"config": {"x": 1}})
    });
    vec![
        row(
            "a kubelet's configuration nested 100 levels",
            "spec.kubelet.config",
            vec![nested_kubelet("deep-100", 100)],
        ),
        row(
            "the same, 130 levels",
            "nested deeper",
            vec![nested_kubelet("deep-130", 130)],
        ),
        row(
            "the same, 1,000 levels",
            "nested deeper",
            vec![nested_kubelet("deep-1000", 1_000)],
        ),
        row(
            "the same, 9,000 levels",
            "nested deeper",
            vec![nested_kubelet("deep-9000", 9_000)],
        ),
        row(
            "kube-proxy's configuration nested 5,000 levels",
            "nested deeper",
            vec![nested(proxy, 5_000)],
        ),
        row(
            "an EtcdCluster nested 5,000 levels",
            "nested deeper",
            vec![nested(etcd, 5_000)],
        ),
        row(
            "a NodePool nested 5,000 levels",
            "nested deeper",
            vec![nested(pool, 5_000)],
        ),
    ]
}

fn content() -> Vec<Input> {
    let map = |name: &str, key: &str| json!({"configMapKeyRef": {"name": name, "key": key}});
    let of_secret = json!({"secretKeyRef": {"name": "big-secret", "key": "k"}});
    vec![
        row(
            "128 files from one key of a big ConfigMap",
            "spec.machineConfig.files",
            vec![
                config_map("big", 1, 900 * KILO),
                control_plane("files", |spec| {
                    spec["machineConfig"] = files(128, |_| map("big", "k0"))
                }),
            ],
        ),
        row(
            "128 files from one key of a big Secret",
            "spec.machineConfig.files",
            vec![
                secret("big-secret", &json!({}), &[("k", vec![b'0'; 700 * KILO])]),
                control_plane("secret-files", |spec| {
                    spec["machineConfig"] = files(128, |_| of_secret.clone())
                }),
            ],
        ),
        row(
            "128 files from 12 big ConfigMaps",
            "spec.machineConfig.files",
            (0..12)
                .map(|n| config_map(&format!("many-{n}"), 11, 80 * KILO))
                .chain([control_plane("many-maps", |spec| {
                    spec["machineConfig"] = files(128, |n| {
                        map(&format!("many-{}", n % 12), &format!("k{}", n / 12))
                    });
                })])
                .collect(),
        ),
        row(
            "files times 512 workers",
            "",
            vec![
                config_map("workers-map", 1, 200 * KILO),
                node_pool("file-workers", BASE, 512, |spec| {
                    spec["machineConfig"] = files(1, |_| map("workers-map", "k0"));
                }),
            ],
        ),
        row(
            "28 commands of 8 KB",
            "",
            vec![control_plane("commands", |spec| {
                spec["machineConfig"] = json!({"preCommands": vec!["x".repeat(8 * KILO); 14],
                    "postCommands": vec!["y".repeat(8 * KILO); 14]});
            })],
        ),
    ]
}

/// A control plane with this many arguments of 8 KB.
fn padded(name: &str, count: usize) -> Object {
    let argument = |n| json!({"name": format!("flag-{n}"), "value": "x".repeat(8 * KILO)});
    control_plane(name, |spec| {
        spec["apiServer"] = json!({"extraArgs": (0..count).map(argument).collect::<Value>()});
    })
}

fn numbers() -> Vec<Input> {
    let rsa = |name: &str| {
        control_plane(name, |spec| {
            spec["certificates"] = json!({"keyAlgorithm": "RSA-4096"});
            spec["machines"] = machines(7, 22);
            spec["replicas"] = json!(7);
        })
    };
    vec![
        row(
            "one object of 1 MB",
            "InvalidObject",
            vec![padded("megabyte", 120)],
        ),
        row(
            "60 objects of 240 KB",
            NAMESPACE_FULL,
            (0..60).map(|n| padded(&format!("crowd-{n}"), 29)).collect(),
        ),
        row(
            "an inventory of 64 machines with 60 labels each",
            "",
            vec![control_plane("inventory", |spec| {
                let labels: serde_json::Map<String, Value> = (0..60)
                    .map(|n| (format!("label-{n}"), "x".repeat(40).into()))
                    .collect();
                spec["machines"] = machines(64, 21);
                for machine in spec["machines"].as_array_mut().into_iter().flatten() {
                    machine["labels"] = Value::Object(labels.clone());
                }
            })],
        ),
        row(
            "512 workers",
            "",
            vec![node_pool("crew", BASE, 512, |_| {})],
        ),
        row(
            "128 names of 200 characters in each certificate",
            "",
            vec![control_plane("names", |spec| {
                let name =
                    |n: usize| format!("{}.n{n}.example.net", vec!["a".repeat(60); 3].join("."));
                spec["apiServer"] = json!({"certSANs": (0..128).map(name).collect::<Vec<_>>()});
            })],
        ),
        row(
            "40 control planes of seven machines with RSA-4096 at once",
            "",
            (0..40).map(|n| rsa(&format!("rsa-{n}"))).collect(),
        ),
        row(
            "300 control planes at once",
            "",
            (0..300)
                .map(|n| control_plane(&format!("many-{n}"), |_| {}))
                .collect(),
        ),
    ]
}
