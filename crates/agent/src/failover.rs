//! `spec.fastFailover`: marks the pods of a dead machine as not ready, so that Services stop sending to them.
//!
//! Kubernetes does the same after `node-monitor-grace-period`, which begins anew with each controller manager. The agent of every
//! server watches the Nodes' Leases, so this needs neither an operator nor an election, and a server that is cut off from the
//! majority can write nothing. `evidence` decides. The Node itself stays as it is: Kubernetes would then not mark its pods, and
//! would begin to evict them. After a mistake, the kubelet writes the status of its pods again.

mod evidence;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use http::Method;
use jiff::Timestamp;
use kube::Client;
use kube::api::WatchEvent;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use self::evidence::{Contact, Evidence};
use super::api_server::{ApiServer, Failure, call, get};
use super::{Agent, disk};
use crate::clock::Clock;
use crate::domain::{elements, rfc3339};
use crate::machine::FAST_FAILOVER;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
/// Of the pods' condition, and of the Node's event.
const REASON: &str = "MachineSilent";
const ROUND: Duration = Duration::from_millis(500);
/// Before the next watch.
const PAUSE: Duration = Duration::from_secs(2);
/// This machine's own Lease changes four times in so long, so a watch without any event is broken.
const STALLED: Duration = Duration::from_secs(40);
/// However busy a kernel is, it accepts or refuses a connection. This allows for one lost packet.
const CONNECT: Duration = Duration::from_secs(2);
const AT_ONCE: usize = 32;
/// The agent has little memory.
const PODS_PER_PAGE: usize = 20;
const MOST_PAGES: usize = 100;

impl Agent {
    /// Watches the Nodes whenever this machine has the file for that. Never returns.
    pub(super) async fn keep_failover(self: Arc<Self>) {
        let (mut evidence, mut last_failure) = (Evidence::default(), None);
        // A new agent on trial has no port of its own.
        while self.settings.listen.port() != 0 {
            if is_enabled()
                && let Some(server) = ApiServer::of_machine(&self.settings).await
            {
                let watched = Box::pin(watch(&server, &mut evidence, &self.clock)).await;
                let failure = watched.err().map(|failure| failure.message);
                if let Some(why) = failure.as_ref().filter(|_| failure != last_failure) {
                    tracing::warn!(why, "this server does not watch for dead machines now");
                }
                last_failure = failure;
            }
            sleep(PAUSE).await;
        }
    }
}

fn is_enabled() -> bool {
    disk::place(Path::new(FAST_FAILOVER)).exists()
}

