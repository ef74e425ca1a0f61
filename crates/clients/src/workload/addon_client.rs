//! Applies the objects of a user's addon, of any kind that the workload cluster knows.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared, ready};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind, Request};
use kube::discovery::{Scope, pinned_kind};
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::AddonPolicy;
use seedbed_core::domain::untrusted;
use seedbed_core::workload::addon::AddonObject;
use tokio_util::task::AbortOnDropHandle;

use super::client::CALL_DEADLINE;
use crate::kube_ext::call::{CallError, send, within};

/// A large CRD or a webhook can take long. An API server itself gives up on a write after 34 seconds.
const WRITE_DEADLINE: Duration = Duration::from_secs(40);

/// A write that goes on while anybody holds it, whether they wait for it or not. An error is a message for people.
pub type AddonWrite = Shared<BoxFuture<'static, Result<(), String>>>;

/// Who has made an object of an addon.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// It does not exist.
    Missing,
    /// This client's field manager has applied it.
    Ours,
    /// Another installation has made it.
    Foreign,
}

/// Applies objects, and remembers what the cluster has said about their kinds.
pub struct AddonClient {
    client: Client,
    field_manager: &'static str,
    kinds: BTreeMap<[String; 3], (ApiResource, Scope)>,
}

impl AddonClient {
    #[doc(hidden)]
    pub fn new(client: Client, field_manager: &'static str) -> Self {
        Self {
            client,
            field_manager,
            kinds: BTreeMap::new(),
        }
    }

    /// Begins to apply an object on the server's side. If it `is_secret`, an error does not quote the API server, which quotes
    /// values.
    ///
    /// # Errors
    /// A message for people.
    pub async fn begin(
        &mut self,
        object: &AddonObject,
        policy: AddonPolicy,
        is_secret: bool,
    ) -> Result<AddonWrite, String> {
        let (api, mut value) = (self.api(object).await?, object.value.clone());
        if api.namespace().is_none() {
            // Charts often write one, and kubectl ignores it.
            let metadata = value["metadata"].as_object_mut();
            metadata.map(|metadata| metadata.remove("namespace"));
        }
        let is_secret = is_secret || object.kind == "Secret";
        let told = move |error| told(&error, is_secret);
        if policy == AddonPolicy::Once {
            let found = within(CALL_DEADLINE, api.get_metadata_opt(&object.name)).await;
            if found.map_err(told)?.is_some() {
                return Ok(ready(Ok(())).boxed().shared());
            }
        }
        let params = PatchParams::apply(self.field_manager).force();
        // A whole CRD in the answer could exceed what the client reads.
        let request = Request::new(api.resource_url()).patch_metadata(
            &object.name,
            &params,
            &Patch::Apply(value),
        );
        let write = async move { within(WRITE_DEADLINE, send(&api, |_| request)).await };
        let task = AbortOnDropHandle::new(tokio::spawn(write));
        let ended = async move { task.await.map_err(|error| error.to_string())?.map_err(told) };
        Ok(ended.boxed().shared())
    }

    /// Whether an object exists, and who has made it.
    ///
    /// # Errors
    /// A message for people.
    pub async fn presence(&mut self, object: &AddonObject) -> Result<Presence, String> {
        let api = self.api(object).await?;
        let found = within(CALL_DEADLINE, api.get_metadata_opt(&object.name)).await;
        let Some(found) = found.map_err(|error| told(&error, false))? else {
            return Ok(Presence::Missing);
        };
        let mut managers = found.metadata.managed_fields.iter().flatten();
        Ok(
            match managers.any(|entry| entry.manager.as_deref() == Some(self.field_manager)) {
                true => Presence::Ours,
                false => Presence::Foreign,
            },
        )
    }

    async fn api(&mut self, object: &AddonObject) -> Result<Api<DynamicObject>, String> {
        let (resource, scope) = self.kind(object).await?;
        let namespace = object.namespace.as_deref().unwrap_or("default");
        Ok(match scope {
            Scope::Namespaced => Api::namespaced_with(self.client.clone(), namespace, &resource),
            Scope::Cluster => Api::all_with(self.client.clone(), &resource),
        })
    }

    async fn kind(&mut self, object: &AddonObject) -> Result<(ApiResource, Scope), String> {
        let key = [&object.group, &object.version, &object.kind].map(String::clone);
        if let Some(known) = self.kinds.get(&key) {
            return Ok(known.clone());
        }
        let kind = GroupVersionKind::gvk(&object.group, &object.version, &object.kind);
        let found = within(CALL_DEADLINE, pinned_kind(&self.client, &kind)).await;
        let (resource, capabilities) = found.map_err(|error| match &error {
            CallError::Api(cause) if is_unknown(cause) => format!(
                "the cluster has no such kind in {}; correct it, or add its CustomResourceDefinition",
                kind.api_version()
            ),
            _ => told(&error, false),
        })?;
        let known = self.kinds.entry(key);
        Ok(known.or_insert((resource, capabilities.scope)).clone())
    }
}

fn is_unknown(error: &kube::Error) -> bool {
    match error {
        kube::Error::Api(status) => status.code == 404,
        other => matches!(other, kube::Error::Discovery(_)),
    }
}

fn told(error: &CallError, is_secret: bool) -> String {
    let text = match error {
        CallError::Api(cause) if is_secret => match &**cause {
            kube::Error::Api(status) => format!(
                "refused with status {} {}; kubectl apply --server-side --dry-run=server says more",
                status.code, status.reason
            ),
            _ => error.to_string(),
        },
        _ => error.to_string(),
    };
    untrusted(&text, Bound::RowMessage.limit())
}
