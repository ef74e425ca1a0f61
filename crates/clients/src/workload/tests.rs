//! Unusual content that others write into objects of a workload cluster, and unusual answers of its API server.

use std::convert::Infallible;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Node;
use kube::client::Body;
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{Arg, KeyAlgorithm};
use seedbed_core::domain::NodeName;
use seedbed_core::pki::{Ca, issue};
use seedbed_core::tokens::Approval;
use serde_json::{Value, json};
use tower::Layer as _;

use crate::fixture::served;
use crate::kube_ext::bounded::AnswerLimitLayer;
use crate::kube_ext::call::CallError;
use crate::workload::{
    FIELD_MANAGER, NodePods, Resume, apply, awaits_certificate, controller_managers_run_with,
    labelled, node_pool_objects, nodes, pods_on, tokens, undecided_requests, vacate,
};

#[tokio::test]
async fn whatever_is_kept_of_an_answer_is_weighed() {
    let client = served(|_, address| {
        let long = "x".repeat(1 << 20);
        let object = json!({"metadata": {"name": "n", "uid": long, "labels": {"pool": long}}});
        let list = json!({"metadata": {}, "items": [object, object, object, object]});
        (200, if address.contains('?') { list } else { object })
    });
    let ids = (0..20).map(|n| format!("{n:06}"));
    let machines = (0..20).map(|n| format!("cp-{n}").parse().unwrap());
    let machines: Vec<NodeName> = machines.collect();
    let nodes_of_pools = Api::<Node>::all(client.clone());
    let found = labelled(&nodes_of_pools, "a=b", "pool").await.unwrap();
    assert_eq!((found.found.len(), found.are_all), (3, false));
    let NodePods { pods, are_all } = pods_on(&client, "w-1", |_| true).await.unwrap();
    assert_eq!((pods.len(), are_all), (3, false));
    let refused = [
        tokens(&client, ids).await.err(),
        nodes(&client, &machines).await.err(),
    ];
    for (index, error) in refused.iter().enumerate() {
        let too_large = matches!(error, Some(CallError::TooLarge(_)));
        assert!(too_large, "{index}: {error:?}");
    }
}

#[tokio::test]
async fn of_a_request_no_long_text_is_kept() {
    let client = served(|_, _| {
        let spec = json!({"request": "", "signerName": "x", "username": "system:bootstrap:abcdef", "usages": []});
        let long = json!({"metadata": {"name": "long", "uid": "u".repeat(1 << 20)}, "spec": spec});
        let sound = json!({"metadata": {"name": "sound", "uid": "1"}, "spec": spec});
        (200, json!({"metadata": {}, "items": [long, sound]}))
    });
    let found = undecided_requests(&client, &mut Resume::default(), Timestamp::UNIX_EPOCH).await;
    let found = found.unwrap();
    assert!(!found.is_empty());
    assert!(found.iter().all(|request| request.name == "sound"));
}

/// A page of this many undecided requests. The list continues at `token`.
fn requests(name: &str, count: usize, token: &str) -> (u16, Value) {
    let spec = json!({"request": "", "signerName": "x", "username": "system:bootstrap:abcdef", "usages": []});
    let one = json!({"metadata": {"name": name, "uid": name}, "spec": spec});
    let list = json!({"metadata": {"continue": token}, "items": vec![one; count]});
    (200, list)
}

/// Whether this lists requests for the client certificates that kubelets join with.
fn is_of_clients(address: &str) -> bool {
    address.contains("signerName%3Dkubernetes.io%2Fkube-apiserver-client-kubelet")
}

/// Kubernetes accepts any name for a request. In a URL, most of these are invalid, or mean another object.
#[tokio::test]
async fn requests_with_unusual_names_are_left_out() {
    let client = served(|_, _| {
        let names = [" ", "a?", "a#", "\u{1b}[2J", "\u{202e}", "node-csr-aB_9"];
        let items = names.map(|name| requests(name, 1, "").1["items"][0].clone());
        (200, json!({"metadata": {}, "items": items}))
    });
    let found = undecided_requests(&client, &mut Resume::default(), Timestamp::UNIX_EPOCH).await;
    let found = found.unwrap();
    let mut names = found.iter().map(|request| request.name.as_str());
    assert!(!found.is_empty() && names.all(|name| name == "node-csr-aB_9"));
}

