//! Publishing Kubernetes events.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use kube::{Client, Resource};
use seedbed_core::bounds::Bound;
pub use seedbed_core::conditions::EventSpec;

use crate::runtime::clock::Clock;
use crate::runtime::metrics::Metrics;

/// Maximum length of an event's note, in bytes.
const NOTE_LIMIT: usize = 1024;
/// How long publishing may hold up a reconcile.
const DEADLINE: Duration = Duration::from_secs(5);
/// After [`Bound::EventsOfReason`] events, one more may be published in each such period.
const PERIOD: Duration = Duration::from_secs(300);
/// Maximum number of events that are remembered to recognize repeats.
const REMEMBERED: usize = 256;

/// Publishes the events of one controller. Clones remember published events together, so that repeats become a series
/// instead of new events.
#[derive(Clone)]
pub struct Events {
    client: Client,
    reporter: Reporter,
    recent: Arc<Mutex<Recent>>,
    clock: Clock,
    metrics: Metrics,
}

/// Recently published events.
#[derive(Default)]
struct Recent {
    /// One per note: a recorder takes an event with another note for a repeat, and keeps only the first note. It remembers
    /// every event, however many there are.
    recorders: HashMap<String, Recorder>,
    /// Number of events that `recorders` have published.
    published: usize,
    budgets: Budgets,
}

