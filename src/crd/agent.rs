//! The agent on machines.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// The agent that reports and updates the files of machines.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::agent_keeps_port())]
pub struct Agent {
    /// Run the agent. Machines get it at first boot; `seedbed deliver` adds it to a running one. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Image of the agent. Default: the operator's image, so that agents follow its upgrades.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = rules::image())]
    pub image: Option<String>,
    /// Port on the machine, to be reached by the operator only. Default 10270. Immutable while `enabled`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    #[x_kube(validation = rules::agent_port())]
    pub port: Option<i32>,
}

/// The agents of the servers mark the pods of a dead machine as not ready, so that Services stop sending to them.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct FastFailover {
    /// Needs `agent.enabled`. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
}
