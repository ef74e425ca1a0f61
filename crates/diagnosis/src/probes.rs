//! What a command has seen for itself. A status is only as good as the operator that writes it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use seedbed_core::crd::FailingPod;
use seedbed_core::domain::HostPort;
pub use seedbed_core::workload::refusal::Refusal;
use serde::Serialize;

/// Whatever was not tried, or not allowed, is left out.
#[derive(Default)]
pub struct Probes {
    pub operator: Operator,
    pub endpoint: Option<Port>,
    /// The endpoint was also tried from a server.
    pub has_relay: bool,
    /// Why the cluster refuses the operator's writes, with the API server's message.
    pub refusal: Option<(Refusal, String)>,
    /// By the name of the machine.
    pub ports: BTreeMap<(String, Service), Port>,
    pub nodes: Option<BTreeMap<String, Node>>,
    /// Machines that are silent here, and that an API server does not reach either.
    pub unreached: BTreeSet<String>,
    /// Each with the end of its log.
    pub pods: Vec<(FailingPod, Vec<String>)>,
    /// What machines say over SSH, each with its name.
    pub symptoms: Vec<(String, Symptom)>,
    /// A command has waited for too long, so a planned change no longer excuses anything.
    pub is_overdue: bool,
    pub local: Local,
}

/// What the user has on their own computer.
#[derive(Clone, Default)]
pub struct Local {
    /// The start and the end of the certificate in their kubeconfig.
    pub validity: Option<[Timestamp; 2]>,
    /// That kubeconfig is in a state directory.
    pub has_state: bool,
    /// A restore was interrupted there before it changed anything.
    pub has_unused_restore: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all_fields = "camelCase")]
pub enum Operator {
    /// The status names no Lease, or the user may not read it.
    #[default]
    Unknown,
    Running {
        /// It has missed some renewals, and another replica may take over.
        #[serde(skip)]
        is_late: bool,
    },
    Stopped {
        /// That of its Lease.
        namespace: String,
        /// `None`: the Lease is gone.
        last_seen: Option<Timestamp>,
    },
}

impl Operator {
    pub fn is_stopped(&self) -> bool {
        matches!(self, Self::Stopped { .. })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    Etcd,
    ApiServer,
    Kubelet,
    Agent,
}

/// The result of a TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    Answers,
    Refuses,
    /// The kernel accepts the connection, and the program says nothing.
    Hangs,
    /// Not even the kernel answers. That may be a firewall.
    Silent,
}

#[derive(Serialize)]
pub struct Node {
    pub created: Option<Timestamp>,
    /// The message of its condition `Ready`, unless that is true.
    pub unready: Option<String>,
    pub has_disk_pressure: bool,
}

/// What a machine reports. A `log` has the last lines of the program.
#[derive(Debug, PartialEq, Eq)]
pub enum Symptom {
    Exits {
        unit: &'static str,
        log: Vec<String>,
    },
    CannotPull(Vec<String>),
    Crashes {
        pod: String,
        log: Vec<String>,
    },
    /// A port gives no answer, although its `owner` listens there. `None`: it is the endpoint.
    Blocked {
        owner: Option<String>,
        at: HostPort,
    },
    /// It reaches the server with this name, which was not asked itself.
    Reaches(String),
}

/// What the machines say over SSH while the API is down.
#[derive(Default)]
pub struct Outage {
    pub servers: Vec<(String, Server)>,
    pub has_quorum: bool,
    /// With or without contact.
    pub runs_enough_members: bool,
    pub has_api: bool,
    /// Machines with expired certificates.
    pub expired_on: Vec<String>,
    pub restore: Option<Restore>,
    pub symptoms: Vec<(String, Symptom)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Server {
    Unreachable,
    /// It runs no cluster.
    Blank,
    Foreign,
    Own {
        has_data: bool,
        runs_kubelet: bool,
    },
}

/// A `seedbed restore -f` that has begun.
pub enum Restore {
    Running,
    Interrupted,
    /// From another state directory. The text says whose it is.
    Other(String),
}
