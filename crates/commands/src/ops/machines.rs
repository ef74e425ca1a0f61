//! Renders what the machines of resolved objects boot from, and the objects for the workload
//! cluster. Used by `seedbed render` and `seedbed diff`, and made of the operator's own functions.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::workload::{BuildError, Desired, desired_objects, node_pool_objects};
use seedbed_core::crd::{KeyAlgorithm, RolloutStrategy};
use seedbed_core::domain::{
    Agent, ControlPlane, EtcdCluster, InitialCluster, Machine, NodeName, NodePool,
};
use seedbed_core::machine::{MachineSpec, Wanted};
use seedbed_core::machine_config::{
    Contents, MachineConfigError, etcd_machine_contents, machine_contents, worker_contents,
};
use seedbed_core::manifests::{AgentCredentials, controller_manager_signs};
use seedbed_core::pki::inventory::{etcd_machine_leaves, machine_leaves, of_node_pool};
use seedbed_core::pki::state::Signers;
use seedbed_core::pki::{CertSpec, ClusterPki, Leaf, MachinePki};
use seedbed_core::tokens::Token;

use super::objects::{Objects, slots};
use super::pki_folder::PkiFolder;

/// Stands for a bootstrap token, which only a cluster can accept. It has a token's format.
pub(crate) const PLACEHOLDER: &str = "render.placeholdertoken";

/// What is rendered for one object.
pub(crate) struct Rendered {
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    /// By name, in the order of the inventory. An open pool has a single one for all of its machines, with the pool's name.
    pub(crate) machines: Vec<(String, Contents)>,
    pub(crate) size_budget_bytes: usize,
    /// In the order in which they are created.
    pub(crate) workload_objects: Vec<Desired>,
    /// `None` if its machines have no agents.
    pub(crate) agents: Option<Agents>,
}

/// What agents can do for running machines.
pub(crate) struct Agents {
    /// kubeadm's `certificatesDir`, which they inspect.
    certificates_dir: String,
    /// Whether they also bring files for which something has to restart.
    restart: bool,
}

impl Agents {
    fn of(agent: Option<&Agent>, certificates_dir: &str, restart: bool) -> Option<Self> {
        agent.map(|_| Self {
            certificates_dir: certificates_dir.to_owned(),
            restart,
        })
    }

    /// Whether they can bring a machine everything that differs, by the operator's own rules. Otherwise it has to boot.
    pub(crate) fn bring(&self, machine: &str, old: &MachineSpec, new: &MachineSpec) -> bool {
        let folder = &self.certificates_dir;
        let Ok(name) = machine.parse::<NodeName>() else {
            return false;
        };
        let wanted = Wanted::new(new, folder, &mut BTreeSet::new());
        let mut report = old.report(&name, folder);
        report.files.extend(old.notes(folder));
        let Ok(mut account) = wanted.compare(&name, &report) else {
            return false;
        };
        // Agents write these before anything restarts.
        account.lacking.clear();
        match self.restart {
            true => account.obstacle(Some(true), "").is_none() && !account.lacks_commands(),
            false => account.needs_no_restart(),
        }
    }
}

impl Rendered {
    /// `ControlPlane prod`.
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.kind, self.name)
    }
}

