//! How a machine that leaves its cluster is stopped and erased.
//!
//! That takes two orders, because the agent has to outlive the first one to say that the containers have ended. Until the second
//! one, a reboot brings the kubelet and the agent back, so no machine is left behind with its keys and without an agent.

use serde::{Deserialize, Serialize};

/// A GET returns a [`LeaveReport`], and a POST takes a [`LeaveOrder`].
pub const ROUTE: &str = "/v1/leave";

/// The script that stops the kubelet and the containers.
pub const STOP: &str = include_str!("stop.sh");
/// The script that removes Kubernetes from a machine. Commands run it over SSH.
pub const ERASE: &str = include_str!("erase.sh");

/// How far a machine is with stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum LeaveState {
    Running,
    Stopping,
    Stopped,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LeaveReport {
    pub machine: String,
    /// The etcd member that the machine was set up for.
    pub member: Option<String>,
    pub state: LeaveState,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LeaveOrder {
    /// Another machine may have the address by now, and refuses.
    pub machine: String,
    pub step: LeaveStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all_fields = "camelCase")]
pub enum LeaveStep {
    Stop {
        /// Containers get no time to shut down, because their pods may run elsewhere already.
        at_once: bool,
    },
    Erase {
        /// etcd's data directory. `None`: the machine has none, or keeps it.
        etcd_data: Option<String>,
    },
}
