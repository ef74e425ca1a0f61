//! Evictions wait while kube-proxy or CoreDNS starts. The seed has no controller manager, so this writes their status.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use k8s_openapi::api::core::v1::{Node, Pod, ServiceAccount};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use seedbed::workload::vacate;
use serde_json::json;
use testbed::{Seed, StateDir, seed};

use super::{apply, client_of, objects, of_the_seed};

#[tokio::test]
async fn evictions_wait_for_addons_but_not_for_ever() {
    let state = StateDir::for_test("workload-drains").unwrap();
    let options = seed::Options {
        controller_manager: false,
        ..seed::Options::default()
    };
    let seed = Seed::start(&state, options).await.unwrap();
    let client = client_of(&seed);
    assert!(is_evicted(&client, "no-kube-proxy", [0, 0, 600]).await);
    assert!(apply(&client, &objects(&of_the_seed())).await.in_place);
    assert!(is_evicted(&client, "no-nodes", [0, 0, 600]).await);

    // Seconds since kube-proxy has changed, since the drain has begun, and of its timeout.
    for (name, [updated, ready], seconds, expected) in [
        ("rolling", [1, 3], [60, 0, 600], false),
        ("pulling", [3, 2], [60, 0, 600], false),
        ("node-is-down", [1, 2], [130, 0, 600], true),
        ("syncing", [3, 3], [10, 0, 600], false),
        ("long-rollout", [1, 3], [0, 290, 3600], false),
        ("too-long", [2, 3], [0, 300, 3600], true),
        ("short-timeout", [1, 3], [0, 30, 60], true),
        ("synced", [3, 3], [40, 0, 600], true),
    ] {
        report(&client, updated, ready).await;
        assert_eq!(is_evicted(&client, name, seconds).await, expected, "{name}");
    }

    // It is the status that counts, even if the spec is older.
    tokio::time::sleep(Duration::from_secs(10)).await;
    report(&client, 2, 2).await;
    assert!(!is_evicted(&client, "next-node", [112, 0, 600]).await);

    report(&client, 3, 3).await;
    let deployments: Api<Deployment> = Api::namespaced(client.clone(), "kube-system");
    for (name, available, later, expected) in [
        ("dns-is-updating", 1, 40, false),
        ("dns-is-stuck", 1, 130, true),
        ("dns-is-updated", 2, 40, true),
    ] {
        let status = json!({"status": {
            "observedGeneration": 1, "replicas": 2, "updatedReplicas": 2, "readyReplicas": available, "availableReplicas": available,
        }});
        let (params, patch) = (PatchParams::default(), Patch::Merge(status));
        deployments
            .patch_status("coredns", &params, &patch)
            .await
            .unwrap();
        assert_eq!(
            is_evicted(&client, name, [later, 0, 600]).await,
            expected,
            "{name}"
        );
    }
}

/// Reports how many of three pods of kube-proxy are updated and ready.
async fn report(client: &Client, updated: i32, ready: i32) {
    let status = json!({"status": {
        "observedGeneration": 1, "desiredNumberScheduled": 3, "updatedNumberScheduled": updated, "numberReady": ready,
    }});
    let sets: Api<DaemonSet> = Api::namespaced(client.clone(), "kube-system");
    let (params, patch) = (PatchParams::default(), Patch::Merge(status));
    let reported = sets.patch_status("kube-proxy", &params, &patch).await;
    reported.unwrap();
}

/// Makes one pass over a new Node with one pod, `later` seconds from now.
async fn is_evicted(client: &Client, name: &str, [later, drained, timeout]: [u32; 3]) -> bool {
    let params = PostParams::default();
    let node: Node = serde_json::from_value(json!({"metadata": {"name": name}})).unwrap();
    let node = Api::all(client.clone())
        .create(&params, &node)
        .await
        .unwrap();
    // Only a controller manager would create it.
    let account = json!({"metadata": {"name": name}});
    let account: ServiceAccount = serde_json::from_value(account).unwrap();
    let accounts = Api::namespaced(client.clone(), "kube-system");
    accounts.create(&params, &account).await.unwrap();
    let spec = json!({"nodeName": name, "serviceAccountName": name, "containers": [{"name": "web", "image": "web"}]});
    let pod = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap();
    let pods: Api<Pod> = Api::namespaced(client.clone(), "kube-system");
    pods.create(&params, &pod).await.unwrap();

    let now = Timestamp::now() + SignedDuration::from_secs(later.into());
    let started = now - SignedDuration::from_secs(drained.into());
    let timeout = Duration::from_secs(timeout.into());
    let left = vacate(client, &node, timeout.into(), started, now)
        .await
        .unwrap();
    let pod = pods.get(name).await.unwrap();
    let is_ending = pod.metadata.deletion_timestamp.is_some();
    let left = left.unwrap().why;
    assert_eq!(
        left.contains("to start before evicting"),
        !is_ending,
        "{left}"
    );
    is_ending
}
