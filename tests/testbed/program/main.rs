//! The testbed as a program: `cargo run -p seedbed-demo -- help`.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "it measures time and prints results"
)]

use std::process::ExitCode;

use tikv_jemallocator::Jemalloc;
use zeroizing_alloc::ZeroAlloc;

#[path = "../../support/agent_files.rs"]
mod agent_files;
mod bench;
mod cli;
mod demo;
mod demo_dashboard;
#[path = "../../support/minimal.rs"]
mod minimal;
#[path = "../../support/user_data.rs"]
mod user_data;

/// As in `src/main.rs`, because some benchmarks run Seedbed's code in this process.
#[global_allocator]
static ALLOCATOR: ZeroAlloc<Jemalloc> = ZeroAlloc(Jemalloc);

fn main() -> ExitCode {
    match cli::run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            testbed::progress::say(&format!("error: {e:#}"));
            ExitCode::FAILURE
        }
    }
}
