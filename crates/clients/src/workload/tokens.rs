//! Reads, creates, extends and revokes bootstrap tokens in the workload cluster.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams};
use kube::core::PartialObjectMeta;
use kube::{Api, Client, ResourceExt as _};
use seedbed_core::bounds::Bound;
use seedbed_core::tokens::format::{NAMESPACE, id_of_secret, secret_name};

use super::apply::CALLS_AT_ONCE;
use super::client::{CALL_DEADLINE, post_params};
use super::pages::{Weighed, pages};
use crate::kube_ext::call::{CallError, within};
use crate::kube_ext::read::{Foreign, get_opt};

fn api(client: &Client) -> Api<Secret> {
    Api::namespaced(client.clone(), NAMESPACE)
}

/// The Secrets of the tokens with these ids that exist, by id. One request per token: a workload cluster may
/// hold the tokens of many pools.
pub async fn tokens(
    client: &Client,
    ids: impl IntoIterator<Item = String>,
) -> Result<BTreeMap<String, Secret>, CallError> {
    let api = api(client);
    let calls: Vec<_> = ids
        .into_iter()
        .map(|id| {
            let api = api.clone();
            async move {
                let name = secret_name(&id);
                let found = within(CALL_DEADLINE, get_opt(&api, &name)).await?;
                Ok::<_, CallError>(found.map(|secret| (id, secret)))
            }
        })
        .collect();
    let mut answers = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    let (mut found, mut weighed) = (BTreeMap::new(), Weighed::up_to(Bound::KeptBytes));
    while let Some(answer) = answers.next().await {
        let token = answer?;
        weighed.add(&token)?;
        found.extend(token);
    }
    Ok(found)
}

/// Creates a token, or replaces the one that `exists`.
pub async fn put_token(
    client: &Client,
    secret: &Secret,
    exists: bool,
) -> Result<Secret, CallError> {
    let api = api(client);
    if !exists {
        return within(CALL_DEADLINE, api.create(&post_params(), secret)).await;
    }
    let name = secret.name_any();
    within(CALL_DEADLINE, api.replace(&name, &post_params(), secret)).await
}

/// Deletes a token. Succeeds if it is gone already.
pub async fn revoke_token(client: &Client, id: &str) -> Result<(), CallError> {
    let name = secret_name(id);
    let deleted = within(
        CALL_DEADLINE,
        api(client).delete(&name, &DeleteParams::default()),
    )
    .await;
    match deleted {
        Ok(_) => Ok(()),
        Err(CallError::Api(error)) if is_gone(&error) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Objects with a label, up to [`Bound::LabelledInWorkload`].
#[derive(Default)]
pub struct Labelled {
    /// The name of each, and the value of its other label.
    pub found: Vec<(String, String)>,
    /// There are no more, and none was too large to be read.
    pub are_all: bool,
}

/// Tokens with the label `own`: the id of each, and the value of its label `of`.
pub async fn labelled_tokens(client: &Client, own: &str, of: &str) -> Result<Labelled, CallError> {
    let api: Api<PartialObjectMeta<Secret>> = Api::namespaced(client.clone(), NAMESPACE);
    let Labelled { found, are_all } = labelled(&api, own, of).await?;
    let id = |(name, of): (String, String)| Some((id_of_secret(&name)?.to_owned(), of));
    let found = found.into_iter().filter_map(id).collect();
    Ok(Labelled { found, are_all })
}

/// Objects with the label `own`, which is `key=value`: the name of each, and the value of its label `of`.
pub async fn labelled<K>(api: &Api<K>, own: &str, of: &str) -> Result<Labelled, CallError>
where
    K: Foreign,
{
    let params = ListParams::default().labels(own);
    let most = Bound::LabelledInWorkload.limit();
    let names = |object: K| {
        let of = object.labels().get(of)?.clone();
        Some((object.name_any(), of))
    };
    let (found, are_all) = pages(api, &params, most, Bound::KeptBytes, names).await?;
    Ok(Labelled { found, are_all })
}

fn is_gone(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.is_not_found())
}
