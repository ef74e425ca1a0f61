//! Changes that would cut off a network plugin other than the built-in one, or add Flannel beside it.

use serde_json::json;

use crate::store::Id;
use crate::user::{Answers, UP, User, assert_says, with_cluster, with_seed, with_user};

/// As its chart makes it for a cluster without kube-proxy.
fn put_cilium(user: &User, host: &str, port: &str) {
    let env = [("HOST", host), ("PORT", port)]
        .map(|(name, value)| json!({"name": format!("KUBERNETES_SERVICE_{name}"), "value": value}));
    let pod = json!({
        "containers": [{"name": "cilium-agent", "env": env}],
        "volumes": [{"name": "etc-cni-netd", "hostPath": {"path": "/etc/cni/net.d"}}],
    });
    let set = json!({"apiVersion": "apps/v1", "spec": {"selector": {}, "template": {"spec": pod}}});
    user.put(&Id::new("DaemonSet", "kube-system", "cilium"), set);
}

#[test]
fn the_virtual_ip_stays_while_a_plugin_names_it() {
    with_cluster(async |user| {
        put_cilium(user, "198.18.0.10", "6443");
        user.edit(
            "host: 198.18.0.10\n    virtualIP: {}",
            "host: 198.18.0.11\n    nodeLocal: {}",
        );
        user.succeeds(UP).await;
        user.waits(300).await;
        let is_retired = |user: &User| {
            user.status("ControlPlane", "/published/previousEndpoint/retired") == true
        };
        assert!(!is_retired(user));
        let said = user.succeeds("status").await;
        assert_says(&said, &["kube-system/cilium", "127.0.0.1:7445"]);

        put_cilium(user, "127.0.0.1", "7445");
        user.waits(300).await;
        assert!(is_retired(user));
    });
}

#[test]
fn a_rotation_names_the_plugin_before_it_revokes_tokens() {
    with_cluster(async |user| {
        put_cilium(user, "198.18.0.10", "6443");
        let rotate = "rotate -f FILE --state STATE --key ServiceAccount";
        let (_, said) = user.tries(rotate, Answers::Nobody).await;
        assert_says(&said, &["restart its DaemonSet now (kube-system/cilium)"]);
    });
}

/// An entry of `spec.addons` with a DaemonSet that installs a CNI plugin.
fn addon(name: &str, daemon_set: &str) -> String {
    let pod = json!({
        "containers": [{"name": "agent"}],
        "volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}],
    });
    let set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": daemon_set, "namespace": "kube-system"},
        "spec": {"selector": {}, "template": {"spec": pod}},
    });
    json!({"name": name, "content": set.to_string()}).to_string()
}

fn has_daemon_set(user: &User, name: &str) -> bool {
    let id = Id::new("DaemonSet", "kube-system", name);
    user.world().workload().store.get(&id).is_some()
}

fn addon_rows(user: &User) -> String {
    user.status("ControlPlane", "/addons").to_string()
}

async fn sets_addons(user: &mut User, entries: &str) {
    user.script(&[&format!("set ControlPlane prod spec.addons=[{entries}]")])
        .await;
    user.waits(90).await;
}

#[test]
fn the_operator_adds_no_flannel_beside_another_plugin() {
    with_seed(
        |manifest| manifest,
        async |user| {
            let absent = "{name: cilium, contentFrom: {configMapKeyRef: {name: later, key: yaml}}}";
            sets_addons(user, absent).await;
            user.script(&["machines cp-1, cp-2, cp-3 boot"]).await;
            user.waits(90).await;
            assert_says(&addon_rows(user), &["waits until addon cilium can be read"]);

            // Only the addon tells of the plugin while the cluster refuses its DaemonSet.
            user.world().denied_name = Some("cilium");
            sets_addons(user, &addon("cilium", "cilium")).await;
            assert_says(
                &addon_rows(user),
                &["beside DaemonSet kube-system/cilium of addon cilium"],
            );
            user.world().denied_name = None;
            sets_addons(user, &addon("network", "cilium")).await;
            assert!(has_daemon_set(user, "cilium"));
            assert!(
                !addon_rows(user).contains("message"),
                "{}",
                addon_rows(user)
            );

            // An overlay replaces the list.
            sets_addons(user, "{name: metrics, disabled: true}").await;
            assert_says(&addon_rows(user), &["beside DaemonSet kube-system/cilium;"]);
            assert!(!has_daemon_set(user, "flannel") && !has_daemon_set(user, "network-policies"));

            sets_addons(
                user,
                "{name: network, builtin: {name: flannel, version: v0.29.0}}",
            )
            .await;
            assert!(has_daemon_set(user, "flannel"));
        },
    );
}

#[test]
fn a_deleted_flannel_returns_only_without_another_plugin() {
    with_cluster(async |user| {
        user.sets(&format!("addons: [{}]", addon("mesh", "istio-cni-node")));
        user.succeeds(UP).await;
        put_cilium(user, "198.18.0.10", "6443");
        let [flannel, cilium] =
            ["flannel", "cilium"].map(|name| Id::new("DaemonSet", "kube-system", name));
        user.world().workload().store.delete(&flannel);
        user.waits(360).await;
        assert!(!has_daemon_set(user, "flannel"));
        assert_says(
            &user.looks().await["findings"].to_string(),
            &["would add Flannel"],
        );

        user.world().workload().store.delete(&cilium);
        user.waits(120).await;
        assert!(has_daemon_set(user, "flannel") && has_daemon_set(user, "istio-cni-node"));
    });
}

#[test]
fn commands_refuse_a_manifest_that_would_add_flannel_beside_another_plugin() {
    with_user(async |user| {
        user.init().await;
        let plain = user.sets(&format!("addons: [{}]", addon("cilium", "cilium")));
        for line in [UP, "render -f FILE -o OTHER"] {
            let error = user.runs(line).await.unwrap_err();
            assert_says(
                &error,
                &["would add Flannel beside DaemonSet kube-system/cilium"],
            );
        }

        user.edit("\"name\":\"cilium\"", "\"name\":\"network\"");
        user.copies("FILE", "OLD");
        user.succeeds("render -f FILE -o OTHER").await;
        user.save(&plain);
        let (_, output) = user.tries("plan -f FILE --old OLD", Answers::Nobody).await;
        assert_says(
            &output,
            &["beside the plugin of addon network, which stays"],
        );
    });
}
