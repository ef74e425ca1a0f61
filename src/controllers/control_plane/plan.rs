//! Decides what to write to the seed next. Pure.
//!
//! The founding is recorded before anything that refers to it is published.

mod alone;
pub mod departures;
pub mod endpoint;
pub mod leftovers;
mod missing;
mod obstacles;
pub mod removal;
pub mod rollout;
pub mod rotation;
pub mod upgrade;
pub mod wanted;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use seedbed_core::conditions::Reason;
use seedbed_core::crd::{self, AdoptedSecret};
use seedbed_core::domain::{
    ControlPlane, Etcd, EtcdCredentials, InitialCluster, InitialClusterState, Machine, Problem,
    ProblemReason,
};
use seedbed_core::machine::WantedFile;
use seedbed_core::machine_config::machine_contents;
use seedbed_core::manifests::check_patches;
use seedbed_core::objects::provided;
use seedbed_core::objects::secrets::{SecretMaker, kubeconfig_data};
use seedbed_core::objects::{adopted, ledger, names, release};
use seedbed_core::pki::inventory::machine_leaves;
use seedbed_core::pki::plan::{PkiPlan, PkiStep, plan as plan_pki};
use seedbed_core::pki::problem::{Defect, PkiProblem};
use seedbed_core::pki::secret_names::{CERTIFICATE, PkiSecret, VALUE};
use seedbed_core::pki::state::{FreshLeaf, PkiState, Secrets};
use seedbed_core::pki::{ClusterPki, secret_names, valid_until};

use self::obstacles::{
    dropped_encryption_keys, foreign_etcd, founding_halted, left_over, other_encryption_keys,
    other_token_key, shared_keys,
};
use self::upgrade::unreachable_etcd;
use super::observe::Observed;
use super::{etcd, published_spec};
use crate::machine_secrets::plan::{
    MachineConfigs, MachineFiles, Plan, Write, issue, observed_data, publish, unfit_machine,
};
use crate::published_spec::Previous;

/// Everything that the plan depends on.
pub struct Facts<'a> {
    pub observed: &'a Observed,
    pub control_plane: &'a ControlPlane,
    /// The control plane at each later step of an upgrade.
    pub later: &'a [ControlPlane],
    /// The control plane as its machines run it, while the plan for the current spec is not approved.
    pub previous: Option<&'a Previous<ControlPlane>>,
    /// [`pki_state`] of what was observed.
    pub pki: &'a PkiState,
    pub owner: &'a OwnerReference,
    pub now: Timestamp,
}

/// Plans the next batch.
pub fn plan(facts: &Facts<'_>) -> Plan {
    if let Some(text) = left_over(facts) {
        return Plan::awaiting(Reason::AwaitingDeletion, text);
    }
    let founding = facts.founding();
    let moved = || ledger::moved(&facts.control_plane.machines, founding.as_ref()?);
    if let Some(problem) = foreign_etcd(facts).or_else(moved) {
        return Plan::stalled([problem]);
    }
    let observed = facts.observed.etcd.as_ref();
    let published = facts.was_published(founding.as_ref());
    let object = &*facts.observed.object;
    let unreachable = || unreachable_etcd(facts.observed, facts.control_plane);
    if let Some(problem) = shared_keys(facts, published).or_else(unreachable) {
        return Plan::stalled([problem]);
    }
    let keys = || etcd::awaited_keys(facts.control_plane, observed, &facts.observed.secrets);
    if let Some(text) =
        etcd::awaited(object, facts.control_plane, observed, published).or_else(keys)
    {
        return Plan::awaiting(Reason::AwaitingEtcdCluster, text);
    }
    let missing = missing_keys(facts, published);
    if !missing.is_empty() {
        return Plan::stalled(missing);
    }
    plan_with_keys(facts, founding, published)
}

fn missing_keys(facts: &Facts<'_>, published: bool) -> Vec<Problem> {
    let spec = &facts.observed.object.spec;
    let exists = |name: &str| published || facts.observed.secrets.contains_key(name);
    let (name, usable) = (&facts.control_plane.name, PkiSecret::adoptable(spec));
    provided::missing(name, spec.certificates.as_ref(), &usable, exists)
}

