//! Compares two versions of an object field by field. Pure.

use std::collections::{BTreeMap, BTreeSet};

use kube::{Resource, ResourceExt};
use seedbed_core::domain::{elements, sha256_hex};
use seedbed_core::json_text;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::ops::apply::LAST_APPLIED;
use crate::ops::manifest::{Manifest, title};

/// The key under which a list has the names of its entries.
const ORDER: &str = " (order)";

/// A value that differs. `Null` is a field that is not set.
pub(super) struct Field {
    /// Such as `spec.machines[cp-1].address`.
    pub path: String,
    pub old: Value,
    pub new: Value,
}

/// What people write of each object, with its title.
pub(super) fn trees(manifest: &Manifest) -> Vec<(String, Value)> {
    let all = objects(manifest).into_iter();
    all.map(|(title, object)| (title, tree(&object))).collect()
}

/// With what presets supply, so that raising one shows as the fields that change.
fn objects(manifest: &Manifest) -> Vec<(String, Value)> {
    fn entry<K: Resource<DynamicType = ()> + Serialize>(object: &K) -> (String, Value) {
        (title(object), json!(object))
    }
    let manifest = manifest.expanded();
    (manifest.control_planes.iter().map(entry))
        .chain(manifest.etcd_clusters.iter().map(entry))
        .chain(manifest.node_pools.iter().map(entry))
        .chain(manifest.config_maps.values().map(entry))
        .chain(manifest.secrets.values().map(entry))
        .collect()
}

fn tree(object: &Value) -> Value {
    let mut tree = json!({});
    for part in ["spec", "data", "binaryData"] {
        tree[part] = keyed(&object[part]);
    }
    for part in ["labels", "annotations"] {
        let entries = object["metadata"][part].as_object().into_iter().flatten();
        for (key, value) in entries.filter(|(key, _)| *key != LAST_APPLIED) {
            tree["metadata"][part][format!("[{key}]")] = value.clone();
        }
    }
    tree
}

/// Turns each list of objects into a map, so that an entry which is added does not seem to change all that follow.
fn keyed(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(key, field)| (key.clone(), keyed(field)));
            Value::Object(fields.collect())
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            let key_of = |key: &&str| {
                let names = items.iter().filter_map(|item| item[key].as_str());
                BTreeSet::from_iter(names).len() == items.len()
            };
            let key = ["name", "path"].into_iter().find(key_of);
            let (mut map, mut order) = (Map::new(), Vec::new());
            for (index, mut item) in items.iter().map(keyed).enumerate() {
                let name = key.and_then(|key| item.as_object_mut()?.remove(key));
                let name = name.map_or(index.to_string(), |it| {
                    it.as_str().unwrap_or_default().to_owned()
                });
                map.insert(format!("[{name}]"), item);
                order.push(name);
            }
            map.insert(ORDER.to_owned(), order.into());
            Value::Object(map)
        }
        other => other.clone(),
    }
}

pub(super) fn changed(old: &Value, new: &Value) -> Vec<Field> {
    let mut fields = Vec::new();
    compare(String::new(), old, new, &mut fields);
    fields
}

fn compare(path: String, old: &Value, new: &Value, fields: &mut Vec<Field>) {
    // A list of objects is a map here, unless it is empty.
    let has_no_entries =
        |side: &Value| side.is_null() || side.as_array().is_some_and(Vec::is_empty);
    let are_maps = [old, new]
        .iter()
        .all(|side| side.is_object() || has_no_entries(side));
    let sides = [old, new].into_iter().filter_map(Value::as_object);
    let keys = BTreeSet::from_iter(sides.flat_map(Map::keys).filter(|_| are_maps));
    for key in &keys {
        let dot = if path.is_empty() || key.starts_with(['[', ' ']) {
            ""
        } else {
            "."
        };
        compare(format!("{path}{dot}{key}"), &old[key], &new[key], fields);
    }
    let common = |one: &Value, other: &Value| {
        Value::from_iter(
            elements(one)
                .filter(|name| elements(other).any(|it| it == *name))
                .cloned(),
        )
    };
    let [old, new] = match path.ends_with(ORDER) {
        _ if !keys.is_empty() => return,
        true => [common(old, new), common(new, old)],
        false => [old.clone(), new.clone()],
    };
    if old != new {
        fields.push(Field { path, old, new });
    }
}

/// A cluster's objects as somebody has last seen them: a hash of each field, by the object's title and the field's path.
/// `Default`: nothing is known.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Seen(BTreeMap<String, BTreeMap<String, String>>);

impl Seen {
    pub(crate) fn of(manifest: &Manifest) -> Self {
        Self::of_objects(objects(manifest))
    }

    /// For somebody without a record: whatever was not applied from a file counts as a later change.
    pub(crate) fn last_applied(manifest: &Manifest) -> Self {
        fn as_applied<K: ResourceExt + DeserializeOwned>(object: &mut K) {
            let noted = object.annotations().get(LAST_APPLIED);
            if let Some(Ok(applied)) = noted.map(|text| json_text::from_slice(text.as_bytes())) {
                *object = applied;
            }
        }
        let mut applied = manifest.clone();
        applied.control_planes.iter_mut().for_each(as_applied);
        applied.etcd_clusters.iter_mut().for_each(as_applied);
        applied.node_pools.iter_mut().for_each(as_applied);
        applied.config_maps.values_mut().for_each(as_applied);
        applied.follow_presets();
        Self::of(&applied)
    }

    fn of_objects(objects: Vec<(String, Value)>) -> Self {
        let hashes = |(title, object): (String, Value)| {
            let all = changed(&Value::Null, &tree(&object)).into_iter();
            (
                title,
                all.filter_map(|it| Some((it.path, hash(&it.new)?)))
                    .collect(),
            )
        };
        Self(objects.into_iter().map(hashes).collect())
    }

    /// Whether the cluster had another value here when it was seen.
    pub(super) fn has_missed(&self, title: &str, field: &Field) -> bool {
        let seen = self.0.get(title).and_then(|fields| fields.get(&field.path));
        !self.0.is_empty() && !field.path.ends_with(ORDER) && seen != hash(&field.old).as_ref()
    }
}

fn hash(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| format!("{:.16}", sha256_hex(value.to_string())))
}
