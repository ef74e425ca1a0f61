use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::*;
use crate::crd;
use crate::manifests::api_server_files::{AUDIT_POLICY, ENCRYPTION, FOLDER};
use crate::minimal;
use crate::resolve::control_plane::{Inputs, resolve};

fn hardened(spec: Value) -> ControlPlane {
    resolved("Hardened", &spec)
}

fn resolved(profile: &str, spec: &Value) -> ControlPlane {
    let mut object: Value = minimal::control_plane(json!({"spec": {"profile": profile}}));
    json_patch::merge(&mut object, &json!({"spec": spec}));
    let object: crd::ControlPlane = serde_json::from_value(object).unwrap();
    resolve(&object, &Inputs::default()).unwrap().control_plane
}

fn kubelet(control_plane: &ControlPlane) -> Value {
    serde_saphyr::from_str(&texts(control_plane)["/var/lib/kubelet/config.yaml"]).unwrap()
}

#[test]
fn the_first_key_encrypts_and_all_decrypt_and_plain_text_can_be_read() {
    let control_plane = hardened(json!({}));
    let mut cluster = cluster();
    let key = |byte| Zeroizing::new([byte; 32]);
    let keys = [("a".to_owned(), key(0)), ("b".to_owned(), key(1))];
    cluster.encryption = Some(EncryptionKeys(keys.into()));
    let machine = &control_plane.machines[0];
    let founding = founding(&control_plane);
    let render =
        |cluster: &_| machine_files(&control_plane, machine, &founding, cluster, &leaves());
    let files = render(&cluster).unwrap();
    let file = files.iter().find(|file| file.path == ENCRYPTION).unwrap();
    let text = std::str::from_utf8(&file.content).unwrap();
    let value: Value = serde_saphyr::from_str(text).unwrap();
    assert_eq!(
        value["resources"],
        json!([{
            "resources": ["secrets", "configmaps"],
            "providers": [
                {"secretbox": {"keys": [
                    {"name": "a", "secret": STANDARD.encode([0; 32])},
                    {"name": "b", "secret": STANDARD.encode([1; 32])},
                ]}},
                {"identity": {}},
            ],
        }])
    );
    assert_eq!(file.mode, 0o600);
    cluster.encryption = None;
    let error = render(&cluster).unwrap_err();
    assert!(matches!(error, ManifestError::MissingEncryptionKeys));
}

/// A file beside ours needs no volume of its own.
#[test]
fn a_file_that_the_user_has_replaced_is_not_written() {
    let has = |control_plane: &ControlPlane| texts(control_plane).contains_key(AUDIT_POLICY);
    assert!(has(&hardened(json!({}))));
    let own = json!([{"name": "audit-policy-file", "value": format!("{FOLDER}/own.yaml")}]);
    assert!(!has(&hardened(json!({"apiServer": {"extraArgs": own}}))));
    assert!(!has(&control_plane(1)));
}

/// Otherwise, each of them would have to restart before encryption can be turned on.
#[test]
fn without_encryption_api_servers_have_a_configuration_that_they_reload() {
    let control_plane = resolved("Standard", &json!({}));
    let text = &texts(&control_plane)[ENCRYPTION];
    let value: Value = serde_saphyr::from_str(text).unwrap();
    let providers = &value["resources"][0]["providers"];
    assert_eq!(*providers, json!([{"identity": {}}]));
    let flag = "--encryption-provider-config";
    let command = command(&control_plane, "kube-apiserver");
    assert!(command.contains(&format!("{flag}={ENCRYPTION}")));
    assert!(command.contains(&format!("{flag}-automatic-reload=true")));
    let pod = pod(&control_plane, "kube-apiserver");
    let mounts = pod["spec"]["containers"][0]["volumeMounts"].as_array();
    // A pod that mounts a single file never sees a new version.
    let mut mounts = mounts.unwrap().iter();
    assert!(mounts.any(|mount| mount["mountPath"] == FOLDER));
    // An API server that kubeadm adds does not have the file.
    let told = api_server_settings(&control_plane);
    assert!(told.extra_arg(&flag[2..]).is_none() && told.extra_volumes.is_empty());
}

