//! Certificates of the agents of workers, which are stored next to each machine's user data. Pure.

use seedbed_core::domain::{NodeName, Problem, ProblemReason};
use seedbed_core::manifests::AgentCredentials;
use seedbed_core::pki::plan::{PkiStep, plan_for};
use seedbed_core::pki::secret_names::{leaf_certificate, leaf_key};
use seedbed_core::pki::state::{PkiState, Secrets, Signers};
use seedbed_core::pki::{Ca, Leaf, inventory};

use super::Facts;

/// Certificates to issue before machine configs can be rendered.
pub struct Certify {
    pub steps: Vec<PkiStep>,
    pub signers: Signers,
}

/// The stored agent certificates of these machines, and their CA.
pub fn stored<'a>(facts: &Facts<'_>, machines: impl Iterator<Item = &'a NodeName>) -> PkiState {
    let keys = [leaf_certificate(Leaf::Agent), leaf_key(Leaf::Agent)];
    let pair = |machine: &NodeName| {
        let name = facts.maker().config_name(machine.as_str());
        let data = facts.observed.secrets.get(&name)?.data.as_ref()?;
        let pair = keys.iter().filter_map(|key| data.get_key_value(key));
        let pair = pair.map(|(key, value)| (key.clone(), value.clone()));
        Some((machine.clone(), pair.collect()))
    };
    let ca = facts.observed.agents_ca.clone();
    let secrets = Secrets {
        cas: ca.map(|ca| (Ca::Agent, ca)).into_iter().collect(),
        machines: machines.filter_map(pair).collect(),
        ..Secrets::default()
    };
    PkiState::read(&facts.pool.cluster.name, &secrets)
}

/// The certificates that these machines lack; `None`: none.
///
/// # Errors
/// What is wrong with the CA.
pub fn certify<'a>(
    facts: &Facts<'_>,
    stored: &PkiState,
    machines: impl Iterator<Item = &'a NodeName>,
) -> Result<Option<Certify>, Vec<Problem>> {
    let plan = plan_for(inventory::of_node_pool(machines), stored, false, facts.now);
    if !plan.problems.is_empty() {
        let problems = plan.problems.iter().map(|problem| Problem {
            path: "spec.agent".to_owned(),
            reason: ProblemReason::MissingInput,
            message: problem.to_string(),
        });
        return Err(problems.collect());
    }
    let steps: Vec<PkiStep> = plan
        .steps
        .into_iter()
        .filter(PkiStep::makes_a_key)
        .collect();
    Ok((!steps.is_empty()).then(|| Certify {
        steps,
        signers: stored.signers(),
    }))
}

/// The credentials of a machine's agent; `None` while it has no certificate.
pub fn credentials<'a>(stored: &'a PkiState, machine: &NodeName) -> Option<AgentCredentials<'a>> {
    let ca = stored.cas.get(&Ca::Agent)?.as_ref().ok()?;
    let own = stored.leaf(machine, Leaf::Agent)?;
    Some(AgentCredentials {
        ca_pem: &ca.authority.certificate_pem,
        own: &own.pair,
    })
}

impl<'a> Facts<'a> {
    /// The machine of a slot, if it has an agent.
    pub fn with_agent(&self, slot: &str) -> Option<&'a NodeName> {
        self.pool.cluster.agent.as_ref()?;
        self.pool.worker(slot)?.name.as_ref()
    }
}

#[cfg(test)]
mod tests;
