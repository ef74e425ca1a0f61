//! `NodePool`: machines that join a control plane as workers, and leave it in good order.
//!
//! The driver below is the only place where the stages meet: observe (the seed, then the workload cluster), resolve, plan and
//! act until nothing is left to write, then the Nodes, then status. `resolve`, `plan` and `secrets` are pure. The module `tokens`
//! decides how long tokens live and which requests are granted; nothing is decided from a cache.

mod act;
mod batches;
mod certify;
mod machines;
pub(crate) mod memory;
mod migration;
mod nodes;
mod observe;
mod plan;
mod progress;
mod published_spec;
mod ready;
mod rejoin;
mod requeue;
mod secrets;
mod skip;
mod status;
mod workers;
mod workload;
mod workload_view;

use std::sync::Arc;
use std::time::Duration;

use seedbed_clients::own_image::HasAgent as _;
use seedbed_core::crd::ControlPlane;
use seedbed_core::crd::NodePool;
use seedbed_core::domain::{self, Problem};
use seedbed_core::objects::hold::Hold;
use seedbed_core::resolve::node_pool::{Inputs, resolve};

#[cfg(test)]
pub use self::act::forget_oldest;
use self::memory::Context;
pub(crate) use self::migration::let_go;
use self::observe::Observed;
pub(crate) use self::plan::rollout::{address as node_address, claimed_address};
#[cfg(test)]
pub use self::plan::{addresses_counted, room_after};
use self::progress::{Attempt, Progress};
#[cfg(test)]
pub use self::status::is_drift_named;
#[cfg(test)]
pub use self::workers::asked_by_name;
use super::error::{Error, Stop};
use super::published_spec::store;
use super::reclaim;
use super::verdict;
use super::write_status::write_status;
use crate::fair_limit::Permit;
use crate::machine_secrets::plan::Blocked;

/// Requeue time of an object that is gone, or has a new spec that its watch is about to report.
const GONE: Duration = Duration::from_secs(3600);

/// Requeue time while its ControlPlane is held. No watch tells a pool when that ends.
const HELD_PERIOD: Duration = Duration::from_secs(10);

/// Reconciles one NodePool. Returns the requeue time.
pub async fn reconcile(
    object: Arc<NodePool>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    if let Some(hold) = Hold::of(&*object, object.spec.paused) {
        // It must not rest once the hold is lifted, although its annotations are as before.
        context.memory.last.begins();
        return update_status(&object, None, None, &Progress::Paused(hold), context).await;
    }
    let last = &context.memory.last;
    if reclaim::node_pool(&object, &context.memory.reclaimed, context).await? {
        last.begins();
    }
    let seen = &context.secret_indexes.node_pools;
    if let Some(rest) = last.rest(&object, seen, context.clock.monotonic()) {
        return Ok(rest);
    }
    last.begins();
    let mut observed = observe::observe(Arc::clone(&object), context).await?;
    if let Some(control_plane) = &observed.control_plane
        && let Some(hold) = match Hold::of_move(control_plane) {
            None => super::self_hosted::restored(control_plane, context).await?,
            held => held,
        }
    {
        update_status(&object, None, None, &Progress::Paused(hold), context).await?;
        return Ok(HELD_PERIOD);
    }
    let wait = reconcile_once(&mut observed, permit, context).await?;
    let due = context.clock.monotonic() + wait;
    last.ended(&object, &observed.secrets, due);
    Ok(wait)
}

async fn reconcile_once(
    observed: &mut Observed,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    let object = Arc::clone(&observed.object);
    observed.skip_refused_control_plane();
    let Some(mut attempt) = Box::pin(follow_spec(observed, permit, context)).await? else {
        return Ok(GONE);
    };
    if let Some(problems) = attempt.refusal()
        && observed.fall_back().is_some()
    {
        let Some(last) = Box::pin(follow_spec(observed, permit, context)).await? else {
            return Ok(GONE);
        };
        attempt = attempt.or(last, problems);
    }
    update_status(
        &object,
        observed.control_plane.as_ref(),
        attempt.pool.as_ref(),
        &attempt.progress,
        context,
    )
    .await
}

/// Resolves the observed spec and follows it. `None`: the pool is gone or has changed.
async fn follow_spec(
    observed: &mut Observed,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Option<Attempt>, Error> {
    let object = Arc::clone(&observed.object);
    let pool = match context.load.compute(&*object, || resolved(observed)).await {
        Ok(pool) => pool,
        Err(problems) => return Ok(Some(Attempt::unresolved(problems))),
    };
    let progress = match join(observed, &pool, permit, context).await {
        Ok(Some(progress)) => progress,
        Ok(None) => return Ok(None),
        Err(Stop::At(blocked)) => Progress::Blocked(blocked),
        Err(Stop::Failed(error)) => return Err(error),
    };
    if matches!(progress, Progress::Live(_)) {
        let update = observed.spec_update(&pool);
        store(&*object, update, &mut observed.secrets, context).await?;
    }
    let pool = Some(pool);
    Ok(Some(Attempt { pool, progress }))
}

fn resolved(observed: &mut Observed) -> Result<domain::NodePool, Vec<Problem>> {
    observed.previous = observed.resolve_previous();
    let control_plane = observed.control_plane.as_ref();
    let control_plane = control_plane.map(|found| found.with_own_image());
    let inputs = Inputs {
        control_plane: control_plane.as_deref(),
        contents: observed.contents.clone(),
    };
    resolve(
        &observed.object.with_image(observed.released_image()),
        &inputs,
    )
}

/// Lets machines join and leave, as far as possible now. `None`: the pool is gone or has changed.
async fn join(
    observed: &mut Observed,
    pool: &domain::NodePool,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Option<Progress>, Stop<Blocked>> {
    let ready = ready::ready_to_act(observed, pool, context).await?;
    match workload::connect(observed, pool, permit, context).await {
        Ok(client) => batches::carry_out(observed, pool, ready, &client, permit, context).await,
        Err(Stop::At(text)) => Err(Stop::At(ready::unreachable_workload(ready, text))),
        Err(Stop::Failed(error)) => Err(error.into()),
    }
}

async fn update_status(
    object: &NodePool,
    control_plane: Option<&ControlPlane>,
    pool: Option<&domain::NodePool>,
    progress: &Progress,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    let now = context.clock.now();
    let mut said = (status::status(object, pool, progress, now), Vec::new());
    verdict::add(object, control_plane, &mut said, context);
    let stored = object.status.as_ref();
    let fence = status::fence(stored, &said.0);
    write_status(object, stored, &said, fence, context).await?;
    let moved = requeue::has_moved(object.status.as_ref(), &said.0);
    let before = requeue::unmoved_for(&said.0, now);
    let status = &context.memory.status;
    let stable_for = status.stable_since(moved, context.clock.monotonic(), before);
    Ok(requeue::requeue(progress, stable_for, now))
}

/// Removes the finalizer that earlier releases have put on a pool.
#[deprecated = "the operator does this when it migrates the pool"]
pub async fn remove_finalizer(
    object: &seedbed_clients::kube_ext::guarded::Guarded<NodePool>,
    context: &super::context::Context,
) -> Result<(), Error> {
    migration::remove_finalizer(object, context).await
}
