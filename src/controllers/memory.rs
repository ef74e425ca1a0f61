//! What the operator remembers of objects between reconciles. Each kind has a `Memory` of its own. It is dropped as a whole
//! when its object goes, and lost when the process ends.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hash};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::ResourceExt;
use kube::runtime::watcher::Event;
use sha2::{Digest as _, Sha256};

/// The memories of all objects of a kind, by UID.
pub struct Memories<M>(Mutex<HashMap<String, Arc<M>>>);

impl<M> Default for Memories<M> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<M: Default> Memories<M> {
    /// The memory of this object, which is empty at first.
    pub fn of(&self, uid: &str) -> Arc<M> {
        let mut all = self.lock();
        if let Some(known) = all.get(uid) {
            return Arc::clone(known);
        }
        Arc::clone(all.entry(uid.to_owned()).or_default())
    }

    /// Forgets an object that is gone.
    pub fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Arc<M>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The objects that a watch has reported, by UID. Finds those that were deleted while the watch was
/// interrupted, for which there is no event.
#[derive(Default)]
pub struct Known {
    present: HashSet<String>,
    /// Those of a list that is not complete yet.
    listed: HashSet<String>,
}

impl Known {
    /// Processes an event. Returns the UIDs of objects that are gone.
    pub fn gone<K: ResourceExt>(&mut self, event: &Event<K>) -> Vec<String> {
        let uid = |object: &K| object.uid().unwrap_or_default();
        match event {
            Event::Init => self.listed.clear(),
            Event::InitApply(object) => {
                self.listed.insert(uid(object));
            }
            Event::Apply(object) => {
                self.present.insert(uid(object));
            }
            Event::Delete(object) => {
                self.present.remove(&uid(object));
                return vec![uid(object)];
            }
            Event::InitDone => {
                let before = mem::replace(&mut self.present, mem::take(&mut self.listed));
                return before.difference(&self.present).cloned().collect();
            }
        }
        Vec::new()
    }
}

/// A value that expires. Times are those of the monotonic clock.
pub struct Expiring<T>(Mutex<Option<(Arc<T>, Duration)>>);

impl<T> Default for Expiring<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Expiring<T> {
    /// The value, if it is younger than `period`.
    pub fn get(&self, now: Duration, period: Duration) -> Option<Arc<T>> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (value, since) = kept.as_ref()?;
        (now.saturating_sub(*since) < period).then(|| Arc::clone(value))
    }

    /// The result of costly work, unless that is due again. It is due once per `cycle`, at a time that depends on the `object`:
    /// objects that a new operator sees together would otherwise fall due together ever after, and probes would queue behind them.
    pub fn unless_due(
        &self,
        now: Duration,
        cycle: Duration,
        object: &impl ResourceExt,
    ) -> Option<Arc<T>> {
        self.get(now, since_due(now, cycle, object) + Duration::from_nanos(1))
    }

    /// How old the value is; zero without one.
    pub fn age(&self, now: Duration) -> Duration {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let since = kept.as_ref().map_or(now, |(_, since)| *since);
        now.saturating_sub(since)
    }

    /// Keeps a value that is current at `now`.
    pub fn put(&self, value: Arc<T>, now: Duration) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *kept = Some((value, now));
    }

    /// Drops the value.
    pub fn forget(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// How long ago work with this `cycle` was last due. The times of many objects are spread evenly over the cycle.
pub fn since_due(now: Duration, cycle: Duration, object: &impl ResourceExt) -> Duration {
    let hash = Sha256::digest(object.uid().unwrap_or_default());
    let offset = cycle * u32::from(u16::from_be_bytes([hash[0], hash[1]])) / (1 << u16::BITS);
    Duration::from_nanos_u128((now + offset).as_nanos() % cycle.as_nanos().max(1))
}

/// After this time without a reconcile, an object counts as unwatched. Longer than a reconcile and the
/// longest pause after failures together.
const GAP: Duration = Duration::from_secs(400);

/// Steps that were just logged, so that one that is repeated at each poll is logged only when it changes. Has their hashes, and
/// when each was last taken.
#[derive(Default)]
pub struct Logged(Mutex<HashMap<u64, Duration>>);

impl Logged {
    /// Notes a step, and returns whether it needs a line.
    pub fn is_new(&self, step: impl Hash, now: Duration) -> bool {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, taken| now.saturating_sub(*taken) < GAP);
        let hash = recent.hasher().hash_one(step);
        recent.insert(hash, now).is_none()
    }
}

