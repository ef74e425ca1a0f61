//! The faults of a rollout that people cause. With the other ones, they would take more than an hour.

use crate::faults::{self, Fault, addons, kubelets, people, pods};
use crate::journey::Step;

const STEPS: &[Step<Fault>] = steps![
    pods::image_is_missing,
    pods::image_is_deleted,
    people::manifest_is_edited,
    people::backup_is_left,
    people::manifest_is_half_written,
    pods::webhook_refuses,
    addons::corefile_is_edited,
    addons::kube_proxy_is_replaced,
    kubelets::nothing_runs_from_var,
    people::control_plane_is_deleted,
    // Last, because `spec.version` cannot go back once all machines have its static pods.
    kubelets::checksum_is_wrong,
    kubelets::release_is_wrong,
];

#[test]
fn journey() {
    faults::run(STEPS);
}
