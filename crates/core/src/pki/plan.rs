//! Plans which certificates and keys to issue.

mod external;
mod renewal;

use std::collections::BTreeMap;

use jiff::Timestamp;

use self::external::Signing;
use super::inventory::{self, External, Inventory, InventoryError};
use super::policy::{self, Verdict, Why};
use super::problem::{Defect, PkiProblem};
use super::secret_names::{self, CERTIFICATE, ENCRYPTION_KEY, PRIVATE_KEY, PkiSecret};
use super::state::{PkiState, SecretData};
use super::{Ca, CertSpec, KeyPair, Leaf};
use crate::domain::{ControlPlane, EtcdCluster, NodeName};

/// One step of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PkiStep {
    /// Create the Secret of a CA. Never replaces one.
    IssueCa(Ca),
    /// Create the Secret of the service-account keys. Never replaces one.
    IssueServiceAccount,
    /// Create the Secret of the keys for encryption in etcd. Never replaces one.
    IssueEncryptionKey,
    /// Issue a leaf, and put it into the Secret of a machine's certificates.
    IssueLeaf {
        /// The machine that gets it.
        machine: NodeName,
        /// Which leaf it is.
        leaf: Leaf,
        /// What the certificate must contain.
        spec: CertSpec,
        /// Why it is issued.
        why: Why,
    },
    /// Issue the client pair for the administrators' kubeconfig, and write that Secret.
    IssueClusterAdmin {
        /// Why it is issued.
        why: Why,
    },
    /// Put a new key and its signing request into the Secret of a machine's certificates, because the CA's key is elsewhere.
    RequestLeaf {
        /// The machine that gets it, or [`NodeName::operator`].
        machine: NodeName,
        /// Which leaf it is.
        leaf: Leaf,
        /// What the certificate must contain.
        spec: CertSpec,
    },
    /// Write the Secret with all open requests for a CA.
    OfferRequests {
        /// The CA whose key is elsewhere.
        ca: Ca,
        /// The requests, in PEM.
        requests: SecretData,
    },
    /// Put a leaf that somebody else has signed into the Secret of a machine's certificates.
    AcceptLeaf {
        /// The machine that gets it, or [`NodeName::operator`].
        machine: NodeName,
        /// Which leaf it is.
        leaf: Leaf,
        /// The certificate with its key.
        pair: KeyPair,
    },
    /// Write the administrators' kubeconfig with this pair, which is signed already.
    AcceptClusterAdmin(KeyPair),
    /// A stored leaf stays as it is.
    Keep {
        /// The machine that has it.
        machine: NodeName,
        /// Which leaf it is.
        leaf: Leaf,
    },
}

impl PkiStep {
    /// The Secret that it writes to, if it writes.
    fn secret(&self) -> Option<PkiSecret> {
        match self {
            Self::IssueCa(ca) => Some(PkiSecret::Ca(*ca)),
            Self::IssueServiceAccount => Some(PkiSecret::ServiceAccount),
            Self::IssueEncryptionKey => Some(PkiSecret::Encryption),
            Self::IssueLeaf { machine, .. }
            | Self::RequestLeaf { machine, .. }
            | Self::AcceptLeaf { machine, .. } => Some(PkiSecret::Machine(machine.clone())),
            Self::OfferRequests { ca, .. } => Some(PkiSecret::Requests(*ca)),
            Self::IssueClusterAdmin { .. } | Self::AcceptClusterAdmin(_) => {
                Some(PkiSecret::Kubeconfig)
            }
            Self::Keep { .. } => None,
        }
    }

    /// Whether it generates a key.
    pub fn makes_a_key(&self) -> bool {
        match self {
            Self::IssueCa(_)
            | Self::IssueServiceAccount
            | Self::IssueEncryptionKey
            | Self::IssueLeaf { .. }
            | Self::IssueClusterAdmin { .. }
            | Self::RequestLeaf { .. } => true,
            Self::OfferRequests { .. }
            | Self::AcceptLeaf { .. }
            | Self::AcceptClusterAdmin(_)
            | Self::Keep { .. } => false,
        }
    }
}

/// Steps in the order in which they must run, CAs first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PkiPlan {
    /// What to issue, and which stored leaves stay.
    pub steps: Vec<PkiStep>,
    /// Defects that have to be fixed first: until then, nothing may be issued or rendered.
    pub problems: Vec<PkiProblem>,
    /// Certificates that somebody else has yet to sign, or has signed wrongly. The steps run all
    /// the same, but nothing is rendered without these.
    pub unsigned: Vec<PkiProblem>,
    /// Certificates that somebody else has signed wrongly, but that nobody waits for: the old one
    /// is good, or no machine uses it yet.
    pub unfit: Vec<PkiProblem>,
}

