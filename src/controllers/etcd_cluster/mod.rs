//! `EtcdCluster`: founds the cluster once, then probes its members every few seconds. Keeps a ledger of who belongs to the
//! cluster, and changes one member at a time.
//!
//! A change is recorded in the status first. Once that is stored, all members are probed again and the call is made. The list
//! of members then shows whether it took effect.
//!
//! The ControlPlane that owns a stacked cluster resolves its spec and writes the Secrets of its machines. For a cluster on its
//! own machines, `resolve` and `machines` do so here, and `rollout` hands running ones to the driver of machines.

mod act;
mod faults;
mod keyspaces;
mod ledger_backup;
mod machines;
pub(super) mod marks;
pub(crate) mod memory;
mod observe;
mod observed;
pub(crate) mod plan;
pub(super) mod probe;
mod probe_history;
mod published_spec;
#[cfg(test)]
pub(crate) use ledger_backup::tests::is_read as ledger_is_read;
#[cfg(test)]
pub(crate) use plan::tests as plan_tests;
mod restoring;
mod rollout;
pub(crate) mod status;
pub(crate) mod wording;

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
pub(super) use observe::serving_clusters;
pub use observed::BackupRecord;
pub use plan::inputs::announcements_are_over;
pub use plan::keyspaces::shared;
#[cfg(test)]
pub use plan::keyspaces::tests::recorded_of;
pub use plan::membership::words as operation_in_words;
use seedbed_core::conditions::EventSpec;
use seedbed_core::conditions::first_to_expire;
use seedbed_core::crd::{EtcdCluster, EtcdClusterStatus};
use seedbed_core::objects::etcd_cluster::{orphaned, owner};
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::ledger_backup::ledger_text;
use seedbed_core::objects::{ledger, names};

use self::machines::Machines;
use self::memory::Context;
use self::observed::Observed;
use self::plan::rollout::pause;
use self::plan::{BackupWrite, Members, Plan, STEADY};
use super::error::Error;
use super::kept;
use super::reclaim;
use super::requeue::spread;
use super::verdict;
use super::write_status::{Fence, write_status};
use crate::fair_limit::Permit;

/// Requeue time of a paused cluster.
const IDLE_PERIOD: Duration = Duration::from_secs(600);
/// Requeue time if there is more to do now, such as publishing machine configs after the founding.
const AT_ONCE: Duration = Duration::from_millis(10);
/// Requeue time while the cluster waits for a person or the garbage collector.
const HELD_PERIOD: Duration = Duration::from_secs(10);
/// Connections to members are closed before a pause of this length.
const LONG_PAUSE: Duration = Duration::from_secs(10);

