//! Cordons and drains Nodes of the workload cluster. Each call is one pass. The seed records when a drain began, because a kubelet
//! may change everything on its Node except some labels.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DeleteParams, EvictParams, ListParams, Patch};
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::rfc3339;
use seedbed_core::objects::names;
use serde_json::{Value, json};

use super::apply::CALLS_AT_ONCE;
use super::client::{CALL_DEADLINE, patch_params};
use super::drain_rules::{DrainLimit, Phase, Unfinished, has_to_leave, refused};
use super::node_view::{is_cordoned, is_cordoned_by_us, is_leaving};
use super::pages::pages;
use super::restarts;
use crate::kube_ext::call::{CallError, send, within};

/// Pods per page of a list.
const PODS_PER_PAGE: u32 = 64;

/// Pods of one Node, with only the fields that a drain needs.
#[derive(Debug)]
pub struct NodePods {
    /// Those that were asked for.
    pub pods: Vec<Pod>,
    /// There are not more than [`Bound::PodsOfNode`].
    pub are_all: bool,
}

/// Makes one pass to drain a `node` that comes back. The drain began at `started`. `None`: there is nothing to wait for.
pub async fn vacate(
    client: &Client,
    node: &Node,
    limit: DrainLimit,
    started: Timestamp,
    now: Timestamp,
) -> Result<Option<Unfinished>, CallError> {
    if limit.phase(started, now) == Phase::Over {
        // Ignore pods that are left, and errors when reading them.
        return Ok(None);
    }
    cordon(client, node).await?;
    let is_awaited = |pod: &Pod| has_to_leave(pod) && !limit.gives_up_on(pod, started, now);
    let found = pods_on(client, &node.name_any(), is_awaited).await?;
    evict(client, &found, limit, started, now).await
}

/// Cordons a Node that is about to be deleted, and says on it when its drain has `started`.
pub async fn mark_leaving(
    client: &Client,
    node: &Node,
    started: Timestamp,
) -> Result<(), CallError> {
    if !is_leaving(node) {
        let annotations = json!({names::ANNOTATION_DRAIN_STARTED: rfc3339(started)});
        let patch = json!({"metadata": {"uid": node.uid(), "annotations": annotations}});
        patch_node(client, node, patch).await?;
    }
    cordon(client, node).await
}

/// Evicts pods, for a drain that began at `started`. `None`: there are none.
pub async fn evict(
    client: &Client,
    NodePods { pods, are_all }: &NodePods,
    limit: DrainLimit,
    started: Timestamp,
    now: Timestamp,
) -> Result<Option<Unfinished>, CallError> {
    let has_to_evict = pods
        .iter()
        .any(|pod| pod.metadata.deletion_timestamp.is_none());
    if has_to_evict
        && limit.may_pause(started, now)
        && let Some(addon) = restarts::before_evictions(client, now).await?
    {
        let why = format!("waiting for {addon} to start before evicting pods");
        return Ok(Some(why.into()));
    }
    let phase = limit.phase(started, now);
    let calls: Vec<_> = pods
        .iter()
        .map(|pod| send_away(client, pod, phase))
        .collect();
    let sent = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    let (mut left, refusals): (Vec<String>, Vec<bool>) = sent.try_collect().await?;
    if !are_all {
        left.push("further pods".to_owned());
    }
    Ok((!left.is_empty()).then(|| limit.waits_for(left, refusals.contains(&true), started, now)))
}

/// Cordons exactly the Node that was read, because a machine may have registered again under that name. A Node that somebody
/// else has cordoned gets no label.
pub async fn cordon(client: &Client, node: &Node) -> Result<(), CallError> {
    if is_cordoned(node) {
        return Ok(());
    }
    let labels = json!({names::NODE_LABEL_CORDONED: ""});
    let patch = json!({
        "metadata": {"uid": node.uid(), "labels": labels},
        "spec": {"unschedulable": true},
    });
    patch_node(client, node, patch).await
}

/// Undoes the drain of a Node. If somebody else has cordoned it, it stays cordoned.
pub async fn undo_drain(client: &Client, node: &Node) -> Result<(), CallError> {
    let labels = [names::NODE_LABEL_DRAIN_FROM, names::NODE_LABEL_CORDONED];
    let labels: BTreeMap<&str, Value> = labels.map(|label| (label, Value::Null)).into();
    let annotations = json!({names::ANNOTATION_DRAIN_STARTED: null});
    let metadata = json!({"uid": node.uid(), "labels": labels, "annotations": annotations});
    let mut patch = json!({ "metadata": metadata });
    if is_cordoned_by_us(node) {
        patch["spec"] = json!({"unschedulable": null});
    }
    patch_node(client, node, patch).await
}

/// Sets a label on exactly the Node that was read.
pub async fn note(client: &Client, node: &Node, label: &str, value: &str) -> Result<(), CallError> {
    let patch = json!({"metadata": {"uid": node.uid(), "labels": {label: value}}});
    patch_node(client, node, patch).await
}

/// The pods of a Node that are `wanted`.
pub async fn pods_on(
    client: &Client,
    node: &str,
    wanted: impl Fn(&Pod) -> bool,
) -> Result<NodePods, CallError> {
    let api: Api<Pod> = Api::all(client.clone());
    let params = ListParams::default()
        .fields(&format!("spec.nodeName={node}"))
        .limit(PODS_PER_PAGE);
    let most = Bound::PodsOfNode.limit();
    let keep = |pod: Pod| wanted(&pod).then(|| slim(pod));
    let (pods, are_all) = pages(&api, &params, most, Bound::KeptBytes, keep).await?;
    Ok(NodePods { pods, are_all })
}

