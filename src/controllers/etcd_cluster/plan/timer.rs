//! When the call of the recorded operation is due.

use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::crd::PendingOperation;
use seedbed_core::machine::API_SERVER_PAUSE;

/// Pause before the second attempt at a step. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// Longest pause between attempts.
const LONGEST_PAUSE: Duration = Duration::from_secs(120);
/// How long an API server may take to be ready again after its pause.
const START: Duration = Duration::from_secs(60);

/// What time says about the recorded operation.
#[derive(Clone, Copy)]
pub(super) struct Timer {
    /// The pause after the last attempt is over, or the delay of a removal before the first one.
    pub is_due: bool,
    /// It is a removal for which an agent may have stopped an API server that is not back yet.
    pub is_api_server_away: bool,
}

impl Timer {
    /// `tried_at` is the last moment at which a call may have been made, and `delay` how long an API server takes to stop.
    pub(super) fn of(
        recorded: &PendingOperation,
        tried_at: Option<Timestamp>,
        delay: Option<Duration>,
        now: Timestamp,
    ) -> Self {
        let has_passed = |pause: Duration, since: Option<Timestamp>| {
            since.is_none_or(|at| {
                Duration::try_from(now.duration_since(at)).unwrap_or_default() >= pause
            })
        };
        if let Some(delay) = delay.filter(|_| recorded.is_delayed()) {
            // The clock of an earlier operator may have been ahead.
            let recorded_at = recorded.started_at.parse().ok().filter(|at| *at <= now);
            let since = tried_at.max(recorded_at);
            return Self {
                is_due: has_passed(delay, since),
                is_api_server_away: !has_passed(delay + API_SERVER_PAUSE + START, since),
            };
        }
        let tries = u32::try_from(recorded.attempts.unwrap_or(0)).unwrap_or(0);
        let pause = |last: u32| LONGEST_PAUSE.min(FIRST_PAUSE * 2u32.pow(last.min(10)));
        Self {
            is_due: tries
                .checked_sub(1)
                .is_none_or(|last| has_passed(pause(last), tried_at)),
            is_api_server_away: false,
        }
    }
}
