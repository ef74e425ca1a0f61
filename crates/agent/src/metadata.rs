//! Keeps pods from the metadata service, or lets them reach it again. systemd runs the command on the host.

use std::fs;

use jiff::Timestamp;

use super::changes::ChangeError;
use super::journal::Journal;
use super::{Settings, disk, host};
use crate::machine::Refusal;
use crate::machine::metadata::{ADDRESSES, DROP_IN, MetadataOrder, MetadataReport, command};

/// Files in the state folder with the last output of each command.
const BLOCKED: &str = "metadata-blocked";
const ALLOWED: &str = "metadata-allowed";

/// The operator repeats its order, and the command runs again every few minutes, which restores rules that somebody has deleted.
pub(super) fn take(
    settings: &Settings,
    order: &MetadataOrder,
    now: Timestamp,
) -> Result<MetadataReport, ChangeError> {
    if order.machine != settings.machine {
        return Err(Refusal::OtherMachine(settings.machine.clone()).into());
    }
    if let Some(other) = Journal::read(&settings.state, &[]).restarting() {
        return Err(Refusal::Busy(other.name.clone()).into());
    }
    host::ensure_idle(settings)?;
    let (note, outdated, addresses) = if order.blocked {
        (BLOCKED, ALLOWED, &ADDRESSES[..])
    } else {
        (ALLOWED, BLOCKED, &[][..])
    };
    disk::unless_missing(fs::remove_file(settings.state.join(outdated)))?;
    let output = host::noted(settings, note, &command(addresses, DROP_IN), false, now);
    Ok(MetadataReport::of(output.as_deref()))
}
