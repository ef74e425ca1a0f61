//! The limits of the schemas, for commands that have no API server to apply them.

use std::sync::LazyLock;

use serde_json::Value;

/// The schema of each kind's spec.
static SPECS: LazyLock<Vec<(String, Value)>> = LazyLock::new(|| {
    let of_kind = |crd: super::CustomResourceDefinition| {
        let mut schema = serde_json::to_value(&crd.spec.versions[0].schema).unwrap_or_default();
        (
            crd.spec.names.kind,
            schema["openAPIV3Schema"]["properties"]["spec"].take(),
        )
    };
    super::all_crds().into_iter().map(of_kind).collect()
});

/// Each field of a `spec` of this kind that is longer or shorter than its CRD allows: its path, and what is wrong.
#[doc(hidden)]
pub fn beyond_limits(kind: &str, spec: &Value) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for (_, schema) in SPECS.iter().filter(|(own, _)| own == kind) {
        check("spec", schema, spec, &mut found);
    }
    found
}

fn check(path: &str, schema: &Value, value: &Value, found: &mut Vec<(String, String)>) {
    let (count, keyword, unit) = match value {
        Value::String(text) => (text.chars().count(), "Length", "characters"),
        Value::Array(items) => (items.len(), "Items", "entries"),
        Value::Object(fields) => (fields.len(), "Properties", "entries"),
        _ => return,
    };
    let limit = |side: &str| usize::try_from(schema[format!("{side}{keyword}")].as_u64()?).ok();
    if let Some(most) = limit("max").filter(|most| count > *most) {
        let message = format!("has {count} {unit}, and the API takes at most {most}; shorten it");
        return found.push((path.to_owned(), message));
    }
    if limit("min").is_some_and(|least| count < least) {
        let message =
            format!("has {count} {unit}, too few for the API; fill it in, or leave it out");
        return found.push((path.to_owned(), message));
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        check(&format!("{path}[{index}]"), &schema["items"], item, found);
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        if let Some(inner) = schema["properties"]
            .get(name)
            .or(schema.get("additionalProperties"))
        {
            check(&format!("{path}.{name}"), inner, field, found);
        }
    }
}
