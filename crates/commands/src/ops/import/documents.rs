//! Finds the configurations in a text by their kinds: as documents of their own, or in the ConfigMaps of a running cluster.

use seedbed_core::bounds::Bound;
use seedbed_core::domain::{UnknownField, list_items, unknown_fields, untrusted};
use seedbed_core::yaml;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::error::ImportError;
use super::{left_out, v1beta3};

pub(super) const CONTROL_PLANE: &str = "KubeadmControlPlane";
/// The kind of Cluster API that has the endpoint and the networks.
pub(super) const CLUSTER: &str = "Cluster";
const V1BETA3: &str = "kubeadm.k8s.io/v1beta3";
const KUBEADM: &[&str] = &["kubeadm.k8s.io/v1beta4", V1BETA3];

/// Kinds that are translated, with the supported versions.
const KINDS: [(&str, &[&str]); 7] = [
    (
        CONTROL_PLANE,
        &[
            "controlplane.cluster.x-k8s.io/v1beta2",
            "controlplane.cluster.x-k8s.io/v1beta1",
        ],
    ),
    (
        CLUSTER,
        &["cluster.x-k8s.io/v1beta2", "cluster.x-k8s.io/v1beta1"],
    ),
    ("InitConfiguration", KUBEADM),
    ("ClusterConfiguration", KUBEADM),
    ("JoinConfiguration", KUBEADM),
    ("KubeletConfiguration", &["kubelet.config.k8s.io/v1beta1"]),
    (
        "KubeProxyConfiguration",
        &["kubeproxy.config.k8s.io/v1alpha1"],
    ),
];

/// Their keys in ConfigMaps `kubeadm-config`, `kubelet-config` and `kube-proxy`.
const KEYS: [&str; 3] = ["ClusterConfiguration", "kubelet", "config.conf"];

/// One configuration.
pub(super) struct Document {
    /// Where it is, for messages: `document 2, ClusterConfiguration`.
    pub(super) place: String,
    pub(super) kind: &'static str,
    /// A mapping without apiVersion and kind, in the form of the newest version.
    pub(super) fields: Value,
}

impl Document {
    /// Parses its fields. Those that the type does not have are reported in `notes`.
    pub(super) fn read<T: DeserializeOwned + Serialize>(
        &self,
        notes: &mut Vec<String>,
    ) -> Result<T, ImportError> {
        let read: T = typed(&self.place, &self.fields)?;
        let understood = serde_json::to_value(&read).unwrap_or_default();
        for UnknownField {
            path,
            value,
            is_list,
        } in unknown_fields("", &self.fields, &understood)
        {
            if is_list {
                return Err(ImportError::Field {
                    place: self.place.clone(),
                    field: cut(&path),
                    message: "a list, but it has fields; write them by name".to_owned(),
                });
            }
            notes.push(left_out::note(&self.place, &path, value));
        }
        Ok(read)
    }
}

/// Parses the fields of the document at `place`.
pub(super) fn typed<T: DeserializeOwned>(place: &str, fields: &Value) -> Result<T, ImportError> {
    serde_path_to_error::deserialize(fields).map_err(|error| {
        let mut message = cut(&error.inner().to_string());
        if message.contains("expected a string") {
            message += "; put it in quotes";
        }
        ImportError::Field {
            place: place.to_owned(),
            field: cut(&error.path().to_string()),
            message,
        }
    })
}

/// All configurations, in order. Everything else is reported in `notes`.
pub(super) fn documents(text: &str, notes: &mut Vec<String>) -> Result<Vec<Document>, ImportError> {
    let mut found = Vec::new();
    let documents = parse("it", text)?.into_iter().flat_map(list_items);
    for (index, document) in documents.enumerate() {
        let place = format!("document {}", index + 1);
        if document["apiVersion"] == "v1" && document["kind"] == "ConfigMap" {
            config_map(&place, &document, &mut found, notes)?;
        } else {
            found.extend(configuration(&place, document, notes)?);
        }
    }
    Ok(found)
}

/// All documents of a kind.
pub(super) fn all<'a>(documents: &'a [Document], kind: &str) -> impl Iterator<Item = &'a Document> {
    documents
        .iter()
        .filter(move |document| document.kind == kind)
}

