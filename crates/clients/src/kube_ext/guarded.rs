//! Reads lists and watches whose objects may be unreadable. An object that is nested too deep, too large or of the wrong
//! shape arrives as its metadata and the reason, and the others are read as usual.
//!
//! `kube::core::DeserializeGuard` does this for wrong types. But it buffers each object with a parser that gives up at
//! 128 levels, so that one deeply nested object fails its whole list. Here, the text of each object is skipped first,
//! which works at any depth.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, OwnerReference, Time};
use kube::Resource;
use kube::runtime::watcher::{self, Event};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{untrusted, weight};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use tokio::time::sleep;

use super::read::without;

/// Objects of our kinds per page of a list: each may have 1.5 MiB, and a page has to fit into [`Bound::SeedAnswersBytes`].
pub const OBJECTS_PER_PAGE: u32 = 8;

/// Bytes of finalizers, or of references to owners, that are kept of an object that was refused.
const LONG_PART: usize = 1024;

/// An object, or why it cannot be read.
#[derive(Clone, Debug)]
pub struct Guarded<K> {
    /// The object, or its metadata and the reason why it cannot be read. All users share one copy.
    pub object: Result<Arc<K>, Box<Unreadable>>,
    /// Bytes of it as JSON without managed fields, or what is kept of one that cannot be read takes; 0 when it was refused.
    bytes: usize,
}

/// What is known of an object that cannot be read.
#[derive(Clone, Debug)]
pub struct Unreadable {
    /// What is wrong and what to do. Never quotes a value.
    pub error: String,
    /// Without managed fields, and only with Seedbed's labels and annotations.
    pub metadata: ObjectMeta,
    /// The stored conditions, as far as they can be read.
    pub conditions: Vec<Condition>,
    /// `status.observedGeneration`.
    pub observed_generation: Option<i64>,
}

impl<K: Resource + Clone> Guarded<K> {
    /// The object itself, to change or keep it.
    pub fn into_object(self) -> Result<K, Box<Unreadable>> {
        self.object.map(Arc::unwrap_or_clone)
    }

    /// Replaces the object with its metadata and this error.
    fn refuse(&mut self, error: String) {
        let metadata = std::mem::take(self.meta_mut());
        self.bytes = 0;
        self.object = Err(Box::new(Unreadable {
            error,
            metadata: without_long_parts(metadata),
            conditions: Vec::new(),
            observed_generation: None,
        }));
    }
}

/// Bounds what a watch keeps in memory. Objects that do not fit are refused, in the order in which they arrive.
#[derive(Debug, Default)]
pub struct Budget {
    kept: HashMap<String, usize>,
    total: usize,
    /// Bytes of the objects that were refused.
    refused: HashMap<String, usize>,
}

impl Budget {
    /// Counts the object of an event before it is kept, and refuses it if it does not fit.
    pub fn admit<K: Resource + Clone>(&mut self, event: &mut Event<Guarded<K>>) {
        match event {
            Event::Init => *self = Self::default(),
            Event::InitDone => {}
            Event::Delete(gone) => self.forget(gone.meta().uid.as_deref().unwrap_or_default()),
            Event::InitApply(found) | Event::Apply(found) => {
                let uid = found.meta().uid.clone().unwrap_or_default();
                self.forget(&uid);
                let limit = Bound::ObjectsBytes.limit();
                if self.total + found.bytes > limit {
                    self.refused.insert(uid.clone(), found.bytes);
                    found.refuse(format!(
                        "the objects of this kind in this namespace have more than {limit} bytes \
                         together; delete some, or spread them over namespaces"
                    ));
                }
                self.total += found.bytes;
                self.kept.insert(uid, found.bytes);
            }
        }
    }

    fn forget(&mut self, uid: &str) {
        self.total -= self.kept.remove(uid).unwrap_or(0);
        self.refused.remove(uid);
    }

    /// Whether an object that was refused would fit now.
    fn has_room_again(&self) -> bool {
        let limit = Bound::ObjectsBytes.limit();
        let mut refused = self.refused.values();
        refused.any(|bytes| self.total + bytes <= limit)
    }
}

/// Shortest time until a watch starts again because objects have become smaller. Each start lists all of them, and statuses near
/// the limit may grow and shrink all the time.
const PAUSE: Duration = Duration::from_secs(300);

/// The events of `watch`, within a [`Budget`]. The watch starts again when there is room for a refused object, at once if that
/// is due to a deletion: the refused object has not changed, so no event would report it.
pub fn within_budget<K, S>(
    watch: impl Fn() -> S + Send + 'static,
) -> impl Stream<Item = watcher::Result<Event<Guarded<K>>>> + Send + 'static
where
    K: Resource + Clone + Send + Sync + 'static,
    S: Stream<Item = watcher::Result<Event<Guarded<K>>>> + Send + 'static,
{
    let (events, pause) = (watch().boxed(), Box::pin(sleep(PAUSE)));
    let began = (watch, events, Budget::default(), pause);
    stream::unfold(
        began,
        |(watch, mut events, mut budget, mut pause)| async move {
            let mut event = loop {
                tokio::select! {
                    event = events.next() => break event?,
                    () = &mut pause, if budget.has_room_again() => {
                        events = watch().boxed();
                        pause = Box::pin(sleep(PAUSE));
                    }
                }
            };
            if let Ok(event) = &mut event {
                budget.admit(event);
                if matches!(event, Event::Delete(_)) && budget.has_room_again() {
                    events = watch().boxed();
                }
            }
            Some((event, (watch, events, budget, pause)))
        },
    )
}

