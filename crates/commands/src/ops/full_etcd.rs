//! Makes room in a full etcd. It cannot store the manifest that raises its quota, so that goes to the members' agents first.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use seedbed_clients::agent::AgentClient;
use seedbed_clients::etcd::room::{Room, lacks_room, relieve};
use seedbed_core::domain::HostPort;
use seedbed_core::domain::size_in_words;
use seedbed_core::machine::MachinePod;
use seedbed_core::machine::quota::{self, QuotaOrder};
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::pki::{Ca, secret_names};

use crate::deliver::{Host, Session};
use crate::ops::cluster::{Cluster, TIMEOUT};
use crate::ops::keys::Keys;
use crate::ops::observe::operator;
use crate::ops::site::Site;
use crate::ops::wait::{Wait, Waiter};
use crate::ops::{Result, backups};

/// A manifest comes in one or two.
const MANIFEST_PIECES: usize = 64;
const AGENT_CALL: Duration = Duration::from_secs(15);

/// Does nothing if the cluster takes writes.
pub(super) async fn make_room(site: &Site, cluster: &Cluster<'_>) -> Result<()> {
    let Some(settings) = site.control_plane.etcd.stacked() else {
        return Ok(());
    };
    let (name, client) = (site.name(), cluster.client().await?);
    if !operator::is_full(&client).await {
        return Ok(());
    }
    site.context.say(name, "etcd is full; making room");
    let keys = keys(site, client).await?;
    let etcd = backups::etcd(
        &site.ssh,
        keys.client(OperatorIdentity::EtcdClient, site.context.clock.now())?,
    );
    let quota = quota::wanted(&settings.extra_args);
    let mut members = Vec::new();
    for host in site.servers().iter().filter(|host| !site.is_away(host)) {
        let member = backups::member(&site.ssh, host).await?;
        if etcd
            .space(&member)
            .await
            .is_ok_and(|space| space.quota_bytes < quota)
        {
            site.context.say(
                &host.name,
                &format!("restarting etcd with a quota of {}", size_in_words(quota)),
            );
            set_quota(site, &keys, host, quota).await?;
        }
        members.push(member);
    }
    let attempt = async || match relieve(&*etcd, &members, true).await {
        Ok(None | Some(Room::Made)) => Ok(()),
        Ok(Some(Room::Lacking(space))) => Err(Wait::Failed(format!(
            "etcd is full, and was compacted; {}. Then run this again",
            lacks_room(true, space)
        ))),
        Ok(Some(Room::Later)) => Err(Wait::For("etcd to answer through SSH".to_owned())),
        Err(error) => Err(Wait::Because(error.to_string())),
    };
    Ok(Waiter::new(&site.context, name, TIMEOUT)
        .until(attempt)
        .await?)
}

/// The cluster can still be read, so this needs no identity for `keys.age`.
async fn keys(site: &Site, client: Client) -> Result<Keys> {
    let api = Api::<Secret>::namespaced(client, site.namespace());
    let mut secrets = Vec::new();
    for ca in [Ca::Etcd, Ca::Agent] {
        secrets.push(api.get(&secret_names::ca(site.name(), ca)).await?);
    }
    Ok(Keys::new(
        "the cluster".to_owned(),
        site.name(),
        secrets,
        None,
    ))
}

/// Sends an ordinary change, and not the order itself: while etcd is full, an agent of an earlier release cannot be replaced.
async fn set_quota(site: &Site, keys: &Keys, host: &Host, bytes: u64) -> Result<()> {
    let (name, path) = (&host.name, MachinePod::Etcd.manifest());
    let session = site.ssh.connect(&host.destination).await?;
    let order = QuotaOrder {
        machine: name.clone(),
        change: format!("quota {}", site.context.clock.now()),
        bytes,
    };
    let manifest: Vec<Bytes> = session
        .read(&path)
        .take(MANIFEST_PIECES)
        .try_collect()
        .await?;
    let change = order.change(&manifest.concat());
    let change =
        change.ok_or_else(|| format!("{name}: {path} is no manifest of etcd; put it back"))?;
    let agent = agent(site, keys, host, &session).await?;
    let raised = async {
        agent.change(&change).await?;
        agent.await_change(&order.change).await
    };
    Ok(raised
        .await
        .map_err(|why| format!("{name}: cannot raise the quota: {why}"))?)
}

async fn agent(site: &Site, keys: &Keys, host: &Host, session: &Session) -> Result<AgentClient> {
    let at = HostPort {
        host: host
            .address
            .map(|address| address.to_string())
            .unwrap_or_default(),
        port: site.network.agent_port.unwrap_or_default(),
    };
    let access = keys.client(OperatorIdentity::Agent, site.context.clock.now())?;
    let client = site.ssh.client(
        &session.tunnel(&at).await?,
        &at.host,
        &access.ca_pem,
        &access.identity,
    )?;
    Ok(AgentClient::tunnelled(client, at.port, AGENT_CALL))
}
