//! Configurations as installers write them.

use seedbed::cli::import::translate;
use serde_json::{Value, json};

use super::imported;

/// The spec, the notes and the problems of these documents.
fn translated(documents: &[Value]) -> (Value, String, Vec<String>) {
    let texts: Vec<String> = documents.iter().map(Value::to_string).collect();
    let done = translate(texts.join("\n---\n").as_bytes(), None).expect("imported");
    let problems = done.problems.iter().map(ToString::to_string).collect();
    (
        json!(done.control_plane.spec),
        done.notes.join("\n"),
        problems,
    )
}

fn kubeadm(kind: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = json!("kubeadm.k8s.io/v1beta4");
    fields["kind"] = json!(kind);
    fields
}

#[test]
fn a_machine_that_is_described_twice_counts_once() {
    let count = |(name, address): (&str, &str), (other, its_address): (&str, &str)| {
        let init = json!({"nodeRegistration": {"name": name}, "localAPIEndpoint": {"advertiseAddress": address}});
        let join = json!({"nodeRegistration": {"name": other}, "controlPlane": {"localAPIEndpoint": {"advertiseAddress": its_address}}});
        let (spec, ..) = translated(&[
            kubeadm("InitConfiguration", init),
            kubeadm("JoinConfiguration", join),
        ]);
        spec["machines"].as_array().unwrap().len()
    };
    assert_eq!(count(("", "192.0.2.7"), ("", "192.0.2.7")), 1);
    assert_eq!(count(("a", ""), ("a", "192.0.2.7")), 1);
    assert_eq!(count(("a", "192.0.2.7"), ("b", "192.0.2.7")), 2);
    assert_eq!(count(("a", "192.0.2.7"), ("a", "192.0.2.8")), 2);
    assert_eq!(count(("", "0.0.0.0"), ("", "0.0.0.0")), 2);
}

