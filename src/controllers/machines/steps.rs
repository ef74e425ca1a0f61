//! Every step that the operator takes for a machine, whatever its kind and policy.

use jiff::Timestamp;
use kube::{Client, Resource};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload;
use seedbed_clients::workload::drain_rules::Unfinished;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::host::HostChange;
use seedbed_core::machine::notes::Confirmation;
use seedbed_core::machine::{
    AGENT_MANIFEST, Change, ETCD_GUARD, KubeletChange, LackingFile, MachinePod,
};
use seedbed_core::rollout::group::{GroupMachine, MachineGroup, Visit};
use seedbed_core::rollout::{Act, Drain};

use super::agents::server;
use super::events::Message;
use super::{Driver, Source};
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;
use crate::machine_secrets;
use crate::node_steps::until_deadline;

/// A step of a machine. Each may be repeated.
#[derive(Debug)]
pub enum Step {
    /// Request its release or a window, or withdraw that, on its machine-config Secret.
    Mark(Act),
    /// Cordon its Node, and perhaps evict the pods. The drain began at `since`.
    Drain { how: Drain, since: Timestamp },
    /// Let its Node take pods again.
    Uncordon,
    /// Send the files that it reloads by itself.
    Reload,
    /// Send the files for which its static pods restart. The agent knows the `change` by this name.
    RestartPods { change: String },
    /// Send the files and the version with which its kubelet restarts.
    RestartKubelet { change: String },
    /// Have its API server stop for a while.
    PauseApiServer { change: String },
    /// Tell its agent what it has booted with, and which edits are right.
    Confirm,
    /// Send the files of the etcd member that waits for it, although it still has the data of a removed one.
    Rejoin,
    /// Have its kubelet register a new Node.
    Register,
}

/// A step, and the machine that it is for.
pub struct Action {
    machine: String,
    step: Step,
}

impl Action {
    /// The step that a machine needs whatever its policy says, if any.
    pub(super) fn upkeep(machine: &GroupMachine<'_>) -> Option<Self> {
        let account = machine.account()?;
        // Its certificates may have expired meanwhile. A new agent has to wait if the old one can rejoin: a kubelet replaces no
        // pod until it has reached its API server, which needs this member.
        let is_urgent =
            |file: &LackingFile| file.path != AGENT_MANIFEST || account.has_earlier_agent();
        let step = match machine.member.is_some_and(|member| member.awaits_old_disk) {
            true if account.lacking.iter().any(is_urgent) => Step::Reload,
            true if !account.has_earlier_agent() => Step::Rejoin,
            _ => confirmation(machine).map(|_| Step::Confirm)?,
        };
        Some(Self::new(machine.name.as_str(), step))
    }

    pub fn new(machine: &str, step: Step) -> Self {
        let machine = machine.to_owned();
        Self { machine, step }
    }
}

/// The result of a step: it is done, or what it waits for or what prevents it.
pub(super) type Done = Result<(), Unfinished>;

/// What a step sends to the agent of its machine. `None`: nothing.
type Prepared = Result<Option<Message>, Stop<String>>;

impl<K: Resource<DynamicType = ()> + Sync> Driver<'_, K> {
    /// Takes steps for machines side by side, and returns their results. A mark has none. Nor has a step that had nothing to
    /// send, or no time left.
    ///
    /// # Errors
    /// The seed cannot be read or written.
    pub async fn take<'g>(
        &self,
        group: &MachineGroup<'g>,
        actions: &[Action],
        source: &dyn Source,
        permit: &mut Permit,
    ) -> Result<Vec<(&'g NodeName, Done)>, Error> {
        let mut due = Vec::new();
        for Action { machine, step } in actions {
            match step {
                // This may be for a machine that has left the group.
                Step::Mark(act) => {
                    machine_secrets::ask(self.object, group.cluster, act, self.context).await?;
                }
                step => due.extend(group.machine(machine).map(|machine| (machine, step))),
            }
        }
        // The kinds that change one machine at a time read their Secrets for it, which is work for the permit. The files of
        // many workers are rendered when each has its turn, so that they are never in memory together.
        let mut early = match due[..] {
            [] => return Ok(Vec::new()),
            [(machine, step)] => Some(prepare(group, machine, step, source).await),
            _ => None,
        };
        let mut steps = Vec::new();
        for (index, (machine, step)) in due.iter().copied().enumerate() {
            let early = early.take();
            steps.push(Box::pin(async move {
                let prepared = match early {
                    Some(prepared) => prepared,
                    None => prepare(group, machine, step, source).await,
                };
                let done = self.carry_out(group, machine, step, prepared, source);
                (index, done.await)
            }));
        }
        let finished = until_deadline(steps, &self.context.clock);
        let mut finished = permit.while_waiting(Box::pin(finished)).await;
        let mut results = Vec::new();
        for (index, (machine, step)) in due.into_iter().enumerate() {
            let found = finished.iter().position(|(done, _)| *done == index);
            let done = match (found.map(|at| finished.swap_remove(at).1), step) {
                (Some(done), _) => done?,
                (None, Step::Drain { .. }) => {
                    Some(Err("its pods have yet to be evicted".to_owned().into()))
                }
                (None, _) => None,
            };
            if let Some(done) = &done {
                self.log(machine.name, step, done);
            }
            results.extend(done.map(|done| (machine.name, done)));
        }
        Ok(results)
    }

    fn log(&self, machine: &NodeName, step: &Step, done: &Done) {
        // A drain takes several passes, while an agent should accept a step at once.
        let has_failed = done.is_err() && !matches!(step, Step::Drain { .. });
        let (machine, step) = (machine.as_str(), format!("{step:?}"));
        let why = done.as_ref().err().map(|left| left.why.as_str());
        let now = self.context.clock.monotonic();
        if !self.memory.logged.is_new((machine, &step, why), now) {
            return;
        }
        let (kind, object) = (&*K::kind(&()), self.object.meta());
        let (namespace, name) = (object.namespace.as_deref(), object.name.as_deref());
        if has_failed {
            tracing::warn!(kind, namespace, name, machine, %step, why, "a step for a machine failed");
        } else {
            tracing::info!(kind, namespace, name, machine, %step, awaits = why, "took a step for a machine");
        }
    }

    /// Makes one attempt at a step.
    async fn carry_out(
        &self,
        group: &MachineGroup<'_>,
        machine: &GroupMachine<'_>,
        step: &Step,
        prepared: Prepared,
        source: &dyn Source,
    ) -> Result<Option<Done>, Error> {
        Ok(match (step, prepared) {
            (_, Err(Stop::Failed(error))) => return Err(error),
            (_, Err(Stop::At(why))) => Some(Err(why.into())),
            (_, Ok(Some(message))) => Some(
                self.send(group, machine, &message)
                    .await
                    .map_err(Into::into),
            ),
            (Step::Drain { .. } | Step::Uncordon, Ok(None)) => {
                let done = async {
                    let (client, now) = (source.workload()?, self.context.clock.steady());
                    let left = change_node(&client, group, machine, step, source, now).await;
                    left.map_err(|error| error.to_string())?.map_or(Ok(()), Err)
                };
                Some(Box::pin(done).await)
            }
            (_, Ok(None)) => None,
        })
    }

    async fn send(
        &self,
        group: &MachineGroup<'_>,
        machine: &GroupMachine<'_>,
        message: &Message,
    ) -> Result<(), String> {
        let (agent, trust) = (
            server(group, machine)?,
            self.trust.ok_or("it has no agent")?,
        );
        Ok(trust
            .send(&agent, message, self.object, self.context)
            .await?)
    }
}

