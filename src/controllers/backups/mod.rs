//! Backups and upkeep of an EtcdCluster: work that takes longer than a reconcile may.
//!
//! The cluster's reconcile starts at most one job at a time, so a backup never runs beside a defragmentation, and reports what
//! the last one has found. `plan` decides; `take` and `upkeep` are the jobs; `turns` shares the operator among tenants. Nothing
//! here is a record: a new operator reads the store and asks the members again.

mod plan;
mod take;
mod turns;
mod upkeep;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use kube::{Client, ResourceExt};
use tokio_util::task::AbortOnDropHandle;

use self::plan::{Chore, History, Outcome};
pub(crate) use self::plan::{
    awaited, in_words, set_condition, upgrade_of_control_plane, upgrade_of_etcd, why_idle,
};
use super::context::{Context, ObjectContext};
use super::error::Stop;
use super::etcd_cluster::memory::Memory as EtcdMemory;
use crate::backup::{Cause, Error, Manifest, Store};
use crate::conditions::{BACKED_UP, Conditions, Reason};
use crate::crd::{EtcdCluster, EtcdClusterStatus};
use crate::domain::client_url;
use crate::etcd::{EtcdApi, MemberEndpoint};
use crate::kube_ext::events::Events;
use crate::membership::{MemberView, MemberViews};
use crate::objects::ledger;
use crate::runtime::clock::Clock;
use crate::runtime::lease::Fence;

/// Requeue time while a job runs: a tenth of its age, within these limits.
const POLL: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// The job of one cluster, which ends with this, and what earlier ones have found.
#[derive(Default)]
pub(crate) struct Chores(Mutex<State>);

#[derive(Default)]
struct State {
    running: Option<Running>,
    history: History,
}

struct Running {
    task: AbortOnDropHandle<Outcome>,
    /// By the monotonic clock.
    began: Duration,
    /// The spec that a backup goes by. `None`: it is upkeep.
    spec: Option<crate::crd::Backup>,
}

impl Chores {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a reconcile, even of a cluster that is left alone: its job ends, and its backups still age.
    pub fn note(&self, cluster: &EtcdCluster, context: &Context) {
        count(cluster, context);
        self.lock().running.take_if(|_| why_idle(cluster).is_some());
    }

    /// Adds to a new status what jobs have found.
    pub fn report(&self, cluster: &EtcdCluster, status: &mut EtcdClusterStatus, context: &Context) {
        let mut state = self.lock();
        if let Some(ended) = state.running.take_if(|job| job.task.is_finished())
            && let Some(Ok(outcome)) = ended.task.now_or_never()
        {
            state.history.note(outcome, context.clock.monotonic());
        }
        status.backup = state.history.row(cluster);
        let (mut conditions, now) = (Conditions::default(), context.clock.now());
        set_condition(
            &mut conditions,
            cluster.spec.backup.as_ref(),
            status.backup.as_ref(),
            now,
        );
        let stored = cluster
            .status
            .as_ref()
            .map_or(&[][..], |stored| &stored.conditions);
        let said = &mut status.conditions;
        said.retain(|condition| condition.type_ != BACKED_UP);
        said.extend(conditions.merged(stored, status.observed_generation, now));
        said.sort_by(|one, other| one.type_.cmp(&other.type_));
        if let Some(why) = &state.history.still_full {
            let full = said
                .iter_mut()
                .filter(|one| Reason::of(one) == Some(Reason::DatabaseFull));
            full.for_each(|condition| condition.message += &format!("; {why}"));
        }
    }

    /// Starts the job that is due for a cluster whose members have just given these answers. Returns the requeue time.
    pub fn start(
        &self,
        cluster: &EtcdCluster,
        views: &MemberViews,
        etcd: Option<Arc<dyn EtcdApi>>,
        context: &Context,
    ) -> Duration {
        let (mut state, now) = (self.lock(), context.clock.monotonic());
        // Whoever corrects the address of a store does not wait for the wrong one.
        let is_outdated = |job: &mut Running| job.spec.is_some() && job.spec != cluster.spec.backup;
        state.running.take_if(is_outdated);
        if let Some(running) = &state.running {
            return (now.saturating_sub(running.began) / 10).clamp(POLL.0, POLL.1);
        }
        count(cluster, context);
        let chore = plan::next(cluster, views, &state.history, context.clock.now(), now);
        let Some((chore, etcd)) = chore.zip(etcd) else {
            return Duration::MAX;
        };
        let job = Job::new(cluster, etcd, context);
        let (spec, task) = match chore {
            Chore::Backup(order) => (Some(order.spec.clone()), job.back_up(*order).boxed()),
            Chore::Upkeep { is_new } => (None, job.upkeep(is_new).boxed()),
        };
        let task = AbortOnDropHandle::new(tokio::spawn(task));
        state.running = Some(Running {
            task,
            began: now,
            spec,
        });
        POLL.0
    }
}

