//! What the controllers and the commands share to reach the outside: clients of API servers, etcd, agents and backup stores, and
//! what a long-running process needs. Nothing here decides what happens to a cluster.
//!
//! The crate `seedbed` re-exports what other programs may use. Hidden items are public only for Seedbed's other crates.
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::large_futures,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::too_many_lines,
        clippy::unwrap_used,
        reason = "a test fails by panicking, and reads best in one piece"
    )
)]

#[doc(hidden)]
pub mod agent;
#[doc(hidden)]
pub mod backup;
#[doc(hidden)]
pub mod capsule;
pub mod dialer;
pub mod etcd;
#[cfg(any(test, feature = "fixtures"))]
#[doc(hidden)]
pub mod fixture;
pub mod kube_ext;
#[cfg(test)]
#[path = "../../../tests/support/minimal.rs"]
mod minimal;
#[doc(hidden)]
pub mod own_image;
pub mod runtime;
#[cfg(test)]
mod tests;
#[cfg(target_os = "linux")]
#[doc(hidden)]
pub mod virtual_ip;
pub mod workload;
