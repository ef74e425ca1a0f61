//! Makes room in a full etcd. It cannot store the manifest that raises its quota, so that goes to the members over SSH first.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use seedbed_clients::agent::AgentClient;
use seedbed_clients::etcd::room::{Room, lacks_room, relieve};
use seedbed_core::domain::HostPort;
use seedbed_core::domain::size_in_words;
use seedbed_core::machine::MachinePod;
use seedbed_core::pki::inventory::OperatorIdentity;
use seedbed_core::pki::{Ca, secret_names};

use crate::deliver::{Host, Session};
use crate::ops::cluster::{Cluster, TIMEOUT};
use crate::ops::keys::Keys;
use crate::ops::observe::operator;
use crate::ops::site::Site;
use crate::ops::wait::{Wait, Waiter};
use crate::ops::{Result, backups};

const QUOTA: &str = "quota-backend-bytes";
const AGENT_CALL: Duration = Duration::from_secs(15);

/// Takes the manifest's path and the quota. The kubelet ignores the hidden file, and restarts etcd for the new manifest.
const SET_QUOTA: &str = r#"umask 077 && new=${1%/*}/.quota && awk -v flag="--quota-backend-bytes=$2" '
    /^ *- .?--quota-backend-bytes=/ { sub(/- .*/, "- " flag); done = 1 }
    /^ *- .?--/ { indent = $0; sub(/- .*/, "", indent); print; next }
    indent && !done { print indent "- " flag; done = 1 }
    { print }' "$1" >"$new" && sync "$new" && mv "$new" "$1""#;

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
    let quota = settings.extra_args.iter().rfind(|arg| arg.name == QUOTA);
    // etcd's default, which is also what 0 means.
    let quota = quota
        .and_then(|arg| arg.value.parse().ok())
        .filter(|bytes| *bytes > 0)
        .unwrap_or(2_u64 << 30);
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
            let is_back = async || {
                let serves = etcd.probe(&member).await.is_ok_and(|it| it.members.is_ok());
                let is_back = serves && etcd.probed_quota(&member) == Some(quota);
                is_back
                    .then_some(())
                    .ok_or_else(|| Wait::For("etcd to restart".to_owned()))
            };
            Waiter::new(&site.context, &host.name, TIMEOUT)
                .until(is_back)
                .await?;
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

/// Edits the manifest, and tells the agent that this is no edit to preserve, unless the manifest had one before.
async fn set_quota(site: &Site, keys: &Keys, host: &Host, quota: u64) -> Result<()> {
    let (session, path) = (
        site.ssh.connect(&host.destination).await?,
        MachinePod::Etcd.manifest(),
    );
    let agent = agent(site, keys, host, &session).await?;
    let before = agent.report().await;
    session
        .run(SET_QUOTA, &[&path, &quota.to_string()], &[])
        .await?;
    let confirm = async {
        let is_ours = !before?.machine.edited.contains(&path);
        agent
            .confirm_written(&host.name, |file| is_ours && file == path)
            .await
    };
    if let Err(error) = confirm.await {
        site.context.say(
            &host.name,
            &format!("warning: its agent may report {path} as edited: {error}"),
        );
    }
    session.run(include_str!("full_etcd.sh"), &[], &[]).await?;
    Ok(())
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
