//! Whether a controller manager or a scheduler leads, and who has the virtual IP: each renews a Lease.

use k8s_openapi::api::coordination::v1::Lease;
use kube::core::PartialObjectMeta;
use kube::{Api, Client};
use seedbed_core::crd::VirtualIpStatus;
use seedbed_core::domain::{NodeName, rfc3339, sha256_hex};
use seedbed_core::machine::virtual_ip::LEASE;

use super::client::CALL_DEADLINE;
use crate::kube_ext::call::within;
use crate::kube_ext::read::get_opt;

/// A value that changes whenever the leader of a component, such as `kube-scheduler`, renews its Lease. `None`: there is no
/// Lease, or it cannot be read.
pub async fn lease_version(client: &Client, component: &str) -> Option<String> {
    let api: Api<PartialObjectMeta<Lease>> = Api::namespaced(client.clone(), "kube-system");
    let lease = within(CALL_DEADLINE, get_opt(&api, component)).await;
    // Hashed, because an API server may return any text of any length.
    Some(sha256_hex(lease.ok()??.metadata.resource_version?))
}

/// Who has the virtual IP. `None`: no machine has, or the Lease cannot be read.
#[doc(hidden)]
pub async fn virtual_ip(client: &Client) -> Option<VirtualIpStatus> {
    let api: Api<Lease> = Api::namespaced(client.clone(), "kube-system");
    let lease = within(CALL_DEADLINE, get_opt(&api, LEASE)).await;
    let lease = lease.ok()??.spec?;
    let holder = lease.holder_identity.filter(|name| name.len() <= 63);
    Some(VirtualIpStatus {
        machine: holder?.parse::<NodeName>().ok()?.to_string(),
        since: lease.acquire_time.map(|time| rfc3339(time.0)),
    })
}
