//! Looks after a restore whose new cluster runs: until the cluster is back, and then for as long as something is left.

use seedbed_clients::agent::orders::Agents;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{RestorePhase, RestorePlan, RestoreRecovery};
use seedbed_core::domain::untrusted;

use super::observe::{self, Observed};
use super::plan::{founder, new_ids, token};
use super::recovery::{self, Restored};
use super::status::Progress;
use super::{IDLE, KUBELETS_PENDING, WAITING, act, kubelets, source};
use crate::error::Error;

pub async fn follow(observed: &Observed<'_>, plan: &RestorePlan) -> Result<Progress, Error> {
    act::stop_returned(observed, plan).await;
    source::forget_identity(observed).await?;
    let status = observed.restore.status.as_ref();
    let mut pause = if observed.machines.is_empty() {
        IDLE
    } else {
        WAITING
    };
    // `seedbed restore -f` has done the rest itself.
    let Some(mut recovery) = status.and_then(|status| status.recovery.clone()) else {
        return Ok(Progress::Watching(pause));
    };
    if is_superseded(observed, plan) {
        let recovery = RestoreRecovery {
            since: recovery.since,
            ..RestoreRecovery::default()
        };
        let to_do = Vec::new();
        return Ok(Progress::Completed {
            recovery,
            to_do,
            pause,
        });
    }
    let deleted = act::delete_old_data(observed).await;
    let listed = &observed.cluster.spec.machines;
    recovery.old_data_on.retain(|name| {
        !deleted.contains(&name.as_str()) && listed.iter().any(|machine| machine.name == *name)
    });
    let has_kubelets = |recovery: &RestoreRecovery| {
        let pending = recovery.pending_kubelets.as_ref();
        pending.is_none_or(|pending| !pending.is_empty())
    };
    let is_recovering = observed.restore.phase() == RestorePhase::Recovering;
    if (is_recovering || has_kubelets(&recovery))
        && let Some(awaited) = Box::pin(bring_back(observed, plan, &mut recovery)).await?
        && is_recovering
    {
        return Ok(Progress::Recovering { recovery, awaited });
    }
    if has_kubelets(&recovery) {
        pause = pause.min(KUBELETS_PENDING);
    }
    let not_back = recovery::not_back(plan, &observed.cluster);
    if !not_back.is_empty() {
        pause = WAITING;
    }
    let to_do = recovery::to_do(&not_back, &recovery);
    Ok(Progress::Completed {
        recovery,
        to_do,
        pause,
    })
}

/// Restarts the kubelets once the API is back. Returns what the cluster still waits for.
async fn bring_back(
    observed: &Observed<'_>,
    plan: &RestorePlan,
    recovery: &mut RestoreRecovery,
) -> Result<Option<String>, Error> {
    let control_planes = observe::control_planes(observed).await?;
    let restored = Restored {
        plan,
        cluster: &observed.cluster,
        control_planes: &control_planes,
        recovery,
        now: observed.context.clock.now(),
    };
    if let Some(awaited) = restored.awaited_api() {
        return Ok(Some(awaited));
    }
    let awaited = restored.awaited_machines();
    let pending = recovery.pending_kubelets.as_deref();
    if pending.is_none_or(|pending| !pending.is_empty()) {
        let left = kubelets::restart(&control_planes, pending, observed.context).await?;
        recovery.kubelet_failure = left.pending.first_key_value().map(|(machine, why)| {
            untrusted(&format!("{machine}: {why}"), Bound::RowMessage.limit())
        });
        let machines = left.pending.into_keys();
        let pending = machines.take(RestoreRecovery::MAX_PENDING).collect();
        if recovery.pending_kubelets.replace(pending).is_none() {
            let note = recovery::note_without_agents(&left.without_agents);
            recovery.notes.extend(note);
        }
    }
    Ok(awaited)
}

/// Whether a later restore has replaced the cluster of this one.
fn is_superseded(observed: &Observed<'_>, plan: &RestorePlan) -> bool {
    let own = founder(plan).map(|founder| new_ids(&token(&observed.uid()), &founder.address).0);
    let status = observed.cluster.status.as_ref();
    status.and_then(|status| status.cluster_id.clone()) != own.map(|id| id.to_string())
}
