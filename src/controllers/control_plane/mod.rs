//! `ControlPlane`: from the spec to machine-config Secrets and a live control plane.
//!
//! The stages meet only here: observe, resolve, publish (plan and write until nothing is left), probe, then status. `resolve` and
//! `plan` are pure; `etcd` builds the EtcdCluster and follows it; `machines` probes and changes the machines. If the spec is
//! wrong, the stages run with the last published one.

mod act;
mod addon_rows;
mod addons;
mod after_restore;
mod catching_up;
mod checks;
mod departures;
mod endpoint;
mod etcd;
mod images;
mod kubeconfigs;
mod leaders;
mod leftovers;
mod live;
mod machine_rows;
mod machines;
pub(crate) mod memory;
mod missing_nodes;
mod next_release;
mod observe;
mod old_disks;
pub(crate) mod plan;
mod pod_check;
mod probe;
mod progress;
mod protection;
mod publish;
mod published;
mod published_spec;
mod requeue;
mod rotation;
mod status;
mod system_pods;
mod uncordon;
mod up_to_date;
mod wave;

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use seedbed_clients::own_image::HasAgent as _;
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::{NodeName, UserFile};
use seedbed_core::objects::hold::Hold;
use seedbed_core::resolve::control_plane::{Inputs, Resolved, resolve};
use seedbed_core::rollout::wave::agent_image;

use self::machines::{probe_machines, roll_out};
use self::memory::{Context, InOrder};
use self::observe::Observed;
use self::plan::upgrade::with_published;
use self::progress::{Halt, Probed, Progress};
use self::published::Published;
use self::wave::Wave;
use super::error::{Error, Stop};
use super::kept;
use super::published_spec::Refused;
use super::reclaim;
use super::self_hosted;
use super::unchanged::Unchanged;
use super::verdict;
use super::write_status::write_status;
use crate::fair_limit::Permit;

/// A control plane whose machine configs are published.
struct Prepared {
    resolved: Resolved,
    unchanged: Arc<Unchanged<InOrder>>,
    to_release: Vec<NodeName>,
}

/// Reconciles one ControlPlane. Returns the requeue time.
pub async fn reconcile(
    object: Arc<ControlPlane>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    catching_up::note(&object, context);
    if let Some(hold) = Hold::of(&*object, object.spec.paused) {
        context.memory.kept.forget();
        act::pause_etcd(&object, context).await?;
        return update_status(&object, &Progress::Paused(hold), None, context).await;
    }
    // Its EtcdCluster goes on: it changes no member of a cluster with another ID, and a person may accept that ID.
    if let Some(hold) = self_hosted::restored(&object, context).await? {
        return update_status(&object, &Progress::Paused(hold), None, context).await;
    }
    if reclaim::control_plane(&object, &context.memory.reclaimed, context).await? {
        context.memory.kept.forget();
    }
    let taken_back = Box::pin(kept::take_back(
        &*object,
        permit,
        &context.memory.kept,
        context,
    ));
    if let Some(pause) = taken_back.await? {
        return Ok(pause);
    }
    let (mut observed, unchanged) = match observe::unchanged(&object, context).await? {
        Some((observed, unchanged)) => (observed, Some(unchanged)),
        None => {
            // Gives back the memory that the comparison has reserved.
            context.release_reservation();
            (observe::observe(Arc::clone(&object), context).await?, None)
        }
    };
    let object = act::keep(&mut observed, context).await;
    if unchanged.is_none() {
        let secrets = &mut observed.secrets;
        kept::recover(&*object, secrets, &context.memory.kept, context).await?;
    }
    act::resume_etcd(&object, &mut observed.etcd, context).await?;
    act::announce_upgrade(&object, &mut observed.etcd, context).await?;
    let halt = match Box::pin(prepare(&mut observed, unchanged, context)).await? {
        Ok(prepared) => {
            return Box::pin(look_after(&observed, prepared, None, permit, context)).await;
        }
        Err(halt) => halt,
    };
    if let Some(refused) = halt.refused(&object)
        && let Some(mut last) = published_spec::last(&observed)
        && let Ok(prepared) = Box::pin(prepare(&mut last, None, context)).await?
    {
        drop((observed, halt));
        return Box::pin(look_after(&last, prepared, Some(&refused), permit, context)).await;
    }
    context.release_reservation();
    update_status(&object, &halt.progress(&observed), None, context).await
}

/// Resolves the observed spec and publishes its machine configs, unless they are known to be `unchanged`.
async fn prepare(
    observed: &mut Observed,
    unchanged: Option<Arc<Unchanged<InOrder>>>,
    context: &Context<'_>,
) -> Result<Result<Prepared, Halt>, Error> {
    let object = Arc::clone(&observed.object);
    let inputs = Inputs {
        contents: std::mem::take(&mut observed.contents),
    };
    let recorded = with_published(&object, observed);
    let resolved = context.load.compute(&*object, || {
        resolve(&recorded.with_image(agent_image(&object, None)), &inputs)
    });
    let mut resolved = match resolved.await {
        Ok(resolved) => resolved,
        Err(problems) => return Ok(Err(Halt::Invalid(problems))),
    };
    resolved.follow(&object, observed.etcd.as_ref());
    let futile = unchanged
        .is_none()
        .then(|| published_spec::newly_futile(observed, &resolved));
    if let Some(problems) = futile.filter(|problems| !problems.is_empty()) {
        return Ok(Err(Halt::Invalid(problems)));
    }
    let published = match unchanged {
        Some(unchanged) => Ok((unchanged, Vec::new())),
        None => publish::publish(&mut resolved, observed, &inputs, context).await,
    };
    // Do not keep the users' files in memory while waiting for machines.
    resolved.control_plane.files.retain(UserFile::is_derived);
    match published {
        Ok((unchanged, to_release)) => Ok(Ok(Prepared {
            resolved,
            unchanged,
            to_release,
        })),
        Err(Stop::At(blocked)) => Ok(Err(Halt::Blocked(Box::new(resolved), blocked))),
        Err(Stop::Failed(error)) => Err(error),
    }
}

