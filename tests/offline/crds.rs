//! The generated CRDs and their reference match the types in `src/crd`, and follow the Kubernetes API conventions.
//! `UPDATE=1 cargo test --test offline crds` rewrites them.

mod lint;
mod reference;

use std::path::Path;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use seedbed::crd::all_crds;
use seedbed::yaml::to_yaml;

use crate::generated;

/// Size limit of a CRD as JSON. `kubectl apply` copies that into an annotation of at most 262,144 bytes.
const LARGEST_CRD_BYTES: usize = 120 * 1024;

/// Folders with a copy of every CRD.
const COPIES: [&str; 2] = ["config/crd", "charts/seedbed/files/crds"];

fn file_name(crd: &CustomResourceDefinition) -> String {
    format!("{}_{}.yaml", crd.spec.group, crd.spec.names.plural)
}

fn text(crd: &CustomResourceDefinition) -> String {
    let yaml = to_yaml(crd).expect("a CRD is YAML");
    format!(
        "# Generated from src/crd by `UPDATE=1 cargo test --test offline crds`; do not edit.\n{yaml}"
    )
}

#[test]
fn stored_copies_are_those_of_the_types() {
    for folder in COPIES {
        for crd in all_crds() {
            generated::check(Path::new(folder).join(file_name(&crd)), &text(&crd));
        }
    }
}

#[test]
fn every_crd_fits_client_side_apply() {
    for crd in all_crds() {
        let size = serde_json::to_vec(&crd).expect("a CRD is JSON").len();
        assert!(
            size <= LARGEST_CRD_BYTES,
            "{}: {size} bytes",
            file_name(&crd)
        );
    }
}

#[test]
fn schemas_follow_the_api_conventions() {
    let mut findings = Vec::new();
    for crd in all_crds() {
        findings.extend(lint::findings(&crd));
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn the_lint_sees_what_is_wrong() {
    let bad = serde_json::json!({
        "type": "object",
        "description": "Bad.",
        "properties": {
            "text": {"type": "string", "description": "No bound.", "default": "a"},
            "list": {"type": "array", "description": "No bound.", "items": {"type": "string", "nullable": true}},
            "count": {"type": "integer", "format": "uint32", "description": "Bad format."},
            "map": {"type": "object", "additionalProperties": {"type": "string", "maxLength": 1}},
            "free": {"type": "object", "description": "Any form.", "x-kubernetes-preserve-unknown-fields": true},
            "someRef": {"type": "object", "description": "Leaves.", "properties": {"namespace": {"type": "boolean", "description": "No."}}},
        },
    });
    let found = lint::schema_findings("spec", &bad).join("\n");
    for words in [
        "spec.text: no maxLength",
        "spec.text: has a default",
        "spec.list: no maxItems",
        "spec.list: no list type",
        "spec.list[]: is nullable",
        "spec.count: format uint32",
        "spec.count: no minimum",
        "spec.map: no maxProperties",
        "spec.map: no description",
        "spec.free: no maxProperties",
        "spec.free: free form without a bound",
        "spec.someRef: names a namespace",
    ] {
        assert!(found.contains(words), "{words:?} is not among\n{found}");
    }
}

#[test]
fn names_are_those_that_people_type() {
    let rows: Vec<String> = all_crds()
        .iter()
        .map(|crd| {
            let names = &crd.spec.names;
            let short = names.short_names.clone().unwrap_or_default().join(",");
            let categories = names.categories.clone().unwrap_or_default().join(",");
            format!("{} {short} {categories}", names.kind)
        })
        .collect();
    assert_eq!(
        rows,
        [
            "ControlPlane cp seedbed",
            "EtcdCluster etcdc seedbed",
            "NodePool np seedbed",
            "EtcdRestore  seedbed"
        ]
    );
}

#[test]
fn every_kind_has_status_and_those_with_machines_scale() {
    for crd in all_crds() {
        for version in &crd.spec.versions {
            let subresources = version.subresources.as_ref().expect("has subresources");
            assert!(subresources.status.is_some(), "{}", file_name(&crd));
            if crd.spec.names.kind == "EtcdRestore" {
                continue;
            }
            let scale = subresources.scale.as_ref().expect("has /scale");
            assert_eq!(
                scale.label_selector_path.as_deref(),
                Some(".status.selector")
            );
            assert_eq!(scale.status_replicas_path, ".status.replicas");
        }
    }
}

#[test]
fn the_field_reference_is_that_of_the_types() {
    generated::check("docs/api.md", &reference::markdown(&all_crds()));
}