/// Since when an object has been watched without a gap.
#[derive(Default)]
pub struct Watched(Expiring<Duration>);

impl Watched {
    /// Notes a reconcile. Returns for how long the object has been watched without a gap.
    pub fn note(&self, now: Duration) -> Duration {
        let began = self.0.get(now, GAP).map_or(now, |began| *began);
        self.0.put(Arc::new(began), now);
        now.saturating_sub(began)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;

    use super::*;

    /// Its memory holds keys and connections, and metrics would keep reporting its certificates.
    #[test]
    fn what_is_deleted_while_nobody_watches_is_gone() {
        let object = |uid: &str| {
            let mut object = ConfigMap::default();
            object.metadata.uid = Some(uid.to_owned());
            object
        };
        let mut known = Known::default();
        for (event, gone) in [
            (Event::Init, vec![]),
            (Event::InitApply(object("a")), vec![]),
            (Event::InitDone, vec![]),
            (Event::Apply(object("b")), vec![]),
            (Event::Apply(object("c")), vec![]),
            (Event::Delete(object("c")), vec!["c"]),
            // The first list fails.
            (Event::Init, vec![]),
            (Event::Init, vec![]),
            (Event::InitApply(object("b")), vec![]),
            (Event::InitDone, vec!["a"]),
        ] {
            assert_eq!(known.gone(&event), gone, "{event:?}");
        }
    }

    /// The object was paused, or the seed's API server was unreachable.
    #[test]
    fn what_nobody_has_watched_does_not_count() {
        let (watched, at) = (Watched::default(), Duration::from_secs);
        for (second, expected) in [(1000, 0), (1030, 30), (1420, 420), (2000, 0), (2010, 10)] {
            assert_eq!(watched.note(at(second)), at(expected), "{second}");
        }
    }

    #[test]
    fn values_of_the_same_age_expire_evenly_and_once_per_cycle() {
        let (cycle, at) = (Duration::from_secs(600), Duration::from_secs);
        let mut per_minute = [0; 20];
        for number in 0..1000 {
            let mut object = ConfigMap::default();
            object.metadata.uid = Some(format!("uid-{number}"));
            let value = Expiring::default();
            value.put(Arc::new(()), at(0));
            for (minute, count) in (1..).zip(&mut per_minute) {
                let now = at(60 * minute);
                if value.unless_due(now, cycle, &object).is_none() {
                    value.put(Arc::new(()), now);
                    *count += 1;
                }
                assert!(value.age(now) < cycle);
            }
        }
        assert_eq!(per_minute.iter().sum::<i32>(), 2000);
        assert!(
            per_minute.iter().all(|count| *count < 130),
            "{per_minute:?}"
        );
    }

    #[test]
    fn a_value_expires_and_is_forgotten_with_its_object() {
        const PERIOD: Duration = Duration::from_secs(10);
        let at = Duration::from_secs;
        let memories = Memories::<Expiring<u8>>::default();
        memories.of("a").put(Arc::new(1), at(100));
        let known = |uid: &str, now| memories.of(uid).get(at(now), PERIOD).map(|value| *value);
        assert_eq!((known("a", 100), known("a", 109)), (Some(1), Some(1)));
        assert_eq!((known("a", 110), known("b", 100)), (None, None));
        memories.forget("a");
        assert_eq!(known("a", 100), None);
    }
}
