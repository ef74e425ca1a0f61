//! Rules of the Kubernetes API conventions, as kube-api-linter checks them on Go types.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use seedbed::bounds::Bound;
use serde_json::{Map, Value};

/// Keeps fields that the schema does not have.
const PRESERVE: &str = "x-kubernetes-preserve-unknown-fields";

/// Free-form fields: the end of their path, and the bounds that limit them instead of the schema.
const FREE_FORM: [(&str, &[Bound]); 2] = [
    (
        ".kubelet.config",
        &[
            Bound::FreeFormDepth,
            Bound::KubeletConfigurationBytes,
            Bound::ObjectBytes,
        ],
    ),
    (
        ".kubeProxy.config",
        &[Bound::FreeFormDepth, Bound::ObjectBytes],
    ),
];

/// What is wrong with the schema of a kind, one line each.
pub fn findings(crd: &CustomResourceDefinition) -> Vec<String> {
    let kind = &crd.spec.names.kind;
    let mut found = Vec::new();
    for version in &crd.spec.versions {
        let schema = serde_json::to_value(version.schema.as_ref().expect("has a schema"))
            .expect("a schema is JSON");
        let properties = &schema["openAPIV3Schema"]["properties"];
        for part in ["spec", "status"] {
            found.extend(schema_findings(part, &properties[part]));
        }
    }
    found
        .into_iter()
        .map(|line| format!("{kind} {line}"))
        .collect()
}

/// What is wrong with a schema, one line each.
pub fn schema_findings(path: &str, schema: &Value) -> Vec<String> {
    let mut found = Vec::new();
    visit(path, schema, true, &mut found);
    found
}

fn is_free_form(path: &str) -> bool {
    FREE_FORM
        .iter()
        .any(|(end, held_by)| path.ends_with(end) && !held_by.is_empty())
}

fn visit(path: &str, schema: &Value, described: bool, found: &mut Vec<String>) {
    let empty = Map::new();
    let fields = schema.as_object().unwrap_or(&empty);
    let has = |key: &str| fields.contains_key(key);
    let mut say = |ok: bool, text: &str| {
        if !ok {
            found.push(format!("{path}: {text}"));
        }
    };
    // That of the status keeps a new object from looking healthy.
    say(!has("default") || path == "status", "has a default");
    say(!has("nullable"), "is nullable");
    say(!described || has("description"), "no description");
    say(
        !has(PRESERVE) || is_free_form(path),
        "free form without a bound",
    );
    let format = schema["format"].as_str().unwrap_or_default();
    match schema["type"].as_str() {
        Some("string") => say(
            has("maxLength") || has("enum") || has("format"),
            "no maxLength",
        ),
        Some("integer") => {
            say(
                matches!(format, "int32" | "int64"),
                &format!("format {format}"),
            );
            // Status holds what was observed; the bounds are for what people write.
            if path.starts_with("spec") {
                say(has("minimum") && has("maximum"), "no minimum and maximum");
            }
        }
        Some("array") => {
            say(has("maxItems"), "no maxItems");
            say(has("x-kubernetes-list-type"), "no list type");
        }
        Some("object") if has("properties") => {
            // That Secret has to name the ControlPlane in turn.
            let reference = path.ends_with("Ref") && path != "spec.kubeconfigs[].secretRef";
            let namespace = !schema["properties"]["namespace"].is_null();
            say(!(reference && namespace), "names a namespace");
        }
        // The API server prunes all fields of such an object.
        Some("object") if !has("additionalProperties") && !has(PRESERVE) => {}
        Some("object") => say(
            has("maxProperties") || is_free_form(path),
            "no maxProperties",
        ),
        Some("boolean") => {}
        other => say(false, &format!("type {other:?}")),
    }
    if let Some(properties) = schema["properties"].as_object() {
        for (name, nested) in properties {
            visit(&format!("{path}.{name}"), nested, true, found);
        }
    }
    for (key, mark) in [("items", "[]"), ("additionalProperties", "{}")] {
        if let Some(nested) = fields.get(key) {
            visit(&format!("{path}{mark}"), nested, false, found);
        }
    }
}
