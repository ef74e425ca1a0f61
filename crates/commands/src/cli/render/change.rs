//! What has changed on a machine since the last run.

use std::fmt::Write;

use seedbed_core::machine::{MachineSpec, ReadError};

/// The changes in lines for people; empty if the revision is the same.
pub(super) fn since(last: Result<MachineSpec, ReadError>, now: &MachineSpec) -> String {
    let last = match last {
        Ok(last) if last.revision == now.revision => return String::new(),
        Ok(last) => last,
        Err(error) => {
            return format!("  cannot be compared with the last run, whose JSON {error}\n");
        }
    };
    let difference = now.difference(&last);
    let mut text = String::new();
    for (what, paths) in [
        ("added", &difference.added),
        ("changed", &difference.changed),
        ("removed", &difference.removed),
    ] {
        for path in paths {
            let _ = writeln!(text, "  {what} {path}");
        }
    }
    let _ = writeln!(
        text,
        "  to apply on a running machine: {}",
        difference.impact
    );
    text
}
