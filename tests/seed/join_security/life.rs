//! The life of workers and their tokens: waiting, joining, leaving.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Node, Pod, Secret};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use seedbed::crd::NodePool;
use serde_json::{Value, json};
use testbed::wait::until;

use super::cluster::{CLUSTER, Cluster, id, run, run_with};
use super::requests::{Answer, Ask, answer, join};
use super::scan::Needles;
use crate::minimal;
use crate::operator::DEBUG;
use crate::seed_stage::gone;

#[test]
fn a_machine_joins_whenever_it_comes_and_leaves_nothing_behind() {
    run_with("ClusterCA", &DEBUG, "waiting", async |cluster| {
        let mut needles = Needles::default();
        let machines = json!([{"name": "l-1"}, {"name": "l-2", "failureDomain": "rack-b"}]);
        let labels = json!({"tier": "web"});
        let taints = json!([{"key": "dedicated", "value": "web", "effect": "NoSchedule"}]);
        let spec = json!({
            "machines": machines, "labels": labels, "taints": taints, "token": {"ttl": "1m"},
        });
        cluster.pool("late", spec).await?;
        let text = cluster
            .condition("late", "Reconciling", "True", "AwaitingMachines")
            .await?;
        ensure!(text == "not joined yet: l-1, l-2", "{text}");
        let (first, second) = (
            cluster.token_of("l-1").await?,
            cluster.token_of("l-2").await?,
        );
        needles.gather(cluster).await?;
        deleted_by_hand(cluster, &first).await?;

        // A request arrives, and then no operator runs for two TTLs.
        cluster.operator().freeze()?;
        let client = cluster.client_with(&first).await?;
        let waiting = Ask::kubelet("l-1").send(&client).await?;
        cluster.operator().kill()?;
        tokio::time::sleep(Duration::from_secs(125)).await;
        ensure!(
            cluster.tokens().await?.is_empty(),
            "the tokens have expired"
        );
        cluster.restart(Duration::ZERO).await?;
        ensure!(answer(cluster, &waiting).await? == Answer::Issued);
        cluster.register("l-1").await?;
        marked(cluster, "l-1").await?;
        relabelled_by_hand(cluster, "l-1").await?;

        // The other machine comes even later, with its first token.
        ensure!(cluster.token_of("l-2").await? == second);
        let came = Instant::now();
        join(cluster, "l-2", &second).await?;
        println!(
            "l-2 was granted {:.1} s after it came",
            came.elapsed().as_secs_f64()
        );
        cluster
            .condition("late", "Ready", "True", "AsDesired")
            .await?;
        nothing_is_left(cluster).await?;
        rows(&cluster.status("late").await?)?;
        quiet(cluster).await?;
        needles.gather(cluster).await?;
        needles.check(cluster).await
    });
}

/// A deleted token is back within a minute, because pools whose machines may still join are reconciled every 15 seconds.
async fn deleted_by_hand(cluster: &Cluster<'_>, token: &str) -> Result<()> {
    let secrets: Api<Secret> = cluster.api("kube-system");
    let name = format!("bootstrap-token-{}", id(token));
    secrets.delete(&name, &DeleteParams::default()).await?;
    let began = Instant::now();
    until("the token to be back", async || {
        Ok(secrets.get_metadata(&name).await?)
    })
    .await?;
    let took = began.elapsed();
    println!("a deleted token was back after {:.1} s", took.as_secs_f64());
    ensure!(took < Duration::from_secs(60), "{took:?}");
    ensure!(cluster.token_of("l-1").await? == token);
    Ok(())
}

/// Waits until the operator has set labels and taints through the API.
async fn marked(cluster: &Cluster<'_>, name: &str) -> Result<()> {
    let nodes: Api<Node> = Api::all(cluster.space.client.clone());
    until("the marks of the Node", async || {
        let node = nodes.get(name).await?;
        let labels = node.metadata.labels.unwrap_or_default();
        let taints = node.spec.unwrap_or_default().taints.unwrap_or_default();
        let marked = labels.get("tier").is_some_and(|tier| tier == "web")
            && labels
                .get("seedbed.dev/node-pool")
                .is_some_and(|pool| pool == "late")
            && labels.contains_key("seedbed.dev/revision")
            && taints.iter().any(|taint| taint.key == "dedicated");
        ensure!(marked, "{labels:?}, {taints:?}");
        Ok(())
    })
    .await
}

/// The label comes back, and an event says where to change it.
async fn relabelled_by_hand(cluster: &Cluster<'_>, name: &str) -> Result<()> {
    let nodes: Api<Node> = Api::all(cluster.space.client.clone());
    let patch = Patch::Merge(json!({"metadata": {"labels": {"tier": "db"}}}));
    nodes.patch(name, &PatchParams::default(), &patch).await?;
    marked(cluster, name).await?;
    until("an event about the label", async || {
        let events = cluster.events().await?;
        let mut told = events.iter().filter(|(why, _)| why == "LabelsRestored");
        let has_field = told.any(|(_, note)| note.contains("spec.labels"));
        ensure!(has_field, "{events:?}");
        Ok(())
    })
    .await
}

