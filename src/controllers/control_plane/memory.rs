//! What the operator remembers of a ControlPlane between reconciles.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use seedbed_clients::dialer::Server;
use seedbed_clients::workload::rotation::Rewrite;
use seedbed_clients::workload::{AddonWrite, Resume, SystemPods};
use seedbed_core::crd::{Arg, PublishedVersions};
use seedbed_core::domain::{HostPort, KubeVersion, NodeName};
use seedbed_core::pki::KeyPair;
use seedbed_core::pki::rotation::Edit;
use seedbed_core::pki::rotation::steps::StoredKeys;

use super::checks::Checks;
use crate::context::ObjectContext;
use crate::kept;
use crate::machine_secrets::plan::{HeldBack, Revisions};
use crate::machines::agents::AgentTrust;
use crate::machines::{Desired, MachineMemory};
use crate::memory::Expiring;
use crate::out_of_service;
use crate::published_spec::Uptake;
use crate::requeue::StatusChange;
use crate::unchanged::Unchanged;

#[derive(Default)]
pub struct Memory {
    pub reclaimed: crate::reclaim::Memory,
    /// What was known when nothing was left to write.
    pub in_order: Expiring<Unchanged<InOrder>>,
    /// Hash of the objects that were in place in the workload cluster.
    pub objects: Expiring<String>,
    /// Set by the first reconcile: the generation whose periodic work is put off, if any.
    pub put_off: Expiring<Option<i64>>,
    /// Nothing was left of deleted node pools. The text changes when another one is deleted.
    pub swept: Expiring<String>,
    pub departures: out_of_service::Memory,
    /// Where to resume the lists of kubelets' certificate requests.
    pub requests: Expiring<Resume>,
    pub machines: MachineMemory,
    /// The next minor release, and what it would leave behind.
    pub left_behind: Expiring<(u32, Option<String>)>,
    /// Set when pods that could not pull an image were last replaced.
    pub pulls: Expiring<()>,
    /// The images that machines were last seen to have.
    pub pulled: Expiring<Vec<(NodeName, String)>>,
    /// Versions of the controller manager's and the scheduler's Lease, since each was last seen to change.
    pub leases: [Expiring<String>; 2],
    /// By the name of the addon.
    pub addons: Expiring<BTreeMap<String, AddonAttempt>>,
    /// Set when all system pods were in order.
    pub system: Expiring<SystemPods>,
    /// How often in a row a pod of CoreDNS was evicted to spread them.
    pub dns_evictions: Expiring<u32>,
    /// Set when a new endpoint has first failed its trial.
    pub unreachable: Expiring<()>,
    /// When to have each machine register that lacks its Node.
    pub missing_nodes: Expiring<BTreeMap<NodeName, Duration>>,
    /// The step of the service-account key, since all machines were first seen to have it.
    pub switched: Expiring<i32>,
    /// For this step of the encryption key, and the edit that follows.
    pub(super) rewrite: Expiring<((i32, Edit), Rewrite)>,
    /// The rows of `spec.kubeconfigs`, with a hash of their inputs.
    pub kubeconfigs: Expiring<(String, Vec<seedbed_core::crd::KubeconfigStatus>)>,
    /// The copies of its keys.
    pub kept: kept::Memory,
    pub(super) checks: Checks,
    pub status: StatusChange,
}

/// How far the content of an addon with this hash has come.
#[derive(Clone, Default)]
pub struct AddonAttempt {
    pub hash: String,
    /// Indices of the objects that are applied.
    pub applied: BTreeSet<usize>,
    /// The write for which a reconcile could not wait, with the index of its object.
    pub unfinished: Option<(usize, AddonWrite)>,
    pub failures: u32,
    /// On the monotonic clock.
    pub not_before: Duration,
    /// When the objects of a built-in addon were last seen to exist, on the same clock.
    pub checked: Option<Duration>,
}

/// The context of a ControlPlane's reconcile.
pub type Context<'a> = ObjectContext<'a, Memory>;

/// What later stages need to know about a control plane with nothing left to write in the seed.
pub struct InOrder {
    /// How long this is valid: certificates have to be renewed.
    pub period: Duration,
    pub revisions: Revisions,
    /// Versions in the machine configs.
    pub published: PublishedVersions,
    /// The image that a wave had released to agents.
    pub agent_image: Option<String>,
    /// What the status said of the rollout then.
    pub uptake: Uptake,
    pub held_back: BTreeMap<String, HeldBack>,
    /// Machines that serve although their release is requested.
    pub held: Vec<NodeName>,
    /// When each certificate expires.
    pub expiries: BTreeMap<String, Timestamp>,
    pub keys: StoredKeys,
    pub trust: Trust,
    /// The CA certificate of stacked etcd; `None` with external etcd.
    pub etcd_ca_pem: Option<String>,
    pub wanted: Desired,
    /// `None` without agents.
    pub agents: Option<AgentTrust>,
    /// Saves rendering kubeadm's objects just for their hash. Only [`Memory::objects`] says whether they are in place.
    pub rendered: Expiring<RenderedObjects>,
}

/// The hash of kubeadm's objects, as rendered for one [`InOrder`].
pub struct RenderedObjects {
    /// The inputs that depend on what machines run: the release, and the signing argument of the controller managers.
    pub inputs: (KubeVersion, Option<Arg>),
    pub hash: String,
}

/// The CA that workload API servers are verified with, and the operator's own identity there.
#[derive(Clone)]
pub struct Trust {
    /// The cluster CA's certificate.
    pub ca_pem: String,
    /// Whether the controller managers sign with that CA.
    pub signs: bool,
    pub identity: Arc<KeyPair>,
}

impl Trust {
    /// The API server `at` an address, for a ControlPlane in `namespace`.
    pub fn server<'a>(&'a self, at: &'a HostPort, namespace: &'a str) -> Server<'a> {
        Server {
            at,
            name: None,
            ca_pem: &self.ca_pem,
            identity: &self.identity,
            namespace,
        }
    }
}
