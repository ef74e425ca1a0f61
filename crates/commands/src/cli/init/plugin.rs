//! The network plugin of a new cluster, as an addon and the object with its content.

use std::error::Error;
use std::io::Write;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use seedbed_core::bounds::Bound;
use seedbed_core::builtin;
use seedbed_core::crd::BuiltinName;
use seedbed_core::workload::addon;
use seedbed_core::yaml::to_block_yaml;
use serde_json::json;

use crate::ops::apply::NOTED_BYTES;
use crate::ops::{input, warnings};

pub(super) enum Plugin {
    Flannel,
    None,
    /// The user's manifest.
    File {
        text: String,
        has_secrets: bool,
    },
}

/// What a manifest has of a plugin.
#[derive(Default)]
pub(super) struct Addon {
    /// Its lines in `spec.addons`.
    pub entry: String,
    pub document: String,
}

/// The line of `spec.addons` that leaves out an addon of the preset.
pub(super) fn disabled(name: &str) -> String {
    format!("  - {{name: {name}, disabled: true}}\n")
}

impl Plugin {
    /// Reads the value of `--cni`. `note` gets how the addon differs from the file.
    pub(super) fn read(given: &Path, note: impl Fn(&str)) -> Result<Self, String> {
        match given.to_str() {
            Some("flannel") => return Ok(Self::Flannel),
            Some("none") => return Ok(Self::None),
            _ => {}
        }
        let name = input::name(given);
        let bytes = input::read(given, Bound::ManifestBytes);
        let bytes = bytes.map_err(|error| format!("--cni {name} cannot be read: {error}; give flannel, none, or a file with the plugin's manifest"))?;
        let mut text = input::text(bytes)
            .ok_or_else(|| format!("--cni {name} is not text; give what kubectl apply takes"))?;
        let (objects, hooks) = addon::objects_and_hooks(text.as_bytes())
            .map_err(|error| format!("--cni {name} {error}"))?;
        for hook in &hooks {
            note(&warnings::hook(hook));
        }
        for namespace in warnings::lacking_namespaces(&objects) {
            note(&format!(
                "gets Namespace {namespace}, which its objects need"
            ));
            let object =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}});
            text.extend([
                "\n---\n",
                &to_block_yaml(&object).map_err(|error| error.to_string())?,
            ]);
        }
        Ok(Self::File {
            has_secrets: objects
                .iter()
                .chain(&hooks)
                .any(|object| object.kind == "Secret"),
            text,
        })
    }

    /// The content goes into an object with this `name`.
    pub(super) fn addon(&self, name: &str, namespace: &str) -> Result<Addon, Box<dyn Error>> {
        let (text, is_secret) = match self {
            Self::Flannel => return Ok(Addon::default()),
            Self::None => {
                return Ok(Addon {
                    entry: disabled(builtin::entry_name(BuiltinName::Flannel)),
                    ..Addon::default()
                });
            }
            Self::File { text, has_secrets } => (text, *has_secrets),
        };
        let (kind, reference, plain, binary) = match is_secret {
            true => ("Secret", "secretKeyRef", "stringData", "data"),
            false => ("ConfigMap", "configMapKeyRef", "data", "binaryData"),
        };
        let mut key = "network.yaml";
        // So that kubectl can apply it. Its annotation has the text with escapes.
        let content = if text.len() > NOTED_BYTES * 2 / 3 {
            let mut compressed = GzEncoder::new(Vec::new(), Compression::best());
            compressed.write_all(text.as_bytes())?;
            key = "network.yaml.gz";
            format!(
                "{binary}:\n  {key}: {}\n",
                STANDARD.encode(compressed.finish()?)
            )
        } else {
            to_block_yaml(&json!({plain: {key: text}}))?
        };
        Ok(Addon {
            entry: format!(
                "  - name: network\n    contentFrom:\n      {reference}: {{name: {name}, key: {key}}}\n"
            ),
            document: format!(
                "---\n# The network plugin.\napiVersion: v1\nkind: {kind}\nmetadata:\n  name: {name}\n  namespace: {namespace}\n{content}"
            ),
        })
    }
}
