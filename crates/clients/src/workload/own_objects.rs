//! Objects of Seedbed's own in `kube-system`, which follow the operator's release and not an addon.

use kube::api::{DeleteParams, DynamicObject};
use kube::core::ApiResource;
use kube::{Api, Client, ResourceExt};
use seedbed_core::builtin::NAMESPACE;
use seedbed_core::domain::sha256_hex;
use serde_json::Value;

use super::FIELD_MANAGER;
use super::client::CALL_DEADLINE;
use crate::kube_ext::apply::server_side_apply;
use crate::kube_ext::call::{CallError, send, within};

const ANNOTATION_HASH: &str = "seedbed.dev/hash";

/// Makes the object with this `name` exist as it is `wanted`; `None`: deletes it.
pub(super) async fn keep_object(
    client: &Client,
    resource: &ApiResource,
    name: &str,
    wanted: Option<Value>,
) -> Result<(), CallError> {
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), NAMESPACE, resource);
    let stored = within(CALL_DEADLINE, api.get_metadata_opt(name)).await?;
    let Some(mut object) = wanted else {
        if stored.is_some() {
            let params = DeleteParams::background();
            within(CALL_DEADLINE, send(&api, |to| to.delete(name, &params))).await?;
        }
        return Ok(());
    };
    let hash = sha256_hex(object.to_string());
    if stored.is_none_or(|stored| stored.annotations().get(ANNOTATION_HASH) != Some(&hash)) {
        object["metadata"]["annotations"][ANNOTATION_HASH] = hash.into();
        server_side_apply(client, resource, &object, FIELD_MANAGER, CALL_DEADLINE).await?;
    }
    Ok(())
}
