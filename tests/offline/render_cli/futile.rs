//! Settings that need another one to do their job.

use serde_json::{Value, json};

use super::warnings::assert_warns;
use super::{rendered, tree};

const POLICY: &str = "/etc/kubernetes/kube-apiserver/policy.yaml";

fn api_server(arguments: &[(&str, &str)]) -> Value {
    let arguments = arguments
        .iter()
        .map(|(name, value)| json!({"name": name, "value": value}));
    let volume = json!({"name": "policy", "hostPath": POLICY, "mountPath": POLICY});
    json!({"extraArgs": Vec::from_iter(arguments), "extraVolumes": [volume]})
}

#[test]
fn an_audit_log_needs_a_policy_that_the_api_server_can_read() {
    let (log, policy) = (("audit-log-path", "-"), ("audit-policy-file", POLICY));
    let spec = |arguments: &[_], version: &str| {
        let content = format!(
            "apiVersion: audit.k8s.io/{version}\nkind: Policy\nrules: [{{level: Metadata}}]\n"
        );
        json!({"apiServer": api_server(arguments), "machineConfig": {"files": [{"path": POLICY, "content": content}]}})
    };
    assert_warns(spec(&[log, policy], "v1"), &[]);
    assert_warns(
        spec(&[log], "v1"),
        &["without audit-policy-file nothing is logged"],
    );
    assert_warns(
        spec(&[policy], "v1"),
        &["nothing is logged without audit-log-path"],
    );
    assert_warns(spec(&[log, policy], "v1beta1"), &["write audit.k8s.io/v1"]);
}

/// The text of all files that are rendered for one machine with these further fields.
fn files(fields: &Value) -> String {
    let mut object = json!({
        "apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane", "metadata": {"name": "prod"},
        "spec": {"preset": "v0.4", "version": "v1.37.1", "replicas": 1, "machines": [{"name": "cp-1", "address": "198.18.0.11"}]},
    });
    json_patch::merge(&mut object["spec"], fields);
    let folder = tempfile::tempdir().expect("a folder");
    let (manifest, output) = (
        folder.path().join("manifest.yaml"),
        folder.path().join("out"),
    );
    std::fs::write(&manifest, object.to_string()).expect("written");
    rendered(&manifest, &output, None);
    let contents = tree(&output)
        .into_values()
        .filter_map(|(_, content)| content);
    String::from_utf8_lossy(&Vec::from_iter(contents).concat()).into_owned()
}

#[test]
fn the_folder_of_a_log_is_mounted_unless_the_user_has_done_that() {
    let argument = |name: &str, value: &str| json!({"extraArgs": [{"name": name, "value": value}]});
    let patch = |container: Value| {
        let volume = json!({"name": "own", "hostPath": {"path": "/srv"}});
        let patch = json!({"spec": {"containers": [container], "volumes": [volume]}});
        json!([{"target": "kube-apiserver", "patch": patch.to_string()}])
    };
    let log = argument("audit-log-path", "/var/log/mine/audit.log");
    let by_patch = json!({"name": "kube-apiserver", "args": ["--audit-log-path=/var/log/mine/a"]});
    for spec in [
        json!({"apiServer": log}),
        json!({"apiServer": argument("debug-socket-path", "/var/log/mine/socket")}),
        json!({"etcd": argument("log-outputs", "stderr,/var/log/mine/a,/var/log/mine/b")}),
        json!({"patches": patch(by_patch)}),
    ] {
        let rendered = files(&spec);
        let volume = "  - hostPath:\n      path: /var/log/mine\n      type: DirectoryOrCreate\n";
        assert!(rendered.contains(volume), "{spec}");
        assert!(
            rendered.contains("    - mountPath: /var/log/mine\n"),
            "{spec}"
        );
        assert!(!rendered.contains("seedbed-log-outputs-1"), "{spec}");
    }
    let mounts = json!({"name": "kube-apiserver", "volumeMounts": [{"name": "own", "mountPath": "/var/log"}]});
    let rendered = files(&json!({"apiServer": log, "patches": patch(mounts)}));
    assert!(!rendered.contains("mountPath: /var/log/mine"));
}

/// `render` warns of what the operator and `up` refuse to introduce.
#[test]
fn a_log_that_would_stay_in_the_container_is_named() {
    let logging = |path: &str, profile: &str| {
        let arguments = [("audit-log-path", path), ("audit-policy-file", POLICY)];
        let files = json!([{"path": POLICY, "content": "apiVersion: audit.k8s.io/v1"}]);
        json!({"profile": profile, "apiServer": api_server(&arguments), "machineConfig": {"files": files}})
    };
    let lost = ["which is in no volume, so it is lost with the container"];
    assert_warns(logging("/var/log/audit.log", "Standard"), &[]);
    assert_warns(logging("/var/log/audit.log", "Kubeadm"), &lost);
    for path in [
        "audit.log",
        "/audit.log",
        "/etc/kubernetes/audit.log",
        "/var/log/../../usr/a.log",
    ] {
        assert_warns(logging(path, "Standard"), &lost);
    }
    let etcd = json!({"extraArgs": [{"name": "log-outputs", "value": "/etcd.log"}]});
    assert_warns(json!({"etcd": etcd}), &lost);
}

#[test]
fn a_kubelet_that_protects_kernel_defaults_gets_them_at_each_boot() {
    let has_settings =
        |kubelet: Value| files(&json!({"kubelet": kubelet})).contains("kernel.panic_on_oops");
    let flag = |value: &str| json!([{"name": "protect-kernel-defaults", "value": value}]);
    assert!(!has_settings(json!({})));
    assert!(has_settings(
        json!({"config": {"protectKernelDefaults": true}})
    ));
    assert!(has_settings(json!({"extraArgs": flag("true")})));
    assert!(!has_settings(
        json!({"config": {"protectKernelDefaults": true}, "extraArgs": flag("false")})
    ));
}

#[test]
fn a_ca_among_the_files_is_trusted_before_the_first_download() {
    let file = json!({"path": "/usr/local/share/ca-certificates/proxy.crt", "content": "a"});
    let text = files(&json!({"machineConfig": {"files": [file]}}));
    let place = |words| text.find(words).unwrap_or_else(|| panic!("no {words}"));
    assert!(place("|| update-ca-certificates") < place("\nwith_containerd spec."));
    assert!(!files(&json!({})).contains("update-ca-certificates"));
}
