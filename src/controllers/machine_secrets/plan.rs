//! Plans the writes to the Secrets that machines boot from. Pure.
//!
//! Random material is stored before anything is rendered from it. So a plan is one batch of independent writes, and the next
//! plan is based on what the API server has answered.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use seedbed_core::conditions::Reason;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::domain::{
    InitialCluster, KubeVersion, Machine, NodeName, Problem, ProblemReason,
};
use seedbed_core::machine::Wanted;
use seedbed_core::machine_config::MachineConfig;
use seedbed_core::manifests::ManifestError;
use seedbed_core::objects::secrets::{Rendered, SecretMaker, data_size, rendered};
use seedbed_core::pki::plan::{PkiPlan, PkiStep};
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::state::{PkiState, SecretData, Signers};

use crate::published_spec::is_about_the_spec;

/// Revision of each machine's config.
pub type Revisions = BTreeMap<String, String>;

/// The machine configs of all machines, without their contents.
pub struct MachineConfigs {
    pub revisions: Revisions,
    /// What each machine's agent should find; empty if there are no agents.
    pub wanted: BTreeMap<NodeName, Wanted>,
    /// Problems with certificates that somebody else has signed. Nothing waits for these.
    pub unfit: Vec<String>,
    /// Machines that boot from the previous spec, because the plan for the current one is not approved. The other fields are
    /// about the current spec, so these machines are outdated once they have joined.
    pub held_back: BTreeMap<String, HeldBack>,
}

/// What a machine boots with in place of its current machine config.
#[derive(Clone, Debug)]
pub struct HeldBack {
    pub revision: String,
    pub boot_revision: Option<String>,
    pub version: Option<KubeVersion>,
}

/// The config of a machine, and what its agent should find if it has one.
pub type MachineFiles = (MachineConfig, Option<Wanted>);

/// The next batch, or what blocks it.
pub enum Plan {
    /// Write these, then plan again.
    Write(Vec<Write>),
    /// Write these, if there are any. Then every machine config is published and up to date.
    Publish(Vec<Write>, MachineConfigs),
    Blocked(Blocked),
}

/// Why nothing is written.
#[derive(Debug)]
pub enum Blocked {
    /// Waits for something else; the text says what, for people.
    Awaiting(Reason, String),
    /// Only a person can help.
    Stalled(Vec<Problem>),
}

/// One write.
pub enum Write {
    /// Issue certificates and keys, and store them in one Secret. The writer generates them, never the plan.
    Issue(Issue),
    /// Create or change a machine config.
    MachineConfig {
        desired: Box<Secret>,
        stored: Option<Box<Secret>>,
    },
    CreateEtcd(Box<EtcdCluster>),
    /// Pass a change of a ControlPlane on to its EtcdCluster.
    UpdateEtcd(Box<EtcdCluster>),
    /// Restore an EtcdCluster that somebody has edited.
    RestoreEtcd(Box<EtcdCluster>),
}

/// What to issue for a Secret.
pub struct Issue {
    pub secret: PkiSecret,
    pub steps: Vec<PkiStep>,
    pub signers: Arc<Signers>,
    pub stored: Option<Box<Secret>>,
}

impl Write {
    /// Bytes of the request and its answer, as far as users determine them.
    pub fn size(&self) -> usize {
        match self {
            Self::MachineConfig { desired, .. } => 2 * data_size(desired),
            Self::Issue(_) | Self::CreateEtcd(_) | Self::UpdateEtcd(_) | Self::RestoreEtcd(_) => 0,
        }
    }
}

impl Plan {
    pub fn awaiting(reason: Reason, text: impl Into<String>) -> Self {
        Self::Blocked(Blocked::Awaiting(reason, text.into()))
    }

    pub fn stalled(problems: impl IntoIterator<Item = Problem>) -> Self {
        Self::Blocked(Blocked::Stalled(problems.into_iter().collect()))
    }

    /// Whether the spec is wrong.
    pub fn refuses_spec(&self) -> bool {
        matches!(self, Self::Blocked(Blocked::Stalled(problems)) if is_about_the_spec(problems))
    }
}

