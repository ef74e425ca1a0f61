//! What the controllers watch, and what they keep of it.

use std::fmt::Debug;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::core::{PartialObjectMeta, PartialObjectMetaExt as _};
use kube::runtime::WatchStreamExt;
use kube::runtime::reflector::store::Writer;
use kube::runtime::utils::Backoff;
use kube::runtime::watcher::{self, Event, watcher};
use kube::runtime::{Predicate, PredicateConfig, predicates};
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::{Guarded, OBJECTS_PER_PAGE};
use seedbed_core::crd::NodePool;
use serde::de::DeserializeOwned;

use super::context::Context;
use super::secret_index::{SecretIndex, SecretIndexes};

/// Selects every object of a kind. Watch them as [`Guarded`]: even their metadata may be nested too
/// deep to parse, in the managed fields.
pub fn every() -> watcher::Config {
    watcher::Config::default().page_size(OBJECTS_PER_PAGE)
}

/// How long a watch lasts until it goes on with another request. If the machine of an API server loses power, nothing else shows
/// that no event comes from there any more. By default, a watch lasts almost five minutes.
const WATCH_SECONDS: u32 = 120;

/// Watches objects, and tries again after growing pauses when that fails.
pub fn watched<K>(
    api: Api<K>,
    which: watcher::Config,
) -> impl Stream<Item = watcher::Result<Event<K>>> + Send + 'static
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let pauses = Pauses::default();
    let has_worked = Arc::clone(&pauses.has_worked);
    let note = move |event: &watcher::Result<Event<K>>| {
        if matches!(
            event,
            Ok(Event::InitDone | Event::Apply(_) | Event::Delete(_))
        ) {
            has_worked.store(true, Ordering::Relaxed);
        }
    };
    watcher(api, which.timeout(WATCH_SECONDS))
        .inspect(note)
        .backoff(pauses)
}

/// The pauses of client-go: 0.8 s, doubled up to 30 s, and random extensions. They are short again as soon as the watch has
/// worked: a rollout of the seed breaks it a few times for each API server, and would end up waiting a minute for its own status.
#[derive(Default)]
struct Pauses {
    growing: watcher::DefaultBackoff,
    has_worked: Arc<AtomicBool>,
}

impl Iterator for Pauses {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        if self.has_worked.swap(false, Ordering::Relaxed) {
            self.growing.reset();
        }
        self.growing.next()
    }
}

impl Backoff for Pauses {
    /// Called for every event. kube reports that a list begins before it sends the request, so pauses between lists that fail
    /// would never grow.
    fn reset(&mut self) {}
}

/// Puts what a watch reports into a store, and passes on applied objects. Objects of a list follow at its end: the store does
/// not have them earlier, and kube drops the reconcile of an object that is not in the store.
pub fn stored<K>(
    events: impl Stream<Item = watcher::Result<Event<K>>> + Send + 'static,
    store: Writer<K>,
) -> impl Stream<Item = watcher::Result<K>> + Send + 'static
where
    K: Resource<DynamicType = ()> + Clone + Send + Sync + 'static,
{
    let mut listed = Vec::new();
    events.reflect(store).flat_map(move |event| {
        stream::iter(match event {
            Ok(Event::Init) => {
                listed.clear();
                Vec::new()
            }
            Ok(Event::InitApply(object)) => {
                listed.push(Ok(object));
                Vec::new()
            }
            Ok(Event::InitDone) => std::mem::take(&mut listed),
            Ok(Event::Apply(object)) => vec![Ok(object)],
            Ok(Event::Delete(_)) => Vec::new(),
            Err(error) => vec![Err(error)],
        })
    })
}

/// How long [`changed`] remembers an object. Bounds memory while somebody keeps creating and deleting objects.
const LOOKED_AT: Duration = Duration::from_secs(300);

/// Drops events in which nothing has changed that a reconcile looks at, such as our own status writes. Annotations matter,
/// because some are requests. So does whether the object can be read, because fixing its status does not change the generation.
pub fn changed<K>(
    objects: impl Stream<Item = watcher::Result<Guarded<K>>> + Send + 'static,
) -> impl Stream<Item = watcher::Result<Guarded<K>>> + Send + 'static
where
    K: Resource<DynamicType = ()> + Clone + Send + Sync + 'static,
{
    let is_read = |found: &Guarded<K>| Some(u64::from(found.object.is_ok()));
    let looked_at = predicates::generation.combine(predicates::annotations.combine(is_read));
    objects.predicate_filter(looked_at, PredicateConfig::default().ttl(LOOKED_AT))
}

