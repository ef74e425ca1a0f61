//! Starts the controllers and drives them: watches, one reconcile at a time per object, deadlines, and retries after failures.

pub mod stepped;

use std::convert::Infallible;
use std::fmt::Debug;
use std::future::{Future, poll_fn, ready};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use futures::{FutureExt, Stream, StreamExt};
use k8s_openapi::NamespaceResourceScope;
use kube::runtime::controller::{Action, Config, ReconcileRequest, applier, trigger_self};
use kube::runtime::watcher::{self, Event};
use kube::runtime::{WatchStreamExt, reflector};
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::{Guarded, within_budget};
use seedbed_clients::runtime::backoff::Backoff;
use seedbed_clients::runtime::metrics::{ObjectGauge, Sample};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, EtcdCluster, EtcdRestore, NodePool};
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::context::{Context, ObjectContext};
use super::error::{Error, ErrorClass};
use super::memory::{Known, Memories};
use super::triggers::{self, Triggers, of_control_planes, of_etcd_clusters, of_node_pools};
use super::watches::{changed, every, stored, watched};
use super::{control_plane, etcd_cluster, etcd_restore, node_pool, unreadable};
use crate::fair_limit::{Beginnings, FairLimit, Pace, Permit, Priority, PriorityGate};

/// How long a controller pauses after polling its reconciles, per reconcile that runs or waits for its permit.
const PAUSE_PER_RECONCILE: Duration = Duration::from_micros(50);
/// Shorter pauses are left out: timers count milliseconds.
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);

/// A kind that has a controller.
trait Reconciled:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// Name of the kind, for logs and metrics.
    const KIND: &'static str;
    /// Deadline of one reconcile.
    const DEADLINE: Duration = Bound::ReconcileMilliseconds.time();
    /// What is remembered of an object between reconciles.
    type Memory: Default + Send + Sync;

    /// What metrics say of the stored object.
    fn sample(&self) -> Sample {
        Sample::default()
    }

    /// Removes the finalizer that an earlier build has put on an object that is being deleted, even if it cannot be read.
    fn remove_finalizer(
        _object: &Guarded<Self>,
        _context: &Context,
    ) -> impl Future<Output = Result<(), Error>> + Send {
        async { Ok(()) }
    }

    /// Reconciles one object. Returns when to do so again.
    fn reconcile(
        object: Arc<Self>,
        permit: &mut Permit,
        context: &ObjectContext<'_, Self::Memory>,
    ) -> impl Future<Output = Result<Duration, Error>> + Send;
}

impl Reconciled for ControlPlane {
    const KIND: &'static str = "ControlPlane";
    type Memory = control_plane::memory::Memory;

    fn sample(&self) -> Sample {
        Sample::of_control_plane(self)
    }

    async fn reconcile(
        object: Arc<Self>,
        permit: &mut Permit,
        context: &ObjectContext<'_, Self::Memory>,
    ) -> Result<Duration, Error> {
        Box::pin(control_plane::reconcile(object, permit, context)).await
    }
}

impl Reconciled for EtcdCluster {
    const KIND: &'static str = "EtcdCluster";
    type Memory = etcd_cluster::memory::Memory;

    fn sample(&self) -> Sample {
        Sample::of_etcd_cluster(self)
    }

    async fn reconcile(
        object: Arc<Self>,
        permit: &mut Permit,
        context: &ObjectContext<'_, Self::Memory>,
    ) -> Result<Duration, Error> {
        Box::pin(etcd_cluster::reconcile(object, permit, context)).await
    }
}

impl Reconciled for EtcdRestore {
    const KIND: &'static str = "EtcdRestore";
    const DEADLINE: Duration = etcd_restore::DEADLINE;
    // It has clients for etcd and for agents.
    type Memory = etcd_cluster::memory::Memory;

    async fn reconcile(
        object: Arc<Self>,
        permit: &mut Permit,
        context: &ObjectContext<'_, Self::Memory>,
    ) -> Result<Duration, Error> {
        Box::pin(etcd_restore::reconcile(object, permit, context)).await
    }
}

impl Reconciled for NodePool {
    const KIND: &'static str = "NodePool";
    type Memory = node_pool::memory::Memory;

    fn sample(&self) -> Sample {
        Sample::of_node_pool(self)
    }

    async fn remove_finalizer(object: &Guarded<Self>, context: &Context) -> Result<(), Error> {
        node_pool::let_go(object, context).await
    }

    async fn reconcile(
        object: Arc<Self>,
        permit: &mut Permit,
        context: &ObjectContext<'_, Self::Memory>,
    ) -> Result<Duration, Error> {
        Box::pin(node_pool::reconcile(object, permit, context)).await
    }
}

