//! Reads and marks the Nodes of the workload cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{ListParams, Patch, PatchParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::Arg;
use seedbed_core::domain::NodeName;
use serde_json::json;

use super::FIELD_MANAGER;
use super::apply::{Applied, ApplyProblem, CALLS_AT_ONCE};
use super::client::{CALL_DEADLINE, patch_params};
use super::node_marks::{NodeChange, NodeMarks};
use super::node_view::{CRI_SOCKET, NodeView};
use super::pages::{Weighed, pages};
use super::tokens::{Labelled, labelled};
use crate::kube_ext::call::{CallError, is_outdated, send, within};
use crate::kube_ext::read::{Foreign, get_opt};

impl Foreign for Node {
    /// These managed fields tell which labels are ours.
    const MANAGER: Option<&'static str> = Some(FIELD_MANAGER);
}

/// How long Nodes are read one after another, on the connection that is open. Each concurrent request needs another handshake.
const IN_TURN: Duration = Duration::from_secs(1);

/// The named nodes that are registered, in the order of their names. One request per node: a workload cluster
/// may have thousands of other nodes.
pub async fn nodes(client: &Client, names: &[NodeName]) -> Result<Vec<NodeView>, CallError> {
    if let Ok(found) = tokio::time::timeout(IN_TURN, read_nodes(client, names, 1)).await {
        return found;
    }
    read_nodes(client, names, CALLS_AT_ONCE).await
}

async fn read_nodes(
    client: &Client,
    names: &[NodeName],
    at_once: usize,
) -> Result<Vec<NodeView>, CallError> {
    let api: Api<Node> = Api::all(client.clone());
    let calls: Vec<_> = names
        .iter()
        .map(|name| within(CALL_DEADLINE, get_opt(&api, name.as_str())))
        .collect();
    let mut found = stream::iter(calls).buffer_unordered(at_once);
    let mut views = Vec::with_capacity(names.len());
    let mut weighed = Weighed::up_to(Bound::KeptBytes);
    while let Some(node) = found.next().await {
        let view = node?.map(NodeView::from);
        weighed.add(&view)?;
        views.extend(view);
    }
    views.sort_by(|a: &NodeView, b| a.name.cmp(&b.name));
    Ok(views)
}

/// Adds missing marks to the Nodes in `seen`, as [`nodes`] read them. If a Node is not registered, `in_place` is false, but
/// there is no problem.
pub async fn mark_nodes(client: &Client, marks: &[NodeMarks], seen: &[NodeView]) -> Applied {
    let mut applied = Applied::settled();
    let seen = seen.iter().map(|node| (node.name.as_str(), node));
    let seen: BTreeMap<&str, &NodeView> = seen.collect();
    for marks in marks {
        let Some(node) = seen.get(marks.node.as_str()) else {
            applied.in_place = false;
            continue;
        };
        match mark(client, node, marks.change(node)).await {
            Ok(written) => applied.written += written,
            // The API server's own text tells people to try again, which the next reconcile does.
            Err(CallError::Api(error)) if is_outdated(&error) => {
                let text = "it changed while its labels and taints were being set; retrying";
                applied.fail(ApplyProblem::new(format!("Node {}", node.name), &text));
            }
            Err(error) => {
                let unreachable = error.is_unreachable();
                applied.fail(ApplyProblem::new(format!("Node {}", node.name), &error));
                if unreachable {
                    break;
                }
            }
        }
    }
    applied
}

/// Whether all controller managers run with an argument, by their mirror pods. `false` if one cannot be read.
pub async fn controller_managers_run_with(
    client: &Client,
    machines: &[NodeName],
    argument: &Arg,
) -> bool {
    let api: Api<Pod> = Api::namespaced(client.clone(), "kube-system");
    let wanted = format!("--{}={}", argument.name, argument.value);
    for machine in machines {
        let name = format!("kube-controller-manager-{machine}");
        let pod = within(CALL_DEADLINE, get_opt(&api, &name)).await;
        let spec = pod.ok().flatten().and_then(|pod| pod.spec);
        let containers = spec.map_or_else(Vec::new, |spec| spec.containers);
        let mut command = containers.iter().flat_map(|of| of.command.iter().flatten());
        if !command.any(|part| *part == wanted) {
            return false;
        }
    }
    true
}

