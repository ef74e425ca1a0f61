//! A cluster's credential in the Secret of Argo CD. `tests/e2e/seeded/waves.rs` connects with it, also after a rotation.

use serde_json::{Value, json};

use crate::store::Id;
use crate::user::{User, with_seed};

fn secret(name: &str) -> Id {
    Id::new("Secret", "argocd", name)
}

fn config(user: &User, name: &str) -> Option<Value> {
    let data = user.world().seed.store.get(&secret(name))?.data("config")?;
    serde_json::from_slice(&data).ok()
}

#[test]
fn only_a_secret_that_names_the_control_plane_is_filled_and_it_stays_valid() {
    with_seed(std::convert::identity, async |user| {
        for (name, asks_for) in [("ours", "clusters/prod"), ("theirs", "tenant/prod")] {
            let (mut world, metadata) = (
                user.world(),
                json!({"annotations": {"seedbed.dev/control-plane": asks_for}}),
            );
            let now = world.clock.now();
            world.seed.store.put(
                &secret(name),
                json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}),
                now,
            );
        }
        let entries = ["ours", "theirs", "missing"].map(|name| json!({"format": "ArgoCD", "groups": ["deployers"], "secretRef": {"namespace": "argocd", "name": name}}));
        user.sets(&format!(
            "kubeconfigs: {}\n  certificates: {{leafValidity: 1h}}",
            json!(entries)
        ));
        user.applies().await;
        user.waits(10).await;
        let rows = user.status("ControlPlane", "/kubeconfigs");
        assert!(
            rows[0]["expires"].is_string() && rows[1]["message"].is_string(),
            "{rows:#}"
        );
        assert_eq!(
            rows[1]["message"], rows[2]["message"],
            "a tenant learns which Secrets exist"
        );
        assert!(
            user.finds()
                .await
                .contains(&"KubeconfigNotFilled".to_owned())
        );
        let first = config(user, "ours").unwrap();
        assert_eq!(config(user, "theirs"), None);

        user.script(&["operator restarts", "run 20m"]).await;
        assert_eq!(config(user, "ours").as_ref(), Some(&first));
        user.script(&["run 30m"]).await;
        assert_ne!(
            config(user, "ours").unwrap()["tlsClientConfig"]["certData"],
            first["tlsClientConfig"]["certData"]
        );

        user.edit("\"deployers\"", "\"system:masters\"");
        user.applies().await;
        user.waits(10).await;
        assert!(
            user.status("ControlPlane", "/findings/0")
                .to_string()
                .contains("reserved for Kubernetes")
        );
    });
}
