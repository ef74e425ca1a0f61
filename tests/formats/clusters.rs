//! Today's operator and agents take over the clusters of each format, with their real etcd members.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::try_join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use seedbed::machine::MachineReport;
use seedbed::tokens::{PoolTokens, Token};
use seedbed::versions::fixed_etcd;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use testbed::stage::condition_of;
use testbed::wait::until;
use testbed::{netns, progress};

use crate::operator::Operator;
use crate::seed_stage::SeedStage;
use crate::site::{LEAVING, MACHINES, OUR_KINDS, Site, find, name, plural, workload_objects};
use crate::{PROGRAM, formats};

/// How long the operator goes on once it has reconciled everything. What is unsettled has its next turn within this time.
const AFTERWARDS: Duration = Duration::from_secs(5);
/// The ControlPlane whose etcd is stacked.
const STACKED: &str = "prod";

#[test]
fn no_key_member_token_or_node_changes_and_nothing_stalls() -> Result<()> {
    SeedStage::joinable("formats", false)?.run_here(async |stage| {
        let upgrades = formats().map(async |(format, folder)| {
            let upgraded = upgrade(stage, format, &folder).await;
            upgraded.with_context(|| format!("format {format}"))
        });
        try_join_all(upgrades).await.map(drop)
    });
    Ok(())
}

