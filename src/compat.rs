//! Every Rust path that a release has offered. Code may move between the crates as long as these stay; `tests/semver.sh` checks.

#[doc(inline)]
pub use seedbed_agent as agent;
#[doc(hidden)]
pub use seedbed_clients::{backup, capsule, own_image};
#[doc(inline)]
pub use seedbed_clients::{etcd, kube_ext, workload};
#[doc(inline)]
pub use seedbed_commands::cli;
#[doc(hidden)]
pub use seedbed_commands::{context, deliver};
#[doc(inline)]
pub use seedbed_core::{
    bounds, conditions, crd, domain, machine, machine_config, manifests, membership, objects, pki,
    resolve, rollout, tokens, versions, yaml,
};

/// One controller per kind.
pub mod controllers {
    pub use seedbed_clients::dialer::{Dialer, Server};
    #[doc(hidden)]
    pub use seedbed_controllers::Stepped;
    pub use seedbed_controllers::{FIELD_MANAGER, context, error, run};
    #[doc(hidden)]
    pub use seedbed_core::conditions;

    /// The controller of ControlPlanes.
    pub mod control_plane {
        pub use seedbed_controllers::control_plane::*;

        #[doc(hidden)]
        pub mod resolve {
            pub use seedbed_core::domain::{Problem, ProblemReason};
            pub use seedbed_core::resolve::control_plane::*;
            pub use seedbed_core::resolve::fields::ReferencedData as Contents;
        }
    }

    /// The controller of EtcdClusters.
    pub mod etcd_cluster {
        pub use seedbed_controllers::etcd_cluster::*;
        #[doc(hidden)]
        pub use {
            seedbed_controllers::etcd_cluster::BackupRecord as MirrorRecord,
            seedbed_core::objects::etcd_cluster::owner,
            seedbed_core::objects::marks::{Mark, marked},
            seedbed_core::resolve::etcd_cluster as resolve,
        };
    }

    /// The controller of NodePools.
    pub mod node_pool {
        pub use seedbed_controllers::node_pool::*;
        #[doc(hidden)]
        pub use seedbed_core::resolve::node_pool as resolve;
    }

    #[doc(hidden)]
    pub mod fields {
        pub use seedbed_core::domain::{CERTIFICATES_PATH, Problem, ProblemReason, show, spread};
        pub use seedbed_core::resolve::fields::{ReferencedData as Contents, *};
    }

    #[doc(hidden)]
    pub mod names {
        pub use seedbed_core::domain::{client_url, peer_url};
        pub use seedbed_core::objects::names::*;
    }
}

/// `seedbed operator`, from the start-up check to a graceful stop.
pub mod operator {
    pub use seedbed_operator::{OperatorError, run};
}

/// What every long-running process needs: settings, the lease, health, metrics, logs and its stop.
pub mod runtime {
    #[doc(hidden)]
    pub use seedbed_clients::kube_ext::client;
    pub use seedbed_clients::runtime::*;
}

#[doc(hidden)]
pub mod target {
    pub use seedbed_clients::workload::{ApplyProblem as Problem, *};
    pub use seedbed_core::objects::names::ANNOTATION_DRAIN_STARTED as DRAIN_STARTED;
}