/// Reconciles one EtcdCluster. Returns when to do so again.
pub async fn reconcile(
    cluster: Arc<EtcdCluster>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Duration, Error> {
    context.memory.chores.note(&cluster, context);
    if let Some(hold) = Hold::of(&*cluster, cluster.spec.paused) {
        context.memory.kept.forget();
        context.forget_backup();
        let said = status::paused(&cluster, &hold, context.clock.now());
        write(&cluster, said, context).await?;
        return Ok(IDLE_PERIOD);
    }
    if let Some(why) = orphaned(&cluster) {
        let said = status::halted(&cluster, &why, context.clock.now());
        write(&cluster, said, context).await?;
        return Ok(HELD_PERIOD);
    }
    if let Some(restore) = cluster.annotations().get(names::ANNOTATION_RESTORING) {
        restoring::hold(&cluster, restore, context).await?;
        return Ok(HELD_PERIOD);
    }
    if owner(&cluster).is_none() {
        let (memory, seen) = (&context.memory.kept, &context.secret_indexes.etcd_clusters);
        if reclaim::etcd_cluster(&cluster, &context.memory.reclaimed, context).await? {
            memory.forget();
        }
        if let Some(pause) = kept::take_back(&*cluster, permit, memory, context).await? {
            return Ok(pause);
        }
        // `observe::object` reads such a cluster again.
        kept::keep(&*cluster, ledger_text(&cluster), seen, memory, context).await;
    }
    let mut cluster = observe::object(cluster, context).await?;
    // This comes first, because members follow the last published spec while the current one is wrong.
    let (mut machines, mut found) = (None, None);
    if owner(&cluster).is_none() {
        let outcome = Box::pin(machines::reconcile_machines(&mut cluster, context)).await?;
        (machines, found) = (Some(outcome.machines), outcome.found);
    }
    let mut observed = observe::observe(cluster, permit, context).await?;
    // Decide before asking agents. They may take longer than ten seconds, and then the answers are too old (A.1).
    let mut plan = act::decide(&observed, context);
    if let Some((machines, found)) = machines.as_mut().zip(found) {
        let live = rollout::roll_out(&observed, &found.found, permit, context);
        machines.live = Some(Box::pin(live).await?);
    }
    let machines = machines.as_ref();
    measure(&observed, machines, context);
    if let Some(machines) = machines.filter(|machines| machines.holds_membership()) {
        let cluster = &*observed.cluster;
        let said = status::standalone::held(cluster, machines, context.clock.now());
        write(cluster, said, context).await?;
        return Ok(HELD_PERIOD);
    }
    let (mut stored, mut changed) = update_status(&observed, &plan, machines, context).await?;
    if let Members::Managed(membership) = &mut plan.members {
        if membership.wants_snapshot {
            act::verify_snapshot(&observed, &membership.facts, permit, context).await?;
        } else if let Some(operation) = membership.make.take() {
            // The step is on record: the status was written under the version that was read.
            let made = act::make(&operation, stored, observed, permit, context);
            (observed, plan) = Box::pin(made).await?;
            let after = update_status(&observed, &plan, machines, context).await?;
            (stored, changed) = (after.0, true);
        }
    }
    if keyspaces::carry_out(&observed, &plan, &stored, permit, context).await? {
        return Ok(AT_ONCE);
    }
    let awaited = machines.is_some_and(Machines::awaits_founding);
    if awaited && ledger::founded(Some(&stored)).is_some() {
        return Ok(AT_ONCE);
    }
    Ok(conclude(&stored, changed, &observed, &plan, context))
}

/// Sets the metrics that the status does not have, or not as they are now.
fn measure(observed: &Observed, machines: Option<&Machines>, context: &Context<'_>) {
    use seedbed_clients::runtime::metrics::ObjectGauge::{DatabaseQuota, DatabaseSize};

    let (uid, metrics) = (observed.cluster.uid().unwrap_or_default(), &context.metrics);
    if let Some(machines) = machines {
        metrics.cas_expire(&uid, &observed.cluster.name_any(), &machines.expiries);
        if let Some((_, expiry)) = first_to_expire(&machines.expiries) {
            metrics.certificates_expire("EtcdCluster", &uid, *expiry);
        }
    }
    let databases = observed.views.answers().filter_map(|(view, answer)| {
        Some((answer.db_size_bytes, *observed.quotas.get(&view.name)?))
    });
    let fullest = databases.min_by_key(|(size, quota)| quota.saturating_sub(*size));
    let (size, quota) = fullest.unzip();
    metrics.objects().set(&uid, DatabaseSize, size);
    metrics.objects().set(&uid, DatabaseQuota, quota);
}

/// Starts a backup or upkeep if one is due. Returns the requeue time.
fn conclude(
    stored: &EtcdCluster,
    changed: bool,
    observed: &Observed,
    plan: &Plan,
    context: &Context<'_>,
) -> Duration {
    let memory = context.memory;
    let chores = memory
        .chores
        .start(stored, &observed.views, context.etcd(), context);
    let stable_for = memory.status.stable_for(changed, context.clock.monotonic());
    let pause = chores
        .min(plan.pause(stable_for))
        .min(pause(stored, stable_for));
    // Three idle connections take more memory than all else of a control plane.
    if let Some(etcd) = context.etcd().filter(|_| pause >= LONG_PAUSE) {
        etcd.close_connections();
    }
    if pause == STEADY {
        return spread(pause, context.queued, context.clock.monotonic(), stored);
    }
    pause
}

/// Writes the status and the ledger ConfigMap. Returns the stored object, and whether its status has changed. A founding is
/// recorded in the ConfigMap first, which can be created only once. Later the status comes first, because its resourceVersion
/// rejects decisions based on an old copy.
async fn update_status(
    observed: &Observed,
    plan: &Plan,
    machines: Option<&Machines>,
    context: &Context<'_>,
) -> Result<(EtcdCluster, bool), Error> {
    let founds = matches!(plan.backup, Some(BackupWrite::Create(_)));
    if founds {
        act::write_backup(observed, plan, context).await?;
    }
    let mut said = status::status(observed, plan, machines, context.clock.now());
    context
        .memory
        .chores
        .report(&observed.cluster, &mut said.0, context);
    let read = &*observed.cluster;
    let written = write(read, said, context).await?;
    if !founds {
        act::write_backup(observed, plan, context).await?;
    }
    let changed = written.is_some();
    // The API server answers with the current spec, which is not the one in force if it is wrong.
    let mut stored = read.clone();
    if let Some(written) = written {
        stored.metadata.resource_version = written.metadata.resource_version;
        stored.status = written.status;
    }
    Ok((stored, changed))
}

/// Writes a status with its verdict, under the version that was read: the ledger must never go back to an older copy.
async fn write(
    cluster: &EtcdCluster,
    mut status_and_events: (EtcdClusterStatus, Vec<EventSpec>),
    context: &Context<'_>,
) -> Result<Option<EtcdCluster>, Error> {
    verdict::add(cluster, None, &mut status_and_events, context);
    write_status(
        cluster,
        cluster.status.as_ref(),
        &status_and_events,
        Fence::ResourceVersion,
        context,
    )
    .await
}
