//! A running etcd on its own machines gets a new argument. One member after another restarts, and the control plane that uses
//! it notices nothing.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::agent::{self, bring_image};
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::stage::{NAMESPACE, check_up_to_date};
use testbed::wait::block_until;

use crate::external_etcd::{STATE, boot_as, by_reference, etcd_cluster, etcd_machine, wait_for};
use crate::stage::{self, MACHINES_LIMIT, MachineStage, SEED_LIMIT, tell};
use crate::{etcd, kills};

/// Name of the control plane.
const NAME: &str = "over-etcd";
/// Longest wait for a change of three members, one after another, during which the operator may be killed several times.
const LIMIT: Duration = Duration::from_secs(15 * 60);
/// Twice etcd's default.
pub(super) const QUOTA: &str = "4294967296";

#[test]
fn members_get_a_new_argument_while_a_control_plane_writes() {
    stage::run_alone(|stage| kills::with_an_operator(stage, STATE, changed));
}

fn changed(stage: &MachineStage) -> Result<()> {
    let mut object = etcd_cluster(3);
    object["spec"]["agent"] = agent::enabled();
    object["spec"]["rollout"] = json!({"strategy": "InPlace"});
    stage.apply_object(&object)?;
    wait_for(stage, "MachineConfigsPublished", SEED_LIMIT)?;
    let boot = |number| boot_as(stage, number, &etcd_machine(number).0);
    let machines: Vec<Arc<Machine>> = (1..=3).map(boot).collect::<Result<_>>()?;
    wait_for(stage, "Ready", MACHINES_LIMIT)?;
    for machine in &machines {
        bring_image(&stage.state, machine)?;
    }
    wait_for(stage, "AgentsConnected", MACHINES_LIMIT)?;
    wait_idle(stage)?;

    let cluster = stage.apply_with(NAME, |object| by_reference(object, 1))?;
    stage.wait_for_condition(NAME, "MachineConfigsPublished", SEED_LIMIT)?;
    let api = stage.provision(NAME, "cp-1", Ipv4Addr::new(198, 18, 0, 11))?;
    api.boot()?;
    cluster.wait_ready()?;

    let (members, processes) = (members(&machines)?, processes(&machines)?);
    let load = cluster.load(&SOME)?;
    object["spec"]["extraArgs"] = json!([{"name": "quota-backend-bytes", "value": QUOTA}]);
    stage.apply_object(&object)?;
    wait_idle(stage)?;
    let seen = load.end()?;
    tell(NAME, &stage.seedbed(&["plan", STATE, "-n", NAMESPACE])?);
    tell(NAME, &format!("three members restarted: {seen:?}"));
    seen.check_nothing_failed(Changes::rollouts(1))?;

    let now = self::processes(&machines)?;
    let argument = format!("--quota-backend-bytes={QUOTA}");
    for (before, now) in processes.iter().zip(&now) {
        ensure!(
            !before.contains(&argument) && now.contains(&argument),
            "{now}"
        );
    }
    let after = self::members(&machines)?;
    ensure!(members == after, "before: {members:?}, now: {after:?}");
    Ok(())
}

/// Waits until every machine is up to date.
pub(super) fn wait_idle(stage: &MachineStage) -> Result<()> {
    block_until("etcd's machines to be up to date", LIMIT, || {
        check_up_to_date(&stage.get("etcdcluster", STATE)?)
    })
}

/// Name, ID and cluster ID of each member.
fn members(machines: &[Arc<Machine>]) -> Result<Vec<[String; 3]>> {
    let members = etcd::members(&machines[0])?.into_iter();
    let members = members.map(|member| [member.name, member.id, member.cluster_id]);
    Ok(members.collect())
}

/// The command line of etcd on each machine.
pub(super) fn processes(machines: &[Arc<Machine>]) -> Result<Vec<String>> {
    let arguments = r"tr '\0' ' ' </proc/$(pgrep --exact etcd)/cmdline";
    let machines = machines.iter();
    machines
        .map(|machine| machine.exec(&["sh", "-c", arguments]))
        .collect()
}
