//! Has the kubelet register again after its Node was deleted.

use super::changes::ChangeError;
use super::journal::Journal;
use super::{Settings, host};
use crate::machine::Refusal;
use crate::machine::node::REGISTER;

pub(super) fn register(settings: &Settings, machine: &[u8]) -> Result<(), ChangeError> {
    if machine != settings.machine.as_bytes() {
        return Err(Refusal::OtherMachine(settings.machine.clone()).into());
    }
    if let Some(other) = Journal::read(&settings.state, &[]).restarting() {
        return Err(Refusal::Busy(other.name.clone()).into());
    }
    host::ensure_idle(settings)?;
    tracing::info!("restarting the kubelet and its pods, because the Node is gone");
    Ok(host::order(settings, REGISTER).map(drop)?)
}
