use k8s_openapi::api::core::v1::ConfigMap;
use seedbed_clients::runtime::clock::Clock;
use tokio::sync::Notify;

use super::*;
use crate::context::tests::alone;

/// Its reconciles wait for a notification, then record when a certificate expires.
impl Reconciled for ConfigMap {
    const KIND: &'static str = "ConfigMap";
    type Memory = Notify;

    async fn reconcile(
        object: Arc<Self>,
        _permit: &mut Permit,
        context: &ObjectContext<'_, Self::Memory>,
    ) -> Result<Duration, Error> {
        context.memory.notified().await;
        let uid = object.uid().unwrap_or_default();
        let expiry = jiff::Timestamp::UNIX_EPOCH;
        let metrics = &context.metrics;
        metrics.certificates_expire("ConfigMap", &uid, expiry);
        Ok(Duration::ZERO)
    }
}

fn driver(objects: reflector::Store<Guarded<ConfigMap>>) -> Arc<Driver<ConfigMap>> {
    Arc::new(Driver {
        context: Arc::new(alone(&Clock::manual(jiff::Timestamp::UNIX_EPOCH))),
        memories: Arc::default(),
        objects,
        limit: FairLimit::new(1, Priority::High(PriorityGate::default())),
        failures: Backoff::default(),
        shutdown: CancellationToken::new(),
    })
}

fn object() -> Guarded<ConfigMap> {
    let text = r#"{"metadata":{"name":"a","namespace":"clusters","uid":"u"}}"#;
    serde_json::from_str(text).unwrap()
}

/// Starts a reconcile that never finishes, and checks that it is stopped. Also for the table of bounds.
pub async fn endless() {
    let (objects, mut writer) = reflector::store();
    writer.apply_watcher_event(&Event::Apply(object()));
    let ended = reconcile(Arc::new(object()), driver(objects)).await;
    assert!(matches!(ended, Err(Error::Deadline(_))));
}

/// It would hold its permit forever, and others wait for that.
#[tokio::test(start_paused = true)]
async fn a_reconcile_without_an_end_is_ended() {
    let ended = tokio::time::timeout(2 * ControlPlane::DEADLINE, endless()).await;
    assert!(ended.is_ok());
}

/// Otherwise all due objects are reconciled first. That takes longer than a pod has to stop, and the lease is not released.
#[tokio::test]
async fn who_waits_for_its_turn_when_the_operator_stops_is_left_to_the_next() {
    let (objects, mut writer) = reflector::store();
    let driver = driver(objects);
    writer.apply_watcher_event(&Event::Apply(object()));
    let turn = driver.limit.next().await;
    let waiting = reconcile(Arc::new(object()), Arc::clone(&driver));
    let mut waiting = Box::pin(waiting);
    assert!(futures::poll!(&mut waiting).is_pending());
    driver.shutdown.cancel();
    drop(turn);
    // A reconcile that had started would wait for a notification that never comes.
    assert!(futures::poll!(&mut waiting).is_ready());
}

/// Otherwise metrics report its certificates until the operator restarts.
#[tokio::test]
async fn an_object_that_goes_while_it_is_reconciled_stays_forgotten() {
    let (objects, mut writer) = reflector::store();
    let (driver, object) = (driver(objects), object());
    writer.apply_watcher_event(&Event::Apply(object.clone()));
    for goes in [false, true] {
        let memory = driver.memories.of("u");
        let running = reconcile(Arc::new(object.clone()), Arc::clone(&driver));
        let mut running = Box::pin(running);
        assert!(futures::poll!(&mut running).is_pending());
        if goes {
            let (event, mut known) = (Event::Delete(object.clone()), Known::default());
            noticed::<ConfigMap>(Ok(&event), &mut known, &driver.context, &driver.memories);
            writer.apply_watcher_event(&event);
        }
        memory.notify_one();
        assert_eq!(running.await.unwrap().is_none(), goes);
        let metrics = driver.context.metrics.encode();
        let is_told = metrics.contains("seedbed_cert_not_after_seconds{");
        assert_eq!(is_told, !goes);
    }
}

/// An event every millisecond for a second: all of them are taken in, at once if few objects are due, in batches otherwise.
#[tokio::test(start_paused = true)]
async fn a_controller_with_many_reconciles_is_polled_less_often() {
    for (due, looks) in [(10, 1_000..=1_002), (1_000, 20..=22)] {
        let reconciles = TaskTracker::new();
        let _due: Vec<_> = (0..due).map(|_| reconciles.token()).collect();
        let (sender, events) = futures::channel::mpsc::unbounded();
        let watch = async move {
            for _ in 0..1_000 {
                tokio::time::sleep(Duration::from_millis(1)).await;
                sender.unbounded_send(()).unwrap();
            }
        };
        tokio::spawn(watch);
        let (mut events, mut polls) = (events.count(), 0);
        let controller = poll_fn(|context| {
            polls += 1;
            let ended = events.poll_unpin(context);
            ended.map(|count| assert_eq!(count, 1_000))
        });
        paced(controller, reconciles).await;
        assert!(looks.contains(&polls), "{polls} polls with {due} due");
    }
}
