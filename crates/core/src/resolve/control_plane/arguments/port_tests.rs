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
                    at 0.0.0.0:6443 (bindPort), so one of them fails; choose a free port (check Ports)";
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
fn a_patch_frees_only_the_ports_that_it_moves() {
    let add =
        |word: &str| format!("[{{op: add, path: /spec/containers/0/command/-, value: '{word}'}}]");
    let set = |word: &str| format!("spec: {{containers: [{{name: etcd, args: ['{word}']}}]}}");
    let (other, moved) = (
        "--log-level=warn",
        "--listen-metrics-urls=http://127.0.0.1:2381",
    );
    let remove = |index: u8| format!("[{{op: remove, path: /spec/containers/0/command/{index}}}]");
    for (kind, patch, is_refused) in [
        ("JSON", add(other), true),
        ("Strategic", set(other), true),
        ("JSON", add(moved), false),
        ("Strategic", set(moved), false),
        ("JSON", remove(20), true),
        ("JSON", remove(21), false),
    ] {
        let mut spec = metrics("http://127.0.0.1:2381,http://127.0.0.1:6443");
        spec["patches"] = json!([{"target": "etcd", "type": kind, "patch": patch}]);
        let found = problems(&spec);
        assert_eq!(found.len(), usize::from(is_refused), "{patch}: {found:?}");
    }
}

/// A patch that sets these fields of a component's container.
fn container(target: &str, fields: &str) -> Value {
    let patch = format!("spec: {{containers: [{{name: {target}, {fields}}}]}}");
    json!({"target": target, "patch": patch})
}

fn more_metrics(place: &str) -> Value {
    let fields = format!("args: ['--listen-metrics-urls=http://127.0.0.1:2381,http://{place}']");
    container("etcd", &fields)
}

#[test]
fn the_patch_that_moves_a_program_onto_another_is_named() {
    let idle = container("etcd", "tty: true");
    let found = problems(&json!({"patches": [idle, more_metrics("127.0.0.1:10250"), idle]}));
    let expected = "spec.patches[1]: listen-metrics-urls has etcd listen at 127.0.0.1:10250 on cp-1, but the kubelet \
                    listens at 0.0.0.0:10250 (port), so one of them fails; choose a free port (check Ports)";
    assert_eq!(found, [expected]);
    let repaired = [
        more_metrics("127.0.0.1:10250"),
        more_metrics("127.0.0.1:2399"),
    ];
    assert_eq!(problems(&json!({"patches": repaired})), [""; 0]);
    assert_eq!(
        problems(&json!({"patches": [more_metrics("$(A):10250")]})),
        [""; 0]
    );

    let object =
        minimal::etcd_cluster(json!({"spec": {"patches": [more_metrics("127.0.0.1:10250")]}}));
    let found = etcd_cluster::resolve(&object, &ReferencedData::default());
    let found = found.expect_err("has a problem")[0].to_string();
    assert!(found.starts_with("spec.patches[0]: listen-"), "{found}");
}

#[test]
fn a_patched_address_is_named_only_if_it_causes_the_clash() {
    for (target, port) in [
        ("kube-controller-manager", 10257),
        ("kube-scheduler", 10259),
    ] {
        for (address, start) in [
            ("127.0.0.2", "spec.patches[0]: bind-address has "),
            ("127.0.0.1", "spec.kubelet.config: healthzPort has "),
        ] {
            let mut spec = config(&json!({"healthzPort": port, "healthzBindAddress": address}));
            spec["patches"] = json!([container(target, "args: [--bind-address=0.0.0.0]")]);
            let found = problems(&spec);
            assert!(found.len() == 1 && found[0].starts_with(start), "{found:?}");
        }
    }
}

#[test]
fn two_static_pods_do_not_declare_one_port() {
    let beside = |target: &str, port: &str| {
        let patch = format!(
            "spec: {{containers: [{{name: a, image: a, ports: [{{containerPort: {port}}}]}}]}}"
        );
        json!({"target": target, "patch": patch})
    };
    for (of_scheduler, of_etcd, is_refused) in [
        ("8443", "8443", true),
        ("6443", "8443", true),
        ("8443", "8444", false),
        ("8443, protocol: UDP", "8443", false),
        ("8443, hostIP: 127.0.0.1", "8443, hostIP: 127.0.0.2", false),
        // No pod declares it, and the container may listen at another address.
        ("2380", "8443", false),
    ] {
        let patches = [
            beside("kube-scheduler", of_scheduler),
            beside("etcd", of_etcd),
        ];
        let found = problems(&json!({"patches": patches}));
        assert_eq!(
            found.len(),
            usize::from(is_refused),
            "{of_scheduler}: {found:?}"
        );
        let is_named = |one: &String| one.starts_with("spec.patches[0]: containerPort ");
        assert!(found.iter().all(is_named), "{found:?}");
    }
}

#[test]
fn kube_proxy_counts_unless_patches_may_move_it_or_keep_it_away() {
    let own = |fields: &str| format!("containers: [{{name: kube-proxy, {fields}}}]");
    let alone = |flag: &str| own(&format!("command: [kube-proxy, '--{flag}']"));
    let of_kubelet = Some("spec.kubelet.config: port has ");
    for (fields, start) in [
        (own("env: [{name: A, value: b}]"), of_kubelet),
        // Its file takes precedence.
        (
            own("args: ['--healthz-bind-address=0.0.0.0:9']"),
            of_kubelet,
        ),
        (own("args: [--config=/own.conf]"), None),
        (own("command: [sh, -c, 'exec kube-proxy']"), None),
        (
            own("volumeMounts: [{name: lib-modules, mountPath: /var/lib/kube-proxy}]"),
            None,
        ),
        (
            "volumes: [{name: kube-proxy, configMap: {name: own}}]".to_owned(),
            None,
        ),
        ("nodeSelector: {a: b}".to_owned(), None),
        ("tolerations: [{key: a, operator: Exists}]".to_owned(), None),
        (alone("healthz-bind-address=0.0.0.0:9"), None),
        (
            alone("metrics-bind-address=0.0.0.0:2381"),
            Some("spec.patches[0]: metrics-bind-address has "),
        ),
    ] {
        let patch = format!("spec: {{template: {{spec: {{{fields}}}}}}}");
        let mut spec = config(&json!({"port": 10256}));
        spec["patches"] = json!([{"target": "kubeproxydaemonset", "patch": patch}]);
        let found = problems(&spec);
        assert_eq!(
            found.len(),
            usize::from(start.is_some()),
            "{fields}: {found:?}"
        );
        let is_named = |one: &String| one.starts_with(start.unwrap_or_default());
        assert!(found.iter().all(is_named), "{fields}: {found:?}");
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