async fn nothing_is_left(cluster: &Cluster<'_>) -> Result<()> {
    cluster.no_tokens().await?;
    ensure!(cluster.published_token("l-1").await?.is_none());
    let name = format!("{CLUSTER}-late-tokens");
    until("tokens to be forgotten", async || {
        let stored = cluster.space.api::<Secret>().get(&name).await?;
        let text = stored.data.context("data")?["tokens.json"].0.clone();
        ensure!(text == b"{}", "{} bytes are stored", text.len());
        Ok(())
    })
    .await
}

fn rows(status: &Value) -> Result<()> {
    ensure!(
        status["replicas"] == 2 && status["joinedReplicas"] == 2,
        "{status:#}"
    );
    ensure!(
        status["readyReplicas"] == 2 && status["upToDateReplicas"] == 2,
        "{status:#}"
    );
    let rows = status["machines"].as_array().context("rows")?;
    for row in rows {
        ensure!(row["joined"] == true && row["nodeReady"] == true, "{row}");
        ensure!(
            row["kubeletVersion"] == "v1.37.1" && row["tokenExpiry"].is_null(),
            "{row}"
        );
        ensure!(
            row["revision"].is_string() && row["message"].is_null(),
            "{row}"
        );
    }
    Ok(())
}

/// Further reconciles of a complete pool write nothing, neither in the seed nor in the workload cluster.
async fn quiet(cluster: &Cluster<'_>) -> Result<()> {
    let operator = cluster.operator();
    let writes = || -> Result<Vec<String>> {
        let users = [operator.user(), "seedbed-operator"];
        let mut requests = cluster.space.stage.audit.requests()?;
        requests.retain(|request| {
            let reads = ["get", "list", "watch"].contains(&request.verb.as_str());
            let about = !["leases", "selfsubjectaccessreviews", "events"]
                .contains(&request.resource.as_str());
            users.contains(&request.user.as_str()) && !reads && about
        });
        let shown = requests
            .iter()
            .map(|r| format!("{} {} {}", r.verb, r.resource, r.name));
        Ok(shown.collect())
    };
    let two_more_looks = async |kind: &str| {
        let looks = operator.reconciles(kind).await?;
        until("two more looks", async || {
            ensure!(operator.reconciles(kind).await? >= looks + 2.0);
            Ok(())
        })
        .await
    };
    // The ControlPlane's findings follow those of the pool.
    two_more_looks("ControlPlane").await?;
    let before = writes()?;
    two_more_looks("NodePool").await?;
    let after = writes()?;
    ensure!(after.len() == before.len(), "{:?}", &after[before.len()..]);
    Ok(())
}

#[test]
fn machines_are_drained_before_they_go() {
    run("drain", async |cluster| {
        let spec = |names: &[&str]| {
            let machines: Vec<Value> = names.iter().map(|name| json!({"name": name})).collect();
            json!({"machines": machines, "drain": {"timeout": "15s"}, "rollout": {"onDrainTimeout": "Delete"}})
        };
        cluster.pool("small", spec(&["d-1", "d-2"])).await?;
        for name in ["d-1", "d-2"] {
            let token = cluster.token_of(name).await?;
            join(cluster, name, &token).await?;
        }
        cluster
            .condition("small", "Ready", "True", "AsDesired")
            .await?;
        let pods: Api<Pod> = cluster.api("default");
        budget(cluster).await?;
        pod(cluster, "kept", "d-2", json!({"app": "budgeted"})).await?;

        let shorter = json!({"spec": {"machines": [{"name": "d-1"}]}});
        cluster.space.patch::<NodePool>("small", &shorter).await?;
        until("the budget to be respected", async || {
            let text = cluster
                .condition("small", "Reconciling", "True", "Draining")
                .await?;
            let refused = "d-2 is being drained: default/kept may not be evicted";
            ensure!(text.contains(refused), "{text}");
            Ok(())
        })
        .await?;
        let nodes: Api<Node> = Api::all(cluster.space.client.clone());
        let cordoned = nodes
            .get("d-2")
            .await?
            .spec
            .and_then(|spec| spec.unschedulable);
        ensure!(cordoned == Some(true));
        let name = format!("{CLUSTER}-d-2");
        ensure!(
            cluster
                .space
                .api::<Secret>()
                .get_opt(&name)
                .await?
                .is_none(),
            "still bootable"
        );
        ensure!(
            pods.get("kept")
                .await?
                .metadata
                .deletion_timestamp
                .is_none()
        );

        // The PodDisruptionBudget counts only until the deadline, as the spec asks.
        let began = Instant::now();
        until("the deadline", async || {
            let pod = pods.get("kept").await?;
            pod.metadata.deletion_timestamp.context("it is not deleted")
        })
        .await?;
        println!(
            "deleted {:.1} s later, at the deadline",
            began.elapsed().as_secs_f64()
        );
        ensure!(
            nodes.get_opt("d-2").await?.is_some(),
            "the pod has not ended"
        );
        // Like a kubelet that has stopped the pod.
        let now = DeleteParams::default().grace_period(0);
        pods.delete("kept", &now).await?;
        gone(&nodes, "d-2").await?;
        cluster
            .condition("small", "Ready", "True", "AsDesired")
            .await?;

        // Scale down and up again: a machine that is being drained comes back.
        pod(cluster, "again", "d-1", json!({"app": "budgeted"})).await?;
        cluster
            .space
            .patch::<NodePool>("small", &json!({"spec": {"replicas": 0}}))
            .await?;
        cluster
            .condition("small", "Reconciling", "True", "Draining")
            .await?;
        cluster
            .space
            .patch::<NodePool>("small", &json!({"spec": {"replicas": 1}}))
            .await?;
        until("the Node to be taken back", async || {
            let spec = nodes.get("d-1").await?.spec.unwrap_or_default();
            ensure!(spec.unschedulable != Some(true), "it is cordoned");
            Ok(())
        })
        .await?;
        deleted_pool(cluster, &nodes, &pods).await
    });
}

