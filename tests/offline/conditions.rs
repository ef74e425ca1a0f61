//! Conditions and events as users see them: through kstatus, in docs/conditions.md and in docs/events.md.

use jiff::Timestamp;
use proptest::prelude::*;
use proptest::sample::select;
use seedbed::bounds::Bound;
use seedbed::conditions::{
    ANNOUNCED, AVAILABLE, Conditions, ETCD_HEALTHY, EVENTS, READY, REASONS, RECONCILING, Reason,
    STALLED, State, TYPES,
};
use serde_json::{Value, json};

use crate::kstatus::{Verdict, verdict};
use crate::{generated, status_rules};

const NEEDED: [&str; 2] = [AVAILABLE, ETCD_HEALTHY];

fn types() -> Vec<&'static str> {
    TYPES.iter().map(|(name, _)| *name).collect()
}

fn object(conditions: Conditions, generation: i64) -> Value {
    let now = Timestamp::from_second(1_800_000_000).expect("in range");
    let stored = conditions.merged(&[], Some(2), now);
    json!({
        "metadata": {"generation": generation},
        "status": {"observedGeneration": 2, "conditions": stored},
    })
}

#[test]
fn the_first_visit_is_never_taken_for_done() {
    let mut conditions = Conditions::unknown(&types());
    conditions.set_ready(&NEEDED);
    assert_eq!(verdict(&object(conditions, 2)), Verdict::InProgress);
}

/// Flux looks right after it has applied the object, before any operator has.
#[test]
fn a_new_object_is_not_healthy() {
    for crd in seedbed::crd::all_crds() {
        let schema = json!(crd.spec.versions[0].schema);
        let status = &schema["openAPIV3Schema"]["properties"]["status"]["default"];
        let new = json!({"metadata": {"generation": 1}, "status": status});
        assert_eq!(verdict(&new), Verdict::InProgress, "{new}");
        assert_eq!(status_rules::health(&new), "Progressing", "{new}");
    }
}

#[test]
fn the_rules_of_scenarios_catch_a_failed_rollout_that_is_ready() {
    let mut conditions = Conditions::unknown(&types());
    conditions.set_ready(&[]);
    let mut failed = object(conditions, 2);
    assert!(status_rules::broken(&failed).is_empty());
    failed["spec"] = json!({"rollout": {"strategy": "InPlace"}});
    failed["status"]["rollout"] = json!({"phase": "Failed", "plan": {}, "settledGeneration": 1});
    let expected = [
        "a failed rollout is Stalled",
        "a change is not Ready or UpToDate before its last machine",
    ];
    assert_eq!(status_rules::broken(&failed), expected);
}

#[test]
fn a_status_of_an_older_spec_is_never_taken_for_done() {
    let mut conditions = Conditions::unknown(&types());
    for needed in NEEDED {
        conditions.set(needed, true, Reason::AsDesired, "");
    }
    conditions.set_ready(&NEEDED);
    assert_eq!(verdict(&object(conditions.clone(), 2)), Verdict::Current);
    assert_eq!(verdict(&object(conditions, 3)), Verdict::InProgress);
}

#[test]
fn the_rule_is_that_of_kstatus() {
    let with = |name: &str, status: &str| json!({"metadata": {}, "status": {"conditions": [{"type": name, "status": status}]}});
    assert_eq!(verdict(&with("Reconciling", "True")), Verdict::InProgress);
    assert_eq!(verdict(&with("Stalled", "True")), Verdict::Failed);
    assert_eq!(verdict(&with("Ready", "False")), Verdict::InProgress);
    assert_eq!(verdict(&with("Ready", "Unknown")), Verdict::InProgress);
    assert_eq!(verdict(&with("Ready", "True")), Verdict::Current);
    assert_eq!(verdict(&json!({"metadata": {}})), Verdict::Current);
    let deleted = json!({"metadata": {"deletionTimestamp": "2026-11-22T07:00:00Z"}});
    assert_eq!(verdict(&deleted), Verdict::Terminating);
}

