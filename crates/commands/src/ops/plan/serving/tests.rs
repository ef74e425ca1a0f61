//! Plans for running machines when the spec of their control plane or etcd cluster changes.

use serde_json::{Value, json};

use super::*;
use crate::minimal;
use crate::ops::plan::text::{exit_code, text};

/// An object with agents that answer on these machines.
fn in_place(machines: &[&str], kubelet: &str) -> Value {
    let machine = |name: &&str| json!({"name": name, "kubeletVersion": kubelet, "agent": {"version": "0.1.0"}});
    let machines: Vec<Value> = machines.iter().map(machine).collect();
    json!({
        "metadata": {"namespace": "clusters"},
        "spec": {
            "agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"},
            "rollout": {"strategy": "InPlace"},
        },
        "status": {"machines": machines},
    })
}

fn now() -> Timestamp {
    "2027-01-01T00:00:00Z".parse().unwrap()
}

/// The plan for a control plane that runs this version, and its exit code.
fn told(mut object: Value, runs: &str, differs: &Value) -> (String, u8) {
    let known = json!({
        "spec": {"version": runs, "kubelet": {"source": {"url": {}}}},
        "status": {"version": runs},
    });
    json_patch::merge(&mut object, &known);
    let side = |object: &Value| Manifest {
        control_planes: vec![serde_json::from_value(object.clone()).unwrap()],
        ..Manifest::default()
    };
    let old = side(&object);
    json_patch::merge(&mut object, &json!({"spec": differs}));
    let new = side(&object);
    let view = control_plane(&new.control_planes[0], &old, &new, now()).unwrap();
    (text(&view), exit_code(&view))
}

fn three_machines(runs: &str, differs: &Value) -> (String, u8) {
    let machines = in_place(&["cp-1", "cp-2", "cp-3"], runs);
    told(minimal::three_machines(machines), runs, differs)
}

#[test]
fn an_argument_is_told_as_once_it_is_applied() {
    let argument = json!({"apiServer": {"extraArgs": [{"name": "v", "value": "4"}]}});
    let (text, code) = three_machines(minimal::VERSION, &argument);
    let expected = "ControlPlane clusters/prod: updating machines in place\n  \
                    cp-1  outdated, next: restart kube-apiserver\n  \
                    cp-2  outdated: restart kube-apiserver\n  \
                    cp-3  outdated: restart kube-apiserver\n\
                    for each machine, clients notice:\n  API ";
    assert!(text.starts_with(expected), "{text}");
    assert_eq!(code, 1);
    let (text, code) = three_machines(minimal::VERSION, &json!({}));
    assert!(
        text.starts_with("ControlPlane clusters/prod: up to date\n"),
        "{text}"
    );
    assert_eq!((text.contains("notice"), code), (false, 0), "{text}");
}

#[test]
fn what_needs_no_restart_what_needs_a_boot_and_who_is_asked_is_told() {
    let files = json!({"files": [{"path": "/etc/motd", "content": "hello"}]});
    for (differs, says, code) in [
        (
            json!({"apiServer": {"certSANs": ["api.example.org"]}}),
            "cp-1  outdated: write /etc/kubernetes/pki/apiserver.crt",
            1,
        ),
        (
            json!({"machineConfig": files}),
            "cp-2  outdated: write /etc/motd\n",
            1,
        ),
        (
            json!({"rollout": {"reboot": {"after": "2027-01-01T00:00:00Z"}}}),
            ": cordon, stop kube-apiserver, reboot, restart kube-apiserver\n",
            1,
        ),
        (
            json!({"machineConfig": {"preCommands": ["uname"]}}),
            "\ncp-1: choose Reprovision for ",
            2,
        ),
        (
            json!({"machineConfig": files, "rollout": {"strategy": "Reprovision"}}),
            " move to other Nodes first, ",
            1,
        ),
        (
            json!({"scheduler": {"extraArgs": [{"name": "v", "value": "4"}]}, "rollout": {"approval": "Manual"}}),
            "\nspec.rollout.approval is Manual\n",
            1,
        ),
    ] {
        let (text, found) = three_machines(minimal::VERSION, &differs);
        assert!(text.contains(says), "{text}");
        assert_eq!(found, code, "{text}");
    }
}

/// docs/upgrades.md shows this.
#[test]
fn an_upgrade_is_told_by_its_first_release_and_by_all_that_clients_notice() {
    let mut object: Value = minimal::three_machines(in_place(&["cp-1", "cp-2", "cp-3"], "v1.36.8"));
    let upgrade = json!({"version": minimal::VERSION});
    let (text, _) = told(object.clone(), "v1.36.8", &upgrade);
    assert!(text.contains(" restart on that machine\n"), "{text}");

    let of_init = json!({"spec": {
        "endpoint": {"host": "198.18.0.10", "virtualIP": {}},
        "taints": [],
        "rollout": {"onDrainTimeout": "Wait"},
    }});
    json_patch::merge(&mut object, &of_init);
    let (text, code) = told(object, "v1.36.8", &upgrade);
    let headline = "updating machines in place, v1.36.8 to v1.37.1\n";
    assert!(text.contains(headline), "{text}");
    let first = "cp-1  outdated, next: drain, fetch kubelet v1.37.1, stop kube-apiserver, ";
    assert!(text.contains(first), "{text}");
    assert!(text.contains(" move to other Nodes first"), "{text}");
    assert_eq!(code, 1);
    let page = include_str!("../../../../../../docs/upgrades.md");
    assert!(page.contains(&text), "docs/upgrades.md lacks\n{text}");
}