fn slim(pod: Pod) -> Pod {
    let owners = pod.metadata.owner_references.into_iter().flatten();
    let controller = owners.filter(|owner| owner.controller == Some(true));
    Pod {
        metadata: ObjectMeta {
            name: pod.metadata.name,
            namespace: pod.metadata.namespace,
            uid: pod.metadata.uid,
            deletion_timestamp: pod.metadata.deletion_timestamp,
            owner_references: Some(controller.collect()),
            ..ObjectMeta::default()
        },
        ..Pod::default()
    }
}

pub(super) async fn patch_node(
    client: &Client,
    node: &Node,
    patch: Value,
) -> Result<(), CallError> {
    let api: Api<Node> = Api::all(client.clone());
    let (name, params, patch) = (node.name_any(), patch_params(), Patch::Merge(patch));
    let patched = send(&api, |to| to.patch(&name, &params, &patch));
    within(CALL_DEADLINE, patched).await
}

/// Evicts a pod, or deletes it once the deadline has passed. Returns its state for people, and whether that was refused. Fails
/// only if the API server cannot be reached: any other error of a pod does not hold up the rest.
async fn send_away(client: &Client, pod: &Pod, phase: Phase) -> Result<(String, bool), CallError> {
    let namespace = pod.namespace().unwrap_or_default();
    let name = pod.name_any();
    let api: Api<Pod> = Api::namespaced(client.clone(), &namespace);
    let shown = format!("{namespace}/{name}");
    if pod.metadata.deletion_timestamp.is_some() {
        return Ok((format!("{shown} is ending"), false));
    }
    let sent = if phase == Phase::Evicting {
        let params = EvictParams::default();
        within(CALL_DEADLINE, api.evict(&name, &params))
            .await
            .map(drop)
    } else {
        let params = DeleteParams::default();
        let deleted = send(&api, |to| to.delete(&name, &params));
        within(CALL_DEADLINE, deleted).await
    };
    let refusal = |why: &str| (refused(&shown, why), true);
    match sent {
        Ok(()) => Ok((format!("{shown} is ending"), false)),
        // The API server has just listed all pods, so it is probably a webhook for this pod that hangs.
        Err(late @ CallError::Deadline(_)) => Ok(refusal(&late.to_string())),
        Err(error) if error.is_unreachable() => Err(error),
        Err(CallError::Api(error)) => Ok(match *error {
            // A PodDisruptionBudget allows no eviction now.
            kube::Error::Api(status) if status.code == 429 => {
                // Only the cause has the budget's name.
                let cause = status
                    .details
                    .iter()
                    .flat_map(|details| &details.causes)
                    .next();
                refusal(cause.map_or(&status.message, |cause| &cause.message))
            }
            kube::Error::Api(status) if status.is_not_found() => {
                (format!("{shown} has just ended"), false)
            }
            other => refusal(&other.to_string()),
        }),
        Err(other) => Err(other),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::{Arc, Mutex};

    use kube::client::Body;

    use super::*;

    /// A client for an API server that has one Node. Records all writes.
    fn noting() -> (Client, Arc<Mutex<Vec<Value>>>) {
        let writes = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&writes);
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let noted = Arc::clone(&noted);
            async move {
                let is_write = request.method() != http::Method::GET;
                let sent = request.into_body().collect_bytes().await.unwrap();
                if is_write {
                    let sent: Value = serde_json::from_slice(&sent).unwrap();
                    noted.lock().unwrap().push(sent);
                }
                let node = json!({"apiVersion": "v1", "kind": "Node"});
                Ok::<_, Infallible>(http::Response::new(Body::from(
                    node.to_string().into_bytes(),
                )))
            }
        });
        (Client::new(server, "default"), writes)
    }

    #[tokio::test]
    async fn a_node_that_leaves_says_since_when_until_its_drain_is_undone() {
        let (client, writes) = noting();
        let annotated = || {
            let writes = std::mem::take(&mut *writes.lock().unwrap());
            let path = "/metadata/annotations/seedbed.dev~1drain-started";
            writes.iter().find_map(|write| write.pointer(path).cloned())
        };
        let mut node = Node::default();
        node.metadata.name = Some("w-1".to_owned());
        mark_leaving(&client, &node, Timestamp::UNIX_EPOCH)
            .await
            .unwrap();
        assert_eq!(annotated(), Some(json!("1970-01-01T00:00:00Z")));
        undo_drain(&client, &node).await.unwrap();
        assert_eq!(annotated(), Some(Value::Null));
    }

    #[tokio::test]
    async fn a_node_that_somebody_else_has_cordoned_stays_so() {
        let (client, writes) = noting();
        let mut node = Node::default();
        node.metadata.name = Some("w-1".to_owned());
        cordon(&client, &node).await.unwrap();
        let label = names::NODE_LABEL_CORDONED;
        let written = writes.lock().unwrap().remove(0);
        assert_eq!(written["metadata"]["labels"][label], json!(""));

        node.spec.get_or_insert_default().unschedulable = Some(true);
        cordon(&client, &node).await.unwrap();
        assert!(writes.lock().unwrap().is_empty(), "it is not ours");
        undo_drain(&client, &node).await.unwrap();
        let written = writes.lock().unwrap().remove(0);
        assert_eq!(written.get("spec"), None, "{written}");

        node.metadata.labels = Some([(label.to_owned(), String::new())].into());
        undo_drain(&client, &node).await.unwrap();
        let written = writes.lock().unwrap().remove(0);
        assert_eq!(written["spec"], json!({"unschedulable": null}));
        assert_eq!(written["metadata"]["labels"].get(label), Some(&Value::Null));
    }
}
