//! Faults that no object shows, and that the operator finds by trying.

use serde_json::json;

use crate::incident::webhook;
use crate::store::Id;
use crate::user::{assert_says, with_cluster};

#[test]
fn a_webhook_that_blocks_only_pods_is_found_in_any_namespace() {
    with_cluster(async |user| {
        for namespace in ["default", "shop"] {
            let labels = json!({"kubernetes.io/metadata.name": namespace});
            let object = json!({"apiVersion": "v1", "metadata": {"labels": labels}});
            user.put(&Id::new("Namespace", "", namespace), object);
            let entry = json!({
                "name": "policy.example.net", "failurePolicy": "Fail",
                "rules": [{"resources": ["pods"]}], "namespaceSelector": {"matchLabels": labels},
            });
            user.put(
                &webhook(),
                json!({"apiVersion": "admissionregistration.k8s.io/v1", "webhooks": [entry]}),
            );
            user.waits_until("PodsBlocked", 90).await;
            let finding = user.first_finding();
            assert_eq!(finding["severity"], "Warning");
            assert_says(
                &finding.to_string(),
                &[
                    &format!("in namespace {namespace}"),
                    "validatingwebhookconfiguration/policy",
                ],
            );
            user.world().workload().store.delete(&webhook());
            user.waits_until("Healthy", 60).await;
        }
    });
}

#[test]
fn a_kube_proxy_or_coredns_that_follows_no_changes_is_found() {
    with_cluster(async |user| {
        let now = user.world().clock.now();
        user.world()
            .machines
            .get_mut("cp-4")
            .unwrap()
            .proxy_frozen_at = Some(now);
        user.waits_until("ServicesStale", 240).await;
        assert_eq!(user.first_finding()["machine"], "cp-4");
        user.world()
            .machines
            .get_mut("cp-4")
            .unwrap()
            .proxy_frozen_at = None;
        user.waits_until("Healthy", 60).await;

        let now = user.world().clock.now();
        user.world().dns_frozen_at = Some(now);
        user.waits_until("NamesStale", 240).await;
        assert_eq!(user.finds().await, ["NamesStale"]);
        user.world().dns_frozen_at = None;
        user.waits_until("Healthy", 300).await;

        let count = |user: &crate::user::User| {
            let mut world = user.world();
            let services = world.workload().store.all("Service");
            services
                .filter(|service| service.id.name.starts_with("seedbed-pod-check"))
                .count()
        };
        user.waits(250).await;
        assert_eq!(count(user), 2);
        user.sets("podCheck: {disabled: true}");
        user.succeeds(crate::user::UP).await;
        user.waits(60).await;
        assert_eq!(count(user), 0);
    });
}
