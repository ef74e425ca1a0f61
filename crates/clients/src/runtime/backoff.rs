//! Retry delays per object. kube has no such backoff.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Delay after the first failure.
const FIRST: Duration = Duration::from_secs(1);
/// Longest delay of all.
pub const LONGEST: Duration = Duration::from_secs(300);
/// Longest random extension of a delay, as a share of it: objects that failed together spread out.
const JITTER: f64 = 0.2;

/// Consecutive failures by object.
#[derive(Debug)]
pub struct Backoff<K> {
    failures: Mutex<HashMap<K, u32>>,
}

impl<K> Default for Backoff<K> {
    fn default() -> Self {
        Self {
            failures: Mutex::default(),
        }
    }
}

impl<K: Eq + Hash> Backoff<K> {
    /// Counts a failure of the object and returns how long to wait: 1 s and up to 20 % more, doubled each time, and never more
    /// than `longest`. Stops counting there: the next failure may be of another kind, and would wait for minutes.
    pub fn failed(&self, key: K, longest: Duration) -> Duration {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let count = failures.entry(key).or_default();
        let wait = delay(*count, rand::random()).min(longest);
        *count = count.saturating_add(u32::from(wait < longest));
        wait
    }

    /// Forgets objects that are gone, once it knows more than the `most` that there can be.
    pub fn keep(&self, most: usize, is_there: impl Fn(&K) -> bool) {
        let mut failures = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        if failures.len() > most {
            failures.retain(|key, _| is_there(key));
        }
    }

    /// Forgets the object's failures: it succeeded.
    pub fn reset(&self, key: &K) {
        self.failures
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(key);
    }
}

/// The delay after `failures` earlier failures in a row. `random` is between 0 and 1.
fn delay(failures: u32, random: f64) -> Duration {
    let doubled = FIRST.saturating_mul(2_u32.saturating_pow(failures));
    doubled
        .min(LONGEST)
        .mul_f64(1.0 + JITTER * random)
        .min(LONGEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_from_one_second_to_five_minutes() {
        let seconds: Vec<u64> = (0..11).map(|n| delay(n, 0.0).as_secs()).collect();
        assert_eq!(seconds, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
        assert_eq!(delay(u32::MAX, 1.0), LONGEST);
        assert_eq!(delay(0, 1.0), Duration::from_millis(1200));
    }

    /// Whoever makes and deletes objects without end has each of them fail.
    #[test]
    fn objects_that_are_gone_are_forgotten() {
        let backoff = Backoff::default();
        for object in 0..1_000 {
            backoff.failed(object, LONGEST);
            // Only the last two of them are there.
            backoff.keep(2, |known| object - known < 2);
        }
        assert!(backoff.failures.lock().unwrap().len() <= 2);
        assert!(backoff.failed(999, LONGEST) >= Duration::from_secs(2));
    }

    #[test]
    fn counts_by_object_and_forgets_on_success() {
        let backoff = Backoff::default();
        assert!(backoff.failed("a", LONGEST) < Duration::from_secs(2));
        assert!(backoff.failed("a", LONGEST) >= Duration::from_secs(2));
        assert!(backoff.failed("b", LONGEST) < Duration::from_secs(2));
        assert_eq!(backoff.failures.lock().unwrap().len(), 2);
        backoff.reset(&"a");
        assert!(backoff.failed("a", LONGEST) < Duration::from_secs(2));
        backoff.reset(&"a");
        backoff.reset(&"b");
        assert!(backoff.failures.lock().unwrap().is_empty());
    }
}
