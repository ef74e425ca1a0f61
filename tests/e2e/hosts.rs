//! The user's files and reboots reach running machines while clients write, and a machine whose etcd member was removed joins
//! again on its old disk.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::agent::IMAGE;
use testbed::build::{self, Component};
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::mirror::Mirror;
use testbed::stage::NAMESPACE;
use testbed::wait::{Hopeless, block_until};

use crate::cluster::Cluster;
use crate::in_place::begin;
use crate::renewal::containers;
use crate::reprovision::{edit, wait_failed, wait_idle};
use crate::stage::{self, MachineStage, tell};

/// Longest wait for a change of three machines, one after another.
const LIMIT: Duration = Duration::from_secs(15 * 60);

const MOTD: &str = "/etc/motd.d/welcome";

/// Settings that containerd's unit reads.
const DROP_IN: &str = "/etc/systemd/system/containerd.service.d/50-user.conf";

#[test]
fn files_and_reboots_reach_machines_that_run_and_one_that_was_away_joins_again() {
    stage::run_alone(|stage: &MachineStage| {
        let operator = stage.operator("seedbed-0")?;
        let (cluster, machines) = begin(stage, "hosts")?;
        let (load, members) = (cluster.load(&SOME)?, cluster.member_ids()?);
        files(&cluster, &machines)?;
        reboots(&cluster, &machines)?;
        let seen = load.end()?;
        tell(&cluster.name, &format!("all have rebooted: {seen:?}"));
        seen.check_nothing_failed(Changes::rollouts(3))?;
        ensure!(cluster.member_ids()? == members);
        comeback(&cluster, &machines[2])?;
        operator.process().stop()
    });
}

/// The mechanics of a minor upgrade without its long builds: the old kubelets only call themselves 1.36.
#[test]
fn agents_update_themselves_and_a_new_minor_kubelet_brings_its_static_pods() {
    let old = build::kubelet_called("1.36.8").unwrap();
    let new = build::program(Component::Kubelet, "kubelet").unwrap();
    stage::run_alone(|stage: &MachineStage| {
        let (operator, mirror) = (stage.operator("seedbed-0")?, Mirror::start(stage, &new)?);
        let (cluster, machines) = begin(stage, "one-visit")?;
        for machine in &machines {
            mirror.trust(machine)?;
            fs::remove_file(machine.file("/usr/bin/kubelet"))?;
            fs::copy(&old, machine.file("/usr/bin/kubelet"))?;
            machine.exec(&["systemctl", "restart", "kubelet"])?;
        }
        wait_kubelets(&cluster, "v1.36.8")?;
        let (before, load) = (containers(&cluster)?, cluster.load(&SOME)?);
        agents(&cluster, &machines)?;
        let spec = json!({"spec": {
            "kubelet": {"source": {"url": {"template": mirror.template()}}},
            "etcd": {"extraArgs": [{"name": "quota-backend-bytes", "value": "4294967296"}]},
            "scheduler": {"extraArgs": [{"name": "v", "value": "1"}]},
        }});
        let patch = ["-n", NAMESPACE, "patch", "controlplane", &cluster.name];
        stage.kubectl(&[&patch[..], &["--type=merge", "-p", &spec.to_string()]].concat())?;
        tell(&cluster.name, "the upgrade begins");
        wait_kubelets(&cluster, "v1.37.1")?;
        wait_idle(&cluster, LIMIT)?;
        let seen = load.end()?;
        tell(&cluster.name, &format!("all are upgraded: {seen:?}"));
        for machine in &machines {
            let log = machine.journal("seedbed-kubelet")?;
            let stops = log.matches("stop kube-apiserver").count();
            ensure!(stops == 1, "{log}");
            let manifest = fs::read_to_string(machine.file("/etc/kubernetes/manifests/etcd.yaml"))?;
            ensure!(manifest.contains("4294967296"), "{manifest}");
        }
        let now = containers(&cluster)?;
        ensure!(now.iter().all(|(pod, id)| before[pod] != *id), "{now:#?}");
        seen.check_nothing_failed(Changes::rollouts(1))?;
        operator.process().stop()
    });
}

/// An image that does not exist replaces no agent, and reaches one machine only. The next one arrives.
fn agents(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let [typo, next] = ["typo", "2"].map(|tag| format!("seedbed.dev/testbed/seedbed:{tag}"));
    let have = |name: &str, image: &str| {
        let path = format!("/etc/kubernetes/manifests/{name}.yaml");
        let texts = machines
            .iter()
            .map(|one| fs::read_to_string(one.file(&path)));
        texts.flatten().filter(|text| text.contains(image)).count()
    };
    set(cluster, "/spec/agent/image", &json!(typo))?;
    block_until("the status to name the image", LIMIT, || {
        let conditions = cluster.status()?["conditions"].to_string();
        ensure!(conditions.contains(&typo), "{conditions}");
        Ok(())
    })?;
    ensure!(
        (
            have("seedbed-agent", &typo),
            have("seedbed-agent-trial", &typo)
        ) == (0, 1)
    );
    for machine in machines {
        machine.tag_image(IMAGE, &next)?;
    }
    set(cluster, "/spec/agent/image", &json!(next))?;
    block_until("the next agents", LIMIT, || {
        let found = (
            have("seedbed-agent", &next),
            have("seedbed-agent-trial", ""),
        );
        ensure!(found == (machines.len(), 0), "{found:?}");
        Ok(())
    })?;
    tell(&cluster.name, "all agents are new");
    wait_idle(cluster, LIMIT)
}

