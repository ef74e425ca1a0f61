use seedbed_core::machine::RestartStep;
use serde_json::{Value, json};

use super::*;
use crate::minimal;

fn object(rollout: Value) -> ControlPlane {
    let machine =
        |name: &str, runs: &str| json!({"name": name, "revision": "b", "runningRevision": runs});
    minimal::three_machines(json!({
        "metadata": {"namespace": "clusters"},
        "status": {
            "machines": [
                machine("cp-1", "a"), machine("cp-2", "b"), machine("cp-3", "a"),
                {"name": "cp-10", "spare": true},
            ],
            "rollout": rollout,
        },
    }))
}

fn rollout(phase: &str) -> Value {
    let planned = |name: &str| json!({"name": name, "revision": "b"});
    json!({"phase": phase, "message": "approve with: this", "plan": {
        "hash": "0123456789abcdef", "from": "v1.37.0", "to": "v1.37.1",
        "machines": [planned("cp-2"), planned("cp-3"), planned("cp-1")],
    }})
}

#[test]
fn each_machine_and_what_to_type_are_shown() {
    let object = object(rollout("AwaitingApproval"));
    let expected = "ControlPlane clusters/prod: waiting for approval, v1.37.0 to v1.37.1\n  \
                    cp-1   outdated\n  cp-2   up to date\n  cp-3   outdated, next\n  cp-10  spare\n\
                    approve with: this\n";
    assert_eq!(text(&View::from(&object)), expected);
}

#[test]
fn the_machine_that_is_changed_says_how_far_it_is() {
    let mut rolling = rollout("Rolling");
    (rolling["machine"], rolling["step"]) = (json!("cp-3"), json!("Replace"));
    let text = text(&View::from(&object(rolling)));
    assert!(text.contains("cp-3   is being replaced\n"), "{text}");
    assert!(text.contains("cp-1   outdated\n"), "{text}");
    let mut pulling = rollout("Rolling");
    (pulling["machine"], pulling["step"]) = (json!("cp-3"), json!("Pull"));
    let text = super::text(&View::from(&object(pulling)));
    let next = "cp-3   outdated, about to be changed\n";
    assert!(text.contains(next), "no image may be missing: {text}");
}

#[test]
fn what_follows_of_an_upgrade_is_shown() {
    let mut rolling = rollout("Rolling");
    rolling["plan"]["releases"] = json!(["v1.36.8", "v1.37.1"]);
    let text = text(&View::from(&object(rolling)));
    let line = "\n  all machines get v1.36.8, then v1.37.1\n  no way back: for etcd, ";
    assert!(text.contains(line), "{text}");
}

/// Steps are shown in the words that the agent uses.
#[test]
fn what_an_agent_does_is_shown_before_it_begins() {
    let mut held = rollout("Held");
    held["plan"]["strategy"] = json!("InPlace");
    for planned in held["plan"]["machines"].as_array_mut().unwrap() {
        planned["steps"] = json!(["write a.yaml", "restart kube-apiserver"]);
    }
    let mut rolling = held.clone();
    rolling["phase"] = json!("Rolling");
    (rolling["machine"], rolling["step"]) = (json!("cp-3"), json!("Restart"));
    let steps = "write a.yaml, restart kube-apiserver\n";
    let text = [held, rolling].map(|rollout| text(&View::from(&object(rollout))));
    let has = |text: &str, line: &str| assert!(text.contains(line), "{text}");
    has(&text[0], &format!("cp-3   outdated, next: {steps}"));
    has(&text[0], "cp-2   up to date\n");
    has(&text[1], "updating machines in place");
    has(&text[1], &format!("cp-3   is being changed: {steps}"));
    has(&text[1], &format!("cp-1   outdated: {steps}"));
}

/// The machine runs the published machine config.
#[test]
fn a_machine_that_waits_for_another_kubelet_is_outdated() {
    let mut rolling = rollout("Rolling");
    rolling["plan"]["strategy"] = json!("InPlace");
    let version = minimal::VERSION.parse().unwrap();
    for step in [RestartStep::Fetch(version), RestartStep::Installed(version)] {
        rolling["plan"]["machines"][0]["steps"] = json!([step.to_string(), "restart kubelet"]);
        let text = |runs: &str| {
            let mut object = object(rolling.clone());
            let machine = &mut object.status.as_mut().unwrap().machines[1];
            machine.kubelet_version = Some(runs.to_owned());
            text(&View::from(&object))
        };
        let outdated = format!("cp-2   outdated, next: {step}, restart kubelet\n");
        assert!(text("v1.37.0").contains(&outdated), "{}", text("v1.37.0"));
        assert!(text(minimal::VERSION).contains("cp-2   up to date\n"));
    }
}

#[test]
fn machines_of_an_etcd_cluster_are_shown_alike() {
    let mut object: EtcdCluster = minimal::etcd_cluster(json!({
        "metadata": {"namespace": "clusters"},
        "spec": {"agent": {"enabled": true}},
        "status": {
            "machines": [{"name": "etcd-1", "revision": "b", "runningRevision": "a"}],
            "rollout": {"phase": "Rolling", "machine": "etcd-1", "step": "Pull", "plan": {
                "hash": "0123456789abcdef", "class": "Etcd", "strategy": "InPlace", "from": "3.7.0", "to": "3.7.1",
                "machines": [{"name": "etcd-1", "revision": "b", "steps": ["restart etcd"]}],
            }},
        },
    }));
    let expected = "EtcdCluster clusters/state: updating machines in place, 3.7.0 to 3.7.1\n  \
                    etcd-1  outdated, about to be changed: restart etcd\n\
                    for each machine, clients notice:\n  API  away in every control plane on this etcd until \
                    its only member is back, usually for 3 to 6 s, and longer if it pulls another image\n";
    assert_eq!(text(&View::from(&object)), expected);
    object.spec.agent = None;
    let text = text(&View::from(&object));
    assert!(
        !text.contains("etcd-1"),
        "nobody knows what it runs: {text}"
    );
}

#[test]
fn the_exit_code_says_who_has_to_act() {
    let code = |rollout| exit_code(&View::from(&object(rollout)));
    assert_eq!(code(json!({"phase": "Idle"})), 0);
    for (phase, expected) in [
        ("AwaitingApproval", 1),
        ("AwaitingWindow", 1),
        ("Rolling", 1),
        ("Held", 2),
        ("Failed", 2),
    ] {
        assert_eq!(code(rollout(phase)), expected, "{phase}");
    }
    assert_eq!(code(Value::Null), 1, "machines have to boot");
}
