//! `seedbed restore`, with the real etcdutl, guard and kubelet.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use testbed::agent::bring_image;
use testbed::build::{Component, OLDER_RELEASES};
use testbed::machine::Machine;
use testbed::progress;
use testbed::prometheus::Prometheus;
use testbed::s3::S3;
use testbed::stage::{NAMESPACE, SEED};
use testbed::wait::block_until;

use super::members::boot_next;
use super::{NAME, alerts};
use crate::cluster::Cluster;
use crate::edits;
use crate::manifest::{Base, Edit};
use crate::reprovision::wait_idle;
use crate::stage::{MachineStage, tell};

const LIMIT: Duration = Duration::from_secs(10 * 60);

/// One command repairs it, and the old members join again. These are also the failures that alerts are about.
pub fn lost_quorum(cluster: &Cluster) -> Result<()> {
    let (stage, machines) = (cluster.stage, cluster.serving()?);
    let operator = stage.operator("seedbed-0")?;
    let prometheus = Prometheus::start(stage.access(), operator.health())?;
    let (lost, survivor) = (&machines[..2], &machines[2]);
    let old = cluster.etcd_status()?["clusterID"].clone();
    let written = writes_until_they_die(cluster, survivor, lost)?;

    let command = block_until("the status to advise a restore", LIMIT, || {
        let status = stage.seedbed(&["status", NAME, "-n", NAMESPACE, "-o", "json"])?;
        let first = &serde_json::from_str::<Value>(&status)?["findings"][0];
        ensure!(first["reason"] == "LostQuorum", "{first}");
        Ok(first["command"].clone())
    })?;
    ensure!(
        command == format!("seedbed restore {NAME} -n {NAMESPACE}"),
        "{command}"
    );
    alerts::wait_for(&prometheus, cluster, "SeedbedEtcdQuorumLost")?;
    let unapproved = restore(cluster, &[]).err().context("nobody has approved")?;
    ensure!(unapproved.to_string().contains("--yes"), "{unapproved:#}");
    ensure!(set_aside(survivor)? == 0 && cluster.etcd_status()?["clusterID"] == old);

    let began = Instant::now();
    tell(NAME, &restore(cluster, &["--yes"])?);
    let found = block_until("the API server", LIMIT, || config_maps(cluster, survivor))?;
    tell(NAME, &format!("serves after {:?}", began.elapsed()));
    ensure!(
        written.is_subset(&found),
        "{written:?} were written, {found:?} are there"
    );
    ensure!(cluster.etcd_status()?["clusterID"] != old);
    let list = cluster.kubectl_at(survivor, &["get", "--raw", "/api/v1/configmaps?limit=1"])?;
    let list: Value = serde_json::from_str(&list)?;
    let revision = list["metadata"]["resourceVersion"]
        .as_str()
        .context("no revision")?;
    ensure!(revision.parse::<u64>()? > 1_000_000_000, "{revision}");

    // Together, they would be a majority of the old cluster.
    lost.iter().try_for_each(|machine| machine.boot())?;
    all_have(cluster, &machines, &found)?;
    for machine in &machines {
        ensure!(
            set_aside(machine)? == 1,
            "{} has not kept its old data",
            machine.name()
        );
    }
    let (_store, _) = back_up(cluster)?;
    alerts::tell_of_a_dead_machine(&prometheus, cluster, survivor)?;
    survivor.boot()?;
    all_have(cluster, &machines, &found)?;
    end_backups(cluster)?;
    operator.process().stop()
}

/// The machines run, and the operator dies halfway.
pub fn from_backup(cluster: &Cluster) -> Result<()> {
    let (stage, machines) = (cluster.stage, cluster.serving()?);
    let operator = stage.operator("seedbed-0")?;
    let token = ["-n", "kube-system", "secret", "bootstrap-token-abcdef"];
    cluster.kubectl(&["-n", "kube-system", "create", "secret", "generic", token[3]])?;
    cluster.kubectl(&["create", "configmap", "saved"])?;
    let (_store, file) = back_up(cluster)?;
    let saved = config_maps(cluster, &machines[0])?;
    cluster.kubectl(&[&["delete"], &token[..]].concat())?;
    cluster.kubectl(&["create", "configmap", "later"])?;
    let latest = ["--backup", "latest", "--identity", &file, "--yes"];

    leaves_no_identity_when_it_is_ended(stage, &file)?;
    let operator = std::thread::scope(|scope| {
        let restoring = scope.spawn(|| restore(cluster, &latest));
        wait_said(stage, "Replacing")?;
        operator.process().kill()?;
        let next = stage.operator("seedbed-1")?;
        let said = restoring.join().map_err(|_| anyhow!("it has panicked"))??;
        tell(NAME, &said);
        ensure!(said.contains("To undo this restore"), "{said}");
        Ok(next)
    })?;
    all_have(cluster, &machines, &saved)?;
    ensure!(
        cluster
            .kubectl(&[&["get", "--ignore-not-found"], &token[..]].concat())?
            .is_empty()
    );
    let secrets = stage.kubectl(&["-n", NAMESPACE, "get", "secrets", "-o", "name"])?;
    ensure!(!secrets.contains(".identity"), "{secrets}");
    end_backups(cluster)?;
    operator.process().stop()
}

