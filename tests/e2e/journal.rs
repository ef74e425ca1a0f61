//! What an agent has noted on its machine.

use std::fs;

use anyhow::Result;
use seedbed::machine::AGENT_STATE_FOLDER;
use serde_json::Value;
use testbed::machine::Machine;

/// The last change with a restart, from the journal of a machine's agent.
pub fn last_change(machine: &Machine) -> Result<Value> {
    let notes = machine.file(&format!("{AGENT_STATE_FOLDER}/journal.json"));
    let mut notes: Value = serde_json::from_slice(&fs::read(notes)?)?;
    Ok(notes["restart"].take())
}

/// Whether such a change has steps that its agent has not noted as done.
pub fn is_at_work(change: &Value) -> bool {
    let steps = change["steps"].as_array();
    steps.is_some_and(|steps| !steps.is_empty())
}
