//! All permissions that the operator needs. The start-up check asks for them, apart from those that only a reclaim needs, and
//! `tests/seed/chart.rs` compares them with what the chart grants. Nothing is cluster-scoped.

/// The namespace in which a permission is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// Each namespace whose objects are reconciled.
    Watched,
    /// The operator's own namespace.
    Own,
}

/// Verbs on one resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permission {
    /// Namespaces in which it is needed.
    pub place: Place,
    /// API group; empty for the core group.
    pub group: &'static str,
    /// Plural name, with the subresource after a slash.
    pub resource: &'static str,
    /// RBAC verbs, such as `get`.
    pub verbs: &'static [&'static str],
}

impl Permission {
    /// Whether only `seedbed.dev/reclaim` needs a verb. The operator deletes neither kind, but the admission plugin
    /// OwnerReferencesPermissionEnforcement lets nobody change the owner of an object that they may not delete. The start-up check
    /// does not ask for these verbs, so the Role of an earlier release is enough to run.
    pub(super) fn is_only_for_reclaim(&self, verb: &str) -> bool {
        verb == "delete" && matches!(self.resource, "configmaps" | "etcdclusters")
    }
}

/// API group of our own kinds.
const SEEDBED: &str = "seedbed.dev";

const fn watched(
    group: &'static str,
    resource: &'static str,
    verbs: &'static [&'static str],
) -> Permission {
    Permission {
        place: Place::Watched,
        group,
        resource,
        verbs,
    }
}

/// The operator's permissions in the seed cluster, in the order of the chart's Role.
pub const PERMISSIONS: &[Permission] = &[
    watched(SEEDBED, "controlplanes", &["get", "list", "watch"]),
    watched(SEEDBED, "controlplanes/status", &["patch", "update"]),
    // For owner references with blockOwnerDeletion, if the admission plugin
    // OwnerReferencesPermissionEnforcement is on: a ControlPlane owns the objects that Seedbed creates for it.
    watched(SEEDBED, "controlplanes/finalizers", &["update"]),
    watched(
        SEEDBED,
        "etcdclusters",
        &["get", "list", "watch", "create", "update", "delete"],
    ),
    watched(SEEDBED, "etcdclusters/status", &["patch", "update"]),
    // An EtcdCluster on machines of its own owns their Secrets.
    watched(SEEDBED, "etcdclusters/finalizers", &["update"]),
    // `patch` removes a finalizer of an earlier release.
    watched(SEEDBED, "nodepools", &["get", "list", "watch", "patch"]),
    watched(SEEDBED, "nodepools/status", &["patch", "update"]),
    watched(SEEDBED, "nodepools/finalizers", &["update"]),
    watched(SEEDBED, "etcdrestores", &["get", "list", "watch"]),
    watched(SEEDBED, "etcdrestores/status", &["patch", "update"]),
    // Garbage collection deletes Secrets with their owner. `delete` is for machine configs of workers that leave a pool.
    watched(
        "",
        "secrets",
        &["get", "list", "watch", "create", "update", "delete"],
    ),
    watched("", "configmaps", &["get", "create", "patch", "delete"]),
    watched("events.k8s.io", "events", &["create", "patch"]),
    Permission {
        place: Place::Own,
        group: "coordination.k8s.io",
        resource: "leases",
        verbs: &["get", "create", "update"],
    },
];
