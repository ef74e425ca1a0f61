//! Faults of whole machines, and of their network.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use testbed::firewall;

use crate::faults::trial::Trial;

/// F11. A machine loses its power while its scheduler restarts, and boots again. Its agent goes on, and its etcd member is the
/// same as before.
pub fn power_is_cut(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    let machine = trial.begun()?;
    machine.power_off()?;
    machine.boot()?;
    trial.wait_changed(&machine)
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

/// F56. containerd restarts while a scheduler does. The machine ends its change.
pub fn containerd_restarts(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    let machine = trial.begun()?;
    machine.exec(&["systemctl", "restart", "containerd"])?;
    trial.wait_changed(&machine)
}