async fn upgrade(stage: &SeedStage, format: u8, folder: &Path) -> Result<()> {
    let mut site = Site::new(stage, format, Path::new(PROGRAM)).await?;
    let mut seed: Vec<Value> = read(folder, "seed.json")?;
    seed.iter_mut().for_each(make_findings_new);
    let control_planes = seed
        .iter_mut()
        .filter(|object| object["kind"] == "ControlPlane");
    control_planes.for_each(make_settled);
    let mut nodes_and_tokens: Vec<Value> = read(folder, "workload.json")?;
    nodes_and_tokens.iter_mut().for_each(make_fresh);
    store(stage, "/registry", &seed).await?;
    store(stage, &site.workload_prefix(), &nodes_and_tokens).await?;
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(folder.join("machines.tar.gz"));
    progress::output(tar.current_dir(&site.disks))?;
    for (machine, ..) in MACHINES {
        site.start(machine)?;
    }
    check_nothing_is_pruned(&site, &seed).await?;
    check_specs_are_accepted(&site).await?;
    check_journals(&site, &read(folder, "reports.json")?).await?;
    let workload = site.workload().await?;

    let operator = Operator::start(&site.space, "today", &[]).await?;
    until("the operator to take everything over", async || {
        operator.process().check()?;
        let objects = site.objects(&OUR_KINDS).await?;
        check_nothing_stalls(&site, &objects).await?;
        // The stored status may be right as it is. The metric counts an object from its first reconcile.
        let (_, metrics) = operator.get("/metrics").await?;
        let counted = metrics
            .lines()
            .filter(|line| line.starts_with("seedbed_conditions{") && line.contains(r#""Ready""#));
        let counted = counted.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
        ensure!(counted.sum::<usize>() == objects.len(), "{metrics}");
        check_pools(&seed, &objects)?;
        let nodes = workload_objects(&workload).await?;
        let is_drained = find(&nodes, "Node", LEAVING).is_err();
        ensure!(is_drained, "the drain of {LEAVING} does not go on");
        site.check_settled().await
    })
    .await?;
    tokio::time::sleep(AFTERWARDS).await;
    operator.stop().await?;

    let objects = site.objects(&OUR_KINDS).await?;
    check_nothing_stalls(&site, &objects).await?;
    site.check_settled().await?;
    check_fix_waits(&objects)?;
    check_members(&seed, &objects)?;
    check_pools(&seed, &objects)?;
    check_secrets(&seed, &site.objects(&["Secret"]).await?)?;
    check_workload(&nodes_and_tokens, &workload_objects(&workload).await?)
}

fn read<T: DeserializeOwned>(folder: &Path, file: &str) -> Result<T> {
    let text = fs::read(folder.join(file)).with_context(|| format!("{file} is not captured"))?;
    Ok(serde_json::from_slice(&text)?)
}

fn of_kind<'a>(objects: &'a [Value], kind: &'a str) -> impl Iterator<Item = &'a Value> {
    objects.iter().filter(move |object| object["kind"] == kind)
}

/// Makes a bootstrap token an hour old. Its pool says that it lasts for a day.
fn make_fresh(object: &mut Value) {
    if let Some(expiration) = object.pointer_mut("/data/expiration") {
        let expires = Timestamp::now() + SignedDuration::from_hours(23);
        *expiration = json!(STANDARD.encode(format!("{expires:.0}")));
    }
}

/// Nothing serves the endpoint of a capture, and that finding stalls an object once it has lasted.
fn make_findings_new(object: &mut Value) {
    let findings = object.pointer_mut("/status/findings");
    for finding in findings.and_then(Value::as_array_mut).into_iter().flatten() {
        finding["since"] = json!(format!("{:.0}", Timestamp::now()));
    }
}

/// A capture's machines run no API servers, so its last edit of the spec has never counted as rolled out. The plan that an
/// upgrade brings would pass for that edit's.
fn make_settled(object: &mut Value) {
    let generation = object["metadata"]["generation"].clone();
    let rollout = object.pointer_mut("/status/rollout");
    if let Some(rollout) = rollout.filter(|rollout| rollout["phase"] == "Idle") {
        rollout["settledGeneration"] = generation;
    }
}

/// Writes objects into etcd, where an upgrade finds them: with their UIDs, status and managed fields, and past all validation.
async fn store(stage: &SeedStage, prefix: &str, objects: &[Value]) -> Result<()> {
    let mut etcd = etcd_client::Client::connect([stage.seed.etcd_url()?], None).await?;
    for object in objects {
        let kind = object["kind"].as_str().context("no kind")?;
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or_default();
        let folder = match kind {
            "Node" => "minions".to_owned(),
            "Secret" | "ConfigMap" => format!("{}/{namespace}", plural(kind)),
            _ => format!("seedbed.dev/{}/{namespace}", plural(kind)),
        };
        let key = format!("{prefix}/{folder}/{}", name(object));
        etcd.put(key, object.to_string(), None).await?;
    }
    Ok(())
}

/// An API server drops every field that today's definitions lack.
async fn check_nothing_is_pruned(site: &Site<'_>, stored: &[Value]) -> Result<()> {
    let served = site.objects(&OUR_KINDS).await?;
    for kind in OUR_KINDS {
        for before in of_kind(stored, kind) {
            let lost = json_patch::diff(before, find(&served, kind, name(before))?);
            ensure!(lost.is_empty(), "{kind} {}: {lost}", name(before));
        }
    }
    Ok(())
}

/// Runs the check that the manual asks for before an upgrade.
async fn check_specs_are_accepted(site: &Site<'_>) -> Result<()> {
    let (seed, file) = (&site.space.stage.seed, site.disks.join("objects.json"));
    let items = site.objects(&OUR_KINDS).await?;
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    fs::write(&file, list.to_string())?;
    let mut diff = netns::command(seed.netns(), PROGRAM);
    diff.env("KUBECONFIG", seed.admin_kubeconfig());
    progress::output(diff.args(["diff", "-f"]).arg(file)).map(drop)
}

/// An agent that could not read its journal would forget edits, and the restart that is under way.
async fn check_journals(site: &Site<'_>, reports: &Value) -> Result<()> {
    for (machine, before) in reports.as_object().context("no reports")? {
        let known = |report: Value| -> Result<_> {
            let report: MachineReport = serde_json::from_value(report)?;
            let paths: Vec<String> = report.files.into_iter().map(|file| file.path).collect();
            let restart = report.restart.map(|restart| restart.name);
            Ok((paths, report.edited, restart))
        };
        let (before, now) = (known(before.clone())?, known(site.report(machine).await?)?);
        let has_files = before.0.iter().all(|path| now.0.contains(path));
        let is_same = has_files && (&before.1, &before.2) == (&now.1, &now.2);
        ensure!(is_same, "{machine} had {before:#?}, and has {now:#?}");
    }
    Ok(())
}

/// Events tell of an object that was stalled for a moment.
async fn check_nothing_stalls(site: &Site<'_>, objects: &[Value]) -> Result<()> {
    for object in objects {
        let is_stalled = condition_of(object, "Stalled") == Some("True");
        ensure!(
            !is_stalled,
            "{} stalls: {:#}",
            name(object),
            object["status"]
        );
    }
    let events = site.space.api::<Event>();
    for event in events.list(&ListParams::default()).await? {
        let note = event.note.unwrap_or_default();
        ensure!(!note.starts_with("Stalled is True"), "{note}");
    }
    Ok(())
}

/// The upgrade restarts no etcd member unasked. The edited file of a capture holds the plan even before its approval. Format 1
/// has no rollouts.
fn check_fix_waits(objects: &[Value]) -> Result<()> {
    let control_plane = find(objects, "ControlPlane", STACKED)?;
    let rollout = &control_plane["status"]["rollout"];
    if control_plane["spec"]["rollout"]["strategy"] == "InPlace" {
        let waits = rollout["phase"] == "AwaitingApproval" || rollout["phase"] == "Held";
        ensure!(waits && rollout["machine"].is_null(), "{rollout:#}");
    }
    Ok(())
}

fn check_members(before: &[Value], now: &[Value]) -> Result<()> {
    let members = |cluster: &Value| {
        let (status, ledger) = (&cluster["status"], &cluster["status"]["ledger"]);
        let rows = status["members"].as_array().into_iter().flatten();
        let rows = rows.map(|row| json!([row["name"], row["id"], row["role"]]));
        json!({
            "clusterID": status["clusterID"],
            "members": rows.collect::<Value>(),
            "pendingOperation": status["pendingOperation"],
            "founding": ledger["founding"],
            "slots": ledger["slots"],
            "tombstones": ledger["tombstones"],
        })
    };
    for cluster in of_kind(before, "EtcdCluster") {
        let now = find(now, "EtcdCluster", name(cluster))?;
        let changed = json_patch::diff(&members(cluster), &members(now));
        ensure!(changed.is_empty(), "etcd of {}: {changed}", name(cluster));
    }
    Ok(())
}

fn check_pools(before: &[Value], now: &[Value]) -> Result<()> {
    for pool in of_kind(before, "NodePool") {
        let now = find(now, "NodePool", name(pool))?;
        let joined = |pool: &Value| pool["status"]["joinedReplicas"].as_i64();
        let is_same = joined(now) == joined(pool);
        ensure!(is_same, "{} lost Nodes: {:#}", name(pool), now["status"]);
        let finalizers = &now["metadata"]["finalizers"];
        ensure!(finalizers.is_null(), "{} has {finalizers}", name(pool));
    }
    Ok(())
}

/// Secrets may be added, and get more entries. Machine configs may change, but not the tokens that they name.
fn check_secrets(before: &[Value], now: &[Value]) -> Result<()> {
    let mut changed = Vec::new();
    for secret in of_kind(before, "Secret") {
        let now = find(now, "Secret", name(secret))?;
        let mut kept = vec![
            "/metadata/uid".to_owned(),
            "/metadata/annotations/seedbed.dev~1token-id".to_owned(),
        ];
        match secret["metadata"]["labels"]["seedbed.dev/content"].as_str() {
            Some("machine-config") => {}
            Some("tokens") => ensure!(
                tokens(secret)? == tokens(now)?,
                "{} has changed",
                name(secret)
            ),
            _ => {
                let keys = secret["data"].as_object().into_iter().flatten();
                kept.extend(keys.map(|(key, _)| format!("/data/{key}")));
            }
        }
        kept.retain(|path| secret.pointer(path) != now.pointer(path));
        kept.retain(|path| {
            let lasting = match path.as_str() {
                "/data/secrets.json" => copied,
                "/data/cluster.json" => summary,
                "/data/published" => published,
                _ => return true,
            };
            lasting(secret).is_none() || lasting(secret) != lasting(now)
        });
        changed.extend(kept.iter().map(|path| format!("{}{path}", name(secret))));
    }
    ensure!(changed.is_empty(), "changed: {changed:#?}");
    Ok(())
}

fn entry(secret: &Value, key: &str) -> Option<Value> {
    let text = STANDARD.decode(secret["data"][key].as_str()?).ok()?;
    serde_json::from_slice(&text).ok()
}

/// An etcd release with known flaws gives way to its fix. No other change of the tag is allowed.
fn fix_etcd(versions: &mut Value) {
    if let Some(fixed) = versions["etcdImageTag"].as_str().and_then(fixed_etcd) {
        versions["etcdImageTag"] = fixed.into();
    }
}

/// The record of the spec from which the machine configs were made.
fn published(record: &Value) -> Option<Value> {
    let mut published = entry(record, "published")?;
    fix_etcd(&mut published["versions"]);
    Some(published)
}

/// The summary in a copy of the keys, without the endpoint, which has moved from what cannot change to what is published.
fn summary(copy: &Value) -> Option<Value> {
    let mut summary = entry(copy, "cluster.json")?;
    for (parent, field) in [
        ("/immutable", "endpoint.host"),
        ("/versions/published", "endpoint"),
    ] {
        if let Some(Value::Object(fields)) = summary.pointer_mut(parent) {
            fields.remove(field);
        }
    }
    if let Some(versions) = summary.pointer_mut("/versions/published") {
        fix_etcd(versions);
    }
    Some(summary)
}

/// The Secrets in a copy of the keys, without what a cluster gains when it is next backed up, and without the hash of a machine
/// config's files, which may change. Its revision has to stay, unless it has the stacked etcd that gets a fix.
fn copied(copy: &Value) -> Option<Value> {
    let mut secrets = entry(copy, "secrets.json")?.as_array()?.clone();
    secrets
        .retain(|secret| secret["metadata"]["labels"]["seedbed.dev/content"] != "backup-identity");
    for secret in &mut secrets {
        let mut annotations = secret["metadata"]["annotations"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        annotations.remove("seedbed.dev/identity");
        annotations.remove("seedbed.dev/files");
        if secret["metadata"]["labels"]["seedbed.dev/control-plane"] == STACKED {
            annotations.remove("seedbed.dev/revision");
        }
        secret["metadata"]["annotations"] = annotations.into();
    }
    Some(secrets.into())
}

/// The current tokens in a pool's record, which also has the requests that were granted a moment ago.
fn tokens(secret: &Value) -> Result<Vec<Token>> {
    let record = secret["data"]["tokens.json"]
        .as_str()
        .context("no record")?;
    let slots = PoolTokens::read(&STANDARD.decode(record)?)?.0;
    Ok(slots.into_values().map(|slot| slot.current).collect())
}

/// Nodes and tokens may get more labels, and nothing else.
fn check_workload(before: &[Value], now: &[Value]) -> Result<()> {
    let stays = before.iter().filter(|object| name(object) != LEAVING);
    for object in stays {
        let now = find(now, object["kind"].as_str().unwrap(), name(object))?;
        let mut labels = object["metadata"]["labels"]
            .as_object()
            .into_iter()
            .flatten()
            // A machine whose API server is of another release than its spec does not run its revision.
            .filter(|(key, _)| *key != "seedbed.dev/revision");
        let has_labels = labels.all(|(key, value)| now["metadata"]["labels"][key] == *value);
        let kept = ["/metadata/uid", "/spec", "/data/token-secret"];
        let is_same = kept
            .iter()
            .all(|path| object.pointer(path) == now.pointer(path));
        ensure!(has_labels && is_same, "{object:#} is now {now:#}");
    }
    ensure!(now.len() == before.len() - 1, "something is new: {now:#?}");
    Ok(())
}
