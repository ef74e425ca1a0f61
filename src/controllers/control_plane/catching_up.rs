//! A new operator finds all control planes due at once. If it falls behind, it first only probes those that are ready. Their
//! periodic work begins when it would have been due anyway, which is at another time for each.

use std::sync::Arc;
use std::time::Duration;

use seedbed_core::conditions::{READY, is_true};
use seedbed_core::crd::ControlPlane;

use super::memory::Context;

/// The operator is behind if a reconcile has waited this long for its turn.
const BEHIND: Duration = Duration::from_secs(2);

/// Notes at the first reconcile of `object` whether its periodic work is put off, and for which generation.
pub fn note(object: &ControlPlane, context: &Context<'_>) {
    let (put_off, now) = (&context.memory.put_off, context.clock.monotonic());
    if put_off.get(now, Duration::MAX).is_none() {
        let generation = ready_generation(object).filter(|_| context.queued >= BEHIND);
        put_off.put(Arc::new(generation), now);
    }
}

/// Whether work with this `period` still waits. It does not if the spec has changed, or if anything is wrong.
pub fn puts_off(period: Duration, object: &ControlPlane, context: &Context<'_>) -> bool {
    let (put_off, now) = (&context.memory.put_off, context.clock.monotonic());
    let generation = put_off.get(now, Duration::MAX).and_then(|noted| *noted);
    generation.is_some()
        && generation == ready_generation(object)
        && put_off.unless_due(now, period, object).is_some()
}

/// The current generation, if the status says that it is ready.
fn ready_generation(object: &ControlPlane) -> Option<i64> {
    let status = object.status.as_ref()?;
    let is_current = status.observed_generation == object.metadata.generation;
    status
        .observed_generation
        .filter(|_| is_current && is_true(&status.conditions, READY))
}

#[cfg(test)]
mod tests {
    use seedbed_clients::runtime::clock::Clock;
    use serde_json::json;

    use super::super::memory::Memory;
    use super::*;
    use crate::context::tests::alone;
    use crate::minimal;

    const PERIOD: Duration = Duration::from_secs(270);

    fn control_plane(uid: usize, generation: i64, observed: i64, ready: &str) -> ControlPlane {
        let condition = json!({
            "type": "Ready", "status": ready, "reason": "AsDesired", "message": "", "lastTransitionTime": "2027-01-01T00:00:00Z",
        });
        minimal::control_plane(json!({
            "metadata": {"uid": uid.to_string(), "generation": generation},
            "status": {"observedGeneration": observed, "conditions": [condition]},
        }))
    }

    #[tokio::test]
    async fn only_a_late_first_reconcile_of_a_ready_control_plane_puts_work_off() {
        let shared = alone(&Clock::manual(jiff::Timestamp::UNIX_EPOCH));
        let [ready, edited, ready_again, broken] = [
            (1, 1, "True"),
            (2, 1, "True"),
            (2, 2, "True"),
            (1, 1, "False"),
        ]
        .map(|(generation, observed, ready)| control_plane(0, generation, observed, ready));
        let after = |reconciles: &[(&ControlPlane, Duration)]| {
            let (memory, mut is_put_off) = (Memory::default(), false);
            for (object, queued) in reconciles {
                let mut context = Context::new(&shared, &memory);
                context.queued = *queued;
                note(object, &context);
                is_put_off = puts_off(PERIOD, object, &context);
            }
            is_put_off
        };
        assert!(after(&[(&ready, BEHIND), (&ready, Duration::ZERO)]));
        assert!(!after(&[(&ready, Duration::ZERO), (&ready, BEHIND)]));
        for other in [&edited, &broken] {
            assert!(!after(&[(other, BEHIND)]));
        }
        for later in [&edited, &ready_again, &broken] {
            assert!(!after(&[(&ready, BEHIND), (later, BEHIND)]));
        }
    }

    #[tokio::test]
    async fn the_work_of_a_fleet_begins_evenly_within_one_period() {
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let shared = alone(&clock);
        let fleet = Vec::from_iter(
            (0..300).map(|uid| (control_plane(uid, 1, 1, "True"), Memory::default())),
        );
        let waiting = || {
            let waits = |(object, memory): &&(ControlPlane, Memory)| {
                let mut context = Context::new(&shared, memory);
                context.queued = BEHIND;
                note(object, &context);
                puts_off(PERIOD, object, &context)
            };
            fleet.iter().filter(waits).count()
        };
        for expected in [300..=300, 170..=230, 70..=130, 0..=0, 0..=0] {
            assert!(expected.contains(&waiting()), "{} wait", waiting());
            clock.advance(PERIOD / 3);
        }
    }
}
