//! What kubeadm's post-init phases create in a workload cluster, so that a stock `kubeadm join` and every tool that expects a
//! kubeadm cluster work.
//!
//! [`desired_objects`] and [`node_marks()`] are pure. They return the objects and the marks of Nodes that kubeadm of the same
//! version makes. [`apply()`] and [`mark_nodes`] bring these into the cluster and keep them there, without a single write while
//! nothing differs. [`client`] connects to the API server of one machine.
//!
//! For node pools, this module writes bootstrap tokens (`tokens`), answers the certificate requests of machines that join and
//! stores the certificates that the operator signs (`requests`), and removes Nodes (`turn`, `drain` by the rules in `drain_rules`,
//! and `removal`). Other modules decide which tokens, answers and Nodes. `restarts` says when evictions and CoreDNS wait for kube-proxy.
//!
//! Before static pods restart with other images, kubelets pull these (`prepull`). Between two machines, every API server has to
//! accept writes (`writes`), and a controller manager and a scheduler have to lead (`leaders`).
//!
//! `addon_client` applies the manifests of users, `system_pods` finds those that do not run, and `dns` whether CoreDNS is spread.
//! `pod_check` tries on each Node what any pod needs, `firewall` keeps strangers out of Flannel's network, and `kubelets` tries
//! their certificates. `pod_admission` finds the webhooks that block pods.
//!
//! This module never deletes an object that kubeadm would make, not even those of an addon that was disabled later. Nor does
//! kubeadm. The operator never makes Secret `kubeadm-certs`, because machines get their keys by machine config, but a person
//! may ask for it (`upload_certs`). [`Desired::live_wins`] names the fields that people may edit in the workload cluster.
//! Everything else follows the spec.
//!
//! The objects and marks themselves are built in `seedbed_core::workload`, which this module re-exports.

mod addon_client;
mod apply;
#[doc(hidden)]
pub mod checks;
pub mod client;
mod dns;
mod drain;
#[doc(hidden)]
pub mod firewall;
#[doc(hidden)]
pub mod kubelets;
mod leaders;
#[doc(hidden)]
pub mod network_plugin;
mod nodes;
mod own_objects;
pub mod pages;
#[doc(hidden)]
pub mod pod_admission;
#[doc(hidden)]
pub mod pod_check;
mod prepull;
#[doc(hidden)]
pub mod removal;
mod requests;
#[doc(hidden)]
pub mod restarts;
#[doc(hidden)]
pub mod rotation;
mod system_pods;
#[cfg(test)]
mod tests;
mod tokens;
#[doc(hidden)]
pub mod turn;
mod upload_certs;
mod writes;

#[doc(hidden)]
pub use addon_client::{AddonClient, AddonWrite, Presence};
pub use apply::{Applied, ApplyProblem, apply, refused_workload};
#[doc(hidden)]
pub use apply::{apply_in_turn, would_write};
pub use client::{ClientError, ask, connect, connect_to, listens, readyz, served_version};
#[doc(hidden)]
pub use dns::CrowdedDns;
#[doc(hidden)]
pub use drain::{NodePods, evict, mark_leaving, pods_on, vacate};
pub use drain::{cordon, note, undo_drain};
pub use leaders::lease_version;
#[doc(hidden)]
pub use leaders::virtual_ip;
#[doc(hidden)]
pub use nodes::node_versions;
pub use nodes::{
    controller_managers_run_with, kubelet_versions, labelled_nodes, mark_nodes, node, node_names,
    nodes, unread_nodes,
};
pub use prepull::{PULL_RETRY, Pull, prepull};
pub use requests::{
    APPROVED, Resume, answer_request, approved_request, approved_requests, awaits_certificate,
    delete_request, put_certificate, undecided_requests,
};
#[doc(inline)]
pub use seedbed_core::workload::*;
#[doc(hidden)]
pub use system_pods::{SystemPods, core_dns, failure, system_pods};
#[cfg(test)]
pub use tokens::labelled;
pub use tokens::{Labelled, labelled_tokens, put_token, revoke_token, tokens};
pub use upload_certs::{CertificateKey, UploadError, upload_certs};
pub use writes::takes_writes;
