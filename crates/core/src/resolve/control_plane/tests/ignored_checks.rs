//! `spec.ignoreChecks` turns a named check into a warning, and no other.

use serde_json::{Value, json};

use crate::manifests::check_patches;
use crate::manifests::tests::cluster;
use crate::resolve::control_plane::{Inputs, resolve};
use crate::resolve::fields::ReferencedData;
use crate::resolve::{etcd_cluster, node_pool};
use crate::{crd, minimal};

const ALL: [&str; 11] = [
    "FlagNames",
    "FlagValues",
    "FeatureGates",
    "FlagCombinations",
    "ReservedFlags",
    "Mounts",
    "Ports",
    "Settings",
    "PatchedPods",
    "PatchedFlags",
    "UnusedPatches",
];

/// The warnings of a spec, or the first reason why it or its patches are refused.
fn outcome(spec: &Value, ignored: &[&str]) -> Result<Vec<String>, String> {
    let mut spec = spec.clone();
    spec["ignoreChecks"] = json!(ignored);
    let object: crd::ControlPlane = minimal::three_machines(json!({"spec": spec}));
    let resolved = resolve(&object, &Inputs::default()).map_err(|all| all[0].to_string())?;
    let found = &resolved.control_plane;
    check_patches(found, &found.machines[0], &cluster()).map_err(|error| error.to_string())?;
    crate::workload::addons(found).map_err(|error| error.to_string())?;
    let warnings = resolved.defaults.into_iter();
    let warnings = warnings.filter(|(key, _)| key.starts_with("ignoreChecks["));
    Ok(warnings.map(|(_, warning)| warning).collect())
}

fn with(component: &str, name: &str, value: &str) -> Value {
    json!({component: {"extraArgs": [{"name": name, "value": value}]}})
}

fn patch(target: &str, text: &str) -> Value {
    json!({"patches": [{"target": target, "patch": text}]})
}

fn flag(target: &str, flag: &str) -> Value {
    let text = json!([{"op": "add", "path": "/spec/containers/0/command/-", "value": flag}]);
    json!({"patches": [{"target": target, "type": "JSON", "patch": text.to_string()}]})
}

#[test]
fn a_refusal_names_the_one_check_that_turns_it_into_a_warning() {
    let mut idle = patch("corednsdeployment", "spec: {replicas: 3}");
    idle["coreDNS"] = json!({"disabled": true});
    let of_specs = [
        ("FlagNames", with("scheduler", "vendor-flag", "1")),
        ("FlagNames", with("etcd", "vendor-flag", "1")),
        ("FlagValues", with("kubelet", "max-pods", "many")),
        (
            "FeatureGates",
            with("apiServer", "feature-gates", "Vendor=true"),
        ),
        (
            "FeatureGates",
            json!({"kubelet": {"config": {"featureGates": {"Vendor": true}}}}),
        ),
        (
            "FlagCombinations",
            with("apiServer", "authorization-mode", "RBAC"),
        ),
        (
            "FlagCombinations",
            with("scheduler", "leader-elect", "false"),
        ),
        (
            "ReservedFlags",
            with("apiServer", "etcd-servers", "https://198.18.0.12:2379"),
        ),
        ("Mounts", with("scheduler", "config", "/srv/scheduler.yaml")),
        ("Ports", with("apiServer", "bind-address", "127.0.0.1")),
        (
            "Settings",
            json!({"kubelet": {"config": {"cpuManagerPolicy": "vendor"}}}),
        ),
        (
            "Settings",
            json!({"kubeProxy": {"config": {"mode": "vendor"}}}),
        ),
        ("UnusedPatches", idle),
    ];
    let of_patches = [
        ("FlagNames", flag("kube-scheduler", "--vendor-flag=1")),
        (
            "ReservedFlags",
            flag("kube-apiserver", "--anonymous-auth=false"),
        ),
        (
            "Mounts",
            flag("kube-scheduler", "--config=/srv/scheduler.yaml"),
        ),
        (
            "PatchedFlags",
            flag("kube-scheduler", "--leader-elect=false"),
        ),
        (
            "PatchedPods",
            patch("kube-scheduler", "spec: {dnsPolicy: Vendor}"),
        ),
        (
            "PatchedPods",
            patch(
                "corednsdeployment",
                "spec: {template: {spec: {dnsPolicy: Vendor}}}",
            ),
        ),
        (
            "Settings",
            patch("kubeletconfiguration", "cpuManagerPolicy: vendor"),
        ),
    ];
    for (index, (check, spec)) in of_specs.iter().chain(&of_patches).enumerate() {
        let others: Vec<&str> = ALL.into_iter().filter(|other| other != check).collect();
        let refusal = outcome(spec, &others).expect_err(&spec.to_string());
        assert!(refusal.ends_with(&format!(" (check {check})")), "{refusal}");
        let warnings = outcome(spec, &[check]).unwrap();
        assert!(
            index >= of_specs.len() || refusal.starts_with(&warnings[0]),
            "{warnings:?}"
        );
    }
}

#[test]
fn checks_that_guard_quorum_identity_or_tenants_have_no_name() {
    let shared = |name: &str| {
        let mut spec = with("apiServer", name, "/etc/kubernetes/pki/other");
        spec["etcd"] = json!({"clusterRef": {"name": "shared"}});
        spec
    };
    let data = "spec: {volumes: [{name: etcd-data, hostPath: {path: /srv/other}}]}";
    for spec in [
        with("etcd", "force-new-cluster", "true"),
        with("etcd", "listen-peer-urls", "https://127.0.0.1:2380"),
        with("apiServer", "advertise-address", "198.18.0.99"),
        with("kubelet", "hostname-override", "other"),
        with("kubelet", "v", "2 --hostname-override=other"),
        with("kubelet", "pod-manifest-path", "/srv/pods"),
        shared("etcd-prefix"),
        shared("etcd-certfile"),
        flag("kube-apiserver", "--etcd-prefix=/other"),
        flag("etcd", "--initial-cluster-state=other"),
        flag("etcd", "--client-cert-auth=false"),
        flag("etcd", "$(ANY)"),
        patch("etcd", data),
        patch("etcd", "spec: {hostNetwork: false}"),
    ] {
        let refusal = outcome(&spec, &ALL).expect_err(&spec.to_string());
        assert!(!refusal.contains("(check "), "{refusal}");
    }
}

#[test]
fn pools_and_etcd_clusters_ignore_checks_too() {
    let mut spec = with("kubelet", "vendor-flag", "1");
    let of_pool = |pool: &Value, control_plane: &Value| {
        let control_plane = minimal::control_plane(json!({"spec": control_plane}));
        let inputs = node_pool::Inputs {
            control_plane: Some(&control_plane),
            ..node_pool::Inputs::default()
        };
        let mut pool = json!({"spec": pool});
        pool["spec"]["maxNodes"] = json!(5);
        node_pool::resolve(&minimal::node_pool(pool), &inputs).is_ok()
    };
    let taken = |spec: &Value| {
        let object = minimal::etcd_cluster(json!({"spec": spec}));
        let of_etcd = etcd_cluster::resolve(&object, &ReferencedData::default()).is_ok();
        [
            of_pool(spec, &json!({})),
            of_pool(&json!({}), spec),
            of_etcd,
        ]
    };
    assert_eq!(taken(&spec), [false; 3]);
    spec["ignoreChecks"] = json!(["FlagNames"]);
    assert_eq!(taken(&spec), [true; 3]);
}
