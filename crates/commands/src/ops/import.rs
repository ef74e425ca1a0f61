//! Turns a kubeadm configuration into a ControlPlane, for `seedbed import` and `seedbed adopt`. Pure.
//!
//! The ControlPlane describes the cluster that kubeadm would
//! have created: kubeadm's defaults are written out if Seedbed's differ, and what Seedbed does anyway is left out.
//!
//! A ControlPlane needs some values that kubeadm finds out by itself: names and addresses of machines,
//! and a release for `stable-1`. If the configuration lacks them, the manifest is printed with an
//! empty string in each of these places. So the ConfigMaps of a running cluster are enough, although
//! they name no machines. Nobody can overlook an empty string, because API servers reject it.

mod by_hand;
mod cluster_api;
mod defaults;
mod documents;
mod equivalents;
mod error;
mod host_files;
mod kubeadm;
mod left_out;
mod name;
mod repeated;
mod translation;
mod v1beta3;

pub use error::ImportError;
pub use translation::{Translation, translate};
