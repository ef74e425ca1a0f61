//! A workload API server whose lists are as long as a trial needs.

use seedbed_core::bounds::Bound;
use serde_json::{Value, json};

use super::run;

/// Reads CertificateSigningRequests from a server with this many pages, or from one page with `undecided` requests. Returns how
/// many undecided requests were found, and whether the end of the lists was reached.
pub(super) fn lists(pages_or_items: usize, undecided: usize) -> (usize, bool) {
    use crate::workload::Resume;
    // Three lists are read, one per field selector. Two of them have a single empty page.
    let pages = if undecided == 0 {
        pages_or_items - 2
    } else {
        1
    };
    let server = tower::service_fn(
        move |request: http::Request<kube::client::Body>| async move {
            let query = request.uri().query().unwrap_or_default().to_owned();
            let of_clients =
                query.contains("signerName%3Dkubernetes.io%2Fkube-apiserver-client-kubelet");
            let at = query
                .split('&')
                .find_map(|pair| pair.strip_prefix("continue="))
                .map_or(0, |at| at.parse::<usize>().unwrap());
            let more = of_clients && at + 1 < pages;
            let one = |n: usize| {
                json!({"metadata": {"name": format!("r-{n}"), "uid": format!("{n}")},
            "spec": {"request": "", "signerName": "x", "username": "system:bootstrap:abcdef", "usages": []}})
            };
            let items: Vec<Value> = (0..if of_clients { undecided } else { 0 })
                .map(one)
                .collect();
            let body = json!({"kind": "CertificateSigningRequestList", "apiVersion": "certificates.k8s.io/v1",
            "metadata": {"continue": if more { (at + 1).to_string() } else { String::new() }},
            "items": items});
            let body = kube::client::Body::from(body.to_string().into_bytes());
            Ok::<_, std::convert::Infallible>(http::Response::new(body))
        },
    );
    run(async {
        let client = kube::Client::new(server, "default");
        let mut resume = Resume::default();
        let found =
            crate::workload::undecided_requests(&client, &mut resume, jiff::Timestamp::UNIX_EPOCH)
                .await
                .unwrap();
        (found.len(), resume.is_at_the_beginning())
    })
}

/// Whether a list of requests continues after a `continue` token of this many bytes.
pub(super) fn goes_on(bytes: usize) -> bool {
    let server = tower::service_fn(move |_: http::Request<kube::client::Body>| async move {
        let body = json!({"metadata": {"continue": "x".repeat(bytes)}, "items": []});
        let body = kube::client::Body::from(body.to_string().into_bytes());
        Ok::<_, std::convert::Infallible>(http::Response::new(body))
    });
    run(async {
        let client = kube::Client::new(server, "default");
        let mut resume = crate::workload::Resume::default();
        let found =
            crate::workload::undecided_requests(&client, &mut resume, jiff::Timestamp::UNIX_EPOCH)
                .await;
        found.is_ok() && !resume.is_at_the_beginning()
    })
}

/// Whether all `count` pods of a Node are read.
pub(super) fn pods(count: usize) -> bool {
    let found = with_list(count, 64, async |client| {
        crate::workload::pods_on(&client, "w-1", |_| true)
            .await
            .unwrap()
    });
    assert!(found.pods.len() <= Bound::PodsOfNode.limit());
    found.are_all && found.pods.len() == count
}

/// Whether `count` good objects of an entry of `rollout.waitFor` let the next Node go.
pub(super) fn awaited(count: usize) -> bool {
    let entry = json!({"apiVersion": "v1", "resource": "things", "field": "metadata.name", "notIn": ["bad"]});
    let entry = serde_json::from_value(entry).unwrap();
    let objection = with_list(count, 250, async |client| {
        crate::workload::turn::awaited(&client, &entry).await
    });
    objection.is_none()
}

/// Whether all `count` labelled objects are read.
pub(super) fn labelled(count: usize) -> bool {
    let found = with_list(count, 50, async |client| {
        let nodes = kube::Api::<k8s_openapi::api::core::v1::Node>::all(client);
        crate::workload::labelled(&nodes, "a=b", "pool")
            .await
            .unwrap()
    });
    assert!(found.found.len() <= Bound::LabelledInWorkload.limit());
    found.are_all && found.found.len() == count
}

/// Calls `ask` with a client for a server that lists `count` objects in pages of `page`.
fn with_list<T>(count: usize, page: usize, ask: impl AsyncFnOnce(kube::Client) -> T) -> T {
    let server = tower::service_fn(
        move |request: http::Request<kube::client::Body>| async move {
            let query = request.uri().query().unwrap_or_default().to_owned();
            let at = query
                .split('&')
                .find_map(|pair| pair.strip_prefix("continue="))
                .map_or(0, |at| at.parse::<usize>().unwrap());
            let next = (at + page).min(count);
            let items: Vec<Value> = (at..next)
                .map(|n| json!({"metadata": {"name": format!("p-{n}"), "labels": {"pool": "x"}}}))
                .collect();
            let token = if next < count {
                next.to_string()
            } else {
                String::new()
            };
            let body = json!({"kind": "PodList", "apiVersion": "v1",
            "metadata": {"continue": token}, "items": items});
            let body = kube::client::Body::from(body.to_string().into_bytes());
            Ok::<_, std::convert::Infallible>(http::Response::new(body))
        },
    );
    run(async { ask(kube::Client::new(server, "default")).await })
}
