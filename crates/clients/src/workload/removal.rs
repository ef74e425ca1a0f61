//! Deletes a Node whose pods no longer run, so that they and their volumes move at once.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use kube::api::{DeleteParams, Preconditions};
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::objects::names::TAINT_OUT_OF_SERVICE;
use serde_json::json;

use super::apply::CALLS_AT_ONCE;
use super::client::CALL_DEADLINE;
use super::drain::{patch_node, pods_on};
use super::drain_rules::is_mirror;
use super::node_view::has_taint;
use crate::kube_ext::call::{CallError, is_outdated, send, within};
use crate::kube_ext::delete::delete;

/// Begins to delete all pods of a Node, which takes them out of their Services while they still answer.
pub async fn withdraw_pods(client: &Client, node: &Node) -> Result<(), CallError> {
    let is_in_service = |pod: &Pod| !is_mirror(pod) && pod.metadata.deletion_timestamp.is_none();
    let found = pods_on(client, &node.name_any(), is_in_service).await?;
    delete_pods(client, &found.pods, None).await
}

/// Tells Kubernetes that nothing runs on a Node, and deletes its pods without waiting for its kubelet. Kubernetes would do that
/// too, but only at its next sweep.
pub async fn free_pods(client: &Client, node: &Node) -> Result<(), CallError> {
    if !has_taint(node, TAINT_OUT_OF_SERVICE) {
        let spec = node.spec.as_ref();
        let mut taints = spec
            .and_then(|spec| spec.taints.clone())
            .unwrap_or_default();
        taints.push(Taint {
            key: TAINT_OUT_OF_SERVICE.to_owned(),
            value: Some("nodeshutdown".to_owned()),
            effect: "NoExecute".to_owned(),
            time_added: None,
        });
        // This replaces the whole list, so the Node must not have changed since it was read.
        let metadata = json!({"resourceVersion": node.resource_version()});
        let patch = json!({"metadata": metadata, "spec": {"taints": taints}});
        patch_node(client, node, patch).await?;
    }
    let found = pods_on(client, &node.name_any(), |_| true).await?;
    delete_pods(client, &found.pods, Some(0)).await
}

/// Deletes exactly the Node that was read, because a machine may have registered again under that name.
pub async fn delete_node(client: &Client, node: &Node) -> Result<(), CallError> {
    let nodes: Api<Node> = Api::all(client.clone());
    delete(&nodes, node, CALL_DEADLINE).await.map(drop)
}

async fn delete_pods(client: &Client, pods: &[Pod], grace: Option<u32>) -> Result<(), CallError> {
    let calls: Vec<_> = pods
        .iter()
        .map(|pod| delete_pod(client, pod, grace))
        .collect();
    let sent = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    sent.try_collect().await
}

async fn delete_pod(client: &Client, pod: &Pod, grace: Option<u32>) -> Result<(), CallError> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    // A StatefulSet's next pod has the same name.
    let params = DeleteParams {
        grace_period_seconds: grace,
        preconditions: Some(Preconditions {
            uid: pod.uid(),
            resource_version: None,
        }),
        ..DeleteParams::default()
    };
    let name = pod.name_any();
    match within(CALL_DEADLINE, send(&api, |to| to.delete(&name, &params))).await {
        Err(CallError::Api(error)) if is_outdated(&error) => Ok(()),
        sent => sent,
    }
}
