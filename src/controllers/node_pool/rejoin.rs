//! Lets a worker join again that was off until the certificate of its kubelet had expired.
//!
//! Its Node exists, so it has no bootstrap token. Its agent gets a bootstrap kubeconfig with a certificate for that
//! Node, like the one in `kubelet.conf` on control planes. A kubelet without a valid certificate exits after five
//! minutes (`UpdateTransport`). When it starts again, it requests its next certificate with that kubeconfig, which
//! Kubernetes approves as a renewal.

use k8s_openapi::api::core::v1::Node;
use seedbed_clients::workload::is_node_ready;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::{BOOTSTRAP_KUBECONFIG, NodeFile};
use seedbed_core::manifests::{KubeconfigCa, KubeconfigClient, client_kubeconfig};
use seedbed_core::pki::Ca;
use seedbed_core::pki::inventory::kubelet_client;
use seedbed_core::pki::state::FoundCa;

use super::plan::Facts;
use crate::context::Context;

/// What a person has to do if the operator cannot sign.
const NO_KEY: &str = "that of its kubelet has expired, and the key of the cluster CA is not in the seed: reimage the \
                      machine";

/// Issues the bootstrap kubeconfig of a worker that has joined before.
///
/// # Errors
/// Why it gets none, for people.
pub async fn bootstrap_kubeconfig(
    facts: &Facts<'_>,
    machine: &NodeName,
    node: &Node,
    context: &Context,
) -> Result<NodeFile, String> {
    // Somebody else may answer with an old disk of this machine.
    if is_node_ready(node) {
        return Err("its Node is Ready, so that of its kubelet is valid".to_owned());
    }
    let (object, cluster) = (&*facts.observed.object, &facts.pool.cluster);
    let ca = context.ca(object, &cluster.name, Ca::Cluster).await;
    let FoundCa::Usable(ca) = ca.map_err(|error| error.to_string())? else {
        return Err(NO_KEY.to_owned());
    };
    let pair = ca.pair().ok_or(NO_KEY)?;
    let user = kubelet_client(machine);
    let own = context.client_certificate(user.clone(), &pair).await;
    let own = own.map_err(|error| error.to_string())?;
    let server = cluster.node_endpoint().ok_or("no machine serves")?;
    let trusted = KubeconfigCa::Embedded(facts.ca_pem);
    let client = KubeconfigClient::Embedded(&own);
    let text = client_kubeconfig(cluster, &server, trusted, &user, client);
    let text = text.map_err(|error| error.to_string())?;
    Ok(NodeFile::new(BOOTSTRAP_KUBECONFIG, 0o600, text))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::machine::{MachineReport, MachineSpec, ReportedFile, Wanted};
    use seedbed_core::pki::{state, valid_since};
    use serde_json::json;
    use tokio::runtime::Runtime;

    use super::*;
    use crate::context::tests::over;
    use crate::machines::with_locked_out;
    use crate::node_pool::plan::rollout::tests::with_facts;
    use crate::own_certificates::tests::old_ca;

    /// The Node of `w-1`, whose condition `Ready` has this status.
    fn node(status: &str) -> Node {
        let conditions = json!([{"type": "Ready", "status": status}]);
        let node = json!({"metadata": {"name": "w-1"}, "status": {"conditions": conditions}});
        serde_json::from_value(node).unwrap()
    }

    /// What `w-1` gets while its Node's condition `Ready` has this status. The seed may lack the key of the cluster CA.
    async fn given(facts: &Facts<'_>, status: &str, has_key: bool) -> Result<NodeFile, String> {
        let clock = Clock::manual(facts.now);
        let mut ca = state::ca_data(&old_ca(Ca::Cluster, &clock));
        ca.retain(|key, _| has_key || key != "tls.key");
        let secret = json!({"metadata": {"name": "prod-ca"}, "data": ca});
        let context = over(served(move |_, _| (200, secret.clone())), &clock);
        bootstrap_kubeconfig(facts, &"w-1".parse().unwrap(), &node(status), &context).await
    }

    /// Any agent may say that its kubelet is locked out. A control plane's machine gets no such file, so it would lack
    /// that for ever, and come before all others that need a new certificate.
    #[test]
    fn only_a_worker_whose_node_is_not_ready_lacks_another_identity() {
        let (name, folder) = ("w-1".parse().unwrap(), "/etc/kubernetes/pki");
        let machine = MachineSpec::default();
        let report = MachineReport {
            kubelet_expired: true,
            files: vec![ReportedFile {
                path: BOOTSTRAP_KUBECONFIG.to_owned(),
                mode: 0o600,
                sha256: "0".repeat(64),
            }],
            ..machine.report(&name, folder)
        };
        let wanted = Wanted::new(&machine, folder, &mut BTreeSet::new());
        let account = wanted.compare(&name, &report).unwrap();
        assert!(account.lacking.is_empty());
        for (status, lacks) in [("Unknown", true), ("True", false)] {
            let account = with_locked_out(account.clone(), is_node_ready(&node(status)));
            assert_eq!(account.lacking.len(), usize::from(lacks), "{status}");
        }
    }

    #[test]
    fn only_a_worker_that_is_locked_out_gets_another_identity() {
        let runtime = Runtime::new().unwrap();
        with_facts(&json!({}), None, BTreeMap::new(), |facts| {
            let gets = |status, has_key| runtime.block_on(given(facts, status, has_key));
            let file = gets("Unknown", true).unwrap();
            let own = state::client_certificate(&file.content).unwrap();
            assert!(valid_since(&own, facts.now).is_some());
            for (status, has_key, why) in [("True", true, "Ready"), ("Unknown", false, "key")] {
                let refused = gets(status, has_key).unwrap_err();
                assert!(refused.contains(why), "{refused}");
            }
        });
    }
}
