//! Deleting exactly the object that was read.

use std::time::Duration;

use kube::api::{Api, DeleteParams, Preconditions};
use kube::{Resource, ResourceExt};

use super::call::{CallError, send, within};

/// Result of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleted {
    /// The API server accepted; finalizers may keep the object for a while.
    Requested,
    /// It was gone already.
    AlreadyGone,
    /// Another object has its name now, and was left alone.
    Replaced,
}

/// Deletes `object`, but never a later one with the same name.
pub async fn delete<K>(api: &Api<K>, object: &K, deadline: Duration) -> Result<Deleted, CallError>
where
    K: Resource<DynamicType = ()> + Clone,
{
    let params = DeleteParams {
        preconditions: Some(Preconditions {
            uid: object.uid(),
            resource_version: None,
        }),
        ..DeleteParams::background()
    };
    let name = object.name_any();
    let sent = send(api, |to| to.delete(&name, &params));
    match within(deadline, sent).await {
        Ok(()) => Ok(Deleted::Requested),
        Err(CallError::Api(error)) => match *error {
            kube::Error::Api(status) if status.is_not_found() => Ok(Deleted::AlreadyGone),
            kube::Error::Api(status) if status.is_conflict() => Ok(Deleted::Replaced),
            other => Err(CallError::Api(Box::new(other))),
        },
        Err(late) => Err(late),
    }
}
