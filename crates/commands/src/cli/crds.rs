//! `seedbed crds`.

use std::io::{self, Write};

use seedbed_core::crd::all_crds;
use seedbed_core::yaml::to_yaml;

/// Prints all CustomResourceDefinitions as one YAML stream.
pub fn print() -> io::Result<()> {
    let mut out = io::stdout().lock();
    for crd in all_crds() {
        writeln!(out, "---")?;
        out.write_all(to_yaml(&crd).map_err(io::Error::other)?.as_bytes())?;
    }
    Ok(())
}
