//! The forwarder inside an operator that runs in the cluster which it manages. The operator has to repair the endpoint, so it
//! reaches the API servers at their own addresses: first that of its Node, and then all that its ControlPlane lists.

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kube::{Api, Client, Config};
use seedbed_core::crd::ControlPlane;
use serde_json::json;
use tokio::net::{TcpListener, lookup_host};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tower::BoxError;

use super::servers::Servers;
use super::{PERIOD, forward};
use crate::kube_ext::read::get;
use crate::runtime::own_cluster::OwnCluster;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Every API server has this name in its certificate.
const SERVER_NAME: &str = "kubernetes";
/// How often the machines are read.
const REFRESH: Duration = Duration::from_secs(10);

/// Starts the forwarder, and returns `config` with it as the server.
pub async fn forwarded(own: OwnCluster, mut config: Config) -> Result<Config, BoxError> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let url = &config.cluster_url;
    let endpoint = format!(
        "{}:{}",
        url.host().unwrap_or_default(),
        url.port_u16().unwrap_or(443)
    );
    config.cluster_url = format!("https://{}", listener.local_addr()?).parse()?;
    config.tls_server_name = Some(SERVER_NAME.to_owned());
    config.proxy_url = None;
    let api = Api::namespaced(Client::try_from(config.clone())?, &own.namespace);
    let (probed, is_probed) = oneshot::channel();
    tokio::spawn(async move {
        let servers = Servers::new(own.local.ip());
        let listed = watch::Sender::new(vec![own.local]);
        let following = async {
            loop {
                let now = listed.borrow().clone();
                servers.follow(&now, kubeconfig()).await;
            }
        };
        let listing = async {
            let first_answer = async {
                while servers.for_connection().is_empty() {
                    sleep(PERIOD / 20).await;
                }
            };
            let _ = timeout(3 * PERIOD, first_answer).await;
            let _ = probed.send(());
            list(&own, &api, &endpoint, &listed).await;
        };
        tokio::select! {
            () = following => {}
            () = listing => {}
            () = forward::serve(listener, &servers) => {}
        }
    });
    // Until then, the forwarder would close each connection.
    is_probed.await?;
    Ok(config)
}

/// Keeps `listed` up to date. The endpoint is only listed while no other server leads to the ControlPlane.
async fn list(
    own: &OwnCluster,
    api: &Api<ControlPlane>,
    endpoint: &str,
    listed: &watch::Sender<Vec<SocketAddr>>,
) {
    loop {
        let mut servers = BTreeSet::from([own.local]);
        if let Ok(Ok(object)) = timeout(REFRESH, get(api, &own.name)).await {
            servers.extend(object.spec.machines.iter().filter_map(|machine| {
                let port = machine.bind_port.unwrap_or(6443).try_into().ok()?;
                Some(SocketAddr::new(
                    machine.address.parse::<IpAddr>().ok()?,
                    port,
                ))
            }));
        } else {
            servers.extend(listed.borrow().iter());
            if servers.len() == 1 {
                servers.extend(lookup_host(endpoint).await.into_iter().flatten());
            }
        }
        listed.send_replace(servers.into_iter().collect());
        sleep(REFRESH).await;
    }
}

/// That of the pod. Its text changes with the CA.
fn kubeconfig() -> std::io::Result<String> {
    let ca = STANDARD.encode(fs::read(format!("{SERVICE_ACCOUNT}/ca.crt"))?);
    let cluster = json!({"server": "https://localhost", "tls-server-name": SERVER_NAME, "certificate-authority-data": ca});
    let kubeconfig = json!({
        "clusters": [{"name": "-", "cluster": cluster}],
        "users": [{"name": "-", "user": {"tokenFile": format!("{SERVICE_ACCOUNT}/token")}}],
        "contexts": [{"name": "-", "context": {"cluster": "-", "user": "-"}}],
        "current-context": "-",
    });
    Ok(kubeconfig.to_string())
}
