//! What the machines of a control plane have answered; `probe` and `machines` ask them. Pure.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_clients::workload::{NodeView, Readiness, SystemPods};
use seedbed_core::conditions::Cause;
use seedbed_core::crd::{
    AddonStatus, ControlPlane as ControlPlaneObject, KubeconfigStatus, RotationStatus,
    VirtualIpStatus,
};
use seedbed_core::domain::{KubeVersion, Machine, NodeName};
use seedbed_core::machine::KnownRevisions;
use seedbed_core::machine::keys::Steps;
use seedbed_core::objects::names;
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_core::rollout::MachineAnswers;
use seedbed_core::rollout::group::{ApiServerState, GroupMachine, NodeState, Role};

use super::checks::Checked;
use crate::machine_secrets::plan::Revisions;

use super::plan::leftovers::Strays;
use crate::out_of_service::Outcome;
use seedbed_core::out_of_service::in_words;

/// What the status says of the keys.
#[derive(Debug, Default)]
pub struct Followed {
    pub status: Option<RotationStatus>,
    /// Set once all machines of the control plane have these steps, which workers then get.
    pub steps: Option<Steps>,
    /// No machine gets the new keys until a copy of them is outside the cluster.
    pub awaits_copy: bool,
}

/// What the machines have answered, and what they should run.
#[derive(Debug, Default)]
pub struct Live {
    /// The published revision of each machine.
    pub revisions: Revisions,
    /// Readiness of the API server on each serving machine; `None`: nothing listens.
    pub api_servers: BTreeMap<NodeName, Option<Readiness>>,
    /// The oldest version that API servers report, or their agents after a take-back; `None`: it is not known of all.
    pub api_version: Option<KubeVersion>,
    /// The Nodes of serving machines that have registered.
    pub nodes: Vec<NodeView>,
    /// An API server is ready, but did not give the Nodes in time.
    pub nodes_unread: bool,
    /// kubeadm's objects, and the labels and taints of Nodes, are in place.
    pub objects_in_place: bool,
    /// The same for kubeadm's objects alone.
    pub has_kubeadm_objects: bool,
    /// CoreDNS is outdated, and stays so until kube-proxy has started.
    pub awaits_kube_proxy: bool,
    /// The row of each entry of `spec.kubeconfigs`.
    pub kubeconfigs: Vec<KubeconfigStatus>,
    /// Reports of the agents, and the certificates that machines serve.
    pub answers: MachineAnswers,
    /// The revision that each machine was last seen to run, according to the status.
    pub ran: BTreeMap<String, String>,
    /// Machines that have not booted from what is published, whatever their Nodes say.
    pub old_disks: BTreeSet<NodeName>,
    /// What the image pulls before a restart wait for; `None`: nothing, or no pull is due.
    pub images: Option<String>,
    /// What the next minor release would leave behind, such as kubelets that are too old for it, or why that is unknown; `None`:
    /// nothing, or no release follows.
    pub left_behind: Option<String>,
    /// Components without a leader, checked only during a rollout; `None`: all have one.
    pub leaderless: Option<String>,
    pub strays: Strays,
    /// What the Nodes of deleted pools wait for that are not among these yet.
    pub resting: Vec<String>,
    /// The machines that are out of service. `None`: the status keeps what it says.
    pub departures: Option<Outcome>,
    /// Who has the virtual IP.
    pub virtual_ip: Option<VirtualIpStatus>,
    /// Set while the endpoint changes: the record for the status, and what that waits for.
    pub endpoints: Option<(Endpoints, Option<Cause>)>,
    pub keys: Followed,
    /// The row of each addon.
    pub addons: Vec<AddonStatus>,
    /// What applications depend on.
    pub system: SystemPods,
    pub checked: Checked,
    /// The operator runs in this cluster.
    pub is_self_hosted: bool,
    /// What went wrong in the workload cluster, for people.
    pub problems: Vec<String>,
}

impl Live {
    /// The state before any machine was asked.
    pub fn new(object: &ControlPlaneObject) -> Self {
        let rows = object.status.iter().flat_map(|status| &status.machines);
        let ran = rows.filter_map(|row| Some((row.name.clone(), row.running_revision.clone()?)));
        Self {
            ran: ran.collect(),
            ..Self::default()
        }
    }

    /// What a change of the endpoint waits for.
    pub fn endpoint_wait(&self) -> Option<&Cause> {
        self.endpoints.as_ref()?.1.as_ref()
    }

    /// What each machine that leaves is doing, and whether only a person can end that.
    pub fn leaving(&self) -> Vec<(String, bool)> {
        let rows = self.departures.iter().flat_map(|outcome| &outcome.rows);
        let leaving = rows.filter_map(|row| {
            let name = match &row.pool {
                Some(_) => format!("Node {} of a deleted NodePool", row.name),
                None => row.name.clone(),
            };
            Some((
                format!("{name} {}", in_words(row)?),
                row.blocked == Some(true),
            ))
        });
        let resting = self.resting.iter().map(|text| (text.clone(), false));
        leaving.chain(resting).collect()
    }

    /// Whether any API server is ready.
    pub fn any_ready(&self) -> bool {
        let mut answers = self.api_servers.values();
        answers.any(|answer| ready(answer.as_ref()))
    }

    /// Whether every API server is ready.
    pub fn all_ready(&self) -> bool {
        let mut answers = self.api_servers.values();
        !self.api_servers.is_empty() && answers.all(|answer| ready(answer.as_ref()))
    }

    /// Whether this machine's API server is ready.
    pub fn is_ready(&self, machine: &NodeName) -> bool {
        ready(self.api_servers.get(machine).and_then(Option::as_ref))
    }

    /// A machine as its Node, its API server and its agent show it.
    pub fn machine<'a>(&'a self, machine: &'a Machine) -> GroupMachine<'a> {
        let (name, node) = (&machine.name, self.node(&machine.name));
        let revisions = KnownRevisions {
            published: self.revisions.get(name.as_str()).map(String::as_str),
            joined: node.and_then(NodeView::revision),
            before: self.ran.get(name.as_str()).map(String::as_str),
        };
        let answer = self.api_servers.get(name).and_then(Option::as_ref);
        GroupMachine {
            revisions,
            has_old_disk: self.old_disks.contains(name) && revisions.joined == revisions.published,
            report: self.answers.agents.get(name),
            node: node.map(|node| NodeState {
                uid: Some(&node.uid),
                kubelet: Some(&node.kubelet_version),
                boot_revision: node.labels.get(names::LABEL_NODE_BOOT_REVISION),
                is_ready: node.ready,
                ..NodeState::default()
            }),
            api_server: Some(ApiServerState {
                port: machine.bind_port,
                is_ready: ready(answer),
                // One that is not ready may not have etcd yet. One that is unreachable may serve an expired certificate.
                serves_certificate: matches!(
                    answer,
                    Some(Readiness::Ready | Readiness::Unreachable(_))
                ),
            }),
            ..GroupMachine::listed(machine, Role::ControlPlane)
        }
    }

    /// The Node of a machine.
    pub fn node(&self, machine: &NodeName) -> Option<&NodeView> {
        self.nodes.iter().find(|node| node.name == machine.as_str())
    }
}

/// Whether an API server has answered that it is ready.
pub fn ready(answer: Option<&Readiness>) -> bool {
    answer.is_some_and(Readiness::is_ready)
}
