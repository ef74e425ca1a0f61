//! What a reconcile does with the job of its cluster: reports its result, and starts the next.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use kube::ResourceExt;
use seedbed_clients::etcd::EtcdApi;
use seedbed_core::conditions::set_backed_up;
use seedbed_core::conditions::{BACKED_UP, Conditions, Reason};
use seedbed_core::crd::{EtcdCluster, EtcdClusterStatus};
use seedbed_core::membership::MemberViews;
use tokio_util::task::AbortOnDropHandle;

use super::Job;
use super::plan::{self, Chore, History, Outcome, why_idle};
use crate::context::Context;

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
    spec: Option<seedbed_core::crd::Backup>,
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
        state.history.forget_past_upgrade(cluster);
        status.backup = state.history.row(cluster);
        let (mut conditions, now) = (Conditions::default(), context.clock.now());
        set_backed_up(
            &mut conditions,
            cluster.spec.backups().as_ref(),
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
        let is_outdated =
            |job: &mut Running| job.spec.is_some() && job.spec != cluster.spec.backups();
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
            Chore::Purge => (None, job.purge().boxed()),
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
    let last = cluster.spec.backups().map(|_| last.unwrap_or_default());
    let names = [cluster.namespace().unwrap_or_default(), cluster.name_any()];
    context
        .metrics
        .backed_up(&cluster.uid().unwrap_or_default(), names, last);
}
