//! How a machine gets a Node again after its Node was deleted.

/// A POST with the machine's name has its agent run [`REGISTER`].
pub const ROUTE: &str = "/v1/node";

/// The script for the machine. Commands run it over SSH.
pub const REGISTER: &str = include_str!("register.sh");
