//! The machines that a ControlPlane takes out of service: its servers, and the workers of deleted pools.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Node;
use kube::Client;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload;
use seedbed_core::crd::OutOfService;
use seedbed_core::domain::{HostPort, NodeName};
use seedbed_core::machine::Change;
use seedbed_core::objects::marks::Mark;
use seedbed_core::rollout;

use super::act;
use super::live::Live;
use super::plan::departures::Inventory;
use super::plan::removal;
use super::published::Published;
use crate::error::Error;
use crate::node_steps::until_deadline;
use crate::out_of_service::{Departures, Outcome};

/// Takes the next step for each, and releases the servers that are gone. `None`: no API server is ready.
pub async fn advance(
    published: &Published<'_>,
    live: &Live,
    marks: &BTreeMap<String, Mark>,
    to_release: &[NodeName],
    rollout: Option<&rollout::Facts>,
) -> Result<Option<Outcome>, Error> {
    let object = &**published.object;
    let context = published.context;
    let Some(client) = live.client(published).ok().filter(|_| !live.nodes_unread) else {
        return Ok(None);
    };
    let status = object.status.as_ref();
    let stored = status.map_or(&[][..], |status| &status.out_of_service);
    let inventory = Inventory::new(
        object,
        &published.resolved.control_plane,
        published.etcd,
        live,
        marks,
        to_release,
        rollout,
    );
    let nodes = read_nodes(&client, inventory.names(), published).await;
    let machines = inventory.machines(&nodes);
    let departures = Departures {
        object,
        cluster: &published.resolved.control_plane.name,
        stored,
        stored_turn: status.and_then(|status| status.turn.as_ref()),
        wait_for: object.spec.wait_for(),
        client: &client,
        trust: published.found.agents.as_ref(),
        memory: &context.memory.departures,
        context,
    };
    let outcome = departures.advance(&machines, inventory.others()).await?;
    pause_unlisted(published, &outcome.rows).await;
    act::release(object, &inventory.released(&outcome.gone), context).await?;
    Ok(Some(outcome))
}

/// The Node of each name, if it has one. Leaves out names whose Node could not be read.
async fn read_nodes(
    client: &Client,
    names: BTreeSet<&str>,
    published: &Published<'_>,
) -> BTreeMap<String, Option<Node>> {
    let reads = names.into_iter().map(|name| async move {
        Ok::<_, CallError>((name.to_owned(), workload::node(client, name).await?))
    });
    let read = until_deadline(reads.collect(), &published.context.clock).await;
    read.into_iter().flatten().collect()
}

/// Stops the API server of a machine that is no longer listed, before its member goes. The driver of machines has only listed ones.
async fn pause_unlisted(published: &Published<'_>, rows: &[OutOfService]) {
    let control_plane = &published.resolved.control_plane;
    let Some((machine, since)) = removal::awaited(published.etcd) else {
        return;
    };
    let mut listed = control_plane.machines.iter();
    if listed.any(|listed| listed.name.as_str() == machine) {
        return;
    }
    let agent = rows.iter().find(|row| row.name == machine).and_then(|row| {
        let at = HostPort {
            host: row.address.clone()?,
            port: u16::try_from(row.agent_port?).ok()?,
        };
        let trust = published.found.agents.as_ref()?;
        trust.client_at(at, &control_plane.namespace, published.context)
    });
    let Some(agent) = agent else { return };
    let name = removal::change_name(since);
    let paused = async {
        let last = agent.report().await?.machine.restart;
        if last.is_some_and(|last| last.name == name || last.step.is_some()) {
            return Ok(());
        }
        agent.change(&Change::pause(machine, name)).await
    };
    if let Err(error) = paused.await {
        tracing::warn!(machine, %error, "cannot stop an API server before its etcd member is removed");
    }
}
