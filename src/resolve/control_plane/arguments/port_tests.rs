//! Two programs of one machine on one port.

use serde_json::{Value, json};

use super::tests::{args, problems};
use crate::minimal;
use crate::resolve::fields::ReferencedData;
use crate::resolve::{etcd_cluster, node_pool};

fn kubelet(name: &str, value: &str) -> Value {
    json!({"kubelet": {"extraArgs": args(name, value)}})
}

fn config(fields: &Value) -> Value {
    json!({"kubelet": {"config": fields}})
}

fn metrics(urls: &str) -> Value {
    json!({"etcd": {"extraArgs": args("listen-metrics-urls", urls)}})
}

#[test]
fn both_programs_are_named() {
    let expected = "spec.kubelet.extraArgs: port has the kubelet listen at 0.0.0.0:6443 on cp-1, but kube-apiserver listens \
                    at 0.0.0.0:6443 (bindPort), so one of them fails; choose a free port";
    assert_eq!(problems(&kubelet("port", "6443")), [expected]);
}

#[test]
fn a_port_has_one_program() {
    let alone = json!([{"name": "cp-1", "address": "198.18.0.11", "kubeletExtraArgs": args("port", "10259")}]);
    let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:1"});
    let patch = json!({"target": "kubeletconfiguration", "patch": "port: 10257"});
    let probe = "spec: {containers: [{name: etcd, startupProbe: {failureThreshold: 60}}]}";
    let mut patched = metrics("http://127.0.0.1:6443");
    patched["patches"] = json!([{"target": "etcd", "patch": probe}]);
    let strict = json!({"metricsBindAddress": "0.0.0.0:10248", "bindAddressHardFail": true});
    #[rustfmt::skip]
    let cases = [
        (config(&json!({"port": 6443})), "spec.kubelet.config", "kube-apiserver"),
        (config(&json!({"port": 10256})), "spec.kubelet.config", "kube-proxy"),
        (config(&json!({"readOnlyPort": 10250})), "spec.kubelet.config", "the kubelet"),
        (kubelet("healthz-port", "2379"), "spec.kubelet.extraArgs", "etcd"),
        (json!({"machines": alone, "replicas": 1}), "spec.machines[cp-1].kubeletExtraArgs", "kube-scheduler"),
        (json!({"patches": [patch]}), "spec.patches[0]", "kube-controller-manager"),
        (json!({"agent": agent, "kubelet": {"config": {"port": 10270}}}), "spec.kubelet.config", "the agent"),
        (metrics("http://127.0.0.1:6443"), "spec.etcd.extraArgs", "kube-apiserver"),
        (metrics("http://[::]:10248"), "spec.etcd.extraArgs", "the kubelet"),
        (patched, "spec.etcd.extraArgs", "kube-apiserver"),
        (json!({"kubeProxy": {"config": {"healthzBindAddress": "0.0.0.0:2381"}}}), "spec.kubeProxy.config", "etcd"),
        (json!({"kubeProxy": {"config": strict}}), "spec.kubeProxy.config", "the kubelet"),
    ];
    for (spec, path, other) in cases {
        let found = problems(&spec);
        let is_said = found.len() == 1
            && found[0].starts_with(path)
            && found[0].contains(&format!(", but {other} listens "));
        assert!(is_said, "{spec}: {found:?}");
    }
}

#[test]
fn what_can_listen_side_by_side_is_accepted() {
    let mut overridden = kubelet("port", "10251");
    overridden["kubelet"]["config"] = json!({"port": 6443});
    for spec in [
        overridden,
        // etcd listens for peers at the machine's address only.
        kubelet("healthz-port", "2380"),
        config(&json!({"healthzPort": 10257, "healthzBindAddress": "127.0.0.2"})),
        config(&json!({"port": 6443, "enableServer": false})),
        config(&json!({"port": 0, "healthzPort": 0, "readOnlyPort": 0})),
        // Neither the kubelet nor kube-proxy ends without this port.
        config(&json!({"healthzPort": 10249})),
        json!({"kubelet": {"config": {"port": 10256}}, "kubeProxy": {"disabled": true}}),
    ] {
        assert_eq!(problems(&spec), [""; 0], "{spec}");
    }
}

#[test]
fn a_patch_hides_only_the_ports_that_it_may_move() {
    let add =
        |word: &str| format!("[{{op: add, path: /spec/containers/0/command/-, value: '{word}'}}]");
    let set = |word: &str| format!("spec: {{containers: [{{name: etcd, args: ['{word}']}}]}}");
    let (other, moved) = (
        "--log-level=warn",
        "--listen-metrics-urls=http://127.0.0.1:2381",
    );
    let remove = "[{op: remove, path: /spec/containers/0/command/20}]";
    for (kind, patch, is_refused) in [
        ("JSON", add(other), true),
        ("Strategic", set(other), true),
        ("JSON", add(moved), false),
        ("Strategic", set(moved), false),
        ("JSON", remove.to_owned(), false),
    ] {
        let mut spec = metrics("http://127.0.0.1:2381,http://127.0.0.1:6443");
        spec["patches"] = json!([{"target": "etcd", "type": kind, "patch": patch}]);
        let found = problems(&spec);
        assert_eq!(found.len(), usize::from(is_refused), "{patch}: {found:?}");
    }
}

#[test]
fn machines_of_etcd_and_workers_are_checked_too() {
    let object = minimal::etcd_cluster(json!({"spec": kubelet("healthz-port", "2379")}));
    let found = etcd_cluster::resolve(&object, &ReferencedData::default());
    let found = found.expect_err("has a problem");
    assert!(found[0].message.contains("but etcd listens"), "{found:?}");

    let control_plane = minimal::three_machines(json!({}));
    let inputs = node_pool::Inputs {
        control_plane: Some(&control_plane),
        ..node_pool::Inputs::default()
    };
    let with = |port: &str| {
        let mut spec = kubelet("port", port);
        spec["machines"] = json!([{"name": "w-1"}]);
        let pool = minimal::node_pool(json!({"spec": spec}));
        node_pool::resolve(&pool, &inputs).err().unwrap_or_default()
    };
    let found = with("10256");
    assert!(found[0].message.contains("but kube-proxy "), "{found:?}");
    assert!(with("6443").is_empty());
}