fn wait_kubelets(cluster: &Cluster<'_>, version: &str) -> Result<()> {
    block_until(&format!("kubelets of {version}"), LIMIT, || {
        let status = cluster.status()?;
        let (rollout, rows) = (&status["rollout"], status["machines"].as_array());
        ensure!(rollout["phase"] != "Failed", Hopeless(rollout.to_string()));
        let mut rows = rows.into_iter().flatten();
        ensure!(
            rows.all(|row| row["kubeletVersion"] == version),
            "{rollout}"
        );
        Ok(())
    })
}

fn set(cluster: &Cluster<'_>, path: &str, value: &Value) -> Result<()> {
    edit(cluster, &json!({"op": "add", "path": path, "value": value}))
}

/// A file with which containerd does not start is taken back. The corrected one arrives, and no container restarts.
fn files(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let before = containers(cluster)?;
    let object = cluster.stage.get("controlplane", &cluster.name)?;
    let own = object["spec"]["machineConfig"]["files"].as_array();
    let own = own.context("no files")?;
    let with = |setting: &str| {
        let motd = json!({"path": MOTD, "content": "hello", "owner": "nobody:nogroup"});
        let drop_in = json!({"path": DROP_IN, "content": format!("[Service]\n{setting}\n")});
        let files = [&own[..], &[motd, drop_in]].concat();
        set(cluster, "/spec/machineConfig/files", &json!(files))
    };
    with("ExecStart=\nExecStart=/bin/sh -c 'echo Error: no way; exit 1'")?;
    let (machine, why) = wait_failed(cluster, LIMIT)?;
    tell(&cluster.name, &format!("{machine}: {why}"));
    ensure!(why.contains("containerd does not start"), "{why}");
    for machine in machines {
        let is_left = machine.file(MOTD).exists() || machine.file(DROP_IN).exists();
        ensure!(!is_left, "{} has kept a file", machine.name());
    }

    with("Environment=GREETING=hello")?;
    wait_idle(cluster, LIMIT)?;
    for machine in machines {
        let look = format!(
            "stat -c '%U %a' {MOTD}; grep -z GREETING /proc/$(systemctl show -P MainPID containerd)/environ"
        );
        let found = machine.exec(&["sh", "-c", &look])?;
        ensure!(found.starts_with("nobody 644\nGREETING=hello"), "{found}");
    }
    let now = containers(cluster)?;
    ensure!(now == before, "before: {before:#?}, now: {now:#?}");
    tell(&cluster.name, "all machines have the files");
    Ok(())
}

/// A machine of the testbed stays off after a reboot, so this switches it on as its firmware would.
fn reboots(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let reboot = ["reboot", &cluster.name, "-n", NAMESPACE];
    tell(&cluster.name, &cluster.stage.seedbed(&reboot)?);
    let mut rebooted = Vec::new();
    block_until("all machines to reboot", LIMIT, || {
        let off: Vec<_> = machines.iter().filter(|one| !one.is_on()).collect();
        ensure!(off.len() <= 1, Hopeless("two machines are off".to_owned()));
        for machine in off {
            machine.power_off()?;
            machine.boot()?;
            tell(&cluster.name, &format!("{} reboots", machine.name()));
            rebooted.push(machine.name());
        }
        let rollout = &cluster.status()?["rollout"];
        ensure!(rollout["phase"] != "Failed", Hopeless(rollout.to_string()));
        ensure!(rebooted.len() >= machines.len(), "{rollout}");
        Ok(())
    })?;
    wait_idle(cluster, LIMIT)?;
    rebooted.sort_unstable();
    ensure!(rebooted == ["cp-1", "cp-2", "cp-3"], "{rebooted:?}");
    Ok(())
}

fn comeback(cluster: &Cluster<'_>, machine: &Machine) -> Result<()> {
    set(
        cluster,
        "/spec/etcd",
        &json!({"nodeLoss": {"timeout": "1m"}}),
    )?;
    machine.power_off()?;
    machine.unplug()?;
    let slot = |field: &str, wanted: Value| {
        block_until(&format!("a member with {field} {wanted}"), LIMIT, || {
            let etcd = cluster.stage.get("etcdcluster", &cluster.name)?;
            let slots = etcd["status"]["ledger"]["slots"].as_array();
            let mut slots = slots.into_iter().flatten();
            let has = slots.any(|slot| slot["machine"] == machine.name() && slot[field] == wanted);
            ensure!(has, "{:#}", etcd["status"]);
            Ok(())
        })
    };
    slot("generation", json!(1))?;
    machine.boot()?;
    slot("promoted", json!(true))?;
    cluster.wait_ready()?;
    wait_idle(cluster, LIMIT)?;
    let data = fs::read_dir(machine.file("/var/lib/etcd"))?.flatten();
    let aside = data.filter(|entry| entry.file_name().to_string_lossy().starts_with("member."));
    ensure!(aside.count() == 1, "the old data was not kept");
    tell(&cluster.name, "the machine that was away votes again");
    Ok(())
}
