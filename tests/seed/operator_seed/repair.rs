//! The operator restores what users edit or delete, and never replaces what it cannot restore.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use seedbed::crd::{ControlPlane, EtcdCluster};
use serde_json::json;
use testbed::wait::until;

use crate::operator::Operator;
use crate::operator_objects::publish;
use crate::seed_stage::{SeedStage, Space};

type Data = BTreeMap<String, BTreeMap<String, Vec<u8>>>;

#[test]
fn edits_and_deletions_are_put_back() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "repair").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        publish(&space, &["prod".to_owned()]).await?;
        let before = space.secret_data().await?;
        let spec = space.api::<EtcdCluster>().get("prod").await?.spec;

        let edit = json!({"spec": {"imageRepository": "example.net/etcd"}});
        space.patch::<EtcdCluster>("prod", &edit).await?;
        until("the EtcdCluster to be put back", async || {
            let now = space.api::<EtcdCluster>().get("prod").await?;
            ensure!(now.spec == spec, "{:?}", now.spec);
            Ok(())
        })
        .await?;
        let note = space
            .event("EtcdCluster", "prod", "FollowsControlPlane")
            .await?;
        ensure!(note.contains("ControlPlane prod"), "{note}");

        // A machine config: the same bytes again, whether deleted or overwritten.
        space.delete::<Secret>("prod-m-2").await?;
        again(&space, &before).await?;
        let other = json!({"stringData": {"value": "#cloud-config\n{}\n"}});
        space.patch::<Secret>("prod-m-3", &other).await?;
        again(&space, &before).await?;
        // The operator finds its Secrets by the second label.
        for label in ["seedbed.dev/content", "seedbed.dev/control-plane"] {
            let unlabelled = json!({"metadata": {"labels": {label: null}}});
            space.patch::<Secret>("prod-m-3", &unlabelled).await?;
            until("the label to be put back", async || {
                let now = space.api::<Secret>().get("prod-m-3").await?;
                let labels = now.labels();
                ensure!(labels.contains_key(label), "{labels:?}");
                Ok(())
            })
            .await?;
        }

        // The kubeconfig: no machine boots from it, so the operator just makes a new one.
        space.delete::<Secret>("prod-kubeconfig").await?;
        until("a kubeconfig", async || {
            Ok(space.api::<Secret>().get("prod-kubeconfig").await?)
        })
        .await?;

        // Certificates of one machine: new ones are issued, and its machine config follows. Those of other machines stay.
        space.delete::<Secret>("prod-m-1-certs").await?;
        until("the machine config of m-1 to follow", async || {
            let now = space.secret_data().await?;
            let new = |name: &str| now.get(name).is_some_and(|data| *data != before[name]);
            ensure!(new("prod-m-1-certs"), "no new certificates");
            ensure!(new("prod-m-1"), "no new machine config");
            Ok(())
        })
        .await?;
        let now = space.secret_data().await?;
        for (name, data) in &before {
            if !["prod-m-1-certs", "prod-m-1", "prod-kubeconfig"].contains(&name.as_str()) {
                ensure!(now[name] == *data, "{name} has changed");
            }
        }
        operator.stop().await
    });
}

#[test]
fn whoever_has_applied_a_label_or_annotation_can_remove_it() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "applied").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        publish(&space, &["prod".to_owned()]).await?;
        let api = space.api::<ControlPlane>();
        let apply = async |marks| {
            let object = json!({
                "apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
                "metadata": {"labels": marks, "annotations": marks},
                "spec": {"imageRepository": "example.net/k8s"},
            });
            let flux = PatchParams::apply("flux").force();
            api.patch("prod", &flux, &Patch::Apply(object)).await
        };
        let applied = apply(json!({"team": "a", "tier": "b"})).await?;
        until("a new status", async || {
            let status = api.get("prod").await?.status.unwrap_or_default();
            ensure!(status.observed_generation == applied.metadata.generation);
            Ok(())
        })
        .await?;
        let now = apply(json!({"tier": "b"})).await?;
        for marks in [now.labels(), now.annotations()] {
            ensure!(!marks.contains_key("team"), "{marks:?}");
        }
        operator.stop().await
    });
}

/// Waits for the kept copy of a ControlPlane, and returns its name.
pub async fn kept_copy(space: &Space<'_>, name: &str) -> Result<String> {
    until("the kept copy", async || {
        let object = space.raw("ControlPlane", name).await?;
        let copy = object["status"]["kept"]["secretName"].as_str();
        Ok(copy.context("the status names none")?.to_owned())
    })
    .await
}

#[test]
fn deleted_keys_return_from_the_kept_copy() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "recovered").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        publish(&space, &["prod".to_owned()]).await?;
        kept_copy(&space, "prod").await?;
        let before = space.secret_data().await?;

        let own = ListParams::default().labels("seedbed.dev/control-plane=prod");
        let api = space.api::<Secret>();
        api.delete_collection(&DeleteParams::default(), &own)
            .await?;
        until("the same keys, and machine configs", async || {
            let now = space.secret_data().await?;
            for name in ["prod-ca", "prod-etcd", "prod-proxy", "prod-sa"] {
                ensure!(now.get(name) == before.get(name), "{name} differs");
            }
            ensure!(now.contains_key("prod-m-1"), "no machine config");
            Ok(())
        })
        .await?;
        space
            .condition("prod", "Stalled", "False", "NotStalled")
            .await?;
        operator.stop().await
    });
}

