//! The backups on machines, as the operator reaches them: through their agents.

use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use http::Method;
use k8s_openapi::api::core::v1::Secret;
use kube::{Client, ResourceExt};

use super::Reach;
use super::plan::holders;
use super::take::{api, seed};
use crate::backup::{Error, Replica, Write};
use crate::bounds::Bound;
use crate::controllers::dialer::Server;
use crate::controllers::machines::agents::answer;
use crate::crd::rules::AGENT_PORT;
use crate::crd::{ControlPlane, EtcdCluster, KeyAlgorithm};
use crate::domain::HostPort;
use crate::kube_ext::read::{get, get_opt};
use crate::machine::backups::{Listing, ROUTE};
use crate::objects::etcd_cluster::owner;
use crate::pki::inventory::{OperatorIdentity, operator_client};
use crate::pki::issue::issue_leaf;
use crate::pki::{Ca, secret_names, state};

struct Agent {
    machine: String,
    at: HostPort,
    client: Client,
}

pub(super) async fn replicas(
    reach: &Reach,
    cluster: &EtcdCluster,
) -> Result<Vec<Arc<dyn Replica>>, Error> {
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
    let name = secret_names::ca(&cluster.name_any(), ca);
    let found = get_opt(&api::<Secret>(&reach.client, cluster), &name).await;
    let data = found
        .map_err(seed("the agents' CA"))?
        .and_then(|secret| secret.data);
    let ca = data.and_then(|data| state::ca(&name, &data).ok()?.pair());
    let ca = ca.ok_or_else(|| Error::Cluster(format!("there is no CA in Secret {name}")))?;
    let (spec, validity) = (
        operator_client(OperatorIdentity::Agent),
        2 * Bound::BackupMilliseconds.time(),
    );
    let identity = issue_leaf(
        &spec,
        &ca,
        KeyAlgorithm::EcdsaP256,
        validity,
        reach.clock.now(),
    );
    let identity = identity.map_err(|error| Error::Cluster(error.to_string()))?;
    let replica = |(machine, host): (String, String)| {
        let port = port.unwrap_or(AGENT_PORT);
        let at = HostPort { host, port };
        let server = Server {
            at: &at,
            name: None,
            ca_pem: &ca.certificate_pem,
            identity: &identity,
            namespace: &cluster.namespace().unwrap_or_default(),
        };
        let client = reach.dialer.client(&server, Arc::clone(&reach.may_write));
        let client = client.map_err(|error| Error::Cluster(error.to_string()))?;
        Ok(Arc::new(Agent {
            machine,
            at,
            client,
        }) as Arc<dyn Replica>)
    };
    holders(cluster).into_iter().map(replica).collect()
}

impl Agent {
    /// Tries twice, because an agent keeps no connection for long.
    async fn call(&self, method: Method, path: &str, body: Bytes) -> Result<String, String> {
        let call = || async {
            let request = http::Request::builder()
                .method(&method)
                .uri(format!("{ROUTE}{path}"));
            let request = request
                .body(body.to_vec())
                .map_err(|error| error.to_string())?;
            answer(&self.client, request, &self.at).await
        };
        match call().await {
            Err(_) => call().await,
            answered => answered,
        }
    }
}

#[async_trait]
impl Replica for Agent {
    fn machine(&self) -> &str {
        &self.machine
    }

    async fn list(&self) -> Result<Listing, String> {
        let text = self.call(Method::GET, "", Bytes::new()).await?;
        serde_json::from_str(&text).map_err(|_| "its agent's answer cannot be read".to_owned())
    }

    fn read(self: Arc<Self>, path: String) -> BoxStream<'static, Result<Bytes, String>> {
        let next = move |offset: usize| {
            let (agent, path) = (Arc::clone(&self), format!("/{path}/{offset}"));
            async move {
                let text = agent.call(Method::GET, &path, Bytes::new()).await?;
                let piece = STANDARD
                    .decode(text)
                    .map_err(|_| "its agent's answer cannot be read")?;
                let next = offset + piece.len();
                Ok((next > offset).then(|| (piece.into(), next)))
            }
        };
        stream::try_unfold(0, next).boxed()
    }

    async fn write(&self, path: &str, write: Write) -> Result<(), String> {
        let (method, path, body) = match write {
            Write::Piece(offset, piece) => (Method::PUT, format!("/{path}/{offset}"), piece),
            Write::End(size) => (Method::POST, format!("/{path}/{size}"), Bytes::new()),
            Write::Delete => (Method::DELETE, format!("/{path}"), Bytes::new()),
        };
        self.call(method, &path, body).await.map(drop)
    }
}
