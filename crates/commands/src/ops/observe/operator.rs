//! Whether the operator that has written a status still runs, and could write. A settled status is never written again, so its
//! Lease has to tell.

use std::time::Duration;

use http_body_util::BodyExt;
use jiff::SignedDuration;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Patch, PatchParams, PostParams};
use kube::client::Body;
use kube::{Api, Client};
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::{NodeName, untrusted};
use seedbed_core::json_text;
use seedbed_diagnosis::probes::{Operator, Refusal};
use serde_json::{Value, json};
use tokio::time::timeout;

/// Where `seedbed up` installs the operator, and under which name.
pub(crate) const NAMESPACE: &str = "seedbed-system";
pub(crate) const RELEASE: &str = "seedbed";
/// How long another replica may take to follow, once the Lease has ended.
const HANDOVER: SignedDuration = SignedDuration::from_secs(15);
/// Longer than an API server waits for a webhook by default.
const WRITE: Duration = Duration::from_secs(15);

/// The Lease of an object's operator, as `namespace/name`. Earlier releases name none.
pub(crate) fn lease_of(object: &ControlPlane) -> Option<String> {
    let status = object.status.as_ref()?;
    let of_up = || status.self_hosted.map(|_| format!("{NAMESPACE}/{RELEASE}"));
    status.operator_lease.clone().or_else(of_up)
}

/// Both parts end up in a URL.
fn split(lease: Option<&str>) -> Option<(&str, &str)> {
    lease?.split_once('/').filter(|(namespace, name)| {
        [namespace, name]
            .iter()
            .all(|it| it.parse::<NodeName>().is_ok())
    })
}

pub(crate) async fn read(client: &Client, lease: Option<&str>) -> Operator {
    try_read(client, lease).await.unwrap_or_default()
}

async fn try_read(client: &Client, lease: Option<&str>) -> Option<Operator> {
    let (namespace, name) = split(lease)?;
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
    let (head, body) = client
        .send(http::Request::get(path).body(Body::empty()).ok()?)
        .await
        .ok()?
        .into_parts();
    let stopped = |last_seen| Operator::Stopped {
        namespace: namespace.to_owned(),
        last_seen,
    };
    if head.status == http::StatusCode::NOT_FOUND {
        return Some(stopped(None));
    }
    let body = http_body_util::Limited::new(body, 1 << 20)
        .collect()
        .await
        .ok()?
        .to_bytes();
    let spec = json_text::from_slice::<Lease>(&body).ok()?.spec?;
    // The API server's clock is closer to the operator's than a laptop's is.
    let now = jiff::fmt::rfc2822::parse(head.headers.get(http::header::DATE)?.to_str().ok()?)
        .ok()?
        .timestamp();
    let (renewed, term) = (
        spec.renew_time?.0,
        SignedDuration::from_secs(spec.lease_duration_seconds?.into()),
    );
    Some(if now.duration_since(renewed) > term + HANDOVER {
        stopped(Some(renewed))
    } else {
        Operator::Running {
            is_late: now.duration_since(renewed) > term / 2,
        }
    })
}

/// Tries the operator's own write, and changes nothing. `None`: it would work, or the user may not try.
pub(super) async fn refusal(client: &Client, lease: Option<&str>) -> Option<(Refusal, String)> {
    let (namespace, name) = split(lease)?;
    let api = Api::<Lease>::namespaced(client.clone(), namespace);
    let trial = async {
        let mut stored = api
            .patch(
                name,
                &PatchParams::default().dry_run(),
                &Patch::Merge(json!({})),
            )
            .await?;
        // A dry run does not reach etcd. This does, and etcd looks at its alarms before it finds that the object exists. So no
        // key for etcd is needed, and no route to it.
        stored.metadata.resource_version = None;
        api.create(&PostParams::default(), &stored).await
    };
    let Ok(Err(kube::Error::Api(status))) = timeout(WRITE, trial).await else {
        return None;
    };
    let mut refusal = classify(&status.message)?;
    if let Refusal::Webhook {
        name,
        configuration,
    } = &mut refusal
    {
        *configuration = configuration_of(client, name).await;
    }
    Some((refusal, untrusted(&status.message, 600)))
}

/// The API server has no reasons for these, only its messages and those of etcd.
pub(crate) fn classify(message: &str) -> Option<Refusal> {
    Some(match message.split_once("failed calling webhook \"") {
        Some((_, rest)) => Refusal::Webhook {
            name: rest.split('"').next()?.to_owned(),
            configuration: None,
        },
        None if message.contains("denied the request") || message.contains("denied request") => {
            Refusal::Denied
        }
        None if message.contains("database space exceeded") => Refusal::Full,
        None if message.contains("etcdserver: corrupt cluster") => Refusal::Corrupt,
        None => return None,
    })
}

async fn configuration_of(client: &Client, webhook: &str) -> Option<String> {
    for kind in [
        "validatingwebhookconfiguration",
        "mutatingwebhookconfiguration",
    ] {
        let request = http::Request::get(format!("/apis/admissionregistration.k8s.io/v1/{kind}s"))
            .body(Vec::new())
            .ok()?;
        let list: Value = client.request(request).await.ok()?;
        for item in list["items"].as_array()? {
            if item["webhooks"]
                .as_array()
                .is_some_and(|all| all.iter().any(|it| it["name"] == webhook))
            {
                return Some(format!("{kind}/{}", item["metadata"]["name"].as_str()?));
            }
        }
    }
    None
}
