//! What a pool needs in the seed before it acts: the CA of its control plane, its tokens, and free names for its Secrets.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use seedbed_clients::kube_ext::owner::is_of_predecessor;
use seedbed_core::conditions::Reason;
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::{self, Problem, ProblemReason, show};
use seedbed_core::pki::state::FoundCa;
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::tokens::{PoolTokens, SHARED};

use super::observe::{self, Observed};
use super::secrets;
use crate::context::Context;
use crate::error::{Error, Stop};
use crate::machine_secrets::plan::Blocked;

/// What a pool needs to act.
pub struct Ready {
    /// Certificate of the cluster CA.
    pub ca_pem: String,
    pub stored: PoolTokens,
    /// Slots whose Secret belongs to somebody else. If there are any, the pool has stored tokens, which may have to be revoked.
    pub claimed: BTreeMap<String, Problem>,
    /// Listed machines that are left to others, and why. The pool goes on without them.
    pub taken: BTreeMap<String, Problem>,
}

pub fn unreachable_workload(ready: Ready, text: String) -> Blocked {
    let problems = ready.claimed.into_values().chain(ready.taken.into_values());
    let problems: Vec<Problem> = problems.collect();
    if problems.is_empty() {
        Blocked::Awaiting(Reason::AwaitingControlPlane, text)
    } else {
        Blocked::Stalled(problems)
    }
}

/// Checks that nothing in the seed stands in the way, before anything is written. Returns the CA and the stored tokens.
pub async fn ready_to_act(
    observed: &Observed,
    pool: &domain::NodePool,
    context: &Context,
) -> Result<Ready, Stop<Blocked>> {
    if let Some(waiting) = awaits_deletion(observed, pool) {
        return Err(Stop::At(waiting));
    }
    let claimed = claimed_by_others(observed, pool, context).await?;
    ready(observed, pool, claimed).map_err(Stop::At)
}

/// What has to be deleted before the pool may act.
pub fn awaits_deletion(observed: &Observed, pool: &domain::NodePool) -> Option<Blocked> {
    let object = &*observed.object;
    let name = &pool.cluster.name;
    let control_plane = observed.control_plane.as_ref();
    if control_plane.is_some_and(|found| found.metadata.deletion_timestamp.is_some()) {
        let text = format!(
            "ControlPlane {}, which is being deleted; delete this pool",
            show(name)
        );
        return Some(Blocked::Awaiting(Reason::AwaitingControlPlane, text));
    }
    let mut secrets = observed.secrets.values();
    if secrets.any(|secret| is_of_predecessor(&secret.metadata, object)) {
        let text = "the garbage collector to delete what an earlier NodePool of this name owned";
        return Some(Blocked::Awaiting(Reason::AwaitingDeletion, text.to_owned()));
    }
    None
}

/// The CA and the stored tokens. `claimed` has the slots whose Secret belongs to somebody else.
pub fn ready(
    observed: &Observed,
    pool: &domain::NodePool,
    claimed: BTreeMap<String, Problem>,
) -> Result<Ready, Blocked> {
    let name = &pool.cluster.name;
    let (taken, claimed) = match leaves_machines(pool, &claimed) {
        true => (claimed, BTreeMap::new()),
        false => (BTreeMap::new(), claimed),
    };
    let tokens = match stored(observed, pool) {
        Ok(stored) => stored,
        Err(problem) => return Err(Blocked::Stalled(vec![problem])),
    };
    if !claimed.is_empty() && tokens.0.is_empty() {
        return Err(Blocked::Stalled(claimed.into_values().collect()));
    }
    let ca_pem = match &observed.ca_pem {
        FoundCa::Usable(ca_pem) => ca_pem.clone(),
        FoundCa::Absent => {
            let secret = secret_names::ca(name, Ca::Cluster);
            let text = format!(
                "ControlPlane {} to make its CA (Secret {secret})",
                show(name)
            );
            return Err(Blocked::Awaiting(Reason::AwaitingControlPlane, text));
        }
        FoundCa::Defective(error) => {
            let path = "spec.controlPlaneRef.name";
            let problem = problem(path, ProblemReason::MissingInput, error.to_string());
            return Err(Blocked::Stalled(vec![problem]));
        }
    };
    if pool.cluster.agent.is_some() && observed.agents_ca.is_none() {
        let secret = secret_names::ca(name, Ca::Agent);
        let text = format!(
            "ControlPlane {} to make the CA of its agents (Secret {secret})",
            show(name)
        );
        return Err(Blocked::Awaiting(Reason::AwaitingControlPlane, text));
    }
    let control_plane = observed.control_plane.as_ref();
    if control_plane.is_some_and(lacks_release) {
        let text = format!(
            "ControlPlane {} to say which release its machines get",
            show(name)
        );
        return Err(Blocked::Awaiting(Reason::AwaitingControlPlane, text));
    }
    Ok(Ready {
        ca_pem,
        stored: tokens,
        claimed,
        taken,
    })
}

