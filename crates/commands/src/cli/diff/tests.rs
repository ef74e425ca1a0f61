//! Diffs against a seed whose etcd clusters have members.

use serde_json::{Value, json};

use super::*;
use crate::minimal;
use crate::ops::compare::stored::{complete, keep_what_depends};

fn machines() -> Value {
    let machine = |n: u8| json!({"name": format!("cp-{n}"), "address": format!("198.18.0.1{n}")});
    json!([machine(1), machine(2), machine(3), machine(4)])
}

/// Two control planes with workers. In the first one, cp-4 has taken the place of cp-2.
fn seed() -> Manifest {
    let slot = |name: &str| json!({"machine": name, "generation": 0, "started": true});
    let owner = json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane", "name": "prod",
                       "uid": "u", "controller": true});
    let pool = |name: &str, of: &str, machine: &str| {
        minimal::node_pool(json!({"metadata": {"name": name},
            "spec": {"controlPlaneRef": {"name": of}, "machines": [{"name": machine}]}}))
    };
    Manifest {
        control_planes: vec![
            minimal::three_machines(
                json!({"metadata": {"uid": "u"}, "spec": {"machines": machines()}}),
            ),
            minimal::control_plane(json!({"metadata": {"name": "other"}})),
        ],
        etcd_clusters: vec![
            minimal::etcd_cluster(json!({
                "metadata": {"name": "prod", "ownerReferences": [owner]},
                "spec": {"size": 3, "machines": machines()},
                "status": {"ledger": {"founding": {"token": "t", "members": []},
                                      "slots": [slot("cp-1"), slot("cp-3"), slot("cp-4")]}},
            })),
            minimal::etcd_cluster(json!({})),
        ],
        node_pools: vec![pool("web", "prod", "w-1"), pool("lab", "other", "w-2")],
        ..Manifest::default()
    }
}

/// The diff for a ControlPlane with these changes.
fn apply(differs: Value) -> String {
    let mut object: Value = minimal::three_machines(json!({"spec": {"machines": machines()}}));
    json_patch::merge(&mut object, &differs);
    let mut new = Manifest {
        control_planes: vec![serde_json::from_value(object).unwrap()],
        ..Manifest::default()
    };
    let mut old = seed();
    keep_what_depends(&mut old, &new);
    complete(&mut new, &old);
    assert_eq!((old.control_planes.len(), old.node_pools.len()), (1, 1));
    assert_eq!((old.etcd_clusters.len(), new.node_pools.len()), (1, 1));
    compare(&old, &new, &[]).unwrap()
}

#[test]
fn machines_are_those_that_have_a_member() {
    assert_eq!(apply(json!({})), "");
    let said = apply(json!({"spec": {"kubelet": {"config": {"maxPods": 200}}}}));
    assert!(
        said.starts_with("diff ControlPlane prod: cp-1, cp-3, cp-4\n"),
        "{said}"
    );
    let last = "To boot again from new user data: cp-1, cp-3, cp-4 (ControlPlane prod); w-1 (NodePool web)";
    assert_eq!(said.lines().last(), Some(last));
}

#[test]
fn members_that_come_are_named_and_those_that_go_are_counted() {
    let said = apply(json!({"spec": {"replicas": 1}}));
    assert_eq!(
        said,
        "ControlPlane prod: 2 of cp-1, cp-3, cp-4 will leave; the operator chooses\n\
         No machine has to boot again.\n"
    );
    let mut more = machines();
    let fifth = json!({"name": "cp-5", "address": "198.18.0.15"});
    more.as_array_mut().unwrap().push(fifth);
    let said = apply(json!({"spec": {"replicas": 5, "machines": more}}));
    assert_eq!(
        said,
        "ControlPlane prod: new: cp-2, cp-5\nTo be set up: cp-2, cp-5 (ControlPlane prod)\n"
    );
}

/// Booting a control-plane machine from new user data without need may cost its etcd member.
#[test]
fn no_machine_has_to_boot_for_what_its_agent_brings() {
    let last = |strategy: &str, differs: Value| {
        let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
        let mut object: Value = minimal::three_machines(
            json!({"spec": {"agent": agent, "rollout": {"strategy": strategy}}}),
        );
        let side = |object: &Value| Manifest {
            control_planes: vec![serde_json::from_value(object.clone()).unwrap()],
            ..Manifest::default()
        };
        let old = side(&object);
        json_patch::merge(&mut object, &json!({"spec": differs}));
        let said = compare(&old, &side(&object), &[]).unwrap();
        said.lines().last().unwrap().to_owned()
    };
    let argument = json!({"apiServer": {"extraArgs": [{"name": "v", "value": "4"}]}});
    let file = json!({"machineConfig": {"files": [{"path": "/etc/motd", "content": "hello"}]}});
    let (none, all) = (
        "No machine has to boot again.",
        "To boot again from new user data: cp-1, cp-2, cp-3 (ControlPlane prod)",
    );
    assert_eq!(last("InPlace", argument.clone()), none);
    assert_eq!(last("OnBoot", argument), all);
    assert_eq!(last("InPlace", file), none);
    let command = json!({"machineConfig": {"preCommands": ["uname"]}});
    assert_eq!(last("InPlace", command), all);
}
