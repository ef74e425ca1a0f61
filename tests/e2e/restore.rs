//! `seedbed restore`, with the real etcdutl, guard and kubelet.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use seedbed::objects::names::ANNOTATION_MEMBER;
use serde_json::{Value, json};
use testbed::agent::bring_image;
use testbed::machine::Machine;
use testbed::prometheus::Prometheus;
use testbed::s3::S3;
use testbed::stage::{NAMESPACE, SEED};
use testbed::wait::block_until;
use testbed::{packages, progress};

use crate::alerts;
use crate::cluster::Cluster;
use crate::in_place::begin;
use crate::reprovision::{edit, wait_idle};
use crate::stage::{self, MachineStage, tell};

const LIMIT: Duration = Duration::from_secs(10 * 60);

#[test]
fn a_lost_quorum_is_repaired_with_one_command_and_the_old_members_join_again() {
    packages::ensure(&[packages::BACKUPS, packages::PROMETHEUS].concat()).unwrap();
    stage::run(|stage: &MachineStage| {
        let operator = stage.operator("seedbed-0")?;
        let (cluster, machines) = begin(stage, "rescue")?;
        // This test has the failures that alerts are about, and one more cluster would take minutes.
        let prometheus = Prometheus::start(stage.access(), operator.health())?;
        let (lost, survivor) = (&machines[..2], &machines[2]);
        let old = cluster.etcd_status()?["clusterID"].clone();
        let written = writes_until_they_die(&cluster, survivor, lost)?;

        let command = format!("seedbed restore rescue -n {NAMESPACE}");
        block_until("the status to name the command", LIMIT, || {
            let said = stage.seedbed(&["status", "rescue", "-n", NAMESPACE])?;
            ensure!(said.contains(&command), "{said}");
            Ok(())
        })?;
        alerts::wait_for(&prometheus, &cluster, "SeedbedEtcdQuorumLost")?;
        let unapproved = restore(&cluster, &[])
            .err()
            .context("nobody has approved")?;
        ensure!(
            format!("{unapproved:#}").contains("nothing was done"),
            "{unapproved:#}"
        );
        ensure!(set_aside(survivor)? == 0 && cluster.etcd_status()?["clusterID"] == old);

        let began = Instant::now();
        tell("rescue", &restore(&cluster, &["--yes"])?);
        let found = block_until("the API server", LIMIT, || config_maps(&cluster, survivor))?;
        tell("rescue", &format!("serves after {:?}", began.elapsed()));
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

        block_until("the status to say how old machines join", LIMIT, || {
            let said = stage.seedbed(&["status", "rescue", "-n", NAMESPACE])?;
            ensure!(
                said.contains("before the restore only has to be turned on"),
                "{said}"
            );
            Ok(())
        })?;
        // Together, they would be a majority of the old cluster.
        lost.iter().try_for_each(|machine| machine.boot())?;
        all_have(&cluster, &machines, &found)?;
        for machine in &machines {
            ensure!(
                set_aside(machine)? == 1,
                "{} has not kept its old data",
                machine.name()
            );
        }
        let (_store, _) = back_up(&cluster)?;
        alerts::tell_of_a_dead_machine(&prometheus, &cluster, survivor)?;
        operator.process().stop()
    });
}

