//! When to reconcile a pool again if no event comes first.

use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::crd::NodePoolStatus;

use super::progress::{Live, Progress};
use crate::machine_secrets::plan::Blocked;
use crate::requeue::{pause, requeue_stalled};

/// Longest pause while a machine may ask to join, or its token may have been deleted.
const ATTENTIVE: Duration = Duration::from_secs(15);
/// Requeue time while a worker is being changed, and soon after a change.
const DRAINING: Duration = Duration::from_secs(2);

/// Whether a person or a machine has caused a change of the status. Renewed tokens and certificates do not count: no other
/// change follows soon, and each renewal would have all pools reconciled often.
pub fn has_moved(before: Option<&NodePoolStatus>, after: &NodePoolStatus) -> bool {
    let without_expiries = |status: &NodePoolStatus| {
        let mut status = status.clone();
        status.token_expiry = None;
        for row in &mut status.machines {
            row.token_expiry = None;
            row.served_certificates.clear();
        }
        status
    };
    before.map(without_expiries) != Some(without_expiries(after))
}

/// How long no condition has changed, according to the status itself.
pub fn unmoved_for(status: &NodePoolStatus, now: Timestamp) -> Duration {
    let times = status.conditions.iter();
    let latest = times
        .map(|condition| condition.last_transition_time.0)
        .max();
    let since = latest.map(|latest| now.duration_since(latest));
    since.map_or(Duration::ZERO, |since| {
        Duration::try_from(since).unwrap_or_default()
    })
}

/// Time until the next reconcile if no event comes first. `stable_for` is how long the status has not changed.
pub fn requeue(progress: &Progress, stable_for: Duration, now: Timestamp) -> Duration {
    let of_departures = match progress {
        Progress::Live(live) => live.departures.requeue,
        Progress::Paused(_) | Progress::Blocked(_) => None,
    };
    by_progress(progress, stable_for, now).min(of_departures.unwrap_or(Duration::MAX))
}

fn by_progress(progress: &Progress, stable_for: Duration, now: Timestamp) -> Duration {
    match progress {
        Progress::Paused(_) => Duration::from_secs(600),
        Progress::Blocked(Blocked::Stalled(problems)) => requeue_stalled(problems),
        Progress::Blocked(Blocked::Awaiting(..)) => {
            pause(Duration::from_secs(3), stable_for).min(ATTENTIVE)
        }
        Progress::Live(live) if is_rolling(live) => DRAINING,
        Progress::Live(live) => {
            let closed = live.closed.as_ref();
            let opens = closed.map_or(Duration::MAX, |closed| closed.lasts(now));
            // Kubelets request serving certificates right after they have joined.
            let pause = pause(DRAINING, stable_for).min(opens);
            if live.missing.is_empty() {
                return pause;
            }
            let due = live.next_due.map(|due| due.duration_since(now));
            let due = due.map_or(ATTENTIVE, |due| Duration::try_from(due).unwrap_or_default());
            pause.min(ATTENTIVE).min(due + Duration::from_millis(200))
        }
    }
}

fn is_rolling(live: &Live) -> bool {
    let rollout = live.rollout.as_ref();
    rollout.is_some_and(|rollout| !rollout.machines.is_empty())
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::{ServedCertificate, WorkerStatus};
    use seedbed_core::domain::{MaintenanceWindow, rfc3339};
    use seedbed_core::rollout::Closed;

    use super::*;
    use crate::node_pool::progress::tests::{at, waiting_for};

    #[test]
    fn a_machine_that_may_come_is_looked_for_and_its_token_renewed_in_time() {
        let stable_for = Duration::from_secs(3600);
        let look = |due: Option<i64>| {
            let live = Live {
                next_due: due.map(at),
                ..waiting_for("w-1")
            };
            requeue(&Progress::Live(Box::new(live)), stable_for, at(100))
        };
        assert_eq!(look(None), ATTENTIVE);
        assert_eq!(look(Some(900)), ATTENTIVE);
        assert!(look(Some(105)) < Duration::from_secs(6));
        assert!(look(Some(50)) < Duration::from_secs(1));
    }

    #[test]
    fn a_pool_with_outdated_workers_is_reconciled_when_its_window_opens() {
        let window = MaintenanceWindow {
            schedule: "0 2 * * *".parse().unwrap(),
            duration: Duration::from_secs(3600),
            zone: jiff::tz::TimeZone::UTC,
        };
        let opens = 2 * 3600;
        let progress = Progress::Live(Box::new(Live {
            closed: Closed::at(&[window], at(opens - 10)),
            ..Live::default()
        }));
        let wait = |second| requeue(&progress, Duration::from_secs(3600), at(second));
        assert_eq!(wait(opens - 100), Duration::from_secs(30));
        assert_eq!(wait(opens - 8), Duration::from_secs(8));
        assert_eq!(wait(opens + 1), Duration::ZERO);
    }

    /// The API server may be too busy to answer, or a person has to delete a Node.
    #[test]
    fn a_problem_that_lasts_is_looked_at_less_and_less_often() {
        let progress = Progress::Live(Box::new(Live {
            problems: vec!["Node w-2: no answer within 5 s".to_owned()],
            ..Live::default()
        }));
        let wait = |stable_for| requeue(&progress, Duration::from_secs(stable_for), at(0));
        let pauses = [2, 10, 30].map(Duration::from_secs);
        assert_eq!([0, 100, 3600].map(wait), pauses);
    }

    #[test]
    fn a_renewed_token_alone_is_no_reason_to_look_more_often() {
        let row = |expiry: i64, joined| WorkerStatus {
            name: "w-1".to_owned(),
            token_expiry: Some(rfc3339(at(expiry))),
            joined: Some(joined),
            ..WorkerStatus::default()
        };
        let with = |row, shared: i64| NodePoolStatus {
            machines: vec![row],
            token_expiry: Some(rfc3339(at(shared))),
            ..NodePoolStatus::default()
        };
        let before = with(row(1000, false), 1000);
        assert!(!has_moved(Some(&before), &with(row(2000, false), 3000)));
        assert!(has_moved(Some(&before), &with(row(1000, true), 1000)));
        assert!(has_moved(None, &before));
        let mut renewed = before.clone();
        renewed.machines[0].served_certificates = vec![ServedCertificate {
            name: "kubelet".to_owned(),
            expires: rfc3339(at(1000)),
        }];
        assert!(!has_moved(Some(&before), &renewed));
    }
}
