//! End-to-end tests with real components: plain servers with SSH, or a seed with the operator as the chart installs it, and machines
//! that boot from their Secrets with cloud-init.
//!
//! Each test has its own network and machines. `.config/nextest.toml` says which suite runs which tests, and how many run at once;
//! `cargo test` knows no such limit. Some have longer parts that only `make soak` runs.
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

#[path = "../support/agent_files.rs"]
mod agent_files;
#[path = "../support/audit.rs"]
mod audit;
#[path = "../support/kstatus.rs"]
mod kstatus;
#[path = "../support/markdown.rs"]
mod markdown;
#[path = "../support/minimal.rs"]
mod minimal;
#[path = "../support/status_rules.rs"]
mod status_rules;
#[path = "../support/user_data.rs"]
mod user_data;

#[macro_use]
mod journey;
#[macro_use]
mod manifest;

mod adopted;
mod cilium;
mod cluster;
mod conformance;
mod converged;
mod earlier_build;
mod edits;
mod endpoints;
mod etcd;
mod etcd_reimaged;
mod external_etcd;
mod faults;
mod gitops;
mod in_place;
mod journal;
mod kills;
mod kubelet;
mod layouts;
mod leaving;
mod main_job;
mod manual;
mod membership;
mod minor_releases;
mod next_release;
mod node_pools;
mod older_release;
mod operate;
mod operator_killed;
mod outcome;
mod pods;
mod provision;
mod renewal;
mod repair;
mod reprovision;
mod rescue;
mod restore;
mod separate_seed;
mod site;
mod stage;
mod temporary_seed;
mod upgrade;
mod watch;
mod worker;
mod workloads;
