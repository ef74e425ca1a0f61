//! What decides whether the next Node may go out of service: the Lease of the turn, and the objects of `rollout.waitFor`.

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ApiResource, DynamicObject, ListParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::WaitFor;
use seedbed_core::out_of_service::turn::LEASE;
use seedbed_core::out_of_service::wait_for::{FieldPath, Observed, objection};

use super::FIELD_MANAGER;
use super::client::CALL_DEADLINE;
use super::pages::pages;
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::delete::delete;
use crate::kube_ext::read::{Foreign, get_opt};

const OBJECTS_PER_PAGE: u32 = 250;

impl Foreign for DynamicObject {}

fn leases(client: &Client) -> Api<Lease> {
    Api::namespaced(client.clone(), "kube-system")
}

/// The Lease. `None`: it is nobody's turn.
pub async fn read(client: &Client) -> Result<Option<Lease>, CallError> {
    within(CALL_DEADLINE, get_opt(&leases(client), LEASE)).await
}

/// Creates the Lease for this `holder`. Fails if another one was faster.
pub async fn take(client: &Client, holder: &str) -> Result<(), CallError> {
    let lease = Lease {
        metadata: ObjectMeta {
            name: Some(LEASE.to_owned()),
            ..ObjectMeta::default()
        },
        spec: Some(LeaseSpec {
            holder_identity: Some(holder.to_owned()),
            ..LeaseSpec::default()
        }),
    };
    let params = PostParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PostParams::default()
    };
    let created = within(CALL_DEADLINE, leases(client).create(&params, &lease)).await;
    created.map(drop)
}

/// Deletes exactly the Lease that was read.
pub async fn give_back(client: &Client, lease: &Lease) -> Result<(), CallError> {
    delete(&leases(client), lease, CALL_DEADLINE)
        .await
        .map(drop)
}

/// Why an `entry` of `rollout.waitFor` holds the next Node, for people. What cannot be read holds it, too.
pub async fn awaited(client: &Client, entry: &WaitFor) -> Option<String> {
    let WaitFor {
        api_version,
        resource,
        field,
        ..
    } = entry;
    let path = match FieldPath::parse(field) {
        Ok(path) => path,
        Err(error) => return Some(format!("{field} {error}")),
    };
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let served = ApiResource {
        group: group.to_owned(),
        version: version.to_owned(),
        api_version: api_version.clone(),
        // No request contains it.
        kind: String::new(),
        plural: resource.clone(),
    };
    let api: Api<DynamicObject> = Api::all_with(client.clone(), &served);
    let observe = |object: DynamicObject| {
        let namespace = object.namespace().map(|namespace| namespace + "/");
        Some(Observed {
            name: namespace.unwrap_or_default() + &object.name_any(),
            value: path.read(&serde_json::to_value(&object).unwrap_or_default()),
        })
    };
    let params = ListParams::default().limit(OBJECTS_PER_PAGE);
    let most = Bound::AwaitedObjects.limit();
    match pages(&api, &params, most, Bound::KeptBytes, observe).await {
        Ok((objects, true)) => objection(entry, &objects),
        Ok((_, false)) => Some(format!(
            "the {resource} are too many or too large to be read"
        )),
        Err(CallError::Api(error)) if matches!(&*error, kube::Error::Api(status) if status.code == 404) => {
            Some(format!(
                "the cluster does not serve {resource} in {api_version}"
            ))
        }
        Err(error) => Some(format!("the {resource} cannot be read: {error}")),
    }
}
