//! Machines reboot and are reimaged, one after another. Unlike a virtual IP, a load balancer keeps the connections to the other
//! machines, so no request may fail.

use std::sync::Arc;

use anyhow::{Result, ensure};
use testbed::agent::bring_image;
use testbed::clients::{Changes, SOME};
use testbed::machine::Machine;
use testbed::stage::NAMESPACE;
use testbed::wait::{Hopeless, block_until};

use super::NAME;
use super::members::{boot_next, list_machines};
use crate::cluster::Cluster;
use crate::edits;
use crate::kills;
use crate::reprovision::{check_machines, give_back, new_argument, wait_idle};
use crate::stage::{MACHINES_LIMIT, tell};

pub fn reboots(cluster: &Cluster) -> Result<()> {
    let (operator, load) = (cluster.stage.operator("seedbed-0")?, cluster.load(&SOME)?);
    reboot_all(cluster, &cluster.serving()?)?;
    load.end()?.check_nothing_failed(Changes::rollouts(1))?;
    operator.process().stop()
}

/// A machine of the testbed stays off after a reboot, so this switches it on as its firmware would.
fn reboot_all(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let reboot = ["reboot", &cluster.name, "-n", NAMESPACE];
    tell(&cluster.name, &cluster.stage.seedbed(&reboot)?);
    let mut rebooted = Vec::new();
    block_until("all machines to reboot", MACHINES_LIMIT, || {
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
    wait_idle(cluster, MACHINES_LIMIT)?;
    rebooted.sort_unstable();
    ensure!(rebooted == ["cp-1", "cp-2", "cp-3"], "{rebooted:?}");
    Ok(())
}

/// Agents stop each API server before its member is removed. The released machine is the next spare.
pub fn reimaged(cluster: &Cluster) -> Result<()> {
    kills::with_an_operator(cluster.stage, NAME, |stage| {
        list_machines(cluster, 4)?;
        cluster.edit(&edits::by_reimaging())?;
        wait_idle(cluster, MACHINES_LIMIT)?;
        let (load, mut booted) = (cluster.load(&SOME)?, Vec::new());
        cluster.edit(&new_argument())?;
        for _ in 0..3 {
            bring_image(&stage.state, &*boot_next(cluster, &mut booted)?)?;
            give_back(cluster)?;
        }
        wait_idle(cluster, MACHINES_LIMIT)?;
        load.end()?.check_nothing_failed(Changes::rollouts(1))?;
        ensure!(cluster.etcd_status()?["replicas"] == 3);
        check_machines(cluster)
    })
}
