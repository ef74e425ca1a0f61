//! Finds what the next minor release would leave behind: kubelets and runtimes that are too old for it, on every Node, including those that
//! joined by hand, objects of APIs that it drops, and addons that nobody can change.

use std::sync::Arc;
use std::time::Duration;

use kube::{Client, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload;
use seedbed_clients::workload::pages::has_objects;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::ControlPlane as ControlPlaneObject;
use seedbed_core::domain::{ControlPlane, untrusted};
use seedbed_core::objects::names::ANNOTATION_SKIP_RUNTIME_CHECK;
use seedbed_core::versions::dropped_resources;

use super::live::Live;
use super::memory::Context;
use super::plan::upgrade;
use super::published::Published;

/// How long an answer is cached: there may be thousands of Nodes.
const PERIOD: Duration = Duration::from_secs(60);

/// What the next minor release would leave behind, and what to do about it. `None`: nothing, or machines already get the minor
/// release of the wanted version. The error says why that is unknown.
pub async fn left_behind(published: &Published<'_>, live: &Live) -> Result<Option<String>, String> {
    let (object, context) = (published.object, published.context);
    let control_plane = &published.resolved.control_plane;
    let next = control_plane.version.minor + 1;
    if published.resolved.versions.wanted.minor < next {
        return Ok(None);
    }
    let (memory, now) = (&context.memory.left_behind, context.clock.monotonic());
    let known = memory.get(now, PERIOD);
    if let Some(known) = known.filter(|known| known.0 == next) {
        return Ok(known.1.clone());
    }
    let client = live.client(published)?;
    let mut why = nodes(object, &client, next).await?;
    if why.is_none() {
        why = objects(&client, next).await?;
    }
    if why.is_none() {
        why = addons(object, control_plane, &client, context).await?;
    }
    memory.put(Arc::new((next, why.clone())), now);
    Ok(why)
}

async fn nodes(
    object: &ControlPlaneObject,
    client: &Client,
    next: u32,
) -> Result<Option<String>, String> {
    let failed = |error: CallError| format!("reading the Nodes: {error}");
    let ([kubelets, runtimes], are_all) = workload::node_versions(client).await.map_err(failed)?;
    if are_all {
        let is_checked =
            object.annotations().get(ANNOTATION_SKIP_RUNTIME_CHECK) != Some(&format!("v1.{next}"));
        let runtime = upgrade::unsupported_runtime(&runtimes, next).filter(|_| is_checked);
        return Ok(upgrade::left_behind(&kubelets, next).or(runtime));
    }
    // A kubelet decides how large its Node is.
    let mut unread = workload::node_names(client).await.map_err(failed)?;
    unread.retain(|name| !kubelets.contains_key(name));
    let named = untrusted(&unread.join(", "), Bound::UntrustedMessage.limit());
    Ok(Some(match unread.is_empty() {
        true => "there are too many Nodes to look at all kubelets".to_owned(),
        false => format!(
            "these Nodes are too large to be read, so their kubelets may be too old: {named}; delete them with kubectl, and \
             reimage their machines or turn them off"
        ),
    }))
}

async fn objects(client: &Client, next: u32) -> Result<Option<String>, String> {
    let mut found = Vec::new();
    for resource in dropped_resources(next) {
        let name = resource.join(".");
        match has_objects(client, *resource).await {
            Ok(true) => found.push(name),
            Ok(false) => {}
            Err(error) => return Err(format!("looking for {name}: {error}")),
        }
    }
    Ok(upgrade::undeletable(&found, next))
}

/// kube-proxy and CoreDNS follow the last API server of a release. Without this, a webhook that refuses them would be
/// noticed only then.
async fn addons(
    object: &ControlPlaneObject,
    control_plane: &ControlPlane,
    client: &Client,
    context: &Context<'_>,
) -> Result<Option<String>, String> {
    let desired = || workload::addons(control_plane);
    let desired = context.load.compute(object, desired).await;
    let desired = desired.map_err(|error| error.to_string())?;
    let refused = workload::refused_workload(client, &desired).await;
    let refused = refused.map_err(|error| format!("trying to change kube-proxy: {error}"))?;
    Ok(refused.map(|why| format!("addons could not follow the next release: {why}")))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::client::Body;
    use seedbed_clients::kube_ext::bounded::AnswerLimitLayer;
    use tower::Layer as _;

    use super::*;

    /// Otherwise one worker could hold back every minor release, and nobody would know which.
    #[tokio::test]
    async fn a_node_that_cannot_be_read_is_named() {
        let server = tower::service_fn(|request: Request<Body>| {
            let query = request.uri().query().unwrap_or_default();
            let (next, name, note) = match query.contains("continue=") {
                false => (r#""continue":"more""#, "w-9", ",".repeat(40_000)),
                true => ("", "w-1", String::new()),
            };
            let node =
                format!(r#"{{"metadata":{{"name":"{name}","annotations":{{"a":"{note}"}}}}}}"#);
            let body = format!(r#"{{"metadata":{{{next}}},"items":[{node}]}}"#);
            async move { Ok::<_, Infallible>(Response::new(Body::from(body.into_bytes()))) }
        });
        let server = AnswerLimitLayer::new("nodes").layer(server);
        let object = crate::minimal::control_plane(serde_json::json!({}));
        let said = nodes(&object, &Client::new(server, "default"), 37).await;
        let said = said.unwrap().unwrap();
        assert!(said.contains("too old: w-9; delete"), "{said}");
    }
}
