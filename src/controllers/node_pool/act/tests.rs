use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use kube::client::Body;
use seedbed_clients::kube_ext::bounded::AnswerLimitLayer;
use seedbed_clients::runtime::clock::Clock;
use seedbed_core::tokens::request::fixture::of_kubelet;
use seedbed_core::tokens::{Refusal, TokenSlot};
use serde_json::json;
use tower::Layer as _;

use super::*;
use crate::context::tests::alone;

/// Whoever has a token can make a request that is almost as large as etcd allows, or as the operator reads. With an answer in it,
/// it is larger.
#[tokio::test]
async fn a_request_that_cannot_be_answered_holds_up_no_other() {
    let answered = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&answered);
    let server = tower::service_fn(move |request: http::Request<Body>| {
        counted.fetch_add(1, Ordering::Relaxed);
        let path = request.uri().path();
        let (status, body) = if path.contains("/csr-w-1/") {
            let why = "etcdserver: request is too large";
            let refused = json!({"status": "Failure", "message": why, "code": 500});
            (500_u16, refused.to_string())
        } else if path.contains("/csr-w-2/") {
            (200, ",".repeat(Bound::AnswerValues.limit() + 1))
        } else {
            (200, "{}".to_owned())
        };
        let answer = http::Response::builder().status(status);
        std::future::ready(answer.body(Body::from(body.into_bytes())))
    });
    let server = AnswerLimitLayer::new("requests").layer(server);
    let requests: Vec<Request> = ["w-1", "w-2", "w-3"].map(of_kubelet).into();
    let (mut observed, pool) = Observed::of_spec(json!({"machines": [{"name": "w-4"}]}));
    let mut workload = WorkloadView {
        requests: requests.clone(),
        ..WorkloadView::default()
    };
    let mut actor = Actor {
        observed: &mut observed,
        workload: &mut workload,
        client: &Client::new(server, "default"),
        pool: &pool,
        owner: &OwnerReference::default(),
        context: &alone(&Clock::manual(Timestamp::UNIX_EPOCH)),
        now: Timestamp::UNIX_EPOCH,
    };
    let denied = requests.into_iter().map(|request| Answer {
        request,
        answer: Err(Refusal::OtherMachine),
    });
    actor.answer(denied.collect()).await.unwrap();
    assert_eq!(answered.load(Ordering::Relaxed), 3);
    assert!(workload.requests.is_empty());
    let why = workload.unanswered.unwrap();
    assert!(
        why.contains("csr-w-1: etcdserver: request is too large"),
        "{why}"
    );
}

/// What is stored of an open pool after a reconcile that changes no token.
fn without_change(stored: &PoolTokens, workload: &WorkloadView, now: Timestamp) -> PoolTokens {
    with_change(stored, TokenChange::default(), issue, "open", workload, now).unwrap()
}

/// The record would stay until that time has come, and then take a place and a name in the pool once more.
#[test]
fn a_node_that_was_admitted_while_the_clock_was_ahead_is_forgotten() {
    let now = Timestamp::UNIX_EPOCH;
    let mut slot = TokenSlot::new(Token::new("abcdef", "0123456789abcdef").unwrap());
    for (node, hours) in [("n-1", 1), ("n-2", 365 * 24)] {
        let approval = Approval {
            request: format!("csr-{node}"),
            uid: node.to_owned(),
            at: now + SignedDuration::from_hours(hours),
        };
        slot.admitted.insert(node.to_owned(), approval);
    }
    let stored = PoolTokens([(SHARED.to_owned(), slot)].into());
    let workload = WorkloadView::default();
    let next = without_change(&stored, &workload, now);
    assert!(next.0[SHARED].admitted.keys().eq(["n-1"]));
}

/// Otherwise its place would be free after a day, and `maxNodes` no limit.
#[test]
fn a_node_that_hides_before_it_has_its_label_is_not_forgotten() {
    let mut slot = TokenSlot::new(Token::new("abcdef", "0123456789abcdef").unwrap());
    for node in ["gone", "hidden"] {
        let approval = Approval {
            request: format!("csr-{node}"),
            uid: node.to_owned(),
            at: Timestamp::UNIX_EPOCH,
        };
        slot.admitted.insert(node.to_owned(), approval);
    }
    let stored = PoolTokens([(SHARED.to_owned(), slot)].into());
    let workload = WorkloadView {
        unread: ["hidden".to_owned()].into(),
        ..WorkloadView::default()
    };
    let now = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(25);
    let next = without_change(&stored, &workload, now);
    assert!(next.0[SHARED].admitted.keys().eq(["hidden"]));
}