/// Nothing holds the deleted pool, but its Nodes are drained all the same, and then nothing of it is left.
async fn deleted_pool(cluster: &Cluster<'_>, nodes: &Api<Node>, pods: &Api<Pod>) -> Result<()> {
    let pools: Api<NodePool> = cluster.space.api();
    pools.delete("small", &DeleteParams::default()).await?;
    gone(&pools, "small").await?;
    let planes: Api<seedbed::crd::ControlPlane> = cluster.space.api();
    until("the budget to be respected", async || {
        let status = planes.get(CLUSTER).await?.status.unwrap_or_default();
        let mut conditions = status.conditions.iter();
        let refused =
            "Node d-1 of a deleted NodePool is being drained: default/again may not be evicted";
        let told = conditions.any(|condition| condition.message.contains(refused));
        ensure!(told, "{:?}", status.conditions);
        Ok(())
    })
    .await?;
    ensure!(nodes.get_opt("d-1").await?.is_some());
    let budgets: Api<PodDisruptionBudget> = cluster.api("default");
    budgets.delete("budgeted", &DeleteParams::default()).await?;
    until("the eviction", async || {
        let pod = pods.get("again").await?;
        pod.metadata.deletion_timestamp.context("it is not deleted")
    })
    .await?;
    pods.delete("again", &DeleteParams::default().grace_period(0))
        .await?;
    gone(nodes, "d-1").await?;
    ensure!(cluster.tokens().await?.is_empty());
    until("its Secrets to go", async || {
        let params = ListParams::default().labels("seedbed.dev/node-pool=small");
        let left = cluster.space.api::<Secret>().list_metadata(&params).await?;
        ensure!(left.items.is_empty(), "{} are left", left.items.len());
        Ok(())
    })
    .await
}

async fn budget(cluster: &Cluster<'_>) -> Result<()> {
    let budget: PodDisruptionBudget = serde_json::from_value(json!({
        "metadata": {"name": "budgeted"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "budgeted"}}},
    }))?;
    let api: Api<PodDisruptionBudget> = cluster.api("default");
    api.create(&PostParams::default(), &budget).await?;
    Ok(())
}

/// A pod that runs on a Node, as far as the API server knows.
async fn pod(cluster: &Cluster<'_>, name: &str, node: &str, labels: Value) -> Result<()> {
    let pod: Pod = serde_json::from_value(json!({
        "metadata": {"name": name, "labels": labels},
        "spec": {"nodeName": node, "containers": [{"name": "x", "image": "x"}]},
    }))?;
    let api: Api<Pod> = cluster.api("default");
    api.create(&PostParams::default(), &pod).await?;
    let mut made = api.get(name).await?;
    made.status = serde_json::from_value(json!({
        "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}],
    }))?;
    api.replace_status(name, &PostParams::default(), &made)
        .await?;
    Ok(())
}

#[test]
fn a_pool_does_not_outlive_its_control_plane() {
    run("orphans", async |cluster| {
        cluster
            .pool("left", json!({"machines": [{"name": "x-1"}]}))
            .await?;
        cluster.token_of("x-1").await?;
        let planes: Api<seedbed::crd::ControlPlane> = cluster.space.api();
        planes.delete(CLUSTER, &DeleteParams::default()).await?;
        let text = cluster
            .condition("left", "Stalled", "True", "MissingInput")
            .await?;
        ensure!(text.contains("there is no ControlPlane \"prod\""), "{text}");
        let pools: Api<NodePool> = cluster.space.api();
        pools.delete("left", &DeleteParams::default()).await?;
        gone(&pools, "left").await?;
        // The token would stay until it expires, and the test can only end without tokens.
        let ids: BTreeSet<String> = cluster.tokens().await?.into_keys().collect();
        let secrets: Api<Secret> = cluster.api("kube-system");
        for id in ids {
            let name = format!("bootstrap-token-{id}");
            secrets.delete(&name, &DeleteParams::default()).await?;
        }
        let anew = minimal::control_plane(json!({}));
        cluster.space.control_plane(anew).await?;
        Ok(())
    });
}
