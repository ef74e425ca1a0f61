//! The command line: the first day of a cluster, and its rescue.
//!
//! `cli` parses flags and prints, `ops` does the work, and `deliver` reaches machines over SSH. Each gets its connections, its
//! clock and its terminal from the `context`.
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

pub mod cli;
#[doc(hidden)]
pub mod context;
#[doc(hidden)]
pub mod deliver;
#[cfg(test)]
#[path = "../../../tests/support/minimal.rs"]
mod minimal;
mod ops;