/// The document of a kind that a cluster has only once.
pub(super) fn only<'a>(
    documents: &'a [Document],
    kind: &str,
) -> Result<Option<&'a Document>, ImportError> {
    let mut found = all(documents, kind);
    match (found.next(), found.next()) {
        (Some(first), Some(second)) => Err(ImportError::Twice {
            first: first.place.clone(),
            second: second.place.clone(),
        }),
        (found, _) => Ok(found),
    }
}

fn cut(text: &str) -> String {
    untrusted(text, Bound::RowMessage.limit())
}

fn parse(place: &str, text: &str) -> Result<Vec<Value>, ImportError> {
    let documents =
        yaml::documents(text, yaml::bounded()).map_err(|error| ImportError::NotYaml {
            place: place.to_owned(),
            message: cut(&error.to_string()),
        })?;
    let documents = documents.into_iter();
    Ok(documents.filter(|document| !document.is_null()).collect())
}

fn config_map(
    place: &str,
    config_map: &Value,
    found: &mut Vec<Document>,
    notes: &mut Vec<String>,
) -> Result<(), ImportError> {
    let name = config_map.pointer("/metadata/name").and_then(Value::as_str);
    let place = format!("{place}, ConfigMap {}", cut(name.unwrap_or_default()));
    for (key, value) in config_map["data"].as_object().into_iter().flatten() {
        match value.as_str().filter(|_| KEYS.contains(&key.as_str())) {
            Some(text) => {
                for document in parse(&format!("{place}, data.{key}"), text)? {
                    found.extend(configuration(&place, document, notes)?);
                }
            }
            None => notes.push(format!(
                "{place}: data.{key}: not needed, no configuration of kubeadm"
            )),
        }
    }
    Ok(())
}

fn configuration(
    place: &str,
    mut document: Value,
    notes: &mut Vec<String>,
) -> Result<Option<Document>, ImportError> {
    let text = |name: &str| cut(document[name].as_str().unwrap_or_default());
    let (given, kind) = (text("apiVersion"), text("kind"));
    if given.is_empty() || kind.is_empty() {
        return Err(ImportError::Untyped {
            place: place.to_owned(),
        });
    }
    let place = format!("{place}, {kind}");
    // Many projects have a kind of this name.
    let is_foreign = kind == CLUSTER && !given.starts_with("cluster.x-k8s.io/");
    let Some((kind, versions)) = KINDS
        .into_iter()
        .find(|(known, _)| *known == kind && !is_foreign)
    else {
        notes.push(format!(
            "{place}: not taken over, a ControlPlane has nothing of it"
        ));
        return Ok(None);
    };
    if !versions.contains(&given.as_str()) {
        let mut supported = versions.join(" or ");
        if versions == KUBEADM {
            supported += ", into which `kubeadm config migrate` converts older ones";
        }
        return Err(ImportError::Version {
            place,
            given,
            supported,
        });
    }
    if let Some(fields) = document.as_object_mut() {
        fields.retain(|name, _| name != "apiVersion" && name != "kind");
    }
    if given == V1BETA3 {
        let ignored = v1beta3::convert(&mut document).into_iter();
        notes.extend(ignored.map(|field| {
            format!("{place}: {field}: not taken over, kubeadm ignores it in v1beta3; write v1beta4 to have it")
        }));
    }
    if versions == KUBEADM || given.contains("cluster.x-k8s.io/") {
        if let Some(Value::Object(config)) = document.pointer_mut("/spec/kubeadmConfigSpec") {
            // First, so that an argument keeps an empty value.
            config.values_mut().for_each(v1beta3::list_arguments);
        }
        leave_out_empty(&mut document);
    }
    Ok(Some(Document {
        place,
        kind,
        fields: document,
    }))
}

/// Removes null and empty strings, which are the same as missing fields for kubeadm. Only the value
/// of an argument may be empty.
fn leave_out_empty(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, value| !value.is_null() && (*value != "" || name == "value"));
            fields.values_mut().for_each(leave_out_empty);
        }
        Value::Array(items) => items.iter_mut().for_each(leave_out_empty),
        _ => {}
    }
}