/// Runs all controllers in these namespaces until `shutdown`, then lets running reconciles finish.
///
/// A controller should never end by itself. If one does, the others are stopped, too. A caller that drops this future early,
/// such as after losing leadership, has to shut `running` down: kube's controllers panic if the runtime goes away under them.
pub async fn run(
    running: &mut JoinSet<()>,
    context: Arc<Context>,
    namespaces: &[String],
    concurrency: u16,
    shutdown: CancellationToken,
) {
    // A thousand node pools may be due together. They get fewer permits, and yield to control planes.
    let first = PriorityGate::default();
    let early = || FairLimit::new(concurrency, Priority::High(first.clone()));
    let (pace, beginnings) = (Pace::default(), Beginnings::new(concurrency));
    for namespace in namespaces {
        let (context, stop) = (&context, &shutdown);
        let shared = early().sharing(&beginnings);
        running.spawn(drive(of_control_planes, context, namespace, shared, stop));
        let paced = early().at_pace(&pace);
        running.spawn(drive(of_etcd_clusters, context, namespace, paced, stop));
        running.spawn(drive(
            triggers::none::<EtcdRestore>,
            context,
            namespace,
            early(),
            stop,
        ));
        let late = FairLimit::new(concurrency.div_ceil(4), Priority::Low(first.clone()));
        running.spawn(drive(of_node_pools, context, namespace, late, stop));
    }
    while let Some(ended) = running.join_next().await {
        if let Err(error) = ended {
            tracing::error!(%error, "a controller died");
        }
        if !shutdown.is_cancelled() {
            tracing::error!("a controller exited unexpectedly; stopping the others");
            shutdown.cancel();
        }
    }
}

/// What one controller needs besides the object.
struct Driver<K: Reconciled> {
    context: Arc<Context>,
    memories: Arc<Memories<K::Memory>>,
    objects: reflector::Store<Guarded<K>>,
    limit: FairLimit,
    failures: Backoff<reflector::ObjectRef<Guarded<K>>>,
    shutdown: CancellationToken,
}

/// Starts the watch on a kind and those on what it depends on. Returns their requests to reconcile, until `shutdown`.
fn watch<K: Reconciled>(
    dependencies: Triggers<K>,
    context: &Arc<Context>,
    namespace: &str,
    limit: FairLimit,
    shutdown: &CancellationToken,
) -> (
    Arc<Driver<K>>,
    impl Stream<Item = ReconcileRequest<Guarded<K>>> + Send + use<K>,
) {
    let api = Api::<Guarded<K>>::namespaced(context.client.clone(), namespace);
    let (reader, writer) = reflector::store();
    let memories = Arc::new(Memories::default());
    let (watching, remembered) = (Arc::clone(context), Arc::clone(&memories));
    let mut known = Known::default();
    let events = within_budget(move || watched(api.clone(), every()))
        .modify(|object| object.managed_fields_mut().clear())
        .inspect(move |event| noticed::<K>(event.as_ref(), &mut known, &watching, &remembered));
    let mut triggers = dependencies(&reader, context, namespace);
    triggers.push(trigger_self(changed(stored(events, writer)), ()).boxed());
    let requests =
        triggers::requests(triggers, reader.clone()).take_until(shutdown.clone().cancelled_owned());
    let driver = Arc::new(Driver::<K> {
        context: Arc::clone(context),
        memories,
        objects: reader,
        limit,
        failures: Backoff::default(),
        shutdown: shutdown.clone(),
    });
    (driver, requests)
}

/// Runs one controller until `shutdown`.
fn drive<K: Reconciled>(
    dependencies: Triggers<K>,
    context: &Arc<Context>,
    namespace: &str,
    limit: FairLimit,
    shutdown: &CancellationToken,
) -> impl Future<Output = ()> + Send + 'static {
    let (driver, requests) = watch(dependencies, context, namespace, limit, shutdown);
    let requests = requests.map(Ok::<_, Infallible>);
    let reader = driver.objects.clone();
    let tasks = TaskTracker::new();
    let begun = tasks.clone();
    let in_a_task = move |object, driver| {
        let task = AbortOnDropHandle::new(begun.spawn(reconcile::<K>(object, driver)));
        task.map(|ended| Ok(ended??.map_or_else(Action::await_change, Action::requeue)))
    };
    // `limit` bounds concurrency instead.
    let config = Config::default().concurrency(0);
    let store = reader.clone();
    let results = applier(in_a_task, failed::<K>, driver, store, requests, config);
    let running = paced(results.for_each(|_| ready(())), tasks);
    let shutdown = shutdown.clone();
    async move {
        let mut running = Box::pin(running);
        // kube's controller waits for its first list forever, even when asked to stop. No reconcile has started
        // by then, so there is none to wait for.
        tokio::select! {
            biased;
            () = &mut running => return,
            _ = reader.wait_until_ready() => {}
            () = shutdown.cancelled() => return,
        }
        running.await;
    }
}

/// Polls a controller less often, the more `reconciles` it has. Whatever wakes it, kube polls every one of them, which took a
/// quarter of the operator's CPU time with a thousand objects due.
async fn paced(controller: impl Future<Output = ()>, reconciles: TaskTracker) {
    let (mut controller, mut pause) = (pin!(controller), pin!(OptionFuture::default()));
    let polled = poll_fn(|context| {
        std::task::ready!(pause.as_mut().poll(context));
        let polled = controller.as_mut().poll(context);
        let count = u32::try_from(reconciles.len()).unwrap_or(u32::MAX);
        let time = PAUSE_PER_RECONCILE.saturating_mul(count);
        let timer = (time >= SHORTEST_PAUSE).then(|| tokio::time::sleep(time));
        pause.set(timer.into());
        polled
    });
    polled.await;
}

