//! Skips reconciles of node pools that only the operator's own writes have triggered.
//!
//! A reconcile writes several Secrets, and each write is an event about the pool. While the watch shows nothing but
//! what the last reconcile left behind, there is nothing to do.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_core::crd::NodePool;

use crate::secret_index::{SecretIndex, Version, version};

/// How the last reconcile of a pool left things.
#[derive(Default)]
pub struct LastReconcile(Mutex<Option<Ended>>);

struct Ended {
    generation: Option<i64>,
    annotations: BTreeMap<String, String>,
    /// By name.
    secrets: BTreeMap<String, Version>,
    /// When the next one is due, on the monotonic clock.
    due: Duration,
}

impl LastReconcile {
    /// How long until the next reconcile is due, if nothing has changed since the last one.
    pub fn rest(&self, pool: &NodePool, seen: &SecretIndex, now: Duration) -> Option<Duration> {
        let ended = self.lock();
        let ended = ended.as_ref()?;
        let rest = ended.due.checked_sub(now).filter(|rest| !rest.is_zero())?;
        let seen = seen.versions(&pool.namespace()?, &pool.uid()?)?;
        let same = ended.generation == pool.metadata.generation
            && ended.annotations == *pool.annotations()
            && ended.secrets == seen;
        same.then_some(rest)
    }

    /// A reconcile begins. Even if it fails, the one before no longer counts.
    pub fn begins(&self) {
        *self.lock() = None;
    }

    /// A reconcile has ended; `secrets` are the pool's as they were last read or written, and the next one is
    /// due at `due`.
    pub fn ended(&self, pool: &NodePool, secrets: &BTreeMap<String, Secret>, due: Duration) {
        let secrets = secrets.iter();
        *self.lock() = Some(Ended {
            generation: pool.metadata.generation,
            annotations: pool.annotations().clone(),
            secrets: secrets
                .map(|(name, secret)| (name.clone(), version(secret)))
                .collect(),
            due,
        });
    }

    fn lock(&self) -> MutexGuard<'_, Option<Ended>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use kube::core::PartialObjectMeta;
    use kube::runtime::watcher::Event;
    use seedbed_core::objects::names;
    use serde_json::{Value, json};

    use super::*;
    use crate::minimal;

    const NOW: Duration = Duration::from_secs(100);
    const DUE: Duration = Duration::from_secs(115);

    fn metadata(name: &str, pool: &str, version: &str) -> Value {
        json!({"metadata": {"name": name, "namespace": "clusters", "uid": "s",
            "resourceVersion": version, "labels": {"seedbed.dev/node-pool": pool},
            "ownerReferences": [{"apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool",
                "name": pool, "uid": pool, "controller": true, "blockOwnerDeletion": true}]}})
    }

    fn told(name: &str, pool: &str, version: &str) -> PartialObjectMeta<Secret> {
        serde_json::from_value(metadata(name, pool, version)).unwrap()
    }

    fn read(secrets: &[(&str, &str)]) -> BTreeMap<String, Secret> {
        let secret = |(name, version): &(&str, &str)| {
            let secret = serde_json::from_value(metadata(name, "a", version)).unwrap();
            ((*name).to_owned(), secret)
        };
        secrets.iter().map(secret).collect()
    }

    fn pool(name: &str, generation: i64) -> NodePool {
        minimal::node_pool(json!({"metadata": {
            "name": name, "namespace": "clusters", "uid": name, "generation": generation,
        }}))
    }

    /// A pool with two Secrets, after a complete list from the watch.
    fn listed() -> (LastReconcile, SecretIndex) {
        let seen = SecretIndex::new(names::LABEL_NODE_POOL);
        for event in [
            Event::Init,
            Event::InitApply(told("prod-a", "a", "1")),
            Event::InitApply(told("prod-a-tokens", "a", "2")),
            Event::InitApply(told("prod-b", "b", "3")),
            Event::InitDone,
        ] {
            seen.note("clusters", &event);
        }
        (LastReconcile::default(), seen)
    }

    #[test]
    fn a_reconcile_that_only_our_own_writes_trigger_is_skipped() {
        let (last, seen) = listed();
        let object = pool("a", 1);
        assert_eq!(
            last.rest(&object, &seen, NOW),
            None,
            "it was never reconciled"
        );
        // Both were written.
        let left = read(&[("prod-a", "5"), ("prod-a-tokens", "4")]);
        last.ended(&object, &left, DUE);
        seen.note("clusters", &Event::Apply(told("prod-a-tokens", "a", "4")));
        assert_eq!(
            last.rest(&object, &seen, NOW),
            None,
            "the watch has yet to show one write"
        );
        seen.note("clusters", &Event::Apply(told("prod-a", "a", "5")));
        let rest = Some(Duration::from_secs(15));
        assert_eq!(last.rest(&object, &seen, NOW), rest);
        // Another pool's Secrets do not matter.
        seen.note("clusters", &Event::Delete(told("prod-b", "b", "3")));
        assert_eq!(last.rest(&object, &seen, NOW), rest);
    }

    #[test]
    fn whatever_somebody_else_does_is_reconciled() {
        let events = [
            Event::Apply(told("prod-a", "a", "9")),
            Event::Delete(told("prod-a", "a", "1")),
            Event::Apply(told("prod-a-w-1", "a", "9")),
            Event::Apply(told("prod-a", "b", "9")),
        ];
        for event in events {
            let (last, seen) = listed();
            let object = pool("a", 1);
            let left = read(&[("prod-a", "1"), ("prod-a-tokens", "2")]);
            last.ended(&object, &left, DUE);
            assert!(last.rest(&object, &seen, NOW).is_some());
            seen.note("clusters", &event);
            assert_eq!(last.rest(&object, &seen, NOW), None, "{event:?}");
        }
        let (last, seen) = listed();
        let left = read(&[("prod-a", "1"), ("prod-a-tokens", "2")]);
        last.ended(&pool("a", 1), &left, DUE);
        assert_eq!(last.rest(&pool("a", 2), &seen, NOW), None, "the spec");
        let mut marked = pool("a", 1);
        marked.annotations_mut().insert("x".into(), "1".into());
        assert_eq!(last.rest(&marked, &seen, NOW), None, "an annotation");
        assert_eq!(last.rest(&pool("a", 1), &seen, DUE), None, "it is due");
        last.begins();
        assert_eq!(
            last.rest(&pool("a", 1), &seen, NOW),
            None,
            "the next one failed"
        );
    }
}
