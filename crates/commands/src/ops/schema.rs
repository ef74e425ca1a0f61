//! What the CRDs say about single fields, for commands that have no API server to apply it.
//!
//! `resolve` checks everything that Seedbed relies on, and leaves sizes and some names to the API server. Those take only a few
//! forms of CEL rule, so this needs no interpreter. `tests/seed/crd_admission/bad_values.rs` compares with a real API server.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::bytes::RegexBuilder;
use seedbed_core::crd::all_crds;
use seedbed_core::domain::show;
use serde_json::Value;

pub use super::commit::refusals::broken_rules;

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
    let wrong = wrong_size(schema, value).or_else(|| wrong_form(schema, value));
    if let Some(message) = wrong.or_else(broken) {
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

/// A time that is not as RFC 3339 has it, or two entries of a list with one name.
fn wrong_form(schema: &Value, value: &Value) -> Option<String> {
    if let Some(text) = value.as_str().filter(|_| schema["format"] == "date-time") {
        let form = r"(?i)^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(.\d+)?(Z|[+-]\d\d:\d\d)$";
        let fix = || format!("is {}; write it as 2027-01-31T12:00:00Z", show(text));
        return (!matches(form, text)?).then(fix);
    }
    let [key] = &schema["x-kubernetes-list-map-keys"].as_array()?[..] else {
        return None;
    };
    let (key, mut seen) = (key.as_str()?, BTreeSet::new());
    let mut names = value
        .as_array()?
        .iter()
        .filter_map(|item| item[key].as_str());
    let twice = show(names.find(|name| !seen.insert(*name))?);
    Some(format!(
        "has two entries with the {key} {twice}; change one, or merge them"
    ))
}

fn matches(pattern: &str, text: &str) -> Option<bool> {
    // As in RE2, classes such as `\s` are ASCII.
    let pattern = RegexBuilder::new(pattern).unicode(false).build().ok()?;
    Some(pattern.is_match(text.as_bytes()))
}

/// Whether a text breaks `NAME.matches('…')`, which may have further conditions after `&&`, or `NAME in ['…']`.
fn breaks(expression: &str, name: &str, text: &str) -> Option<bool> {
    let test = expression.strip_prefix(name)?;
    if let Some(list) = test.strip_prefix(" in ") {
        let list: Vec<String> = serde_json::from_str(&list.replace('\'', "\"")).ok()?;
        return Some(list.iter().all(|one| one != text));
    }
    let (pattern, rest) = test.strip_prefix(".matches('")?.split_once("')")?;
    let is_needed = rest.is_empty() || (rest.starts_with(" && ") && !rest.contains("||"));
    Some(is_needed && !matches(&pattern.replace(r"\\", r"\"), text)?)
}

/// Applies what [`breaks`] knows, also inside `self.all(…)`, and rules that ask for exactly one of some fields. Passes over any other rule.
fn broken_rule(rule: &Value, value: &Value) -> Option<String> {
    let (expression, message) = (rule["rule"].as_str()?, rule["message"].as_str()?);
    if let Some(inner) = expression.strip_prefix("self.all(") {
        let (name, test) = inner.strip_suffix(')')?.split_once(", ")?;
        let items = value
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Value::as_str);
        let keys = value
            .as_object()
            .into_iter()
            .flat_map(|fields| fields.keys());
        let mut all = items.chain(keys.map(String::as_str));
        // Not quoted: a recipient may be an identity by mistake.
        let index = all.position(|text| breaks(test, name, text) == Some(true))?;
        return Some(format!("entry {} is wrong; {message}", index + 1));
    }
    match value {
        Value::String(text) => {
            breaks(expression, "self", text)?.then(|| format!("is {}; {message}", show(text)))
        }
        Value::Object(_) => {
            let disabled = expression.strip_prefix("(has(self.disabled) && self.disabled && ");
            let expression = match disabled.and_then(|rest| rest.split_once(") || ")) {
                Some((names, _))
                    if value["disabled"] == true
                        && !breaks(names, "self.name", value["name"].as_str()?)? =>
                {
                    return None;
                }
                Some((_, sources)) => sources,
                None => expression,
            };
            let has = |side: &str| {
                let (field, rest) = side.strip_prefix("has(self.")?.split_once(')')?;
                rest.is_empty().then(|| !value[field].is_null())
            };
            let sides = match expression.strip_suffix("].exists_one(x, x)") {
                Some(list) => list.strip_prefix('[')?.split(", "),
                None => expression
                    .contains(" != ")
                    .then(|| expression.split(" != "))?,
            };
            let given: Option<usize> = sides.map(|side| has(side).map(usize::from)).sum();
            (given? != 1).then(|| message.to_owned())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_resolves_but_the_api_refuses_is_a_violation() {
        let key = format!("age1{}", "q".repeat(58));
        let addon = |name| json!({"name": name, "content": "a"});
        let sum = |architecture: &str| json!({"url": {"sha256": {architecture: "a".repeat(64)}}});
        for (field, inner, good, bad) in [
            (
                "addons",
                "",
                json!([addon("a"), addon("b")]),
                json!([addon("a"), addon("a")]),
            ),
            (
                "backup",
                ".recipients",
                json!({"recipients": [key]}),
                json!({"recipients": [key, key.replace("age1", "age1yubikey1")]}),
            ),
            (
                "certificates",
                ".caValidity",
                json!({"caValidity": "100h"}),
                json!({"caValidity": "0000100h"}),
            ),
            (
                "certificates",
                ".extendCAsAfter",
                json!({"extendCAsAfter": "2027-01-01T00:00:00.5+01:00"}),
                json!({"extendCAsAfter": "2027-01-01T00:00Z"}),
            ),
            (
                "kubelet",
                ".source.url.sha256",
                json!({"source": sum("arm64")}),
                json!({"source": sum("riscv64")}),
            ),
        ] {
            let paths = |value| {
                let found = violations("ControlPlane", &json!({field: value}));
                Vec::from_iter(found.into_iter().map(|(path, _)| path))
            };
            assert_eq!(paths(good), [""; 0]);
            assert_eq!(paths(bad), [format!("spec.{field}{inner}")]);
        }
    }
}