/// Secrets per page of a list.
const METADATA_PER_PAGE: u32 = 32;

type Metadata = PartialObjectMeta<Secret>;

/// Watches the metadata of Secrets, and keeps what matters in the index that `of` selects. Their
/// data is read when it is needed.
pub fn secrets(
    context: &Arc<Context>,
    namespace: &str,
    which: watcher::Config,
    of: fn(&SecretIndexes) -> &SecretIndex,
) -> impl Stream<Item = watcher::Result<Metadata>> + Send + 'static {
    // Guarded, because anybody can create a Secret with our labels and any managed fields.
    let api = Api::<Guarded<Metadata>>::namespaced(context.client.clone(), namespace);
    let (context, namespace) = (Arc::clone(context), namespace.to_owned());
    // A Secret may have 256 KiB of annotations.
    watched(api, which.page_size(METADATA_PER_PAGE))
        .map_ok(unguarded)
        .inspect_ok(move |event| of(&context.secret_indexes).note(&namespace, event))
        .touched_objects()
}

/// Unwraps metadata. For a Secret that cannot be read, what is known of it is enough.
fn unguarded(event: Event<Guarded<Metadata>>) -> Event<Metadata> {
    let metadata = |found: Guarded<Metadata>| {
        let read = found.into_object();
        read.unwrap_or_else(|unreadable| unreadable.metadata.into_response_partial())
    };
    match event {
        Event::Init => Event::Init,
        Event::InitApply(found) => Event::InitApply(metadata(found)),
        Event::InitDone => Event::InitDone,
        Event::Apply(found) => Event::Apply(metadata(found)),
        Event::Delete(found) => Event::Delete(metadata(found)),
    }
}

/// What has happened to a NodePool.
pub enum PoolChange {
    Deleted,
    Findings(Guarded<NodePool>),
}

