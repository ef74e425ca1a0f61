//! Where a control plane keeps its state, etcd clusters on their own machines, and their members.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::EnvVar;

use super::{Agent, Keyspace, Kubelet, Machine, NodeName, Rollout, UserFile};
use crate::crd::{Arg, KeyAlgorithm, MachineConfigFormat};

/// Where the API servers of a control plane keep their state.
#[derive(Clone, Debug)]
pub enum Etcd {
    /// In etcd members on the control plane's own machines.
    Stacked(EtcdMembers),
    /// In an external etcd.
    External(ExternalEtcd),
}

impl Etcd {
    /// The settings of members on the control plane's own machines.
    pub fn stacked(&self) -> Option<&EtcdMembers> {
        match self {
            Self::Stacked(members) => Some(members),
            Self::External(_) => None,
        }
    }

    /// This control plane's keys, if it uses an EtcdCluster that others may share.
    pub fn keyspace(&self) -> Option<&Keyspace> {
        match &self.external()?.credentials {
            EtcdCredentials::Issued { keyspace, .. } => keyspace.as_ref(),
            EtcdCredentials::Given(_) => None,
        }
    }

    /// The external etcd.
    pub fn external(&self) -> Option<&ExternalEtcd> {
        match self {
            Self::Stacked(_) => None,
            Self::External(external) => Some(external),
        }
    }
}

/// Settings that all members of an etcd cluster share.
#[derive(Clone, Debug)]
pub struct EtcdMembers {
    /// Directory of the data on the node (`--data-dir`), `/var/lib/etcd` by default.
    pub data_dir: String,
    /// Full image reference.
    pub image: String,
    /// Arguments that replace defaults of the same name or follow them.
    pub extra_args: Vec<Arg>,
    /// Environment variables of the container.
    pub extra_envs: Vec<EnvVar>,
    /// Additional subject alternative names of the server certificates.
    pub server_cert_sans: Vec<String>,
    /// Additional subject alternative names of the peer certificates.
    pub peer_cert_sans: Vec<String>,
}

/// An etcd on other machines, as its clients see it (kubeadm `etcd.external`).
#[derive(Clone, Debug)]
pub struct ExternalEtcd {
    /// Client URLs. Empty until the referenced EtcdCluster is founded.
    pub endpoints: Vec<String>,
    /// URLs that serve only HTTP, for `kubeadm-config`; `None`: the same as `endpoints`.
    pub http_endpoints: Option<Vec<String>>,
    /// Path of the CA's certificate on the node; `None` without TLS.
    pub ca_file: Option<String>,
    /// Paths of the client's certificate and key on the node.
    pub client: Option<ClientFiles>,
    /// Where the files at these paths come from.
    pub credentials: EtcdCredentials,
}

/// Paths of a client certificate and its key on the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFiles {
    /// Path of the certificate (`--etcd-certfile`).
    pub certificate: String,
    /// Path of the private key (`--etcd-keyfile`).
    pub key: String,
}

/// Where the API servers' certificates for an external etcd come from.
#[derive(Clone, Debug)]
pub enum EtcdCredentials {
    /// Each machine has a client certificate of its own, signed by the CA of this EtcdCluster.
    Issued {
        /// Name of the EtcdCluster in the same namespace.
        cluster: String,
        /// The control plane's keys there; `None` until the EtcdCluster has recorded them.
        keyspace: Option<Keyspace>,
    },
    /// Files from the user's Secret. Empty: the user puts them on the machines by other means.
    Given(Vec<UserFile>),
}

/// An EtcdCluster on its own machines, with every default applied and every value parsed.
#[derive(Clone, Debug)]
pub struct EtcdCluster {
    /// Name of the object in the seed; prefix of every Secret.
    pub name: String,
    /// Namespace of the object in the seed.
    pub namespace: String,
    /// Machines that have a member; before the founding, the founders.
    pub machines: Vec<Machine>,
    /// Machines of the inventory that run nothing yet.
    pub spares: Vec<Machine>,
    /// Settings that all members share.
    pub members: EtcdMembers,
    /// Settings of all kubelets; they run static pods only and join no cluster.
    pub kubelet: Kubelet,
    /// Full reference of the sandbox image.
    pub pause_image: String,
    /// Algorithm of every private key that Seedbed generates.
    pub key_algorithm: KeyAlgorithm,
    /// Validity of leaf certificates, counted from when they are issued.
    pub leaf_validity: Duration,
    /// Validity of the CA's certificate, counted from when it is issued.
    pub ca_validity: Duration,
    /// When new certificates were last requested, if they ever were.
    pub renewal_requested: Option<Timestamp>,
    /// Directory of certificates on the node, absolute, without a trailing slash.
    pub certificates_dir: String,
    /// The agent of each machine; `None`: there is none.
    pub agent: Option<Agent>,
    /// How changes reach running machines.
    pub rollout: Rollout,
    /// Format of the machine config.
    pub user_data_format: MachineConfigFormat,
    /// The user's files, written beside the rendered ones.
    pub files: Vec<UserFile>,
    /// Shell commands that run before the kubelet starts, in order.
    pub pre_commands: Vec<String>,
    /// Shell commands that run after the kubelet has started, in order.
    pub post_commands: Vec<String>,
    /// Also write kernel modules, sysctls and containerd's configuration.
    pub os_preparation: bool,
    /// Largest user data that is published, in bytes as stored in the Secret.
    pub size_budget_bytes: usize,
}

/// The members of an etcd cluster, as the ledger holds them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    /// `--initial-cluster-token`.
    pub token: String,
    /// `--initial-cluster`, in the ledger's order.
    pub members: Vec<Member>,
    /// `--initial-cluster-state`.
    pub state: InitialClusterState,
}

impl EtcdMembers {
    /// The tag of the image, without a digest.
    #[doc(hidden)]
    pub fn tag(&self) -> &str {
        let name = self.image.split('@').next().unwrap_or_default();
        name.rsplit(':').next().unwrap_or_default()
    }
}

impl InitialCluster {
    /// For a control plane whose machines have no members, because its etcd is external.
    pub fn of_nobody() -> Self {
        Self {
            token: String::new(),
            members: Vec::new(),
            state: InitialClusterState::Existing,
        }
    }

    /// A founding by this machine alone, for callers that need no other members.
    pub fn alone(machine: &Machine) -> Self {
        Self {
            token: String::new(),
            members: vec![Member::founder(machine)],
            state: InitialClusterState::New,
        }
    }

    /// The member of a machine.
    pub fn member_of(&self, machine: &NodeName) -> Option<&Member> {
        let mut members = self.members.iter();
        members.find(|member| member.machine == machine.as_str())
    }
}

/// A member of `--initial-cluster`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Name of its machine.
    pub machine: String,
    /// `--name`. A founder has the name of its machine.
    pub name: String,
    /// Its URL in `--initial-cluster`, `https://<address>:2380`.
    pub peer_url: String,
    /// It has answered at least once. Its data must never be missing again (I9).
    pub started: bool,
    /// It was added to a running cluster. Data that is already on its machine belongs to another member (I10).
    pub added: bool,
}

impl Member {
    /// The member that a machine has when it founds a cluster.
    pub fn founder(machine: &Machine) -> Self {
        Self {
            machine: machine.name.to_string(),
            name: machine.name.to_string(),
            peer_url: machine.peer_url(),
            started: false,
            added: false,
        }
    }
}

/// `--initial-cluster-state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialClusterState {
    /// Until the cluster ID is known.
    New,
    /// From then on.
    Existing,
}
