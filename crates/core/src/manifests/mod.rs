//! The files of a control-plane, etcd or worker machine, as kubeadm of the same version writes them.
//!
//! Pure: the same control plane, certificates and founding give the same bytes. Never fills in a default, because
//! `resolve` has done that. Never skips a file because an input is missing, but returns a [`ManifestError`]. A new flag
//! goes into its component's file and a new file on the node into `files`, each with its golden file and the comparison
//! with kubeadm.

mod agent;
pub mod api_server_files;
mod apiserver;
mod arg_needs;
mod arg_owner;
mod args;
mod controller_manager;
mod env_source;
mod error;
mod etcd;
mod etcd_machine;
mod faults;
mod files;
mod flag_texts;
mod flag_values;
mod forbidden;
mod known_flags;
mod kubeconfig;
mod kubelet;
pub(crate) mod listeners;
mod mounted;
mod node_masks;
mod os_preparation;
mod patches;
mod place;
mod pod;
mod ports;
pub(crate) mod repeats;
mod scheduler;
mod setting_rules;
mod settings;
mod volumes;
mod worker;
mod written;

pub use agent::AgentCredentials;
pub use apiserver::api_server_settings;
pub(crate) use apiserver::{pod_ranges, service_ranges};
pub(crate) use arg_needs::{election_fault, unconfigured_plugin};
pub use arg_owner::ArgOwner;
pub(crate) use args::kubelet_value;
pub use args::parse_go_bool;
pub use controller_manager::{controller_manager_signs, signing_argument};
pub(crate) use env_source::env_source_faults;
pub use error::ManifestError;
pub(crate) use error::cannot_apply;
pub use etcd_machine::{check_etcd_patches, etcd_machine_files};
pub(crate) use files::unmounted_outputs;
pub use files::{check_patches, machine_files};
pub use forbidden::{ForbiddenArg, forbidden_arg, forbidden_env, rival_args, static_pods_fault};
pub(crate) use known_flags::{
    flag_check, flag_faults, gate_faults, in_every_release, kubeadm_gate_fault,
};
#[doc(hidden)]
pub use kubeconfig::kubeconfig_with;
pub use kubeconfig::{
    Kubeconfig, KubeconfigCa, KubeconfigClient, bootstrap_kubeconfig, client_kubeconfig,
    cluster_info, kubeconfig,
};
pub use kubelet::kubelet_configuration;
#[doc(hidden)]
pub use kubelet::signs_itself;
pub(crate) use kubelet::{
    LOCAL_CRI_SOCKET, dns_address, serves_issued_certificate, unpatched_faults,
};
pub(crate) use mounted::{can_write, has_patched_container, member_sees, missing_file, sees};
pub(crate) use node_masks::node_mask_faults;
#[doc(hidden)]
pub use patches::canonical_quantity;
pub use patches::{MERGE_KEYS, MergeKeys, patched_daemon_set, patched_deployment, strategic_merge};
pub(crate) use place::LOCAL_MODE;
pub use place::scheduler_folder;
pub use pod::{merge_envs, normal_env};
pub(crate) use ports::{control_plane_clash, etcd_machine_clash, worker_clash};
pub(crate) use setting_rules::kube_proxy_faults;
pub(crate) use volumes::CA_CERTIFICATES;
pub use worker::worker_files;
pub(crate) use written::Unmounted;
#[doc(hidden)]
pub use {arg_needs::read_by, kubelet::overlay};

// Paths that earlier releases had.
#[doc(hidden)]
pub use crate::machine::NodeFile;

#[cfg(test)]
pub(crate) mod tests;
