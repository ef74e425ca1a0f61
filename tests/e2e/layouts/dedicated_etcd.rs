//! etcd on its own machines, and a control plane that refers to it.

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::agent::{self, bring_image};
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::cluster::{Cluster, servers};
use crate::external_etcd::{
    QUOTA, STATE, boot_as, by_reference, etcd_cluster, etcd_machine, inventory, larger_quota,
    processes, wait_for, wait_idle,
};
use crate::manifest::{Base, Edit};
use crate::stage::{MACHINES_LIMIT, MachineStage, SEED_LIMIT, soak, tell};
use crate::{etcd, user_data};

/// Name of the control plane.
const NAME: &str = "apis";

pub fn found(stage: &MachineStage) -> Result<()> {
    // The order does not matter: the control plane waits for its EtcdCluster.
    let cluster = stage.apply_with(NAME, &by_reference(1)?)?;
    stage.add(&etcd_with_agents()?)?;
    for number in 1..=3 {
        boot(stage, number, &etcd_machine(number).0)?;
    }
    for condition in ["Ready", "AgentsConnected"] {
        wait_for(stage, condition, MACHINES_LIMIT)?;
    }
    wait_idle(stage)?;
    cluster.machines()?.iter().try_for_each(|it| it.boot())?;
    cluster.wait_ready().map(drop)
}

pub fn only_etcd(stage: &MachineStage) -> Result<()> {
    check_machine(&*stage.named("etcd-1")?)?;
    ensure!(etcd_servers(&Cluster::new(stage, NAME), "cp-1")? == urls(&[1, 2, 3]));
    block_until("the certificates of etcd members", MACHINES_LIMIT, || {
        let object = stage.get("etcdcluster", STATE)?;
        let rows = object["status"]["machines"].as_array();
        let rows = rows.context("no rows")?;
        let serves = |row: &Value| servers(row) == ["etcd", "etcd-peer", "seedbed-agent"];
        ensure!(rows.len() == 3 && rows.iter().all(serves), "{rows:#?}");
        Ok(())
    })
}

/// One member after another restarts, and the control plane notices nothing.
pub fn new_etcd_argument(stage: &MachineStage) -> Result<()> {
    let machines = (1..=3).map(|number| stage.named(&etcd_machine(number).0));
    let machines = machines.collect::<Result<Vec<_>>>()?;
    let argument = format!("--quota-backend-bytes={QUOTA}");
    let with_argument = || anyhow::Ok(processes(&machines)?.concat().matches(&argument).count());
    ensure!(with_argument()? == 0);
    let (before, load) = (members(&machines)?, Cluster::new(stage, NAME).load(&SOME)?);
    stage.patch("etcdcluster", STATE, &larger_quota()?)?;
    wait_idle(stage)?;
    load.end()?.check_nothing_failed(Changes::rollouts(1))?;
    tell(NAME, &stage.seedbed(&["plan", STATE, "-n", NAMESPACE])?);
    ensure!(with_argument()? == 3);
    ensure!(members(&machines)? == before);
    Ok(())
}

pub fn lost_etcd_machine(stage: &MachineStage) -> Result<()> {
    let cluster = Cluster::new(stage, NAME);
    lose_one(stage, &cluster)?;
    if soak() {
        release_one(stage, &cluster)?;
        scale(stage, &cluster)?;
    }
    tell(NAME, &stage.seedbed(&["explain", STATE, "-n", NAMESPACE])?);
    Ok(())
}

/// Loses an etcd machine for good. The spare takes its place, and the published config of the API server follows.
fn lose_one(stage: &MachineStage, cluster: &Cluster<'_>) -> Result<()> {
    let revision = |cluster: &Cluster<'_>| -> Result<Value> {
        let status = cluster.status()?;
        Ok(status["machines"][0]["revision"].clone())
    };
    let before = revision(cluster)?;
    let writer = cluster.writer()?;
    let machine = stage.named("etcd-2")?;
    machine.power_off()?;
    machine.unplug()?;
    let lost = Instant::now();
    let spare = boot(stage, 4, "etcd-4_1")?;
    wait_members(stage, &["etcd-1", "etcd-3", "etcd-4_1"])?;
    tell(
        NAME,
        &format!(
            "replaced {:.1} s after the loss",
            lost.elapsed().as_secs_f64()
        ),
    );
    block_until("the endpoints to follow the members", SEED_LIMIT, || {
        let servers = etcd_servers(cluster, "cp-1")?;
        ensure!(servers == urls(&[1, 3, 4]), "{servers:?}");
        Ok(())
    })?;
    cluster.wait_ready()?;
    ensure!(revision(cluster)? != before, "the revision is the same");
    let report = writer.end()?;
    tell(NAME, &format!("meanwhile: {report:?}"));
    report.check_went_on()?;
    let members = etcd::members(&spare)?;
    let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    ensure!(names == ["etcd-1", "etcd-3", "etcd-4_1"], "{members:?}");
    ensure!(members.iter().all(|member| !member.learner), "{members:?}");
    Ok(())
}

