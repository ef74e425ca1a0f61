//! Plans the Secrets of the cluster's own machines. Pure.
//!
//! As for a ControlPlane, random material is stored before anything is rendered from it, and nothing is published before the
//! founding is recorded. So a plan is one batch of writes, and the next one is based on what the API server has answered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use seedbed_clients::kube_ext::owner;
use seedbed_core::conditions::Reason;
use seedbed_core::crd;
use seedbed_core::domain::{EtcdCluster, InitialCluster, Machine, Problem};
use seedbed_core::machine::{MachineSpec, Wanted, WantedFile};
use seedbed_core::machine_config::etcd_machine_contents;
use seedbed_core::manifests::check_etcd_patches;
use seedbed_core::objects::provided;
use seedbed_core::objects::secrets::SecretMaker;
use seedbed_core::objects::{ledger, names};
use seedbed_core::pki::Ca;
use seedbed_core::pki::inventory::etcd_machine_leaves;
use seedbed_core::pki::plan::plan_etcd_cluster;
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::state::{PkiState, Secrets};
use seedbed_core::pki::{MachinePki, secret_names};

use super::rollout::refused_release;
use crate::machine_secrets::plan::{
    MachineFiles, Plan, issue, observed_data, publish, unfit_machine,
};
use crate::published_spec::Previous;

/// What the plan is based on.
pub struct Facts<'a> {
    pub object: &'a crd::EtcdCluster,
    pub cluster: &'a EtcdCluster,
    /// The cluster as its machines run it, while the plan for the current spec is not approved.
    pub previous: Option<&'a Previous<EtcdCluster>>,
    /// The cluster's Secrets by name, and the user's own CA.
    pub secrets: &'a BTreeMap<String, Secret>,
    /// [`pki_state`] of these Secrets.
    pub pki: &'a PkiState,
    pub owner: &'a OwnerReference,
    pub now: Timestamp,
}

/// Plans the next batch.
pub fn plan(facts: &Facts<'_>) -> Plan {
    if let Some(text) = left_over(facts) {
        return Plan::awaiting(Reason::AwaitingDeletion, text);
    }
    let founding = ledger::founding(facts.object);
    let machines = &facts.cluster.machines;
    let moved = |founding| ledger::moved(machines, founding);
    if let Some(problem) = founding.as_ref().and_then(moved) {
        return Plan::stalled([problem]);
    }
    let certificates = facts.object.spec.certificates.as_ref();
    let exists = |name: &str| facts.was_published() || facts.secrets.contains_key(name);
    let missing = provided::missing(
        &facts.cluster.name,
        certificates,
        &[PkiSecret::Ca(Ca::Etcd)],
        exists,
    );
    if !missing.is_empty() {
        return Plan::stalled(missing);
    }
    let state = facts.pki;
    let pki = plan_etcd_cluster(facts.cluster, state, facts.was_published(), facts.now);
    if !pki.problems.is_empty() {
        return Plan::stalled(pki.problems.iter().map(Problem::from));
    }
    let writes = issue(&facts.cluster.name, pki, state, facts.secrets);
    if !writes.is_empty() {
        // Tries the spec with the certificates that are stored. If it were refused only after new ones were issued for it, the
        // last published spec would issue its own again in every reconcile.
        let has_leaves = |machine: &&Machine| leaves(facts.cluster, state, machine).is_some();
        let certified: Vec<Machine> = machines.iter().filter(has_leaves).cloned().collect();
        let trial = founding.map(|founding| publish_machines(facts, &certified, &founding));
        return trial
            .filter(Plan::refuses_spec)
            .unwrap_or(Plan::Write(writes));
    }
    match founding {
        Some(founding) => publish_machines(facts, machines, &founding),
        None => Plan::awaiting(Reason::AwaitingFounding, "the founding to be recorded"),
    }
}

