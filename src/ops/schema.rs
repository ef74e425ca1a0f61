//! What the CRDs say about single fields, for commands that have no API server to apply it.
//!
//! `resolve` checks everything that Seedbed relies on, and leaves sizes and some names to the API server. Those take only two
//! forms of CEL rule, so this needs no interpreter. `tests/seed/crd_admission/bad_values.rs` compares with a real API server.

use std::sync::LazyLock;

use regex::bytes::RegexBuilder;
use serde_json::Value;

use crate::crd::all_crds;
use crate::domain::show;

/// The schema of each kind's spec.
static SPECS: LazyLock<Vec<(String, Value)>> = LazyLock::new(|| {
    let specs = all_crds().into_iter().map(|crd| {
        let mut schema = serde_json::to_value(&crd.spec.versions[0].schema).unwrap_or_default();
        let spec = schema["openAPIV3Schema"]["properties"]["spec"].take();
        (crd.spec.names.kind, spec)
    });
    specs.collect()
});

/// Each field of a `spec` of this kind that its CRD refuses: its path, and what is wrong.
pub fn violations(kind: &str, spec: &Value) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for (_, schema) in SPECS.iter().filter(|(own, _)| own == kind) {
        check("spec", schema, spec, &mut found);
    }
    found
}

fn check(path: &str, schema: &Value, value: &Value, found: &mut Vec<(String, String)>) {
    let rules = schema["x-kubernetes-validations"].as_array();
    let broken = || rules?.iter().find_map(|rule| broken_rule(rule, value));
    if let Some(message) = wrong_size(schema, value).or_else(broken) {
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

fn wrong_size(schema: &Value, value: &Value) -> Option<String> {
    let (count, keyword, unit) = match value {
        Value::String(text) => (text.chars().count(), "Length", "characters"),
        Value::Array(items) => (items.len(), "Items", "entries"),
        Value::Object(fields) => (fields.len(), "Properties", "entries"),
        _ => return None,
    };
    let limit = |side: &str| usize::try_from(schema[format!("{side}{keyword}")].as_u64()?).ok();
    match (limit("min"), limit("max")) {
        (_, Some(most)) if count > most => Some(format!(
            "has {count} {unit}, and the API takes at most {most}; shorten it"
        )),
        (Some(least), _) if count < least => Some(format!(
            "has {count} {unit}, too few for the API; fill it in, or leave it out"
        )),
        _ => None,
    }
}

/// Applies `self.matches('…')` and `has(self.a) != has(self.b)`, and passes over any other rule.
fn broken_rule(rule: &Value, value: &Value) -> Option<String> {
    let (expression, message) = (rule["rule"].as_str()?, rule["message"].as_str()?);
    match value {
        Value::String(text) => {
            let (pattern, rest) = expression
                .strip_prefix("self.matches('")?
                .split_once('\'')?;
            let pattern = (rest == ")").then(|| pattern.replace(r"\\", r"\"))?;
            // As in RE2, classes such as `\s` are ASCII.
            let pattern = RegexBuilder::new(&pattern).unicode(false).build().ok()?;
            (!pattern.is_match(text.as_bytes())).then(|| format!("is {}; {message}", show(text)))
        }
        Value::Object(_) => {
            let has = |side: &str| {
                let (field, rest) = side.strip_prefix("has(self.")?.split_once(')')?;
                rest.is_empty().then(|| !value[field].is_null())
            };
            let (one, other) = expression.split_once(" != ")?;
            (has(one)? == has(other)?).then(|| message.to_owned())
        }
        _ => None,
    }
}