impl PkiPlan {
    /// The steps to take next, by the Secret that they write to. CAs and other keys that are
    /// created only once come first and alone, because leaves are signed by stored CAs.
    pub fn next(self) -> BTreeMap<PkiSecret, Vec<PkiStep>> {
        let mut next: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for step in self.steps {
            if let Some(secret) = step.secret() {
                next.entry(secret).or_default().push(step);
            }
        }
        if next.keys().any(PkiSecret::comes_first) {
            next.retain(|secret, _| secret.comes_first());
        }
        next
    }
}

#[cfg(test)]
impl PkiPlan {
    /// Whether everything that machines need is stored, so that rendering may start.
    fn is_settled(&self) -> bool {
        self.problems.is_empty()
            && self.unsigned.is_empty()
            && self
                .steps
                .iter()
                .all(|step| matches!(step, PkiStep::Keep { .. }))
    }
}

/// Plans what to issue for a control plane and the machines that serve it.
///
/// `founded` means that a machine may have booted from a published machine config. From then on,
/// CAs, service-account keys and encryption keys are never created again, and a defective leaf
/// needs a person's decision. The agents' CA is an exception: agents may be added later, and with a
/// new CA they are only unreachable until their machines are imaged again.
pub fn plan(
    control_plane: &ControlPlane,
    state: &PkiState,
    founded: bool,
    now: Timestamp,
) -> Result<PkiPlan, InventoryError> {
    let inventory = inventory::of_control_plane(control_plane)?;
    let mut plan = plan_for(inventory, state, founded, now);
    renewal::renew(&mut plan, control_plane, state, now)?;
    Ok(plan)
}

/// The same for an EtcdCluster on machines of its own.
pub fn plan_etcd_cluster(
    cluster: &EtcdCluster,
    state: &PkiState,
    founded: bool,
    now: Timestamp,
) -> PkiPlan {
    let mut plan = plan_for(inventory::of_etcd_cluster(cluster), state, founded, now);
    renewal::renew_of_etcd(&mut plan, cluster, state, now);
    plan
}

/// Plans what to issue for an inventory. For `founded`, see [`plan`].
pub fn plan_for(inventory: Inventory, state: &PkiState, founded: bool, now: Timestamp) -> PkiPlan {
    let mut plan = PkiPlan::default();
    let leaves = || {
        // Spares are checked now, not only when one has to replace a machine.
        let spares = inventory.external.iter().flat_map(|of| &of.spares);
        let machines = inventory.machines.iter().chain(spares);
        machines.flat_map(|(_, leaves)| leaves.values())
    };
    for ca in &inventory.cas {
        plan_ca(&mut plan, state, *ca, leaves(), is_final(*ca, founded), now);
        if inventory.external.is_none() || *ca == Ca::Agent {
            needs_key(&mut plan, state, *ca);
        }
    }
    if let Some(ca) = inventory.borrowed {
        // It belongs to another object, so it is never created here.
        plan_ca(&mut plan, state, ca, leaves(), true, now);
        needs_key(&mut plan, state, ca);
    }
    if inventory.service_account {
        let place = (secret_names::service_account(&state.name), PRIVATE_KEY);
        let (stored, make) = (state.service_account.as_ref(), PkiStep::IssueServiceAccount);
        plan_keys(&mut plan, stored, founded, place, make);
    }
    if inventory.encryption {
        let place = (secret_names::encryption(&state.name), ENCRYPTION_KEY);
        let (stored, make) = (state.encryption.as_ref(), PkiStep::IssueEncryptionKey);
        plan_keys(&mut plan, stored, founded, place, make);
    }
    let mut signing = Signing::new(state, founded, now);
    for (machine, leaves) in inventory.machines {
        for (leaf, spec) in leaves {
            if state.external(spec.signer).is_some() {
                signing.plan_leaf(&mut plan, &machine, (leaf, spec), true);
            } else {
                plan_leaf(&mut plan, state, &machine, (leaf, spec), founded, now);
            }
        }
    }
    if let Some(external) = inventory.external {
        plan_external(&mut plan, &mut signing, external);
    }
    signing.offer(&mut plan);
    if inventory.cluster_admin {
        plan_cluster_admin(&mut plan, state, now);
    }
    plan
}

/// Plans leaves that are only needed if somebody else signs.
fn plan_external(plan: &mut PkiPlan, signing: &mut Signing<'_>, external: External) {
    for leaf in external.clients {
        signing.plan_leaf(plan, &NodeName::operator(), leaf, true);
    }
    // Signed ahead, so that a lost machine is replaced without waiting for a signature.
    for (machine, leaves) in external.spares {
        for leaf in leaves {
            signing.plan_leaf(plan, &machine, leaf, false);
        }
    }
}

