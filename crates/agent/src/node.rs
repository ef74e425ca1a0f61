//! Has the kubelet register again after its Node was deleted, or restart after a restore.

use super::changes::ChangeError;
use super::journal::Journal;
use super::{Settings, host};
use crate::machine::Refusal;
use crate::machine::node::REGISTER;

pub(super) fn register(settings: &Settings, machine: &[u8]) -> Result<(), ChangeError> {
    check(settings, machine)?;
    tracing::info!("restarting the kubelet and its pods, because the Node is gone");
    Ok(host::order(settings, REGISTER).map(drop)?)
}

pub(super) fn restart_kubelet(settings: &Settings, machine: &[u8]) -> Result<(), ChangeError> {
    check(settings, machine)?;
    tracing::info!("restarting the kubelet, because the cluster has gone back to a backup");
    // A kubelet that somebody has stopped stays so. It reads everything anew when it starts.
    let command = "systemctl --no-block try-restart kubelet";
    Ok(host::order(settings, command).map(drop)?)
}

fn check(settings: &Settings, machine: &[u8]) -> Result<(), ChangeError> {
    if machine != settings.machine.as_bytes() {
        return Err(Refusal::OtherMachine(settings.machine.clone()).into());
    }
    if let Some(other) = Journal::read(&settings.state, &[]).restarting() {
        return Err(Refusal::Busy(other.name.clone()).into());
    }
    host::ensure_idle(settings)
}
