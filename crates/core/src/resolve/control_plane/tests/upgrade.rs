//! Upgrades to a later minor release.

use super::*;

/// All machines run this version.
fn running(version: &str) -> (&'static str, Value) {
    ("/status", json!({"version": version}))
}

#[test]
fn machines_get_one_minor_release_after_another() {
    let resolved = resolved(&[running("v1.35.12")]);
    let version = |control_plane: &domain::ControlPlane| control_plane.version.to_string();
    assert_eq!(version(&resolved.control_plane), "v1.35.12");
    let later: Vec<String> = resolved.later.iter().map(version).collect();
    assert_eq!(later, ["v1.36.8", minimal::VERSION]);
    // A mirror needs all of them before the first machine is changed.
    let images = resolved.images();
    for image in [
        "kube-apiserver:v1.35.12",
        "kube-apiserver:v1.36.8",
        "kube-apiserver:v1.37.1",
        "etcd:3.6.18-0",
        "etcd:3.7.5-0",
    ] {
        let image = format!("registry.k8s.io/{image}");
        assert!(images.contains(&image), "{image} is not in {images:?}");
    }
}

#[test]
fn what_a_release_on_the_way_does_not_take_is_refused_before_the_first() {
    let gates = json!([{"name": "ControlPlaneKubeletLocalMode", "enabled": false}]);
    let args = json!({"extraArgs": [{"name": "concurrent-service-syncs", "value": "2"}]});
    for (pointer, value, why) in [
        (
            "/spec/featureGates",
            gates,
            "in kubeadm v1.35; remove it (check FeatureGates) (machines run v1.35 before v1.37.1)",
        ),
        (
            "/spec/controllerManager",
            args,
            "(v1.37 has dropped it); remove it: it has had no effect since v1.31, and is now a flag of \
             cloud controller managers only (check FlagNames)",
        ),
    ] {
        let found = problems(&[running("v1.34.4"), (pointer, value)]);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].message.ends_with(why), "{}", found[0]);
    }
}

#[test]
fn a_value_that_mentions_a_release_on_the_way_is_not_blamed_on_it() {
    let wrong = ("/spec/imageRepository", json!("mirror of v1.34 and v1.35"));
    let found = problems(&[running("v1.34.4"), wrong.clone()]);
    assert!(found[0].message.contains("v1.34 and v1.35"), "{found:?}");
    assert_eq!(found, problems(&[wrong]));
}

#[test]
fn nobody_goes_back_to_a_release_that_no_machine_runs() {
    let found = problems(&[running("v1.37.1"), ("/spec/version", json!("v1.36.8"))]);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].path, "spec.version");
    let why = "all machines run v1.37 or later";
    assert!(found[0].message.starts_with(why), "{}", found[0]);
}
