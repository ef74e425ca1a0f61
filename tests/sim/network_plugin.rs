//! Changes that would cut off a network plugin other than the built-in one.

use serde_json::json;

use crate::store::Id;
use crate::user::{Answers, UP, User, assert_says, with_cluster};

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
