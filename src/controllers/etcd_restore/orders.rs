//! What a restore asks of agents and of the new etcd. The operator and `seedbed restore -f` only reach them in other ways.

use futures::TryStreamExt;
use futures::future::try_join_all;
use seedbed_clients::backup::Content;
use seedbed_clients::etcd::{EtcdApi, EtcdError, MemberEndpoint};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, EtcdCluster, RestoreMachine};
use seedbed_core::domain::{Keyspace, untrusted};
use seedbed_core::machine::restore::{ROUTE, RestoreOrder, RestoreTask};
use seedbed_core::manifests::ArgOwner;
use seedbed_core::objects::ledger;

use super::plan::Seen;

/// How often an order or a part of a snapshot is sent. A busy agent may need longer for its answer than a connection lasts.
const TRIES: usize = 3;

/// The agents of the machines in a restore. Errors are for people.
#[expect(
    async_fn_in_trait,
    reason = "only the futures of the operator have to be Send"
)]
pub trait Agents {
    /// UID of the restore.
    fn uid(&self) -> String;

    /// What the machines have just said.
    fn machines(&self) -> &[Seen];

    /// Calls the agent at an address.
    async fn call(
        &self,
        address: &str,
        request: http::Result<http::Request<Vec<u8>>>,
    ) -> Result<String, String>;
}

/// Asks the agent of a machine for a task, on the member that it has just reported.
pub async fn order(agents: &impl Agents, machine: &str, task: RestoreTask) -> Result<(), String> {
    let seen = agents.machines().iter().find(|seen| seen.name == machine);
    let member = seen.and_then(|seen| seen.report.as_ref().ok()?.member.clone());
    let (Some(seen), Some(member)) = (seen, member) else {
        return Err(format!("{machine} has reported no member"));
    };
    let order = RestoreOrder {
        restore: agents.uid(),
        member,
        task,
    };
    let body = serde_json::to_vec(&order).map_err(|error| error.to_string())?;
    let post = || http::Request::post(ROUTE).body(body.clone());
    let sent = insist(agents, &seen.address, post).await;
    sent.map_err(|why| format!("{machine}: {why}"))
}

async fn insist(
    agents: &impl Agents,
    address: &str,
    request: impl Fn() -> http::Result<http::Request<Vec<u8>>>,
) -> Result<(), String> {
    for _ in 1..TRIES {
        if agents.call(address, request()).await.is_ok() {
            return Ok(());
        }
    }
    agents.call(address, request()).await.map(drop)
}

pub async fn stop(agents: &impl Agents, machines: &[String]) -> Result<(), String> {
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
) -> Result<(), String> {
    let (uid, size) = (agents.uid(), Bound::ChangeBytes.limit());
    let (mut waiting, mut offset, mut has_ended) = (Vec::new(), 0, false);
    while !has_ended || !waiting.is_empty() {
        if !has_ended && waiting.len() < size {
            let next = snapshot.try_next().await;
            let next = next
                .map_err(|error| untrusted(&error.to_string(), Bound::UntrustedMessage.limit()))?;
            has_ended = next.is_none();
            waiting.extend_from_slice(&next.unwrap_or_default());
            continue;
        }
        let rest = waiting.split_off(size.min(waiting.len()));
        let put = || http::Request::put(format!("{ROUTE}/{uid}/{offset}")).body(waiting.clone());
        let sent = insist(agents, &founder.address, put).await;
        sent.map_err(|why| format!("{}: {why}", founder.name))?;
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
pub fn prefixes(cluster: &EtcdCluster, owner: Option<&ControlPlane>) -> Vec<String> {
    let api_server = owner.and_then(|of| of.spec.api_server.as_ref());
    let arguments = api_server
        .into_iter()
        .flat_map(|of| of.extra_args.iter().flatten());
    let own =
        arguments.filter(|argument| ArgOwner::ApiServer.flag_name(&argument.name) == "etcd-prefix");
    let own = own.map(|argument| format!("/{}", argument.value.trim_start_matches('/')));
    let shared = ledger::founded(Some(cluster))
        .into_iter()
        .flat_map(|of| &of.keyspaces);
    let shared = shared.map(|keyspace| keyspace.prefix.clone());
    own.chain(shared)
        .chain([Keyspace::without_prefix().prefix])
        .collect()
}
