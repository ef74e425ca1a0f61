use seedbed_core::domain::InitialClusterState;
use seedbed_core::pki::fixture;
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::resolve::control_plane::follow::follow;
use serde_json::{Value, json};

use super::*;
use crate::minimal;

fn cluster(slots: &Value, cluster_id: Option<&str>) -> EtcdCluster {
    let founder = |n: u8| json!({"name": format!("cp-{n}"), "peerURL": format!("https://198.18.0.1{n}:2380")});
    minimal::etcd_cluster(json!({"status": {
        "clusterID": cluster_id,
        "ledger": {
            "founding": {"token": "t", "members": [founder(1), founder(2), founder(3)]},
            "slots": slots,
        },
    }}))
}

fn slot(machine: &str) -> Value {
    json!({"machine": machine, "generation": 0, "started": true})
}

fn names(machines: &[domain::Machine]) -> Vec<&str> {
    machines
        .iter()
        .map(|machine| machine.name.as_str())
        .collect()
}

/// I15: a new member boots under its own name, with the member list that includes it.
#[test]
fn the_initial_cluster_is_the_ledger() {
    let added = json!({"machine": "cp-4", "generation": 1, "name": "cp-4_1",
                           "peerURL": "https://198.18.0.14:2380", "started": false});
    let cluster = cluster(&json!([slot("cp-1"), slot("cp-3"), added]), Some("c"));
    let founding = ledger::founding(&cluster).unwrap();
    assert_eq!(founding.state, InitialClusterState::Existing);
    let members: Vec<_> = founding
        .members
        .iter()
        .map(|m| (m.name.as_str(), m.peer_url.as_str(), m.started, m.added))
        .collect();
    assert_eq!(
        members,
        [
            ("cp-1", "https://198.18.0.11:2380", true, false),
            ("cp-3", "https://198.18.0.13:2380", true, false),
            ("cp-4_1", "https://198.18.0.14:2380", false, true),
        ]
    );
}

/// Etcd's membership decides which machines serve. Before the founding, the spec does.
#[test]
fn machines_follow_the_ledger() {
    let mut resolved = fixture::control_plane(4);
    resolved.spares = resolved.machines.split_off(3);
    let machine = |name: &str| json!({"name": name, "address": "198.18.0.1"});
    let machines = ["cp-1", "cp-2", "cp-3", "cp-4"].map(machine);
    let spec: crd::ControlPlaneSpec = serde_json::from_value(json!({
        "version": "v1.37.1", "replicas": 3,
        "machines": machines,
    }))
    .unwrap();
    let (mut before, mut after) = (resolved.clone(), resolved);
    follow(&spec, &mut before, None);
    assert_eq!(names(&before.machines), ["cp-1", "cp-2", "cp-3"]);
    assert!(before.initial_machine.is_none());

    let cluster = cluster(
        &json!([slot("cp-4"), slot("cp-3"), slot("gone")]),
        Some("c"),
    );
    follow(&spec, &mut after, Some(&cluster));
    assert_eq!(names(&after.machines), ["cp-3", "cp-4"]);
    assert_eq!(names(&after.spares), ["cp-1", "cp-2"]);
    let initial = after.initial_machine.as_ref();
    assert_eq!(initial.unwrap().as_str(), "cp-1");
    // The order of machines in the EtcdCluster's spec stays the same.
    let order = |resolved: &domain::ControlPlane| founders_first(&spec, resolved);
    assert_eq!(order(&before), order(&after));
}

/// Their Nodes are labelled with what they have joined with, like all others.
#[test]
fn machines_without_members_join_with_what_is_published_for_them() {
    let revisions = Revisions::from([("cp-1".to_owned(), "new".to_owned())]);
    let release: KubeVersion = "v1.37.1".parse().unwrap();
    let joins = |etcd: Option<&EtcdCluster>| {
        let mut origins = origins(etcd, release, &revisions, &BTreeMap::new());
        let origin = origins.remove("cp-1")?;
        Some((origin.revision, origin.generation))
    };
    assert_eq!(joins(None), Some(("new".to_owned(), None)));
    let etcd = |machine: &str| cluster(&json!([slot(machine)]), Some("c"));
    assert_eq!(
        joins(Some(&etcd("cp-1"))),
        Some(("new".to_owned(), Some(0)))
    );
    assert_eq!(joins(Some(&etcd("cp-2"))), None);
}

fn by_reference(uid: &str) -> (crd::ControlPlane, Resolved) {
    let object: crd::ControlPlane = minimal::control_plane(json!({
        "metadata": {"uid": uid},
        "spec": {"etcd": {"clusterRef": {"name": "state"}}},
    }));
    let inputs = seedbed_core::resolve::control_plane::Inputs::default();
    let resolved = seedbed_core::resolve::control_plane::resolve(&object, &inputs);
    (object, resolved.unwrap())
}

