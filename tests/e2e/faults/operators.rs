//! Faults of the operator.

use std::mem;

use anyhow::{Result, ensure};
use rustix::process::Signal;
use testbed::wait::block_until;

use crate::faults::trial::{LIMIT, Trial};

/// F15. The operator stands still, another one takes over, and the first one comes back. The first one ends, and the other one
/// goes on.
pub fn two_at_once(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    trial.begun()?;
    trial.operator.process().signal(Signal::STOP)?;
    let second = trial.start_replica()?;
    block_until("the other replica to lead", LIMIT, || {
        ensure!(second.leads()?, "it does not lead yet");
        Ok(())
    })?;
    let first = mem::replace(&mut trial.operator, second);
    first.process().signal(Signal::CONT)?;
    block_until("the first one to end", LIMIT, || {
        ensure!(!first.process().is_running(), "it still runs");
        Ok(())
    })?;
    Ok(())
}
