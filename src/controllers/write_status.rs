//! Writes a status and publishes events about what has changed: the last step of every reconcile.

use std::borrow::Cow;
use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::Resource;
use kube::api::PostParams;
use kube::core::Request;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::metric_labels;
use seedbed_core::domain::untrusted;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::FIELD_MANAGER;
use super::context::Context;
use super::error::{Error, ErrorClass};

/// Precondition of a write, which otherwise is a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fence {
    /// The object has not changed since it was read.
    ResourceVersion,
    /// The object still exists, under the same UID. It may have changed.
    Uid,
}

/// Converts a count to the type of status fields.
pub fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// Writes the status if it differs from the stored one, and publishes the events. Returns the object as written, or
/// `None` if there was nothing to write.
pub async fn write_status<K, S>(
    object: &K,
    stored: Option<&S>,
    (status, events): &(S, Vec<EventSpec>),
    fence: Fence,
    context: &Context,
) -> Result<Option<K>, Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
    S: Serialize + PartialEq + AsRef<[Condition]>,
{
    let mut written = None;
    if stored != Some(status) {
        let first = write(object.meta().clone(), status, context).await;
        written = Some(match first {
            Err(error) if fence == Fence::Uid && error.class() == ErrorClass::Conflict => {
                let stored = context.stored(object).await?.ok_or(error)?;
                write(stored, status, context).await?
            }
            done => done?,
        });
    }
    count_conditions(object, status.as_ref(), context);
    for event in events {
        context.events.publish(object, event).await;
    }
    Ok(written)
}

/// Has the metrics count the conditions that an object has now.
pub fn count_conditions<K>(object: &K, conditions: &[Condition], context: &Context)
where
    K: Resource<DynamicType = ()>,
{
    if let Cow::Borrowed(kind) = K::kind(&()) {
        let uid = object.meta().uid.as_deref().unwrap_or_default();
        let conditions = conditions.iter().filter_map(metric_labels);
        context.metrics.conditions(kind, uid, conditions);
    }
}

/// Replaces the whole status, under the version and the UID that were read. With server-side apply, fields that others have
/// written, by hand or from a backup, would stay forever. The metadata goes along whole, because an API server of 1.34 forgets
/// who has applied the labels and annotations that the request lacks.
async fn write<K, S>(mut metadata: ObjectMeta, status: &S, context: &Context) -> Result<K, Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
    S: Serialize,
{
    let name = metadata.name.clone().unwrap_or_default();
    let namespace = metadata.namespace.clone().unwrap_or_default();
    metadata.managed_fields = None;
    let body = json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "status": status,
    });
    let parameters = PostParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    };
    let body = serde_json::to_vec(&body).map_err(|error| Error::Bug(error.to_string()))?;
    let request = Request::new(K::url_path(&(), Some(&namespace)))
        .replace_subresource("status", &name, &parameters, body)
        .map_err(|error| Error::Bug(error.to_string()))?;
    let written = context.client.request(strict(request)?).await;
    written.map_err(refused::<K>)
}

/// Has the API server reject fields that its CustomResourceDefinition does not have. By default it drops them silently, even
/// the records about members and machines.
fn strict(mut request: http::Request<Vec<u8>>) -> Result<http::Request<Vec<u8>>, Error> {
    let uri = format!("{}&fieldValidation=Strict", request.uri());
    let uri = uri.parse::<http::Uri>();
    *request.uri_mut() = uri.map_err(|error| Error::Bug(error.to_string()))?;
    Ok(request)
}

/// Converts the error of a failed write. An unknown field means that the CustomResourceDefinition is of another release.
fn refused<K: Resource<DynamicType = ()>>(error: kube::Error) -> Error {
    let unknown = match &error {
        kube::Error::Api(status) => status.message.split_once("strict decoding error: "),
        _ => None,
    };
    let Some((_, fields)) = unknown else {
        return Error::api("writing a status")(error);
    };
    Error::OtherDefinition {
        kind: K::kind(&()).into_owned(),
        fields: untrusted(fields, Bound::UntrustedMessage.limit()),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::crd::ControlPlane;
    use seedbed_core::crd::ControlPlaneStatus;

    use super::*;
    use crate::context::tests::over;
    use crate::minimal;

    /// An upgrade of only the image leaves the CustomResourceDefinitions of the earlier release.
    #[tokio::test]
    async fn no_record_is_dropped_by_an_older_definition() {
        // Answers like an API server whose definition does not have `rollout`.
        let seed = served(|_, address| {
            if address.ends_with("&fieldValidation=Strict") {
                let message = "ControlPlane in version \"v1alpha1\" cannot be handled as a ControlPlane: \
                               strict decoding error: unknown field \"status.rollout\"";
                let failure = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure",
                    "message": message, "reason": "BadRequest", "code": 400});
                (400, failure)
            } else {
                (200, minimal::control_plane(json!({})))
            }
        });
        let clock = Clock::manual(Timestamp::UNIX_EPOCH);
        let context = over(seed, &clock);
        let metadata = json!({"metadata": {"uid": "u", "resourceVersion": "7"}});
        let object: ControlPlane = minimal::control_plane(metadata);
        let said = (ControlPlaneStatus::default(), Vec::new());
        let written = write_status(&object, None, &said, Fence::ResourceVersion, &context).await;
        let error = written.expect_err("the record is lost").to_string();
        assert!(error.contains("status.rollout"), "{error}");
        assert!(error.contains("seedbed crds"), "{error}");
    }
}