/// Probes the machines, changes the next one, and writes the status. Returns the requeue time.
async fn look_after(
    observed: &Observed,
    prepared: Prepared,
    refused: Option<&Refused>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    context.release_reservation();
    let (object, resolved) = (&observed.object, &prepared.resolved);
    let found = &prepared.unchanged.found;
    // An EtcdCluster that `clusterRef` names has its members on other machines.
    let is_stacked = resolved.control_plane.etcd.stacked().is_some();
    let published = Published {
        object,
        resolved,
        etcd: observed.etcd.as_ref().filter(|_| is_stacked),
        found,
        context,
    };
    after_restore::forget_old_data(object, observed.etcd.as_ref(), context);
    let mut live = probe_machines(&published, permit).await?;
    live.is_self_hosted = context.dialer().is_own_cluster(&found.trust.ca_pem);
    let rollout = Box::pin(roll_out(
        &published,
        &mut live,
        &prepared.to_release,
        permit,
    ))
    .await?;
    let cluster = match &observed.etcd {
        Some(etcd) => etcd.status.as_ref().and_then(|it| it.cluster_id.as_deref()),
        None => Some(""),
    };
    if object.spec.addons.is_some() {
        let id = after_restore::settled_id(observed.etcd.as_ref());
        let applied = Box::pin(addons::apply(&published, &live, id));
        live.addons = permit.while_waiting(applied).await;
    }
    let followed = Box::pin(endpoint::follow(&published, &live));
    live.endpoints = permit.while_waiting(followed).await;
    let followed = Box::pin(rotation::follow(&published, &live, cluster));
    live.keys = permit.while_waiting(followed).await?;
    live.kubeconfigs = Box::pin(kubeconfigs::fill(&published)).await;
    let checked = Box::pin(checks::look(&published, &live));
    live.checked = permit.while_waiting(checked).await;
    let (memory, now) = (&context.memory.machines, context.clock.monotonic());
    let age = found.agents.as_ref().map(|_| memory.age_of_reports(now));
    let of_departures = live.departures.as_ref().and_then(|outcome| outcome.requeue);
    let longest = [live.checked.requeue, of_departures].into_iter().flatten();
    let longest = longest.fold(requeue::longest(age.unwrap_or_default()), Duration::min);
    let busy_agent = machines::busy_agent(&published, &live);
    let probed = Probed {
        live,
        held: found.held.clone(),
        rollout,
    };
    let progress = Progress::Probed(observed, resolved, Box::new(probed));
    let pause = update_status(object, &progress, refused, context).await?;
    let rest = machines::await_change(busy_agent, pause.min(longest), context);
    Ok(permit.while_waiting(Box::pin(rest)).await)
}

/// Writes the status. If a spec is `refused`, `object` has the last published one.
async fn update_status(
    object: &ControlPlane,
    progress: &Progress<'_>,
    refused: Option<&Refused>,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    let wave = Box::pin(Wave::of(object, context)).await;
    let record = wave.as_ref().map(|wave| wave.record.clone());
    let facts = status::Facts {
        object,
        progress,
        refused,
        wave: record.as_ref(),
        now: context.clock.now(),
    };
    let (mut said, stored) = (status::status(&facts), object.status.as_ref());
    verdict::add(object, progress.etcd(), &mut said, context);
    if let Some(wave) = wave {
        wave.note_health(&mut said.0, progress, facts.now);
    }
    let fence = status::fence(stored, &said.0);
    Box::pin(write_status(object, stored, &said, fence, context)).await?;
    // The status also has it while nobody renews them: the object is paused, or its spec is wrong.
    let certificates = said.0.certificates.as_ref();
    let expiry = certificates.and_then(|known| known.earliest_expiry.as_deref()?.parse().ok());
    if let Some(expiry) = expiry {
        let uid = object.uid().unwrap_or_default();
        context
            .metrics
            .certificates_expire("ControlPlane", &uid, expiry);
    }
    if let Some(observed) = progress.observed() {
        let (uid, name) = (object.uid().unwrap_or_default(), object.name_any());
        context.metrics.cas_expire(&uid, &name, &observed.expiries);
    }
    let (changed, now) = (stored != Some(&said.0), context.clock.monotonic());
    let stable_for = context.memory.status.stable_for(changed, now);
    let of_wave = wave::requeue(
        stored.and_then(|stored| stored.wave.as_ref()),
        said.0.wave.as_ref(),
        facts.now,
    );
    Ok(requeue::requeue(&facts, &said.0, stable_for).min(of_wave))
}
