//! The agents on machines: their image and their process.

use std::fs;
use std::path::Path;
use std::time::UNIX_EPOCH;

use anyhow::Result;
use serde_json::{Value, json};

use super::images;
use super::machine::Machine;
use super::stage::program;
use super::state::StateDir;

/// The image of the agent.
pub const IMAGE: &str = "seedbed.dev/testbed/seedbed:1";

/// `spec.agent` for machines with the image from [`bring_image`].
pub fn enabled() -> Value {
    json!({"enabled": true, "image": IMAGE})
}

/// The ID of the agent's process. The name would not do: other processes of a machine run the same program.
pub fn process(machine: &Machine) -> Result<u32> {
    let found = machine.exec(&["pgrep", "--full", "^[^ ]*seedbed agent "])?;
    Ok(found.trim().parse()?)
}

/// What the kernel says about the agent's process, such as its memory.
pub fn process_status(machine: &Machine) -> Result<String> {
    machine.exec(&["cat", &format!("/proc/{}/status", process(machine)?)])
}

/// Imports the agent's image on a machine, so that no registry is needed.
pub fn bring_image(state: &StateDir, machine: &Machine) -> Result<()> {
    bring_image_of(state, machine, &program()?, IMAGE)
}

/// The same for another program, under another name.
pub fn bring_image_of(
    state: &StateDir,
    machine: &Machine,
    program: &Path,
    image: &str,
) -> Result<()> {
    let built = fs::metadata(program)?.modified()?;
    let stamp = built.duration_since(UNIX_EPOCH)?.as_nanos();
    // Made once for all machines.
    let archive = state.join(format!("seedbed-{stamp}.tar"));
    if !archive.exists() {
        images::agent::write(&archive, program, image)?;
    }
    machine.import_images(&archive)
}
