//! Every call to the agent on a machine. The operator and commands call agents, never the other way round.
//!
//! A new route is a method of [`AgentClient`]. `error` classifies failures, `backups` makes an agent a place for backups, and
//! [`orders`] has what a restore asks of several agents.

mod backups;
mod error;
pub mod orders;

use std::sync::Arc;
use std::time::Duration;

use http::{Method, Request};
use kube::Client;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::HostPort;
use seedbed_core::machine::host::{HostChange, HostReport};
use seedbed_core::machine::leave::{self, LeaveOrder, LeaveReport};
use seedbed_core::machine::member::{self, MemberReport};
use seedbed_core::machine::metadata::{self, MetadataOrder, MetadataReport};
use seedbed_core::machine::notes::Confirmation;
use seedbed_core::machine::quota::{self, QuotaOrder};
use seedbed_core::machine::restore::{self, RestoreOrder, RestoreReport};
use seedbed_core::machine::{Change, MachineReport, node};
use serde::Serialize;

pub use self::backups::AgentReplica;
pub use self::error::{AgentError, Place, RefusalCause};
use crate::dialer::{Dialer, Server};
use crate::kube_ext::call::within;
use crate::runtime::lease::Fence;

/// How often an agent is asked whether a change has ended, and at which interval: for as long as a rollback may take, too.
const LOOKS: u32 = 450;
const PAUSE: Duration = Duration::from_secs(2);

/// What an agent says of its machine.
pub struct Report {
    pub machine: MachineReport,
    /// `None`: the agent is too old to have this part.
    pub host: Option<HostReport>,
}

/// The agent of one machine.
pub struct AgentClient {
    client: Client,
    place: Place,
    deadline: Duration,
    /// Tries the port after a call has failed.
    port_check: Option<Arc<dyn Dialer>>,
}

impl AgentClient {
    /// For a `client` that reaches the agent `at` its own address.
    pub fn new(client: Client, at: HostPort) -> Self {
        Self {
            client,
            place: Place::Direct(at),
            deadline: Bound::ReportMilliseconds.time(),
            port_check: None,
        }
    }

    /// For a `client` that reaches the agent's `port` through SSH. Each call may take until the `deadline`.
    pub fn tunnelled(client: Client, port: u16, deadline: Duration) -> Self {
        Self {
            client,
            place: Place::Tunnel(port),
            deadline,
            port_check: None,
        }
    }

    /// As [`Self::new`], but a closed port is always [`AgentError::NotListening`], however the network fails. Trying the port takes
    /// a connection of its own, so for an agent that `has_answered` last time, it is only done after a failure.
    pub async fn dial(
        dialer: &Arc<dyn Dialer>,
        server: &Server<'_>,
        may_write: Fence,
        has_answered: bool,
    ) -> Result<Self, AgentError> {
        if !has_answered && !dialer.listens(server.at).await {
            return Err(AgentError::NotListening(server.at.clone()));
        }
        let client = dialer.client(server, may_write);
        Ok(Self {
            port_check: has_answered.then(|| Arc::clone(dialer)),
            ..Self::new(client.map_err(AgentError::not_sent)?, server.at.clone())
        })
    }

    /// The files and the state of the machine.
    pub async fn report(&self) -> Result<Report, AgentError> {
        self.report_with(false, &[]).await
    }

    /// The same, with the time of the machine's boot if it `asks_boot`, and whether it reaches its cluster at the `trials`.
    pub async fn report_with(
        &self,
        asks_boot: bool,
        trials: &[HostPort],
    ) -> Result<Report, AgentError> {
        let mut query = Vec::from_iter(asks_boot.then(|| "boot".to_owned()));
        query.extend(trials.iter().map(|at| format!("reach={at}")));
        let path = format!("/v1/report?{}", query.join("&"));
        let text = self.get(path.trim_end_matches('?')).await?;
        Ok(Report {
            machine: MachineReport::from_json(&text).map_err(AgentError::Unreadable)?,
            host: HostReport::from_json(&text),
        })
    }

    /// Replaces files, and restarts the static pods or the kubelet that read them.
    pub async fn change(&self, change: &Change) -> Result<(), AgentError> {
        self.post("/v1/changes", change).await
    }

    /// Replaces files anywhere on the host, or reboots it.
    pub async fn change_host(&self, change: &HostChange) -> Result<(), AgentError> {
        self.post("/v1/host-changes", change).await
    }

    /// Starts a new etcd member on the disk of a removed one.
    pub async fn rejoin(&self, change: &Change) -> Result<(), AgentError> {
        self.post("/v1/rejoin", change).await
    }

    /// Tells the agent what its machine has booted with, and which edits are right.
    pub async fn confirm(&self, confirmation: &Confirmation) -> Result<(), AgentError> {
        self.post("/v1/confirmations", confirmation).await
    }

