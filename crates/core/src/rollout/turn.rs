//! What the rollout of a ControlPlane needs of the turn to take Nodes out of service.

use super::class::class_of;
use super::facts::{Facts, Serving};
use super::{Drain, next};
use crate::crd::{RolloutClass, RolloutStatus, RolloutStep};
use crate::out_of_service::turn::Need;

/// A machine that is reimaged asks for the turn itself, like every machine that leaves.
pub fn need(facts: &Facts) -> Need {
    let recorded = at_node(facts, &facts.recorded);
    let decided = next(facts).record;
    let begins = decided.as_ref().and_then(|record| at_node(facts, record));
    Need {
        // A machine that is down cannot make it worse, and this may repair it.
        wants_next: begins.is_some_and(|machine| {
            Some(machine) != recorded && machine.is_ready && loses_pods(machine)
        }),
        has_nodes_out: recorded.is_some_and(loses_pods),
        is_recovering: recorded.is_some(),
    }
}

/// The machine of a `record`, if it is being drained, or its kubelet restarts.
fn at_node<'a>(facts: &'a Facts, record: &RolloutStatus) -> Option<&'a Serving> {
    let is_at_node = matches!(record.step, Some(RolloutStep::Drain | RolloutStep::Kubelet));
    let name = record.machine.as_ref().filter(|_| is_at_node)?;
    facts.machines.iter().find(|machine| machine.name == *name)
}

fn loses_pods(machine: &Serving) -> bool {
    let steps = machine.in_place.iter().flat_map(|found| &found.kubelet);
    machine.drain() == Some(Drain::Evict) || class_of(steps) >= Some(RolloutClass::AllPods)
}
