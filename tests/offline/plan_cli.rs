//! `seedbed plan --old`: what a commit does to many clusters, without a seed.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::golden::check_text;

/// A ControlPlane with a pool.
fn cluster(namespace: &str, name: &str) -> [Value; 2] {
    let object = |kind: &str, name: &str, spec: Value| json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, "spec": spec});
    let machines =
        [1, 2, 3].map(|n| json!({"name": format!("cp-{n}"), "address": format!("10.0.0.1{n}")}));
    let endpoint = json!({"host": "10.0.0.10", "virtualIP": {}});
    [
        object(
            "ControlPlane",
            name,
            json!({"preset": "v0.4", "version": "v1.37.1", "endpoint": endpoint, "machines": machines}),
        ),
        object(
            "NodePool",
            &format!("{name}-workers"),
            json!({"controlPlaneRef": {"name": name}, "machines": [{"name": "w-1"}]}),
        ),
    ]
}

fn changed(mut objects: [Value; 2], spec: Value) -> [Value; 2] {
    json_patch::merge(&mut objects[0]["spec"], &spec);
    objects
}

/// Runs a command on two directories with a file for each object. Returns its exit code, and all that it has printed.
fn run(command: &str, old: &[Value], new: &[Value], flags: &[&str]) -> (i32, String) {
    let folder = tempfile::tempdir().unwrap();
    for (side, objects) in [("old", old), ("new", new)] {
        fs::create_dir_all(folder.path().join(side).join("below")).unwrap();
        for (number, object) in objects.iter().enumerate() {
            fs::write(
                folder.path().join(format!("{side}/below/{number}.yaml")),
                object.to_string(),
            )
            .unwrap();
        }
    }
    let mut seedbed = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    seedbed
        .current_dir(folder.path())
        .env("KUBECONFIG", "/nonexistent");
    let output = seedbed
        .args([command, "--old", "old", "-f", "new"])
        .args(flags)
        .output()
        .unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
fn each_cluster_of_a_commit_gets_its_fields_machines_and_effects() {
    let names = [
        ("a", "argument"),
        ("a", "same"),
        ("b", "same"),
        ("b", "upgrade"),
        ("b", "server"),
        ("b", "gone"),
    ];
    let [argument, same, other, upgrade, server, gone] =
        names.map(|(namespace, name)| cluster(namespace, name));
    let old = [
        argument.clone(),
        same.clone(),
        other.clone(),
        upgrade.clone(),
        server.clone(),
        gone,
    ]
    .concat();
    let mut server = server;
    server[0]["spec"]["machines"][1] = json!({"name": "cp-4", "address": "10.0.0.14"});
    let flag = json!({"apiServer": {"extraArgs": [{"name": "event-ttl", "value": "2h"}]}, "rollout": {"follows": {"name": "same"}}});
    let new = [
        changed(argument, flag),
        same,
        other,
        changed(upgrade, json!({"version": "v1.37.2"})),
        server,
        cluster("b", "new"),
    ]
    .concat();
    let (code, page) = run(
        "plan",
        &old,
        &new,
        &["-o", "markdown", "--fail-on", "Downgrade"],
    );
    assert_eq!(code, 0, "{page}");
    check_text("plan-commit", &page);

    let (code, text) = run(
        "plan",
        &old,
        &new,
        &["-o", "json", "--fail-on", "Downgrade,Deletion,Restart"],
    );
    let answer: Value = text.parse().unwrap();
    assert_eq!(
        (code, &answer["failsOn"]),
        (1, &json!(["Deletion", "Restart"]))
    );
}

#[test]
fn what_the_seed_would_refuse_fails_and_has_no_plan() {
    let mut moved = cluster("a", "moved");
    moved[0]["spec"]["machines"][0]["address"] = "10.0.0.19".into();
    let with = |name, spec| changed(cluster("a", name), spec);
    let cases = [
        (with("downgrade", json!({"version": "v1.34.3"})), "version"),
        (
            with(
                "range",
                json!({"network": {"serviceCIDRs": ["10.112.0.0/12"]}}),
            ),
            "serviceCIDRs",
        ),
        (with("even", json!({"replicas": 2})), "replicas"),
        (
            with("misspelt", json!({"replica": 3})),
            "unknown field spec.replica",
        ),
        (
            with(
                "futile",
                json!({"apiServer": {"extraArgs": [{"name": "audit-log-path", "value": "-"}]}}),
            ),
            "audit-policy-file",
        ),
        (moved, "keeps its address"),
    ];
    let old =
        Vec::from_iter(cases.iter().flat_map(|(objects, _)| {
            cluster("a", objects[0]["metadata"]["name"].as_str().unwrap())
        }));
    let new = Vec::from_iter(cases.iter().flat_map(|(objects, _)| objects.clone()));
    let (code, text) = run("plan", &old, &new, &["-o", "json"]);
    let answer: Value = text.parse().unwrap();
    assert_eq!(code, 2);
    for (objects, words) in &cases {
        let title = format!(
            "ControlPlane a/{}",
            objects[0]["metadata"]["name"].as_str().unwrap()
        );
        let found = answer["clusters"]
            .as_array()
            .unwrap()
            .iter()
            .find(|found| found["cluster"] == title)
            .unwrap();
        assert!(
            found["refusals"].to_string().contains(words) && found["rollouts"] == json!([]),
            "{found:#}"
        );
    }
    let (_, text) = run("diff", &old[..2], &new[..2], &[]);
    assert!(
        text.contains("The seed refuses this") && !text.contains("by their agents"),
        "{text}"
    );
}

#[test]
fn a_missing_leader_a_cycle_and_a_dropped_addon_are_named() {
    let follows = |name, leader: &str| {
        changed(
            cluster("a", name),
            json!({"rollout": {"follows": {"name": leader}}}),
        )
    };
    let bare = changed(
        cluster("a", "bare"),
        json!({"addons": [{"name": "network", "disabled": true}]}),
    );
    let old = ["lost", "hen", "egg", "bare"].map(|name| cluster("a", name));
    let new = [
        follows("lost", "gone"),
        follows("hen", "egg"),
        follows("egg", "hen"),
        bare,
    ];
    let (code, text) = run("plan", &old.concat(), &new.concat(), &[]);
    assert_eq!(code, 0, "{text}");
    for words in [
        "a/gone, which is not in these files",
        "a/egg, and so in the end itself",
        "Addon network is no longer kept up",
    ] {
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn secrets_are_compared_and_never_shown() {
    let file = |name: &str| json!({"path": format!("/etc/{name}"), "contentFrom": {"secretKeyRef": {"name": name, "key": "k"}}});
    let side = |text: &str| {
        let secret = |name: &str| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "a"}, "stringData": {"k": text}});
        let mut encrypted = secret("encrypted");
        encrypted["sops"] = json!({"version": "3"});
        let files = ["plain", "encrypted", "elsewhere"].map(file);
        let spec = json!({"machineConfig": {"files": files}, "controllerManager": {"extraArgs": [{"name": "leader-elect-resource-name", "value": format!("```{}", text.len())}]}});
        [
            &changed(cluster("a", "prod"), spec)[..],
            &[secret("plain"), encrypted],
        ]
        .concat()
    };
    let (code, page) = run(
        "plan",
        &side("hunter2"),
        &side("correct horse"),
        &["-o", "markdown"],
    );
    assert_eq!(code, 0, "{page}");
    assert!(
        !page.contains("hunter2") && !page.contains("horse"),
        "{page}"
    );
    assert!(
        page.contains("/etc/encrypted, /etc/plain") && !page.contains("/etc/elsewhere"),
        "{page}"
    );
    assert!(
        page.contains("\n````text\n"),
        "a value could end the block:\n{page}"
    );
}

