//! Takes one step for a machine.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_clients::agent::AgentError;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload::drain_rules::{Unfinished, counted_from};
use seedbed_clients::workload::node_view::is_node_silent;
use seedbed_clients::workload::{self, removal};
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::{LeavingStage as Stage, OutOfService};
use seedbed_core::machine::leave::{LeaveOrder, LeaveStep};
use seedbed_core::out_of_service::{Act, Member, Next, Pods, Wish, next};

use super::observe::Seen;
use super::rows::{row, since, with_message};
use super::{Departures, Owner};

/// How long a Node is kept for its volumes to be detached. Once it is deleted, that would take six minutes.
const DETACHING: Duration = Duration::from_secs(120);

/// Why a step has failed. The next reconcile repeats it.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Workload(#[from] CallError),
    #[error(transparent)]
    Agent(#[from] AgentError),
}

/// What a step waits for. `None`: it is done.
type Stepped = Result<Option<Unfinished>, StepError>;

impl<K: Owner> Departures<'_, K> {
    /// Returns the machine's new row. `wait` says why its drain may not begin.
    pub(super) async fn step(&self, seen: &Seen<'_>, wait: Option<&str>) -> Option<OutOfService> {
        let now = self.context.clock.steady();
        if let Some(why) = &seen.machine.rest {
            return Some(OutOfService {
                answered: Some(true),
                ..with_message(row(seen, Stage::Waiting, now), why)
            });
        }
        let new_row = match (next(&seen.facts), wait) {
            (Next::Forget, _) => return None,
            (Next::Record(stage), _) => row(seen, stage, now),
            (Next::Begin, None) => row(seen, Stage::Draining, now),
            (Next::Begin, Some(why)) => with_message(row(seen, Stage::Waiting, now), why),
            (Next::Act(act), _) => {
                let unchanged = row(seen, seen.facts.stage?, now);
                match (act, self.carry_out(act, seen).await) {
                    (Act::EndOldPods, Ok(_)) => return None,
                    (Act::Erase, Ok(_)) => row(seen, Stage::Left, now),
                    (_, Ok(None)) => unchanged,
                    (_, Ok(Some(left))) => OutOfService {
                        blocked: left.is_held.then_some(true),
                        ..with_message(unchanged, &left.why)
                    },
                    (_, Err(error)) => with_message(unchanged, &error.to_string()),
                }
            }
        };
        if seen.facts.stage != Some(new_row.stage) {
            tracing::info!(
                kind = &*K::kind(&()),
                namespace = self.object.namespace(),
                name = self.object.name_any(),
                machine = seen.machine.name,
                stage = ?new_row.stage,
                "a machine has reached another stage on its way out of service"
            );
        }
        Some(new_row)
    }

    async fn carry_out(&self, act: Act, seen: &Seen<'_>) -> Stepped {
        match (act, seen.machine.node, &seen.agent) {
            (Act::Drain, Some(node), _) => self.drain(seen, node).await,
            (Act::DeleteNode, Some(node), _) => self.delete_node(seen, node).await,
            (Act::Stop, node, Some(agent)) => {
                let at_once = seen.facts.node.is_none_or(|node| node.is_declared_gone);
                agent
                    .leave(&order(seen, LeaveStep::Stop { at_once }))
                    .await?;
                if let Some(node) = node {
                    removal::withdraw_pods(self.client, node).await?;
                }
                Ok(None)
            }
            (Act::Erase, _, Some(agent)) => {
                let etcd_data = data_to_delete(seen).map(str::to_owned);
                agent
                    .leave(&order(seen, LeaveStep::Erase { etcd_data }))
                    .await?;
                let name = seen.machine.name;
                let note = format!(
                    "the agent on {name} has stopped its containers, and deletes the cluster's keys there"
                );
                self.publish(EventReason::MachineErased, note).await;
                Ok(None)
            }
            (Act::EndOldPods, _, Some(agent)) => {
                agent.register_node(seen.machine.name).await?;
                Ok(None)
            }
            // No action is decided without the Node or the agent that it needs.
            _ => Ok(None),
        }
    }

    async fn drain(&self, seen: &Seen<'_>, node: &Node) -> Stepped {
        let limit = seen.machine.drain_limit;
        let now = self.context.clock.steady();
        let began = seen.row.map_or(now, |row| since(row, now));
        workload::mark_leaving(self.client, node, began).await?;
        let pods = match &seen.pods {
            Some(Ok(pods)) => pods,
            Some(Err(error)) => return Ok(Some(format!("reading its pods: {error}").into())),
            None => return Ok(None),
        };
        let started = counted_from(began, limit.timeout, now, seen.watched);
        let left = workload::evict(self.client, pods, limit, started, now).await?;
        let are_stuck = seen
            .facts
            .node
            .is_some_and(|node| node.pods == Pods::Overdue);
        Ok(left.map(|left| {
            if are_stuck && seen.facts.in_stage >= limit.timeout {
                Unfinished {
                    why: format!(
                        "blocked by pods that its kubelet does not end (reboot the machine): {}",
                        left.why
                    ),
                    is_held: true,
                }
            } else {
                left
            }
        }))
    }

    async fn delete_node(&self, seen: &Seen<'_>, node: &Node) -> Stepped {
        let name = seen.machine.name;
        let has_stopped = seen.facts.stage == Some(Stage::Stopped);
        let is_silent = is_node_silent(node);
        if has_stopped || is_silent {
            removal::free_pods(self.client, node).await?;
        }
        let mut volumes = node
            .status
            .iter()
            .flat_map(|status| &status.volumes_attached);
        if volumes.any(|attached| !attached.is_empty()) && seen.facts.in_stage < DETACHING {
            return Ok(Some(
                "waiting for its volumes to be detached".to_owned().into(),
            ));
        }
        removal::delete_node(self.client, node).await?;
        if !node.finalizers().is_empty() {
            let finalizers = node.finalizers().join(", ");
            return Ok(Some(
                format!("its Node is held by finalizers: {finalizers}").into(),
            ));
        }
        let note = if is_silent && !has_stopped {
            format!("Node {name} is deleted, because its machine is gone")
        } else {
            format!("Node {name} is drained and deleted")
        };
        self.publish(EventReason::NodeDeleted, note).await;
        Ok(None)
    }

    async fn publish(&self, reason: EventReason, note: String) {
        let event = reason.event(note);
        self.context.events.publish(self.object, &event).await;
    }
}

fn order(seen: &Seen<'_>, step: LeaveStep) -> LeaveOrder {
    LeaveOrder {
        machine: seen.machine.name.to_owned(),
        step,
    }
}

/// A listed machine whose member was dropped without a plan keeps etcd's data: after a restore, it may be newer than the backup.
fn data_to_delete<'a>(seen: &Seen<'a>) -> Option<&'a str> {
    let is_given_up = seen.facts.member == Member::Removed
        || matches!(seen.facts.wish, Wish::Remove | Wish::Lost);
    let server = seen.machine.server.as_ref()?;
    server.etcd_data.filter(|_| is_given_up)
}
