//! `crates/core/src/versions/configuration_types.json` has the same types as the fields of Kubernetes' Go structs.
//!
//! `UPDATE=1 cargo test --test oracles configuration_types` rewrites the file.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use testbed::build;

/// Kind of configuration, and the Go module and file that define it.
const SOURCES: [(&str, &str, &str); 2] = [
    (
        "KubeletConfiguration",
        "k8s.io/kubelet",
        "config/v1beta1/types.go",
    ),
    (
        "KubeProxyConfiguration",
        "k8s.io/kube-proxy",
        "config/v1alpha1/types.go",
    ),
];

#[test]
fn the_table_has_the_types_of_kubernetes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let table = root.join("crates/core/src/versions/configuration_types.json");
    let version = build::published(build::NEXT_RELEASE).replacen('1', "0", 1);
    let kinds = SOURCES.map(|(kind, module, file)| {
        let file = build::source(&format!("{module}@v{version}"))
            .unwrap()
            .join(file);
        let text = std::fs::read_to_string(file).unwrap();
        let fields = Types::read(&text).of(kind).unwrap();
        assert!(fields.as_object().unwrap().len() > 20, "{kind}");
        (kind.to_owned(), fields)
    });
    let found = Value::Object(kinds.into_iter().collect());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&table, format!("{found:#}\n")).unwrap();
    }
    let written: Value = serde_json::from_slice(&std::fs::read(&table).unwrap()).unwrap();
    assert_eq!(written, found, "UPDATE=1 rewrites the table");
}

/// The types of a Go file.
#[derive(Default)]
struct Types<'a> {
    /// JSON name and Go type of the fields of each struct.
    structs: BTreeMap<&'a str, Vec<(&'a str, &'a str)>>,
    /// The types behind other names.
    names: BTreeMap<&'a str, &'a str>,
}

impl<'a> Types<'a> {
    fn read(text: &'a str) -> Self {
        let mut types = Self::default();
        let mut current = "";
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            match words[..] {
                ["type", name, "struct", "{"] => current = name,
                ["type", name, kind] => {
                    types.names.insert(name, kind);
                }
                [_, kind, tag, ..] => {
                    if let Some(tag) = tag.strip_prefix("`json:\"") {
                        let name = tag.split([',', '"']).next().unwrap_or_default();
                        types.structs.entry(current).or_default().push((name, kind));
                    }
                }
                _ => {}
            }
        }
        types
    }

    /// A type as the table has it; `None` for types of other packages.
    fn of(&self, name: &str) -> Option<Value> {
        let name = name.trim_start_matches('*');
        if let Some(element) = name.strip_prefix("[]") {
            return Some(json!([self.of(element)?]));
        }
        if let Some(element) = name.strip_prefix("map[string]") {
            return Some(json!({"*": self.of(element)?}));
        }
        if let Some(fields) = self.structs.get(name) {
            let typed = |(field, kind): &(&str, &str)| Some(((*field).to_owned(), self.of(kind)?));
            return Some(Value::Object(fields.iter().filter_map(typed).collect()));
        }
        let kind = match self.names.get(name).copied().unwrap_or(name) {
            "string" => "string",
            "bool" => "bool",
            "int32" => "int32",
            "int64" => "int64",
            "float64" => "float",
            "metav1.Duration" => "duration",
            _ => return None,
        };
        Some(kind.into())
    }
}