/// Only the bucket, the manifest and the identity are left.
pub fn everything_lost(cluster: &Cluster) -> Result<()> {
    let (stage, machines) = (cluster.stage, cluster.serving()?);
    let operator = stage.operator("seedbed-0")?;
    cluster.kubectl(&["create", "configmap", "outlasts"])?;
    let (s3, file) = back_up(cluster)?;
    let secret = credentials(&s3);
    let latest = ["--backup", "latest", "--identity", &file, "--yes"];
    let saved = config_maps(cluster, &machines[0])?;
    let mut manifest = stage.get("controlplane", NAME)?;
    manifest["metadata"] = json!({"name": NAME, "namespace": NAMESPACE});
    manifest["status"].take();
    let manifests = stage.state.join("cluster.yaml").display().to_string();
    fs::write(&manifests, format!("{manifest}\n---\n{secret}"))?;
    stage.clear()?;
    seedbed(
        cluster,
        &["move"],
        &[
            "--from-backup",
            "--identity",
            &file,
            "-f",
            &manifests,
            "--source-is-off",
        ],
    )?;
    // As if the keys were from before an upgrade.
    let status = |version| {
        json!({"status": {"version": version, "published": {"version": version}}}).to_string()
    };
    let patch = [
        "-n",
        NAMESPACE,
        "patch",
        "controlplane",
        NAME,
        "--subresource=status",
        "--type=merge",
        "-p",
    ];
    stage.kubectl(&[&patch[..], &[&status(earlier_release()?)]].concat())?;
    let mut booted = Vec::new();
    std::thread::scope(|scope| {
        let restoring = scope.spawn(|| restore(cluster, &latest));
        wait_said(stage, &format!("seedbed deliver {NAME}"))?;
        let published = stage.get("controlplane", NAME)?["status"]["published"].take();
        ensure!(
            published["version"] == manifest["spec"]["version"],
            "{published}"
        );
        let founder = boot_next(cluster, &mut booted)?;
        // No registry has it.
        wait_said(stage, "agent.image")?;
        bring_image(&stage.state, &founder)?;
        tell(
            NAME,
            &restoring.join().map_err(|_| anyhow!("it has panicked"))??,
        );
        anyhow::Ok(())
    })?;
    for _ in 0..2 {
        bring_image(&stage.state, &*boot_next(cluster, &mut booted)?)?;
    }
    all_have(cluster, &machines, &saved)?;
    end_backups(cluster)?;
    operator.process().stop()
}

/// The minor release before that of the machines. If they run the oldest one, its first patch release.
fn earlier_release() -> Result<String> {
    let running = Component::Kubernetes.version()?;
    let (minor, _) = running.rsplit_once('.').context("no patch")?;
    let older = OLDER_RELEASES
        .into_iter()
        .take_while(|it| !it.starts_with(minor));
    Ok(older
        .last()
        .map_or(format!("v{minor}.0"), |it| format!("v{it}")))
}

/// Ends `seedbed restore` at its question, when the seed has the identity.
fn leaves_no_identity_when_it_is_ended(stage: &MachineStage, identity: &str) -> Result<()> {
    let has_identity = || {
        anyhow::Ok(
            stage
                .kubectl(&["-n", NAMESPACE, "get", "secrets", "-o", "name"])?
                .contains(".identity"),
        )
    };
    let mut command = testbed::netns::command(stage.seed.netns(), &testbed::stage::program()?);
    command.args([
        "restore",
        NAME,
        "-n",
        NAMESPACE,
        "--backup",
        "latest",
        "--identity",
        identity,
    ]);
    let mut child = command
        .env("KUBECONFIG", stage.seed.admin_kubeconfig())
        .stdin(Stdio::piped())
        .spawn()?;
    wait_said(stage, "AwaitingApproval")?;
    ensure!(has_identity()?, "it has not uploaded the identity");
    // Waiting would close its input, which is an answer.
    let _input = child.stdin.take();
    Command::new("kill")
        .args(["-INT", &child.id().to_string()])
        .status()?;
    ensure!(
        child.wait()?.code() == Some(130) && !has_identity()?,
        "the identity has stayed in the seed"
    );
    Ok(())
}

/// Turns backups on, and takes one. Returns their store, and the file with the identity that opens them.
fn back_up(cluster: &Cluster<'_>) -> Result<(S3, String)> {
    // Steps share a stage, and the port names the store's folder.
    static PORT: AtomicU16 = AtomicU16::new(9100);
    let stage = cluster.stage;
    let port = PORT.fetch_add(1, Ordering::Relaxed);
    let s3 = S3::start(&stage.state, stage.access().netns(), (SEED, port).into())?;
    let file = stage.state.join(format!("identity-{port}.txt"));
    let file = file.display().to_string();
    progress::output(Command::new("age-keygen").args(["-o", &file]))?;
    let recipient = progress::output(Command::new("age-keygen").args(["-y", &file]))?;
    stage.apply_object(&credentials(&s3))?;
    cluster.edit(&backups_on_request(&s3.spec(), recipient.trim()))?;
    wait_idle(cluster, LIMIT)?;
    seedbed(cluster, &["backup", "now"], &[])?;
    stage.wait_for_condition(NAME, "BackedUp", LIMIT)?;
    Ok((s3, file))
}