#[test]
fn a_dropped_network_plugin_is_a_difference_and_a_removal() {
    let old = cluster("a", "prod");
    let new = changed(
        old.clone(),
        json!({"addons": [{"name": "network", "disabled": true}]}),
    );
    let (code, text) = run("diff", &old, &new, &[]);
    assert!(
        code == 1 && text.contains("addon network is no longer applied"),
        "{text}"
    );
    let (code, text) = run("plan", &old, &new, &["--fail-on", "Removal"]);
    assert!(
        code == 1 && text.contains("- spec.addons[network]"),
        "{text}"
    );
}

#[test]
fn every_way_to_have_fewer_machines_is_a_removal_that_drains_first() {
    let machines =
        (1..=5).map(|n| json!({"name": format!("cp-{n}"), "address": format!("10.0.0.1{n}")}));
    let five = changed(
        cluster("a", "prod"),
        json!({"replicas": 5, "machines": Value::from_iter(machines)}),
    );
    let three = changed(five.clone(), json!({"replicas": 3}));
    let with_pool = |spec: Value| {
        let mut objects = five.clone();
        json_patch::merge(&mut objects[1]["spec"], &spec);
        objects
    };
    for (new, subject) in [
        (three.clone(), "2 servers become spares, and are"),
        (with_pool(json!({"replicas": 0})), "w-1 is"),
        (with_pool(json!({"machines": []})), "w-1 is"),
    ] {
        let (code, text) = run("plan", &five, &new, &["--fail-on", "Removal"]);
        let is_told = text.contains(&format!("- {subject} drained, stopped and erased"));
        assert!(code == 1 && is_told && !text.contains("(order)"), "{text}");
    }
    let (code, text) = run("plan", &three, &five, &["--fail-on", "Removal"]);
    assert_eq!(code, 0, "{text}");

    let open = with_pool(
        json!({"machines": null, "maxNodes": 9, "rollout": {"onDrainTimeout": "Delete"}}),
    );
    let (_, text) = run("plan", &open, &open[..1], &[]);
    let is_told = text.contains("- the workers of NodePool prod-workers are drained, but not");
    assert!(is_told && text.contains("timeout are deleted"), "{text}");
}
