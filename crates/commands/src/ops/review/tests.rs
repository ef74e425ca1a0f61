use serde_json::{Value, json};

use super::*;
use crate::ops::manifest;

fn read(objects: &[Value]) -> Manifest {
    let text = Vec::from_iter(objects.iter().map(Value::to_string)).join("\n---\n");
    manifest::parse([Ok((String::new(), text.into()))]).unwrap()
}

fn control_plane(spec: Value) -> Value {
    let mut object: Value =
        crate::minimal::three_machines(json!({"metadata": {"namespace": "clusters"}}));
    json_patch::merge(&mut object["spec"], &{ spec });
    object
}

/// The review of `given` for a cluster to which `stored` was applied.
fn review(stored: &[Value], given: &[Value], seen: &Seen) -> Review {
    let mut old = read(stored);
    apply::note(&mut old);
    Change::offline(old, &read(given)).review(seen)
}

fn text(before: Value, after: Value) -> String {
    review(
        &[control_plane(before)],
        &[control_plane(after)],
        &Seen::default(),
    )
    .to_string()
}

#[test]
fn an_entry_of_a_list_is_known_by_its_name() {
    let args = |names: &[&str]| {
        let args = names.iter().map(|name| json!({"name": name, "value": "1"}));
        json!({"apiServer": {"extraArgs": Value::from_iter(args)}})
    };
    assert_eq!(text(args(&["a", "b"]), args(&["a", "b"])), "");
    assert_eq!(
        text(args(&["a", "b"]), args(&["c", "b"])),
        "ControlPlane prod\n  - spec.apiServer.extraArgs[a].value: 1\n    ! a removal\n  + spec.apiServer.extraArgs[c].value: 1\n\n"
    );
    assert_eq!(
        text(args(&["a", "b"]), args(&["b", "a"])),
        "ControlPlane prod\n  ~ spec.apiServer.extraArgs (order): [a, b] -> [b, a]\n\n"
    );
}

#[test]
fn only_risky_changes_raise_a_question() {
    let containerd =
        |version| json!({"machineConfig": {"installation": {"containerd": {"version": version}}}});
    let names = |names: &[&str]| json!({"apiServer": {"certSANs": names}});
    for (before, after, mark) in [
        (containerd("2.9.0"), containerd("2.10.0"), None),
        (containerd("2.10.0"), containerd("2.9.0"), Some("Downgrade")),
        (
            json!({"version": "v1.37.1"}),
            json!({"version": "v1.37.0"}),
            Some("Downgrade"),
        ),
        (names(&["a"]), names(&["a", "b"]), None),
        (names(&["a", "b"]), names(&["a"]), Some("Removal")),
        (
            json!({}),
            json!({"endpoint": {"port": 443}}),
            Some("Endpoint"),
        ),
    ] {
        let review = review(
            &[control_plane(before)],
            &[control_plane(after)],
            &Seen::default(),
        );
        assert_eq!(
            review.data()["changes"][0]["marks"],
            json!(Vec::from_iter(mark)),
            "{review}"
        );
        assert_eq!(review.question("prod").is_some(), mark.is_some());
    }
}

#[test]
fn a_change_since_the_last_look_is_marked_only_if_the_manifest_touches_it() {
    let spec = |version: &str, timeout: &str| {
        [control_plane(
            json!({"imageRepository": version, "certificates": {"leafValidity": timeout}}),
        )]
    };
    let seen = Seen::of(&read(&spec("a.example.net", "100h")));
    let review = review(
        &spec("b.example.net", "100h"),
        &spec("a.example.net", "200h"),
        &seen,
    );
    let marks = Vec::from_iter(
        seedbed_core::domain::elements(&review.data()["changes"]).map(|it| it["marks"].clone()),
    );
    assert_eq!(marks, [json!([]), json!(["Undo"])], "{review}");
}

