//! The agents beside the members of an EtcdCluster. They keep its backups, and know why a member does not start.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use seedbed_clients::agent::{AgentClient, AgentReplica};
use seedbed_clients::backup::{Error, Replica};
use seedbed_clients::dialer::Server;
use seedbed_clients::kube_ext::read::{get, get_opt};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::rules::AGENT_PORT;
use seedbed_core::crd::{ControlPlane, EtcdCluster, KeyAlgorithm};
use seedbed_core::domain::HostPort;
use seedbed_core::machine::member::MemberReport;
use seedbed_core::objects::etcd_cluster::owner;
use seedbed_core::pki::inventory::{OperatorIdentity, operator_client};
use seedbed_core::pki::issue::issue_leaf;
use seedbed_core::pki::{Ca, KeyPair, secret_names, state};

use super::Reach;
use super::plan::holders;
use super::take::{api, seed};
use crate::context::Context;

pub(super) async fn replicas(
    reach: &Reach,
    cluster: &EtcdCluster,
) -> Result<Vec<Arc<dyn Replica>>, Error> {
    let agents = agents(reach, cluster).await?.into_iter();
    Ok(agents
        .map(|agent| Arc::new(agent) as Arc<dyn Replica>)
        .collect())
}

/// What the agents of these `machines` say of their members. Leaves out those that do not say.
pub(crate) async fn member_reports(
    context: &Context,
    cluster: &EtcdCluster,
    machines: &[String],
) -> BTreeMap<String, MemberReport> {
    let mut agents = agents(&Reach::new(context), cluster)
        .await
        .unwrap_or_default();
    agents.retain(|agent| machines.contains(&agent.machine));
    let asked = agents
        .into_iter()
        .map(|AgentReplica { machine, agent }| async move {
            Some((machine, agent.member().await.ok()?))
        });
    futures::future::join_all(asked)
        .await
        .into_iter()
        .flatten()
        .collect()
}

/// The certificate of a CA, and one that it has just signed for the operator.
pub(super) async fn credentials(
    reach: &Reach,
    cluster: &EtcdCluster,
    ca: Ca,
    identity: OperatorIdentity,
) -> Result<(String, KeyPair), Error> {
    let name = secret_names::ca(&cluster.name_any(), ca);
    let found = get_opt(&api::<Secret>(&reach.client, cluster), &name).await;
    let data = found.map_err(seed("a CA"))?.and_then(|secret| secret.data);
    let ca = data.and_then(|data| state::ca(&name, &data).ok()?.pair());
    let ca = ca.ok_or_else(|| Error::Cluster(format!("there is no CA in Secret {name}")))?;
    let validity = 2 * Bound::BackupMilliseconds.time();
    let own = issue_leaf(
        &operator_client(identity),
        &ca,
        KeyAlgorithm::EcdsaP256,
        validity,
        reach.clock.now(),
    );
    Ok((
        ca.certificate_pem,
        own.map_err(|error| Error::Cluster(error.to_string()))?,
    ))
}

pub(super) async fn agents(
    reach: &Reach,
    cluster: &EtcdCluster,
) -> Result<Vec<AgentReplica>, Error> {
    let (agent, ca) = match owner(cluster) {
        Some(name) => {
            let found = get(&api::<ControlPlane>(&reach.client, cluster), name).await;
            (
                found.map_err(seed("the ControlPlane"))?.spec.agent,
                Ca::Agent,
            )
        }
        None => (cluster.spec.agent.clone(), Ca::EtcdAgent),
    };
    let port = agent.and_then(|agent| u16::try_from(agent.port?).ok());
    let (ca_pem, identity) = credentials(reach, cluster, ca, OperatorIdentity::Agent).await?;
    let connect = |(machine, host): (String, String)| {
        let port = port.unwrap_or(AGENT_PORT);
        let at = HostPort { host, port };
        let server = Server {
            at: &at,
            name: None,
            ca_pem: &ca_pem,
            identity: &identity,
            namespace: &cluster.namespace().unwrap_or_default(),
        };
        let client = reach.dialer.client(&server, Arc::clone(&reach.may_write));
        let client = client.map_err(|error| Error::Cluster(error.to_string()))?;
        let agent = AgentClient::new(client, at);
        Ok(AgentReplica { machine, agent })
    };
    holders(cluster).into_iter().map(connect).collect()
}
