//! The API `seedbed.dev/v1alpha1`.
//!
//! Answers what a user may write and what status says. Its only behaviour is to expand presets, which are frozen.
//! Other defaults are applied by `seedbed::resolve`, not here and not in the schema, so that a later default reaches
//! old objects. A new field goes into its kind, then `resolve`, then the one consumer, then
//! `UPDATE=1 cargo test --test offline crds`.

mod addon;
mod agent;
mod backup;
mod check;
pub mod common;
#[allow(
    dead_code,
    reason = "KubeSchema copies `remote` to helper types, which never call what it derives"
)]
pub mod control_plane;
pub mod control_plane_status;
pub mod etcd_cluster;
pub mod etcd_cluster_status;
mod etcd_restore;
pub mod etcd_source;
mod firewall;
mod free_form;
mod health;
mod kubeconfig;
mod kubelet;
pub mod machine_config;
#[allow(
    dead_code,
    reason = "KubeSchema copies `remote` to helper types, which never call what it derives"
)]
pub mod node_pool;
mod out_of_service;
mod pod_check;
#[doc(hidden)]
pub mod preset;
mod reach;
pub mod rollout;
mod rotation;
#[doc(hidden)]
pub mod rules;
mod schema;
mod wave;
mod worker_rollout;

pub use addon::{Addon, AddonPolicy, AddonStatus, Builtin, BuiltinName};
pub use agent::{Agent, FastFailover};
pub use backup::{
    AvailableBackup, Backup, BackupCause, BackupMachines, BackupRetention, BackupS3, BackupStatus,
    BackupVolume,
};
pub use check::Check;
pub use common::*;
pub use control_plane::*;
pub use control_plane_status::*;
pub use etcd_cluster::*;
pub use etcd_cluster_status::*;
pub use etcd_restore::*;
pub use etcd_source::*;
pub use firewall::Firewall;
pub use free_form::FreeForm;
pub use health::{FailingWebhook, FindingStatus, Health, MAX_FINDINGS};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
pub use kubeconfig::{Kubeconfig, KubeconfigFormat, KubeconfigSecret, KubeconfigStatus};
pub use kubelet::{KubeletImage, KubeletSource, KubeletUrl, ManualKubelet, NodeKubelet};
pub use machine_config::*;
pub use node_pool::*;
pub use out_of_service::{LeavingStage, MAX_OUT_OF_SERVICE, OutOfService, TurnStatus, WaitFor};
pub use pod_check::{NodeFault, PodCheck, PodCheckLeg};
pub use preset::{Preset, Supplied};
pub use reach::{
    Download, FollowingStatus, Installation, NodeLocal, PublishedEndpoint, Ssh, VirtualIp,
    VirtualIpStatus,
};
pub use rollout::*;
pub use rotation::{Encryption, Rotation, RotationKey, RotationPhase, RotationStatus};
pub use wave::{RolloutFollows, WaveStatus, WaveWait};
pub use worker_rollout::*;

/// `status.observedGeneration` until the operator has written a status.
#[doc(hidden)]
pub const NOT_OBSERVED: i64 = -1;

/// The CustomResourceDefinitions of all kinds, as they are installed.
pub fn all_crds() -> Vec<CustomResourceDefinition> {
    [
        ControlPlane::crd(),
        EtcdCluster::crd(),
        NodePool::crd(),
        EtcdRestore::crd(),
    ]
    .iter()
    .map(schema::finish)
    .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_kind_generates_its_schema() {
        for crd in super::all_crds() {
            let yaml = serde_json::to_string(&crd).expect("serialisable");
            // `kubectl apply` copies the CRD into an annotation, which may have twice as much.
            assert!(
                yaml.len() < 128 * 1024,
                "{}: {}",
                crd.spec.names.kind,
                yaml.len()
            );
        }
    }
}