/// The rest of the plan, once nothing that it needs is missing: certificates, the EtcdCluster, and then the machine configs.
fn plan_with_keys(facts: &Facts<'_>, founding: Option<InitialCluster>, published: bool) -> Plan {
    let state = facts.pki;
    let mut pki = match plan_pki(&facts.certified(), state, published, facts.now) {
        Ok(pki) => pki,
        Err(error) => {
            return Plan::stalled([Problem {
                path: "spec".to_owned(),
                reason: ProblemReason::InvalidSpec,
                message: error.to_string(),
            }]);
        }
    };
    pki.problems
        .extend(expired_external_etcd_certificate(facts));
    if !pki.problems.is_empty() {
        return Plan::stalled(pki.problems.iter().map(Problem::from));
    }
    pki.steps.extend(outdated_kubeconfig(facts, &pki));
    let unsigned: Vec<Problem> = pki.unsigned.iter().map(Problem::from).collect();
    let unfit = pki.unfit.iter().map(ToString::to_string).collect();
    let mut writes = issue(
        &facts.control_plane.name,
        pki,
        state,
        &facts.observed.secrets,
    );
    // An EtcdCluster changes only once certificates are stored. If that fails, the last published spec would change it back, and
    // each of the two writes would cause the next reconcile.
    if facts.observed.etcd.is_none() || writes.is_empty() {
        writes.extend(etcd_write(facts));
    }
    if writes.is_empty() && !unsigned.is_empty() {
        return Plan::stalled(unsigned);
    }
    let Some(cluster) = state.cluster().filter(|_| writes.is_empty()) else {
        let refusal = founding.filter(|_| published);
        let refusal = refusal.and_then(|founding| refusal_of_spec(facts, &founding));
        return refusal.unwrap_or(Plan::Write(writes));
    };
    if let Some(problem) = founding_halted(facts) {
        return Plan::stalled([problem]);
    }
    let Some(founding) = founding else {
        let text = "etcd's first members to be chosen";
        return Plan::awaiting(Reason::AwaitingFounding, text);
    };
    match publish_machines(facts, &cluster, &founding, |_| true) {
        Plan::Publish(writes, configs) => {
            Plan::Publish(writes, MachineConfigs { unfit, ..configs })
        }
        other => other,
    }
}

impl Facts<'_> {
    /// The founding members, once they are recorded. Empty with external etcd: there is no founding to wait for.
    fn founding(&self) -> Option<InitialCluster> {
        match self.control_plane.etcd {
            Etcd::Stacked(_) => self.observed.etcd.as_ref().and_then(ledger::founding),
            Etcd::External(_) => Some(InitialCluster::of_nobody()),
        }
    }

    /// Whether a machine is being reimaged while etcd is elsewhere. Its machine config stays empty until it can boot again.
    fn is_away(&self, machine: &Machine) -> bool {
        let config = secret_names::machine_config(&self.control_plane.name, &machine.name);
        let config = self.observed.secrets.get(&config);
        let is_away = |config| release::is_cleared(config) && release::is_requested(config);
        self.control_plane.etcd.external().is_some() && config.is_some_and(is_away)
    }

    /// The control plane whose certificates are issued now. A machine that is being reimaged gets new ones when it can
    /// boot again. If somebody else signs them, they are requested meanwhile, as for a spare, and nothing waits for them.
    fn certified(&self) -> Cow<'_, ControlPlane> {
        let machines = &self.control_plane.machines;
        if !machines.iter().any(|machine| self.is_away(machine)) {
            return Cow::Borrowed(self.control_plane);
        }
        let is_away = |machine: &Machine| self.is_away(machine);
        let (away, others): (Vec<_>, Vec<_>) = machines.iter().cloned().partition(is_away);
        let mut certified = self.control_plane.clone();
        // Otherwise, the next machine would get the leaves of the first one.
        certified.initial_machine = machines.first().map(|first| first.name.clone());
        certified.machines = others;
        certified.spares.extend(away);
        Cow::Owned(certified)
    }

    /// Whether a machine may have booted: a machine config is stored, the status mentions one, or an etcd member has answered.
    /// From then on, keys that machines run with are never replaced.
    fn was_published(&self, founding: Option<&InitialCluster>) -> bool {
        let name = &self.control_plane.name;
        let stored = self.control_plane.machines.iter().any(|machine| {
            let secret = secret_names::machine_config(name, &machine.name);
            self.observed.secrets.contains_key(&secret)
        });
        let rows = self.observed.object.status.iter();
        let said = rows
            .flat_map(|status| &status.machines)
            .any(|machine| machine.revision.is_some());
        let answered = founding.is_some_and(|founding| {
            let existing = founding.state == InitialClusterState::Existing;
            let members = &founding.members;
            (existing && !members.is_empty()) || members.iter().any(|member| member.started)
        });
        stored || said || answered
    }
}

