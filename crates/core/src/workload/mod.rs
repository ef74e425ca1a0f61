//! The objects and the marks of Nodes that kubeadm's post-init phases make in a workload cluster, as values.
//!
//! `seedbed::workload` brings them into the cluster. A new object belongs in the builder of its phase (`rbac`, `config_maps`,
//! `kube_proxy`, `core_dns`), and a new mark of Nodes in `node_marks`.

#[doc(hidden)]
pub mod addon;
mod bootstrap;
#[doc(hidden)]
pub mod config_maps;
mod core_dns;
#[doc(hidden)]
pub mod desired;
#[doc(hidden)]
pub mod difference;
pub mod drain_rules;
#[doc(hidden)]
pub mod firewall;
mod kube_proxy;
mod kubeadm_config;
mod label_policy;
#[doc(hidden)]
pub mod node_marks;
#[doc(hidden)]
pub mod node_view;
mod objects;
#[doc(hidden)]
pub mod pod_check;
#[doc(hidden)]
pub mod rbac;
mod readiness;
#[doc(hidden)]
pub mod refusal;
#[cfg(test)]
mod tests;

pub use bootstrap::node_pool_objects;
pub use desired::{BuildError, Desired, Stage};
pub use difference::difference;
pub use kube_proxy::kube_proxy_configuration;
pub(crate) use kube_proxy::kube_proxy_daemon_set;
#[doc(hidden)]
pub use kube_proxy::{keep_running_pods, running_config};
#[doc(hidden)]
pub use label_policy::node_label_policy;
pub use node_marks::{NodeChange, NodeMarks, Origin, annotated_socket, mark_revisions, node_marks};
#[doc(hidden)]
pub use node_view::is_leaving;
pub use node_view::{
    NodeView, is_control_plane_node, is_cordoned_by_us, is_node_ready, is_revision,
};
pub use objects::{addons, desired_objects, desired_objects_signed_by};
pub use readiness::Readiness;

/// Field manager of the operator's fields in workload clusters. It keeps its earlier name, because the operator cannot remove
/// fields that another manager owns.
pub const FIELD_MANAGER: &str = "seedbed/target";