#[test]
fn the_container_runtime_of_all_kubelets_stays() {
    let socket = "unix:///run/cri-dockerd.sock";
    let kubelet = json!({"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "containerRuntimeEndpoint": socket});
    let (spec, notes, _) = translated(std::slice::from_ref(&kubelet));
    assert_eq!(spec["machines"][0]["criSocket"], socket);
    assert!(notes.contains("only the machines know"), "{notes}");
    let init = kubeadm(
        "InitConfiguration",
        json!({"nodeRegistration": {"criSocket": "/run/own.sock"}}),
    );
    assert_eq!(
        translated(&[init, kubelet]).0["machines"][0]["criSocket"],
        "unix:///run/own.sock"
    );
}

#[test]
fn files_of_kubeadm_in_arguments_need_no_correction() {
    let folder = "/etc/kubernetes/pki/etcd";
    let (manifest, notes) = imported(&format!(
        "apiServer: {{extraArgs: {{etcd-cafile: {folder}/ca.crt, etcd-certfile: {folder}/server.crt, etcd-keyfile: {folder}/server.key}}}}"
    ));
    assert!(
        !notes.contains("Fill in") && !manifest.contains("server.key"),
        "{notes}"
    );
}

#[test]
fn a_limit_of_the_crd_is_named() {
    let names: Vec<String> = (0..513).map(|n| format!("n{n}")).collect();
    let open = |count: usize| {
        imported(&format!(
            "apiServer: {{certSANs: [{}]}}",
            names[..count].join(", ")
        ))
        .1
    };
    assert!(!open(512).contains("Fill in"));
    assert!(open(513).contains("certSANs: has 513 entries"));
}

fn control_plane(version: &str, config: Value) -> Value {
    json!({
        "apiVersion": format!("controlplane.cluster.x-k8s.io/{version}"),
        "kind": "KubeadmControlPlane",
        "metadata": {"name": "shop-control-plane"},
        "spec": {"replicas": 3, "version": "v1.36.1", "machineTemplate": {}, "kubeadmConfigSpec": config},
    })
}

#[test]
fn a_kubeadm_control_plane_comes_with_its_files_and_commands() {
    let node = |args: Value| json!({"nodeRegistration": {"name": "{{ ds.meta_data.hostname }}", "kubeletExtraArgs": args}});
    let config = json!({
        "clusterConfiguration": {"apiServer": {"extraArgs": {"audit-log-path": ""}}},
        "initConfiguration": node(json!({"v": "2"})),
        "joinConfiguration": node(json!({"provider-id": "lab://{{ instance_id }}"})),
        "files": [
            {"path": "/etc/motd", "content": "aGVsbG8=", "encoding": "base64", "owner": "admin"},
            {"path": "/etc/empty", "content": "", "permissions": "0600"},
            {"path": "/etc/cloud.conf", "contentFrom": {"secret": {"name": "cloud", "key": "conf"}}},
            {"path": "/etc/hosts", "content": "192.0.2.9 registry", "append": true},
        ],
        "preKubeadmCommands": ["swapoff -a"],
        "postKubeadmCommands": ["date"],
        "users": [{"name": "admin", "passwd": "hunter2"}],
    });
    let network = json!({"apiServerPort": 8443, "pods": {"cidrBlocks": ["10.32.0.0/16"]}});
    let cluster = json!({
        "apiVersion": "cluster.x-k8s.io/v1beta1", "kind": "Cluster", "metadata": {"name": "shop"},
        "spec": {"clusterNetwork": network, "controlPlaneEndpoint": {"host": "api.example.net", "port": 443}},
    });
    let (spec, notes, problems) = translated(&[cluster, control_plane("v1beta1", config)]);
    assert_eq!(
        (&spec["version"], &spec["replicas"]),
        (&json!("v1.36.1"), &json!(3))
    );
    assert_eq!(
        spec["endpoint"],
        json!({"host": "api.example.net", "port": 443})
    );
    assert_eq!(spec["network"]["podCIDRs"][0], "10.32.0.0/16");
    assert_eq!(
        spec["apiServer"]["extraArgs"],
        json!([{"name": "audit-log-path", "value": ""}])
    );
    let first = json!({"name": "", "address": "", "bindPort": 8443, "kubeletExtraArgs": [{"name": "v", "value": "2"}]});
    assert_eq!(spec["machines"][0], first);
    assert_eq!(
        spec["machineConfig"],
        json!({
            "files": [
                {"path": "/etc/motd", "content": "hello", "owner": "admin:root", "permissions": "0644"},
                {"path": "/etc/empty", "content": "", "permissions": "0600"},
                {"path": "/etc/cloud.conf", "contentFrom": {"secretKeyRef": {"name": "cloud", "key": "conf"}}, "permissions": "0644"},
            ],
            "preCommands": ["swapoff -a"],
            "postCommands": ["date"],
        })
    );
    for said in [
        "\"/etc/hosts\" is not taken over",
        "kubeadmConfigSpec.users: not taken",
        "machineTemplate: not taken",
    ] {
        assert!(notes.contains(said), "{said} in {notes}");
    }
    assert!(
        !notes.contains("hunter2") && !notes.contains("unknown"),
        "{notes}"
    );
    let is_told = |problem: &String| {
        problem.starts_with("spec.machines[2].") && problem.ends_with("machines[].providerID")
    };
    assert!(problems.iter().any(is_told), "{problems:?}");
}

#[test]
fn durations_of_cluster_api_are_numbers_and_parts_may_have_any_type() {
    let config = json!({"clusterConfiguration": {"certificateValidityPeriodDays": 30}});
    let (spec, notes, _) = translated(&[control_plane("v1beta2", config)]);
    assert_eq!(spec["certificates"]["leafValidity"], "720h");
    assert!(notes.contains("its Cluster has the endpoint"), "{notes}");
    for config in [
        json!(7),
        json!({"clusterConfiguration": "x"}),
        json!({"joinConfiguration": 7}),
        json!({"files": 7}),
    ] {
        let text = control_plane("v1beta2", config).to_string();
        assert!(translate(text.as_bytes(), None).is_err(), "{text}");
    }
}