/// Any kubelet may make requests for serving certificates without end. That must not keep other machines from joining.
#[tokio::test]
async fn a_list_without_an_end_hides_no_other() {
    let client = served(|_, address| {
        if is_of_clients(address) {
            requests("joins", 1, "")
        } else if address.contains("signerName%3Dkubernetes.io%2Fkubelet-serving") {
            requests("serves", 64, "more")
        } else {
            requests("other", 0, "")
        }
    });
    let mut resume = Resume::default();
    for pass in 0..4 {
        let found = undecided_requests(&client, &mut resume, Timestamp::UNIX_EPOCH)
            .await
            .unwrap();
        for name in ["joins", "serves"] {
            let is_found = found.iter().any(|request| request.name == name);
            assert!(is_found, "{name} in pass {pass}");
        }
    }
}

/// After some minutes, a continue token expires. The API server sends a new one with that error.
#[tokio::test]
async fn a_list_goes_on_where_it_ended_however_long_ago() {
    let client = served(|_, address| {
        if !is_of_clients(address) {
            requests("other", 0, "")
        } else if address.contains("continue=old") {
            let token = json!({"continue": "new"});
            let status = json!({"status": "Failure", "code": 410, "metadata": token});
            (410, status)
        } else if address.contains("continue=new") {
            requests("last", 1, "")
        } else {
            requests("first", 1, "old")
        }
    });
    let found = undecided_requests(&client, &mut Resume::default(), Timestamp::UNIX_EPOCH).await;
    let found = found.unwrap();
    let names = found.iter().map(|request| request.name.as_str());
    assert!(names.eq(["first", "last"]), "{found:?}");
}

/// For example because an open pool has room again. The kubelet makes no other request while the old one is there.
#[tokio::test]
async fn who_was_refused_for_something_that_passes_may_ask_again() {
    let client = served(|_, address| {
        let denied = |name: &str, reason: &str, minute: i32| {
            let at = format!("2027-01-01T00:0{minute}:00Z");
            let why =
                json!({"type": "Denied", "status": "True", "reason": reason, "lastUpdateTime": at});
            json!({
                "metadata": {"name": name, "uid": name},
                "spec": {"request": "", "signerName": "x", "username": "system:bootstrap:abcdef"},
                "status": {"conditions": [why]},
            })
        };
        let all = [
            denied("full", "PoolFull", 0),
            denied("just-now", "PoolFull", 1),
            denied("forged", "WrongSignature", 0),
        ];
        let count = if is_of_clients(address) { 3 } else { 0 };
        (200, json!({"metadata": {}, "items": all[..count]}))
    });
    let now = "2027-01-01T00:05:00Z".parse().unwrap();
    let found = undecided_requests(&client, &mut Resume::default(), now).await;
    let found = found.unwrap();
    let names = found.iter().map(|request| request.name.as_str());
    assert!(names.eq(["full"]), "{found:?}");
}

#[tokio::test]
async fn a_kubelet_waits_for_its_certificate_until_it_had_time_to_fetch_it() {
    let signed = Timestamp::from_second(1_800_000_000).unwrap();
    let year = Duration::from_secs(365 * 24 * 3600);
    let ca = issue::issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, year, signed).unwrap();
    let certificate = json!({"certificate": ByteString(ca.certificate_pem.into_bytes())});
    let refused = json!({"conditions": [{"type": "Denied", "status": "True"}]});
    let granted = Approval {
        request: "node-csr".to_owned(),
        uid: "1".to_owned(),
        at: signed,
    };
    for (uid, status, minutes, awaits) in [
        ("1", json!({}), 1_000, true),
        ("1", certificate.clone(), 1, true),
        ("1", certificate, 6, false),
        ("1", refused, 1, false),
        // Another request has the same name.
        ("2", json!({}), 1, false),
    ] {
        let spec = json!({"request": "", "signerName": "x"});
        let request = json!({"metadata": {"uid": uid}, "spec": spec, "status": status});
        let client = served(move |_, _| (200, request.clone()));
        let now = signed + SignedDuration::from_mins(minutes);
        let found = awaits_certificate(&client, &granted, now).await;
        assert_eq!(found.unwrap(), awaits, "{uid} after {minutes} min");
    }
}