/// Nodes with the label `own`: the name of each, and the value of its label `of`.
pub async fn labelled_nodes(client: &Client, own: &str, of: &str) -> Result<Labelled, CallError> {
    let api: Api<PartialObjectMeta<Node>> = Api::all(client.clone());
    labelled(&api, own, of).await
}

/// The versions of each Node's kubelet and of its runtime, by name, and whether these are all Nodes.
#[doc(hidden)]
pub async fn node_versions(
    client: &Client,
) -> Result<([BTreeMap<String, String>; 2], bool), CallError> {
    let api: Api<Node> = Api::all(client.clone());
    let (every, most) = (ListParams::default(), Bound::Nodes.limit());
    let version = |node: Node| {
        let info = node
            .status
            .as_ref()
            .and_then(|status| status.node_info.as_ref());
        let runtime = info
            .map(|info| info.container_runtime_version.clone())
            .unwrap_or_default();
        let node = NodeView::from(node);
        Some((
            (node.name.clone(), node.kubelet_version),
            (node.name, runtime),
        ))
    };
    let (versions, are_all) = pages(&api, &every, most, Bound::KeptBytes, version).await?;
    let (kubelets, runtimes) = versions.into_iter().unzip();
    Ok(([kubelets, runtimes], are_all))
}

/// The version of each Node's kubelet, by name, and whether these are all Nodes.
pub async fn kubelet_versions(
    client: &Client,
) -> Result<(BTreeMap<String, String>, bool), CallError> {
    let ([kubelets, _], are_all) = node_versions(client).await?;
    Ok((kubelets, are_all))
}

/// The names of all Nodes, also of those that are too large to be read.
pub async fn node_names(client: &Client) -> Result<Vec<String>, CallError> {
    let api: Api<PartialObjectMeta<Node>> = Api::all(client.clone());
    let (every, most) = (ListParams::default(), Bound::Nodes.limit());
    let name = |node: PartialObjectMeta<Node>| Some(node.name_any());
    let (names, _) = pages(&api, &every, most, Bound::KeptBytes, name).await?;
    Ok(names)
}

/// A message for people if not all Nodes with a label could be read. Kubelets decide how large their Nodes are.
pub fn unread_nodes(label: &str, value: &str) -> String {
    format!(
        "not every Node with the label {label}={value} can be read, because there are too many or one is too large; \
         those are neither labelled nor drained: delete them with kubectl when their machines are to go"
    )
}

/// A Node as it is now. `None`: there is none.
pub async fn node(client: &Client, name: &str) -> Result<Option<Node>, CallError> {
    let api: Api<Node> = Api::all(client.clone());
    within(CALL_DEADLINE, get_opt(&api, name)).await
}

async fn mark(client: &Client, node: &NodeView, change: NodeChange) -> Result<usize, CallError> {
    let api: Api<Node> = Api::all(client.clone());
    let mut written = 0;
    if let Some(taints) = change.taints {
        // This replaces the whole list, so the Node must not have changed since it was read.
        let patch = json!({
            "metadata": {"resourceVersion": node.resource_version},
            "spec": {"taints": taints},
        });
        let (params, patch) = (patch_params(), Patch::Merge(patch));
        let sent = send(&api, |to| to.patch(&node.name, &params, &patch));
        within(CALL_DEADLINE, sent).await?;
        written += 1;
    }
    if let Some(labels) = change.labels {
        // With the UID, an apply cannot create a Node that is gone.
        let mut patch = json!({
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": node.name, "uid": node.uid, "labels": labels},
        });
        if let Some(socket) = change.cri_socket {
            patch["metadata"]["annotations"] = json!({CRI_SOCKET: socket});
        }
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let patch = Patch::Apply(patch);
        let sent = send(&api, |to| to.patch(&node.name, &params, &patch));
        within(CALL_DEADLINE, sent).await?;
        written += 1;
    }
    Ok(written)
}
