//! Machines join a real API server with the real controller manager: which tokens exist, who gets a certificate and who does
//! not, and what remains afterwards.
//!
//! The seed is also the workload cluster: a ControlPlane with one machine has its address and its CA. No kubelet runs, but the
//! tests request certificates like one. `tests/e2e` has real machines.

mod addons;
mod cluster;
mod crashes;
mod endings;
mod kubeadm;
mod leftovers;
mod life;
mod refusals;
mod reprovisioned;
mod requests;
mod rivals;
mod scale;
mod scan;
mod serving;
mod signer;
mod wrong_specs;
