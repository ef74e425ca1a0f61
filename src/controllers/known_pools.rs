//! NodePools as the watch reports them: which exist, and which were deleted. They have no finalizer: after a deletion, the
//! ControlPlane cleans up what the pool has left in the workload cluster.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use kube::ResourceExt;
use kube::runtime::reflector::Store;
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::crd::NodePool;

/// Deleted pools that are remembered per namespace. The deletion of an older one counts as not seen.
const REMEMBERED: usize = 1024;

/// The pools of each namespace.
#[derive(Default)]
pub struct KnownPools(Mutex<HashMap<String, Pools>>);

#[derive(Default)]
struct Pools {
    /// By UID.
    existing: HashMap<String, ExistingPool>,
    count: u64,
    deleted: VecDeque<String>,
    /// The objects, as their own controller has them.
    store: Option<Store<Guarded<NodePool>>>,
    /// The causes in the status of each pool, by UID.
    causes: HashMap<String, Vec<(String, Option<String>)>>,
}

/// A NodePool that exists, and is not being deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingPool {
    pub uid: String,
    pub name: String,
    /// The ControlPlane that it refers to; `None` if that cannot be read.
    pub joins: Option<String>,
}

impl From<&Guarded<NodePool>> for ExistingPool {
    fn from(pool: &Guarded<NodePool>) -> Self {
        let read = pool.object.as_ref().ok();
        Self {
            uid: pool.uid().unwrap_or_default(),
            name: pool.name_any(),
            joins: read.map(|pool| pool.spec.control_plane_ref.name.clone()),
        }
    }
}

impl KnownPools {
    /// Notes that the watch starts to list all pools.
    pub fn begins(&self, namespace: &str) {
        self.with(namespace, |pools| {
            pools.existing.clear();
            pools.causes.clear();
        });
    }

    /// Notes that the watch has started again, and may have missed deletions.
    pub fn missed(&self, namespace: &str) {
        self.with(namespace, |pools| pools.count = pools.count.wrapping_add(1));
    }

    /// Notes that a pool was deleted, or is being deleted.
    pub fn deleted(&self, namespace: &str, uid: &str, pool: String) {
        self.with(namespace, |pools| {
            pools.existing.remove(uid);
            pools.causes.remove(uid);
            pools.count = pools.count.wrapping_add(1);
            pools.deleted.retain(|known| *known != pool);
            pools.deleted.push_back(pool);
            if pools.deleted.len() > REMEMBERED {
                pools.deleted.pop_front();
            }
        });
    }

    /// Notes that a pool exists, possibly again under the same name.
    pub fn exists(&self, namespace: &str, pool: ExistingPool) {
        self.with(namespace, |pools| {
            pools.deleted.retain(|known| *known != pool.name);
            pools.existing.insert(pool.uid.clone(), pool);
        });
    }

    /// A text that changes whenever pools were deleted, or may have been.
    pub fn count(&self, namespace: &str) -> String {
        self.with(namespace, |pools| pools.count.to_string())
    }

    /// Names of pools whose deletion this process has seen.
    pub fn seen_deleted(&self, namespace: &str) -> BTreeSet<String> {
        self.with(namespace, |pools| pools.deleted.iter().cloned().collect())
    }

    /// The pools that exist. Some may be missing, and others may be gone: this only shows that there is nothing to do.
    pub fn existing(&self, namespace: &str) -> Vec<ExistingPool> {
        self.with(namespace, |pools| {
            pools.existing.values().cloned().collect()
        })
    }

    /// Notes the causes in the status of a pool. Returns whether they have changed.
    pub(crate) fn has_news(&self, namespace: &str, pool: &NodePool) -> bool {
        let findings = pool.status.iter().flat_map(|status| &status.findings);
        let causes = Vec::from_iter(
            findings.map(|finding| (finding.reason.clone(), finding.machine.clone())),
        );
        self.with(namespace, |pools| {
            let before = pools
                .causes
                .insert(pool.uid().unwrap_or_default(), causes.clone());
            before.unwrap_or_default() != causes
        })
    }

    /// Notes where the controller of the pools keeps them.
    pub(crate) fn attach(&self, namespace: &str, store: Store<Guarded<NodePool>>) {
        self.with(namespace, |pools| pools.store = Some(store));
    }

    /// The pools of a ControlPlane by name, for its diagnosis. Nothing is decided by them.
    pub(crate) fn of(&self, namespace: &str, control_plane: &str) -> Vec<Arc<Guarded<NodePool>>> {
        let store = self.with(namespace, |pools| pools.store.clone());
        let mut pools = store.map(|store| store.state()).unwrap_or_default();
        pools.retain(|pool| {
            pool.object
                .as_ref()
                .is_ok_and(|pool| pool.spec.control_plane_ref.name == control_plane)
        });
        pools.sort_by_key(|pool| pool.name_any());
        pools
    }

    /// Whether [`Self::of`] knows all pools of this namespace.
    pub(crate) fn are_listed(&self, namespace: &str) -> bool {
        let store = self.with(namespace, |pools| pools.store.clone());
        store.is_some_and(|store| matches!(store.wait_until_ready().now_or_never(), Some(Ok(()))))
    }

    fn with<T>(&self, namespace: &str, work: impl FnOnce(&mut Pools) -> T) -> T {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        work(all.entry(namespace.to_owned()).or_default())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A pool of the ControlPlane `prod`. Its UID is its name.
    pub fn pool(name: &str) -> ExistingPool {
        ExistingPool {
            uid: name.to_owned(),
            name: name.to_owned(),
            joins: Some("prod".to_owned()),
        }
    }

    #[test]
    fn a_deletion_is_remembered_until_the_pool_is_there_again() {
        let pools = KnownPools::default();
        pools.missed("a");
        assert_eq!(pools.seen_deleted("a"), BTreeSet::new());
        for name in ["web", "db", "web"] {
            pools.deleted("a", name, name.to_owned());
        }
        assert_eq!(pools.count("a"), "4");
        pools.exists("a", pool("web"));
        assert_eq!(pools.seen_deleted("a"), BTreeSet::from(["db".to_owned()]));
        assert_eq!(pools.seen_deleted("b"), BTreeSet::new());
        for number in 0..REMEMBERED {
            pools.deleted("a", "", format!("pool-{number}"));
        }
        let seen = pools.seen_deleted("a");
        assert!(seen.len() == REMEMBERED && !seen.contains("db"));
    }

    #[test]
    fn a_pool_exists_until_it_is_deleted_or_missing_from_a_new_list() {
        let pools = KnownPools::default();
        for name in ["web", "db"] {
            pools.exists("a", pool(name));
        }
        pools.deleted("a", "db", "db".to_owned());
        assert_eq!(pools.existing("a"), [pool("web")]);
        assert!(pools.existing("b").is_empty());
        pools.begins("a");
        assert!(pools.existing("a").is_empty());
    }
}
