//! The only place that reads a clock. Everything else takes a [`Clock`] or, better, a time.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use rustix::time::{ClockId, clock_gettime};

/// Wall-clock and monotonic time, either the system's or one that a test moves by hand.
#[derive(Clone, Debug)]
pub struct Clock(Source);

#[derive(Clone, Debug)]
enum Source {
    System {
        /// Wall-clock time when this clock was created.
        start: Timestamp,
        /// Time since boot when this clock was created.
        origin: Duration,
    },
    Manual(Arc<Mutex<Manual>>),
}

#[derive(Debug)]
struct Manual {
    start: Timestamp,
    elapsed: Duration,
    /// By how much the wall clock was set forward, or back.
    jumped: SignedDuration,
}

/// Time since boot, including time spent suspended: a leader that was suspended with its machine
/// finds its term over when it resumes. (`Instant` does not count that time.)
fn since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    let now = clock_gettime(ClockId::Boottime);
    // On macOS, this one counts sleep.
    #[cfg(not(target_os = "linux"))]
    let now = clock_gettime(ClockId::Monotonic);
    let seconds = u64::try_from(now.tv_sec).unwrap_or(0);
    Duration::new(seconds, u32::try_from(now.tv_nsec).unwrap_or(0))
}

impl Clock {
    /// The clock of this machine.
    #[expect(
        clippy::disallowed_methods,
        reason = "the one place that reads a clock"
    )]
    pub fn system() -> Self {
        Self(Source::System {
            start: Timestamp::now(),
            origin: since_boot(),
        })
    }

    /// A clock that stands still at `start` until [`advance`](Self::advance) moves it. Clones share
    /// the same time.
    pub fn manual(start: Timestamp) -> Self {
        Self(Source::Manual(Arc::new(Mutex::new(Manual {
            start,
            elapsed: Duration::ZERO,
            jumped: SignedDuration::ZERO,
        }))))
    }

    /// Wall-clock time, for certificates, records and people. Not for measuring durations.
    #[expect(
        clippy::disallowed_methods,
        reason = "the one place that reads a clock"
    )]
    pub fn now(&self) -> Timestamp {
        match &self.0 {
            Source::System { .. } => Timestamp::now(),
            Source::Manual(manual) => {
                let manual = manual.lock().unwrap_or_else(PoisonError::into_inner);
                let steady = later(manual.start, manual.elapsed);
                steady.checked_add(manual.jumped).unwrap_or(steady)
            }
        }
    }

    /// Wall-clock time without the corrections made since this clock was created. It never jumps,
    /// so durations are measured with it.
    pub fn steady(&self) -> Timestamp {
        let start = match &self.0 {
            Source::System { start, .. } => *start,
            Source::Manual(manual) => manual.lock().unwrap_or_else(PoisonError::into_inner).start,
        };
        later(start, self.monotonic())
    }

    /// Time since this clock was created, including time spent suspended. Never goes back, and
    /// ignores corrections of the wall clock.
    pub fn monotonic(&self) -> Duration {
        match &self.0 {
            Source::System { origin, .. } => since_boot().saturating_sub(*origin),
            Source::Manual(manual) => {
                manual
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .elapsed
            }
        }
    }

    /// Sets a manual clock's wall-clock time forward or back, as NTP or an administrator does.
    pub fn set_wall(&self, by: SignedDuration) {
        if let Source::Manual(manual) = &self.0 {
            let mut manual = manual.lock().unwrap_or_else(PoisonError::into_inner);
            manual.jumped = manual.jumped.saturating_add(by);
        }
    }

    /// Moves a manual clock forward. Does nothing to the system's clock.
    pub fn advance(&self, by: Duration) {
        if let Source::Manual(manual) = &self.0 {
            manual
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .elapsed += by;
        }
    }
}

fn later(start: Timestamp, by: Duration) -> Timestamp {
    let by = SignedDuration::try_from(by).ok();
    by.and_then(|by| start.checked_add(by).ok())
        .unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_clock_moves_only_by_hand_and_for_all_clones() {
        let clock = Clock::manual("2026-01-01T00:00:00Z".parse().unwrap());
        let other = clock.clone();
        assert_eq!(other.monotonic(), Duration::ZERO);
        clock.advance(Duration::from_secs(90));
        assert_eq!(other.now(), "2026-01-01T00:01:30Z".parse().unwrap());
        assert_eq!(other.monotonic(), Duration::from_secs(90));
    }

    #[test]
    fn a_wall_clock_that_is_set_moves_no_period() {
        let clock = Clock::manual("2026-01-01T00:00:00Z".parse().unwrap());
        let (steady, monotonic) = (clock.steady(), clock.monotonic());
        for hours in [1, -5, 100] {
            clock.set_wall(SignedDuration::from_hours(hours));
            assert_eq!((clock.steady(), clock.monotonic()), (steady, monotonic));
        }
        assert_eq!(clock.now(), "2026-01-05T00:00:00Z".parse().unwrap());
        clock.advance(Duration::from_secs(60));
        assert_eq!(clock.steady(), "2026-01-01T00:01:00Z".parse().unwrap());
    }

    #[test]
    fn system_clock_goes_forward() {
        let clock = Clock::system();
        let before = clock.monotonic();
        assert!(clock.monotonic() >= before);
        assert!(clock.now() > "2020-01-01T00:00:00Z".parse().unwrap());
        let apart = clock.now().duration_since(clock.steady()).abs();
        assert!(apart < SignedDuration::from_mins(1), "{apart}");
    }
}
