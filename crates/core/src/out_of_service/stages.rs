//! The next stage or action of one machine.

use std::time::Duration;

use super::facts::{Agent, Facts, Member, NodeFacts, Pods, Wish};
use crate::crd::LeavingStage as Stage;

/// How long a drained machine waits for its silent agent, which may just be restarting.
const AGENT_PATIENCE: Duration = Duration::from_secs(60);

/// What follows from the facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The machine is in service, or there is nothing of it to take out.
    Forget,
    /// Record this stage, and do nothing else.
    Record(Stage),
    /// Record `Draining` if it is the machine's turn, and otherwise `Waiting`.
    Begin,
    /// The stage on record allows this.
    Act(Act),
}

/// An action. Each may be repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    /// Cordon the Node, and evict its pods.
    Drain,
    /// Have the agent stop the kubelet and the containers.
    Stop,
    /// Free the Node's pods and volumes, and delete it.
    DeleteNode,
    /// Have the agent delete the cluster's keys, and end. Then the machine has left.
    Erase,
    /// Have the agent end the old pods of a machine that is needed again. Then it is in service.
    EndOldPods,
}

/// The next step of a machine. Total and deterministic.
pub fn next(facts: &Facts) -> Next {
    match facts.stage {
        Some(Stage::Left) => Next::Record(Stage::Left),
        Some(Stage::Deleted) => deleted(facts),
        Some(Stage::Deleting) if facts.node.is_some() => Next::Act(Act::DeleteNode),
        Some(Stage::Deleting) => Next::Record(Stage::Deleted),
        Some(Stage::Stopped) => stopped(facts),
        Some(Stage::Stopping) if facts.agent == Agent::Stopped => Next::Record(Stage::Stopped),
        Some(Stage::Stopping) if matches!(facts.agent, Agent::Running | Agent::Stopping) => {
            Next::Act(Act::Stop)
        }
        _ => before_stop(facts),
    }
}

/// The Node is deleted, and the machine may come back with its old pods.
fn deleted(facts: &Facts) -> Next {
    let is_needed = facts.wish == Wish::Stay || facts.member.exists();
    match facts.agent {
        Agent::Absent | Agent::Silent | Agent::TooOld => Next::Record(Stage::Deleted),
        Agent::Running if is_needed => Next::Act(Act::EndOldPods),
        Agent::Running | Agent::Stopping | Agent::Stopped => Next::Record(Stage::Stopping),
    }
}

fn stopped(facts: &Facts) -> Next {
    match facts.agent {
        // The machine has rebooted.
        Agent::Running | Agent::Stopping => Next::Record(Stage::Stopping),
        _ if facts.node.is_some() => Next::Act(Act::DeleteNode),
        Agent::Stopped => Next::Act(Act::Erase),
        Agent::Absent | Agent::Silent | Agent::TooOld => Next::Record(Stage::Deleted),
    }
}

/// Nobody has confirmed that the machine's containers have ended.
fn before_stop(facts: &Facts) -> Next {
    // The status may have been lost, for example with a deleted pool.
    if matches!(facts.agent, Agent::Stopping | Agent::Stopped) {
        return Next::Record(Stage::Stopping);
    }
    let is_final = facts.stage == Some(Stage::Stopping) || facts.member == Member::Removed;
    let is_silent = facts.node.is_some_and(|node| node.is_silent);
    if facts.wish == Wish::Stay && !is_final {
        return if is_silent {
            Next::Record(Stage::Unreachable)
        } else {
            Next::Forget
        };
    }
    if facts.is_gone() {
        return Next::Record(Stage::Deleting);
    }
    let is_empty = facts.node.is_none_or(|node| is_drained(facts, node));
    if is_silent && !is_empty && facts.agent != Agent::Running {
        return Next::Record(Stage::Unreachable);
    }
    match facts.stage {
        _ if facts.member == Member::Needed => Next::Record(Stage::Waiting),
        _ if is_empty => after_drain(facts),
        Some(Stage::Draining) => Next::Act(Act::Drain),
        Some(Stage::Drained | Stage::Stopping) => Next::Record(Stage::Draining),
        _ => Next::Begin,
    }
}

/// Whether the drain is over. Pods that were evicted and do not end are left to the agent, which kills them.
fn is_drained(facts: &Facts, node: NodeFacts) -> bool {
    let has_begun = matches!(
        facts.stage,
        Some(Stage::Draining | Stage::Drained | Stage::Stopping)
    );
    let can_kill = facts.agent == Agent::Running;
    let are_gone = match node.pods {
        Pods::Running => false,
        Pods::Ending => can_kill && node.is_silent,
        Pods::Overdue => can_kill,
        Pods::None => true,
    };
    has_begun && node.is_cordoned && are_gone
}

fn after_drain(facts: &Facts) -> Next {
    let waiting = facts
        .stage
        .filter(|stage| matches!(stage, Stage::Drained | Stage::Stopping));
    let has_waited = waiting.is_some() && facts.in_stage >= AGENT_PATIENCE;
    match facts.agent {
        _ if facts.member == Member::AwaitsDrain => Next::Record(Stage::Drained),
        Agent::Running => Next::Record(Stage::Stopping),
        _ if facts.node.is_none() && facts.stage.is_none() => Next::Forget,
        _ if facts.node.is_none() => Next::Record(Stage::Deleted),
        Agent::Silent if !has_waited => Next::Record(waiting.unwrap_or(Stage::Drained)),
        _ => Next::Record(Stage::Deleting),
    }
}