/// Its approval adds to a request that could just be read before.
#[tokio::test]
async fn a_granted_request_that_is_too_large_holds_up_no_other_machine() {
    let server = tower::service_fn(|_: http::Request<Body>| async {
        let long = ",".repeat(Bound::AnswerValues.limit());
        let metadata = json!({"uid": "1", "annotations": {"a": long}});
        let request = json!({"metadata": metadata, "spec": {"request": "", "signerName": "x"}});
        let body = Body::from(request.to_string().into_bytes());
        Ok::<_, Infallible>(http::Response::new(body))
    });
    let client = Client::new(AnswerLimitLayer::new("requests").layer(server), "default");
    let granted = Approval {
        request: "node-csr".to_owned(),
        uid: "1".to_owned(),
        at: Timestamp::UNIX_EPOCH,
    };
    let awaits = awaits_certificate(&client, &granted, granted.at).await;
    assert!(!awaits.unwrap());
}

/// Go can parse this time, and `jiff` cannot. Anybody can write it to managed fields, and a kubelet to the status of its Node.
const LATE: &str = "9999-12-31T23:59:59Z";

#[tokio::test]
async fn a_time_that_only_go_reads_hides_no_other_request() {
    let client = served(|_, _| {
        let spec = json!({"request": "", "signerName": "x", "username": "system:bootstrap:abcdef", "usages": []});
        let late = json!([{"manager": "x", "operation": "Update", "time": LATE}]);
        let late = json!({"name": "late", "uid": "1", "managedFields": late});
        (
            200,
            json!({"metadata": {}, "items": [
                {"metadata": late, "spec": spec},
                {"metadata": {"name": "sound", "uid": "2"}, "spec": spec},
            ]}),
        )
    });
    let found = undecided_requests(&client, &mut Resume::default(), Timestamp::UNIX_EPOCH).await;
    let found = found.unwrap();
    assert!(found.iter().any(|request| request.name == "late"));
    assert!(found.iter().any(|request| request.name == "sound"));
}

#[tokio::test]
async fn a_node_is_read_whatever_its_kubelet_writes() {
    let client = served(|_, address| {
        let rack = json!({"f:metadata": {"f:labels": {"f:rack": {}}}});
        let node = json!({
            "metadata": {"name": "cp-1", "labels": {"pool": "p"}, "managedFields": [
                {"manager": "kubelet", "operation": "Update", "time": LATE},
                {"manager": FIELD_MANAGER, "operation": "Apply", "time": LATE, "fieldsV1": rack},
            ]},
            "spec": {"taints": [{"key": "a", "effect": "NoExecute", "timeAdded": LATE}]},
            "status": {"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": LATE}]},
        });
        let list = json!({"metadata": {}, "items": [node]});
        (200, if address.contains('?') { list } else { node })
    });
    let found = nodes(&client, &["cp-1".parse().unwrap()]).await.unwrap();
    assert!(found[0].ready && found[0].our_labels.contains("rack"));
    let nodes = Api::<Node>::all(client);
    let found = labelled(&nodes, "a=b", "pool").await.unwrap();
    assert!(found.are_all && found.found.len() == 1);
}

/// One pass for a Node whose drain began this many hours ago, and deletes pods after two. Returns what it waits for.
async fn drained(client: &Client, hours: i64) -> Option<String> {
    let node: Node = serde_json::from_value(json!({
        "metadata": {"name": "w-1", "uid": "1"}, "spec": {"unschedulable": true},
    }))
    .unwrap();
    let now = Timestamp::from_second(1_800_000_000).unwrap();
    let started = now - SignedDuration::from_hours(hours);
    let limit = super::drain_rules::DrainLimit {
        timeout: Duration::from_secs(2 * 3600),
        then: seedbed_core::crd::OnDrainTimeout::Delete,
    };
    let left = vacate(client, &node, limit, started, now).await.unwrap();
    left.map(|left| left.why)
}

fn failure(code: u16) -> (u16, Value) {
    let status = json!({"kind": "Status", "status": "Failure", "code": code, "message": "x"});
    (code, status)
}

#[tokio::test]
async fn after_its_last_deadline_a_drain_ends_whatever_its_pods_are() {
    let client = served(|_, address| match address.contains("/pods") {
        true => failure(500),
        false => (200, json!({"kind": "Status", "status": "Success"})),
    });
    assert_eq!(drained(&client, 24).await, None);
}

