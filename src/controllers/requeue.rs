//! When to reconcile again if no watch reports a change: soon while the status changes, and later the longer it stays the same.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use kube::ResourceExt;
use seedbed_core::domain::{Problem, ProblemReason};

use crate::memory::since_due;

/// Longest pause.
const LONGEST: Duration = Duration::from_secs(30);
/// A pause is the time since the last change, divided by this.
const PART: u32 = 10;

/// Requeue time while a required Secret or ConfigMap is missing. No watch reports these, because
/// users' objects do not carry our labels.
const MISSING: Duration = Duration::from_secs(10);
/// Requeue time for other problems that only a person can solve.
const STALLED: Duration = Duration::from_secs(60);

/// Too many objects are due together if one waits this long for its turn.
const CROWDED: Duration = Duration::from_millis(100);

/// When the status of an object last changed, by the monotonic clock.
#[derive(Default)]
pub struct StatusChange(Mutex<Option<Since>>);

/// The status has not changed since `at`, nor for the time `before` that.
#[derive(Clone, Copy)]
struct Since {
    at: Duration,
    before: Duration,
}

impl StatusChange {
    /// Notes whether the status has just changed. Returns for how long it has been the same, since this process first saw it.
    pub fn stable_for(&self, changed: bool, now: Duration) -> Duration {
        self.stable_since(changed, now, Duration::ZERO)
    }

    /// Like [`stable_for`](Self::stable_for). `before` is for how long the status had been the same
    /// when this process first saw it.
    pub fn stable_since(&self, changed: bool, now: Duration, before: Duration) -> Duration {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if changed {
            *last = None;
        }
        let before = if changed { Duration::ZERO } else { before };
        let since = last.get_or_insert(Since { at: now, before });
        since.before + now.saturating_sub(since.at)
    }
}

/// The pause for an object whose status has been the same for `stable_for`, at least `shortest`.
pub fn pause(shortest: Duration, stable_for: Duration) -> Duration {
    shortest.max(LONGEST.min(stable_for / PART))
}

/// The pause of an object that is due once per `period`. If it was `queued` behind many others, it moves to a time of its own.
/// Otherwise they would all be due together again, and everything else would wait for them.
pub fn spread(
    period: Duration,
    queued: Duration,
    now: Duration,
    object: &impl ResourceExt,
) -> Duration {
    if queued < CROWDED {
        return period;
    }
    period.saturating_sub(since_due(now, period, object))
}

/// The pause while only a person can help.
pub fn requeue_stalled(problems: &[Problem]) -> Duration {
    let missing = |problem: &Problem| problem.reason == ProblemReason::MissingInput;
    if problems.iter().any(missing) {
        MISSING
    } else {
        STALLED
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::EtcdCluster;
    use serde_json::json;

    use super::*;
    use crate::minimal;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn objects_that_were_due_together_spread_over_their_period_and_keep_their_times() {
        let (period, now) = (seconds(15), seconds(100));
        let mut due_in_each_second = [0; 15];
        for uid in 0..1_500 {
            let metadata = json!({"metadata": {"uid": uid.to_string()}});
            let object: EtcdCluster = minimal::etcd_cluster(metadata);
            assert_eq!(spread(period, Duration::ZERO, now, &object), period);
            let pause = spread(period, CROWDED, now, &object);
            due_in_each_second[usize::try_from(pause.as_secs().min(14)).unwrap()] += 1;
            let late = seconds(2);
            assert_eq!(
                spread(period, late, now + pause + late, &object),
                seconds(13)
            );
        }
        let is_even = |count| (60..140).contains(count);
        assert!(
            due_in_each_second.iter().all(is_even),
            "{due_in_each_second:?}"
        );
    }

    #[test]
    fn pauses_grow_until_something_changes() {
        let status = StatusChange::default();
        let at = |second, changed| {
            let stable_for = status.stable_for(changed, seconds(second));
            pause(seconds(3), stable_for)
        };
        assert_eq!(at(100, false), seconds(3), "seen for the first time");
        assert_eq!(at(110, false), seconds(3));
        assert_eq!(at(200, false), seconds(10));
        assert_eq!(at(4000, false), seconds(30));
        assert_eq!(at(4001, true), seconds(3));
        assert_eq!(at(4101, false), seconds(10));
        let old = StatusChange::default();
        let first = |changed| old.stable_since(changed, seconds(5000), seconds(90));
        assert_eq!(first(false), seconds(90), "the time before counts");
        assert_eq!(old.stable_for(false, seconds(5010)), seconds(100));
        assert_eq!(first(true), seconds(0));
    }
}
