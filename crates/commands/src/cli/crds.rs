//! `seedbed crds`.

use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;

use clap::Args;
use seedbed_core::crd::all_crds;
use seedbed_core::yaml::to_yaml;
use serde_json::{Value, json};

use crate::ops::Result;

/// Print the CustomResourceDefinitions, for kubectl apply.
#[derive(Args)]
pub(super) struct Crds {
    /// Write a JSON schema of each kind into this directory instead, such as controlplane_v1alpha1.json, for editors and
    /// kubeconform. The schemas forbid unknown fields.
    #[arg(long, value_name = "DIR")]
    json_schema: Option<PathBuf>,
}

pub(super) fn crds(args: &Crds) -> Result<()> {
    let mut out = io::stdout().lock();
    for crd in all_crds() {
        let Some(folder) = &args.json_schema else {
            write!(out, "---\n{}", to_yaml(&crd)?)?;
            continue;
        };
        let (kind, version) = (&crd.spec.names.kind, &crd.spec.versions[0]);
        let mut schema = json!(version.schema)["openAPIV3Schema"].take();
        close(&mut schema);
        schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
        schema["required"] = json!(["apiVersion", "kind", "spec"]);
        schema["properties"]["apiVersion"] =
            json!({"enum": [format!("{}/{}", crd.spec.group, version.name)]});
        schema["properties"]["kind"] = json!({"enum": [kind]});
        schema["properties"]["metadata"] = json!({"type": "object"});
        let file = folder.join(format!("{}_{}.json", kind.to_lowercase(), version.name));
        let written =
            fs::create_dir_all(folder).and_then(|()| fs::write(&file, format!("{schema:#}\n")));
        written.map_err(|error| format!("{} cannot be written: {error}", file.display()))?;
    }
    Ok(())
}

/// Turns Kubernetes' dialect of OpenAPI into JSON Schema. The API server prunes unknown fields, and drops a null.
fn close(schema: &mut Value) {
    let Some(fields) = schema.as_object_mut() else {
        return;
    };
    if fields.contains_key("properties")
        && !fields.contains_key("x-kubernetes-preserve-unknown-fields")
    {
        fields.entry("additionalProperties").or_insert(false.into());
    }
    if fields.contains_key("x-kubernetes-int-or-string") {
        fields.insert("type".to_owned(), json!(["integer", "string"]));
    }
    if let Some((_, type_)) = fields
        .remove("nullable")
        .zip(fields.get_mut("type").filter(|type_| type_.is_string()))
    {
        *type_ = json!([type_, "null"]);
    }
    fields.retain(|name, _| !name.starts_with("x-kubernetes-"));
    for (name, inner) in fields {
        match (name.as_str(), inner) {
            ("properties", Value::Object(properties)) => properties.values_mut().for_each(close),
            ("items" | "additionalProperties", inner) => close(inner),
            _ => {}
        }
    }
}