/// Their store ends with the step.
fn end_backups(cluster: &Cluster<'_>) -> Result<()> {
    cluster.edit(&default_backups())?;
    wait_idle(cluster, LIMIT)
}

fn credentials(s3: &S3) -> Value {
    let mut secret = s3.secret();
    secret["metadata"]["namespace"] = json!(NAMESPACE);
    secret
}

/// Waits until a restore says this.
fn wait_said(stage: &MachineStage, text: &str) -> Result<()> {
    block_until(&format!("a restore to say {text:?}"), LIMIT, || {
        let path = format!("/apis/seedbed.dev/v1alpha1/namespaces/{NAMESPACE}/etcdrestores");
        let all = stage.access().get(&path)?["items"].to_string();
        ensure!(all.contains(text), "{all}");
        Ok(())
    })
}

fn restore(cluster: &Cluster<'_>, arguments: &[&str]) -> Result<String> {
    seedbed(cluster, &["restore"], arguments)
}

/// Runs a command for the cluster, which has to succeed. Returns all that it has printed.
fn seedbed(cluster: &Cluster<'_>, command: &[&str], arguments: &[&str]) -> Result<String> {
    let words = [command, &[&cluster.name, "-n", NAMESPACE], arguments].concat();
    let done = cluster.stage.seedbed_output(&words)?;
    let said = String::from_utf8([done.stdout, done.stderr].concat())?;
    ensure!(done.status.success(), "{said}");
    Ok(said)
}

/// Cuts the power of the `lost` machines in the middle of writes. Returns those that the survivor has acknowledged.
fn writes_until_they_die(
    cluster: &Cluster<'_>,
    survivor: &Machine,
    lost: &[Arc<Machine>],
) -> Result<BTreeSet<String>> {
    let count = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let is_written = |name: &String| {
                count.fetch_add(1, Ordering::Relaxed);
                let create = ["create", "configmap", name, "--request-timeout=10s"];
                cluster.kubectl_at(survivor, &create).is_ok()
            };
            let names = (0..1000).map(|number| format!("write-{number}"));
            names.take_while(is_written).collect()
        });
        block_until("ten writes", LIMIT, || {
            ensure!(count.load(Ordering::Relaxed) > 10);
            Ok(())
        })?;
        lost.iter().try_for_each(|machine| machine.power_off())?;
        writer
            .join()
            .map_err(|_| anyhow!("the writer has panicked"))
    })
}

fn config_maps(cluster: &Cluster<'_>, machine: &Machine) -> Result<BTreeSet<String>> {
    let names = "jsonpath={.items[*].metadata.name}";
    let names = cluster.kubectl_at(
        machine,
        &["get", "configmaps", "-o", names, "--request-timeout=5s"],
    )?;
    Ok(names.split_whitespace().map(str::to_owned).collect())
}

/// Waits until every machine votes again, and serves exactly these ConfigMaps.
fn all_have(
    cluster: &Cluster<'_>,
    machines: &[Arc<Machine>],
    wanted: &BTreeSet<String>,
) -> Result<()> {
    block_until("three voters", LIMIT, || {
        let status = cluster.etcd_status()?;
        ensure!(
            status["healthyMembers"] == "3/3",
            "{:#}",
            status["conditions"]
        );
        Ok(())
    })?;
    cluster.wait_ready()?;
    wait_idle(cluster, LIMIT)?;
    for machine in machines {
        let found = block_until("an answer", LIMIT, || config_maps(cluster, machine))?;
        ensure!(found == *wanted, "{} has {found:?}", machine.name());
    }
    Ok(())
}

/// How many sets of earlier data a machine has.
fn set_aside(machine: &Machine) -> Result<usize> {
    let entries = fs::read_dir(machine.file("/var/lib/etcd"))?.flatten();
    let aside = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("member."));
    Ok(aside.count())
}

fn backups_on_request(s3: &Value, recipient: &str) -> Edit {
    let backup = json!({"schedule": "0 0 29 2 *", "s3": s3, "recipients": [recipient]});
    Edit::of(Base::Demo).modify_spec(move |spec| spec["backup"] = backup.clone())
}

fn default_backups() -> Edit {
    let earlier = backups_on_request(&edits::example_bucket(), edits::EXAMPLE_RECIPIENT);
    Edit::of(Base::Demo)
        .after(earlier)
        .spec(json!({"backup": null}))
}

validate![
    backups_on_request(&edits::example_bucket(), edits::EXAMPLE_RECIPIENT),
    default_backups()
];
