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
