//! Faults of whole machines, and of their network.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use testbed::firewall;

use crate::faults::trial::Trial;

/// F11.
pub fn power_is_cut(trial: &mut Trial<'_>) -> Result<String> {
    trial.change()?;
    let machine = trial.begun()?;
    machine.power_off()?;
    machine.boot()?;
    trial.wait_changed(&machine)?;
    let name = machine.name();
    Ok(format!("the agent of {name} has ended it after the boot"))
}

/// F12.
pub fn api_server_is_silent(trial: &mut Trial<'_>) -> Result<String> {
    // Without the fault, this machine would not be the first one.
    let machine = Arc::clone(&trial.machines[2]);
    firewall::filter(machine.namespace(), ["in iif eth0 tcp dport 6443 drop"])?;
    trial.change()?;
    let seen = trial.wait_said("Rolling", &[machine.name(), "to answer after its restart"])?;
    let changed = trial.changed()?;
    ensure!(changed == [machine.name()], "{changed:?}");
    firewall::heal(machine.namespace())?;
    Ok(seen)
}

/// F13.
pub fn another_power_is_cut(trial: &mut Trial<'_>) -> Result<String> {
    trial.change()?;
    let machine = trial.begun()?;
    let mut others = trial.machines.iter();
    let other = others.find(|other| other.name() != machine.name());
    let other = other.context("no other machine")?;
    other.power_off()?;
    trial.wait_changed(&machine)?;
    let seen = trial.wait_said("Held", &[])?;
    let changed = trial.changed()?;
    ensure!(changed == [machine.name()], "{changed:?}");
    other.boot()?;
    Ok(format!("{} has ended it; {seen}", machine.name()))
}

/// F32.
pub fn member_is_cut_off(trial: &mut Trial<'_>) -> Result<String> {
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
    trial.wait_changed(&machine)?;
    Ok(format!(
        "{} went first, and the others waited",
        machine.name()
    ))
}

/// F56.
pub fn containerd_restarts(trial: &mut Trial<'_>) -> Result<String> {
    trial.change()?;
    let machine = trial.begun()?;
    machine.exec(&["systemctl", "restart", "containerd"])?;
    trial.wait_changed(&machine)?;
    Ok(format!("{} has ended it", machine.name()))
}
