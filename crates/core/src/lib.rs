//! What Seedbed decides and renders: from a spec and what was observed to certificates, files and the next step.
//!
//! Nothing here has a client or an executor, reads a clock, or touches a file. Time and observations are arguments. Only
//! `pki::issue`, `pki::key` and `tokens::issue` use randomness. The crate `seedbed` re-exports these modules, and its front
//! page describes them. Hidden items are public only for Seedbed's other crates, and may change in any release.
#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::print_stderr,
        clippy::print_stdout,
        clippy::too_many_lines,
        clippy::unwrap_used,
        reason = "a test fails by panicking, and reads best in one piece"
    )
)]

pub mod bounds;
#[doc(hidden)]
pub mod builtin;
pub mod conditions;
pub mod domain;
#[doc(hidden)]
pub mod json_text;
pub mod machine;
pub mod machine_config;
pub mod manifests;
pub mod membership;
#[cfg(any(test, feature = "fixtures"))]
#[path = "../../../tests/support/minimal.rs"]
mod minimal;
pub mod objects;
#[doc(hidden)]
pub mod out_of_service;
pub mod pki;
pub mod resolve;
pub mod rollout;
pub mod tokens;
pub mod versions;
pub mod workload;
pub mod yaml;

pub use seedbed_api as crd;
