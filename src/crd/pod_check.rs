//! The end-to-end check of each Node.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A small pod on each Node checks that pods start there, reach pods on other Nodes, reach a Service and resolve a name.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct PodCheck {
    /// Removes its pods. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
}

/// What a pod has to be able to do.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
#[non_exhaustive]
pub enum PodCheckLeg {
    /// Start.
    #[default]
    Start,
    /// Exchange data with pods on other Nodes.
    Pods,
    /// Connect to a Service.
    Service,
    /// Resolve the name of a Service.
    Name,
    /// Connect to a new Service.
    NewService,
    /// Resolve the name of a new Service.
    NewName,
}

/// What the pod check has found.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeFault {
    /// Name of the Node. Absent: all Nodes have this fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub node: Option<String>,
    /// What fails.
    pub leg: PodCheckLeg,
    /// Nodes whose pods do not answer this Node's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 3), inner(length(max = 253)))]
    pub cannot_reach: Vec<String>,
    /// Nodes whose pods get no answer from this Node's.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 3), inner(length(max = 253)))]
    pub not_reached_from: Vec<String>,
    /// The kernel setting for forwarding packets, if it is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub forwarding_off: Option<String>,
    /// What the kubelet says of the pod that does not start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub cause: Option<String>,
}

#[doc(hidden)]
impl NodeFault {
    pub const IPV4_FORWARDING: &str = "net.ipv4.ip_forward";
    pub const IPV6_FORWARDING: &str = "net.ipv6.conf.all.forwarding";
}
