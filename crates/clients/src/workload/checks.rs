//! Looks at a cluster for the diagnosis, and changes nothing.

use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use jiff::fmt::rfc2822;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::PostParams;
use kube::client::Body;
use kube::{Api, Client};
use seedbed_core::domain::{dns_subdomain, elements, untrusted};
use seedbed_core::json_text;
use seedbed_core::workload::refusal::Refusal;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::client::{CALL_DEADLINE, post_params};
use crate::kube_ext::call::{CallError, send, within};

/// Longer than an API server waits for a webhook by default.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(15);
const LEASE_BYTES: usize = 1 << 20;

/// The last renewal of a Lease.
pub struct Renewal {
    pub at: Timestamp,
    /// By the API server's clock, which is closer to the holder's than ours is.
    pub age: SignedDuration,
    pub term: SignedDuration,
}

/// The Lease cannot be read in time, or has never been held.
pub struct Unreadable;

/// `None`: there is no such Lease. Both names become part of a URL.
pub async fn renewal(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<Renewal>, Unreadable> {
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
    let read = async {
        let request = http::Request::get(path).body(Body::empty()).ok()?;
        let (head, body) = client.send(request).await.ok()?.into_parts();
        if head.status == http::StatusCode::NOT_FOUND {
            return Some(None);
        }
        let body = Limited::new(body, LEASE_BYTES).collect().await.ok()?;
        let spec = json_text::from_slice::<Lease>(&body.to_bytes())
            .ok()?
            .spec?;
        let now = rfc2822::parse(head.headers.get(http::header::DATE)?.to_str().ok()?).ok()?;
        let at = spec.renew_time?.0;
        Some(Some(Renewal {
            at,
            age: now.timestamp().duration_since(at),
            term: SignedDuration::from_secs(spec.lease_duration_seconds?.into()),
        }))
    };
    timeout(CALL_DEADLINE, read)
        .await
        .ok()
        .flatten()
        .ok_or(Unreadable)
}

/// Has admission look at a Lease in the namespace `default`, and stores nothing. Webhooks usually leave out `kube-system`.
pub async fn dry_run(client: &Client) -> Result<(), CallError> {
    let api: Api<Lease> = Api::namespaced(client.clone(), "default");
    let params = PostParams {
        dry_run: true,
        ..post_params()
    };
    let metadata = json!({"generateName": "seedbed-"});
    let lease =
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata});
    let created = send(&api, |to| {
        to.create(&params, lease.to_string().into_bytes())
    });
    within(WRITE_DEADLINE, created).await
}

/// What the `message` of a failed write means, and that message for people. `None`: it is no refusal.
pub async fn explain_refusal(client: &Client, message: &str) -> Option<(Refusal, String)> {
    let mut refusal = Refusal::from_message(message)?;
    if let Refusal::Webhook(webhook) = &mut refusal {
        webhook.configuration = configuration_of(client, &webhook.name).await;
    }
    Some((refusal, untrusted(message, 600)))
}

async fn configuration_of(client: &Client, webhook: &str) -> Option<String> {
    for kind in [
        "validatingwebhookconfiguration",
        "mutatingwebhookconfiguration",
    ] {
        let request = http::Request::get(format!("/apis/admissionregistration.k8s.io/v1/{kind}s"));
        let list: Value = within(
            CALL_DEADLINE,
            client.request(request.body(Vec::new()).ok()?),
        )
        .await
        .ok()?;
        let lists_webhook =
            |item: &&Value| elements(&item["webhooks"]).any(|entry| entry["name"] == webhook);
        if let Some(item) = elements(&list["items"]).find(lists_webhook) {
            let name = item["metadata"]["name"]
                .as_str()
                .filter(|name| dns_subdomain(name).is_ok())?;
            return Some(format!("{kind}/{name}"));
        }
    }
    None
}
