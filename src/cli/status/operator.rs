//! Whether the operator that has written a status still runs. A settled status is never written again, so its Lease has to tell.

use http_body_util::BodyExt;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::coordination::v1::Lease;
use kube::Client;
use kube::client::Body;
use serde::Serialize;

use super::overview::span;
use crate::crd::ControlPlane;
use crate::domain::NodeName;
use crate::ops::operator::{NAMESPACE, RELEASE};
use crate::report::{Phase, Summary};

/// How long another replica may take to follow, once the Lease has ended.
const HANDOVER: SignedDuration = SignedDuration::from_secs(15);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(tag = "state", rename_all_fields = "camelCase")]
pub enum Operator {
    /// The status names no Lease, or the user may not read it.
    #[default]
    Unknown,
    Running,
    Stopped {
        /// That of its Lease.
        namespace: String,
        /// `None`: the Lease is gone.
        last_seen: Option<Timestamp>,
    },
}

/// The Lease of an object's operator, as `namespace/name`. Earlier releases name none.
pub(super) fn lease_of(object: &ControlPlane) -> Option<String> {
    let status = object.status.as_ref()?;
    let of_up = || status.self_hosted.map(|_| format!("{NAMESPACE}/{RELEASE}"));
    status.operator_lease.clone().or_else(of_up)
}

impl Operator {
    pub(super) async fn of(client: &Client, lease: Option<&str>) -> Self {
        Self::read(client, lease).await.unwrap_or_default()
    }

    async fn read(client: &Client, lease: Option<&str>) -> Option<Self> {
        let (namespace, name) = lease?.split_once('/')?;
        let (namespace, name) = (
            namespace.parse::<NodeName>().ok()?,
            name.parse::<NodeName>().ok()?,
        );
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
        let (head, body) = client
            .send(http::Request::get(path).body(Body::empty()).ok()?)
            .await
            .ok()?
            .into_parts();
        let stopped = |last_seen| Self::Stopped {
            namespace: namespace.to_string(),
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
        let spec = serde_json::from_slice::<Lease>(&body).ok()?.spec?;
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
            Self::Running
        })
    }

    /// What to say in place of a `summary` that no operator confirms. `None`: it stands.
    pub(super) fn doubt(&self, summary: &Summary, now: Timestamp) -> Option<Summary> {
        let Self::Stopped {
            namespace,
            last_seen,
        } = self
        else {
            return None;
        };
        let since = last_seen.map_or_else(String::new, |last| format!(" for {}", span(now, last)));
        (summary.phase != Phase::Paused).then(|| Summary {
            phase: Phase::Stalled,
            is: format!(
                "stale: no operator has run{since} (last known: {})",
                summary.is
            ),
            next: "nothing is repaired, renewed or backed up".to_owned(),
            act: format!("start the operator; see kubectl -n {namespace} get deployments,pods"),
        })
    }
}
