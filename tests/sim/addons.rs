//! The built-in addons: what `init` prints, when they are applied, and what `status` says of them.

use seedbed::crd::ControlPlane;
use serde_json::json;

use crate::golden::check_text;
use crate::store::Id;
use crate::user::{Answers, SERVERS, UP, User, assert_says, with_cluster, with_user};

const ADDONS: [&str; 3] = ["flannel", "network-policies", "metrics-server"];

async fn init(user: &mut User, flags: &str) -> String {
    let manifest = user
        .succeeds(format!("init {SERVERS} --recipient KEY {flags}").trim())
        .await;
    user.save(&manifest);
    manifest
}

/// Which of [`ADDONS`] a manifest has, with those of its preset.
fn addons(manifest: &str) -> [bool; 3] {
    let object: ControlPlane = serde_saphyr::from_str(manifest).unwrap();
    let enabled = Vec::from_iter(
        object
            .spec
            .enabled_addons()
            .filter_map(|it| it.builtin.as_ref()),
    );
    ADDONS.map(|name| enabled.iter().any(|builtin| builtin.name.as_str() == name))
}

/// `build/check-defaults.sh` reads the first file, and `tests/e2e/manifest` the second.
#[test]
fn init_prints_a_short_manifest() {
    const KEY: &str = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";
    with_user(async |user| {
        let init = format!("init {SERVERS} --virtual-ip 198.18.0.10 --recipient {KEY}");
        check_text("init", &user.succeeds(&init).await);
        let with_worker = format!("{init} --worker 198.18.0.14");
        check_text("init-with-worker", &user.succeeds(&with_worker).await);
    });
}

#[test]
fn init_prints_the_addons_that_can_work() {
    with_user(async |user| {
        for (flags, wanted) in [
            ("--without metrics-server", [true, true, false]),
            ("--without network-policies", [true, false, true]),
            ("--without flannel", [false, false, true]),
            ("", [true; 3]),
        ] {
            let manifest = init(user, flags).await;
            assert_eq!(addons(&manifest), wanted, "{flags}");
        }
        user.servers.remove_nft_queue("cp-2");
        // Nobody has asked for the preset's addon.
        let (passes, said) = user.tries(&format!("{UP} --check"), Answers::Yes).await;
        assert!(passes && said.contains("lacks nft_queue"), "{said}");
        user.sets("addons: [{name: policies, builtin: {name: network-policies, version: v1.2.0}}]");
        let (passes, said) = user.tries(UP, Answers::Yes).await;
        assert!(!passes && user.servers.deliveries() == [0; 3], "{said}");
        assert_says(&said, &["cp-2 lacks nft_queue", "--ignore modules"]);
        user.succeeds(&format!("{UP} --check --ignore modules"))
            .await;

        let manifest = init(user, "").await;
        assert_eq!(addons(&manifest), [true, false, true]);
        assert_says(&user.said(), &["198.18.0.12 lacks nft_queue"]);
    });
}

#[test]
fn a_cluster_without_workers_is_open_to_load_balancers_and_is_told_of_unenforced_policies() {
    with_user(async |user| {
        init(user, "--virtual-ip 198.18.0.10 --without network-policies").await;
        user.succeeds(&format!("{UP} --recipient KEY")).await;
        user.waits(120).await;
        assert_eq!(user.finds().await, [""; 0]);
        let nodes = Vec::from_iter(user.world().workload().store.all("Node").cloned());
        let labels = nodes
            .iter()
            .map(|it| it.label("node.kubernetes.io/exclude-from-external-load-balancers"));
        assert_eq!(Vec::from_iter(labels), [None; 3]);

        // A CSI driver could filter packets, and does not.
        let driver = json!({"name": "driver", "securityContext": {"privileged": true}});
        let template = json!({"spec": {"hostNetwork": true, "containers": [driver]}});
        let set = json!({"apiVersion": "apps/v1", "spec": {"selector": {}, "template": template}});
        user.put(&Id::new("DaemonSet", "kube-system", "csi"), set);
        let policy = json!({"apiVersion": "networking.k8s.io/v1", "spec": {}});
        user.put(&Id::new("NetworkPolicy", "default", "deny"), policy);
        user.waits(150).await;
        assert_eq!(user.finds().await, ["PoliciesNotEnforced"]);
        let advice = user.looks().await["findings"][0]["advice"].to_string();
        assert_says(&advice, &["remove the entry that disables policies"]);
        user.edit("  addons:\n  - {name: policies, disabled: true}\n", "");
        let (passes, said) = user.tries(UP, Answers::Yes).await;
        assert!(passes && !said.contains("warning"), "{said}");
        assert_eq!(user.finds().await, [""; 0]);
    });
}

