//! Runs steps for many Nodes in one reconcile. How long a step takes is up to kubelets and the owners of pods.

use std::time::Duration;

use futures::stream::{self, StreamExt};
use seedbed_clients::runtime::clock::Clock;

/// Deadline of all steps together, which leaves the reconcile time to write its status.
const DEADLINE: Duration = Duration::from_secs(20);
/// Concurrent steps.
const AT_ONCE: usize = 8;

/// Returns the results of the steps that finished in time. Begins with another step each time, so
/// that slow ones do not starve the rest.
pub async fn until_deadline<F: Future>(mut steps: Vec<F>, clock: &Clock) -> Vec<F::Output> {
    // Reconciles may be a fixed number of seconds apart, but not of milliseconds.
    let now = usize::try_from(clock.monotonic().as_millis()).unwrap_or_default();
    let first = now.checked_rem(steps.len()).unwrap_or_default();
    steps.rotate_left(first);
    let mut answers = stream::iter(steps).buffer_unordered(AT_ONCE);
    let mut done = Vec::new();
    let all = async {
        while let Some(answer) = answers.next().await {
            done.push(answer);
        }
    };
    let _late = tokio::time::timeout(DEADLINE, all).await;
    done
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_step_without_an_end_keeps_no_other_waiting() {
        let step = |number: usize| async move {
            if number == 0 {
                std::future::pending::<()>().await;
            }
            number
        };
        let clock = Clock::manual(Timestamp::UNIX_EPOCH);
        let mut done = until_deadline((0..20).map(step).collect(), &clock).await;
        done.sort_unstable();
        assert!(done.into_iter().eq(1..20));
    }
}
