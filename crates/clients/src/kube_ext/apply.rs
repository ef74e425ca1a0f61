//! Reading and server-side applying one object of any kind, each under a deadline.

use std::time::Duration;

use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::ApiResource;
use kube::{Api, Client};
use serde_json::Value;

/// The live object as JSON; `None` if it does not exist.
pub async fn live(
    client: &Client,
    resource: &ApiResource,
    namespace: Option<&str>,
    name: &str,
    deadline: Duration,
) -> Result<Option<Value>, CallError> {
    let object = within(deadline, api(client, resource, namespace).get_opt(name)).await?;
    object.as_ref().map(to_value).transpose()
}

/// Applies `object` (apiVersion, kind, metadata and the fields that Seedbed owns), and takes over these fields from other
/// managers. Returns the stored object.
pub async fn server_side_apply(
    client: &Client,
    resource: &ApiResource,
    object: &Value,
    field_manager: &str,
    deadline: Duration,
) -> Result<Value, CallError> {
    let params = PatchParams::apply(field_manager).force();
    to_value(&patch(client, resource, object, &params, deadline).await?)
}

/// As [`server_side_apply`], but the API server only checks the object, admission included, and stores nothing.
pub async fn dry_run(
    client: &Client,
    resource: &ApiResource,
    object: &Value,
    field_manager: &str,
    deadline: Duration,
) -> Result<(), CallError> {
    let params = PatchParams::apply(field_manager).force().dry_run();
    let checked = patch(client, resource, object, &params, deadline).await;
    checked.map(drop)
}

async fn patch(
    client: &Client,
    resource: &ApiResource,
    object: &Value,
    params: &PatchParams,
    deadline: Duration,
) -> Result<DynamicObject, CallError> {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
    let api = api(client, resource, text("/metadata/namespace"));
    let name = text("/metadata/name").unwrap_or_default();
    within(deadline, api.patch(name, params, &Patch::Apply(object))).await
}

fn api(client: &Client, resource: &ApiResource, namespace: Option<&str>) -> Api<DynamicObject> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
        None => Api::all_with(client.clone(), resource),
    }
}

fn to_value(object: &DynamicObject) -> Result<Value, CallError> {
    serde_json::to_value(object)
        .map_err(|error| CallError::Api(Box::new(kube::Error::SerdeError(error))))
}

// Paths that earlier releases had.
#[doc(hidden)]
pub use {
    self::live as get,
    super::call::{CallError, within},
};