/// Whether the pool still has machines without those that are claimed.
fn leaves_machines(pool: &domain::NodePool, claimed: &BTreeMap<String, Problem>) -> bool {
    let listed: BTreeSet<&str> = pool.listed().map(|name| name.as_str()).collect();
    claimed.len() < listed.len() && claimed.keys().all(|slot| listed.contains(slot.as_str()))
}

/// The pool without the machines that are left to others.
pub fn without<'a>(
    pool: &'a domain::NodePool,
    taken: &BTreeMap<String, Problem>,
) -> Cow<'a, domain::NodePool> {
    let mut rest = Cow::Borrowed(pool);
    if !taken.is_empty()
        && let domain::Workers::Listed(workers) = &mut rest.to_mut().workers
    {
        workers.retain(|worker| {
            let name = worker.name.as_ref();
            !name.is_some_and(|name| taken.contains_key(name.as_str()))
        });
    }
    rest
}

/// Whether the release of the API servers is unknown. A restored ControlPlane has no status until it is reconciled, and its
/// spec may ask for a later release than its machines have.
fn lacks_release(control_plane: &ControlPlane) -> bool {
    let status = control_plane.status.as_ref();
    status.is_none_or(|status| status.version.is_none() && status.published.is_none())
}

/// The tokens that are stored in the seed.
fn stored(observed: &Observed, pool: &domain::NodePool) -> Result<PoolTokens, Problem> {
    let name = seedbed_core::objects::names::pool_tokens(&pool.cluster.name, &pool.name);
    let Some(secret) = observed.secrets.get(&name) else {
        return Ok(PoolTokens::default());
    };
    secrets::read_stored(secret).ok_or_else(|| {
        let text = format!(
            "Secret {name} {}",
            seedbed_core::tokens::stored::StoredError
        );
        problem("metadata.name", ProblemReason::MissingInput, text)
    })
}

/// Problems with names that another pool, or the control plane, has already, by slot.
pub async fn claimed_by_others(
    observed: &Observed,
    pool: &domain::NodePool,
    context: &Context,
) -> Result<BTreeMap<String, Problem>, Error> {
    let wanted = wanted_names(observed, pool);
    let names = wanted.iter().map(|wanted| wanted.secret.clone()).collect();
    let occupied = observe::occupied(&observed.object, names, context).await?;
    Ok(claims(wanted, &occupied))
}

/// A Secret that the pool needs and does not have.
pub struct WantedName {
    slot: String,
    /// Spec field that its name comes from.
    path: String,
    pub secret: String,
}

pub fn wanted_names(observed: &Observed, pool: &domain::NodePool) -> Vec<WantedName> {
    let cluster = &pool.cluster.name;
    let config = |machine: &str| seedbed_core::objects::names::worker_config(cluster, machine);
    let name = |slot: String, path: &str, secret: String| WantedName {
        slot,
        path: path.to_owned(),
        secret,
    };
    let tokens = seedbed_core::objects::names::pool_tokens(cluster, &pool.name);
    // This Secret belongs to no slot, so its own name takes the place of one.
    let mut wanted = vec![name(tokens.clone(), "metadata.name", tokens)];
    match &pool.workers {
        domain::Workers::Open { .. } => {
            let secret = config(&pool.name);
            wanted.push(name(SHARED.to_owned(), "metadata.name", secret));
        }
        domain::Workers::Listed(workers) => {
            let names = workers.iter().filter_map(|worker| worker.name.as_ref());
            wanted.extend(names.map(|machine| {
                let path = format!("spec.machines[{machine}].name");
                name(machine.to_string(), &path, config(machine.as_str()))
            }));
        }
    }
    wanted.retain(|wanted| !observed.secrets.contains_key(&wanted.secret));
    wanted
}

/// Problems with names that are taken, by slot. `occupied` has the problem of each Secret.
pub fn claims(
    wanted: Vec<WantedName>,
    occupied: &BTreeMap<String, String>,
) -> BTreeMap<String, Problem> {
    let problem = |WantedName { slot, path, secret }| {
        let text = format!("Secret {secret} {}", occupied.get(&secret)?);
        Some((slot, problem(&path, ProblemReason::InvalidSpec, text)))
    };
    wanted.into_iter().filter_map(problem).collect()
}

fn problem(path: &str, reason: ProblemReason, message: String) -> Problem {
    Problem {
        path: path.to_owned(),
        reason,
        message,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    /// Otherwise kubelets could be newer than its API servers, for example after a restore in the middle of an upgrade.
    #[test]
    fn no_kubelet_follows_the_spec_of_a_control_plane_that_has_lost_its_status() {
        let (mut observed, pool) = Observed::of_spec(json!({"machines": [{"name": "w-1"}]}));
        observed.ca_pem = FoundCa::Usable("a certificate".to_owned());
        let mut begins = |status: Value| {
            observed.control_plane = Some(minimal::control_plane(json!({ "status": status })));
            ready(&observed, &pool, BTreeMap::new()).is_ok()
        };
        assert!(!begins(json!({})));
        assert!(begins(json!({"version": "v1.36.8"})));
        assert!(begins(json!({"published": {"version": "v1.36.8"}})));
    }
}
