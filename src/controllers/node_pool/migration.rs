//! Takes over a pool of format 1, which had a finalizer and knew its Nodes by a label that kubelets may set.
//!
//! The finalizer says that this is still to do. So that label is trusted once, as far as that release trusted it, and a Node
//! that gives itself the label later joins no pool.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Node;
use kube::api::{ListParams, Patch, PatchParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::workload::pages::pages;
use seedbed_clients::workload::{self, is_control_plane_node};
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::NodePool;
use seedbed_core::objects::names;
use serde_json::json;

use super::observe::Observed;
use crate::context::Context;
use crate::error::{Error, Stop};

/// Nodes that are labelled concurrently.
const CALLS_AT_ONCE: usize = 8;

fn has_finalizer(pool: &impl ResourceExt) -> bool {
    let mut finalizers = pool.finalizers().iter();
    finalizers.any(|finalizer| finalizer == names::NODE_POOL_FINALIZER)
}

/// Labels the Nodes of a pool that has the finalizer, and then removes that.
pub async fn migrate(
    observed: &Observed,
    client: &Client,
    context: &Context,
) -> Result<(), Stop<CallError>> {
    let pool = &*observed.object;
    if !has_finalizer(pool) {
        return Ok(());
    }
    let labelled = label_nodes(client, &pool.name_any()).await;
    labelled.map_err(Stop::At)?;
    if let Some(uid) = observed.control_plane.as_ref().and_then(ResourceExt::uid) {
        context.workloads.labelled(&uid, context.clock.monotonic());
    }
    Ok(remove_finalizer(pool, context).await?)
}

/// Lets a pool go that is deleted before it was migrated. Its ControlPlane will not find its Nodes.
pub async fn let_go(pool: &Guarded<NodePool>, context: &Context) -> Result<(), Error> {
    if !has_finalizer(pool) {
        return Ok(());
    }
    let (label, name) = (names::LABEL_NODE_POOL, pool.name_any());
    let note = format!(
        "NodePool {name} is deleted before this release has taken over its Nodes, so they stay; drain and delete those with \
         the label {label}={name}"
    );
    let event = EventReason::NodesLeft.event(note);
    context.events.publish(pool, &event).await;
    remove_finalizer(pool, context).await
}

/// Gives the Nodes of a pool today's label. It skips those that have one, so it goes on where it was interrupted.
async fn label_nodes(client: &Client, pool: &str) -> Result<(), CallError> {
    let api: Api<PartialObjectMeta<Node>> = Api::all(client.clone());
    let (old, new) = (names::LABEL_NODE_POOL, names::NODE_LABEL_POOL);
    let unlabelled = ListParams::default().labels(&format!("{old}={pool},!{new}"));
    let name = |node: PartialObjectMeta<Node>| Some(node.name_any());
    let most = Bound::Nodes.limit();
    let (found, _) = pages(&api, &unlabelled, most, Bound::KeptBytes, name).await?;
    let calls = found.iter().map(|name| label_node(client, name, pool));
    let calls: Vec<_> = calls.collect();
    let labelled = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    labelled.try_collect().await
}

async fn label_node(client: &Client, name: &str, pool: &str) -> Result<(), CallError> {
    let node = match workload::node(client, name).await {
        // Its kubelet has made it so large, and must not hold up the pool.
        Err(error) if workload::pages::is_too_large(&error) => None,
        found => found?,
    };
    let Some(node) = node.filter(|node| !is_control_plane_node(node)) else {
        return Ok(());
    };
    // That release has cordoned it, so this one goes on with the drain, or undoes it.
    if workload::is_leaving(&node) {
        workload::note(client, &node, names::NODE_LABEL_CORDONED, "").await?;
    }
    workload::note(client, &node, names::NODE_LABEL_POOL, pool).await
}

/// Removes the finalizer that earlier releases have put on pools, from exactly the object that was read.
pub(super) async fn remove_finalizer(
    pool: &impl ResourceExt,
    context: &Context,
) -> Result<(), Error> {
    if !has_finalizer(pool) {
        return Ok(());
    }
    let mut finalizers = pool.finalizers().to_vec();
    finalizers.retain(|finalizer| finalizer != names::NODE_POOL_FINALIZER);
    let patch = Patch::Merge(json!({"metadata": {
        "uid": pool.uid(),
        "resourceVersion": pool.resource_version(),
        "finalizers": finalizers,
    }}));
    let api: Api<NodePool> = context.api(pool);
    let (name, params) = (pool.name_any(), PatchParams::default());
    match api.patch_metadata(&name, &params, &patch).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
        Err(error) => Err(Error::api("removing the finalizer of a pool")(error)),
    }
}
