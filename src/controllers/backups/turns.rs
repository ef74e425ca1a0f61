//! How many backups run at a time. Each takes some 25 MiB, and a slow store keeps its turn for long.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A namespace cannot take all turns of the operator, nor one of its servers all turns of the namespace.
const PER_SERVER: usize = 1;
const PER_NAMESPACE: usize = 2;
const PER_OPERATOR: usize = 6;

/// The queues by namespace and server, by namespace, and by nothing.
#[derive(Default)]
pub(crate) struct Turns(Mutex<BTreeMap<Vec<String>, Weak<Semaphore>>>);

impl Turns {
    fn queue(&self, key: &[&str], turns: usize) -> Arc<Semaphore> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        queues.retain(|_, queue| queue.strong_count() > 0);
        let known = queues
            .entry(key.iter().map(ToString::to_string).collect())
            .or_default();
        known.upgrade().unwrap_or_else(|| {
            let new = Arc::new(Semaphore::new(turns));
            *known = Arc::downgrade(&new);
            new
        })
    }

    /// Waits for a turn, which lasts until the result is dropped.
    pub async fn wait(&self, namespace: &str, server: &str) -> Vec<OwnedSemaphorePermit> {
        let key = [namespace, server];
        let mut turn = Vec::new();
        for (parts, turns) in [(2, PER_SERVER), (1, PER_NAMESPACE), (0, PER_OPERATOR)] {
            turn.extend(self.queue(&key[..parts], turns).acquire_owned().await.ok());
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn stores_that_hang_hold_up_no_other_namespace() {
        let turns = Turns::default();
        let turn = |namespace, server| turns.wait(namespace, server).now_or_never();
        let first = turn("slow", "a").unwrap();
        assert!(turn("slow", "a").is_none());
        let _second = turn("slow", "b").unwrap();
        assert!(turn("slow", "c").is_none());
        assert!(turn("other", "a").is_some());
        drop(first);
        assert!(turn("slow", "c").is_some());
    }
}
