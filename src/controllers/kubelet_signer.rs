//! Signs certificates for kubelets where no machine has the key of the cluster CA, in place of
//! kube-controller-manager. `tokens::signing` decides which.

use std::time::Duration;

use kube::{Client, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload::put_certificate;
use seedbed_core::domain::{ControlPlane, parse_go_duration};
use seedbed_core::pki::Ca;
use seedbed_core::pki::issue::certify;
use seedbed_core::pki::state::FoundCa;
use seedbed_core::tokens::request::Request;
use seedbed_core::tokens::signing::{self, Approved, SIGNING_DURATION};

use super::context::Context;
use super::error::Stop;

/// Signs `approved` requests in the workload cluster that `client` reaches. `object` is in the namespace of its ControlPlane.
/// If the key of the CA is not in the seed either, somebody else has to sign.
pub async fn sign(
    object: &impl ResourceExt,
    control_plane: &ControlPlane,
    client: &Client,
    approved: Vec<Approved>,
    context: &Context,
) -> Result<(), Stop<CallError>> {
    if approved.is_empty() {
        return Ok(());
    }
    let ca = match context.ca(object, &control_plane.name, Ca::Cluster).await? {
        FoundCa::Usable(ca) => ca.pair(),
        FoundCa::Absent | FoundCa::Defective(_) => None,
    };
    let Some(ca) = ca else {
        return Ok(());
    };
    let (longest, now) = (signing_duration(control_plane), context.clock.now());
    let certified = || {
        let reserved = signing::reserved(control_plane);
        let one = |approved: Approved| {
            // Approved requests that kubelets may not make get no certificate. If the CA has expired, the status says so.
            let what = approved.certification(longest, &reserved).ok()?;
            let certificate = certify(&ca, &what, now).ok()?;
            Some((approved.request, certificate))
        };
        approved.into_iter().filter_map(one).collect::<Vec<_>>()
    };
    let certified = context.load.compute(object, certified).await;
    put_all(client, certified).await.map_err(Stop::At)
}

/// Stores each certificate in its request. If the API server rejects one, it still gets the others: whoever made the request may
/// have left no room for a certificate in etcd.
///
/// # Errors
/// The first failure.
async fn put_all(client: &Client, certified: Vec<(Request, String)>) -> Result<(), CallError> {
    let mut failed = None;
    for (request, certificate) in certified {
        match put_certificate(client, &request, certificate).await {
            Err(error) if error.is_unreachable() => return Err(error),
            stored => failed = failed.or(stored.err()),
        }
    }
    failed.map_or(Ok(()), Err)
}

/// `--cluster-signing-duration`, as the controller manager would have it.
fn signing_duration(control_plane: &ControlPlane) -> Duration {
    let controller_manager = &control_plane.controller_manager;
    let given = controller_manager.extra_arg("cluster-signing-duration");
    let given = given.and_then(|arg| parse_go_duration(&arg.value).ok());
    given.unwrap_or(SIGNING_DURATION)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use seedbed_clients::fixture::served;
    use seedbed_core::crd::Arg;
    use seedbed_core::pki::fixture;
    use seedbed_core::tokens::request::fixture::of_kubelet;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_request_without_room_for_its_certificate_holds_up_no_other() {
        let asked = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&asked);
        let client = served(move |_, address| {
            counted.fetch_add(1, Ordering::Relaxed);
            let is_full = address.contains("/csr-w-1/");
            (if is_full { 500 } else { 200 }, json!({}))
        });
        let certified = ["w-1", "w-2"].map(|node| (of_kubelet(node), String::new()));
        let stored = put_all(&client, certified.into()).await;
        assert!(stored.is_err());
        assert_eq!(asked.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn certificates_are_valid_for_as_long_as_those_of_a_controller_manager() {
        let mut control_plane = fixture::control_plane(1);
        let months = Duration::from_secs(90 * 24 * 3600);
        assert_eq!(signing_duration(&control_plane), months);
        let args = &mut control_plane.controller_manager.extra_args;
        args.push(Arg {
            name: "cluster-signing-duration".to_owned(),
            value: "24h".to_owned(),
        });
        let day = Duration::from_secs(24 * 3600);
        assert_eq!(signing_duration(&control_plane), day);
        control_plane.controller_manager.extra_args.clear();
        assert_eq!(signing_duration(&control_plane), SIGNING_DURATION);
    }
}
