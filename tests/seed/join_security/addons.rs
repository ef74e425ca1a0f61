//! Addons on a real API server: applied in order, once for each content, and named if they are bad.

use std::net::TcpListener;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::admissionregistration::v1::MutatingWebhookConfiguration;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use seedbed::crd::{AddonStatus, ControlPlane};
use serde_json::{Value, json};
use testbed::wait::until;
use tokio::time::timeout;

use super::cluster::{CLUSTER, Cluster, run};

fn config_map(namespace: &str, name: &str, value: &str) -> Value {
    let metadata = json!({"name": name, "namespace": namespace});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"value": value}})
}

/// As large as the manifest of a network plugin with its CRDs, and in the worst order.
fn plugin(value: &str) -> String {
    let field = |number| {
        (
            format!("f{number}"),
            json!({"type": "string", "description": "x ".repeat(280)}),
        )
    };
    let schema = json!({"type": "object", "properties": Value::from_iter((0..1500).map(field))});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
    let names = json!({"kind": "Policy", "plural": "policies"});
    let objects = [
        json!({"apiVersion": "example.net/v1", "kind": "Policy", "metadata": {"name": "a", "namespace": "plugin"}}),
        config_map("plugin", "settings", value),
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "policies.example.net", "namespace": "ignored"},
            "spec": {"group": "example.net", "scope": "Namespaced", "names": names, "versions": [version]},
        }),
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "plugin"}}),
    ];
    objects.map(|object| object.to_string()).join("\n---\n")
}

async fn set_addons(cluster: &Cluster<'_>, addons: Value) -> Result<()> {
    let (patch, params) = (
        Patch::Merge(json!({"spec": {"addons": addons}})),
        PatchParams::default(),
    );
    cluster
        .space
        .api::<ControlPlane>()
        .patch(CLUSTER, &params, &patch)
        .await?;
    Ok(())
}

/// Waits until `AddonsApplied` has this reason, and returns the rows.
async fn rows(cluster: &Cluster<'_>, reason: &str) -> Result<Vec<AddonStatus>> {
    until(reason, async || {
        let object = cluster.space.api::<ControlPlane>().get(CLUSTER).await?;
        let status = object.status.context("no status")?;
        let mut conditions = status.conditions.iter();
        let found = conditions.find(|one| one.type_ == "AddonsApplied");
        let found = found.filter(|one| one.observed_generation == object.metadata.generation);
        ensure!(found.is_some_and(|one| one.reason == reason), "{found:?}");
        Ok(status.addons)
    })
    .await
}

#[test]
fn addons_are_applied_when_they_change_and_a_bad_one_holds_no_other() {
    run("addons", async |cluster| {
        let mut source: ConfigMap =
            serde_json::from_value(json!({"metadata": {"name": "plugin"}}))?;
        source.data = Some([("all".to_owned(), plugin("one"))].into());
        let mut source = cluster.space.create(&source).await?;
        let from = json!({"configMapKeyRef": {"name": "plugin", "key": "all"}});
        let plugin_addon = json!({"name": "plugin", "contentFrom": from});
        let once = |value| json!({"name": "once", "policy": "Once", "content": config_map("plugin", "once", value).to_string()});
        set_addons(cluster, json!([plugin_addon, once("one")])).await?;
        let applied = rows(cluster, "AsDesired").await?;
        ensure!(applied[0].objects == Some(4), "{applied:?}");

        // An addon that stays as it is writes nothing, so this stays away.
        let api = cluster.api::<ConfigMap>("plugin");
        api.delete("settings", &DeleteParams::default()).await?;
        set_addons(cluster, json!([plugin_addon, once("two")])).await?;
        ensure!(rows(cluster, "AsDesired").await? == applied);
        tokio::time::sleep(Duration::from_secs(2)).await;
        ensure!(api.get_opt("settings").await?.is_none());
        ensure!(json!(api.get("once").await?.data) == json!({"value": "one"}));

        source.data = Some([("all".to_owned(), plugin("two"))].into());
        cluster
            .space
            .api()
            .replace("plugin", &Default::default(), &source)
            .await?;
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"hunter 2": "a"}});
        let unknown =
            json!({"apiVersion": "example.net/v2", "kind": "Policy", "metadata": {"name": "b"}});
        let keys = json!({"secretKeyRef": {"name": format!("{CLUSTER}-sa"), "key": "tls.key"}});
        let bad = [
            (json!({"content": "a: [hunter 2"}), "is no YAML"),
            (
                json!({"content": secret.to_string()}),
                "Secret a: refused with status 422",
            ),
            (
                json!({"content": unknown.to_string()}),
                "no such kind in example.net/v2",
            ),
            (
                json!({"content": config_map("kube-system", "kubeadm-config", "").to_string()}),
                "is made by Seedbed",
            ),
            (json!({"contentFrom": keys}), "holds keys or tokens"),
            (
                json!({"contentFrom": {"secretKeyRef": {"name": "none", "key": "a"}}}),
                "does not exist",
            ),
        ];
        let named = (0..).zip(&bad).map(|(number, (addon, _))| {
            let mut addon = addon.clone();
            addon["name"] = json!(format!("bad-{number}"));
            addon
        });
        set_addons(cluster, named.chain([plugin_addon.clone()]).collect()).await?;
        until("the change", async || {
            ensure!(json!(api.get("settings").await?.data) == json!({"value": "two"}));
            Ok(())
        })
        .await?;
        for (row, (_, text)) in rows(cluster, "AddonFailed").await?.iter().zip(&bad) {
            let message = row.message.as_deref().unwrap_or_default();
            ensure!(
                message.contains(text) && !message.contains("hunter"),
                "{row:?}"
            );
        }
        ensure!(
            cluster
                .api::<Secret>("default")
                .get_opt("a")
                .await?
                .is_none()
        );

        // Nothing is pruned.
        set_addons(cluster, json!([plugin_addon])).await?;
        ensure!(rows(cluster, "AsDesired").await?.len() == 1);
        api.get("once").await?;

        let _webhook = slow_down_writes(cluster).await?;
        let slow =
            json!({"name": "slow", "content": config_map("plugin", "slow", "one").to_string()});
        set_addons(cluster, json!([slow])).await?;
        rows(cluster, "AsDesired").await?;
        api.get("slow").await?;
        Ok(())
    });
}

/// Makes each write of the ConfigMap `slow` take longer than a reconcile spends on addons, with webhooks that never answer.
async fn slow_down_writes(cluster: &Cluster<'_>) -> Result<TcpListener> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("https://{}", listener.local_addr()?);
    let webhooks = ["a", "b"].map(|name| {
        json!({
            "name": format!("{name}.example.net"), "clientConfig": {"url": url},
            "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Ignore", "timeoutSeconds": 7,
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["configmaps"]}],
            "matchConditions": [{"name": "slow", "expression": "object.metadata.name == 'slow'"}],
        })
    });
    let object = json!({"metadata": {"name": "slow"}, "webhooks": webhooks});
    let api = Api::<MutatingWebhookConfiguration>::all(cluster.space.client.clone());
    api.create(&PostParams::default(), &serde_json::from_value(object)?)
        .await?;

    let api = cluster.api::<ConfigMap>("plugin");
    let probe = serde_json::from_value(config_map("plugin", "slow", ""))?;
    let dry = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    until("the webhooks to be called", async || {
        let answer = timeout(Duration::from_secs(2), api.create(&dry, &probe)).await;
        ensure!(answer.is_err(), "a write has ended at once");
        Ok(())
    })
    .await?;
    Ok(listener)
}