#[test]
fn no_secret_is_shown() {
    let objects = |secret: &str| {
        let object = |kind: &str, name: &str, field: &str, text: String| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, field: {"a": text}});
        let variable = |name: &str, value: String| json!({"name": name, "value": value});
        [
            control_plane(json!({
                "apiServer": {
                    "extraArgs": [variable("oidc-client-secret", secret.to_owned())],
                    "extraEnvs": [variable("HTTPS_PROXY", format!("http://me:{secret}@proxy"))],
                },
                "machineConfig": {"files": [{"path": "/etc/a", "content": secret}], "preCommands": [format!("login {secret}")]},
            })),
            object("Secret", "a", "stringData", secret.to_owned()),
            object(
                "ConfigMap",
                "a",
                "data",
                format!("kind: Secret\ndata:\n  a: {secret}\n"),
            ),
            object(
                "ConfigMap",
                "b",
                "data",
                format!("image: a:{}\npassword: {secret}\n", secret.len()),
            ),
        ]
    };
    let review = review(&objects("hunter2"), &objects("hunter33"), &Seen::default());
    let shown = format!("{review}{}", review.data());
    assert_eq!(
        review.data()["changes"].as_array().unwrap().len(),
        7,
        "{shown}"
    );
    assert!(
        !shown.contains("hunter") && !shown.contains("aHVudGVy"),
        "{shown}"
    );
    assert!(
        shown.contains("- image: a:7\n") && shown.contains("+ image: a:8\n"),
        "{shown}"
    );
}

#[test]
fn spares_are_not_set_up_and_pools_outside_the_manifest_lose_nothing() {
    let machines = |numbers: &[u8]| {
        let all = numbers
            .iter()
            .map(|n| json!({"name": format!("cp-{n}"), "address": format!("10.0.0.{n}")}));
        control_plane(json!({"machines": Value::from_iter(all)}))
    };
    let pool = |name: &str| {
        crate::minimal::node_pool::<Value>(
            json!({"metadata": {"namespace": "clusters"}, "spec": {"machines": [{"name": name}]}}),
        )
    };
    let of = |given: &[Value]| {
        review(
            &[machines(&[1, 2, 3]), pool("w-1")],
            given,
            &Seen::default(),
        )
        .machines
        .to_string()
    };
    assert_eq!(
        of(&[machines(&[1, 2, 3, 4])]),
        "Machines\n  + cp-4 becomes a spare\n"
    );
    let replaced = of(&[machines(&[2, 3, 4]), pool("w-2")]);
    let lines: Vec<&str> = replaced.lines().collect();
    assert_eq!(lines[..3], ["Machines", "  + cp-4 joins", "  + w-2 joins"]);
    assert!(lines[3].starts_with("  - cp-1 is drained"), "{replaced}");
    assert!(lines[4].starts_with("  - w-1 is drained"), "{replaced}");
    assert!(lines[6].contains("counts as gone"), "{replaced}");
    assert!(of(&[machines(&[4, 5, 6])]).contains("prod keeps none of its servers"));
}

#[test]
fn the_server_that_is_the_endpoint_only_leaves_if_nodes_do_not_need_it() {
    let held = |endpoint: Value| {
        let side = |address: &str| {
            [control_plane(
                json!({"endpoint": endpoint, "replicas": 1, "machines": [{"name": address, "address": address}]}),
            )]
        };
        review(&side("10.0.0.1"), &side("10.0.0.2"), &Seen::default()).held
    };
    assert!(
        held(json!({"host": "10.0.0.1"}))
            .unwrap()
            .contains("set spec.endpoint.host")
    );
    assert_eq!(held(json!({"host": "10.0.0.1", "nodeLocal": {}})), None);
}

#[test]
fn a_lower_replicas_is_a_removal_and_says_what_happens_to_the_servers() {
    let servers = |replicas: u8, agent: bool| {
        let all =
            (1..=5).map(|n| json!({"name": format!("cp-{n}"), "address": format!("10.0.0.{n}")}));
        json!({"replicas": replicas, "machines": Value::from_iter(all), "agent": {"enabled": agent}})
    };
    let with_agents = text(servers(5, true), servers(3, true));
    for expected in [
        "~ spec.replicas: 5 -> 3\n    ! a removal",
        "- 2 servers become spares, and are drained, stopped and erased",
        "no PodDisruptionBudget is overridden",
    ] {
        assert!(with_agents.contains(expected), "{with_agents}");
    }
    assert!(!with_agents.contains("counts as gone"), "{with_agents}");
    let without_agents = text(servers(5, false), servers(3, false));
    assert!(
        without_agents.contains("not stopped or erased"),
        "{without_agents}"
    );
    let grown = text(servers(3, true), servers(5, true));
    assert!(!grown.contains("removal"), "{grown}");
}