/// Limits how many events are published, like client-go's `EventSourceObjectSpamFilter`. Each reason of an object has its
/// own budget, so that many events of one kind hide no others.
///
/// By UID and reason, the time at which the budget is full again, on the monotonic clock.
#[derive(Default)]
struct Budgets(HashMap<(String, &'static str), Duration>);

impl Budgets {
    /// Takes one event, if the budget has any left.
    fn take(&mut self, uid: String, reason: &'static str, now: Duration) -> bool {
        self.0.retain(|_, complete| *complete > now);
        let complete = self.0.entry((uid, reason)).or_insert(now);
        let later = *complete + PERIOD;
        let burst = u32::try_from(Bound::EventsOfReason.limit()).unwrap_or(u32::MAX);
        let is_left = later <= now + PERIOD * burst;
        if is_left {
            *complete = later;
        }
        is_left
    }
}

impl Events {
    /// `controller` and `replica` name the reporting controller and its process.
    pub fn new(
        client: Client,
        controller: &str,
        replica: &str,
        clock: Clock,
        metrics: Metrics,
    ) -> Self {
        let reporter = Reporter {
            controller: controller.to_owned(),
            instance: Some(replica.to_owned()),
        };
        Self {
            client,
            reporter,
            recent: Arc::default(),
            clock,
            metrics,
        }
    }

    /// The recorder for an event about `object`; `None` if there were too many with this reason.
    fn recorder(&self, object: &ObjectReference, spec: &EventSpec) -> Option<Recorder> {
        let (uid, now) = (
            object.uid.clone().unwrap_or_default(),
            self.clock.monotonic(),
        );
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        if !recent.budgets.take(uid, spec.reason, now) {
            return None;
        }
        if recent.published == REMEMBERED {
            recent.recorders.clear();
            recent.published = 0;
        }
        recent.published += 1;
        let recorder = recent.recorders.entry(shortened(&spec.note).to_owned());
        let new = || Recorder::new(self.client.clone(), self.reporter.clone());
        Some(recorder.or_insert_with(new).clone())
    }

    /// Publishes an event about `object`, unless there were too many with this reason. Logs and counts a failure, but
    /// never returns it, because events are not state.
    pub async fn publish<K>(&self, object: &K, spec: &EventSpec)
    where
        K: Resource<DynamicType = ()>,
    {
        self.publish_about(object, None, spec).await;
    }

    /// Publishes an event about `object` and a `related` object. Events with different related objects are not repeats of
    /// each other.
    pub async fn publish_about<K>(
        &self,
        object: &K,
        related: Option<ObjectReference>,
        spec: &EventSpec,
    ) where
        K: Resource<DynamicType = ()>,
    {
        let reference = object.object_ref(&());
        // Most decisions have an event, so this is their line. It has no budget: events expire, and logs have to be complete.
        tracing::info!(
            kind = reference.kind,
            namespace = reference.namespace,
            name = reference.name,
            reason = spec.reason,
            note = shortened(&spec.note),
            "recording an event"
        );
        let Some(recorder) = self.recorder(&reference, spec) else {
            return;
        };
        let event = Event {
            type_: if spec.warning {
                EventType::Warning
            } else {
                EventType::Normal
            },
            reason: spec.reason.to_owned(),
            action: spec.action.to_owned(),
            note: Some(shortened(&spec.note).to_owned()),
            secondary: related,
        };
        let publish = recorder.publish(&event, &reference);
        let failure = match tokio::time::timeout(DEADLINE, publish).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {DEADLINE:?}"),
        };
        self.metrics.event_failed();
        tracing::warn!(
            reason = spec.reason,
            error = failure,
            "cannot publish an event"
        );
    }
}

/// As much of the note as the API server accepts, cut between characters.
fn shortened(note: &str) -> &str {
    &note[..note.floor_char_boundary(NOTE_LIMIT)]
}

#[cfg(test)]
pub(crate) mod tests {
    use std::convert::Infallible;

    use k8s_openapi::api::core::v1::Secret;
    use kube::client::Body;

    use super::*;

    const SPEC: EventSpec = EventSpec {
        warning: true,
        reason: "JoinRefused",
        action: "Denying",
        note: String::new(),
    };

    fn events(client: Client) -> (Events, Clock, Metrics) {
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let metrics = Metrics::default();
        let events = Events::new(client, "seedbed", "0", clock.clone(), metrics.clone());
        (events, clock, metrics)
    }

    /// A client, and the methods of the requests that it has sent.
    fn noting() -> (Client, Arc<Mutex<Vec<http::Method>>>) {
        let sent = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&sent);
        let server = tower::service_fn(move |request: http::Request<Body>| {
            noted.lock().unwrap().push(request.method().clone());
            async { Ok::<_, Infallible>(http::Response::new(Body::from(b"{}".to_vec()))) }
        });
        (Client::new(server, "default"), sent)
    }

    fn object(uid: usize) -> Secret {
        let mut object = Secret::default();
        object.metadata.uid = Some(uid.to_string());
        object
    }

    /// Whether this many events with one reason are published at once, for the table of bounds.
    pub async fn are_published(count: usize) -> bool {
        let (client, sent) = noting();
        let (events, ..) = events(client);
        for request in 0..count {
            let related = object(request).object_ref(&());
            let about = Some(related);
            events.publish_about(&Secret::default(), about, &SPEC).await;
        }
        sent.lock().unwrap().len() == count
    }

    /// Whoever has a bootstrap token can cause any number of refused requests.
    #[tokio::test]
    async fn of_many_events_some_are_published_and_other_reasons_are_not_hidden() {
        let (client, sent) = noting();
        let (events, clock, _) = events(client);
        let published = async |object: &Secret, spec: &EventSpec| {
            let before = sent.lock().unwrap().len();
            for _ in 0..1_000 {
                events.publish(object, spec).await;
            }
            sent.lock().unwrap().len() - before
        };
        let burst = Bound::EventsOfReason.limit();
        let granted = EventSpec {
            reason: "JoinGranted",
            ..SPEC
        };
        assert_eq!(published(&object(1), &SPEC).await, burst);
        assert_eq!(published(&object(1), &SPEC).await, 0);
        assert_eq!(published(&object(1), &granted).await, burst);
        assert_eq!(published(&object(2), &SPEC).await, burst);
        clock.advance(PERIOD);
        assert_eq!(published(&object(1), &SPEC).await, 1);
        clock.advance(PERIOD * 100);
        assert_eq!(published(&object(1), &SPEC).await, burst);
        assert_eq!(events.recent.lock().unwrap().budgets.0.len(), 1);
    }

    /// In a rollout, one machine after another gets new files.
    #[tokio::test]
    async fn an_event_with_another_note_is_no_repeat() {
        let (client, sent) = noting();
        let (events, ..) = events(client);
        for machine in ["cp-1", "cp-2", "cp-1"] {
            let note = format!("{machine} has new files");
            events
                .publish(&object(1), &EventSpec { note, ..SPEC })
                .await;
        }
        let expected = [http::Method::POST, http::Method::POST, http::Method::PATCH];
        assert_eq!(*sent.lock().unwrap(), expected);
    }

    /// Whoever creates and deletes objects again and again causes an event about each.
    #[tokio::test]
    async fn only_the_latest_events_are_remembered() {
        let (client, sent) = noting();
        let (events, ..) = events(client);
        let last_method = async |uid| {
            events.publish(&object(uid), &SPEC).await;
            sent.lock().unwrap().last().cloned()
        };
        assert_eq!(last_method(0).await, Some(http::Method::POST));
        let repeated = last_method(0).await;
        assert_eq!(repeated, Some(http::Method::PATCH), "a series");
        for uid in 1..REMEMBERED {
            events.publish(&object(uid), &SPEC).await;
        }
        assert_eq!(last_method(0).await, Some(http::Method::POST));
    }

    #[test]
    fn long_notes_are_cut_between_characters() {
        let note = "ä".repeat(600);
        assert_eq!(shortened(&note).len(), 1024);
        let note = format!("x{note}");
        assert_eq!(shortened(&note).len(), 1023);
        assert_eq!(shortened("short"), "short");
    }

    #[tokio::test]
    async fn a_lost_event_is_counted_and_nothing_more() {
        let refuse = tower::service_fn(|_: http::Request<Body>| async {
            Err::<http::Response<Body>, tower::BoxError>("connection refused".into())
        });
        let (events, _, metrics) = events(Client::new(refuse, "default"));
        events.publish(&Secret::default(), &SPEC).await;
        assert!(metrics.encode().contains("seedbed_event_failures_total 1"));
    }
}
