//! The loop of a pool: plan and act until nothing is left to write.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_core::conditions::Reason;
use seedbed_core::domain::{self, Problem};
use seedbed_core::tokens::PoolTokens;

use super::certify::certify;
use super::machines::look_after;
use super::memory::Context;
use super::observe::Observed;
use super::plan::{self, Facts, Next};
use super::progress::Progress;
use super::ready::{Ready, claimed_by_others, without};
use super::{act, migration, workload};
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;
use crate::machine_secrets::plan::Blocked;
use crate::owned_secrets::owner_reference;

/// How long machine configs that were in place are not rendered again.
const CONFIGS_PERIOD: Duration = Duration::from_secs(12 * 3600);

/// Most batches in one reconcile: store, ensure, certify, publish, empty, answer, revoke, forget, release, and some to
/// spare.
pub const MAX_BATCHES: usize = 15;

/// Plans and acts until nothing is left to write, then reconciles the Nodes. `None`: the pool is gone or has changed.
pub async fn carry_out(
    observed: &mut Observed,
    pool: &domain::NodePool,
    ready: Ready,
    client: &kube::Client,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Option<Progress>, Stop<Blocked>> {
    let Ready {
        ca_pem,
        mut stored,
        mut claimed,
        taken,
    } = ready;
    let rest = without(pool, &taken);
    let pool = &*rest;
    let owner = owner_reference(&*observed.object)?;
    let control_plane = observed.control_plane.as_ref();
    let uid = control_plane.and_then(ResourceExt::uid).unwrap_or_default();
    // Notes that the workload cluster is slow, even if this reconcile is cancelled at its deadline.
    let asking = context.workloads.asking(&uid, &context.clock);
    let failed = |stop: Stop<CallError>| match stop {
        Stop::At(error) => Stop::At(workload_failed(&uid, &error, context)),
        Stop::Failed(error) => Stop::Failed(error),
    };
    let migrated = migration::migrate(observed, client, context);
    Box::pin(migrated).await.map_err(failed)?;
    let viewed = workload::view(&uid, client, pool, &stored, observed, context);
    let mut workload = Box::pin(viewed).await.map_err(failed)?;
    let time = context.clock.monotonic();
    let in_place = context.memory.configs.get(time, CONFIGS_PERIOD);
    for _ in 0..MAX_BATCHES {
        permit.yield_to_priority().await;
        let now = context.clock.now();
        let facts = Facts {
            observed,
            pool,
            owner: &owner,
            ca_pem: &ca_pem,
            stored: &stored,
            workload: &workload,
            claimed: &claimed,
            taken: &taken,
            in_place: in_place.as_deref(),
            now,
        };
        let plan = || plan::plan(&facts);
        let settled = match context.load.compute(&*observed.object, plan).await {
            Next::Settled(settled) => settled,
            Next::Stalled(problems) => return Err(Stop::At(Blocked::Stalled(problems))),
            next => {
                let mut actor = act::Actor {
                    observed,
                    workload: &mut workload,
                    client,
                    pool,
                    owner: &owner,
                    context,
                    now,
                };
                let advanced = advance(next, &mut actor, &mut stored, &mut claimed).await;
                if advanced.map_err(failed)? {
                    continue;
                }
                return Ok(None);
            }
        };
        asking.ended();
        drop(asking);
        let live = Box::pin(look_after(client, &facts, &settled, permit, context)).await?;
        let (configs, time) = (Arc::new(settled.configs), context.clock.monotonic());
        context.memory.configs.put(configs, time);
        return Ok(Some(Progress::Live(Box::new(live))));
    }
    Err(Stop::At(unfinished()))
}

/// What the status says after [`MAX_BATCHES`] batches: the next reconcile goes on.
pub fn unfinished() -> Blocked {
    Blocked::Awaiting(Reason::WorkloadPending, "the next reconcile".to_owned())
}

/// Carries out one batch. `false`: the pool is gone or has changed.
async fn advance(
    next: Next,
    actor: &mut act::Actor<'_>,
    stored: &mut PoolTokens,
    claimed: &mut BTreeMap<String, Problem>,
) -> Result<bool, Stop<CallError>> {
    let context = actor.context;
    let makes = matches!(next, Next::Ensure(_));
    let admits = match &next {
        Next::Store(change) => !change.granted.is_empty(),
        other => matches!(other, Next::Answer(_)),
    };
    if admits {
        // The watch may not have reported yet that a machine was taken out, or that the pool has less room.
        let read = &*actor.observed;
        let now = context.still_wanted(&*read.object).await?;
        if now.is_none_or(|now| now.generation != read.generation) {
            return Ok(false);
        }
    }
    match batch(next, actor, stored).await {
        // Somebody else has taken the name meanwhile. The next plan revokes the token that was made for this slot.
        Err(Stop::Failed(Error::Occupied { .. } | Error::LeftOver { .. })) => {
            *claimed = claimed_by_others(actor.observed, actor.pool, context).await?;
            return Ok(true);
        }
        done => done?,
    }
    // The pool may have been deleted while its tokens were being created.
    if makes
        && context
            .still_wanted(&*actor.observed.object)
            .await?
            .is_none()
    {
        actor.revoke(stored.all_ids()).await.map_err(Stop::At)?;
        return Ok(false);
    }
    Ok(true)
}

async fn batch(
    next: Next,
    actor: &mut act::Actor<'_>,
    stored: &mut PoolTokens,
) -> Result<(), Stop<CallError>> {
    match next {
        Next::Store(change) => *stored = actor.store(stored, change).await?,
        Next::Forget(forget) => {
            actor.write_stored(&forget).await?;
            *stored = forget;
        }
        Next::Certify(certificates) => certify(actor, certificates).await?,
        Next::Publish(publications, purge) => actor.publish(publications, purge).await?,
        Next::Ensure(tokens) => actor.ensure(tokens).await.map_err(Stop::At)?,
        Next::Answer(answers) => {
            let approved = answers.iter().filter(|one| one.answer.is_ok());
            let approved = approved.map(|one| one.request.name.clone()).collect();
            actor.answer(answers).await.map_err(Stop::At)?;
            actor.sign(approved).await?;
        }
        Next::Revoke(ids) => actor.revoke(ids).await.map_err(Stop::At)?,
        Next::Empty(configs) => actor.replace(configs).await?,
        Next::Release(configs) => actor.release(configs).await?,
        Next::Stalled(_) | Next::Settled(_) => {}
    }
    Ok(())
}

fn workload_failed(uid: &str, error: &CallError, context: &Context<'_>) -> Blocked {
    context.workloads.mark_unverified(uid);
    if matches!(error, CallError::Deadline(_)) {
        context.workloads.stalls(uid, context.clock.monotonic());
    }
    let text = format!("the workload cluster: {error}");
    Blocked::Awaiting(Reason::WorkloadPending, text)
}