#[test]
fn users_who_configure_encryption_or_its_folder_themselves_get_only_that() {
    let volume =
        |name: &str, path: &str| json!([{"name": name, "hostPath": "/srv/own", "mountPath": path}]);
    let keys = "/etc/kubernetes/pki/keys.yaml";
    // Of two arguments with one name, the last one counts.
    let first = format!(
        "[{{op: add, path: /spec/containers/0/command/1, value: --encryption-provider-config={keys}}}]"
    );
    let mounts = format!(
        "spec: {{volumes: [{{name: own, hostPath: {{path: /srv/own}}}}], containers: [{{name: kube-apiserver, \
         volumeMounts: [{{name: own, mountPath: {FOLDER}}}]}}]}}"
    );
    let same_name = "spec: {volumes: [{name: apiserver-config, hostPath: {path: /srv/own}}]}";
    let all_mounts = "spec: {containers: [{name: kube-apiserver, volumeMounts: [{$patch: replace}, \
                      {name: k8s-certs, mountPath: /etc/kubernetes/pki}]}]}";
    for own in [
        json!({"apiServer": {"extraArgs": [{"name": "encryption-provider-config", "value": keys}]}}),
        json!({"apiServer": {"extraVolumes": volume("own", FOLDER)}}),
        json!({"apiServer": {"extraVolumes": volume("own", "/etc/kubernetes")}}),
        json!({"apiServer": {"extraVolumes": volume("apiserver-config", "/srv/own")}}),
        json!({"patches": [{"target": "kube-apiserver", "type": "JSON", "patch": first}]}),
        json!({"patches": [{"target": "kube-apiserver", "patch": mounts}]}),
        json!({"patches": [{"target": "kube-apiserver", "patch": same_name}]}),
        json!({"patches": [{"target": "kube-apiserver", "patch": all_mounts}]}),
    ] {
        let control_plane = resolved("Standard", &own);
        assert!(!texts(&control_plane).contains_key(ENCRYPTION), "{own}");
        let command = command(&control_plane, "kube-apiserver");
        let is_ours = |flag: &String| {
            flag.starts_with("--encryption-provider-config") && !flag.ends_with(keys)
        };
        assert!(!command.iter().any(is_ours), "{own}: {command:?}");
    }
    let resources =
        "spec: {containers: [{name: kube-apiserver, resources: {requests: {cpu: 0.5}}}]}";
    let apart = json!({"patches": [{"target": "kube-apiserver", "patch": resources}]});
    assert!(texts(&resolved("Standard", &apart)).contains_key(ENCRYPTION));
}

#[test]
fn the_kubelet_serves_with_the_certificate_that_it_was_given() {
    let ours = kubelet(&hardened(json!({})));
    assert_eq!(ours["tlsCertFile"], "/etc/kubernetes/pki/kubelet.crt");
    assert_eq!(ours["tlsPrivateKeyFile"], "/etc/kubernetes/pki/kubelet.key");
    // Nobody approves requests of these machines.
    assert_eq!(ours["serverTLSBootstrap"], false);
    let own = json!({"tlsCertFile": "/srv/own.crt", "tlsPrivateKeyFile": "/srv/own.key"});
    let own = kubelet(&hardened(json!({"kubelet": {"config": own}})));
    assert_eq!(own["tlsPrivateKeyFile"], "/srv/own.key");
}

#[test]
fn profile_standard_gives_the_kubelet_a_certificate_only_when_asked() {
    let asks = json!({"kubelet": {"config": {"serverTLSBootstrap": true}}});
    let path = "/etc/kubernetes/pki/kubelet.crt";
    for (profile, spec, is_issued) in [
        ("Standard", &asks, true),
        ("Standard", &json!({}), false),
        ("Kubeadm", &asks, false),
    ] {
        let control_plane = resolved(profile, spec);
        let config = kubelet(&control_plane);
        assert_eq!(
            texts(&control_plane).contains_key(path),
            is_issued,
            "{profile} {spec}"
        );
        assert_eq!(config["tlsCertFile"] == path, is_issued, "{profile} {spec}");
        assert_eq!(config["serverTLSBootstrap"] == true, profile == "Kubeadm");
    }
}

/// The kubelet exits at startup if they are wrong and it must not set them.
#[test]
fn kernel_settings_are_protected_where_they_are_written() {
    let field = "protectKernelDefaults";
    assert_eq!(kubelet(&hardened(json!({}))).get(field), None);
    let prepared = hardened(json!({"machineConfig": {"osPreparation": true}}));
    assert_eq!(kubelet(&prepared)[field], true);
    let sysctls = &texts(&prepared)["/etc/sysctl.d/99-kubernetes.conf"];
    assert!(sysctls.contains("\nkernel.panic = 10\n"), "{sysctls}");
    let own = hardened(json!({
        "machineConfig": {"osPreparation": true},
        "kubelet": {"config": {"protectKernelDefaults": false}},
    }));
    assert_eq!(kubelet(&own)[field], false);
}
