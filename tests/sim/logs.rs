//! What the controllers log of their decisions.

use std::io::{Read, Seek};
use std::sync::Arc;

use serde_json::{Value, json};
use tracing::Dispatch;
use tracing::subscriber::NoSubscriber;

use crate::script;

/// The fields of each line at level `info` or above while these commands run after a scenario, or else in an empty world.
fn logged(after: Option<&str>, commands: &str) -> Vec<Value> {
    // The earlier scenario is played once, and has to be over before lines count.
    drop(after.map(script::world));
    // With only one subscriber, tracing would let other tests' threads turn off the lines that they reach first.
    let _second = Dispatch::new(NoSubscriber::new());
    let file = Arc::new(tempfile::tempfile().unwrap());
    let subscriber = tracing_subscriber::fmt()
        .json()
        .flatten_event(true)
        .with_writer(Arc::clone(&file));
    let first = after.map_or_else(String::new, |scenario| format!("after {scenario}\n"));
    tracing::subscriber::with_default(subscriber.finish(), || script::told(&(first + commands)));
    let mut text = String::new();
    (&*file).rewind().unwrap();
    (&*file).read_to_string(&mut text).unwrap();
    let token = regex::Regex::new(r"\b[a-z0-9]{6}\.[a-z0-9]{16}\b|PRIVATE KEY").unwrap();
    assert_eq!(token.find(&text), None);
    let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
    lines.collect()
}

/// Exactly so many lines have all these `fields`.
#[track_caller]
fn assert_lines(lines: &[Value], expected: usize, fields: &Value) {
    let wanted = fields.as_object().unwrap();
    let matching = lines
        .iter()
        .filter(|line| wanted.iter().all(|(name, value)| line[name] == *value));
    assert_eq!(matching.count(), expected, "{fields} in {lines:#?}");
}

#[test]
fn a_founding_and_its_secrets_are_logged() {
    let lines = logged(None, "apply ha\nreconcile");
    assert_lines(
        &lines,
        1,
        &json!({"message": "recorded the founding of etcd", "name": "prod"}),
    );
    assert_lines(
        &lines,
        1,
        &json!({"message": "wrote a Secret", "secret": "prod-ca"}),
    );
}

#[test]
fn a_settled_cluster_logs_nothing() {
    assert_lines(&logged(Some("node-pool-joined"), "run 10m"), 0, &json!({}));
}

#[test]
fn a_held_membership_step_is_logged_once() {
    let commands = "unset ControlPlane prod spec.machines.3
annotate Secret prod-cp-2 seedbed.dev/release-requested=maintenance
run 5m";
    let lines = logged(Some("control-plane-healthy"), commands);
    let note =
        "cannot remove cp-2 from etcd yet: 3 voters are wanted, and none has taken its place yet";
    assert_lines(&lines, 1, &json!({"reason": "StepHeld", "note": note}));
}

#[test]
fn a_drain_that_waits_is_logged_once() {
    let commands = "set NodePool web spec.rollout={strategy: InPlace, drain: Always}
pod default/db-0 runs on w-1 and may not be evicted
set NodePool web spec.kubelet={config: {maxPods: 50}}
run 2m";
    let lines = logged(Some("node-pool-with-agents"), commands);
    assert_lines(
        &lines,
        1,
        &json!({"message": "took a step for a machine", "machine": "w-1"}),
    );
}

#[test]
fn the_join_of_a_worker_is_logged_without_its_token() {
    let lines = logged(Some("node-pool-waits"), "machine w-1 boots\nrun 20s");
    assert_lines(&lines, 1, &json!({"reason": "JoinGranted", "name": "web"}));
    assert_lines(&lines, 1, &json!({"message": "revoked a bootstrap token"}));
}

#[test]
fn the_steps_of_a_restore_are_logged() {
    let scenario = script::read("restore-quorum-lost");
    let (first, commands) = scenario.split_once('\n').unwrap();
    let lines = logged(first.strip_prefix("after "), commands);
    for step in ["Hold", "Record", "Finish"] {
        assert_lines(&lines, 1, &json!({"name": "rescue", "step": step}));
    }
}
