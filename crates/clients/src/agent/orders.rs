//! What a restore asks of agents and of the new etcd. The operator and `seedbed restore -f` only reach them in other ways.

use futures::TryStreamExt;
use futures::future::try_join_all;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, EtcdCluster, RestoreMachine};
use seedbed_core::domain::{Keyspace, untrusted};
use seedbed_core::machine::restore::{RestoreOrder, RestoreReport, RestoreTask};
use seedbed_core::manifests::ArgOwner;
use seedbed_core::objects::ledger;

use super::{AgentClient, AgentError};
use crate::backup::Content;
use crate::etcd::{EtcdApi, EtcdError, MemberEndpoint};

/// How often an order or a part of a snapshot is sent. A busy agent may need longer for its answer than a connection lasts.
const TRIES: usize = 3;

/// The agents of the machines in a restore.
pub trait Agents {
    /// UID of the restore.
    fn uid(&self) -> String;

    /// The address of a machine, and what its agent has just reported.
    fn reported(&self, machine: &str) -> Option<(&str, &RestoreReport)>;

    /// A new client for the agent at an address.
    fn agent(&self, address: &str) -> impl Future<Output = Result<AgentClient, AgentError>>;
}

/// Why an order has not been taken.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    #[error("{0} has reported no member")]
    NoMember(String),
    /// The machine, and the last failure of its agent.
    #[error("{0}: {1}")]
    Agent(String, AgentError),
    /// The backup cannot be read.
    #[error("{0}")]
    Snapshot(String),
}

/// Asks the agent of a machine for a task, on the member that it has just reported.
pub async fn order(
    agents: &impl Agents,
    machine: &str,
    task: RestoreTask,
) -> Result<(), OrderError> {
    let reported = agents.reported(machine);
    let (address, member) = reported
        .and_then(|(address, report)| Some((address, report.member.clone()?)))
        .ok_or_else(|| OrderError::NoMember(machine.to_owned()))?;
    let order = RestoreOrder {
        restore: agents.uid(),
        member,
        task,
    };
    let post = || async { agents.agent(address).await?.order_restore(&order).await };
    insist(machine, post).await
}

async fn insist<F>(machine: &str, call: impl Fn() -> F) -> Result<(), OrderError>
where
    F: Future<Output = Result<(), AgentError>>,
{
    for _ in 1..TRIES {
        if call().await.is_ok() {
            return Ok(());
        }
    }
    let last = call().await;
    last.map_err(|error| OrderError::Agent(machine.to_owned(), error))
}

pub async fn stop(agents: &impl Agents, machines: &[String]) -> Result<(), OrderError> {
    let orders = machines
        .iter()
        .map(|machine| order(agents, machine, RestoreTask::Stop));
    try_join_all(orders).await.map(drop)
}

/// Sends a snapshot to the founder's agent, in parts that fit into its short connections.
pub async fn send(
    agents: &impl Agents,
    mut snapshot: Content,
    founder: &RestoreMachine,
) -> Result<(), OrderError> {
    let (uid, size) = (agents.uid(), Bound::ChangeBytes.limit());
    let (mut waiting, mut offset, mut has_ended) = (Vec::new(), 0, false);
    while !has_ended || !waiting.is_empty() {
        if !has_ended && waiting.len() < size {
            let next = snapshot.try_next().await;
            let next = next
                .map_err(|error| untrusted(&error.to_string(), Bound::UntrustedMessage.limit()))
                .map_err(OrderError::Snapshot)?;
            has_ended = next.is_none();
            waiting.extend_from_slice(&next.unwrap_or_default());
            continue;
        }
        let rest = waiting.split_off(size.min(waiting.len()));
        let put = || async {
            let agent = agents.agent(&founder.address).await?;
            agent.put_snapshot(&uid, offset, &waiting).await
        };
        insist(&founder.name, put).await?;
        (offset, waiting) = (offset + waiting.len(), rest);
    }
    Ok(())
}

/// Disarms the alarms of old members, which came with the data. After a backup, also deletes the bootstrap tokens under its
/// `prefixes`, because any of them may have been revoked since. NodePools create those again that they need.
pub async fn tidy(
    etcd: &dyn EtcdApi,
    member: &MemberEndpoint,
    prefixes: Option<Vec<String>>,
) -> Result<(), EtcdError> {
    etcd.disarm_all(member).await?;
    for prefix in prefixes.unwrap_or_default() {
        let tokens = format!(
            "{}/secrets/kube-system/bootstrap-token-",
            prefix.trim_end_matches('/')
        );
        etcd.delete_prefix(member, &tokens).await?;
    }
    Ok(())
}

/// `--etcd-prefix` of every control plane that uses a cluster. `owner` is that of a stacked one.
pub fn prefixes(cluster: Option<&EtcdCluster>, owner: Option<&ControlPlane>) -> Vec<String> {
    let api_server = owner.and_then(|of| of.spec.api_server.as_ref());
    let arguments = api_server
        .into_iter()
        .flat_map(|of| of.extra_args.iter().flatten());
    let own =
        arguments.filter(|argument| ArgOwner::ApiServer.flag_name(&argument.name) == "etcd-prefix");
    let own = own.map(|argument| format!("/{}", argument.value.trim_start_matches('/')));
    let shared = ledger::founded(cluster)
        .into_iter()
        .flat_map(|of| &of.keyspaces);
    let shared = shared.map(|keyspace| keyspace.prefix.clone());
    own.chain(shared)
        .chain([Keyspace::without_prefix().prefix])
        .collect()
}