    /// Confirms the present content of the files that a command has written, so that they do not count as somebody's edits.
    pub async fn confirm_written(
        &self,
        machine: &str,
        is_written: impl Fn(&str) -> bool,
    ) -> Result<(), AgentError> {
        let mut right = self.report().await?.machine.files;
        right.retain(|file| is_written(&file.path));
        let confirmation = Confirmation {
            machine: machine.to_owned(),
            right,
            ..Confirmation::default()
        };
        self.confirm(&confirmation).await
    }

    /// Has the kubelet of this `machine` register a new Node.
    pub async fn register_node(&self, machine: &str) -> Result<(), AgentError> {
        let sent = self.call(Method::POST, node::ROUTE, machine.into());
        sent.await.map(drop)
    }

    /// Restarts the kubelet of this `machine`.
    pub async fn restart_kubelet(&self, machine: &str) -> Result<(), AgentError> {
        let sent = self.call(Method::POST, node::RESTART_ROUTE, machine.into());
        sent.await.map(drop)
    }

    /// Keeps the pods of the machine from its metadata service, or lets them reach it.
    pub async fn guard_metadata(
        &self,
        order: &MetadataOrder,
    ) -> Result<MetadataReport, AgentError> {
        let body = serde_json::to_vec(order).map_err(AgentError::not_sent)?;
        let text = self.call(Method::POST, metadata::ROUTE, body).await?;
        serde_json::from_str(&text).map_err(AgentError::unreadable)
    }

    /// How far the machine is with stopping.
    pub async fn leave_report(&self) -> Result<LeaveReport, AgentError> {
        serde_json::from_str(&self.get(leave::ROUTE).await?).map_err(AgentError::unreadable)
    }

    /// Stops or erases a machine that leaves its cluster.
    pub async fn leave(&self, order: &LeaveOrder) -> Result<(), AgentError> {
        self.post(leave::ROUTE, order).await
    }

    /// Restarts the machine's etcd member with another quota.
    pub async fn set_quota(&self, order: &QuotaOrder) -> Result<(), AgentError> {
        self.post(quota::ROUTE, order).await
    }

    /// Waits until the change with this `name` has ended. An error says why it has failed, for people.
    pub async fn await_change(&self, name: &str) -> Result<(), String> {
        for _ in 0..LOOKS {
            let last = self
                .report()
                .await
                .ok()
                .and_then(|report| report.machine.restart);
            if let Some(last) = last.filter(|last| last.name == name && last.step.is_none()) {
                return last.failed.map_or(Ok(()), Err);
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err("its agent has not finished the change".to_owned())
    }

    /// Whether the machine's change ends within two seconds. An agent before 0.4 refuses the question at once.
    pub async fn change_ends_soon(&self) -> bool {
        self.get("/v1/changes/end").await.is_ok()
    }

    /// Why the machine's etcd member does not start.
    pub async fn member(&self) -> Result<MemberReport, AgentError> {
        serde_json::from_str(&self.get(member::ROUTE).await?).map_err(AgentError::unreadable)
    }

    /// What the agent has done for the restore with this `uid`.
    pub async fn restore_report(&self, uid: &str) -> Result<RestoreReport, AgentError> {
        let text = self.get(restore::ROUTE).await?;
        RestoreReport::from_json(&text, uid).map_err(AgentError::Unreadable)
    }

    async fn order_restore(&self, order: &RestoreOrder) -> Result<(), AgentError> {
        self.post(restore::ROUTE, order).await
    }

    async fn put_snapshot(&self, uid: &str, offset: usize, part: &[u8]) -> Result<(), AgentError> {
        let path = format!("{}/{uid}/{offset}", restore::ROUTE);
        self.call(Method::PUT, &path, part.to_vec()).await.map(drop)
    }

    async fn get(&self, path: &str) -> Result<String, AgentError> {
        self.call(Method::GET, path, Vec::new()).await
    }

    async fn post(&self, path: &str, body: &impl Serialize) -> Result<(), AgentError> {
        let body = serde_json::to_vec(body).map_err(AgentError::not_sent)?;
        self.call(Method::POST, path, body).await.map(drop)
    }

    async fn call(&self, method: Method, path: &str, body: Vec<u8>) -> Result<String, AgentError> {
        let request = Request::builder().method(method).uri(path).body(body);
        let request = request.map_err(AgentError::not_sent)?;
        let answer = within(self.deadline, self.client.request_text(request)).await;
        if let (Err(_), Some(dialer), Place::Direct(at)) = (&answer, &self.port_check, &self.place)
            && !dialer.listens(at).await
        {
            return Err(AgentError::NotListening(at.clone()));
        }
        answer.map_err(|error| AgentError::of_call(self.place.clone(), &error))
    }
}

#[cfg(test)]
pub(crate) mod tests;
