//! The testbed runs real parts of Kubernetes on one machine, for tests, benchmarks and the demo.
//!
//! It builds the real binaries from pinned Go modules, starts a seed cluster and machines, and stops everything again. It must
//! never leave a process, mount or network namespace behind, and never kill a process that it has not recorded. It starts the
//! program `seedbed` as users do, and does not depend on Seedbed's library, so a change there does not compile it again.
//!
//! The folder `program` has its command line, `cargo run -p seedbed-demo`, with the demo and the benchmarks.
//!
//! A new binary goes into `build` (one more `Component`), and a new Debian package into `packages`. Start everything that runs
//! with `process::Process`, so that it is recorded and stopped.
#![allow(
    clippy::disallowed_methods,
    reason = "the testbed waits for real processes"
)]
#![allow(missing_docs, reason = "some names say everything")]

use std::path::Path;

pub mod agent;
pub mod application;
pub mod build;
pub mod buildah;
pub mod by_kubeadm;
pub mod cache;
pub mod cilium;
pub mod clients;
pub mod conformance;
pub mod example;
pub mod firewall;
pub mod flux;
pub mod https;
pub mod images;
mod janitor;
pub mod loadbalancer;
pub mod machine;
pub mod mirror;
pub mod netns;
pub mod network;
pub mod packages;
pub mod process;
pub mod progress;
pub mod prometheus;
pub mod random;
pub mod registry;
pub mod release;
pub mod rootfs;
pub mod s3;
pub mod seed;
pub mod seed_access;
mod seed_commands;
mod seed_pki;
pub mod servers;
pub mod stage;
pub mod state;
pub mod up;
pub mod vm;
pub mod wait;

pub use build::Component;
pub use cache::cache_dir;
pub use process::Process;
pub use seed::Seed;
pub use state::StateDir;

/// The root of the repository.
pub fn checkout() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}