/// Runs until the API server ends the watch.
async fn watch(server: &ApiServer, evidence: &mut Evidence, clock: &Clock) -> Result<(), Failure> {
    let request = http::Request::get(format!("{LEASES}?watch=true")).body(Vec::new());
    let events = server
        .client
        .request_events::<Value>(request.map_err(Failure::unanswered)?);
    let events = timeout(STALLED, events).await;
    let mut events = pin!(events.map_err(Failure::unanswered)??);
    let mut heard = clock.monotonic();
    while is_enabled() && clock.monotonic() < heard + STALLED {
        let round_end = clock.monotonic() + ROUND;
        while let Some(left) = round_end.checked_sub(clock.monotonic())
            && let Ok(event) = timeout(left, events.next()).await
        {
            heard = clock.monotonic();
            match event.transpose()? {
                Some(WatchEvent::Added(lease) | WatchEvent::Modified(lease)) => {
                    let duration = lease["spec"]["leaseDurationSeconds"].as_u64();
                    evidence.renewed(name(&lease), version(&lease), duration, heard);
                }
                Some(WatchEvent::Deleted(lease)) => evidence.forget(name(&lease)),
                Some(WatchEvent::Bookmark(_)) => {}
                Some(WatchEvent::Error(_)) | None => return Ok(()),
            }
        }
        let contacts = stream::iter(evidence.to_contact(clock.monotonic()))
            .map(|node| async {
                contact(&server.client, &node)
                    .await
                    .map(|found| (node, found))
            })
            .buffer_unordered(AT_ONCE);
        let contacts = contacts.try_collect().await?;
        if let Some((node, seen)) = evidence.dead(contacts, clock.monotonic()) {
            // The watch may lag. This read goes through etcd's quorum.
            let lease = read(&server.client, LEASES, &node).await?;
            if version(&lease) == seen {
                mark_pods(server, &node, clock.now()).await?;
                evidence.marked(&node);
            }
        }
    }
    Ok(())
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn version(object: &Value) -> &str {
    let version = &object["metadata"]["resourceVersion"];
    version.as_str().unwrap_or_default()
}

fn is_ready(object: &Value) -> bool {
    elements(&object["status"]["conditions"])
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Null if there is no such object. The controller manager may list everything, but get only some kinds.
async fn read(client: &Client, list: &str, name: &str) -> Result<Value, Failure> {
    let found = get(
        client,
        &format!("{list}?fieldSelector=metadata.name={name}"),
    )
    .await?;
    Ok(found["items"][0].clone())
}

/// Tries the kubelet's port, which API servers have to reach anyway.
async fn contact(client: &Client, name: &str) -> Result<Contact, Failure> {
    let node = read(client, "/api/v1/nodes", name).await?;
    let Some(address) = kubelet_address(&node) else {
        return Ok(Contact::Lost);
    };
    let is_silent = match timeout(CONNECT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => false,
        Ok(Err(error)) => error.kind() == ErrorKind::HostUnreachable,
        Err(_) => true,
    };
    Ok(match (is_silent, is_ready(&node)) {
        (false, _) => Contact::Answers,
        (true, true) => Contact::Silent,
        (true, false) => Contact::Lost,
    })
}

fn kubelet_address(node: &Value) -> Option<SocketAddr> {
    let status = &node["status"];
    let internal = elements(&status["addresses"]).find(|entry| entry["type"] == "InternalIP")?;
    let port = status["daemonEndpoints"]["kubeletEndpoint"]["Port"].as_u64()?;
    let address = internal["address"].as_str()?.parse().ok()?;
    Some(SocketAddr::new(address, port.try_into().ok()?))
}

async fn mark_pods(server: &ApiServer, node: &str, now: Timestamp) -> Result<(), Failure> {
    let client = server.as_controller("node-controller").await?;
    let message =
        format!("Node {node} has stopped renewing its Lease, and its machine does not answer");
    let condition = json!({
        "type": "Ready", "status": "False", "reason": REASON, "message": message, "lastTransitionTime": rfc3339(now),
    });
    let (mut next, mut marked) = (String::new(), 0);
    for _ in 0..MOST_PAGES {
        let list = format!(
            "/api/v1/pods?fieldSelector=spec.nodeName={node}&limit={PODS_PER_PAGE}&continue={next}"
        );
        let page = get(&client, &list).await?;
        for pod in elements(&page["items"]).filter(|pod| is_ready(pod)) {
            let namespace = pod["metadata"]["namespace"].as_str().unwrap_or_default();
            let path = format!("/api/v1/namespaces/{namespace}/pods/{}/status", name(pod));
            // The version keeps this from overwriting what a kubelet or another server has just written.
            let patch = json!({"metadata": {"resourceVersion": version(pod)}, "status": {"conditions": [condition]}});
            match call(&client, Method::PATCH, &path, Some(&patch)).await {
                Ok(_) => marked += 1,
                Err(failure) if matches!(failure.code, Some(404 | 409)) => {}
                Err(failure) => return Err(failure),
            }
        }
        next = page["metadata"]["continue"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        if next.is_empty() {
            break;
        }
    }
    if marked > 0 {
        tracing::info!(
            node,
            marked,
            "marked the pods of a silent machine as not ready"
        );
        let event = json!({
            "metadata": {"generateName": format!("{node}.")},
            "involvedObject": {"kind": "Node", "name": node, "uid": node},
            "type": "Warning", "reason": REASON, "message": format!("{message}, so its pods were marked as not ready"),
            "source": {"component": "seedbed-agent"}, "firstTimestamp": rfc3339(now), "lastTimestamp": rfc3339(now),
        });
        call(
            &client,
            Method::POST,
            "/api/v1/namespaces/default/events",
            Some(&event),
        )
        .await?;
    }
    Ok(())
}
