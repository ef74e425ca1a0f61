//! Patched pods are valid, and their components start. `tests/seed/crd_admission/static_pods.rs` has a case for each rule of
//! the API's validation, and asks a real API server.

use serde_json::json;

use super::*;
use crate::minimal;
use crate::resolve::control_plane::{Inputs, resolve};

const API_SERVER: &str = "kube-apiserver";

/// What is wrong with the spec or with its patched pods; empty if nothing is.
fn fault(spec: &Value) -> String {
    let object: crate::crd::ControlPlane = minimal::control_plane(json!({"spec": spec}));
    let control_plane = match resolve(&object, &Inputs::default()) {
        Ok(resolved) => resolved.control_plane,
        Err(problems) => return problems[0].to_string(),
    };
    let checked = check_patches(&control_plane, &control_plane.machines[0], &cluster());
    checked
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
}

/// A spec with a patch that sets these fields of a component's container.
fn patching(target: &str, fields: &str) -> Value {
    let patch = format!("spec: {{containers: [{{name: {target}, {fields}}}]}}");
    json!({"patches": [{"target": target, "patch": patch}]})
}

/// Each case has a target, fields of its container, and a part of the fault, or nothing if it is accepted.
fn assert_faults(cases: &[(&str, &str, &str)]) {
    for (target, fields, wanted) in cases {
        let found = fault(&patching(target, fields));
        let is_right = found.contains(wanted) && found.is_empty() == wanted.is_empty();
        assert!(is_right, "{fields}: {found}");
    }
}

#[test]
fn a_pod_that_no_kubelet_accepts_is_refused() {
    assert_faults(&[
        (
            API_SERVER,
            "resources: {limits: {cpu: 100m}}",
            ": spec.containers[kube-apiserver].resources limits \"cpu\" to 100m, which is less than the request of 250m; ",
        ),
        (API_SERVER, "resources: {limits: {cpu: 0.25}}", ""),
        (API_SERVER, "resources: {limits: {cpu: '1e3'}}", ""),
        (
            "etcd",
            "resources: {limits: {memory: 100M}}",
            "request of 100Mi",
        ),
        ("etcd", "resources: {limits: {memory: '104857600'}}", ""),
        (
            "etcd",
            "imagePullPolicy: always",
            "imagePullPolicy is \"always\"; write one of Always, ",
        ),
        (
            "etcd",
            "imagePullPolicy: '', livenessProbe: {successThreshold: 0}",
            "",
        ),
        ("etcd", "readinessProbe: {successThreshold: 2}", ""),
        (
            "etcd",
            "startupProbe: {httpGet: {port: '2381'}}",
            "startupProbe.httpGet.port is \"2381\"",
        ),
    ]);
    let patch = "spec: {template: {spec: {containers: [{name: coredns, resources: {limits: {memory: 64Mi}}}]}}}";
    let found = fault(&json!({"patches": [{"target": "corednsdeployment", "patch": patch}]}));
    assert!(found.contains("less than the request of 70Mi"), "{found}");
}

#[test]
fn patched_arguments_fit_each_other() {
    let oidc = "args: ['--oidc-issuer-url=https://a.example.net', --oidc-client-id, a]";
    assert_faults(&[
        (API_SERVER, oidc, ""),
        (
            API_SERVER,
            "args: ['--oidc-issuer-url=https://a.example.net']",
            "needs oidc-client-id",
        ),
        (
            API_SERVER,
            "args: [--enable-admission-plugins=EventRateLimit]",
            "needs a configuration",
        ),
        (
            API_SERVER,
            "args: [--disable-admission-plugins=NodeRestriction]",
            "has NodeRestriction",
        ),
    ]);
    let mut hardened = patching(API_SERVER, oidc);
    hardened["profile"] = json!("Hardened");
    let found = fault(&hardened);
    assert!(
        found.contains("cannot stand beside authentication-config"),
        "{found}"
    );
}

#[test]
fn patched_components_listen_where_they_are_probed() {
    let moved = "args: [--bind-address=198.18.0.11], livenessProbe: {httpGet: {host: 198.18.0.11}}, \
                 startupProbe: {httpGet: {host: null}}";
    assert_faults(&[
        (
            API_SERVER,
            "args: [--bind-address=127.0.0.1]",
            "bind-address is \"127.0.0.1\", but the kubelet probes port 6443 of ",
        ),
        (API_SERVER, "args: [--bind-address=0.0.0.0]", ""),
        (
            "kube-scheduler",
            "args: [--bind-address=198.18.0.11]",
            "port 10259 of 127.0.0.1",
        ),
        ("kube-controller-manager", moved, ""),
        (
            "etcd",
            "args: ['--listen-metrics-urls=http://198.18.0.11:2381']",
            "port 2381 of 127.0.0.1",
        ),
        (
            "etcd",
            "args: ['--listen-metrics-urls=http://0.0.0.0:2399']",
            "port 2381 of 127.0.0.1",
        ),
        (
            "etcd",
            "args: ['--listen-metrics-urls=http://0.0.0.0:2381']",
            "",
        ),
    ]);
}

#[test]
fn patched_pods_mount_the_files_that_their_arguments_name() {
    let policy = "args: [--audit-policy-file=/srv/a.yaml]";
    let mounted = format!("{policy}, volumeMounts: [{{name: k8s-certs, mountPath: /srv}}]");
    let in_image = format!("{policy}, image: own");
    let unmounted = "volumeMounts: [{mountPath: /etc/kubernetes/pki, $patch: delete}]";
    assert_faults(&[
        (
            API_SERVER,
            policy,
            "names \"/srv/a.yaml\", which kube-apiserver cannot read",
        ),
        (API_SERVER, mounted.as_str(), ""),
        (API_SERVER, in_image.as_str(), ""),
        (API_SERVER, unmounted, "names \"/etc/kubernetes/pki/"),
        (
            API_SERVER,
            "args: [--audit-log-path=/etc/kubernetes/pki/a.log]",
            "cannot write",
        ),
    ]);
}

#[test]
fn a_patch_that_mounts_nothing_hides_no_missing_file() {
    let label = json!({"patches": [{"target": API_SERVER, "patch": "metadata: {labels: {a: b}}"}]});
    for (mut spec, start) in [
        (label, "spec.apiServer.extraArgs: "),
        (patching(API_SERVER, "tty: true"), "spec.patches[0]: "),
    ] {
        spec["apiServer"] = json!({"extraArgs": [arg("audit-policy-file", "/srv/a.yaml")]});
        let found = fault(&spec);
        assert!(
            found.starts_with(start) && found.contains("does not mount it"),
            "{found}"
        );
    }
}
