//! An index of the metadata of Seedbed's Secrets, fed by the watches.
//!
//! A reconcile compares versions with it instead of listing Secrets, for which the API server goes through
//! every Secret of the namespace. Each controller reads the index of its own watch, so that a reconcile always
//! knows of the event that triggered it.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::owner::{controller_of, is_controlled_by_uid};
use seedbed_core::bounds::Bound;
use seedbed_core::objects::marks::{Mark, marked};
use seedbed_core::objects::names;

/// The index of one watch, for every watched namespace. The watch selects Secrets by label; their controller
/// reference says which object they belong to.
pub struct SecretIndex {
    pub label: &'static str,
    namespaces: Mutex<HashMap<String, Namespace>>,
}

/// Approximate size of an entry without its strings, in bytes.
const ENTRY: usize = 256;

/// The Secrets of one namespace. There are a dozen per control plane, so names are shared, and rare parts are boxed.
#[derive(Default)]
struct Namespace {
    /// All Secrets have been listed.
    complete: bool,
    /// There are too many Secrets: nothing is kept until the watch starts again.
    is_full: bool,
    /// Approximate size of all entries.
    bytes: usize,
    /// The UID of the controller of each Secret.
    owners: HashMap<Arc<str>, Arc<str>>,
    /// The Secrets of each object.
    secrets: HashMap<Arc<str>, BTreeMap<Arc<str>, IndexedSecret>>,
}

/// What is kept of a Secret, without its data.
#[derive(Clone, Debug)]
pub struct IndexedSecret {
    pub version: Version,
    /// For a machine config: the machine, and what annotations say about it.
    pub mark: Option<Box<(String, Mark)>>,
}

impl IndexedSecret {
    /// Approximate size of the entry under this owner and name, in bytes.
    fn size(&self, owner: &str, name: &str) -> usize {
        let mark = self.mark.as_deref();
        let mark = mark.map_or(0, |(machine, mark)| machine.len() + mark.size());
        ENTRY + owner.len() + name.len() + mark
    }
}

/// UID and resource version.
pub type Version = (Option<String>, Option<String>);

/// The version of an object.
pub fn version(object: &impl ResourceExt) -> Version {
    (object.uid(), object.resource_version())
}

impl SecretIndex {
    /// Creates the index for a watch that selects this label.
    pub fn new(label: &'static str) -> Self {
        Self {
            label,
            namespaces: Mutex::default(),
        }
    }

    /// The Secrets that the object with UID `owner` controls, by name. `None` until the watch has listed all Secrets, also
    /// after an interruption, and if there are too many.
    pub fn of(&self, namespace: &str, owner: &str) -> Option<BTreeMap<Arc<str>, IndexedSecret>> {
        let namespaces = self.lock();
        let namespace = namespaces.get(namespace).filter(|found| found.complete)?;
        Some(namespace.secrets.get(owner).cloned().unwrap_or_default())
    }

    /// Like [`of`](Self::of), but only the versions.
    pub fn versions(&self, namespace: &str, owner: &str) -> Option<BTreeMap<String, Version>> {
        let secrets = self.of(namespace, owner)?.into_iter();
        let versions = secrets.map(|(name, secret)| (name.to_string(), secret.version));
        Some(versions.collect())
    }

    /// Like [`of`](Self::of), but only the marks of machine configs, by machine.
    pub fn marks(&self, namespace: &str, owner: &str) -> Option<BTreeMap<String, Mark>> {
        let secrets = self.of(namespace, owner)?.into_values();
        let marks = secrets.filter_map(|secret| secret.mark);
        Some(marks.map(|mark| *mark).collect())
    }

