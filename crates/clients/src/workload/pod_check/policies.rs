//! Whether an open port proves that NetworkPolicies are not enforced. Policies add up, so one of the user's may open it.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ListParams;
use kube::core::{Selector, SelectorExt};
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::workload::pod_check::{CLOSED_PORT, LABEL, NAMESPACE, PROBE};

use crate::kube_ext::call::CallError;
use crate::kube_ext::read::Foreign;
use crate::workload::pages::pages;

impl Foreign for NetworkPolicy {}

pub(super) async fn any_may_open_port(client: &Client) -> Result<bool, CallError> {
    let policies = Api::<NetworkPolicy>::namespaced(client.clone(), NAMESPACE);
    let opening = |policy| may_open_port(policy).then_some(());
    let (found, _) = pages(
        &policies,
        &ListParams::default(),
        1,
        Bound::KeptBytes,
        opening,
    )
    .await?;
    Ok(!found.is_empty())
}

/// Whom a rule admits is left aside.
fn may_open_port(policy: NetworkPolicy) -> bool {
    let spec = policy.spec.unwrap_or_default();
    let labels = BTreeMap::from([(LABEL.to_owned(), PROBE.to_owned())]);
    let selector = Selector::try_from(spec.pod_selector.unwrap_or_default());
    selector.is_ok_and(|selector| selector.matches(&labels))
        && spec.ingress.into_iter().flatten().any(|rule| {
            let ports = rule.ports.unwrap_or_default();
            ports.is_empty() || ports.iter().any(covers_port)
        })
}

fn covers_port(entry: &NetworkPolicyPort) -> bool {
    match entry.port {
        Some(IntOrString::Int(first)) => {
            (first..=entry.end_port.unwrap_or(first)).contains(&CLOSED_PORT.into())
        }
        // The probe names no port.
        Some(IntOrString::String(_)) => false,
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use seedbed_core::workload::pod_check::objects;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_policy_that_selects_probes_and_covers_the_port_may_open_it() {
        let opens =
            |spec: Value| may_open_port(serde_json::from_value(json!({"spec": spec})).unwrap());
        let [own, _] = objects("image", None);
        assert!(!opens(own["spec"].clone()));
        assert!(!opens(json!({"podSelector": {}})));
        assert!(!opens(
            json!({"podSelector": {"matchLabels": {"app": "dns"}}, "ingress": [{}]})
        ));
        assert!(!opens(
            json!({"podSelector": {}, "ingress": [{"ports": [{"port": 53}]}]})
        ));
        assert!(opens(
            json!({"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}]}]})
        ));
        assert!(opens(
            json!({"podSelector": {}, "ingress": [{"ports": [{"port": 1024, "endPort": 32767}]}]})
        ));
    }
}