impl<'de, K: DeserializeOwned> Deserialize<'de> for Guarded<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let raw = <&RawValue>::deserialize(deserializer)?;
        let limit = Bound::ObjectBytes.limit();
        let outline: Outline<'_> = serde_json::from_str(raw.get()).map_err(D::Error::custom)?;
        let managed = outline.metadata.managed_fields.map_or("", RawValue::get);
        let bytes = raw.get().len().saturating_sub(managed.len());
        // The status of hundreds of workers must not keep Seedbed from reading their pool.
        let of_status = outline.status.map_or(0, |status| status.get().len());
        let others = bytes.saturating_sub(of_status);
        let error = if others > limit {
            format!(
                "the object has {others} bytes, {limit} are read; move files into ConfigMaps or Secrets \
                 and refer to them with contentFrom"
            )
        } else if of_status > Bound::StatusBytes.limit() {
            let limit = Bound::StatusBytes.limit();
            format!(
                "the status has {of_status} bytes, {limit} are read; remove its longest fields with \
                 kubectl edit --subresource=status"
            )
        } else {
            let text = without(raw.get(), managed);
            match serde_json::from_str(&text) {
                Ok(object) => {
                    let object = Ok(Arc::new(object));
                    return Ok(Self { object, bytes });
                }
                Err(error) => reason::<K>(&text, &error),
            }
        };
        let unreadable = outline.unreadable(error);
        Ok(Self {
            bytes: weight(&(&unreadable.metadata, &unreadable.conditions)),
            object: Err(Box::new(unreadable)),
        })
    }
}

/// The error of a parser, with the path of the field. Line and column are left out: they change with every write of the
/// object, and the condition with this message would change, too.
fn reason<K: DeserializeOwned>(text: &str, error: &serde_json::Error) -> String {
    let message = error.to_string();
    if message.contains("recursion limit exceeded") {
        return "a field is nested deeper than 127 levels, and no field of Kubernetes' configuration \
                types is; correct the free-form parts, such as spec.kubelet.config"
            .to_owned();
    }
    let what = message.rsplit_once(" at line ");
    let what = what.map_or(message.as_str(), |(what, _)| what);
    let mut parser = serde_json::Deserializer::from_str(text);
    let failed = serde_path_to_error::deserialize::<_, K>(&mut parser).err();
    let path = failed.map_or_else(String::new, |failed| format!("{}: ", failed.path()));
    untrusted(&format!("{path}{what}"), Bound::UntrustedMessage.limit())
}

/// The parts of an object that can always be read, because they are never deeply nested.
#[derive(Deserialize)]
struct Outline<'a> {
    #[serde(borrow)]
    metadata: OutlineMeta<'a>,
    #[serde(borrow, default)]
    status: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OutlineMeta<'a> {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    generation: Option<i64>,
    creation_timestamp: Option<Time>,
    deletion_timestamp: Option<Time>,
    finalizers: Option<Vec<String>>,
    labels: Option<BTreeMap<String, String>>,
    annotations: Option<BTreeMap<String, String>>,
    owner_references: Option<Vec<OwnerReference>>,
    #[serde(borrow, default)]
    managed_fields: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OutlineStatus {
    observed_generation: Option<i64>,
    conditions: Option<Vec<Condition>>,
}

impl Outline<'_> {
    fn unreadable(self, error: String) -> Unreadable {
        let meta = self.metadata;
        let mut metadata = ObjectMeta {
            name: meta.name,
            namespace: meta.namespace,
            uid: meta.uid,
            resource_version: meta.resource_version,
            generation: meta.generation,
            creation_timestamp: meta.creation_timestamp,
            deletion_timestamp: meta.deletion_timestamp,
            finalizers: meta.finalizers,
            labels: meta.labels,
            annotations: meta.annotations,
            owner_references: meta.owner_references,
            ..ObjectMeta::default()
        };
        only_ours(&mut metadata.labels);
        only_ours(&mut metadata.annotations);
        let status = self.status.map(|raw| serde_json::from_str(raw.get()));
        let status: OutlineStatus = status.and_then(Result::ok).unwrap_or_default();
        Unreadable {
            error,
            metadata,
            conditions: status.conditions.unwrap_or_default(),
            observed_generation: status.observed_generation,
        }
    }
}

/// What says which object it is, whose, and what holds it. Somebody may have filled everything else, and also lists of these.
fn without_long_parts(metadata: ObjectMeta) -> ObjectMeta {
    let (finalizers, owners) = (metadata.finalizers, metadata.owner_references);
    ObjectMeta {
        name: metadata.name,
        namespace: metadata.namespace,
        uid: metadata.uid,
        resource_version: metadata.resource_version,
        generation: metadata.generation,
        creation_timestamp: metadata.creation_timestamp,
        deletion_timestamp: metadata.deletion_timestamp,
        finalizers: finalizers.filter(|all| weight(all) <= LONG_PART),
        owner_references: owners.filter(|all| weight(all) <= LONG_PART),
        ..ObjectMeta::default()
    }
}

fn only_ours(map: &mut Option<BTreeMap<String, String>>) {
    if let Some(map) = map {
        map.retain(|key, _| key.starts_with("seedbed.dev/"));
    }
}

impl<K: Resource + Clone> Resource for Guarded<K> {
    type DynamicType = K::DynamicType;
    type Scope = K::Scope;

    fn metadata_api() -> bool {
        K::metadata_api()
    }

    fn kind(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::kind(dt)
    }

    fn group(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::group(dt)
    }

    fn version(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::version(dt)
    }

    fn plural(dt: &Self::DynamicType) -> Cow<'_, str> {
        K::plural(dt)
    }

    fn meta(&self) -> &ObjectMeta {
        self.object
            .as_ref()
            .map_or_else(|error| &error.metadata, |object| object.meta())
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match &mut self.object {
            Ok(object) => Arc::make_mut(object).meta_mut(),
            Err(error) => &mut error.metadata,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
