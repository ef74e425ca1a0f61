//! Cordons, drains and deletes Nodes of the workload cluster, or drains them for a while only. Each call is one pass. The seed
//! records when a drain began, because a kubelet may change everything on its Node except some labels.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DeleteParams, EvictParams, ListParams, Patch};
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{NodeName, rfc3339, untrusted};
use seedbed_core::objects::names;
use serde_json::{Value, json};

use super::apply::CALLS_AT_ONCE;
use super::client::{CALL_DEADLINE, patch_params};
use super::drain_rules::{DrainLimit, Phase, Unfinished, has_to_leave, refused};
use super::node_view::{is_control_plane_node, is_cordoned_by_us, is_leaving};
use super::nodes::node;
use super::pages::pages;
use super::restarts;
use crate::kube_ext::call::{CallError, send, within};
use crate::kube_ext::delete::delete;

/// Pods per page of a list.
const PODS_PER_PAGE: u32 = 64;

/// Result of a pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Drained {
    /// The Node is deleted.
    Gone,
    /// Pods are left, or finalizers hold the Node. A message for people says which.
    Waiting(String),
}

impl Drained {
    #[doc(hidden)]
    pub fn unfinished(self) -> Option<Unfinished> {
        match self {
            Self::Gone => None,
            Self::Waiting(why) => Some(why.into()),
        }
    }
}

/// Makes one pass to drain and delete `node`. The drain began at `started`.
pub async fn drain(
    client: &Client,
    node: &Node,
    timeout: impl Into<DrainLimit>,
    started: Timestamp,
    now: Timestamp,
) -> Result<Drained, CallError> {
    let left = drain_pass(client, node, timeout.into(), started, now).await?;
    Ok(left.map_or(Drained::Gone, |left| Drained::Waiting(left.why)))
}

/// As [`drain`], and tells whether the drain is held. `None`: the Node is gone.
#[doc(hidden)]
pub async fn drain_pass(
    client: &Client,
    node: &Node,
    limit: DrainLimit,
    started: Timestamp,
    now: Timestamp,
) -> Result<Option<Unfinished>, CallError> {
    // Past the deadline, a Node goes even if it cannot be written.
    if !is_leaving(node) && limit.phase(started, now) != Phase::Over {
        let annotations = json!({names::ANNOTATION_DRAIN_STARTED: rfc3339(started)});
        let patch = json!({"metadata": {"uid": node.uid(), "annotations": annotations}});
        patch_node(client, node, patch).await?;
        tracing::info!(node = node.name_any(), "draining a Node to delete it");
    }
    match vacate_pass(client, node, limit, started, now).await? {
        None => remove(client, node).await.map(Drained::unfinished),
        left => Ok(left),
    }
}

/// Makes one pass to cordon `node` and evict its pods. The drain began at `started`. Returns a message about the pods that are
/// left. `None`: there is nothing to wait for.
pub async fn vacate(
    client: &Client,
    node: &Node,
    timeout: impl Into<DrainLimit>,
    started: Timestamp,
    now: Timestamp,
) -> Result<Option<String>, CallError> {
    let left = vacate_pass(client, node, timeout.into(), started, now).await?;
    Ok(left.map(|left| left.why))
}

/// As [`vacate`], and tells whether the drain is held.
#[doc(hidden)]
pub async fn vacate_pass(
    client: &Client,
    node: &Node,
    limit: DrainLimit,
    started: Timestamp,
    now: Timestamp,
) -> Result<Option<Unfinished>, CallError> {
    let phase = limit.phase(started, now);
    if phase == Phase::Over {
        // Ignore pods that are left, and errors when reading them.
        return Ok(None);
    }
    cordon(client, node).await?;
    let (pods, are_all) = pods_on(client, &node.name_any()).await?;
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
    let calls: Vec<_> = pods
        .iter()
        .filter(|pod| !limit.gives_up_on(pod, started, now))
        .map(|pod| send_away(client, pod, phase))
        .collect();
    let sent = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    let (mut left, refusals): (Vec<String>, Vec<bool>) = sent.try_collect().await?;
    if !are_all {
        left.push("further pods".to_owned());
    }
    Ok((!left.is_empty()).then(|| limit.waits_for(left, refusals.contains(&true), started, now)))
}

/// Cordons and deletes the Node of a released control-plane machine, and its pods with it. Succeeds if there is no such Node,
/// and leaves a worker's Node alone.
pub async fn remove_node(client: &Client, name: &NodeName) -> Result<Drained, CallError> {
    let found = node(client, name.as_str()).await?;
    let Some(found) = found.filter(is_control_plane_node) else {
        return Ok(Drained::Gone);
    };
    cordon(client, &found).await?;
    remove(client, &found).await
}