#[test]
fn a_backup_comes_back_on_running_machines_and_after_the_loss_of_machines_and_seed() {
    packages::ensure(&packages::BACKUPS).unwrap();
    stage::run(|stage: &MachineStage| {
        let operator = stage.operator("seedbed-0")?;
        let (cluster, machines) = begin(stage, "backed-up")?;
        let (s3, file) = back_up(&cluster)?;
        let secret = credentials(&s3);
        let token = ["-n", "kube-system", "secret", "bootstrap-token-abcdef"];
        cluster.kubectl(&["-n", "kube-system", "create", "secret", "generic", token[3]])?;
        cluster.kubectl(&["create", "configmap", "saved"])?;
        stage.wait_for_condition("backed-up", "BackedUp", LIMIT)?;
        seedbed(&cluster, &["backup", "now"], &[])?;
        let saved = config_maps(&cluster, &machines[0])?;
        cluster.kubectl(&[&["delete"], &token[..]].concat())?;
        cluster.kubectl(&["create", "configmap", "later"])?;
        let latest = ["--backup", "latest", "--identity", &file, "--yes"];

        leaves_no_identity_when_it_is_ended(stage, &file)?;
        let operator = std::thread::scope(|scope| {
            let restoring = scope.spawn(|| restore(&cluster, &latest));
            wait_said(stage, "Replacing")?;
            operator.process().kill()?;
            let next = stage.operator("seedbed-1")?;
            let said = restoring.join().map_err(|_| anyhow!("it has panicked"))??;
            tell("backed-up", &said);
            ensure!(said.contains("To undo this restore"), "{said}");
            Ok(next)
        })?;
        all_have(&cluster, &machines, &saved)?;
        ensure!(
            cluster
                .kubectl(&[&["get", "--ignore-not-found"], &token[..]].concat())?
                .is_empty()
        );
        let secrets = stage.kubectl(&["-n", NAMESPACE, "get", "secrets", "-o", "name"])?;
        ensure!(!secrets.contains(".identity"), "{secrets}");

        seedbed(&cluster, &["backup", "now"], &[])?;
        let mut manifest = stage.get("controlplane", "backed-up")?;
        manifest["metadata"] = json!({"name": "backed-up", "namespace": NAMESPACE});
        manifest["status"].take();
        let manifests = stage.state.join("cluster.yaml").display().to_string();
        fs::write(&manifests, format!("{manifest}\n---\n{secret}"))?;
        stage.clear()?;
        seedbed(
            &cluster,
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
            "backed-up",
            "--subresource=status",
            "--type=merge",
            "-p",
        ];
        stage.kubectl(&[&patch[..], &[&status("v1.36.8")]].concat())?;
        let install = |machine: &Machine| {
            let name = machine.name();
            block_until(&format!("a new member for {name}"), LIMIT, || {
                let slots = cluster.etcd_status()?["ledger"]["slots"].clone();
                let mut slots = slots.as_array().into_iter().flatten();
                let slot = slots.find(|slot| slot["machine"] == name && slot["started"] == false);
                let member = &slot.context("it has no new member")?["name"];
                let secret = stage.get("secret", &format!("backed-up-{name}"))?;
                ensure!(secret["metadata"]["annotations"][ANNOTATION_MEMBER] == *member);
                stage.provision("backed-up", name, machine.address())
            })?
            .boot()
        };
        std::thread::scope(|scope| {
            let restoring = scope.spawn(|| restore(&cluster, &latest));
            wait_said(stage, "seedbed deliver backed-up cp-1")?;
            let published = stage.get("controlplane", "backed-up")?["status"]["published"].take();
            ensure!(
                published["version"] == manifest["spec"]["version"],
                "{published}"
            );
            install(&machines[0])?;
            // No registry has it.
            wait_said(stage, "whether agent.image can be pulled")?;
            bring_image(&stage.state, &machines[0])?;
            tell(
                "backed-up",
                &restoring.join().map_err(|_| anyhow!("it has panicked"))??,
            );
            anyhow::Ok(())
        })?;
        for machine in &machines[1..] {
            install(machine)?;
            bring_image(&stage.state, machine)?;
        }
        all_have(&cluster, &machines, &saved)?;
        operator.process().stop()
    });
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
    let mut command = testbed::netns::command(stage.seed.netns(), env!("CARGO_BIN_EXE_seedbed"));
    command.args([
        "restore",
        "backed-up",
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

/// Turns backups on. Returns their store, and the file with the identity that opens them.
fn back_up(cluster: &Cluster<'_>) -> Result<(S3, String)> {
    // Tests share a stage, and the port names the store's folder.
    static PORT: AtomicU16 = AtomicU16::new(9100);
    let stage = cluster.stage;
    let address = (SEED, PORT.fetch_add(1, Ordering::Relaxed)).into();
    let s3 = S3::start(&stage.state, stage.access().netns(), address)?;
    let file = stage.state.join(format!("{}-identity.txt", cluster.name));
    let file = file.display().to_string();
    progress::output(Command::new("age-keygen").args(["-o", &file]))?;
    let recipient = progress::output(Command::new("age-keygen").args(["-y", &file]))?;
    stage.apply_object(&credentials(&s3))?;
    let backup =
        json!({"schedule": "0 0 29 2 *", "s3": s3.spec(), "recipients": [recipient.trim()]});
    edit(
        cluster,
        &json!({"op": "add", "path": "/spec/backup", "value": backup}),
    )?;
    Ok((s3, file))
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
