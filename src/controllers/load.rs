//! Bounds how much work runs at the same time if users determine its size: reading what specs refer to, rendering, generating
//! keys, and connecting to machines outside of reconciles.
//!
//! Computations never block the executor, so the lease is renewed and others are served however long they take. Few run at
//! once, so memory stays bounded however many objects need them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use kube::ResourceExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinError;

/// Concurrent computations.
const COMPUTATIONS: usize = 3;
/// Concurrent threads that generate keys.
const KEY_MAKERS: usize = 3;
/// Concurrent reads of objects whose size users determine.
const READS: usize = 2;
/// Permits of each sort that one namespace may hold. Computations and keys may take as long as users like, so one
/// permit is left for other namespaces.
const OF_ONE_NAMESPACE: usize = 2;
/// Concurrent connections to machines outside of reconciles. A silent machine holds one for seconds.
const CONNECTIONS: usize = 32;
/// How many of these connections one namespace may hold.
const CONNECTIONS_OF_ONE_NAMESPACE: usize = 8;

/// Permits for work whose size users determine.
pub struct Load {
    computations: Permits,
    keys: Permits,
    reads: Permits,
    connections: Permits,
    /// Work blocks the executor instead of going to other threads.
    is_inline: bool,
}

impl Default for Load {
    fn default() -> Self {
        Self {
            computations: Permits::new(COMPUTATIONS, OF_ONE_NAMESPACE),
            keys: Permits::new(KEY_MAKERS, OF_ONE_NAMESPACE),
            reads: Permits::new(READS, OF_ONE_NAMESPACE),
            connections: Permits::new(CONNECTIONS, CONNECTIONS_OF_ONE_NAMESPACE),
            is_inline: false,
        }
    }
}

impl Load {
    /// Keeps all work on the caller's thread. Scenarios need that for paused time, and for the same order in every run.
    pub(super) fn inline() -> Self {
        Self {
            is_inline: true,
            ..Self::default()
        }
    }

    /// Waits for a permit to read objects of any size in the namespace of `object`.
    pub async fn read(&self, object: &impl ResourceExt) -> Option<Permit> {
        self.reads.one(object.namespace().unwrap_or_default()).await
    }

    /// Waits for a permit to connect to a machine in `namespace` outside of a reconcile.
    pub async fn connect(&self, namespace: &str) -> Option<Permit> {
        self.connections.one(namespace.to_owned()).await
    }

    /// Runs `work` for `object` once there is a permit, without blocking the executor.
    pub async fn compute<T>(&self, object: &impl ResourceExt, work: impl FnOnce() -> T) -> T {
        let namespace = object.namespace().unwrap_or_default();
        let permit = self.computations.one(namespace).await;
        let done = match self.is_inline {
            true => work(),
            false => tokio::task::block_in_place(work),
        };
        drop(permit);
        done
    }

    /// Generates keys for an object in `namespace` once there is a permit. If the caller stops waiting before that, `work`
    /// never runs. Once started, it keeps its permit until it ends.
    ///
    /// # Errors
    /// The work panicked, or the operator is stopping.
    pub async fn make_keys<T: Send + 'static>(
        &self,
        namespace: &str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let permit = self.keys.one(namespace.to_owned()).await;
        let making = self.blocking(move || {
            let made = work();
            drop(permit);
            made
        });
        making.await
    }

    /// Runs `work` on a thread that may block, without a permit.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        match self.is_inline {
            true => Ok(work()),
            false => tokio::task::spawn_blocking(work).await,
        }
    }
}

/// One queue for all namespaces, and one in front of it per namespace, both first come, first served. Each namespace has at
/// most `of_one_namespace` places in the common queue, so others wait only for work that is running, not for all that is due.
struct Permits {
    common: Arc<Semaphore>,
    of_one_namespace: usize,
    /// One per watched namespace.
    namespaces: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// The right to do one piece of work. Dropping it releases the common part first.
pub struct Permit {
    _common: OwnedSemaphorePermit,
    _namespace: OwnedSemaphorePermit,
}

impl Permits {
    fn new(count: usize, of_one_namespace: usize) -> Self {
        Self {
            common: Arc::new(Semaphore::new(count)),
            of_one_namespace,
            namespaces: Mutex::default(),
        }
    }