/// Releases a healthy machine. The one that was lost is reimaged, and takes its place.
fn release_one(stage: &MachineStage, cluster: &Cluster<'_>) -> Result<()> {
    let secret = format!("{STATE}-etcd-1");
    let request = "seedbed.dev/release-requested=maintenance";
    stage.kubectl(&["-n", NAMESPACE, "annotate", "secret", &secret, request])?;
    boot(stage, 2, "etcd-2_2")?;
    wait_members(stage, &["etcd-2_2", "etcd-3", "etcd-4_1"])?;
    block_until("the release", SEED_LIMIT, || {
        let secret = stage.get("secret", &secret)?;
        let released = &secret["metadata"]["annotations"]["seedbed.dev/released"];
        ensure!(released.is_string(), "it is not released");
        ensure!(secret["data"].is_null(), "it still has its user data");
        let servers = etcd_servers(cluster, "cp-1")?;
        ensure!(!servers.contains(&client_url(1)), "{servers:?}");
        Ok(())
    })?;
    cluster.wait_ready().map(drop)
}

/// Scales from three to five members and back. The released machine is given back, and another one joins the inventory.
fn scale(stage: &MachineStage, cluster: &Cluster<'_>) -> Result<()> {
    let scale = |size: &str| {
        let size = format!("--replicas={size}");
        let scale = ["-n", NAMESPACE, "scale", "etcdcluster", STATE, &size];
        stage.kubectl(&scale).map(drop)
    };
    let servers = |wanted: &[u8]| {
        block_until("the endpoints to follow the members", SEED_LIMIT, || {
            let mut servers = etcd_servers(cluster, "cp-1")?;
            servers.sort_unstable();
            ensure!(servers == urls(wanted), "{servers:?}");
            Ok(())
        })
    };
    let writer = cluster.writer()?;
    let secret = format!("{STATE}-etcd-1");
    let give_back = "seedbed.dev/release-requested-";
    stage.kubectl(&["-n", NAMESPACE, "annotate", "secret", &secret, give_back])?;
    stage.patch("etcdcluster", STATE, &five_machines()?)?;
    scale("5")?;
    boot(stage, 5, "etcd-5_3")?;
    let last = boot(stage, 1, "etcd-1_4")?;
    let five = ["etcd-1_4", "etcd-2_2", "etcd-3", "etcd-4_1", "etcd-5_3"];
    wait_members(stage, &five)?;
    ensure!(etcd::members(&last)?.len() == 5);
    servers(&[1, 2, 3, 4, 5])?;
    scale("3")?;
    block_until("three members again", MACHINES_LIMIT, || {
        let object = stage.get("etcdcluster", STATE)?;
        let settled = condition_of(&object, "MembershipSettled") == Some("True");
        let ready = condition_of(&object, "Ready") == Some("True");
        let three = object["status"]["members"].as_array().map(Vec::len) == Some(3);
        ensure!(settled && ready && three, "{:#}", object["status"]);
        Ok(())
    })?;
    block_until("three endpoints again", SEED_LIMIT, || {
        let servers = etcd_servers(cluster, "cp-1")?;
        ensure!(servers.len() == 3, "{servers:?}");
        Ok(())
    })?;
    let report = writer.end()?;
    tell(NAME, &format!("3, 5, 3: {report:?}"));
    cluster.wait_ready().map(drop)
}

