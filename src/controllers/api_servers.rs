//! Finds an API server of a control plane, for the kinds that are not that ControlPlane.

use std::sync::Arc;

use kube::{Client, ResourceExt};
use seedbed_clients::dialer::Server;
use seedbed_clients::workload::Readiness;
use seedbed_core::domain::HostPort;
use seedbed_core::pki::Authority;
use seedbed_core::pki::inventory::OperatorIdentity;

use crate::context::Context;
use crate::error::Stop;

/// A client for the first of the `endpoints` that is ready. `name` and `uid` are those of the ControlPlane, which is in the
/// namespace of `object`.
pub async fn first_ready(
    object: &impl ResourceExt,
    name: &str,
    uid: &str,
    ca: &Authority,
    endpoints: &[HostPort],
    context: &Context,
) -> Result<Client, Stop<String>> {
    let identity = match ca.pair() {
        Some(ca) => context.workload_identity(uid, &ca).await?,
        None => {
            let signed = context.signed_pair(object, name, OperatorIdentity::WorkloadAdmin);
            Arc::new(signed.await?)
        }
    };
    let namespace = object.namespace().unwrap_or_default();
    let mut why = "no machine serves".to_owned();
    for endpoint in endpoints {
        let server = Server {
            at: endpoint,
            name: None,
            ca_pem: &ca.certificate_pem,
            identity: &identity,
            namespace: &namespace,
        };
        let fence = context.leadership.fence();
        why = match context.dialer().readiness(&server, false, fence).await {
            Ok(Some((Readiness::Ready, client))) => return Ok(client),
            Ok(Some((Readiness::NotReady(text) | Readiness::Unreachable(text), _))) => {
                let text = text.lines().next().unwrap_or_default();
                format!("the API server at {endpoint} is not ready: {text}")
            }
            Ok(Some((Readiness::OtherCluster, _))) => {
                format!("the API server at {endpoint} is one of another cluster")
            }
            Ok(None) => format!("nothing listens at {endpoint}"),
            Err(error) => error.to_string(),
        };
    }
    Err(Stop::At(why))
}