/// Cordons exactly the Node that was read, because a machine may have registered again under that name. A Node that somebody
/// else has cordoned gets no label.
pub async fn cordon(client: &Client, node: &Node) -> Result<(), CallError> {
    if node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true) {
        return Ok(());
    }
    let labels = json!({names::NODE_LABEL_CORDONED: ""});
    let patch = json!({
        "metadata": {"uid": node.uid(), "labels": labels},
        "spec": {"unschedulable": true},
    });
    patch_node(client, node, patch).await
}

async fn remove(client: &Client, node: &Node) -> Result<Drained, CallError> {
    let nodes: Api<Node> = Api::all(client.clone());
    delete(&nodes, node, CALL_DEADLINE).await?;
    Ok(match node.finalizers() {
        [] => Drained::Gone,
        finalizers => {
            let text = format!("held by finalizers: {}", finalizers.join(", "));
            Drained::Waiting(untrusted(&text, Bound::RowMessage.limit()))
        }
    })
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

/// The pods that have to leave a Node, up to [`Bound::PodsOfNode`], and whether these are all.
pub async fn pods_on(client: &Client, node: &str) -> Result<(Vec<Pod>, bool), CallError> {
    let api: Api<Pod> = Api::all(client.clone());
    let params = ListParams::default()
        .fields(&format!("spec.nodeName={node}"))
        .limit(PODS_PER_PAGE);
    let most = Bound::PodsOfNode.limit();
    let leaves = |pod: Pod| has_to_leave(&pod).then(|| slim(pod));
    pages(&api, &params, most, Bound::KeptBytes, leaves).await
}

/// A pod with only the fields that an eviction needs.
fn slim(pod: Pod) -> Pod {
    Pod {
        metadata: ObjectMeta {
            name: pod.metadata.name,
            namespace: pod.metadata.namespace,
            uid: pod.metadata.uid,
            deletion_timestamp: pod.metadata.deletion_timestamp,
            ..ObjectMeta::default()
        },
        ..Pod::default()
    }
}

async fn patch_node(client: &Client, node: &Node, patch: Value) -> Result<(), CallError> {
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
    use std::time::Duration;

    use kube::client::Body;

    use super::*;

    /// A client for an API server that has one Node. Records all writes.
    fn noting(finalizers: &'static [&'static str]) -> (Client, Arc<Mutex<Vec<Value>>>) {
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
                let node = json!({
                    "apiVersion": "v1",
                    "kind": "Node",
                    // As a list of pods, it is empty.
                    "items": [],
                    "metadata": {
                        "name": "cp-1",
                        "uid": "read",
                        "labels": {"node-role.kubernetes.io/control-plane": ""},
                        "finalizers": finalizers,
                    },
                });
                Ok::<_, Infallible>(http::Response::new(Body::from(
                    node.to_string().into_bytes(),
                )))
            }
        });
        (Client::new(server, "default"), writes)
    }

    /// If a machine has registered again under that name, its Node stays.
    #[tokio::test]
    async fn only_the_node_that_was_read_is_cordoned_and_deleted() {
        let (client, writes) = noting(&[]);
        let machine = "cp-1".parse().unwrap();
        assert_eq!(remove_node(&client, &machine).await.unwrap(), Drained::Gone);
        let writes = writes.lock().unwrap();
        let [cordon, deletion] = writes.as_slice() else {
            panic!("{writes:?}");
        };
        assert_eq!(cordon.pointer("/spec/unschedulable"), Some(&json!(true)));
        assert_eq!(cordon.pointer("/metadata/uid"), Some(&json!("read")));
        assert_eq!(deletion.pointer("/preconditions/uid"), Some(&json!("read")));
    }

    /// If the machine were imaged now, it would lose its Node once the finalizers are gone.
    #[tokio::test]
    async fn a_node_that_finalizers_hold_is_not_gone() {
        let (client, _) = noting(&["example.net/storage"]);
        let machine = "cp-1".parse().unwrap();
        let held = Drained::Waiting("held by finalizers: example.net/storage".to_owned());
        assert_eq!(remove_node(&client, &machine).await.unwrap(), held);
    }

    #[tokio::test]
    async fn a_node_that_leaves_says_since_when_until_its_drain_is_undone() {
        let (client, writes) = noting(&[]);
        let annotated = || {
            let writes = std::mem::take(&mut *writes.lock().unwrap());
            let path = "/metadata/annotations/seedbed.dev~1drain-started";
            writes.iter().find_map(|write| write.pointer(path).cloned())
        };
        let mut node = Node::default();
        node.metadata.name = Some("w-1".to_owned());
        let (timeout, at) = (Duration::from_secs(600), Timestamp::UNIX_EPOCH);
        drain(&client, &node, timeout, at, at).await.unwrap();
        assert_eq!(annotated(), Some(json!("1970-01-01T00:00:00Z")));
        undo_drain(&client, &node).await.unwrap();
        assert_eq!(annotated(), Some(Value::Null));
    }

    #[tokio::test]
    async fn a_node_that_somebody_else_has_cordoned_stays_so() {
        let (client, writes) = noting(&[]);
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
