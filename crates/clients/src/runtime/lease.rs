//! Which replica may write: leader election on a `coordination.k8s.io/v1` Lease.
//!
//! Every write to the Lease is a `create`, or a `replace` with the resourceVersion that was read,
//! so only one of two competing candidates succeeds. A candidate takes over a lease whose record
//! has not changed for the lease duration, measured on the candidate's *own* monotonic clock. As in
//! client-go, the times in the record do not count. A leader counts its term from before it sent
//! the winning write, and stops `lease_duration - renew_deadline` before anybody else may start.

mod decide;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

pub use decide::{Candidate, Decision, Observed, Timings, TimingsError, decide};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Api, PostParams};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::clock::Clock;

/// Why leadership ended, or never began.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// The lease was not renewed in time, or somebody else holds it.
    #[error("leadership of lease {namespace}/{name} is lost: {because}")]
    Lost {
        /// Namespace of the Lease.
        namespace: String,
        /// Name of the Lease.
        name: String,
        /// Reason in words: the renewal was late, or another replica holds the lease.
        because: &'static str,
    },
    /// The task that renews the lease died.
    #[error("the task that renews the lease died")]
    TaskDied(#[source] tokio::task::JoinError),
}

/// The Lease of this operator, as `namespace/name`. Statuses name it, so that readers can tell whether an operator runs.
#[doc(hidden)]
pub static OWN: std::sync::OnceLock<String> = std::sync::OnceLock::new();

/// Whether this process leads now. Clones share the answer.
#[derive(Clone, Debug)]
pub struct Leadership {
    clock: Clock,
    /// End of the term, in microseconds on the monotonic clock; 0 when not leading.
    until: Arc<AtomicU64>,
}

impl Leadership {
    /// Not leading, until an [`Elector`] with this handle wins.
    pub fn none(clock: Clock) -> Self {
        Self {
            clock,
            until: Arc::default(),
        }
    }

    /// True while this process holds the lease. Turns false by itself when a renewal is late, so a
    /// process that was paused notices before its next write.
    pub fn is_held(&self) -> bool {
        !self.left().is_zero()
    }

    /// What is left of the term; zero when not leading.
    #[doc(hidden)]
    pub fn left(&self) -> Duration {
        let until = Duration::from_micros(self.until.load(Ordering::Acquire));
        until.saturating_sub(self.clock.monotonic())
    }

    /// [`Self::is_held`] as a function, for code that changes something other than objects of the seed.
    pub fn fence(&self) -> Fence {
        let held = self.clone();
        Arc::new(move || held.is_held())
    }

    #[doc(hidden)]
    pub fn set(&self, until: Option<Duration>) {
        let micros = until.map_or(0, |until| {
            u64::try_from(until.as_micros()).unwrap_or(u64::MAX)
        });
        self.until.store(micros, Ordering::Release);
    }
}

/// Returns whether this process may make changes now.
pub type Fence = Arc<dyn Fn() -> bool + Send + Sync>;

/// One candidate for one Lease.
pub struct Elector {
    api: Api<Lease>,
    namespace: String,
    name: String,
    candidate: Candidate,
    clock: Clock,
    leadership: Leadership,
    refusals: Arc<Notify>,
}

