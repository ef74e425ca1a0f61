//! The table in docs/changes.md has a row for every field of every spec.

use std::collections::BTreeSet;

use seedbed::crd::all_crds;
use serde_json::Value;

use super::{quoted, read};

const EFFECTS: [&str; 6] = [
    "At once",
    "By agents",
    "Rollout",
    "Next use",
    "Boot",
    "Immutable",
];

/// Adds the paths of all fields below `path` that have no row. A row covers all that is below its field.
fn missing(schema: &Value, path: &str, rows: &mut Rows, found: &mut Vec<String>) {
    if rows.all.contains(path) {
        rows.unused.remove(path);
    } else if let Some(fields) = schema["properties"].as_object() {
        for (name, field) in fields {
            let below = format!("{path}.{name}");
            missing(field, below.trim_start_matches('.'), rows, found);
        }
    } else if schema["items"]["properties"].is_object() {
        missing(&schema["items"], &format!("{path}[]"), rows, found);
    } else {
        found.push(path.to_owned());
    }
}

struct Rows {
    all: BTreeSet<String>,
    unused: BTreeSet<String>,
}

#[test]
fn every_field_of_a_spec_says_how_a_change_arrives() {
    let page = read("docs/changes.md");
    let (_, table) = page.split_once("\n## Fields\n").unwrap();
    let lines = table.lines().take_while(|line| !line.starts_with("## "));
    let lines = lines.filter(|line| line.starts_with("| `"));
    let cells: Vec<Vec<&str>> = lines
        .map(|line| line.split('|').map(str::trim).collect())
        .collect();
    for row in &cells {
        assert!(EFFECTS.contains(&row[3]), "{row:?}");
    }
    // The spec of an EtcdRestore is immutable as a whole.
    for crd in all_crds()
        .into_iter()
        .filter(|crd| crd.spec.names.kind != "EtcdRestore")
    {
        let kind = &crd.spec.names.kind;
        let own = cells
            .iter()
            .filter(|row| row[2] == "all" || row[2].contains(kind.as_str()));
        let all: BTreeSet<String> = own.flat_map(|row| quoted(row[1])).collect();
        let unused = all.clone();
        let mut rows = Rows { all, unused };
        let schema = serde_json::to_value(&crd.spec.versions[0].schema).unwrap();
        let mut found = Vec::new();
        let spec = &schema["openAPIV3Schema"]["properties"]["spec"];
        missing(spec, "", &mut rows, &mut found);
        assert_eq!(found, [""; 0], "fields of {kind} without a row");
        assert!(rows.unused.is_empty(), "{kind} has no {:?}", rows.unused);
    }
}