#[test]
fn a_lost_ca_is_never_made_anew() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "lost-ca").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        publish(&space, &["one".to_owned(), "all".to_owned()]).await?;
        let copies = [
            kept_copy(&space, "one").await?,
            kept_copy(&space, "all").await?,
        ];
        // A running operator would write the copies again.
        operator.stop().await?;
        for copy in &copies {
            space.delete::<Secret>(copy).await?;
        }
        let secrets = space.secrets().await?;
        let before = space.secret_data().await?;

        space.delete::<Secret>("one-ca").await?;
        // All Secrets at once, as with `kubectl delete secret -l`.
        let of_all = ListParams::default().labels("seedbed.dev/control-plane=all");
        space
            .api::<Secret>()
            .delete_collection(&DeleteParams::default(), &of_all)
            .await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        let message = space
            .condition("one", "Stalled", "True", "MissingInput")
            .await?;
        ensure!(
            message.contains("one-ca") && message.contains("tls.key"),
            "{message}"
        );
        until("every lost CA to be named", async || {
            let message = space
                .condition("all", "Stalled", "True", "MissingInput")
                .await?;
            for name in ["all-ca", "all-etcd", "all-proxy", "all-sa"] {
                ensure!(message.contains(&format!("Secret {name}, ")), "{message}");
            }
            Ok(())
        })
        .await?;
        for name in ["one", "all"] {
            space
                .condition(name, "CertificatesValid", "False", "MissingInput")
                .await?;
        }
        // Another process, which remembers nothing, does not replace them either.
        operator.stop().await?;
        let operator = Operator::start(&space, "two", &[]).await?;
        operator.ready().await?;
        until("reconciles", async || {
            ensure!(operator.reconciles("ControlPlane").await? >= 2.0);
            Ok(())
        })
        .await?;
        let left = space.secrets().await?;
        let made: Vec<&String> = left
            .keys()
            .filter(|name| name.starts_with("all-"))
            .collect();
        ensure!(made.is_empty(), "{made:?}");
        ensure!(!left.contains_key("one-ca"), "one-ca was made anew");

        // Restore them from a backup.
        for (name, secret) in secrets {
            if left.contains_key(&name) {
                continue;
            }
            let mut restored = Secret {
                type_: secret.type_,
                data: secret.data,
                ..Secret::default()
            };
            restored.metadata.name = Some(name);
            restored.metadata.labels = secret.metadata.labels;
            // `kubectl get --output yaml` keeps owner references. Without one, the operator does not take the Secret for its
            // own.
            restored.metadata.owner_references = secret.metadata.owner_references;
            space.create(&restored).await?;
        }
        for name in ["one", "all"] {
            space
                .condition(name, "Stalled", "False", "NotStalled")
                .await?;
            space.published(name).await?;
        }
        ensure!(
            space.secret_data().await? == before,
            "other bytes than before"
        );
        operator.stop().await
    });
}

#[test]
fn defective_certificates_are_replaced_only_before_anything_is_published() {
    SeedStage::run("operator", async |stage| {
        let space = Space::new(stage, "defective").await?;
        let operator = Operator::start(&space, "one", &[]).await?;
        // A record that cannot be read prevents the founding.
        let map: k8s_openapi::api::core::v1::ConfigMap =
            serde_json::from_value(json!({"metadata": {"name": "prod-etcd-ledger"}, "data": {}}))?;
        space.create(&map).await?;
        space
            .control_plane(crate::operator_objects::control_plane("prod"))
            .await?;
        let message = space
            .etcd_condition("prod", "Stalled", "True", "FoundingHalted")
            .await?;
        ensure!(message.contains("prod-etcd-ledger"), "{message}");
        let certs = async || Ok(space.api::<Secret>().get("prod-m-1-certs").await?);
        until("certificates", certs).await?;

        let garbage = json!({"stringData": {"apiserver.crt": "no certificate"}});
        space.patch::<Secret>("prod-m-1-certs", &garbage).await?;
        until("a whole certificate", async || {
            let secret = space.api::<Secret>().get("prod-m-1-certs").await?;
            let data = secret.data.context("data")?;
            let whole = data["apiserver.crt"].0.starts_with(b"-----BEGIN");
            ensure!(whole, "it is no PEM");
            Ok(())
        })
        .await?;
        space.delete::<Secret>("prod-m-1-certs").await?;
        until("certificates", certs).await?;
        let made: Vec<String> = space.secrets().await?.into_keys().collect();
        ensure!(
            !made.contains(&"prod-m-1".to_owned()),
            "published: {made:?}"
        );

        space
            .delete::<k8s_openapi::api::core::v1::ConfigMap>("prod-etcd-ledger")
            .await?;
        space.published("prod").await?;
        let before = space.secret_data().await?;
        space.patch::<Secret>("prod-m-1-certs", &garbage).await?;
        let message = space
            .condition("prod", "Stalled", "True", "MissingInput")
            .await?;
        ensure!(
            message.contains("prod-m-1-certs") && message.contains("apiserver.crt"),
            "{message}"
        );
        let now = space.secret_data().await?;
        ensure!(
            now["prod-m-1-certs"]["apiserver.crt"] == b"no certificate",
            "it was replaced"
        );
        ensure!(
            now["prod-m-1"] == before["prod-m-1"],
            "the machine config has changed"
        );
        operator.stop().await
    });
}

/// Waits until the Secrets are as they were, byte for byte.
async fn again(space: &Space<'_>, before: &Data) -> Result<()> {
    until("the Secrets to be as they were", async || {
        let now = space.secret_data().await?;
        let other = before
            .keys()
            .filter(|name| now.get(*name) != before.get(*name));
        ensure!(now == *before, "not yet: {:?}", other.collect::<Vec<_>>());
        Ok(())
    })
    .await
}
