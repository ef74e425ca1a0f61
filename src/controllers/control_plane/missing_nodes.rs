//! Brings back the deleted Node of a machine that serves. A kubelet only registers when it starts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use seedbed_core::crd::RolloutStep;
use seedbed_core::objects::marks::Mark;
use seedbed_core::rollout::group::{GroupMachine, MachineGroup};

use super::live::Live;
use super::published::Published;
use crate::machines::{Action, Step};

/// A kubelet that has just started tries to register every 7 seconds.
const PATIENCE: Duration = Duration::from_secs(20);
/// Pause before another attempt.
const RETRY: Duration = Duration::from_secs(300);

/// The steps that are due now. Notes when the next one is for each machine.
pub fn due(
    published: &Published<'_>,
    live: &Live,
    group: &MachineGroup<'_>,
    marks: &BTreeMap<String, Mark>,
) -> Vec<Action> {
    let rollout = published
        .object
        .status
        .as_ref()
        .and_then(|status| status.rollout.as_ref());
    let reimaged = rollout
        .filter(|it| it.step == Some(RolloutStep::Replace))
        .and_then(|it| it.machine.as_deref());
    let lacks_node = |machine: &&GroupMachine<'_>| {
        let name = machine.name.as_str();
        let is_leaving = reimaged == Some(name)
            || marks
                .get(name)
                .is_some_and(|mark| mark.release_requested.is_some());
        !live.nodes_unread
            && machine.node.is_none()
            && live.is_ready(machine.name)
            && !is_leaving
            && machine.member.is_none_or(|member| member.is_healthy)
            && machine
                .account()
                .is_some_and(|account| !account.is_restarting())
    };
    let memory = &published.context.memory.missing_nodes;
    let now = published.context.clock.monotonic();
    let before = memory.get(now, Duration::MAX).unwrap_or_default();
    let (mut next, mut actions) = (BTreeMap::new(), Vec::new());
    for machine in group.machines.iter().filter(lacks_node) {
        let mut due = before.get(machine.name).copied().unwrap_or(now + PATIENCE);
        if due <= now {
            actions.push(Action::new(machine.name.as_str(), Step::Register));
            due = now + RETRY;
        }
        next.insert(machine.name.clone(), due);
    }
    memory.put(Arc::new(next), now);
    actions
}