/// Checks that an etcd machine has only etcd's files and no CA key, and that its kubelet listens only on loopback.
fn check_machine(machine: &Machine) -> Result<()> {
    let files = machine.exec(&["find", "/etc/kubernetes", "-type", "f"])?;
    let mut files: Vec<&str> = files.lines().collect();
    files.sort_unstable();
    let pki = "/etc/kubernetes/pki/etcd";
    let wanted = [
        "/etc/kubernetes/manifests/etcd.yaml".to_owned(),
        "/etc/kubernetes/manifests/seedbed-agent.yaml".to_owned(),
        format!("{pki}/ca.crt"),
        format!("{pki}/healthcheck-client.crt"),
        format!("{pki}/healthcheck-client.key"),
        format!("{pki}/peer.crt"),
        format!("{pki}/peer.key"),
        format!("{pki}/server.crt"),
        format!("{pki}/server.key"),
    ];
    ensure!(files == wanted, "{files:#?}");
    let listens = machine.exec(&["ss", "-Hltn"])?;
    ensure!(
        listens.contains("127.0.0.1:10250") && !listens.contains("*:10250"),
        "the kubelet listens elsewhere: {listens}"
    );
    Ok(())
}

/// Waits until etcd has exactly these voters, all of them healthy.
fn wait_members(stage: &MachineStage, wanted: &[&str]) -> Result<()> {
    block_until(&format!("the voters {wanted:?}"), MACHINES_LIMIT, || {
        let object = stage.get("etcdcluster", STATE)?;
        let rows = object["status"]["members"].as_array().context("no rows")?;
        let healthy = |row: &&Value| row["role"] == "Voter" && row["healthy"] == true;
        let mut voters: Vec<&str> = rows
            .iter()
            .filter(healthy)
            .filter_map(|row| row["name"].as_str())
            .collect();
        voters.sort_unstable();
        let settled = condition_of(&object, "MembershipSettled") == Some("True");
        let ready = condition_of(&object, "Ready") == Some("True");
        ensure!(
            voters == wanted && rows.len() == wanted.len() && settled && ready,
            "{:#}",
            object["status"]
        );
        Ok(())
    })
}

/// `--etcd-servers` in the published config of a control-plane machine.
fn etcd_servers(cluster: &Cluster<'_>, machine: &str) -> Result<Vec<String>> {
    let config = user_data::parse(&cluster.stage.user_data(&cluster.name, machine)?);
    let file = |path: &str| config.write_files.iter().find(|file| file.path == path);
    ensure!(
        file("/etc/kubernetes/manifests/etcd.yaml").is_none(),
        "{machine} would run etcd"
    );
    let manifest = file("/etc/kubernetes/manifests/kube-apiserver.yaml");
    let text = String::from_utf8(manifest.context("no API server")?.bytes())?;
    let mut flags = text.lines().map(|line| line.trim_start_matches([' ', '-']));
    let servers = flags.find_map(|flag| flag.strip_prefix("etcd-servers="));
    let servers = servers.context("no --etcd-servers")?;
    Ok(servers.split(',').map(str::to_owned).collect())
}

fn urls(numbers: &[u8]) -> Vec<String> {
    numbers.iter().map(|number| client_url(*number)).collect()
}

fn client_url(number: u8) -> String {
    format!("https://{}:2379", etcd_machine(number).1)
}

/// Name, ID and cluster ID of each member.
fn members(machines: &[Arc<Machine>]) -> Result<Vec<[String; 3]>> {
    let members = etcd::members(&machines[0])?.into_iter();
    let members = members.map(|member| [member.name, member.id, member.cluster_id]);
    Ok(members.collect())
}

fn boot(stage: &MachineStage, number: u8, member: &str) -> Result<Arc<Machine>> {
    let machine = boot_as(stage, number, member)?;
    bring_image(&stage.state, &machine)?;
    Ok(machine)
}

fn etcd_with_agents() -> Result<Edit> {
    let spec = json!({"agent": agent::enabled(), "rollout": {"strategy": "InPlace"}});
    Ok(etcd_cluster(4)?.spec_of("EtcdCluster", spec))
}

fn five_machines() -> Result<Edit> {
    Ok(Edit::of(Base::Demo)
        .after(etcd_with_agents()?)
        .spec_of("EtcdCluster", json!({"machines": inventory(5)})))
}

validate![etcd_with_agents()?, five_machines()?];