/// Reports the NodePools of a namespace that are deleted or being deleted, or have other findings, and notes which ones exist. Their
/// metadata does not name the control plane.
pub fn node_pools(
    context: &Arc<Context>,
    namespace: &str,
) -> impl Stream<Item = Result<PoolChange, watcher::Error>> + Send + 'static {
    let api = Api::<Guarded<NodePool>>::namespaced(context.client.clone(), namespace);
    let (context, namespace) = (Arc::clone(context), namespace.to_owned());
    watched(api, every()).filter_map(move |event| {
        let pools = &context.known_pools;
        ready(match event {
            Ok(Event::Init) => {
                pools.begins(&namespace);
                None
            }
            Ok(Event::Apply(pool) | Event::InitApply(pool))
                if pool.meta().deletion_timestamp.is_none() =>
            {
                pools.exists(&namespace, (&pool).into());
                let has_news = pool
                    .object
                    .as_ref()
                    .is_ok_and(|read| pools.has_news(&namespace, read));
                has_news.then_some(Ok(PoolChange::Findings(pool)))
            }
            Ok(Event::Delete(pool) | Event::Apply(pool) | Event::InitApply(pool)) => {
                let uid = pool.uid().unwrap_or_default();
                pools.deleted(&namespace, &uid, pool.name_any());
                Some(Ok(PoolChange::Deleted))
            }
            Ok(Event::InitDone) => {
                pools.missed(&namespace);
                None
            }
            Err(error) => Some(Err(error)),
        })
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;

    use bytes::Bytes;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::Client;
    use kube::client::Body;
    use kube::runtime::reflector;
    use seedbed_clients::runtime::clock::Clock;

    use super::*;
    use crate::context::tests::over;

    fn object(name: &str) -> ConfigMap {
        let mut object = ConfigMap::default();
        object.metadata.name = Some(name.to_owned());
        object
    }

    /// An API server that has restarted does not know earlier resource versions, so everything is
    /// listed again, with new objects.
    #[tokio::test]
    async fn whoever_is_told_of_an_object_finds_it() {
        let events = [
            Event::Init,
            Event::InitApply(object("a")),
            Event::InitDone,
            Event::Init,
            Event::InitApply(object("a")),
            Event::InitApply(object("new")),
            Event::InitDone,
            Event::Apply(object("b")),
        ];
        let (store, writer) = reflector::store();
        let mut told = pin!(stored(stream::iter(events.map(Ok)), writer));
        let mut names = Vec::new();
        while let Some(Ok(object)) = told.next().await {
            let found = store.get(&reflector::ObjectRef::from_obj(&object));
            assert!(found.is_some(), "{}", object.name_any());
            names.push(object.name_any());
        }
        assert_eq!(names, ["a", "a", "new", "b"]);
    }

    /// There are ten watches per namespace. An overloaded API server has to recover, and a namespace may lack its RoleBinding for
    /// months.
    #[tokio::test(start_paused = true)]
    async fn an_api_server_that_refuses_lists_is_asked_less_and_less_often() {
        let lists = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&lists);
        let server = tower::service_fn(move |_: http::Request<Body>| {
            counted.fetch_add(1, Ordering::Relaxed);
            async { http::Response::builder().status(429).body(Body::empty()) }
        });
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let context = Arc::new(over(Client::new(server, "default"), &clock));
        let watch = node_pools(&context, "a").for_each(|_| ready(()));
        let hour = Duration::from_secs(3600);
        assert!(tokio::time::timeout(hour, watch).await.is_err());
        let lists = lists.load(Ordering::Relaxed);
        assert!((10..200).contains(&lists), "{lists} in an hour");
    }

    /// Each API server that restarts ends the watch, and the next one no longer has its resource version.
    #[tokio::test(start_paused = true)]
    async fn pauses_do_not_grow_while_api_servers_restart_in_turn() {
        let server = tower::service_fn(|request: http::Request<Body>| async move {
            let body = match request
                .uri()
                .query()
                .unwrap_or_default()
                .contains("watch=true")
            {
                true => {
                    r#"{"type": "ERROR", "object": {"status": "Failure", "reason": "Expired", "code": 410}}"#
                }
                false => r#"{"metadata": {"resourceVersion": "1"}, "items": []}"#,
            };
            http::Response::builder().body(Body::from(format!("{body}\n").into_bytes()))
        });
        let api = Api::<ConfigMap>::all(Client::new(server, "default"));
        let lists =
            watched(api, every()).filter(|event| ready(matches!(event, Ok(Event::InitDone))));
        let ten = tokio::time::timeout(Duration::from_secs(20), lists.take(10).count());
        assert_eq!(ten.await, Ok(10));
    }

    /// Meanwhile, nobody acts on what users apply.
    #[tokio::test(start_paused = true)]
    async fn a_watch_on_a_dead_api_server_is_given_up_after_two_minutes() {
        let watches = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&watches);
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let query = request.uri().query().unwrap_or_default();
            let body = if query.contains("watch=true") {
                counted.fetch_add(1, Ordering::Relaxed);
                stream::pending().left_stream()
            } else {
                let list = br#"{"metadata":{"resourceVersion":"1"},"items":[]}"#;
                let list = Frame::data(Bytes::from_static(list));
                stream::iter([Ok::<_, Infallible>(list)]).right_stream()
            };
            async { Ok::<_, Infallible>(http::Response::new(StreamBody::new(body))) }
        });
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let context = Arc::new(over(Client::new(server, "default"), &clock));
        let watch = node_pools(&context, "a").for_each(|_| ready(()));
        let ten_minutes = Duration::from_secs(600);
        assert!(tokio::time::timeout(ten_minutes, watch).await.is_err());
        assert_eq!(watches.load(Ordering::Relaxed), 5);
    }

    /// `Stalled` may ask for an edit of the status, which does not change the generation.
    #[tokio::test]
    async fn an_object_that_can_be_read_again_has_changed() {
        let read = |rest: &str| -> Guarded<ConfigMap> {
            let metadata = r#""metadata":{"name":"a","uid":"u","generation":1}"#;
            serde_json::from_str(&format!("{{{metadata}{rest}}}")).unwrap()
        };
        let unreadable = r#","data":7"#;
        let objects = [unreadable, unreadable, "", ""].map(|rest| Ok(read(rest)));
        let told = changed(stream::iter(objects));
        let told = told.map_ok(|found| found.object.is_ok());
        let told: Vec<bool> = told.try_collect().await.unwrap();
        assert_eq!(told, [false, true]);
    }
}