/// The plan includes what clients notice once it is installed.
#[test]
fn a_kubelet_that_somebody_has_yet_to_install_is_told() {
    let source = json!({"url": null, "manual": {}});
    let manual = json!({"version": minimal::VERSION, "kubelet": {"source": source}});
    let rolling = "updating machines in place, v1.37.0 to v1.37.1";
    for (runs, headline, after, code) in [
        ("v1.37.0", rolling, "after that, ", 1),
        // Only the kubelet is left.
        (minimal::VERSION, "held", "", 2),
    ] {
        let machines = in_place(&["cp-1", "cp-2", "cp-3"], "v1.37.0");
        let (text, found) = told(minimal::three_machines(machines), runs, &manual);
        for says in [
            format!("/prod: {headline}\n  cp-1  outdated, next: "),
            "use installed kubelet v1.37.1, restart kubelet\n  cp-2  outdated: ".to_owned(),
            "\n  pods ".to_owned(),
            format!("\n{after}install kubelet v1.37.1 on cp-1, cp-2, cp-3; "),
        ] {
            assert!(text.contains(&says), "{text}");
        }
        assert_eq!(found, code, "{text}");
    }
    let (text, _) = three_machines("v1.36.8", &manual);
    assert!(text.contains(" restart on that machine\n"), "{text}");
}

#[test]
fn the_only_machine_is_asked_about() {
    let object = minimal::control_plane(in_place(&["cp-1"], minimal::VERSION));
    let argument = json!({"etcd": {"extraArgs": [{"name": "max-txn-ops", "value": "256"}]}});
    let (text, code) = told(object, minimal::VERSION, &argument);
    for says in [
        ": waiting for approval\n",
        "  API          away until the only API server is back, usually for 8 to 26 s\n",
        "\nthe API is away while static pods of the only machine restart\n",
    ] {
        assert!(text.contains(says), "{text}");
    }
    assert_eq!(code, 1);
}

/// The plan for an EtcdCluster, and its exit code.
fn told_of_etcd(mut object: Value, differs: &Value) -> (String, u8) {
    let side = |object: &Value| Manifest {
        etcd_clusters: vec![serde_json::from_value(object.clone()).unwrap()],
        ..Manifest::default()
    };
    let old = side(&object);
    json_patch::merge(&mut object, &json!({"spec": differs}));
    let new = side(&object);
    let view = etcd_cluster(&new.etcd_clusters[0], &old, &new, now()).unwrap();
    (text(&view), exit_code(&view))
}

#[test]
fn an_etcd_cluster_is_told_alike() {
    let told = |runs: &str, differs: Value| {
        let mut object: Value = minimal::etcd_cluster(in_place(&["etcd-1"], minimal::VERSION));
        object["spec"]["version"] = json!(runs);
        object["status"]["members"] = json!([{"name": "etcd-1", "version": runs}]);
        told_of_etcd(object, &differs)
    };
    let argument = json!({"extraArgs": [{"name": "max-txn-ops", "value": "256"}]});
    let (text, code) = told("3.7.0", argument);
    let expected = "EtcdCluster clusters/state: waiting for approval\n  \
                    etcd-1  outdated, next: restart etcd\n\
                    for each machine, clients notice:\n  API  away ";
    assert!(text.starts_with(expected), "{text}");
    assert_eq!(code, 1);
    // 3.6.11 has to come first.
    let (text, code) = told("3.6.6", json!({"version": "3.7.0"}));
    for says in [": held, 3.6.6 to 3.7.0\n", "\n  no way back: ", "3.6.11"] {
        assert!(text.contains(says), "{text}");
    }
    assert_eq!(code, 2);
}

/// They have no agents, and the status lists no spares.
#[test]
fn machines_of_an_etcd_cluster_are_reimaged_without_a_question_if_one_is_free() {
    let reimaged = "/state: reimaging machines one at a time\n  etcd-1  outdated, next\n  \
                    etcd-2  outdated\n";
    let asked =
        "\nno machine is free, so that losing one more stops etcd while a machine is reimaged\n";
    for (listed, says) in [(4, reimaged), (3, asked)] {
        let machine =
            |n: u8| json!({"name": format!("etcd-{n}"), "address": format!("198.18.0.4{n}")});
        let machines: Vec<Value> = (1..=listed).map(machine).collect();
        let rows = [1, 2, 3].map(|n| json!({"name": format!("etcd-{n}")}));
        let object = minimal::etcd_cluster(json!({
            "metadata": {"namespace": "clusters"},
            "spec": {"size": 3, "machines": machines, "rollout": {"strategy": "Reprovision"}},
            "status": {"machines": rows},
        }));
        let argument = json!({"extraArgs": [{"name": "max-txn-ops", "value": "256"}]});
        let (text, code) = told_of_etcd(object, &argument);
        assert!(text.contains(says), "{text}");
        assert_eq!(code, 1, "{text}");
    }
}
