//! Today's program opens what earlier commits have stored. README.md in this folder describes the fixtures.
#![allow(
    clippy::disallowed_methods,
    clippy::large_futures,
    clippy::too_many_lines,
    clippy::unwrap_used,
    reason = "a test fails by panicking, waits for real processes, and reads best in one piece"
)]

#[path = "../support/audit.rs"]
mod audit;
#[path = "../support/minimal.rs"]
mod minimal;
#[path = "../support/operator.rs"]
mod operator;
#[path = "../support/seed_stage.rs"]
mod seed_stage;
#[path = "../support/user_data.rs"]
mod user_data;

mod capture;
mod chart;
mod clusters;
mod pki_folder;
mod saved;
mod site;

use std::path::PathBuf;

use testbed::checkout;

/// Today's program.
const PROGRAM: &str = env!("CARGO_BIN_EXE_seedbed");

/// Every format, with the folder of its fixtures.
fn formats() -> impl Iterator<Item = (u8, PathBuf)> {
    include_str!("commits").lines().map(|line| {
        let (format, _commit) = line.split_once(' ').unwrap();
        let folder = checkout().join("tests/formats").join(format);
        (format.parse().unwrap(), folder)
    })
}
