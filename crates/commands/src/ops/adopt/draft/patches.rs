//! The patches that turn what Seedbed renders into what a machine has. Pure.

use seedbed_core::domain::elements;
use seedbed_core::machine::MachinePod;
use seedbed_core::yaml::to_yaml;
use serde_json::{Map, Value, json};

use crate::ops::adopt::meaning::{self, Pod, merge_key, values};

/// Entries of `patches` for a static pod. They never name the component's image, which would stay through upgrades.
pub(super) fn of_pod(pod: MachinePod, rendered: &[u8], found: &[u8]) -> Vec<Value> {
    let words = meaning::document(rendered)["spec"]["containers"][0]["command"].clone();
    let [rendered, found] = [rendered, found].map(|manifest| Pod::new(pod, manifest));
    let differs = |name: &str| values(&rendered.flags, name) != values(&found.flags, name);
    let mut operations = Vec::new();
    let words: Vec<&str> = elements(&words).filter_map(Value::as_str).collect();
    for (index, word) in words.iter().enumerate().skip(1).rev() {
        if word
            .trim_start_matches('-')
            .split('=')
            .next()
            .is_some_and(differs)
        {
            // Another release may have the flag elsewhere. Then the patch fails, and removes no other.
            let path = format!("/spec/containers/0/command/{index}");
            operations.push(json!({"op": "test", "path": path, "value": word}));
            operations.push(json!({"op": "remove", "path": path}));
        }
    }
    for flag in found.flags.iter().filter(|flag| differs(&flag.name)) {
        let word = format!("--{}={}", flag.name, flag.value);
        operations
            .push(json!({"op": "add", "path": "/spec/containers/0/command/-", "value": word}));
    }
    let mut rest = difference(&rendered.rest, &found.rest, Some(""));
    let containers = rest
        .as_mut()
        .and_then(|it| it.pointer_mut("/spec/containers")?.as_array_mut());
    if let Some(containers) = containers {
        // A patch also says their order.
        let own = containers.iter().position(|it| it["name"] == pod.name());
        let mut own = own.map_or_else(
            || json!({"name": pod.name()}),
            |index| containers.remove(index),
        );
        own.as_object_mut().map(|fields| fields.remove("image"));
        containers.insert(0, own);
    }
    let flags =
        (!operations.is_empty()).then(|| entry(pod.name(), Some("JSON"), &operations.into()));
    flags
        .into_iter()
        .chain(rest.map(|rest| entry(pod.name(), None, &rest)))
        .collect()
}

/// The same for the configuration of a kubelet.
pub(super) fn of_kubelet(rendered: &[u8], found: &[u8]) -> Option<Value> {
    let [rendered, found] = [rendered, found].map(meaning::kubelet_config);
    let patch = difference(&rendered, &found, None)?;
    Some(entry("kubeletconfiguration", Some("Merge"), &patch))
}

fn entry(target: &str, kind: Option<&str>, patch: &Value) -> Value {
    json!({"target": target, "type": kind, "patch": to_yaml(patch).unwrap_or_else(|_| patch.to_string())})
}

/// A strategic patch for a `field` with this name, or else a merge patch. `None`: both are the same.
fn difference(from: &Value, to: &Value, field: Option<&str>) -> Option<Value> {
    match (from, to, field.and_then(merge_key)) {
        _ if from == to => None,
        (Value::Object(old), Value::Object(new), _) => {
            let changed = old.keys().chain(new.keys()).filter_map(|name| {
                let patch = difference(&from[name], &to[name], field.map(|_| &**name))?;
                Some((name.clone(), patch))
            });
            Some(changed.collect::<Map<_, _>>().into())
        }
        (Value::Array(old), Value::Array(new), Some(key)) => {
            let changed = new.iter().filter_map(|element| {
                let before = old.iter().find(|it| it[key] == element[key]);
                let mut patch = difference(before.unwrap_or(&Value::Null), element, Some(""))?;
                patch
                    .as_object_mut()?
                    .insert(key.to_owned(), element[key].clone());
                Some(patch)
            });
            let gone = old
                .iter()
                .filter(|one| new.iter().all(|it| it[key] != one[key]));
            Some(
                changed
                    .chain(gone.map(|one| json!({key: one[key], "$patch": "delete"})))
                    .collect(),
            )
        }
        _ => Some(to.clone()),
    }
}
