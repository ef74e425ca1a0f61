//! What works only on some machines is rendered with a warning.

use serde_json::{Value, json};

use super::rendered;

/// The warnings about a control plane of three machines with these further fields.
fn warnings(mut spec: Value) -> Vec<String> {
    let machine = |n: u8| json!({"name": format!("cp-{n}"), "address": format!("198.18.0.1{n}")});
    if spec["version"].is_null() {
        spec["version"] = json!("v1.37.1");
    }
    spec["endpoint"] = json!({"host": "api.example.net"});
    spec["replicas"] = json!(3);
    spec["machines"] = json!([machine(1), machine(2), machine(3)]);
    let object = json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": "ControlPlane",
        "metadata": {"name": "prod"},
        "spec": spec,
    });
    let folder = tempfile::tempdir().expect("a folder");
    let manifest = folder.path().join("manifest.yaml");
    std::fs::write(&manifest, object.to_string()).expect("written");
    let said = rendered(&manifest, &folder.path().join("out"), None);
    let lines = said.lines().filter(|line| line.starts_with("warning: "));
    lines.map(str::to_owned).collect()
}

/// Checks that there is one warning for each of `wanted`, and no other.
#[track_caller]
pub fn assert_warns(spec: Value, wanted: &[&str]) {
    let found = warnings(spec);
    assert_eq!(found.len(), wanted.len(), "{found:#?}");
    for words in wanted {
        assert!(
            found.iter().any(|line| line.contains(words)),
            "{words}: {found:#?}"
        );
    }
}

fn patch(target: &str, fields: &str) -> Value {
    json!({"target": target, "patch": format!("spec: {{{fields}}}")})
}

#[test]
fn a_patched_pod_that_may_not_run_gets_a_warning() {
    let probe = "{name: kube-apiserver, livenessProbe: {httpGet: {port: 8080}}}";
    let patches = [
        patch("kube-apiserver", &format!("containers: [{probe}]")),
        patch("etcd", "securityContext: {runAsUser: 1000}"),
        patch(
            "kube-scheduler",
            "containers: [{name: kube-scheduler, securityContext: {runAsNonRoot: true}}]",
        ),
        patch("kube-controller-manager", "nodeSelector: {foo: bar}"),
    ];
    assert_warns(
        json!({"patches": patches}),
        &[
            "kube-apiserver: livenessProbe asks at port 8080",
            "etcd: runAsUser is 1000",
            "kube-scheduler: runAsNonRoot is true",
            "kube-controller-manager: nodeSelector has \"foo\"",
        ],
    );
    let harmless = [
        patch(
            "kube-apiserver",
            &format!("containers: [{probe}, {{name: proxy, image: proxy}}]"),
        ),
        patch("etcd", "securityContext: {runAsUser: 0}"),
        patch("kube-scheduler", "nodeSelector: {kubernetes.io/os: linux}"),
    ];
    assert_warns(json!({"patches": harmless, "profile": "Hardened"}), &[]);
}

#[test]
fn a_setting_that_no_release_knows_gets_a_warning() {
    let kubelet = json!({"maxPod": 250, "logging": {"verbosity": 3}, "systemReserved": {"cpu": "1"}, "zzz": 1});
    let proxy = json!({"ipvs": {"strictArp": true}, "clientConnection": {"qps": 10}});
    assert_warns(
        json!({"kubelet": {"config": kubelet}, "kubeProxy": {"config": proxy}}),
        &[
            "write maxPods instead",
            "spec.kubelet.config: \"zzz\" is no field",
            "\"ipvs.strictArp\" is no field of KubeProxyConfiguration that Seedbed knows, and is passed on as it is; write strictARP instead",
        ],
    );
}

#[test]
fn a_file_for_an_external_etcd_that_nobody_writes_gets_a_warning() {
    let external = json!({"endpoints": ["https://198.18.0.41:2379"], "caFile": "/srv/etcd/ca.crt",
        "certFile": "/srv/etcd/client.crt", "keyFile": "/srv/etcd/client.key"});
    let config = json!({"preCommands": ["fetch client.crt client.key"]});
    assert_warns(
        json!({"etcd": {"external": external}, "machineConfig": config}),
        &["spec.etcd.external.caFile: is \"/srv/etcd/ca.crt\""],
    );
}

#[test]
fn a_patch_release_that_seedbed_does_not_know_gets_a_warning() {
    let wanted = "spec.version: v1.35.99 is newer than this release of Seedbed knows";
    assert_warns(json!({"version": "v1.35.99"}), &[wanted]);
}

#[test]
fn what_an_ignored_check_finds_is_a_warning() {
    assert_warns(
        json!({
            "scheduler": {"extraArgs": [{"name": "vendor-flag", "value": "1"}]},
            "patches": [patch("kube-scheduler", "dnsPolicy: Vendor")],
            "ignoreChecks": ["FlagNames", "PatchedPods", "Ports"],
        }),
        &[
            "ControlPlane prod: spec.scheduler.extraArgs[0].name: \"vendor-flag\" is not a flag",
            "spec.patches[0]: cannot be applied to the manifest of kube-scheduler: spec.dnsPolicy",
        ],
    );
}

#[test]
fn a_ca_that_expires_before_its_certificates_gets_a_warning_with_the_date() {
    use seedbed::pki::Ca;

    let folder = tempfile::tempdir().expect("a folder");
    let (pki, now) = (
        folder.path().join("pki"),
        seedbed::runtime::clock::Clock::system().now(),
    );
    let validity = std::time::Duration::from_secs(90 * 24 * 3600);
    let ca = seedbed::pki::issue::issue_ca(Ca::Cluster, Default::default(), validity, now).unwrap();
    std::fs::create_dir_all(pki.join("prod-ca")).unwrap();
    std::fs::write(pki.join("prod-ca/tls.crt"), &ca.certificate_pem).unwrap();
    std::fs::write(pki.join("prod-ca/tls.key"), &*ca.key_pem).unwrap();
    let said = rendered(
        &super::manifest("ha.yaml"),
        &folder.path().join("out"),
        Some(&pki),
    );
    let day = (now + validity).strftime("%F");
    assert!(
        said.contains(&format!("warning: CA prod-ca/tls.crt expires at {day}")),
        "{said}"
    );
}

#[test]
fn templates_and_shared_settings_of_single_machines_get_a_warning() {
    let config = json!({"providerID": "lab://{{ v1.instance_id }}", "containerRuntimeEndpoint": "unix:///run/crio/crio.sock"});
    let commands = [
        "echo {{ ds.meta_data.name }}",
        "ctr info --format '{{ .ID }}' $HOME",
    ];
    assert_warns(
        json!({
            "kubelet": {"config": config, "extraArgs": [{"name": "node-ip", "value": "${PRIVATE_IPV4}"}]},
            "machineConfig": {"preCommands": commands},
        }),
        &[
            "config.providerID: has a template or variable, which Seedbed does not expand; remove it, and give each machine",
            "spec.kubelet.extraArgs[0]: has a template",
            "spec.machineConfig.preCommands[0]: has a template",
            "gives all Nodes one provider ID",
            "set machines[].criSocket",
        ],
    );
}
