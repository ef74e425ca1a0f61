//! Whether a webhook that does not answer keeps pods from being created. Dry runs decide, and configurations only say where to try.

use std::collections::BTreeSet;

use futures::future::join_all;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::core::v1::{Namespace, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::{DynamicObject, ListParams, PostParams};
use kube::core::{ApiResource, Selector};
use kube::{Api, Client, ResourceExt};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::FailingWebhook;
use seedbed_core::domain::elements;
use seedbed_core::workload::pod_check::trial_pod;
use seedbed_core::workload::refusal::Refusal;
use serde::Deserialize;
use serde_json::Value;

use super::checks::{WRITE_DEADLINE, explain_refusal};
use super::client::{CALL_DEADLINE, post_params};
use super::pages::pages;
use super::system_pods::name;
use crate::kube_ext::call::{CallError, send, within};
use crate::kube_ext::read::list;

/// Most namespaces that are tried beside `default`.
const SELECTORS: usize = 8;
/// As in the schema of the status.
const NAMESPACE_BYTES: usize = 63;

/// The first such webhook, and the API server's message.
pub async fn blocking_webhook(client: &Client) -> Option<(FailingWebhook, String)> {
    let selectors = selectors(client).await;
    let selected = join_all(
        selectors
            .iter()
            .map(|selector| first_namespace(client, selector)),
    )
    .await;
    let mut namespaces = BTreeSet::from_iter(selected.into_iter().flatten());
    namespaces.insert("default".to_owned());
    let tries = namespaces.iter().map(|namespace| try_in(client, namespace));
    join_all(tries).await.into_iter().flatten().next()
}

/// Any other refusal may be meant for this very pod.
async fn try_in(client: &Client, namespace: &str) -> Option<(FailingWebhook, String)> {
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let params = PostParams {
        dry_run: true,
        ..post_params()
    };
    let created = send(&pods, |to| {
        to.create(&params, trial_pod().to_string().into_bytes())
    });
    let Err(CallError::Api(error)) = within(WRITE_DEADLINE, created).await else {
        return None;
    };
    let kube::Error::Api(status) = *error else {
        return None;
    };
    let (Refusal::Webhook(mut webhook), message) = explain_refusal(client, &status.message).await?
    else {
        return None;
    };
    webhook.pods_in = Some(namespace.to_owned());
    Some((webhook, message))
}

/// The namespace selectors of the webhooks that could block pods.
async fn selectors(client: &Client) -> Vec<String> {
    let mut all = BTreeSet::new();
    for resource in [
        ApiResource::erase::<MutatingWebhookConfiguration>(&()),
        ApiResource::erase::<ValidatingWebhookConfiguration>(&()),
    ] {
        let api = Api::<DynamicObject>::all_with(client.clone(), &resource);
        let of_webhooks = |configuration: DynamicObject| {
            let selectors = elements(&configuration.data["webhooks"]).filter_map(selector_for_pods);
            Some(Vec::from_iter(selectors.take(SELECTORS))).filter(|found| !found.is_empty())
        };
        let listed = pages(
            &api,
            &ListParams::default(),
            SELECTORS,
            Bound::KeptBytes,
            of_webhooks,
        )
        .await;
        all.extend(listed.into_iter().flat_map(|(kept, _)| kept).flatten());
    }
    all.into_iter().take(SELECTORS).collect()
}

fn selector_for_pods(webhook: &Value) -> Option<String> {
    let mut resources = elements(&webhook["rules"]).flat_map(|rule| elements(&rule["resources"]));
    let has_pods =
        resources.any(|resource| matches!(resource.as_str(), Some("pods" | "*" | "*/*")));
    if !has_pods || webhook["failurePolicy"] == "Ignore" {
        return None;
    }
    let selector = LabelSelector::deserialize(&webhook["namespaceSelector"]).ok()?;
    Some(Selector::try_from(selector).ok()?.to_string()).filter(|text| !text.is_empty())
}

async fn first_namespace(client: &Client, selector: &str) -> Option<String> {
    let resource = ApiResource::erase::<Namespace>(&());
    let namespaces = Api::<DynamicObject>::all_with(client.clone(), &resource);
    let first = ListParams::default().labels(selector).limit(1);
    let page = within(CALL_DEADLINE, list(&namespaces, &first))
        .await
        .ok()?;
    name(&page.items.first()?.name_any()).filter(|name| name.len() <= NAMESPACE_BYTES)
}
