//! The queue and `rollout.waitFor`. The stages and the turn are searched in `membership_search`.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::turn::{Queued, admitted};
use super::wait_for::{FieldPath, InvalidPath, Observed, objection};
use crate::crd::WaitFor;

#[test]
fn machines_begin_within_their_limit_and_never_beside_another_group() {
    let queued = |name, pool, max_unavailable| Queued {
        name,
        pool,
        max_unavailable,
    };
    let queue = [
        queued("cp-1", None, 1),
        queued("cp-2", None, 1),
        queued("w-1", Some("web"), 3),
        queued("w-2", Some("web"), 3),
        queued("w-3", Some("web"), 3),
    ];
    assert_eq!(admitted(&queue, &[]), ["cp-1"]);
    assert!(admitted(&queue, &[None]).is_empty());
    assert_eq!(admitted(&queue, &[Some("web")]), ["w-1", "w-2"]);
    assert!(admitted(&queue, &[Some("db")]).is_empty());
}

fn objection_to(entry: &Value, objects: &[Value]) -> Option<String> {
    let entry: WaitFor = serde_json::from_value(entry.clone()).unwrap();
    let path = FieldPath::parse(&entry.field).unwrap();
    let observed = objects.iter().enumerate().map(|(index, object)| Observed {
        name: format!("o-{index}"),
        value: path.read(object),
    });
    objection(&entry, &observed.collect::<Vec<_>>())
}

#[test]
fn a_bad_value_holds_the_node_and_is_named() {
    let entry = json!({"apiVersion": "longhorn.io/v1beta2", "resource": "volumes", "field": "status.robustness", "notIn": ["degraded"]});
    let volume = |robustness: &str| json!({"status": {"robustness": robustness}});
    assert_eq!(objection_to(&entry, &[]), None);
    assert_eq!(objection_to(&entry, &[volume("healthy"), json!({})]), None);
    let found = objection_to(&entry, &[volume("healthy"), volume("degraded")]);
    assert_eq!(
        found.unwrap(),
        "status.robustness of volumes is degraded in o-1"
    );
    let misspelled = objection_to(&entry, &[json!({"status": {"robust": "degraded"}})]);
    assert_eq!(
        misspelled.unwrap(),
        "none of the volumes has a value in status.robustness"
    );
}

#[test]
fn with_in_every_object_needs_the_field() {
    let entry = json!({"apiVersion": "a.example/v1", "resource": "things", "field": ".status.conditions[type=a.example/Ready].status", "in": ["true"]});
    let conditions =
        json!([{"type": "Other", "status": false}, {"type": "a.example/Ready", "status": true}]);
    let ready = json!({"status": {"conditions": conditions}});
    assert_eq!(objection_to(&entry, std::slice::from_ref(&ready)), None);
    let found = objection_to(&entry, &[ready, json!({})]).unwrap();
    assert!(found.ends_with("is not set in o-1"), "{found}");
}

#[test]
fn other_path_languages_are_refused() {
    for text in [
        "",
        "a..b",
        "a.",
        "{.status.phase}",
        "a[0].b",
        "a[?(@.type==\"Ready\")]",
        "a[b=c]d",
        "a[b==c].d",
        "a[b=\"c\"].d",
        "a b",
    ] {
        assert_eq!(FieldPath::parse(text), Err(InvalidPath), "{text}");
    }
}

proptest! {
    #[test]
    fn a_path_of_plain_names_finds_its_value(names in prop::collection::vec("[a-zA-Z_-]{1,8}", 1..5)) {
        let object = names.iter().rev().fold(json!("found"), |inner, name| json!({name: inner}));
        let text = names.join(".");
        prop_assert_eq!(FieldPath::parse(&text).unwrap().read(&object), Some("found".to_owned()));
    }
}
