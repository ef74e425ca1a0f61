//! The only machine of a control plane, while its API server or its etcd member does not start. New files may repair it, and a
//! restart interrupts nobody. Pure.

use jiff::{SignedDuration, Timestamp};
use seedbed_core::conditions::AVAILABLE;
use seedbed_core::crd::{self, RolloutStrategy};
use seedbed_core::resolve::control_plane::Resolved;

use crate::control_plane::live::Live;

/// An API server that has merely restarted is back sooner.
const AWAY: SignedDuration = SignedDuration::from_mins(5);

/// Whether the only machine has been down for some minutes, and may change in place. Its agent has to confirm that: the
/// operator alone may be unable to reach the API server.
pub fn is_down(
    object: &crd::ControlPlane,
    resolved: &Resolved,
    live: &Live,
    now: Timestamp,
) -> bool {
    let is_in_place = resolved.rollout.strategy == RolloutStrategy::InPlace;
    let ([only], true) = (&resolved.control_plane.machines[..], is_in_place) else {
        return false;
    };
    let mut said = object.status.iter().flat_map(|status| &status.conditions);
    let said = said.find(|condition| condition.type_ == AVAILABLE && condition.status == "False");
    let away = said.map(|condition| now.duration_since(condition.last_transition_time.0));
    let account = live.answers.account(&only.name);
    !live.is_ready(&only.name)
        && account.is_some_and(|account| account.api_server_down)
        && away.is_some_and(|away| away >= AWAY)
        // An operator that has just started does not know whether the machine was up in the meantime.
        && live.answers.watched >= AWAY.unsigned_abs()
}
