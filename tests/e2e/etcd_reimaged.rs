//! Machines that run only etcd are reimaged one after another, and then those of the control plane that uses them.
//! Clients write meanwhile.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::machine::Machine;
use testbed::stage::NAMESPACE;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::edits;
use crate::external_etcd::{
    self, QUOTA, STATE, boot_as, by_reference, etcd_cluster, etcd_machine, larger_quota, processes,
    wait_for,
};
use crate::kills;
use crate::manifest::Edit;
use crate::reprovision::{self, check_machines, hash_to_approve, new_argument, wait_released};
use crate::stage::{self, MACHINES_LIMIT, MachineStage, SEED_LIMIT, tell};

/// Name of the control plane.
const NAME: &str = "reimaged";

#[test]
fn etcd_and_then_its_control_plane_are_reimaged_while_clients_write() {
    // Alone, because seven machines run at a time. Three are the control plane's: it cannot have two, and with a single
    // one, the API would be away.
    stage::run(|stage| kills::with_an_operator(stage, STATE, reimaged));
}

fn reimaged(stage: &MachineStage) -> Result<()> {
    stage.add(&reimaged_etcd()?)?;
    let boot = |number| boot_as(stage, number, &etcd_machine(number).0);
    let founders = (1..=3).map(boot).collect::<Result<Vec<_>>>()?;
    wait_for(stage, "Ready", MACHINES_LIMIT)?;
    let cluster = stage.apply_with(NAME, &by_reference(3)?.and(edits::by_reimaging()))?;
    let api_servers = cluster.machines()?;
    api_servers.iter().try_for_each(|machine| machine.boot())?;
    cluster.wait_ready()?;
    external_etcd::wait_idle(stage)?;
    reprovision::wait_idle(&cluster, MACHINES_LIMIT)?;

    let writer = cluster.writer()?;
    stage.patch("etcdcluster", STATE, &larger_quota()?)?;
    let members = replace(stage, founders)?;
    external_etcd::wait_idle(stage)?;
    wait_for(stage, "UpToDate", SEED_LIMIT)?;
    let report = writer.end()?;
    tell(NAME, &format!("three etcd machines reimaged: {report:?}"));
    report.check_went_on()?;
    let argument = format!("--quota-backend-bytes={QUOTA}");
    for process in processes(&members)? {
        ensure!(process.contains(&argument), "{process}");
    }

    // For the new addresses of etcd alone, no machine leaves unless somebody approves it.
    hash_to_approve(&cluster)?;
    let writer = cluster.writer()?;
    cluster.edit(&new_argument())?;
    reimage(&cluster, api_servers)?;
    reprovision::wait_idle(&cluster, MACHINES_LIMIT)?;
    stage.wait_for_condition(NAME, "UpToDate", SEED_LIMIT)?;
    let report = writer.end()?;
    tell(NAME, &format!("three API servers reimaged: {report:?}"));
    report.check_went_on()?;
    check_machines(&cluster)
}

/// Boots a spare in place of each founder, which then is the next spare. Returns the machines with the new members.
fn replace(stage: &MachineStage, mut founders: Vec<Arc<Machine>>) -> Result<Vec<Arc<Machine>>> {
    let (mut members, mut spare) = (Vec::new(), 4);
    for generation in 1..=3 {
        let member = format!("{}_{generation}", etcd_machine(spare).0);
        members.push(boot_as(stage, spare, &member)?);
        let released = take_released(stage, "etcdcluster", STATE, &mut founders)?;
        let number = released.name().strip_prefix("etcd-");
        spare = number.context("another name")?.parse()?;
    }
    Ok(members)
}

/// Reimages each of the control plane's machines once. None of them needs a spare.
fn reimage(cluster: &Cluster<'_>, mut machines: Vec<Arc<Machine>>) -> Result<()> {
    let stage = cluster.stage;
    while !machines.is_empty() {
        let machine = take_released(stage, "controlplane", NAME, &mut machines)?;
        let what = format!("the next machine config of {}", machine.name());
        let user_data = block_until(&what, SEED_LIMIT, || stage.user_data(NAME, machine.name()))?;
        machine.reimage(&user_data)?;
        machine.boot()?;
    }
    Ok(())
}

/// Waits until one of these machines is released. Switches it off, because its old disk still works, and gives it back.
fn take_released(
    stage: &MachineStage,
    kind: &str,
    owner: &str,
    machines: &mut Vec<Arc<Machine>>,
) -> Result<Arc<Machine>> {
    let name = wait_released(stage, kind, owner)?;
    let place = machines.iter().position(|machine| machine.name() == name);
    let place = place.with_context(|| format!("{name} was reimaged already"))?;
    let machine = machines.remove(place);
    machine.power_off()?;
    tell(NAME, &format!("{name} was released"));
    let secret = format!("{owner}-{name}");
    let give_back = "seedbed.dev/release-requested-";
    stage.kubectl(&["-n", NAMESPACE, "annotate", "secret", &secret, give_back])?;
    Ok(machine)
}

fn reimaged_etcd() -> Result<Edit> {
    Ok(etcd_cluster(4)?.spec_of(
        "EtcdCluster",
        json!({"rollout": {"strategy": "Reprovision"}}),
    ))
}

validate![reimaged_etcd()?];
