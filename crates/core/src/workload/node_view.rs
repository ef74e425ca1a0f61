//! What the operator reads of a Node. Pure.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Node, Taint};
use kube::ResourceExt as _;
use serde::Serialize;
use serde_json::Value;

use super::FIELD_MANAGER;
use crate::bounds::Bound;
use crate::domain::untrusted;
use crate::objects::names;

/// What the operator needs to know of a Node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct NodeView {
    /// Name of the Node.
    pub name: String,
    /// Its UID: a machine that is reinstalled may register again under the same name.
    pub uid: String,
    /// Version that was read. The API server rejects a change of taints if the Node has changed since.
    pub resource_version: String,
    /// Condition `Ready` is true.
    pub ready: bool,
    /// As the kubelet reports it: `v1.37.1`.
    pub kubelet_version: String,
    /// All labels, ours and those of others.
    pub labels: BTreeMap<String, String>,
    /// Labels that this field manager applied.
    pub our_labels: BTreeSet<String>,
    /// All taints, ours and those of others.
    pub taints: Vec<Taint>,
    /// kubeadm's annotation with the socket of the container runtime.
    pub cri_socket: Option<String>,
}

/// Annotation in which kubeadm keeps the socket of a Node's container runtime while its gate `NodeLocalCRISocket` is off.
pub const CRI_SOCKET: &str = "kubeadm.alpha.kubernetes.io/cri-socket";

const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

impl From<Node> for NodeView {
    fn from(node: Node) -> Self {
        let (our_labels, ready) = (our_labels(&node), is_node_ready(&node));
        let metadata = node.metadata;
        let status = node.status.as_ref();
        Self {
            name: metadata.name.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            resource_version: metadata.resource_version.unwrap_or_default(),
            ready,
            kubelet_version: status
                .and_then(|status| status.node_info.as_ref())
                .map(|info| untrusted(&info.kubelet_version, Bound::KubeletVersion.limit()))
                .unwrap_or_default(),
            our_labels,
            cri_socket: metadata
                .annotations
                .and_then(|mut annotations| annotations.remove(CRI_SOCKET)),
            labels: metadata.labels.unwrap_or_default(),
            taints: node.spec.and_then(|spec| spec.taints).unwrap_or_default(),
        }
    }
}

impl NodeView {
    /// Whether its kubelet has stopped reporting, as the controller manager says in a taint.
    #[doc(hidden)]
    pub fn is_silent(&self) -> bool {
        self.has_taint(UNREACHABLE)
    }

    #[doc(hidden)]
    pub fn has_disk_pressure(&self) -> bool {
        self.has_taint("node.kubernetes.io/disk-pressure")
    }

    /// Whether somebody else than Seedbed has cordoned it.
    #[doc(hidden)]
    pub fn is_cordoned_by_others(&self) -> bool {
        self.has_taint("node.kubernetes.io/unschedulable")
            && !self.labels.contains_key(names::NODE_LABEL_CORDONED)
    }

    fn has_taint(&self, key: &str) -> bool {
        self.taints.iter().any(|taint| taint.key == key)
    }

    /// Revision of the machine config that the machine has joined with. `None`: it is unknown.
    pub fn revision(&self) -> Option<&str> {
        let revision = self.labels.get(names::LABEL_NODE_REVISION)?;
        is_revision(revision).then_some(revision)
    }
}

/// Whether the label of a Node has a revision. Others may write to it in the workload cluster.
pub fn is_revision(label: &str) -> bool {
    label.len() == 16 && label.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether the condition `Ready` of a Node is true.
pub fn is_node_ready(node: &Node) -> bool {
    let status = node.status.as_ref();
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Whether the controller manager says that the kubelet of a Node has stopped reporting.
#[doc(hidden)]
pub fn is_node_silent(node: &Node) -> bool {
    has_taint(node, UNREACHABLE)
}

#[doc(hidden)]
pub fn has_taint(node: &Node, key: &str) -> bool {
    let mut taints = node.spec.iter().flat_map(|spec| &spec.taints).flatten();
    taints.any(|taint| taint.key == key)
}

/// Whether a Node takes no new pods.
#[doc(hidden)]
pub fn is_cordoned(node: &Node) -> bool {
    node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true)
}

/// Whether a Node has kubeadm's label for control planes, which no kubelet may set.
pub fn is_control_plane_node(node: &Node) -> bool {
    node.labels()
        .contains_key("node-role.kubernetes.io/control-plane")
}

/// Whether Seedbed has cordoned a Node, and nobody else. No kubelet may change the label that records this.
pub fn is_cordoned_by_us(node: &Node) -> bool {
    node.labels().contains_key(names::NODE_LABEL_CORDONED)
}

/// Whether a Node says that it is drained before it is deleted. Its kubelet may say so, too.
#[doc(hidden)]
pub fn is_leaving(node: &Node) -> bool {
    let annotations = node.annotations();
    annotations.contains_key(names::ANNOTATION_DRAIN_STARTED)
}

/// Keys below `f:metadata.f:labels` of our entry in `managedFields`.
fn our_labels(node: &Node) -> BTreeSet<String> {
    let entries = node.metadata.managed_fields.iter().flatten();
    entries
        .filter(|entry| {
            entry.manager.as_deref() == Some(FIELD_MANAGER)
                && entry.operation.as_deref() == Some("Apply")
        })
        .filter_map(|entry| entry.fields_v1.as_ref()?.0.pointer("/f:metadata/f:labels"))
        .filter_map(Value::as_object)
        .flat_map(|labels| labels.keys())
        .filter_map(|key| key.strip_prefix("f:"))
        .map(str::to_owned)
        .collect()
}
