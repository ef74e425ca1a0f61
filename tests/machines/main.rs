//! Tests of the testbed, of the image, and of user data on machines that boot it.
#![allow(
    clippy::disallowed_methods,
    clippy::exit,
    clippy::large_futures,
    clippy::print_stderr,
    clippy::print_stdout,
    clippy::too_many_lines,
    clippy::unwrap_used,
    reason = "a test fails by panicking, waits for real processes, and reads best in one piece"
)]

#[path = "../support/ignition.rs"]
mod ignition;
#[path = "../support/user_data.rs"]
mod user_data;

mod image_build;
mod machine_config_boots;
mod release_build;
mod stock_system;
mod testbed_interrupt;
mod testbed_machines;
mod testbed_ready_made;
mod testbed_selftest;
