//! Tests on a real seed: an API server, and the operator beside it.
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

#[path = "../support/audit.rs"]
mod audit;
#[path = "../support/control_plane.rs"]
mod fixture;
#[path = "../support/golden.rs"]
mod golden;
#[path = "../support/minimal.rs"]
mod minimal;
#[path = "../support/operator.rs"]
mod operator;
#[path = "../support/operator_objects.rs"]
mod operator_objects;
#[path = "../support/operator_scan.rs"]
mod operator_scan;
#[path = "../../fuzz/support/render.rs"]
mod render;
#[path = "../support/sample_configs.rs"]
mod sample_configs;
#[path = "../support/seed_stage.rs"]
mod seed_stage;
#[path = "../support/status_states.rs"]
mod status_states;
#[path = "../support/user_data.rs"]
mod user_data;

mod backups;
mod chart;
mod crd_admission;
mod diff_cli;
mod etcd_keyspaces;
mod firewall;
mod hostile_inputs;
mod join_security;
mod lease;
mod operator_seed;
mod operator_seed_faults;
mod plan_cli;
mod proxies;
mod status_cli;
mod workload_apply;