/// Renders what a step sends to the agent of its machine.
async fn prepare(
    group: &MachineGroup<'_>,
    machine: &GroupMachine<'_>,
    step: &Step,
    source: &dyn Source,
) -> Prepared {
    let Some(account) = machine.account() else {
        return Ok(None);
    };
    let (name, [first, second]) = (machine.name.as_str(), group.visits(machine));
    let of_member = [ETCD_GUARD.to_owned(), MachinePod::Etcd.manifest()].map(|path| LackingFile {
        path,
        from: None,
        overwrites: None,
    });
    let only = |files| Visit {
        of_pods: files,
        ..Visit::default()
    };
    let (visit, restart) = match step {
        Step::Mark(_) | Step::Drain { .. } | Step::Uncordon => {
            return Ok(None);
        }
        Step::PauseApiServer { change } => {
            return Ok(Some(Message::Change(Change::pause(name, change.clone()))));
        }
        Step::Confirm => return Ok(confirmation(machine).map(Message::Confirm)),
        Step::Register => return Ok(Some(Message::Register(name.to_owned()))),
        Step::Reload => (only(&account.lacking), None),
        Step::Rejoin => (only(&of_member), None),
        Step::RestartPods { change } => (first, Some(change)),
        Step::RestartKubelet { .. } if second.kubelet.is_none() && !second.is_on_host() => {
            return Ok(None);
        }
        Step::RestartKubelet { change } => (second, Some(change)),
    };
    let lacking = visit.files();
    let Some(desired) = source.render(machine.name, &lacking).await? else {
        return Ok(None);
    };
    let change = Change {
        restart: restart.cloned(),
        kubelet: visit.kubelet.clone(),
        ..Change::new(name, &lacking, &desired)
    };
    if visit.is_on_host() {
        let change = machine
            .desired
            .and_then(|wanted| HostChange::new(change, visit.work, &desired, wanted));
        return Ok(change.map(Message::OnHost));
    }
    // The spec may have changed since the report, so that none of these files is wanted any more.
    let has_program = |kubelet: &&KubeletChange| kubelet.from != kubelet.to;
    let is_empty = change.files.is_empty() && change.kubelet.as_ref().filter(has_program).is_none();
    Ok(match step {
        _ if is_empty => None,
        Step::Rejoin => Some(Message::Rejoin(change)),
        _ => Some(Message::Change(change)),
    })
}

/// What the agent of a machine has yet to be told. Before the machine has joined, an earlier installation may answer.
fn confirmation(machine: &GroupMachine<'_>) -> Option<Confirmation> {
    let is_there = machine.has_joined() && machine.member.is_none_or(|member| member.has_started);
    let (desired, account) = machine
        .desired
        .zip(machine.account())
        .filter(|_| is_there)?;
    desired.confirmation(machine.name.as_str(), account, machine.has_booted_so())
}

/// Takes a step for a machine's Node. Returns what is left to do.
async fn change_node(
    client: &Client,
    group: &MachineGroup<'_>,
    machine: &GroupMachine<'_>,
    step: &Step,
    source: &dyn Source,
    now: Timestamp,
) -> Result<Option<Unfinished>, CallError> {
    let read;
    let node = match source.node(machine.name) {
        Some(node) => Some(node),
        None => {
            read = workload::node(client, machine.name.as_str()).await?;
            read.as_ref()
        }
    };
    let Some(node) = node else {
        return Ok(None);
    };
    match *step {
        Step::Drain {
            how: Drain::Cordon, ..
        } => workload::cordon(client, node).await.map(|()| None),
        Step::Drain {
            how: Drain::Evict,
            since,
        } => workload::vacate(client, node, group.drain_limit, since, now).await,
        _ => workload::undo_drain(client, node).await.map(|()| None),
    }
}