/// The CAs and keys that the control plane does not own.
pub fn adopted(observed: &Observed) -> Vec<AdoptedSecret> {
    let object = &*observed.object;
    adopted::adopted(
        object,
        &observed.secrets,
        PkiSecret::adoptable(&object.spec),
    )
}

/// The stored certificates and keys. `fresh` are the leaves that this reconcile has issued.
pub fn pki_state(
    observed: &Observed,
    control_plane: &ControlPlane,
    fresh: &[FreshLeaf],
) -> PkiState {
    let secrets = pki_secrets(observed, control_plane);
    PkiState::read_back(&control_plane.name, &secrets, fresh)
}

/// The data that [`pki_state`] reads.
pub fn pki_secrets(observed: &Observed, control_plane: &ControlPlane) -> Secrets {
    let read = observed_data(&observed.secrets);
    let Ok(secrets) = Secrets::of_control_plane(control_plane, read);
    secrets
}

/// The user's client certificate for an etcd that Seedbed does not manage: its Secret, and when it expires.
pub fn external_etcd_certificate(
    object: &crd::ControlPlane,
    control_plane: &ControlPlane,
) -> Option<(String, Timestamp)> {
    let secret = object.spec.external_etcd_secret()?;
    let external = control_plane.etcd.external()?;
    let EtcdCredentials::Given(files) = &external.credentials else {
        return None;
    };
    let path = &external.client.as_ref()?.certificate;
    let certificate = files.iter().find(|file| file.path == *path)?;
    Some((secret.to_owned(), valid_until(&certificate.content)?))
}

/// Refuses that certificate once it has expired: no API server would reach etcd with it.
fn expired_external_etcd_certificate(facts: &Facts<'_>) -> Option<PkiProblem> {
    let (secret, expiry) = external_etcd_certificate(&facts.observed.object, facts.control_plane)?;
    (expiry <= facts.now).then(|| PkiProblem {
        secret,
        key: CERTIFICATE.to_owned(),
        defect: Defect::Expired(expiry),
    })
}

/// Rewrites the administrators' kubeconfig with the key pair that it has, if the endpoint or the CA has changed. `None`: it is
/// up to date, or is written anyway.
fn outdated_kubeconfig(facts: &Facts<'_>, planned: &PkiPlan) -> Option<PkiStep> {
    let mut steps = planned.steps.iter();
    let is_written = steps.any(|step| {
        matches!(
            step,
            PkiStep::IssueClusterAdmin { .. } | PkiStep::AcceptClusterAdmin(_)
        )
    });
    let client = facts.pki.cluster_admin.as_ref().filter(|_| !is_written)?;
    let (client, cluster) = (client.as_ref().ok()?, facts.pki.cluster()?);
    let ca_pem = &cluster.ca.certificate_pem;
    let data = kubeconfig_data(facts.control_plane, ca_pem, &client.pair).ok()??;
    let name = secret_names::kubeconfig(&facts.control_plane.name);
    let stored = facts.observed.secrets.get(&name)?.data.as_ref()?;
    let is_outdated = stored.get(VALUE) != data.get(VALUE);
    is_outdated.then(|| PkiStep::AcceptClusterAdmin(client.pair.clone()))
}

/// Creates or updates the EtcdCluster, or restores it after somebody has edited it. One in `clusterRef` belongs to the user.
fn etcd_write(facts: &Facts<'_>) -> Option<Write> {
    facts.control_plane.etcd.stacked()?;
    let desired = etcd::desired(
        &facts.observed.object,
        facts.control_plane,
        facts.owner.clone(),
    );
    let Some(stored) = &facts.observed.etcd else {
        return Some(Write::CreateEtcd(Box::new(desired)));
    };
    let updated = Box::new(etcd::restored(stored, desired)?);
    if updated.spec != stored.spec && was_edited(stored, facts) {
        Some(Write::RestoreEtcd(updated))
    } else {
        Some(Write::UpdateEtcd(updated))
    }
}

/// Whether the EtcdCluster has a spec that its ControlPlane never gave it. The desired spec changes with an edit of the
/// ControlPlane, and also later, with each step of an upgrade.
fn was_edited(stored: &crd::EtcdCluster, facts: &Facts<'_>) -> bool {
    let object = &facts.observed.object;
    let status = object.status.as_ref();
    let seen = status.and_then(|status| status.observed_generation);
    seen >= object.metadata.generation
        && published_spec::last_resolved(facts.observed).is_some_and(|(last, resolved)| {
            let mut given = etcd::desired(&last, &resolved, facts.owner.clone()).spec;
            // A pause is passed on without publishing anything.
            given.paused = stored.spec.paused;
            stored.spec != given
        })
}