    /// Never `None`: the semaphores are never closed.
    async fn one(&self, namespace: String) -> Option<Permit> {
        let own = {
            let mut all = self
                .namespaces
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            let own = all
                .entry(namespace)
                .or_insert_with(|| Arc::new(Semaphore::new(self.of_one_namespace)));
            Arc::clone(own)
        };
        let of_namespace = own.acquire_owned().await.ok()?;
        let common = Arc::clone(&self.common).acquire_owned().await.ok()?;
        Some(Permit {
            _common: common,
            _namespace: of_namespace,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;
    use std::time::Duration;

    use k8s_openapi::api::core::v1::ConfigMap;

    use super::*;

    fn object(namespace: &str) -> ConfigMap {
        let mut object = ConfigMap::default();
        object.metadata.namespace = Some(namespace.to_owned());
        object
    }

    /// However much is due in one namespace, work of another one starts right after what is running.
    #[tokio::test(start_paused = true)]
    async fn a_namespace_waits_only_for_what_runs_already() {
        let load = Arc::new(Load::default());
        let (done, mut order) = tokio::sync::mpsc::unbounded_channel();
        for namespace in ["crowded"; 50].into_iter().chain(["calm"]) {
            let (load, done) = (Arc::clone(&load), done.clone());
            tokio::spawn(async move {
                let permit = load.read(&object(namespace)).await;
                tokio::time::sleep(Duration::from_secs(1)).await;
                drop(permit);
                done.send(namespace)
            });
            tokio::task::yield_now().await;
        }
        drop(done);
        let mut served = Vec::new();
        while let Some(namespace) = order.recv().await {
            served.push(namespace);
        }
        assert_eq!(served.len(), 51);
        let place = served.iter().position(|namespace| *namespace == "calm");
        assert!(place <= Some(2 * READS), "{place:?}");
    }

    /// Work that ends when the sender of `ended` is dropped.
    fn endless(
        begun: &Arc<AtomicUsize>,
        ended: &Arc<Mutex<mpsc::Receiver<()>>>,
    ) -> impl FnOnce() + Send + use<> {
        let (begun, ended) = (Arc::clone(begun), Arc::clone(ended));
        move || {
            begun.fetch_add(1, Ordering::SeqCst);
            let _ = ended.lock().map(|ended| ended.recv());
        }
    }

    /// While computations and keys of one namespace never end, timers fire and other namespaces are served.
    #[test]
    fn endless_work_keeps_nobody_else_waiting() {
        let (release, ended) = mpsc::channel();
        let (ended, begun) = (Arc::new(Mutex::new(ended)), Arc::default());
        let executor = seedbed_clients::runtime::executor().unwrap();
        executor.block_on(async {
            let load = Arc::new(Load::default());
            for _ in 0..8 {
                let (making, work) = (Arc::clone(&load), endless(&begun, &ended));
                tokio::spawn(async move { making.make_keys("x", work).await });
                let (computing, work) = (Arc::clone(&load), endless(&begun, &ended));
                tokio::spawn(async move { computing.compute(&object("x"), work).await });
            }
            let others = tokio::spawn(async move {
                while begun.load(Ordering::SeqCst) < 2 * OF_ONE_NAMESPACE {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                load.compute(&object("y"), || ()).await;
                load.make_keys("y", || ()).await.unwrap();
                begun.load(Ordering::SeqCst)
            });
            let begun = tokio::time::timeout(Duration::from_secs(10), others).await;
            assert_eq!(begun.unwrap().unwrap(), 2 * OF_ONE_NAMESPACE);
            drop(release);
        });
    }

    /// After a deadline, the next reconcile requests the same keys again. The queue would grow for
    /// as long as the object exists.
    #[tokio::test]
    async fn keys_that_nobody_waits_for_are_not_begun() {
        let (release, ended) = mpsc::channel();
        let (ended, begun) = (Arc::new(Mutex::new(ended)), Arc::default());
        let load = Load::default();
        for _ in 0..20 {
            let given_up = pin!(load.make_keys("x", endless(&begun, &ended)));
            assert!(futures::poll!(given_up).is_pending());
        }
        drop(release);
        load.make_keys("x", || ()).await.unwrap();
        assert!(begun.load(Ordering::SeqCst) <= OF_ONE_NAMESPACE);
    }
}
