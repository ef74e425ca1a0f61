//! Which etcd members run, and where.

use super::*;

/// No Node says what its machine has joined with, and without agents nobody else does. Otherwise the addons and the next release
/// would wait for ever.
#[test]
fn where_etcd_is_elsewhere_api_servers_tell_what_runs() {
    let names = ["cp-1", "cp-2", "cp-3"];
    let node = |name: &str| {
        let node = json!({"metadata": {"name": name}});
        NodeView::from(serde_json::from_value::<Node>(node).unwrap())
    };
    // What holds back the next release, and what the status says.
    let versions = |known: &str, says: Option<&str>| {
        let object: crd::ControlPlane = minimal::three_machines(json!({
            "spec": {"etcd": {"clusterRef": {"name": "state"}}},
            "status": status(known, "v1.37.1"),
        }));
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let live = Live {
            revisions: names.map(|name| (name.to_owned(), NEW.to_owned())).into(),
            api_version: says.map(|says| says.parse().unwrap()),
            nodes: names.map(node).into(),
            ..Live::default()
        };
        let control_plane = &resolved.control_plane;
        let running = running_version(&object, control_plane, &live);
        let told = status_version(&object, control_plane, &live);
        [running, told].map(|version| version.unwrap().to_string())
    };
    assert_eq!(versions("v1.36.8", None), ["v1.36.8"; 2]);
    assert_eq!(versions("v1.36.8", Some("v1.36.8")), ["v1.36.8"; 2]);
    assert_eq!(versions("v1.36.8", Some("v1.37.1")), ["v1.37.1"; 2]);
    // The spec got another patch release before all machines had the first.
    assert_eq!(versions("v1.36.8", Some("v1.37.0")), ["v1.37.0"; 2]);
    // A machine was installed from old user data. Workers would be drained to follow it back.
    for says in ["v1.36.8", "v1.37.0"] {
        assert_eq!(versions("v1.37.1", Some(says)), [says, "v1.37.1"]);
    }
}

/// A patch sets its image, or its machine has other files than its Node says. The next release would wait without a word.
#[test]
fn a_member_that_keeps_its_release_is_named_once_nothing_else_is_left() {
    let object = object(status("v1.36.8", "v1.36.8"));
    let resolved = resolve(&object, &Inputs::default()).unwrap();
    let names = ["cp-1", "cp-2", "cp-3"];
    let held = |etcd: &str, joined: &str, busy: Option<&str>| {
        let node = |name: &str| {
            let labels = json!({names::LABEL_NODE_REVISION: joined});
            let node = json!({"metadata": {"name": name, "labels": labels}});
            NodeView::from(serde_json::from_value::<Node>(node).unwrap())
        };
        let live = Live {
            revisions: names.map(|name| (name.to_owned(), NEW.to_owned())).into(),
            nodes: names.map(node).into(),
            ..Live::default()
        };
        let member = json!({"name": "cp-2", "machine": "cp-2", "version": etcd});
        let etcd: EtcdCluster = minimal::etcd_cluster(json!({"status": {"members": [member]}}));
        let (etcd, runs) = (Some(&etcd), Some("v1.36.8".parse().unwrap()));
        let busy = busy.map(str::to_owned);
        let upgrade = upgrade(&resolved, etcd, runs, &live, busy);
        upgrade.unwrap().held.map(|why| why.message)
    };
    let why = held("3.6.8", NEW, None).unwrap();
    assert!(
        why.starts_with("etcd on cp-2 is 3.6.8, not 3.6.18-0: "),
        "{why}"
    );
    assert_eq!(held("3.6.8", NEW, Some("cp-1 is being changed")), None);
    assert_eq!(held("3.6.8", OLD, None), None, "it lacks its files");
    assert_eq!(held("3.6.18", NEW, None), None);
}

/// No member can go back from a later minor release of etcd, so none may get it needlessly.
#[test]
fn an_upgrade_that_is_given_up_before_it_has_begun_changes_no_etcd() {
    let now = |runs: [Option<&str>; 2], step: Option<&str>| {
        let object: crd::ControlPlane = minimal::three_machines(json!({
            "spec": {"version": "v1.36.8"},
            "status": {
                "version": "v1.36.8",
                "published": {"version": "v1.37.1", "etcdImageTag": "3.7.5-0"},
                "rollout": {"phase": "Rolling", "machine": "cp-1", "step": step},
            },
        }));
        let slot = |machine: &str| json!({"machine": machine, "generation": 0, "started": true});
        let slots = ["cp-1", "cp-2"].map(slot);
        let ledger = json!({"founding": {"token": "t", "members": []}, "slots": slots});
        let members = runs.map(|version| json!({"name": "cp-1", "version": version}));
        let status = json!({"ledger": ledger, "members": members});
        published_next(object, json!({"status": status}), BTreeMap::new())
    };
    let old = Some("3.6.18");
    let new = Some("3.7.5");
    let goes_back = "v1.36.8 with etcd 3.6.18-0";
    assert_eq!(now([old, old], None), goes_back);
    assert_eq!(now([old, old], Some("Pull")), goes_back);
    let stays = "v1.36.8 with etcd 3.7.5-0";
    assert_eq!(now([old, new], None), stays);
    // A member may start with it at any time.
    assert_eq!(now([old, None], None), stays);
    assert_eq!(now([old, old], Some("Restart")), stays);
}

#[test]
fn no_minor_release_of_etcd_is_left_out_or_taken_back() {
    let refused = |wanted: Option<&str>, runs: [&str; 2], before: Option<&str>| {
        let spec = json!({"etcd": {"imageTag": wanted}});
        let object: crd::ControlPlane = minimal::three_machines(json!({"spec": spec}));
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let member = |version: &str| json!({"name": "cp-1", "version": version});
        let members = runs.map(member);
        let etcd = json!({"spec": {"imageTag": before}, "status": {"members": members}});
        let observed = Observed {
            secrets: BTreeMap::new(),
            etcd: Some(minimal::etcd_cluster(etcd)),
            object: Arc::new(object),
            contents: BTreeMap::new(),
            adopted: None,
            expiries: BTreeMap::new(),
        };
        let problem = unreachable_etcd(&observed, &resolved.control_plane);
        problem.map(|problem| problem.message)
    };
    let next = Some("3.7.0-0");
    assert_eq!(refused(next, ["3.6.11", "3.7.0"], None), None);
    for (wanted, runs, why) in [
        ("3.6.11-0", ["3.7.0", "3.7.0"], "choose 3.7.x or later"),
        ("3.7.0-0", ["3.5.33", "3.6.11"], "choose 3.6.x first"),
        ("3.7.0-0", ["3.6.8", "3.6.11"], "choose 3.6.18-0 first"),
    ] {
        let message = refused(Some(wanted), runs, None).unwrap_or_default();
        assert!(message.contains(why), "{message}");
        // The tag was accepted before, so it is not checked again.
        assert_eq!(refused(Some(wanted), runs, Some(wanted)), None);
    }
    // Somebody takes the tag away. Then members get that of the Kubernetes release, 3.7.5-0.
    let message = refused(None, ["3.6.8", "3.6.8"], Some("3.6.8-0")).unwrap_or_default();
    assert!(message.contains("choose 3.6.18-0 first"), "{message}");
    let before = Some("3.6.11-0");
    assert_eq!(refused(None, ["3.6.11", "3.6.11"], before), None);
}
