//! Whether the operator that has written a status still runs, and could write. A settled status is never written again, so its
//! Lease has to tell.

use jiff::SignedDuration;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use seedbed_clients::workload::checks::{Renewal, WRITE_DEADLINE, explain_refusal, renewal};
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::NodeName;
use seedbed_diagnosis::probes::{Operator, Refusal};
use serde_json::json;
use tokio::time::timeout;

/// Where `seedbed up` installs the operator, and under which name.
pub(crate) const NAMESPACE: &str = "seedbed-system";
pub(crate) const RELEASE: &str = "seedbed";
/// How long another replica may take to follow, once the Lease has ended.
const HANDOVER: SignedDuration = SignedDuration::from_secs(15);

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
    let stopped = |last_seen| Operator::Stopped {
        namespace: namespace.to_owned(),
        last_seen,
    };
    let Some(Renewal { at, age, term }) = renewal(client, namespace, name).await.ok()? else {
        return Some(stopped(None));
    };
    Some(if age > term + HANDOVER {
        stopped(Some(at))
    } else {
        Operator::Running {
            is_late: age > term / 2,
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
    let Ok(Err(kube::Error::Api(status))) = timeout(WRITE_DEADLINE, trial).await else {
        return None;
    };
    explain_refusal(client, &status.message).await
}

/// Whether etcd refuses writes for lack of space. It looks at its alarms before it finds that this namespace exists.
pub(crate) async fn is_full(client: &Client) -> bool {
    let mut existing = Namespace::default();
    existing.metadata.name = Some("kube-system".to_owned());
    let api = Api::<Namespace>::all(client.clone());
    let created = timeout(
        WRITE_DEADLINE,
        api.create(&PostParams::default(), &existing),
    )
    .await;
    matches!(created, Ok(Err(kube::Error::Api(status))) if matches!(Refusal::from_message(&status.message), Some(Refusal::Full)))
}
