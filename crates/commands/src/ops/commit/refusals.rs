//! The changes of an object that a seed refuses, as far as its files show that.

use std::sync::LazyLock;

use kube_cel::{CompiledSchema, ErrorKind, Validator, apply_defaults, compile_schema};
use seedbed_core::crd::all_crds;
use seedbed_core::domain::{elements, show};
use serde_json::{Value, json};

use super::documents::{Documents, Key};

/// Each kind with its schema, as written and compiled.
static SCHEMAS: LazyLock<Vec<(String, Value, CompiledSchema)>> = LazyLock::new(|| {
    let schemas = all_crds().into_iter().map(|crd| {
        let schema = json!(crd.spec.versions[0].schema)["openAPIV3Schema"].take();
        let compiled = compile_schema(&schema);
        (crd.spec.names.kind, schema, compiled)
    });
    schemas.collect()
});

/// Why the seed refuses the `new` objects with these keys, one line each.
pub(crate) fn of_objects<'a>(
    old: &Documents,
    new: &Documents,
    keys: impl Iterator<Item = &'a Key>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for key in keys {
        let (before, Some(after)) = (old.get(key), new.get(key)) else {
            continue;
        };
        let found = broken_rules(after, before)
            .into_iter()
            .chain(before.and_then(|before| moved_member(before, after)));
        lines.extend(found.map(|why| format!("{key}: {why}")));
    }
    lines
}

/// The rules of its CRD that an object breaks, with their messages. `old` is the stored one, whose machines run its version.
pub fn broken_rules(new: &Value, old: Option<&Value>) -> Vec<String> {
    let Some((_, schema, compiled)) = SCHEMAS.iter().find(|(kind, ..)| new["kind"] == *kind) else {
        return Vec::new();
    };
    let stored = |object: &Value| {
        let status = json!({"version": old.unwrap_or(object)["spec"]["version"].as_str().unwrap_or_default()});
        let mut object =
            json!({"metadata": object["metadata"], "spec": without_nulls(&object["spec"])});
        if old.is_some() && new["kind"] == "ControlPlane" {
            object["status"] = status;
        }
        apply_defaults(schema, &object)
    };
    let found =
        Validator::new().validate_compiled(compiled, &stored(new), old.map(stored).as_ref());
    let errors = found
        .err()
        .map(|errors| errors.into_vec())
        .unwrap_or_default();
    // A rule that cannot be evaluated has met a value of the wrong type, which the parser names.
    let broken = errors
        .into_iter()
        .filter(|error| error.kind == ErrorKind::ValidationFailure);
    broken
        .map(|error| {
            format!("{}: {}", error.field_path, error.message)
                .trim_start_matches(": ")
                .to_owned()
        })
        .collect()
}

/// As the API server drops them.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(_, field)| !field.is_null())
            .map(|(name, field)| (name.clone(), without_nulls(field)))
            .collect(),
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        other => other.clone(),
    }
}

/// The operator refuses another address for a machine with an etcd member.
fn moved_member(old: &Value, new: &Value) -> Option<String> {
    let spec = &old["spec"];
    let has_members = old["kind"] != "NodePool"
        && ["external", "clusterRef"]
            .iter()
            .all(|other| spec["etcd"][other].is_null());
    let count = spec["replicas"]
        .as_u64()
        .or(spec["size"].as_u64())
        .unwrap_or(3);
    let mut members =
        elements(&spec["machines"]).take(usize::try_from(count).ok().filter(|_| has_members)?);
    members.find_map(|member| {
        let now = elements(&new["spec"]["machines"]).find(|machine| machine["name"] == member["name"] && machine["address"] != member["address"])?;
        let [name, address] = ["name", "address"].map(|field| show(now[field].as_str().unwrap_or_default()));
        Some(format!(
            "spec.machines: {name} has the address {address}, but an etcd member keeps its address for life; put it back, or give the machine another name"
        ))
    })
}
