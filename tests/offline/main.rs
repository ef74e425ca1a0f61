//! Tests that need only this checkout: layout, documentation, CRDs, rendering, golden files.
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

#[path = "../support/contents.rs"]
mod contents;
#[path = "../support/golden.rs"]
mod golden;
#[path = "../support/kstatus.rs"]
mod kstatus;
#[path = "../support/markdown.rs"]
mod markdown;
#[path = "../support/minimal.rs"]
mod minimal;
#[path = "../support/status_rules.rs"]
mod status_rules;
#[path = "../support/status_states.rs"]
mod status_states;
#[path = "../support/user_data.rs"]
mod user_data;

mod audit_policy;
mod bounds;
mod cis;
mod conditions;
mod crds;
mod credentials;
mod diff_cli;
mod docs;
mod examples;
mod failed_requests;
mod fuzz_replay;
mod generated;
mod import_cli;
mod kubectl_commands;
mod layout;
mod machine;
mod machine_config;
mod manifests_golden;
mod metrics;
mod operator_cli;
mod plan_cli;
mod pod_check_cli;
mod presets;
mod public_paths;
mod render_cli;
mod status_texts;
