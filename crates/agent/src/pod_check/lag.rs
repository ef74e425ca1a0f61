//! Whether this Node knows the newest Service of the check, and whether the cluster's DNS knows its name.

use std::io;
use std::path::Path;
use std::time::Duration;

use seedbed_core::workload::pod_check::canary::{FOLDER, KEY, Target};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::fails;

/// So many rounds take most of a minute. A busy kube-proxy needs less, and so does a cache that has been asked too early.
const MISSES: u32 = 9;
/// One pod of CoreDNS may lag alone, and each lookup asks only one.
const LOOKUPS: usize = 16;
/// Less than the resolver's own timeout, so that an error is an answer.
const ANSWER: Duration = Duration::from_millis(800);

#[derive(Default)]
pub(super) struct Lags {
    pub service: Lag,
    pub name: Lag,
}

impl Lags {
    pub(super) async fn try_newest(&mut self) {
        let text = std::fs::read(Path::new(FOLDER).join(KEY)).unwrap_or_default();
        let Ok(target) = serde_json::from_slice::<Target>(&text) else {
            *self = Self::default();
            return;
        };
        if !self.service.knows(&target.service) {
            let has_failed = fails(1, || TcpStream::connect(target.address)).await;
            self.service.note(&target.service, !has_failed);
        }
        if let Some(name) = &target.name
            && !self.name.knows(name)
            && let Some(is_known) = all_resolve(|| lookup_host((name.as_str(), 0))).await
        {
            self.name.note(name, is_known);
        }
    }
}

/// `None`: a server is silent, which says nothing of what it knows.
async fn all_resolve<T, F: Future<Output = io::Result<T>>>(lookup: impl Fn() -> F) -> Option<bool> {
    for _ in 0..LOOKUPS {
        if timeout(ANSWER, lookup()).await.ok()?.is_err() {
            return Some(false);
        }
    }
    Some(true)
}

#[derive(Default)]
pub(super) struct Lag {
    /// It is not tried again: the operator deletes it later, or stops, and its API servers may go.
    last_known: Option<String>,
    misses: u32,
}

impl Lag {
    fn knows(&self, target: &str) -> bool {
        self.last_known.as_deref() == Some(target)
    }

    fn note(&mut self, target: &str, is_known: bool) {
        if is_known {
            self.last_known = Some(target.to_owned());
            self.misses = 0;
        } else {
            self.misses = self.misses.saturating_add(1);
        }
    }

    pub(super) fn has_lasted(&self) -> bool {
        self.misses >= MISSES
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn a_lag_counts_once_it_has_lasted_and_until_a_target_is_known() {
        let mut lag = Lag::default();
        lag.note("first", true);
        for _ in 0..MISSES {
            assert!(!lag.has_lasted());
            lag.note("second", false);
        }
        lag.note("third", false);
        assert!(lag.has_lasted() && !lag.knows("third"));
        lag.note("third", true);
        assert!(!lag.has_lasted() && lag.knows("third"));
    }

    #[tokio::test(start_paused = true)]
    async fn one_stale_server_among_others_is_noticed_and_a_silent_one_is_not_blamed() {
        let asked = Cell::new(0);
        let every_third_is_stale = || {
            asked.set(asked.get() + 1);
            let is_stale = asked.get() % 3 == 0;
            ready(if is_stale {
                Err(io::Error::other("no such name"))
            } else {
                Ok(())
            })
        };
        assert_eq!(all_resolve(every_third_is_stale).await, Some(false));
        assert_eq!(all_resolve(|| ready(Ok(()))).await, Some(true));
        assert_eq!(all_resolve(pending::<io::Result<()>>).await, None);
    }
}
