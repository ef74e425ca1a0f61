//! Requests that the seed has counted, conditions of many objects, and routes for machines that do not exist.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::api::ListParams;
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use testbed::network::SWITCH;
use testbed::stage::{Stage, condition_of};
use testbed::wait::until_within;
use testbed::{netns, process, progress, up};

use super::objects::SILENT;

/// Longest wait for thousands of objects.
const LIMIT: Duration = Duration::from_secs(1800);
/// Interval between lists of all objects, and once more for each hundred: lists take CPU from the seed and the operator.
const LOOK: Duration = Duration::from_secs(2);
/// A busy seed answers each request slowly.
const READ_AT_ONCE: usize = 32;

/// Runs async `work` with an admin's client of the seed, in the seed's network namespace. An interrupt ends it.
pub fn with_client<T: Send, F: Future<Output = Result<T>>>(
    stage: &Stage,
    work: impl FnOnce(Client) -> F + Send,
) -> Result<T> {
    netns::inside_or_here(stage.seed.netns(), || {
        // The additional thread lets fake machines answer the operator while `work` reads thousands of objects.
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        runtime.block_on(async {
            let interrupt = up::interrupted()?;
            tokio::select! {
                done = async { work(stage.seed.client().await?).await } => done,
                signal = interrupt => Err(signal),
            }
        })
    })
}

/// Requests from all clients that the seed's API server has answered since it started, by verb and resource. Leaves out
/// watches, and Leases, which every controller renews.
pub async fn requests(client: &Client) -> Result<BTreeMap<String, u64>> {
    let text = client
        .request_text(http::Request::get("/metrics").body(Vec::new())?)
        .await
        .context("the seed's /metrics")?;
    let mut requests = BTreeMap::new();
    for line in text.lines() {
        let Some(line) = line.strip_prefix("apiserver_request_total{") else {
            continue;
        };
        let (labels, count) = line.split_once("} ").context("not a metric")?;
        let label = |name: &str| {
            let start = format!("{name}=\"");
            let value = labels
                .split(',')
                .find_map(|label| label.strip_prefix(start.as_str()));
            value.unwrap_or_default().trim_end_matches('"').to_owned()
        };
        let (verb, resource) = (label("verb"), label("resource"));
        if !["WATCH", "CONNECT"].contains(&verb.as_str()) && resource != "leases" {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "a counter"
            )]
            let count = count.trim().parse::<f64>()? as u64;
            let subresource = label("subresource");
            let of = format!("{verb} {resource}/{subresource}");
            *requests
                .entry(of.trim_end_matches('/').to_owned())
                .or_insert(0) += count;
        }
    }
    Ok(requests)
}

/// The requests that write.
pub async fn writes(client: &Client) -> Result<BTreeMap<String, u64>> {
    let mut writes = requests(client).await?;
    writes.retain(|of, _| {
        let reads = of.starts_with("GET ") || of.starts_with("LIST ");
        // Access reviews are created, but change nothing.
        !reads && !of.ends_with("reviews")
    });
    Ok(writes)
}

/// CPU time of the seed's API server, etcd and controller manager since they started, by name.
pub fn cpu(stage: &Stage) -> Result<BTreeMap<String, Duration>> {
    let parts = ["kube-apiserver", "etcd", "kube-controller-manager"];
    let running = process::recorded(&stage.state)?.into_iter();
    running
        .filter(|found| found.running && parts.contains(&found.name.as_str()))
        .map(|found| Ok((found.name, super::operator::cpu(found.pid)?)))
        .collect()
}

/// The requests between two counts.
pub fn since(
    before: &BTreeMap<String, u64>,
    after: &BTreeMap<String, u64>,
) -> BTreeMap<String, u64> {
    let grown = |(resource, count): (&String, &u64)| {
        let more = count - before.get(resource).unwrap_or(&0);
        (more > 0).then(|| (resource.clone(), more))
    };
    after.iter().filter_map(grown).collect()
}

/// Gives the addresses of machines that do not exist to the seed, so that fakes can listen there. All other ports refuse
/// connections.
pub fn add_listening_addresses(stage: &Stage) -> Result<()> {
    route(stage, &["local", SILENT, "dev", "lo"])
}

/// Routes the addresses of machines that do not exist to the switch. It silently drops all packets, like a router in front of a
/// machine that is off. Without the route, they would be neighbours of the seed: other errors, and an overflowing neighbour
/// table.
pub fn add_silent_addresses(stage: &Stage) -> Result<()> {
    route(stage, &[SILENT, "via", &SWITCH.to_string()])
}

fn route(stage: &Stage, route: &[&str]) -> Result<()> {
    let namespace = stage.seed.netns().context("the seed has no namespace")?;
    let mut ip = Command::new("ip");
    ip.args(["-n", namespace, "route", "replace"]).args(route);
    progress::output(&mut ip).map(drop)
}

/// The Secrets with these namespaces and names, in that order.
pub async fn secrets(client: &Client, names: Vec<(&str, String)>) -> Result<Vec<Secret>> {
    let read = async |(namespace, name): (&str, String)| {
        let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
        api.get(&name).await.context(name)
    };
    let all = stream::iter(names).map(read).buffered(READ_AT_ONCE);
    all.try_collect().await
}

/// Waits until these conditions are true for `count` objects of a kind.
pub async fn wait_for_all<K>(client: &Client, count: usize, conditions: &[&str]) -> Result<()>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned + Serialize,
{
    let pause = LOOK * u32::try_from(1 + count / 100)?;
    let what = format!("{} of {count}", conditions.join(", "));
    until_within(&what, LIMIT, async || {
        tokio::time::sleep(pause).await;
        let (done, other) = count_with::<K>(client, conditions).await?;
        ensure!(done == count, "true for {done}{other}");
        Ok(())
    })
    .await
}

/// For how many objects all these `conditions` are true, and the end of a sentence that shows one of the others.
pub async fn count_with<K>(client: &Client, conditions: &[&str]) -> Result<(usize, String)>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    K: Clone + Debug + DeserializeOwned + Serialize,
{
    let api: Api<K> = Api::all(client.clone());
    let list = serde_json::to_value(api.list(&ListParams::default()).await?.items)?;
    let objects = list.as_array().context("no list")?;
    let says = |object: &&Value| {
        (conditions.iter()).all(|condition| condition_of(object, condition) == Some("True"))
    };
    let other = objects.iter().find(|object| !says(object));
    let other = other.map(|object| {
        let name = &object["metadata"]["name"];
        format!(", but not {name}\n{:#}", object["status"])
    });
    Ok((
        objects.iter().filter(says).count(),
        other.unwrap_or_default(),
    ))
}