/// Sets the metric from what the status says of the store.
fn count(cluster: &EtcdCluster, context: &Context) {
    let row = cluster
        .status
        .as_ref()
        .and_then(|status| status.backup.as_ref());
    let last = row.and_then(|row| row.last_time.as_ref()?.parse().ok());
    let last = cluster
        .spec
        .backup
        .as_ref()
        .map(|_| last.unwrap_or_default());
    let names = [cluster.namespace().unwrap_or_default(), cluster.name_any()];
    context
        .metrics
        .backed_up(&cluster.uid().unwrap_or_default(), names, last);
}

/// What a job needs, which outlives the reconcile that has started it.
struct Job {
    cluster: EtcdCluster,
    etcd: Arc<dyn EtcdApi>,
    client: Client,
    events: Events,
    clock: Clock,
    may_write: Fence,
}

impl Job {
    fn new(cluster: &EtcdCluster, etcd: Arc<dyn EtcdApi>, context: &Context) -> Self {
        Self {
            cluster: cluster.clone(),
            etcd,
            client: context.client.clone(),
            events: context.events.clone(),
            clock: context.clock.clone(),
            may_write: context.leadership.fence(),
        }
    }

    /// Asks every member of the ledger.
    async fn views(&self, cluster: &EtcdCluster) -> MemberViews {
        let members = ledger::founded(Some(cluster))
            .into_iter()
            .flat_map(ledger::members);
        let members: Vec<_> = members
            .map(|one| (one.name, one.slot.machine.clone(), one.peer_url))
            .collect();
        let views = members
            .into_iter()
            .map(|(name, machine, peer_url)| async move {
                let answer = self.etcd.probe(&endpoint(&peer_url)).await;
                MemberView {
                    name,
                    machine,
                    peer_url,
                    answer: answer.map_err(|error| error.to_string()),
                }
            });
        let members = join_all(views).await;
        MemberViews { members }
    }

    /// The cluster as it is stored now, if it is still to be looked after.
    async fn live(&self) -> Result<EtcdCluster, Error> {
        let api = take::api::<EtcdCluster>(&self.client, &self.cluster);
        let found = crate::kube_ext::read::get(&api, &self.cluster.name_any()).await;
        let found = found.map_err(take::seed("the EtcdCluster"))?;
        let is_gone =
            found.uid() != self.cluster.uid() || found.metadata.deletion_timestamp.is_some();
        match why_idle(&found).or(is_gone.then_some("it is deleted")) {
            Some(why) => Err(Error::Cluster(format!("the cluster is left alone: {why}"))),
            None => Ok(found),
        }
    }
}

fn endpoint(peer_url: &str) -> MemberEndpoint {
    let client_url = client_url(peer_url);
    MemberEndpoint { client_url }
}

/// The store of a cluster, in which backups of its namesakes are foreign; `None` without `spec.backup`.
pub(crate) async fn store(
    context: &Context,
    cluster: &EtcdCluster,
) -> Result<Option<Store>, Error> {
    let Some(spec) = &cluster.spec.backup else {
        return Ok(None);
    };
    let (store, ..) = take::open(&context.client, cluster, spec).await?;
    Ok(Some(store))
}

/// Backs up what a restore is about to replace: from a healthy member, or else from the voter that has applied most. Waits for
/// no turn, deletes nothing, and may take longer than a reconcile. `None` without `spec.backup`.
///
/// # Errors
/// Also if no voter answers.
pub(crate) async fn before_restore(
    context: &Context,
    cluster: &EtcdCluster,
) -> Result<Option<Manifest>, Error> {
    let Some(spec) = &cluster.spec.backup else {
        return Ok(None);
    };
    let memory = EtcdMemory::default();
    let etcd = ObjectContext::new(context, &memory).connect(cluster).await;
    let etcd = etcd.map_err(|stop| match stop {
        Stop::At(why) => Error::Cluster(why),
        Stop::Failed(error) => Error::Cluster(error.to_string()),
    })?;
    let job = Job::new(cluster, etcd, context);
    let opened = take::open(&job.client, cluster, spec).await?;
    let folders = opened.0.folders().await?;
    Box::pin(job.take(cluster, &opened, &folders, Cause::Restore))
        .await
        .map(Some)
}