/// The object whose certificates are needed.
#[derive(Clone, Copy)]
pub(crate) enum Holder<'a> {
    ControlPlane(&'a ControlPlane),
    EtcdCluster(&'a EtcdCluster),
    /// A pool whose workers have agents.
    NodePool(&'a NodePool),
}

/// Certificates and keys of one object, and how its etcd was founded.
pub(crate) trait Credentials {
    /// The founding members of etcd, as the one on `machine` gets them.
    fn founding(&self, machine: &Machine) -> InitialCluster;
    /// What all machines of a control plane share.
    fn cluster(&self) -> Option<ClusterPki>;
    /// The CAs of an EtcdCluster.
    fn etcd_cas(&self) -> Signers;
    /// The leaves that a machine has to have.
    fn leaves(&self, machine: &NodeName, wanted: &BTreeMap<Leaf, CertSpec>) -> Option<MachinePki>;
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RenderError {
    #[error("machine {machine}")]
    Machine {
        machine: String,
        #[source]
        source: MachineConfigError,
    },
    #[error("certificates of {0} are missing")]
    Missing(String),
    #[error("the objects of ControlPlane {name:?} for its cluster")]
    Objects {
        name: String,
        #[source]
        source: BuildError,
    },
}

/// Renders all objects. `token` is for machines that join. EtcdClusters come first, because their
/// CAs sign for the control planes that use them.
pub(crate) fn render<C: Credentials, E: Error + 'static>(
    objects: &Objects,
    credentials_of: impl Fn(Holder<'_>) -> Result<C, E>,
    token: Option<&Token>,
) -> Result<Vec<Rendered>, Box<dyn Error>> {
    let mut rendered = Vec::new();
    for cluster in &objects.etcd_clusters {
        let credentials = credentials_of(Holder::EtcdCluster(cluster))?;
        rendered.push(etcd_cluster(cluster, &credentials)?);
    }
    for control_plane in &objects.control_planes {
        let credentials = credentials_of(Holder::ControlPlane(control_plane))?;
        let missing = || RenderError::Missing(control_plane.name.clone());
        let cluster = credentials.cluster().ok_or_else(missing)?;
        rendered.push(self::control_plane(control_plane, &cluster, &credentials)?);
        let pools = objects.node_pools.iter();
        for pool in pools.filter(|pool| pool.cluster.name == control_plane.name) {
            let has_agents = pool.cluster.agent.is_some();
            let agents = has_agents.then(|| credentials_of(Holder::NodePool(pool)));
            let agents = agents.transpose()?;
            rendered.push(node_pool(pool, &cluster, agents.as_ref(), token)?);
        }
    }
    Ok(rendered)
}

/// Renders with keys that are thrown away, to learn what machines need.
pub(crate) fn without_keys(mut objects: Objects) -> Result<Vec<Rendered>, Box<dyn Error>> {
    let pools = objects.node_pools.iter_mut().map(|pool| &mut pool.cluster);
    for cluster in objects.control_planes.iter_mut().chain(pools) {
        cluster.key_algorithm = KeyAlgorithm::EcdsaP256;
    }
    let folder = tempfile::tempdir()?;
    let (pki, now) = (PkiFolder::open(folder.path())?, Clock::system().now());
    render(
        &objects,
        |of| pki.complete(of, now),
        Some(&PLACEHOLDER.parse()?),
    )
}

fn control_plane(
    of: &ControlPlane,
    cluster: &ClusterPki,
    credentials: &impl Credentials,
) -> Result<Rendered, Box<dyn Error>> {
    let mut machines = Vec::new();
    for machine in &of.machines {
        let leaves = credentials.leaves(&machine.name, &machine_leaves(of, machine)?);
        let leaves = leaves.ok_or_else(|| RenderError::Missing(machine.name.to_string()))?;
        let founding = credentials.founding(machine);
        let contents = machine_contents(of, machine, &founding, cluster, &leaves);
        machines.push(named(machine.name.as_str(), contents)?);
    }
    let signs = controller_manager_signs(of, &cluster.ca);
    let workload_objects = desired_objects(of, &cluster.ca.certificate_pem, signs);
    Ok(Rendered {
        kind: "ControlPlane",
        name: of.name.clone(),
        machines,
        size_budget_bytes: of.size_budget_bytes,
        workload_objects: workload_objects.map_err(|source| RenderError::Objects {
            name: of.name.clone(),
            source,
        })?,
        agents: Agents::of(
            of.agent.as_ref(),
            &of.certificates_dir,
            of.restarts_in_place,
        ),
    })
}

fn etcd_cluster(of: &EtcdCluster, credentials: &impl Credentials) -> Result<Rendered, RenderError> {
    let cas = credentials.etcd_cas();
    let restart = of.rollout.strategy == RolloutStrategy::InPlace;
    let mut machines = Vec::new();
    for machine in &of.machines {
        let leaves = credentials.leaves(&machine.name, &etcd_machine_leaves(of, machine));
        let leaves = leaves.ok_or_else(|| RenderError::Missing(machine.name.to_string()))?;
        let founding = credentials.founding(machine);
        let contents = etcd_machine_contents(of, machine, &founding, &cas, &leaves);
        machines.push(named(machine.name.as_str(), contents)?);
    }
    Ok(Rendered {
        kind: "EtcdCluster",
        name: of.name.clone(),
        machines,
        size_budget_bytes: of.size_budget_bytes,
        workload_objects: Vec::new(),
        agents: Agents::of(of.agent.as_ref(), &of.certificates_dir, restart),
    })
}

fn node_pool(
    of: &NodePool,
    cluster: &ClusterPki,
    agents: Option<&impl Credentials>,
    token: Option<&Token>,
) -> Result<Rendered, RenderError> {
    let server = of.cluster.node_endpoint();
    let restart = of.rollout.strategy == RolloutStrategy::InPlace;
    let ca_pem = &cluster.ca.certificate_pem;
    let wanted: BTreeMap<_, _> = of_node_pool(of.listed()).machines.into_iter().collect();
    let mut machines = Vec::new();
    for slot in slots(of) {
        if let (Some(worker), Some(server)) = (of.worker(slot), &server) {
            let name = worker.name.as_ref();
            let leaves = name.and_then(|name| agents?.leaves(name, wanted.get(name)?));
            let own = leaves.as_ref().and_then(|leaves| leaves.get(&Leaf::Agent));
            let agent = cluster.agent_ca.as_ref().zip(own);
            let agent = agent.map(|(ca, own)| AgentCredentials {
                ca_pem: &ca.certificate_pem,
                own,
            });
            let contents = worker_contents(of, worker, server, ca_pem, token, agent);
            machines.push(named(slot, contents)?);
        }
    }
    Ok(Rendered {
        kind: "NodePool",
        name: of.name.clone(),
        machines,
        size_budget_bytes: of.cluster.size_budget_bytes,
        workload_objects: node_pool_objects(),
        agents: Agents::of(
            of.cluster.agent.as_ref(),
            &of.cluster.certificates_dir,
            restart,
        ),
    })
}

fn named(
    machine: &str,
    contents: Result<Contents, MachineConfigError>,
) -> Result<(String, Contents), RenderError> {
    let machine = machine.to_owned();
    match contents {
        Ok(contents) => Ok((machine, contents)),
        Err(source) => Err(RenderError::Machine { machine, source }),
    }
}
