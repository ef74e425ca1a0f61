//! What earlier probes of etcd's members have shown. It is lost with the process: whatever needs two
//! rounds of probes then needs two new ones.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::membership::History;

/// The history of one cluster.
#[derive(Default)]
pub struct ProbeHistory(Mutex<Remembered>);

#[derive(Clone, Debug, Default)]
struct Remembered {
    rounds: History,
    snapshot_verified_at: Option<Timestamp>,
    snapshot_fault: Option<String>,
    called_at: Option<Timestamp>,
    tried_at: Option<Timestamp>,
    /// A revision of the store, and when it was read, by the monotonic clock.
    revision: Option<(i64, Duration)>,
}

impl ProbeHistory {
    /// The history of earlier rounds.
    pub fn rounds(&self) -> History {
        self.with(|remembered| remembered.rounds.clone())
    }

    /// Keeps the history, which now includes this round.
    pub fn keep(&self, rounds: History) {
        self.with(|remembered| remembered.rounds = rounds);
    }

    /// When a snapshot was last verified.
    pub fn snapshot_verified_at(&self) -> Option<Timestamp> {
        self.with(|remembered| remembered.snapshot_verified_at)
    }

    /// Why the last snapshot could not be verified, in words.
    pub fn snapshot_fault(&self) -> Option<String> {
        self.with(|remembered| remembered.snapshot_fault.clone())
    }

    /// Notes when a snapshot was verified, or why it could not be.
    pub fn note_snapshot(&self, verified: Result<Timestamp, String>) {
        self.with(|remembered| match verified {
            Ok(at) => {
                remembered.snapshot_verified_at = Some(at);
                remembered.snapshot_fault = None;
            }
            Err(why) => remembered.snapshot_fault = Some(why),
        });
    }

    /// When this process last made the call of a recorded operation, unless etcd refused it.
    pub fn called_at(&self) -> Option<Timestamp> {
        self.with(|remembered| remembered.called_at)
    }

    /// When this process last made such a call, refused or not.
    pub fn tried_at(&self) -> Option<Timestamp> {
        self.with(|remembered| remembered.tried_at)
    }

    /// Notes that a call is about to be made.
    pub fn note_call(&self, at: Timestamp) {
        self.with(|remembered| {
            remembered.called_at = Some(at);
            remembered.tried_at = Some(at);
        });
    }

    /// Notes that etcd has refused the last call, which cannot take effect any more.
    pub fn note_refusal(&self) {
        self.with(|remembered| remembered.called_at = None);
    }

    /// Remembers a `revision` of the store once per `period`, and returns the one before it.
    pub fn earlier_revision(&self, revision: i64, now: Duration, period: Duration) -> Option<i64> {
        self.with(|remembered| match remembered.revision {
            Some((_, at)) if now.saturating_sub(at) < period => None,
            earlier => {
                remembered.revision = Some((revision, now));
                earlier.map(|(revision, _)| revision)
            }
        })
    }

    fn with<T>(&self, work: impl FnOnce(&mut Remembered) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