/// What all Secrets of a control plane have in common.
pub fn maker<'a>(control_plane: &'a ControlPlane, owner: &'a OwnerReference) -> SecretMaker<'a> {
    SecretMaker {
        name: &control_plane.name,
        namespace: &control_plane.namespace,
        label: names::LABEL_CONTROL_PLANE,
        owner,
    }
}

/// Tries the spec with the certificates that are stored. If it were refused only after new ones were issued for it, the last
/// published spec would issue its own again in every reconcile.
fn refusal_of_spec(facts: &Facts<'_>, founding: &InitialCluster) -> Option<Plan> {
    let has_leaves = |machine: &Machine| {
        let leaves = machine_leaves(facts.control_plane, machine);
        leaves.is_ok_and(|leaves| facts.pki.machine(&machine.name, leaves.keys()).is_some())
    };
    let trial = publish_machines(facts, &facts.pki.cluster()?, founding, has_leaves);
    trial.refuses_spec().then_some(trial)
}

/// Plans the machine configs of the serving machines that are `chosen`.
fn publish_machines(
    facts: &Facts<'_>,
    pki: &ClusterPki,
    founding: &InitialCluster,
    chosen: impl Fn(&Machine) -> bool,
) -> Plan {
    let control_plane = facts.control_plane;
    let check = |machine: &Machine| check_patches(control_plane, machine, pki);
    // Try the patches on later releases before the first machine gets there.
    let later = facts.later.iter().find_map(|later| {
        let check = |machine: &Machine| check_patches(later, machine, pki);
        unfit_machine(&control_plane.machines, check)
    });
    let unfit = later.or_else(|| unfit_machine(&control_plane.spares, check));
    if let Some(problem) = unfit {
        return Plan::stalled([problem]);
    }
    let render = |of: &ControlPlane, machine: &Machine, known: &mut BTreeSet<Arc<WantedFile>>| {
        let leaves = machine_leaves(of, machine).map_err(|error| error.to_string())?;
        let leaves = facts.pki.machine(&machine.name, leaves.keys());
        let leaves = leaves.ok_or("certificates are missing")?;
        let contents = machine_contents(of, machine, founding, pki, &leaves);
        let contents = contents.map_err(|error| error.to_string())?;
        let config = contents.assemble(of.size_budget_bytes);
        let config = config.map_err(|error| error.to_string())?;
        let wanted = wanted::wanted(of, machine, &contents.machine, known);
        Ok::<MachineFiles, String>((config, wanted))
    };
    let (maker, stored) = (maker(control_plane, facts.owner), &facts.observed.secrets);
    let mut known = BTreeSet::new();
    let current = |machine: &Machine| render(control_plane, machine, &mut known);
    let previous = |machine: &Machine| {
        let (previous, name) = (facts.previous?, &machine.name);
        let mut machines = previous.resolved.machines.iter();
        let machine = machines.find(|machine| machine.name == *name)?;
        let files = render(&previous.resolved, machine, &mut BTreeSet::new()).ok()?;
        let config = stored.get(&secret_names::machine_config(&control_plane.name, name));
        let has_booted = match founding.member_of(name) {
            Some(member) => member.started,
            None => config.is_some_and(|config| !release::is_cleared(config)),
        };
        let is_for_it = previous.is_for(name.as_str(), has_booted, config, &files.0.revision);
        is_for_it.then_some(files)
    };
    let machines = control_plane.machines.iter();
    let machines: Vec<Machine> = machines
        .filter(|one| !facts.is_away(one) && chosen(one))
        .cloned()
        .collect();
    let plan = publish(maker, &machines, founding, stored, current, previous);
    if let Some(problem) = dropped_encryption_keys(control_plane, pki.encryption.as_ref(), &plan) {
        return Plan::stalled([problem]);
    }
    let other_keys = other_encryption_keys(control_plane, &plan);
    let other_keys = other_keys.filter(|_| !facts.pki.is_rotated(&PkiSecret::Encryption));
    let other_keys = other_keys.or_else(|| {
        let other = other_token_key(control_plane, &pki.service_account, &plan);
        other.filter(|_| !facts.pki.is_rotated(&PkiSecret::ServiceAccount))
    });
    match other_keys {
        Some(problem) => Plan::stalled([Problem::from(&problem)]),
        None => plan,
    }
}
