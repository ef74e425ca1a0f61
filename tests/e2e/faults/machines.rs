//! Faults of whole machines, and of their network.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use testbed::firewall;
use testbed::machine::Machine;

use crate::faults::agents;
use crate::faults::trial::Trial;

/// Each of the three machines is interrupted in another way while its scheduler restarts, and ends its change.
pub fn interruptions(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    for interrupt in [kill_the_agent, restart_containerd, cut_the_power] {
        let machine = trial.begun()?;
        interrupt(&machine)?;
        trial.wait_changed(&machine)?;
    }
    Ok(())
}

/// F1. The next agent goes on.
fn kill_the_agent(machine: &Machine) -> Result<()> {
    agents::kill(machine)
}

/// F56.
fn restart_containerd(machine: &Machine) -> Result<()> {
    machine
        .exec(&["systemctl", "restart", "containerd"])
        .map(drop)
}

/// F11. Its etcd member is the same afterwards.
fn cut_the_power(machine: &Machine) -> Result<()> {
    machine.power_off()?;
    machine.boot()
}

/// F12. Nobody reaches the API server of the last machine. That machine is the first one, and no other one begins before it
/// answers.
pub fn api_server_is_silent(trial: &mut Trial<'_>) -> Result<()> {
    // Without the fault, this machine would not be the first one.
    let machine = Arc::clone(&trial.machines[2]);
    firewall::filter(machine.namespace(), ["in iif eth0 tcp dport 6443 drop"])?;
    trial.change()?;
    trial.wait_changed(&*trial.begun()?)?;
    // Longer than the next machine would take to begin.
    std::thread::sleep(Duration::from_secs(20));
    trial.is_in("Rolling", &[machine.name(), "to answer after its restart"])?;
    let changed = trial.changed()?;
    ensure!(changed == [machine.name()], "{changed:?}");
    firewall::heal(machine.namespace())
}

/// F32. Nobody reaches the etcd member of a machine. That machine goes first, and the others wait.
pub fn member_is_cut_off(trial: &mut Trial<'_>) -> Result<()> {
    let machine = Arc::clone(&trial.machines[2]);
    let rules = [
        "in iif eth0 tcp dport { 2379, 2380 } drop",
        "out oif eth0 tcp dport 2380 drop",
    ];
    firewall::filter(machine.namespace(), rules)?;
    trial.wait_false("EtcdHealthy")?;
    trial.change()?;
    // Its restart costs no quorum, and new files may repair it.
    let first = trial.begun()?;
    ensure!(first.name() == machine.name(), "{} began", first.name());
    // Longer than a change takes on a healthy machine.
    std::thread::sleep(Duration::from_secs(60));
    let changed = trial.changed()?;
    ensure!(changed == [machine.name()], "{changed:?}");
    firewall::heal(machine.namespace())?;
    trial.wait_changed(&machine)
}