proptest! {
    /// Whatever the other conditions are, kstatus reports `Current` exactly if `Ready` is true.
    #[test]
    fn done_is_said_exactly_when_it_is_ready(
        states in proptest::collection::vec(
            select(&[State::True, State::False, State::Unknown][..]),
            TYPES.len(),
        ),
        reason in select(REASONS),
    ) {
        let mut conditions = Conditions::unknown(&types());
        for (name, state) in types().into_iter().zip(states) {
            conditions.set(name, state, reason.0, "text");
        }
        conditions.set_ready(&NEEDED);
        let ready = conditions.state(READY);
        let whole = NEEDED.iter().all(|needed| conditions.state(needed) == Some(State::True));
        let stalled = conditions.state(STALLED) == Some(State::True);
        let reconciling = conditions.state(RECONCILING) == Some(State::True);
        let said = verdict(&object(conditions, 2));
        prop_assert_eq!(said == Verdict::Current, ready == Some(State::True));
        prop_assert!(said != Verdict::Current || (whole && !stalled && !reconciling));
        prop_assert_eq!(said == Verdict::Failed, stalled && !reconciling);
    }
}

#[test]
fn names_are_single_words_in_camel_case() {
    let reasons = REASONS
        .iter()
        .map(|(reason, meaning)| (reason.as_str(), *meaning));
    let events = EVENTS
        .iter()
        .map(|(reason, _, meaning)| (reason.event(String::new()).reason, *meaning));
    for (name, meaning) in reasons.chain(events).chain(TYPES.iter().copied()) {
        assert!(name.starts_with(|c: char| c.is_ascii_uppercase()), "{name}");
        assert!(name.chars().all(|c| c.is_ascii_alphanumeric()), "{name}");
        assert!(meaning.trim().ends_with('.'), "{name}: {meaning}");
    }
}

#[test]
fn docs_list_every_type_and_reason() {
    let mut text = "\
<!-- Generated from crates/core/src/conditions.rs by `UPDATE=1 cargo test --test offline conditions`; do not edit. -->
# Conditions

Every object has all conditions of its kind from the first reconcile on. Their status is `Unknown` while the operator
cannot check them. `Reconciling`, `Stalled` and `Paused` are normally false. `Ready` summarizes the others: it is true when these
three are false and everything that the object needs is in order. kstatus, Flux and
`kubectl wait --for=condition=Ready` come to the same result.

## Types

| Type | True means |
|---|---|
"
    .to_owned();
    for (name, meaning) in TYPES {
        text += &format!("| `{name}` | {} |\n", meaning.trim());
    }
    text += "\n## Reasons\n\n| Reason | Meaning |\n|---|---|\n";
    for (reason, meaning) in REASONS {
        text += &format!("| `{}` | {} |\n", reason.as_str(), meaning.trim());
    }
    generated::check("docs/conditions.md", &text);
}

#[test]
fn docs_list_every_event() {
    let announced = ANNOUNCED.map(|name| format!("`{name}`")).join(", ");
    let burst = Bound::EventsOfReason.limit();
    let mut text = format!(
        "\
<!-- Generated from crates/core/src/conditions/events.rs by `UPDATE=1 cargo test --test offline conditions`; do not edit. -->
# Events

`kubectl -n <namespace> events` lists them. They expire after an hour or so; what lasts is in the status of the object.
If an object has many with the same reason, the operator publishes {burst} at once, and then one every five minutes.

## Conditions

The operator publishes an event when one of these conditions becomes true, or false after it was true:
{announced}.
The event has the reason of the [condition](conditions.md), or its type, such as `Ready`, if everything is fine. It is a
Warning if a finding needs you, and otherwise Normal, as during a planned change.

## Findings

Each new [finding](monitoring.md#health-and-findings) that needs you is a Warning with its reason, such as `KubeletDown`.

## Other events

| Reason | Type | On | Meaning |
|---|---|---|---|
"
    );
    for (reason, kinds, meaning) in EVENTS {
        let event = reason.event(String::new());
        let type_ = if event.warning { "Warning" } else { "Normal" };
        text += &format!(
            "| `{}` | {type_} | {kinds} | {} |\n",
            event.reason,
            meaning.trim()
        );
    }
    generated::check("docs/events.md", &text);
}
