//! Whether API servers accept the certificates of kubelets.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client};
use seedbed_core::domain::untrusted;
use seedbed_core::objects::names::NODE_LABEL_POOL;

use super::NodeView;
use super::client::CALL_DEADLINE;
use super::system_pods::name;
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::read::list;

/// A handshake takes less, and a dead machine must not hold up the other checks.
const HANDSHAKE: Duration = Duration::from_secs(3);

/// The first Node of a pool, if it is Ready. All Nodes of a pool have the same settings.
pub async fn sample_of_pool(client: &Client, pool: &str) -> Option<String> {
    let which = ListParams::default()
        .labels(&format!("{NODE_LABEL_POOL}={pool}"))
        .limit(1);
    let nodes = Api::<Node>::all(client.clone());
    let page = within(CALL_DEADLINE, list(&nodes, &which)).await.ok()?;
    let node = NodeView::from(page.items.into_iter().next()?);
    node.ready.then_some(node.name)
}

/// Has the API server call the kubelet of a `node`. Returns what it has against the certificate, if anything.
pub async fn distrust(client: &Client, node: &str) -> Option<String> {
    let path = format!("/api/v1/nodes/{}/proxy/healthz", name(node)?);
    let request = http::Request::get(path).body(Vec::new()).ok()?;
    let Err(CallError::Api(error)) = within(HANDSHAKE, client.request_text(request)).await else {
        return None;
    };
    let kube::Error::Api(status) = *error else {
        return None;
    };
    let (_, why) = status.message.split_once("x509: ")?;
    Some(format!("the kubelet of {node}: {}", untrusted(why, 300)))
}
