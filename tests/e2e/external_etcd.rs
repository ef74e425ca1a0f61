//! etcd on its own machines, and a control plane that refers to it.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, condition_of};
use testbed::wait::block_until;

use crate::cluster::{Cluster, servers};
use crate::minimal;
use crate::stage::{self, MACHINES_LIMIT, MachineStage, SEED_LIMIT, soak, tell};
use crate::user_data;
use crate::{etcd, kills};

/// Name of the EtcdCluster in `minimal`.
pub(super) const STATE: &str = "state";

/// Name and address of an etcd machine. These are not behind the load balancer.
pub(super) fn etcd_machine(number: u8) -> (String, Ipv4Addr) {
    let address = Ipv4Addr::new(198, 18, 0, 40 + number);
    (format!("etcd-{number}"), address)
}

fn client_url(number: u8) -> String {
    format!("https://{}:2379", etcd_machine(number).1)
}

/// An EtcdCluster with three members, this number of machines, and the shortest timeout for lost ones.
pub(super) fn etcd_cluster(machines: u8) -> Value {
    let machine = |number| {
        let (name, address) = etcd_machine(number);
        json!({"name": name, "address": address.to_string()})
    };
    minimal::etcd_cluster(json!({
        "metadata": {"namespace": NAMESPACE},
        "spec": {
            "size": 3,
            "machines": (1..=machines).map(machine).collect::<Vec<_>>(),
            "nodeLoss": {"timeout": "1m"},
            "kubelet": {"config": {
                "cgroupDriver": "cgroupfs", "failCgroupV1": false, "failSwapOn": false,
            }},
        },
    }))
}

/// Makes a ControlPlane of the first machines of the example, with its state in the EtcdCluster.
pub(super) fn by_reference(object: &mut Value, replicas: usize) {
    let spec = &mut object["spec"];
    if let Some(machines) = spec["machines"].as_array_mut() {
        machines.truncate(replicas);
    }
    spec["replicas"] = json!(replicas);
    spec["etcd"] = json!({"clusterRef": {"name": STATE}});
}

/// Waits until a condition of the EtcdCluster is true. Returns the object.
pub(super) fn wait_for(stage: &MachineStage, condition: &str, limit: Duration) -> Result<Value> {
    block_until(&format!("{condition} of {STATE}"), limit, || {
        let found = stage.get("etcdcluster", STATE)?;
        let is_true = condition_of(&found, condition) == Some("True");
        ensure!(is_true, "{:#}", found["status"]);
        Ok(found)
    })
}

/// Waits until an etcd machine's config for this member is published, and boots the machine from it.
pub(super) fn boot_as(stage: &MachineStage, number: u8, member: &str) -> Result<Arc<Machine>> {
    let (name, address) = etcd_machine(number);
    let what = format!("the machine config for {member}");
    block_until(&what, MACHINES_LIMIT, || {
        let config = user_data::parse(&stage.user_data(STATE, &name)?);
        let mut files = config.write_files.iter();
        let manifest = files.find(|file| file.path == "/etc/kubernetes/manifests/etcd.yaml");
        let text = String::from_utf8(manifest.context("no manifest of etcd")?.bytes())?;
        ensure!(text.contains(&format!("--name={member}\n")), "{text}");
        Ok(())
    })?;
    let machine = stage.provision(STATE, &name, address)?;
    machine.boot()?;
    Ok(machine)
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

/// Checks that an etcd machine has only etcd's files and no CA key, and that its kubelet listens only on loopback.
fn check_machine(machine: &Machine) -> Result<()> {
    let files = machine.exec(&["find", "/etc/kubernetes", "-type", "f"])?;
    let mut files: Vec<&str> = files.lines().collect();
    files.sort_unstable();
    let pki = "/etc/kubernetes/pki/etcd";
    let wanted = [
        "/etc/kubernetes/manifests/etcd.yaml".to_owned(),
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

#[test]
fn etcd_on_machines_of_its_own_serves_a_control_plane_and_heals() {
    stage::run(|stage| kills::with_an_operator(stage, STATE, served_lost_released_scaled));
}

fn served_lost_released_scaled(stage: &MachineStage) -> Result<()> {
    // The order does not matter: the control plane waits for its EtcdCluster, and says so.
    let cluster = stage.apply_with("apis", |object| by_reference(object, 1))?;
    block_until("a missing EtcdCluster in the status", SEED_LIMIT, || {
        let object = stage.get("controlplane", "apis")?;
        let said = object["status"]["conditions"].to_string();
        ensure!(said.contains("does not exist in namespace"), "{said}");
        Ok(())
    })?;
    stage.apply_object(&etcd_cluster(4))?;
    wait_for(stage, "MachineConfigsPublished", SEED_LIMIT)?;
    let began = Instant::now();
    let machines = (1..=3)
        .map(|number| boot_as(stage, number, &etcd_machine(number).0))
        .collect::<Result<Vec<_>>>()?;
    wait_for(stage, "Ready", MACHINES_LIMIT)?;
    let after = |what: &str| {
        let seconds = began.elapsed().as_secs_f64();
        tell(
            "apis",
            &format!("{what} {seconds:.1} s after the first boot"),
        );
    };
    after("three etcd machines are Ready");
    check_machine(&machines[0])?;

    stage.wait_for_condition("apis", "MachineConfigsPublished", SEED_LIMIT)?;
    ensure!(etcd_servers(&cluster, "cp-1")? == urls(&[1, 2, 3]));
    let api = stage.provision("apis", "cp-1", Ipv4Addr::new(198, 18, 0, 11))?;
    api.boot()?;
    cluster.wait_ready()?;
    after("the control plane is Ready");
    block_until("the certificates of etcd members", MACHINES_LIMIT, || {
        let object = stage.get("etcdcluster", STATE)?;
        let rows = object["status"]["machines"].as_array();
        let rows = rows.context("no rows")?;
        let serves = |row: &Value| servers(row) == ["etcd", "etcd-peer"];
        ensure!(rows.len() == 3 && rows.iter().all(serves), "{rows:#?}");
        Ok(())
    })?;

    lose_one(stage, &cluster, &machines)?;
    if soak() {
        release_one(stage, &cluster)?;
        scale(stage, &cluster)?;
    }
    tell(
        "apis",
        &stage.seedbed(&["explain", STATE, "-n", NAMESPACE])?,
    );
    Ok(())
}

/// Loses an etcd machine for good. The spare takes its place, and the published config of the API server follows.
fn lose_one(stage: &MachineStage, cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let revision = |cluster: &Cluster<'_>| -> Result<Value> {
        let status = cluster.status()?;
        Ok(status["machines"][0]["revision"].clone())
    };
    let before = revision(cluster)?;
    let writer = cluster.writer()?;
    machines[1].power_off()?;
    machines[1].unplug()?;
    let lost = Instant::now();
    let spare = boot_as(stage, 4, "etcd-4_1")?;
    wait_members(stage, &["etcd-1", "etcd-3", "etcd-4_1"])?;
    tell(
        "apis",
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
    tell("apis", &format!("meanwhile: {report:?}"));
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
    boot_as(stage, 2, "etcd-2_2")?;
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
    stage.apply_object(&etcd_cluster(5))?;
    scale("5")?;
    boot_as(stage, 5, "etcd-5_3")?;
    let last = boot_as(stage, 1, "etcd-1_4")?;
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
    tell("apis", &format!("3, 5, 3: {report:?}"));
    cluster.wait_ready().map(drop)
}