/// Counts failures of the main watch, updates the metrics of objects, and forgets those that are gone.
fn noticed<K: Reconciled>(
    event: Result<&Event<Guarded<K>>, &watcher::Error>,
    known: &mut Known,
    context: &Context,
    memories: &Memories<K::Memory>,
) {
    let Ok(event) = event else {
        context.metrics.watch_failed(K::KIND);
        return;
    };
    if let Event::Apply(guarded) | Event::InitApply(guarded) = event {
        let sample = match &guarded.object {
            Ok(object) => K::sample(object),
            Err(unreadable) => Sample::of_conditions(&unreadable.conditions),
        };
        context
            .metrics
            .objects()
            .seen(K::KIND, guarded.meta(), sample);
    }
    for uid in known.gone(event) {
        forget(&uid, context, memories);
    }
}

/// Drops the memory, metrics and connections of an object that is gone.
fn forget<M: Default>(uid: &str, context: &Context, memories: &Memories<M>) {
    memories.forget(uid);
    context.metrics.forget(uid);
    context.workloads.forget(uid);
}

/// Reconciles an object once there is a permit. Returns when to do so again; `None`: only when a watch requests it.
async fn reconcile<K: Reconciled>(
    guarded: Arc<Guarded<K>>,
    driver: Arc<Driver<K>>,
) -> Result<Option<Duration>, Error> {
    let context = &driver.context;
    let requested = context.clock.monotonic();
    let mut permit = driver.limit.next().await;
    if driver.shutdown.is_cancelled() {
        // Hundreds may be waiting. The next leader reconciles every object anyway.
        return Ok(None);
    }
    // It may have changed, or gone, while it waited for its permit.
    let own = reflector::ObjectRef::from_obj(&*guarded);
    let Some(guarded) = driver.objects.get(&own) else {
        return Ok(None);
    };
    if guarded.meta().deletion_timestamp.is_some() {
        K::remove_finalizer(&guarded, context).await?;
        // The garbage collector deletes what the object owns in the seed. What a pool leaves in a workload
        // cluster is cleaned up by its ControlPlane.
        return Ok(None);
    }
    let object = match &guarded.object {
        Ok(object) => Arc::clone(object),
        Err(error) => {
            unreadable::write_status::<K>(&guarded, error, context).await?;
            return Ok(None);
        }
    };
    let began = context.clock.monotonic();
    // Boxed, so that waiting for a permit does not take the memory of a whole reconcile.
    let uid = object.uid().unwrap_or_default();
    let memory = driver.memories.of(&uid);
    let mut object_context = ObjectContext::new(context, &*memory);
    object_context.queued = began.saturating_sub(requested);
    let reconciled = Box::pin(K::reconcile(object, &mut permit, &object_context));
    let result = tokio::time::timeout(K::DEADLINE, reconciled).await;
    context
        .metrics
        .reconciled(K::KIND, context.clock.monotonic().saturating_sub(began));
    // If the object has gone meanwhile, this reconcile may have stored again what was forgotten, or failed for that reason.
    let present = driver.objects.get(&own);
    if present.and_then(|present| present.uid()).as_ref() != Some(&uid) {
        forget(&uid, context, &driver.memories);
        return Ok(None);
    }
    let result = result.unwrap_or(Err(Error::Deadline(K::DEADLINE)));
    let has_failed = matches!(&result, Err(error) if error.class() != ErrorClass::Conflict);
    context.metrics.objects().set(
        &uid,
        ObjectGauge::ReconcileFailed,
        Some(i64::from(has_failed)),
    );
    let wait = result?;
    driver.failures.reset(&own);
    Ok(Some(wait))
}

/// Logs and counts a failed reconcile. Returns when to retry it.
fn failed<K: Reconciled>(
    guarded: Arc<Guarded<K>>,
    error: &Error,
    driver: Arc<Driver<K>>,
) -> Action {
    let class = error.class();
    driver
        .context
        .metrics
        .reconcile_failed(K::KIND, class.label(), error.label());
    let name = guarded.name_any();
    let namespace = guarded.namespace();
    if class == ErrorClass::Conflict {
        tracing::debug!(kind = K::KIND, namespace, name, %error, "conflict with a concurrent write");
    } else {
        tracing::warn!(kind = K::KIND, namespace, name, %error, class = class.label(), "reconcile failed");
    }
    let own = reflector::ObjectRef::from_obj(&*guarded);
    let pause = class.pause(|longest| driver.failures.failed(own, longest));
    let (objects, failures) = (&driver.objects, &driver.failures);
    // Objects that are gone are not retried, so nothing else forgets their failures.
    failures.keep(objects.len(), |own| objects.get(own).is_some());
    Action::requeue(pause)
}

#[cfg(test)]
pub(crate) mod tests;
