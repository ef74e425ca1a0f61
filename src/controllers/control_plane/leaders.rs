//! Checks that a controller manager and a scheduler lead before the next machine is changed.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kube::Client;
use seedbed_clients::workload;
use seedbed_core::machine::MachinePod;

use super::memory::Context;
use crate::memory::Expiring;

/// Components that elect a leader, in the order of `Memory::leases`.
const COMPONENTS: [MachinePod; 2] = [MachinePod::ControllerManager, MachinePod::Scheduler];
/// A leader renews its Lease every two seconds, and gives up after ten without success.
const RENEWED: Duration = Duration::from_secs(10);
/// Another one takes over within 20 seconds. After this time a rollout waits no longer: leader election may be disabled.
const LONGEST: Duration = Duration::from_secs(60);

/// Names the components without a leader, for people. `None`: both have one, or have had none for `LONGEST`.
pub async fn leaderless(client: &Client, context: &Context<'_>) -> Option<String> {
    let asked = COMPONENTS.map(|component| workload::lease_version(client, component.name()));
    let versions = join_all(asked).await;
    let now = context.clock.monotonic();
    let leases = context.memory.leases.iter().zip(versions);
    let awaited = COMPONENTS.iter().zip(leases);
    let awaited = awaited.filter_map(|(component, (seen, version))| {
        let is_awaited = !is_led(seen, version?, now);
        is_awaited.then_some(component.name())
    });
    let awaited: Vec<&str> = awaited.collect();
    (!awaited.is_empty()).then(|| format!("no {} leads yet", awaited.join(" and no ")))
}

/// Whether a Lease was renewed recently, or has not been for so long that waiting is pointless. Like the candidates themselves,
/// this goes by when the Lease was seen to change, because clocks differ.
fn is_led(seen: &Expiring<String>, version: String, now: Duration) -> bool {
    let before = seen.get(now, Duration::MAX);
    if before.is_none_or(|before| *before != version) {
        seen.put(Arc::new(version), now);
    }
    seen.get(now, RENEWED).is_some() || seen.get(now, LONGEST).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_has_ended_is_waited_for_and_one_that_never_comes_is_not() {
        let seen = Expiring::default();
        let is_led =
            |second, version: &str| is_led(&seen, version.to_owned(), Duration::from_secs(second));
        assert!(is_led(100, "a"), "seen for the first time");
        assert!(is_led(130, "b"), "renewed since the last probe");
        assert!(is_led(139, "b"), "it may still renew it");
        assert!(!is_led(140, "b") && !is_led(147, "b"));
        assert!(is_led(148, "c"), "another one leads");
        assert!(!is_led(207, "c"));
        assert!(is_led(208, "c"), "--leader-elect=false");
    }
}
