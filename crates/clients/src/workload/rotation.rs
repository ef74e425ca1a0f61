//! What a rotation has to do inside a cluster: rewrite encrypted objects, and tell aggregated APIs of retired CAs.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{ListParams, Patch, PatchParams};
use kube::core::{ApiResource, PartialObjectMeta};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_core::bounds::Bound;
use seedbed_core::pki::certificate_pins;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::client::{CALL_DEADLINE, post_params};
use super::pages::pages;
use crate::kube_ext::call::{CallError, send, within};
use crate::kube_ext::read::{get_opt, list};

/// API servers only ever add CAs to it (kubernetes/kubernetes#82429).
const AUTHENTICATION: &str = "extension-apiserver-authentication";
const FRONT_PROXY: &str = "requestheader-client-ca-file";
const PAGE: u32 = 100;
const AT_ONCE: usize = 8;

/// How far the rewrite has come. After a restart of the operator it begins again, and writes only what is left.
#[derive(Clone, Debug, Default)]
pub struct Rewrite {
    /// Secrets come first, then ConfigMaps.
    finished_kinds: u8,
    token: Option<String>,
    pub count: usize,
}

impl Rewrite {
    pub fn is_done(&self) -> bool {
        self.finished_kinds == 2
    }

    /// Rewrites one page. The error names the object that the API server refuses.
    pub async fn advance(&mut self, client: &Client) -> Result<(), String> {
        match self.finished_kinds {
            0 => self.page::<Secret>(client).await,
            _ => self.page::<ConfigMap>(client).await,
        }
    }

    async fn page<K>(&mut self, client: &Client) -> Result<(), String>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned,
    {
        let (api, mut params) = (
            Api::<PartialObjectMeta<K>>::all(client.clone()),
            ListParams::default().limit(PAGE),
        );
        params.continue_token.clone_from(&self.token);
        let page = match within(CALL_DEADLINE, list(&api, &params)).await {
            Ok(page) => page,
            Err(error) => {
                // An expired token is answered with one that goes on in the present data, whose newer objects need no rewrite.
                if let Some(status) = status(&error).filter(|status| status.code == 410) {
                    self.token = status.metadata.clone().and_then(|it| it.continue_);
                }
                return Err(format!("cannot list {}s: {error}", K::kind(&())));
            }
        };
        for objects in page.items.chunks(AT_ONCE) {
            futures::future::try_join_all(objects.iter().map(|object| rewrite(client, object)))
                .await?;
        }
        self.count += page.items.len();
        self.finished_kinds += u8::from(page.next.is_none());
        self.token = page.next;
        Ok(())
    }
}

/// An API server stores an unchanged object again if another key has encrypted it.
async fn rewrite<K: Resource<DynamicType = ()>>(
    client: &Client,
    object: &PartialObjectMeta<K>,
) -> Result<(), String> {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    let api = Api::<kube::api::DynamicObject>::namespaced_with(
        client.clone(),
        &namespace,
        &ApiResource::erase::<K>(&()),
    );
    let (params, nothing) = (PatchParams::default(), Patch::Merge(json!({})));
    match within(
        CALL_DEADLINE,
        send(&api, |to| to.patch_metadata(&name, &params, &nothing)),
    )
    .await
    {
        Err(error) if status(&error).is_none_or(|status| status.code != 404) => Err(format!(
            "cannot rewrite {} {namespace}/{name}: {error}",
            K::kind(&())
        )),
        _ => Ok(()),
    }
}

fn status(error: &CallError) -> Option<&kube::core::Status> {
    match error {
        CallError::Api(error) if let kube::Error::Api(status) = &**error => Some(status),
        _ => None,
    }
}

async fn authentication(client: &Client) -> Result<(Api<ConfigMap>, Option<ConfigMap>), CallError> {
    let api = Api::namespaced(client.clone(), "kube-system");
    let found = within(CALL_DEADLINE, get_opt(&api, AUTHENTICATION)).await?;
    Ok((api, found))
}

/// Whether aggregated APIs have been told of the front-proxy CAs with these pins.
pub async fn trusts_front_proxy(client: &Client, pins: &[String]) -> Result<bool, CallError> {
    let found = authentication(client).await?.1;
    let known = found.and_then(|found| certificate_pins(found.data?.get(FRONT_PROXY)?.as_bytes()));
    Ok(known.is_some_and(|known| pins.iter().all(|pin| known.contains(pin))))
}

/// Takes the CAs with these pins from aggregated APIs. Returns whether they were gone already.
pub async fn distrust(client: &Client, pins: &[String]) -> Result<bool, CallError> {
    let (api, Some(found)) = authentication(client).await? else {
        return Ok(true);
    };
    let mut cleaned = found.clone();
    let bundles = cleaned.data.iter_mut().flatten();
    for (_, bundle) in bundles.filter(|(name, _)| name.ends_with("client-ca-file")) {
        let is_kept =
            |pem: &&str| certificate_pins(pem.as_bytes()).is_none_or(|own| !pins.contains(&own[0]));
        *bundle = bundle
            .split_inclusive("-----END CERTIFICATE-----\n")
            .filter(is_kept)
            .collect();
    }
    if cleaned != found {
        within(
            CALL_DEADLINE,
            api.replace(AUTHENTICATION, &post_params(), &cleaned),
        )
        .await?;
    }
    Ok(cleaned == found)
}

/// Names the first Secrets with tokens that nobody renews.
pub async fn legacy_tokens(client: &Client) -> Result<Vec<String>, CallError> {
    let api = Api::<PartialObjectMeta<Secret>>::all(client.clone());
    let which = ListParams::default().fields("type=kubernetes.io/service-account-token");
    let name =
        |it: PartialObjectMeta<Secret>| Some(format!("{}/{}", it.namespace()?, it.name_any()));
    let (mut names, is_all) = pages(&api, &which, 8, Bound::KeptBytes, name).await?;
    names.extend((!is_all).then(|| "more".to_owned()));
    Ok(names)
}