#[tokio::test]
async fn a_pod_that_cannot_be_sent_away_holds_up_no_other() {
    let client = served(
        |method, address| match (method, address.contains("/odd/")) {
            ("GET", _) => {
                let pod = |name: &str| json!({"metadata": {"name": name, "namespace": "a"}});
                let late = json!({"startTime": LATE});
                let mut pods = [pod("odd"), pod("sound")];
                pods[1]["status"] = late;
                (200, json!({"metadata": {}, "items": pods}))
            }
            (_, true) => failure(500),
            (_, false) => (201, json!({"kind": "Status", "status": "Success"})),
        },
    );
    let Some(text) = drained(&client, 1).await else {
        panic!("its pods are there");
    };
    assert!(text.contains("a/odd may not be evicted"), "{text}");
    assert!(text.contains("a/sound is ending"), "{text}");
}

/// An API server waits for ten seconds for a webhook that reviews evictions.
#[tokio::test(start_paused = true)]
async fn a_pod_whose_eviction_hangs_holds_up_no_other() {
    let server = tower::service_fn(|request: http::Request<Body>| async move {
        if request.uri().path().contains("/odd/") {
            std::future::pending::<()>().await;
        }
        let pod = |name: &str| json!({"metadata": {"name": name, "namespace": "a"}});
        let body = match request.method() == http::Method::GET {
            true => json!({"metadata": {}, "items": [pod("odd"), pod("sound")]}),
            false => json!({"kind": "Status", "status": "Success"}),
        };
        let body = Body::from(body.to_string().into_bytes());
        Ok::<_, Infallible>(http::Response::new(body))
    });
    let Some(text) = drained(&Client::new(server, "default"), 1).await else {
        panic!("its pods are there");
    };
    assert!(text.contains("a/odd may not be evicted"), "{text}");
    assert!(text.contains("a/sound is ending"), "{text}");
}

/// kubeadm's documentation says to delete a binding, so that a token alone does not suffice to join. It must not come back.
#[tokio::test]
async fn a_binding_that_people_keep_stays_as_it_is() {
    let desired = node_pool_objects();
    let binding = desired[0].object.clone();
    let mut kept = binding.clone();
    kept["subjects"] = json!([]);
    let keep = json!({"rbac.authorization.kubernetes.io/autoupdate": "false"});
    kept["metadata"]["annotations"] = keep;
    let name = "ClusterRoleBinding seedbed:node-bootstrapper";
    for (live, written) in [(None, vec![name]), (Some(kept), vec![])] {
        let stored = binding.clone();
        let client = served(move |method, _| match (method, &live) {
            ("GET", Some(live)) => (200, live.clone()),
            ("GET", None) => {
                let gone = json!({"status": "Failure", "reason": "NotFound", "code": 404});
                (404, gone)
            }
            _ => (200, stored.clone()),
        });
        let applied = apply(&client, &desired).await;
        assert!(applied.in_place, "{applied:?}");
        assert_eq!(applied.objects, written);
    }
}

/// `kubeadm-config` may name a file only once every machine has it.
#[tokio::test]
async fn every_controller_manager_has_to_run_with_an_argument() {
    let argument = Arg {
        name: "cluster-signing-cert-file".to_owned(),
        value: "/etc/kubernetes/pki/ca-signing.crt".to_owned(),
    };
    let machines: [NodeName; 2] = ["cp-1", "cp-2"].map(|name| name.parse().unwrap());
    for (second, all) in [("ca-signing.crt", true), ("ca.crt", false)] {
        let client = served(move |_, uri| {
            let first = uri.contains("/namespaces/kube-system/pods/kube-controller-manager-cp-1");
            let file = if first { "ca-signing.crt" } else { second };
            let flag = format!("--cluster-signing-cert-file=/etc/kubernetes/pki/{file}");
            let container = json!({"name": "kube-controller-manager", "command": ["x", flag]});
            (
                200,
                json!({"metadata": {}, "spec": {"containers": [container]}}),
            )
        });
        let found = controller_managers_run_with(&client, &machines, &argument).await;
        assert_eq!(found, all, "{second}");
    }
    let gone = json!({"status": "Failure", "message": "", "reason": "NotFound", "code": 404});
    let client = served(move |_, _| (404, gone.clone()));
    assert!(!controller_managers_run_with(&client, &machines, &argument).await);
}
