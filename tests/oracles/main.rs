//! Files that real programs read or write: kubeadm, cloud-init, Ignition.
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

#[path = "../support/certificates.rs"]
mod certificates;
#[path = "../support/cloud_init.rs"]
mod cloud_init;
#[path = "../support/contents.rs"]
mod contents;
#[path = "../support/file_differences.rs"]
mod file_differences;
#[path = "../support/first_boot.rs"]
mod first_boot;
#[path = "../support/control_plane.rs"]
mod fixture;
#[path = "../support/ignition.rs"]
mod ignition;
#[path = "../support/kubeadm.rs"]
mod kubeadm;
#[path = "../support/kubeadm_config.rs"]
mod kubeadm_config;
#[path = "../support/minimal.rs"]
mod minimal;
#[path = "../support/sample_configs.rs"]
mod sample_configs;

mod cloud_init_schema;
mod configuration_types;
mod ignition_schema;
mod json_schemas;
mod known_flags;
mod kubeadm_cas;
mod kubeadm_files;
mod kubeadm_import;
mod kubeadm_objects;
mod kubeadm_patches;
mod kubeadm_pki;
mod kubeadm_random;
mod kubeadm_versions;
mod kubeadm_workers;
mod machine_config_formats;
mod setting_rules;
mod strategic_merge;
mod yaml_scalars;
