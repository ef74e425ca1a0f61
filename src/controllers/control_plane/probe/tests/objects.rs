//! When kubeadm's objects are read again.

use std::convert::Infallible;
use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};

use jiff::Timestamp;
use kube::client::Body;
use seedbed_clients::runtime::clock::Clock;
use seedbed_core::pki::fixture;
use serde_json::json;

use super::*;
use crate::context::tests::alone;
use crate::control_plane::memory::Memory;
use crate::minimal;

/// There are dozens. Read anew every second until each answer comes in time, they would make it busier still.
#[tokio::test(start_paused = true)]
async fn a_busy_api_server_is_not_asked_for_all_objects_again_at_once() {
    let asked = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&asked);
    let busy = tower::service_fn(move |_: http::Request<Body>| {
        counted.fetch_add(1, Ordering::Relaxed);
        pending::<Result<http::Response<Body>, Infallible>>()
    });
    let client = Client::new(busy, "default");
    let clock = Clock::manual(Timestamp::UNIX_EPOCH);
    let (shared, memory) = (alone(&clock), Memory::default());
    let context = Context::new(&shared, &memory);
    let object: ControlPlaneObject = minimal::control_plane(json!({}));
    let objects = workload::addons(&fixture::control_plane(1)).unwrap();
    let hash = fingerprint(&objects);
    let mut live = Live::default();
    let is_done = bring_objects(&object, &objects, &hash, &client, &context, &mut live).await;
    assert!(!is_done, "nobody has ever seen them");
    assert_eq!(live.problems.len(), 1);

    let known = Arc::new(hash.clone());
    memory.objects.put(known, clock.monotonic());
    clock.advance(OBJECTS_PERIOD);
    let mut live = Live::default();
    let mut requests = Vec::new();
    for _ in 0..2 {
        assert!(bring_objects(&object, &objects, &hash, &client, &context, &mut live).await);
        requests.push(asked.load(Ordering::Relaxed));
    }
    assert_eq!(requests[0], requests[1]);
    assert!(live.problems.is_empty(), "{:?}", live.problems);
}
