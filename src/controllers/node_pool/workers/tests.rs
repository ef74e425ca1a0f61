use std::convert::Infallible;

use jiff::Timestamp;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use kube::client::Body;
use seedbed_clients::kube_ext::bounded::AnswerLimitLayer;
use seedbed_clients::runtime::clock::Clock;
use serde_json::{Value, json};
use tower::Layer as _;

use super::*;
use crate::context::tests::alone;

/// Number of Nodes with more than a megabyte of labels: one more than a pool may keep.
const LARGE: usize = 16;

fn node(name: &str) -> Value {
    let long = if name == "small" { 0 } else { 1 << 20 };
    let labels = json!({names::NODE_LABEL_POOL: "workers", "long": "x".repeat(long)});
    json!({"metadata": {"name": name, "labels": labels}})
}

/// The Nodes that a pool with this spec reads. A list has those in `labelled`, one per page. All others are found by name.
async fn read(spec: Value, labelled: Vec<String>) -> Nodes {
    let server = tower::service_fn(move |request: http::Request<Body>| {
        let query = request.uri().query().unwrap_or_default();
        let token = query
            .split('&')
            .find_map(|pair| pair.strip_prefix("continue="));
        let at: usize = token.map_or(0, |token| token.parse().unwrap());
        let next = (at + 1 < labelled.len()).then(|| (at + 1).to_string());
        let answer = match request.uri().path().strip_prefix("/api/v1/nodes/") {
            Some(name) => node(name),
            None => {
                let page: Vec<Value> = labelled
                    .get(at)
                    .map(|name| node(name))
                    .into_iter()
                    .collect();
                json!({"metadata": {"continue": next}, "items": page})
            }
        };
        let answer = http::Response::new(Body::from(answer.to_string().into_bytes()));
        std::future::ready(Ok::<_, Infallible>(answer))
    });
    read_from(&Client::new(server, "default"), spec).await
}

async fn read_from(client: &Client, spec: Value) -> Nodes {
    let (observed, pool) = Observed::of_spec(spec);
    let (workload, stored) = (WorkloadView::default(), PoolTokens::default());
    let context = alone(&Clock::manual(Timestamp::UNIX_EPOCH));
    let found = nodes(client, &workload, &pool, &observed, &stored, &context);
    found.await.unwrap()
}

/// A kubelet decides how large its Node is, and one token of an open pool is enough for many.
#[tokio::test]
async fn large_nodes_keep_no_others_from_being_read() {
    let names = (0..LARGE).map(|n| format!("large-{n}"));
    let names: Vec<String> = names.chain(["small".to_owned()]).collect();
    let machines = names.iter().map(|name| json!({"name": name}));
    let machines: Vec<Value> = machines.collect();

    let open = read(json!({"maxNodes": 100}), names).await;
    assert!(open.by_name.contains_key("small") && !open.are_all);
    // The one that is left out still takes a place in the pool.
    assert_eq!((open.by_name.len(), open.unread.len()), (LARGE, 1));

    let listed = read(json!({"machines": machines}), Vec::new()).await;
    assert!(listed.by_name.contains_key("small"));
    assert_eq!((listed.by_name.len(), listed.unread.len()), (LARGE, 1));
}

/// An API server with two Nodes, one per page. Of the first one, which is the only one of the pool, not even the metadata can be
/// read: its kubelet has written too many values.
fn with_a_hidden_node() -> Client {
    let server = tower::service_fn(|request: http::Request<Body>| {
        let node = |name: &str, note: &str| {
            format!(r#"{{"metadata":{{"name":"{name}","annotations":{{"a":"{note}"}}}}}}"#)
        };
        let hidden = || node("hidden", &",".repeat(40_000));
        let query = request.uri().query().unwrap_or_default();
        let (next, item) = match query.contains("continue=1") {
            true => ("", node("small", "")),
            false if query.contains("labelSelector=") => ("", hidden()),
            false => ("1", hidden()),
        };
        // Kubernetes writes the fields in this order.
        let body = format!(r#"{{"metadata":{{"continue":"{next}"}},"items":[{item}]}}"#);
        let answer = http::Response::new(Body::from(body.into_bytes()));
        std::future::ready(Ok::<_, Infallible>(answer))
    });
    Client::new(AnswerLimitLayer::new("workers").layer(server), "default")
}

/// Otherwise its place would be free for the next one, and `maxNodes` no limit.
#[tokio::test]
async fn a_node_that_hides_takes_its_place_in_an_open_pool() {
    let found = read_from(&with_a_hidden_node(), json!({"maxNodes": 100})).await;
    assert!(found.by_name.is_empty() && !found.are_all);
    assert!(found.unread.iter().eq(["hidden"]), "{:?}", found.unread);
}

/// Otherwise one kubelet could keep all others of the cluster from getting serving certificates.
#[tokio::test]
async fn a_node_that_hides_keeps_no_other_from_serving() {
    let spec = json!({"maxNodes": 100, "serverTLSBootstrap": true});
    let (_, pool) = Observed::of_spec(spec);
    let signer = serving::SERVING_SIGNER;
    let request: CertificateSigningRequest = serde_json::from_value(json!({
        "metadata": {"name": "csr"},
        "spec": {"request": "", "signerName": signer, "username": "system:node:small"},
    }))
    .unwrap();
    let workload = WorkloadView {
        requests: vec![Request::from(request)],
        ..WorkloadView::default()
    };
    let claims = addresses(&with_a_hidden_node(), &workload, &pool).await;
    assert!(claims.unwrap().unwrap().keys().eq(["small"]));
}
