//! `ControlPlane`: from the spec to machine-config Secrets and a live control plane.
//!
//! The stages meet only here: observe, resolve, publish (plan and write until nothing is left), probe, then status. `resolve` and
//! `plan` are pure; `etcd` builds the EtcdCluster and follows it; `machines` probes and changes the machines.

mod act;
mod agents;
mod bring;
mod drain;
mod etcd;
mod images;
mod leaders;
mod leftovers;
mod live;
mod machine_rows;
mod machines;
pub(crate) mod memory;
mod next_release;
mod observe;
mod old_disks;
pub(crate) mod plan;
mod probe;
mod progress;
mod publish;
mod published;
mod requeue;
#[cfg(test)]
pub(crate) mod scenario;
mod served;
mod status;
mod up_to_date;

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;

use self::machines::{probe_machines, roll_out};
use self::memory::Context;
use self::plan::upgrade::with_published;
use self::progress::{Probed, Progress};
use self::published::Published;
use super::error::{Error, Stop};
use super::write_status::write_status;
use crate::controllers::fair_limit::Permit;
use crate::crd::ControlPlane;
use crate::resolve::control_plane::{Inputs, resolve};

/// Reconciles one ControlPlane. Returns the requeue time.
pub async fn reconcile(
    object: Arc<ControlPlane>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    if object.spec.paused == Some(true) {
        act::pause_etcd(&object, context).await?;
        return update_status(&object, &Progress::Paused, context).await;
    }
    let (mut observed, unchanged) = match observe::unchanged(&object, context).await? {
        Some((observed, unchanged)) => (observed, Some(unchanged)),
        None => {
            // What was read to find out is dropped.
            context.release_reservation();
            (observe::observe(Arc::clone(&object), context).await?, None)
        }
    };
    act::resume_etcd(&object, &mut observed.etcd, context).await?;
    let inputs = Inputs {
        contents: std::mem::take(&mut observed.contents),
    };
    let recorded = with_published(&object, &observed);
    let resolved = context
        .load
        .compute(&*object, || resolve(&recorded, &inputs));
    let mut resolved = match resolved.await {
        Ok(resolved) => resolved,
        Err(problems) => {
            let progress = Progress::Invalid(&observed, problems);
            return update_status(&object, &progress, context).await;
        }
    };
    resolved.follow(&object, observed.etcd.as_ref());
    let settled = match unchanged {
        Some(unchanged) => Ok((unchanged, Vec::new())),
        None => publish::publish(&mut resolved, &mut observed, &inputs, context).await,
    };
    // Do not keep the users' files in memory while waiting for machines.
    drop(inputs);
    resolved.control_plane.files = Vec::new();
    context.release_reservation();
    let mut longest = Duration::MAX;
    let progress = match settled {
        Ok((unchanged, to_release)) => {
            let found = &unchanged.found;
            // An EtcdCluster that `clusterRef` names has its members on other machines.
            let is_stacked = resolved.control_plane.etcd.stacked().is_some();
            let published = Published {
                object: &object,
                resolved: &resolved,
                etcd: observed.etcd.as_ref().filter(|_| is_stacked),
                found,
                context,
            };
            let live = probe_machines(&published, &to_release, permit).await?;
            Box::pin(bring::pause(&published, &live, permit)).await;
            act::release(&object, &live.gone, context).await?;
            let rollout = Box::pin(roll_out(&published, &live, permit)).await?;
            Box::pin(bring::reload(&published, &live, permit)).await?;
            longest = requeue::longest(found.accounts.age(context.clock.monotonic()));
            let held = found.held.clone();
            let probed = Probed {
                live,
                held,
                rollout,
            };
            Progress::Probed(&observed, &resolved, Box::new(probed))
        }
        Err(Stop::At(blocked)) => Progress::Blocked(&observed, &resolved, blocked),
        Err(Stop::Failed(error)) => return Err(error),
    };
    let pause = update_status(&object, &progress, context).await?;
    Ok(pause.min(longest))
}

async fn update_status(
    object: &ControlPlane,
    progress: &Progress<'_>,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    let facts = status::Facts {
        object,
        progress,
        now: context.clock.now(),
    };
    let (said, stored) = (status::status(&facts), object.status.as_ref());
    let fence = status::fence(stored, &said.0);
    write_status(object, stored, &said, fence, context).await?;
    // The status also has it while nobody renews them: the object is paused, or its spec is wrong.
    let certificates = said.0.certificates.as_ref();
    let expiry = certificates.and_then(|known| known.earliest_expiry.as_deref()?.parse().ok());
    if let Some(expiry) = expiry {
        let uid = object.uid().unwrap_or_default();
        context
            .metrics
            .certificates_expire("ControlPlane", &uid, expiry);
    }
    let (changed, now) = (stored != Some(&said.0), context.clock.monotonic());
    let stable_for = context.memory.status.stable_for(changed, now);
    Ok(requeue::requeue(&facts, &said.0, stable_for))
}