#[test]
fn only_an_edit_changes_an_addon() {
    with_cluster(async |user| {
        let id = Id::new("DaemonSet", "kube-system", "flannel");
        let read = |user: &User| user.world().workload().store.get(&id).unwrap().json();
        // As if another release of Seedbed had applied it.
        let mut earlier = read(user);
        earlier["spec"]["minReadySeconds"] = 1.into();
        user.put(&id, earlier.clone());
        user.simulation.restart();
        user.waits(120).await;
        assert_eq!(read(user)["spec"], earlier["spec"]);
        assert!(!user.succeeds("plan").await.contains("Seedbed knows"));

        user.sets("addons: [{name: network, builtin: {name: flannel, version: v0.28.4}}]");
        user.succeeds(UP).await;
        assert_says(&user.said(), &["Addon network is applied again"]);
        assert_says(&read(user).to_string(), &["flannel:v0.28.4"]);
        for plan in ["plan", "plan -f FILE"] {
            let note = "spec.addons[network].builtin.version is v0.28.4; Seedbed knows v0.29.0";
            assert_says(&user.succeeds(plan).await, &[note]);
        }
    });
}

#[test]
fn deleted_objects_of_a_built_in_addon_return() {
    with_cluster(async |user| {
        let ids = [
            Id::new("DaemonSet", "kube-system", "flannel"),
            Id::new("Service", "kube-system", "metrics-server"),
        ];
        for id in &ids {
            user.world().workload().store.delete(id).unwrap();
        }
        user.waits(360).await;
        for id in &ids {
            assert!(
                user.world().workload().store.get(id).is_some(),
                "{}",
                user.said()
            );
        }
        assert_eq!(user.finds().await, [""; 0]);
    });
}

#[test]
fn a_built_in_addon_leaves_another_installation_alone() {
    with_user(async |user| {
        init(user, "--virtual-ip 198.18.0.10 --without metrics-server").await;
        user.succeeds(&format!("{UP} --recipient KEY")).await;
        let (theirs, ours) = (
            Id::new("Service", "kube-system", "metrics-server"),
            Id::new("Deployment", "kube-system", "metrics-server"),
        );
        user.put(
            &theirs,
            json!({"apiVersion": "v1", "spec": {"selector": {"chart": "theirs"}}}),
        );
        let stored = |user: &User, id| {
            user.world()
                .workload()
                .store
                .get(id)
                .map(|object| object.json())
        };
        let before = stored(user, &theirs);
        user.edit("  addons:\n  - {name: metrics, disabled: true}\n", "");
        user.succeeds(UP).await;
        user.waits(120).await;
        assert_eq!((stored(user, &theirs), stored(user, &ours)), (before, None));
        assert_says(
            &user.looks().await["findings"].to_string(),
            &["belongs to another installation"],
        );

        user.world().workload().store.delete(&theirs);
        user.waits(150).await;
        assert!(stored(user, &ours).is_some());
        assert_eq!(user.finds().await, [""; 0]);
    });
}

#[test]
fn an_optional_addon_that_is_refused_holds_up_no_founding_or_rollout() {
    with_user(async |user| {
        user.init().await;
        user.world().denied_name = Some("metrics-server");
        user.succeeds(&format!("{UP} --recipient KEY")).await;
        assert_says(
            &user.said(),
            &["warning: an optional addon cannot be applied"],
        );
        user.adds_an_argument();
        user.succeeds(UP).await;
        user.waits(120).await;
        assert_eq!(user.finds().await, ["AddonUnready"]);

        user.world().denied_name = None;
        user.waits(120).await;
        assert_eq!(user.finds().await, [""; 0]);
    });
}