fn shared_etcd(uid: &str, prefix: &str, user: &str, ready: bool) -> EtcdCluster {
    let mut etcd = cluster(&json!([slot("cp-1")]), Some("c"));
    let row = json!({"uid": uid, "controlPlane": "other", "prefix": prefix, "user": user,
                         "phase": "Active", "ready": ready});
    let ledger = etcd.status.as_mut().unwrap().ledger.as_mut().unwrap();
    ledger.keyspaces = serde_json::from_value(json!([row])).unwrap();
    etcd
}

/// Nothing is published before etcd restricts access to the keys. The prefix is the recorded one.
#[test]
fn keys_are_those_of_the_record() {
    let user = "kube-apiserver-etcd-client:a-uid";
    let looks = |etcd: &EtcdCluster, published: bool| {
        let (object, mut resolved) = by_reference("a-uid");
        resolved.follow(&object, Some(etcd));
        let awaited = awaited(&object, &resolved.control_plane, Some(etcd), published);
        (awaited, resolved.control_plane.etcd.keyspace().cloned())
    };
    let etcd = |ready| shared_etcd("a-uid", "/a-uid", user, ready);
    let (awaited, keyspace) = looks(&etcd(true), false);
    assert_eq!((awaited, keyspace), (None, domain::Keyspace::of("a-uid")));
    assert!(looks(&etcd(false), false).0.is_some());
    assert_eq!(looks(&etcd(false), true).0, None, "it keeps serving");
    // The record of another ControlPlane, and one that somebody has edited.
    for other in [
        shared_etcd("b-uid", "/b-uid", user, true),
        shared_etcd("a-uid", "/b-uid", user, true),
    ] {
        for published in [false, true] {
            let (awaited, keyspace) = looks(&other, published);
            assert!(awaited.is_some() && keyspace.is_none());
        }
    }
    let before = domain::Keyspace::without_prefix();
    let etcd = shared_etcd("a-uid", &before.prefix, &before.user, true);
    assert_eq!(looks(&etcd, true).1, Some(before));
}

/// Somebody has deleted the EtcdCluster and applied its manifest again. Its machines still run the old cluster, with
/// everybody's keys.
#[test]
fn nobody_is_told_to_boot_an_etcd_that_was_made_anew() {
    let (object, mut resolved) = by_reference("a-uid");
    let etcd = cluster(&json!([slot("cp-1")]), None);
    resolved.follow(&object, Some(&etcd));
    let said = |was_published| {
        let control_plane = &resolved.control_plane;
        awaited(&object, control_plane, Some(&etcd), was_published).unwrap()
    };
    assert!(said(false).contains("set up its machines"));
    let text = said(true);
    assert!(
        text.contains("do not boot them") && text.contains("restore"),
        "{text}"
    );
}

#[test]
fn two_that_were_started_without_a_prefix_are_named() {
    let before = domain::Keyspace::without_prefix();
    let etcd = shared_etcd("b-uid", &before.prefix, &before.user, true);
    let (object, _) = by_reference("a-uid");
    let text = shares_keys(&object, Some(&etcd), true).unwrap();
    assert!(
        text.contains("\"prod\"") && text.contains("\"other\""),
        "{text}"
    );
    assert_eq!(
        shares_keys(&object, Some(&etcd), false),
        None,
        "it has not started"
    );
    let (other, _) = by_reference("b-uid");
    assert_eq!(shares_keys(&other, Some(&etcd), true), None);
}

/// When the rollout withdraws its own announcement, that of a person stays.
#[test]
fn a_member_is_given_up_only_while_the_rollout_says_so() {
    let object = |step: &str, annotations: &Value| -> crd::ControlPlane {
        let rollout = json!({"phase": "Rolling", "machine": "cp-2", "step": step});
        minimal::three_machines(json!({
            "metadata": {"uid": "c", "annotations": annotations}, "status": {"rollout": rollout},
        }))
    };
    let by_hand = json!({names::ANNOTATION_REIMAGED: "cp-1"});
    let both = json!({names::ANNOTATION_REIMAGED: "cp-1", names::ANNOTATION_GIVEN_UP: "cp-2"});
    let mut stored = cluster(&json!([slot("cp-1"), slot("cp-2")]), Some("c"));
    for (step, annotations, expected) in [
        ("Replace", &json!({}), &json!({})),
        ("GiveUp", &by_hand, &both),
        ("Replace", &by_hand, &by_hand),
    ] {
        let object = object(step, annotations);
        let owner = owner::controller_reference(&object).unwrap();
        let desired = desired(&object, &fixture::control_plane(3), owner.clone());
        stored.metadata.owner_references = Some(vec![owner]);
        let is_told = json!(stored.annotations()) == *expected;
        assert_eq!(knows_status(&object, Some(&stored)), is_told, "{step}");
        stored = restored(&stored, desired).unwrap_or(stored);
        assert_eq!(json!(stored.annotations()), *expected, "{step}");
        assert!(knows_status(&object, Some(&stored)), "{step}");
    }
}