fn publish_machines(facts: &Facts<'_>, machines: &[Machine], founding: &InitialCluster) -> Plan {
    let cluster = facts.cluster;
    if let Some(problem) = refused_release(facts.object, cluster) {
        return Plan::stalled([problem]);
    }
    let check = |machine: &Machine| check_etcd_patches(cluster, machine);
    if let Some(problem) = unfit_machine(&cluster.spares, check) {
        return Plan::stalled([problem]);
    }
    let cas = facts.pki.signers();
    let render = |of: &EtcdCluster, machine: &Machine, known: &mut BTreeSet<Arc<WantedFile>>| {
        let leaves = leaves(of, facts.pki, machine);
        let leaves = leaves.ok_or("certificates are missing")?;
        let contents = etcd_machine_contents(of, machine, founding, &cas, &leaves);
        let contents = contents.map_err(|error| error.to_string())?;
        let config = contents.assemble(of.size_budget_bytes);
        let config = config.map_err(|error| error.to_string())?;
        Ok::<MachineFiles, String>((config, wanted(of, &contents.machine, known)))
    };
    let (maker, stored) = (maker(cluster, facts.owner), facts.secrets);
    let mut known = BTreeSet::new();
    let current = |machine: &Machine| render(cluster, machine, &mut known);
    let previous = |machine: &Machine| {
        let (previous, name) = (facts.previous?, &machine.name);
        let mut machines = previous.resolved.machines.iter();
        let machine = machines.find(|machine| machine.name == *name)?;
        let files = render(&previous.resolved, machine, &mut BTreeSet::new()).ok()?;
        let config = stored.get(&secret_names::machine_config(&cluster.name, name));
        let has_booted = founding.member_of(name)?.started;
        let is_for_it = previous.is_for(name.as_str(), has_booted, config, &files.0.revision);
        is_for_it.then_some(files)
    };
    publish(maker, machines, founding, stored, current, previous)
}

fn leaves(cluster: &EtcdCluster, state: &PkiState, machine: &Machine) -> Option<MachinePki> {
    let wanted = etcd_machine_leaves(cluster, machine);
    state.machine(&machine.name, wanted.keys())
}

/// What the agent of a machine in this state should find. Shares the files of other machines in
/// `known`. `None`: there are no agents.
fn wanted(
    cluster: &EtcdCluster,
    machine: &MachineSpec,
    known: &mut BTreeSet<Arc<WantedFile>>,
) -> Option<Wanted> {
    cluster.agent.as_ref()?;
    // Images are not pulled ahead, because that takes an API server.
    Some(Wanted {
        overwrites_edits: cluster.rollout.overwrites_edits,
        ..Wanted::new(machine, &cluster.certificates_dir, known)
    })
}

/// The desired state of one machine with its contents, keys included; `None` while certificates are missing.
pub fn spec(
    cluster: &EtcdCluster,
    state: &PkiState,
    founding: &InitialCluster,
    machine: &Machine,
) -> Option<MachineSpec> {
    let leaves = leaves(cluster, state, machine)?;
    let cas = state.signers();
    let contents = etcd_machine_contents(cluster, machine, founding, &cas, &leaves);
    Some(contents.ok()?.machine)
}

impl Facts<'_> {
    /// Whether a machine may have booted from a published config. Then its CA must never be replaced.
    fn was_published(&self) -> bool {
        let name = &self.cluster.name;
        let mut machines = self.cluster.machines.iter();
        let stored = machines.any(|machine| {
            let secret = secret_names::machine_config(name, &machine.name);
            self.secrets.contains_key(&secret)
        });
        let status = self.object.status.as_ref();
        let slots = status.and_then(|status| Some(&status.ledger.as_ref()?.slots));
        let started = slots.is_some_and(|slots| slots.iter().any(|slot| slot.started));
        stored || started || status.is_some_and(|status| status.cluster_id.is_some())
    }
}

/// What all Secrets of the cluster have in common.
pub fn maker<'a>(cluster: &'a EtcdCluster, owner: &'a OwnerReference) -> SecretMaker<'a> {
    SecretMaker {
        name: &cluster.name,
        namespace: &cluster.namespace,
        label: names::LABEL_ETCD_CLUSTER,
        owner,
    }
}

/// Names the Secrets of an earlier EtcdCluster with this name, which the garbage collector has yet
/// to delete. None of them may be used.
fn left_over(facts: &Facts<'_>) -> Option<String> {
    let secrets = facts.secrets.iter();
    let left: Vec<&str> = secrets
        .filter(|(_, secret)| owner::is_of_predecessor(&secret.metadata, facts.object))
        .map(|(name, _)| name.as_str())
        .collect();
    (!left.is_empty()).then(|| {
        format!(
            "the garbage collector to delete what an earlier EtcdCluster of this name owned: Secret {}",
            left.join(", ")
        )
    })
}

/// Reads the stored certificates and keys.
pub fn pki_state(cluster: &EtcdCluster, secrets: &BTreeMap<String, Secret>) -> PkiState {
    let Ok(secrets) = Secrets::of_etcd_cluster(cluster, observed_data(secrets));
    PkiState::read(&cluster.name, &secrets)
}

#[cfg(test)]
mod tests;
