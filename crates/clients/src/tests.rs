//! Tests that span the crates of the workspace.

mod agent;
mod bounds;