impl Elector {
    /// A candidate named `identity`, which must be unique to this process.
    pub fn new(
        client: kube::Client,
        namespace: &str,
        name: &str,
        identity: &str,
        timings: Timings,
        leadership: Leadership,
    ) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            candidate: Candidate::new(identity, timings),
            clock: leadership.clock.clone(),
            leadership,
            refusals: Arc::default(),
        }
    }

    /// Lets the holder keep the Lease while nobody can write it, as when etcd is full. All candidates need this setting.
    pub(crate) fn sticky(mut self) -> Self {
        self.candidate = self.candidate.sticky();
        self
    }

    /// Notified whenever the Lease is free, and this candidate cannot write it.
    #[doc(hidden)]
    pub fn refusals(&self) -> Arc<Notify> {
        Arc::clone(&self.refusals)
    }

    /// Waits until this candidate leads, runs `work`, and releases the lease when that ends.
    ///
    /// Returns `None` if `shutdown` comes first. If leadership is lost, `work` is dropped at an
    /// `await` and the error is returned: the process should then exit.
    pub async fn lead<W: Future>(
        mut self,
        shutdown: &CancellationToken,
        work: impl FnOnce() -> W,
    ) -> Result<Option<W::Output>, LeaseError> {
        if !self.acquire(shutdown).await {
            return Ok(None);
        }
        let stop = CancellationToken::new();
        // A task of its own, so that a reconcile that blocks its thread does not delay renewals.
        let mut renewals = tokio::spawn(self.hold(stop.clone()));
        let done = tokio::select! {
            ended = &mut renewals => {
                ended.map_err(LeaseError::TaskDied)??;
                return Ok(None);
            }
            done = work() => done,
        };
        stop.cancel();
        renewals.await.map_err(LeaseError::TaskDied)??;
        Ok(Some(done))
    }

    /// Competes until this candidate has the lease (true) or `shutdown` comes (false).
    async fn acquire(&mut self, shutdown: &CancellationToken) -> bool {
        tracing::info!(
            lease = self.name,
            identity = self.candidate.identity(),
            "waiting for leadership"
        );
        loop {
            let pause = match self.attempt().await {
                Ok(None) => return true,
                Ok(Some(wait)) => wait.min(self.candidate.timings().retry_period),
                Err(error) => {
                    tracing::warn!(lease = self.name, %error, "cannot compete for the lease");
                    self.candidate.timings().retry_period
                }
            };
            // Jitter keeps candidates that started together from colliding on every round.
            let pause = pause.mul_f64(1.0 + 0.2 * rand::random::<f64>());
            tokio::select! {
                () = shutdown.cancelled() => return false,
                () = sleep(pause) => {}
            }
        }
    }

    /// Reads the lease, and acquires it if it is free. Returns `None` on success, else how long to wait.
    async fn attempt(&mut self) -> Result<Option<Duration>, AttemptError> {
        self.read().await?;
        match self.candidate.decide(self.clock.monotonic()) {
            Decision::Acquire => {
                let won = self
                    .write()
                    .await
                    .inspect_err(|_| self.refusals.notify_waiters())?;
                Ok((!won).then_some(self.candidate.timings().retry_period))
            }
            Decision::Wait(remaining) => Ok(Some(remaining)),
            Decision::Renew | Decision::Yield(_) => Ok(Some(Duration::ZERO)),
        }
    }

    /// Renews the lease until `stop`, then releases it. Fails when leadership is lost.
    async fn hold(mut self, stop: CancellationToken) -> Result<(), LeaseError> {
        tracing::info!(lease = self.name, "leading");
        loop {
            tokio::select! {
                () = stop.cancelled() => {
                    self.release().await;
                    return Ok(());
                }
                () = sleep(self.candidate.timings().retry_period) => {}
            }
            if let Decision::Yield(because) = self.candidate.decide(self.clock.monotonic()) {
                return Err(self.lost(because));
            }
            let renewed = match self.write().await {
                // Somebody changed the lease. Read it, and retry at once if it is still ours.
                Ok(false) => match self.read().await {
                    Ok(()) => match self.candidate.decide(self.clock.monotonic()) {
                        Decision::Yield(because) => return Err(self.lost(because)),
                        _ => self.write().await.map(drop),
                    },
                    Err(error) => Err(error),
                },
                Ok(true) => Ok(()),
                Err(error) => Err(error),
            };
            if let Err(error) = renewed {
                tracing::warn!(lease = self.name, %error, "cannot renew the lease");
            }
        }
    }

    async fn read(&mut self) -> Result<(), AttemptError> {
        let lease = self.within_deadline(self.api.get_opt(&self.name)).await?;
        self.candidate.observe(lease, self.clock.monotonic());
        Ok(())
    }

    /// Acquires or renews the lease as it was last read. Returns false if it has changed since.
    async fn write(&mut self) -> Result<bool, AttemptError> {
        let desired = self.candidate.desired(&self.name, self.clock.now());
        let sent_at = self.clock.monotonic();
        let params = PostParams::default();
        let written = match desired.metadata.resource_version {
            Some(_) => {
                let replace = self.api.replace(&self.name, &params, &desired);
                self.within_deadline(replace).await
            }
            None => {
                self.within_deadline(self.api.create(&params, &desired))
                    .await
            }
        };
        match written {
            Ok(lease) if self.candidate.has_to_challenge() => {
                self.candidate.observe(Some(lease), self.clock.monotonic());
                Ok(false)
            }
            Ok(lease) => {
                self.candidate.won(lease, sent_at);
                self.leadership.set(self.candidate.leading_until());
                Ok(true)
            }
            Err(AttemptError::Api(kube::Error::Api(status)))
                if status.is_conflict() || status.is_not_found() || status.is_already_exists() =>
            {
                Ok(false)
            }
            Err(error) if self.candidate.is_unchallenged() => {
                tracing::warn!(lease = self.name, %error, "cannot write the lease, and reads it instead");
                let sent_at = self.clock.monotonic();
                self.read().await?;
                self.candidate.confirm(sent_at);
                self.leadership.set(self.candidate.leading_until());
                Ok(self.candidate.is_unchallenged())
            }
            Err(error) => Err(error),
        }
    }

    /// Releases the lease, so that the next candidate need not wait until it expires.
    async fn release(&mut self) {
        let released = self.candidate.released(self.clock.now());
        self.leadership.set(None);
        let params = PostParams::default();
        let replace = self.api.replace(&self.name, &params, &released);
        match self.within_deadline(replace).await {
            Ok(_) => tracing::info!(lease = self.name, "released leadership"),
            Err(error) => tracing::warn!(
                lease = self.name,
                %error,
                "cannot release the lease; it expires by itself"
            ),
        }
    }

    fn lost(&self, because: &'static str) -> LeaseError {
        self.leadership.set(None);
        LeaseError::Lost {
            namespace: self.namespace.clone(),
            name: self.name.clone(),
            because,
        }
    }

    /// Limits a call to half the renew deadline, so that two attempts fit into it.
    async fn within_deadline<T>(
        &self,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, AttemptError> {
        let limit = self.candidate.timings().renew_deadline / 2;
        match timeout(limit, call).await {
            Ok(answer) => Ok(answer?),
            Err(_) => Err(AttemptError::TimedOut(limit)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum AttemptError {
    #[error(transparent)]
    Api(#[from] kube::Error),
    #[error("no answer from the API server within {0:?}")]
    TimedOut(Duration),
}