    /// Processes an event of the watch.
    pub fn note(&self, namespace: &str, event: &Event<PartialObjectMeta<Secret>>) {
        let mut namespaces = self.lock();
        let seen = namespaces.entry(namespace.to_owned()).or_default();
        match event {
            Event::Init => *seen = Namespace::default(),
            Event::InitDone => seen.complete = !seen.is_full,
            Event::Delete(secret) => seen.remove(&secret.name_any()),
            Event::InitApply(secret) | Event::Apply(secret) => {
                seen.remove(&secret.name_any());
                if secret.labels().contains_key(self.label)
                    && let Some(controller) = controller_of(secret.meta())
                    && is_controlled_by_uid(secret.meta(), &controller.uid)
                {
                    seen.insert(controller, secret);
                    self.check(namespace, seen);
                }
            }
        }
    }

    /// Drops all entries if they take too much memory: users determine how many Secrets there are,
    /// and how long their names are.
    fn check(&self, namespace: &str, seen: &mut Namespace) {
        if seen.bytes <= Bound::IndexedBytes.limit() {
            return;
        }
        *seen = Namespace {
            is_full: true,
            ..Namespace::default()
        };
        let label = self.label;
        tracing::warn!(
            namespace,
            label,
            "too many Secrets of Seedbed's objects to remember them"
        );
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Namespace>> {
        self.namespaces
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Namespace {
    fn insert(&mut self, controller: &OwnerReference, secret: &PartialObjectMeta<Secret>) {
        if self.is_full {
            return;
        }
        let seen = IndexedSecret {
            version: version(secret),
            mark: marked(&controller.name, secret).map(Box::new),
        };
        let owner = controller.uid.as_str();
        let name: Arc<str> = secret.name_any().into();
        let known = self.secrets.get_key_value(owner);
        let owner: Arc<str> = known.map_or_else(|| owner.into(), |(owner, _)| Arc::clone(owner));
        self.bytes += seen.size(&owner, &name);
        let secrets = self.secrets.entry(Arc::clone(&owner)).or_default();
        secrets.insert(Arc::clone(&name), seen);
        self.owners.insert(name, owner);
    }

    fn remove(&mut self, secret: &str) {
        let Some(owner) = self.owners.remove(secret) else {
            return;
        };
        if let Some(secrets) = self.secrets.get_mut(&owner) {
            let gone = secrets.remove(secret);
            self.bytes -= gone.map_or(0, |gone| gone.size(&owner, secret));
            if secrets.is_empty() {
                self.secrets.remove(&owner);
            }
        }
    }
}

/// The indexes of all controllers.
pub struct SecretIndexes {
    /// For ControlPlanes: all their Secrets.
    pub control_planes: SecretIndex,
    /// For stacked EtcdClusters: the machine configs of their ControlPlanes.
    pub stacked: SecretIndex,
    /// For EtcdClusters on their own machines: all their Secrets.
    pub etcd_clusters: SecretIndex,
    /// For NodePools: all their Secrets.
    pub node_pools: SecretIndex,
}

impl Default for SecretIndexes {
    fn default() -> Self {
        Self {
            control_planes: SecretIndex::new(names::LABEL_CONTROL_PLANE),
            stacked: SecretIndex::new(names::LABEL_CONTROL_PLANE),
            etcd_clusters: SecretIndex::new(names::LABEL_ETCD_CLUSTER),
            node_pools: SecretIndex::new(names::LABEL_NODE_POOL),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn secret(name: &str, owner: &str, version: &str, annotations: &Value) -> Metadata {
        serde_json::from_value(json!({"metadata": {
            "name": name, "uid": format!("uid-{name}"), "resourceVersion": version,
            "labels": {"seedbed.dev/control-plane": "a", "seedbed.dev/machine": "cp-1"},
            "ownerReferences": [{"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
                "name": "a", "uid": owner, "controller": true,
                "blockOwnerDeletion": true}],
            "annotations": annotations}}))
        .expect("metadata")
    }

    type Metadata = PartialObjectMeta<Secret>;

    /// Whether an entry of this size is kept, for the table of bounds.
    pub fn are_indexed(bytes: usize) -> bool {
        let seen = SecretIndex::new(names::LABEL_CONTROL_PLANE);
        let owner = "u".repeat(bytes - ENTRY - "a-ca".len());
        let ca = secret("a-ca", &owner, "1", &json!({}));
        // A deleted Secret takes no room.
        for event in [
            Event::Init,
            Event::InitApply(ca.clone()),
            Event::Delete(ca.clone()),
            Event::InitApply(ca),
            Event::InitDone,
        ] {
            seen.note("ns", &event);
        }
        seen.of("ns", &owner).is_some()
    }

    fn of(seen: &SecretIndex, owner: &str) -> Option<Vec<(String, String)>> {
        let secrets = seen.of("ns", owner)?.into_iter();
        let version = |secret: IndexedSecret| secret.version.1.unwrap_or_default();
        Some(
            secrets
                .map(|(name, secret)| (name.to_string(), version(secret)))
                .collect(),
        )
    }

    fn pairs(expected: &[(&str, &str)]) -> Option<Vec<(String, String)>> {
        let owned = |(name, version): &(&str, &str)| ((*name).to_owned(), (*version).to_owned());
        Some(expected.iter().map(owned).collect())
    }

    #[test]
    fn it_follows_the_watch() {
        let none = json!({});
        let seen = SecretIndex::new(names::LABEL_CONTROL_PLANE);
        assert_eq!(of(&seen, "a"), None, "nothing was listed yet");
        seen.note("ns", &Event::Init);
        seen.note("ns", &Event::InitApply(secret("a-ca", "a", "1", &none)));
        assert_eq!(of(&seen, "a"), None, "not all was listed yet");
        seen.note("ns", &Event::InitDone);
        assert_eq!(of(&seen, "a"), pairs(&[("a-ca", "1")]));
        assert_eq!(of(&seen, "b"), pairs(&[]));
        assert!(seen.of("elsewhere", "a").is_none());

        seen.note("ns", &Event::Apply(secret("a-cp-1", "a", "2", &none)));
        seen.note("ns", &Event::Apply(secret("a-ca", "a", "3", &none)));
        assert_eq!(of(&seen, "a"), pairs(&[("a-ca", "3"), ("a-cp-1", "2")]));
        // Anybody can write labels, so a Secret without our owner reference does not count.
        let mut twin = secret("a-cp-9", "a", "7", &none);
        twin.metadata.owner_references = None;
        seen.note("ns", &Event::Apply(twin));
        assert_eq!(of(&seen, "a"), pairs(&[("a-ca", "3"), ("a-cp-1", "2")]));
        // The Secret now belongs to another object.
        seen.note("ns", &Event::Apply(secret("a-ca", "b", "4", &none)));
        assert_eq!(of(&seen, "a"), pairs(&[("a-cp-1", "2")]));
        assert_eq!(of(&seen, "b"), pairs(&[("a-ca", "4")]));
        seen.note("ns", &Event::Delete(secret("a-cp-1", "a", "5", &none)));
        assert_eq!(of(&seen, "a"), pairs(&[]));

        // The watch starts again, and the Secret was deleted meanwhile.
        seen.note("ns", &Event::Init);
        assert_eq!(of(&seen, "b"), None);
        seen.note("ns", &Event::InitDone);
        assert_eq!(of(&seen, "b"), pairs(&[]));
    }

    #[test]
    fn marks_are_those_of_machine_configs() {
        let lost = json!({"seedbed.dev/machine-lost": "burnt"});
        let seen = SecretIndex::new(names::LABEL_CONTROL_PLANE);
        for event in [Event::Init, Event::InitDone] {
            seen.note("ns", &event);
        }
        for name in ["a-cp-1", "by-hand"] {
            seen.note("ns", &Event::Apply(secret(name, "a", "1", &lost)));
        }
        let found = seen.of("ns", "a").expect("listed");
        let mark = found["a-cp-1"].mark.as_ref().expect("a mark");
        assert_eq!(mark.0, "cp-1");
        assert_eq!(mark.1.lost.as_deref(), Some("burnt"));
        assert!(found["by-hand"].mark.is_none(), "it has another name");
    }
}
