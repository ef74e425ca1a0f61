//! How a kubelet catches up with its cluster: after its Node was deleted, or after a restore.

/// A POST with the machine's name has its agent run [`REGISTER`].
pub const ROUTE: &str = "/v1/node";

/// A POST with the machine's name has its agent restart the kubelet. Pods keep running.
pub const RESTART_ROUTE: &str = "/v1/kubelet";

/// The script for the machine. Commands run it over SSH.
pub const REGISTER: &str = include_str!("register.sh");
