//! Faults of agents, and of what they need.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use seedbed::machine::{AGENT_STATE_FOLDER as NOTES, MachinePod};
use testbed::agent;
use testbed::machine::Machine;
use testbed::wait::block_until;

use crate::faults::trial::{LIMIT, Trial};
use crate::journal::{is_at_work, last_change};
use crate::reprovision::wait_idle;

/// F2. The agent is killed between the rename of a manifest and its note of that. The next agent does not write it again, and
/// the scheduler restarts once. An agent notes a manifest once its pod has answered, which takes many seconds.
pub fn killed_before_its_note(trial: &mut Trial<'_>) -> Result<()> {
    trial.change()?;
    let machine = block_until("a new manifest", LIMIT, || {
        let changed = trial.changed()?;
        let mut machines = trial.machines.iter();
        let found = machines.find(|machine| changed.contains(&machine.name()));
        found.cloned().context("no machine has it")
    })?;
    let version = || -> Result<(u64, i64, i64)> {
        let found = fs::metadata(machine.file(&MachinePod::Scheduler.manifest()))?;
        Ok((found.ino(), found.mtime(), found.mtime_nsec()))
    };
    let first = version()?;
    kill(&machine)?;
    ensure!(is_at_work(&last_change(&machine)?), "it had noted the step");

    let pgrep = ["pgrep", "--full", trial.argument.trim_start_matches('-')];
    let mut schedulers = BTreeSet::new();
    block_until("the next agent to end the change", LIMIT, || {
        // pgrep fails if it finds none.
        let found = machine.exec(&pgrep).unwrap_or_default();
        schedulers.extend(found.lines().map(str::to_owned));
        ensure!(!is_at_work(&last_change(&machine)?), "it is at work");
        Ok(())
    })?;
    trial.wait_changed(&machine)?;
    ensure!(version()? == first, "the manifest was written again");
    ensure!(schedulers.len() == 1, "new schedulers: {schedulers:?}");
    Ok(())
}

/// F4. The disk of an agent is full. Nothing begins on its machine before there is room, and the message says why.
pub fn disk_is_full(trial: &mut Trial<'_>) -> Result<()> {
    with_bad_disk(trial, 1, ["size=1m", "size=300m"], "Held", "MiB")
}

/// F4. The disk of an agent is read-only. Nothing begins on its machine before it can be written, and the message says why.
pub fn disk_is_read_only(trial: &mut Trial<'_>) -> Result<()> {
    with_bad_disk(trial, 2, ["ro", "rw"], "Rolling", "Read-only file system")
}

/// Gives an agent a disk of its own for its state. The first mount option breaks it, and the second one repairs it. In
/// between, the rollout has to be in this `phase` and say `why`. Each fault takes another machine, because a kubelet waits
/// twice as long each time its agent is killed.
fn with_bad_disk(
    trial: &mut Trial<'_>,
    index: usize,
    [spoil, mend]: [&str; 2],
    phase: &str,
    why: &str,
) -> Result<()> {
    let machine = Arc::clone(&trial.machines[index]);
    let mount = format!("mount -t tmpfs -o size=300m,mode=700 agent {NOTES}");
    remount(&machine, &mount)?;
    let change = |option: &str| {
        let command = format!("mount -o remount,{option} {NOTES}");
        machine.shell_output(&command)
    };
    change(spoil)?;
    trial.change()?;
    trial.wait_for(phase, &[machine.name(), why])?;
    let changed = trial.changed()?;
    ensure!(!changed.contains(&machine.name()), "{changed:?}");
    change(mend)?;
    wait_idle(&trial.cluster, LIMIT)?;
    remount(&machine, &format!("umount --lazy {NOTES}"))
}

/// Mounts or unmounts a disk for an agent's state, and copies the state: without it, the agent would not know what it has
/// written.
fn remount(machine: &Machine, command: &str) -> Result<()> {
    machine.shell_output(&format!(
        "set -e; cp -a {NOTES} /run/notes; {command}; cp -a /run/notes/. {NOTES}; rm -r /run/notes"
    ))?;
    // The agent's container keeps the mounts from its start.
    kill(machine)
}

/// Kills the agent of a machine, and waits for the next one.
pub fn kill(machine: &Machine) -> Result<()> {
    let before = agent::process(machine)?;
    machine.shell_output(&format!("kill -KILL {before}"))?;
    block_until("the next agent", LIMIT, || {
        let now = agent::process(machine)?;
        ensure!(now != before, "it has not ended");
        Ok(())
    })
}
