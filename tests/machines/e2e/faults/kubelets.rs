//! Faults of kubelets, and of what restarts them.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use seedbed::machine::AGENT_STATE_FOLDER;
use serde_json::Value;
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::e2e::faults::trial::{LIMIT, Trial};
use crate::e2e::kubelet::{break_kubelets, check_restarted, mend_kubelets, set_max_pods, started};
use crate::e2e::membership::leader;
use crate::e2e::reprovision::wait_failed;

/// The network plugin's configuration, without which a Node is not Ready.
const NETWORK: &str = "/etc/cni/net.d/10-pods.conflist";

/// F7.
pub fn setting_is_wrong(trial: &mut Trial<'_>) -> Result<String> {
    let before = started(&trial.machines)?;
    break_kubelets(&trial.cluster)?;
    let (machine, why) = wait_failed(&trial.cluster, LIMIT)?;
    ensure!(why.contains("/var/lib/kubelet/config.yaml"), "{why}");
    check_restarted(&trial.machines, &before, &machine)?;
    mend_kubelets(&trial.cluster)?;
    Ok(format!("{machine}: {why}"))
}

/// F8.
pub fn node_is_not_ready(trial: &mut Trial<'_>) -> Result<String> {
    // The machine of etcd's leader is changed last.
    let (_, last) = leader(&trial.cluster)?;
    let mut machines = trial.machines.iter();
    let first = machines.find(|machine| machine.name() != last);
    let first = Arc::clone(first.context("there is only one")?);
    first.shell_output(&format!("mv {NETWORK} /root/network"))?;
    block_until("a Node that is not Ready", LIMIT, || {
        let get = ["get", "node", first.name(), "-o", "json"];
        let node: Value = serde_json::from_str(&trial.cluster.kubectl(&get)?)?;
        let is_ready = condition_of(&node, "Ready") == Some("True");
        ensure!(!is_ready, "it is still Ready");
        Ok(())
    })?;
    trial.change()?;
    let seen = trial.wait_said("Held", &[first.name(), "the Node is not Ready"])?;
    let changed = trial.changed()?;
    ensure!(changed == [first.name()], "{changed:?}");
    // containerd notices written files, but not renamed ones.
    first.shell_output(&format!("cat /root/network >{NETWORK}"))?;
    Ok(seen)
}

/// F49.
pub fn nothing_runs_from_var(trial: &mut Trial<'_>) -> Result<String> {
    let machine = Arc::clone(&trial.machines[0]);
    let folder = AGENT_STATE_FOLDER;
    machine.shell_output(&format!(
        "mount --bind {folder} {folder} && mount -o remount,bind,noexec {folder}"
    ))?;
    set_max_pods(&trial.cluster, 98)?;
    let (taken_back, why) = wait_failed(&trial.cluster, LIMIT)?;
    ensure!(taken_back == machine.name(), "{taken_back}: {why}");
    ensure!(why.contains("journalctl -u seedbed-kubelet"), "{why}");
    machine.shell_output(&format!("umount --lazy {folder}"))?;
    trial.approve()?;
    Ok(format!("{taken_back}: {why}"))
}

/// F55.
pub fn systemd_stands_still(trial: &mut Trial<'_>) -> Result<String> {
    let machine = Arc::clone(&trial.machines[0]);
    machine.signal_systemd(Signal::STOP)?;
    set_max_pods(&trial.cluster, 97)?;
    let (taken_back, why) = wait_failed(&trial.cluster, LIMIT)?;
    machine.signal_systemd(Signal::CONT)?;
    ensure!(taken_back == machine.name(), "{taken_back}: {why}");
    trial.approve()?;
    Ok(format!("{taken_back}: {why}"))
}