/// Issues the next certificates and keys for the object called `name`, with one write per Secret.
pub fn issue(
    name: &str,
    plan: PkiPlan,
    state: &PkiState,
    stored: &BTreeMap<String, Secret>,
) -> Vec<Write> {
    let next = plan.next();
    if next.is_empty() {
        return Vec::new();
    }
    let signers = Arc::new(state.signers());
    let write = |(secret, steps): (PkiSecret, _)| {
        Write::Issue(Issue {
            stored: stored.get(&secret.name(name)).cloned().map(Box::new),
            secret,
            steps,
            signers: Arc::clone(&signers),
        })
    };
    next.into_iter().map(write).collect()
}

/// Looks up the data of observed Secrets, for [`Secrets`](seedbed_core::pki::state::Secrets).
pub fn observed_data(
    secrets: &BTreeMap<String, Secret>,
) -> impl Fn(&str) -> Result<Option<SecretData>, Infallible> {
    |name| Ok(secrets.get(name).and_then(|found| found.data.clone()))
}

/// Reports patches that fail on machines without a published config, such as spares. Otherwise users would learn of it only
/// when a spare has to replace a machine.
pub fn unfit_machine(
    machines: &[Machine],
    check: impl Fn(&Machine) -> Result<(), ManifestError>,
) -> Option<Problem> {
    // The check renders all manifests of a machine, so skip machines without patches.
    let mut patched = machines
        .iter()
        .filter(|machine| !machine.patches.is_empty());
    patched.find_map(|machine| {
        let error = check(machine).err()?;
        Some(Problem {
            path: format!("spec.machines[{}]", machine.name),
            reason: ProblemReason::InvalidSpec,
            message: error.to_string(),
        })
    })
}

/// Renders every machine config. Publishes all of them, or none if an input is missing or too large. `previous` has the files
/// of a machine that boots from the previous spec.
pub fn publish(
    maker: SecretMaker<'_>,
    machines: &[Machine],
    founding: &InitialCluster,
    stored: &BTreeMap<String, Secret>,
    mut render: impl FnMut(&Machine) -> Result<MachineFiles, String>,
    previous: impl Fn(&Machine) -> Option<MachineFiles>,
) -> Plan {
    let (mut current, mut held_back) = (Revisions::new(), BTreeMap::new());
    let boots_from = |machine: &Machine| {
        let (config, wanted) = render(machine)?;
        let Some((older, its_files)) = previous(machine) else {
            return Ok((config, wanted));
        };
        let boots = HeldBack {
            revision: older.revision.clone(),
            boot_revision: its_files.and_then(|files| files.boot_revision),
            version: older.version,
        };
        held_back.insert(machine.name.to_string(), boots);
        current.insert(machine.name.to_string(), config.revision);
        Ok((older, wanted))
    };
    match rendered(maker, machines, founding, stored, boots_from) {
        Err(problems) => Plan::stalled(problems),
        Ok(Rendered {
            mut revisions,
            wanted,
            changes,
        }) => {
            let write = |(desired, stored)| Write::MachineConfig { desired, stored };
            revisions.extend(current);
            let configs = MachineConfigs {
                revisions,
                wanted,
                unfit: Vec::new(),
                held_back,
            };
            Plan::Publish(changes.into_iter().map(write).collect(), configs)
        }
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::PatchTarget;
    use seedbed_core::domain::{Patch, PatchChange};
    use seedbed_core::pki::fixture::machine;
    use serde_json::json;

    use super::*;

    /// Most machines have none, and during an upgrade each machine would be rendered once more per release.
    #[test]
    fn only_machines_with_patches_are_tried() {
        let [plain, mut patched] = [1, 2].map(machine);
        patched.patches.push(Arc::new(Patch {
            path: "spec.patches[0]".to_owned(),
            target: PatchTarget::Etcd,
            change: PatchChange::Merge(json!({})),
        }));
        let unfit = unfit_machine(&[plain, patched], |_| Err(ManifestError::MissingEtcdCa));
        assert_eq!(unfit.unwrap().path, "spec.machines[cp-2]");
    }
}