fn plan_leaf(
    plan: &mut PkiPlan,
    state: &PkiState,
    machine: &NodeName,
    (leaf, spec): (Leaf, CertSpec),
    founded: bool,
    now: Timestamp,
) {
    let stored = state.leaves.get(machine);
    let verdict = policy::leaf_verdict(
        &state.ca_secret(spec.signer),
        stored.and_then(|leaves| leaves.get(&leaf)),
        &spec,
        has_sound_ca(state, spec.signer),
        is_final(spec.signer, founded) && !state.is_rotated(&PkiSecret::Ca(spec.signer)),
        now,
    );
    // An agent's certificate is never renewed, and expires with the CA as that was then.
    let ca = state.cas.get(&spec.signer).and_then(|ca| ca.as_ref().ok());
    let both = ca
        .zip(state.leaf(machine, leaf))
        .filter(|_| leaf == Leaf::Agent);
    let is_extended =
        both.is_some_and(|(ca, own)| own.certificate.not_before < ca.certificate.not_before);
    let machine = machine.clone();
    match verdict {
        Verdict::Keep if is_extended => plan.steps.push(PkiStep::IssueLeaf {
            machine,
            leaf,
            spec,
            why: Why::Due,
        }),
        Verdict::Keep => plan.steps.push(PkiStep::Keep { machine, leaf }),
        Verdict::Issue(why) => plan.steps.push(PkiStep::IssueLeaf {
            machine,
            leaf,
            spec,
            why,
        }),
        Verdict::Refuse(problem) => plan.problems.push(problem),
    }
}

/// No machine boots from the administrators' kubeconfig, so it is issued again whenever it cannot be used.
fn plan_cluster_admin(plan: &mut PkiPlan, state: &PkiState, now: Timestamp) {
    let spec = inventory::cluster_admin();
    if state.external(spec.signer).is_some() {
        let signed = state.leaf(&NodeName::operator(), Leaf::AdminKubeconfig);
        let written = state.cluster_admin.as_ref();
        let written = written.and_then(|written| written.as_ref().ok());
        if let Some(signed) = signed
            && written.is_none_or(|written| written.pair != signed.pair)
        {
            let pair = signed.pair.clone();
            plan.steps.push(PkiStep::AcceptClusterAdmin(pair));
        }
        return;
    }
    let verdict = policy::leaf_verdict(
        &state.ca_secret(spec.signer),
        state.cluster_admin.as_ref(),
        &spec,
        has_sound_ca(state, spec.signer),
        false,
        now,
    );
    if let Verdict::Issue(why) = verdict {
        plan.steps.push(PkiStep::IssueClusterAdmin { why });
    }
}

/// Whether a cluster depends on this CA and its leaves, so that they must not be replaced.
fn is_final(ca: Ca, founded: bool) -> bool {
    founded && !matches!(ca, Ca::Agent | Ca::EtcdAgent)
}

fn has_sound_ca(state: &PkiState, ca: Ca) -> bool {
    state.cas.get(&ca).is_some_and(Result::is_ok)
}

/// Reports a problem if the key of this CA is elsewhere, because nobody else is asked to sign with it.
fn needs_key(plan: &mut PkiPlan, state: &PkiState, ca: Ca) {
    plan.problems.extend(state.external(ca).map(|_| PkiProblem {
        secret: state.ca_secret(ca),
        key: PRIVATE_KEY.to_owned(),
        defect: match ca {
            Ca::Agent | Ca::EtcdAgent => Defect::MissingKey,
            Ca::Cluster | Ca::Etcd | Ca::FrontProxy => Defect::ExternalCa,
        },
    }));
}

fn plan_ca<'a>(
    plan: &mut PkiPlan,
    state: &PkiState,
    ca: Ca,
    leaves: impl Iterator<Item = &'a CertSpec>,
    founded: bool,
    now: Timestamp,
) {
    let problem = |key: &str, defect| PkiProblem {
        secret: state.ca_secret(ca),
        key: key.to_owned(),
        defect,
    };
    match state.cas.get(&ca) {
        None if founded => plan.problems.push(problem(PRIVATE_KEY, Defect::Lost)),
        None => plan.steps.push(PkiStep::IssueCa(ca)),
        Some(Err(defective)) => plan.problems.push(defective.clone()),
        Some(Ok(stored)) => {
            let leaves = leaves.filter(|spec| spec.signer == ca);
            let defect = policy::ca_defect(&stored.certificate, leaves, now);
            let problems = defect.map(|defect| problem(CERTIFICATE, defect));
            plan.problems.extend(problems);
        }
    }
}

/// Plans keys that are created only once, because what they have signed or encrypted is useless
/// without them. `place` is their Secret, and a key of its data.
fn plan_keys<T>(
    plan: &mut PkiPlan,
    stored: Option<&Result<T, PkiProblem>>,
    founded: bool,
    place: (String, &str),
    make: PkiStep,
) {
    match stored {
        None if founded => plan.problems.push(PkiProblem {
            secret: place.0,
            key: place.1.to_owned(),
            defect: Defect::Lost,
        }),
        None => plan.steps.push(make),
        Some(Err(defective)) => plan.problems.push(defective.clone()),
        Some(Ok(_)) => {}
    }
}

#[cfg(test)]
mod tests;
