//! `seedbed import` as a program: it turns configurations of kubeadm into ControlPlanes, and refuses other input.
//!
//! Each folder of `tests/golden/import` has a configuration, the printed manifest and the printed notes.

mod by_hand;
mod installers;

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use seedbed::bounds::Bound;
use seedbed::crd::ControlPlane;
use serde_json::Value;

use crate::generated;

fn folder(name: &str) -> PathBuf {
    Path::new("tests/golden/import").join(name)
}

fn configuration(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    root.join(folder(name)).join("kubeadm.yaml")
}

fn import(file: &Path, more: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    command.args(["import", "-f"]).arg(file).args(more);
    command.output().expect("seedbed runs")
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).expect("text")
}

/// Compares the printed manifest and notes with the stored ones, and returns both.
#[track_caller]
fn check(name: &str, more: &[&str]) -> (ControlPlane, String) {
    let done = import(&configuration(name), more);
    let (manifest, notes) = (text(done.stdout), text(done.stderr));
    assert!(done.status.success(), "{notes}");
    generated::check(folder(name).join("control-plane.yaml"), &manifest);
    generated::check(folder(name).join("notes.txt"), &notes);
    for secret in ["abcdef.", "e6a2eb85"] {
        assert!(
            !notes.contains(secret) && !manifest.contains(secret),
            "{secret}"
        );
    }
    let object: Value = serde_saphyr::from_str(&manifest).expect("YAML");
    let control_plane = serde_json::from_value(object).expect("a ControlPlane");
    (control_plane, notes)
}

#[test]
fn v1beta4() {
    let (control_plane, notes) = check("v1beta4", &[]);
    assert_eq!(control_plane.spec.machines.len(), 3);
    assert!(
        !notes.contains("Fill in"),
        "it can be applied as it stands: {notes}"
    );
}

/// That is what `kubectl get … > kubeadm.yaml` writes in Windows PowerShell.
#[test]
fn utf_16_gives_the_same() {
    let plain = configuration("v1beta4");
    let marked = format!("\u{feff}{}", std::fs::read_to_string(&plain).unwrap());
    let bytes: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let done = import(file.path(), &[]);
    assert!(done.status.success(), "{}", text(done.stderr));
    assert_eq!(done.stdout, import(&plain, &[]).stdout);
}

#[test]
fn v1beta3() {
    let (_, notes) = check("v1beta3", &["--name", "prod-west"]);
    // Every setting that the manifest cannot express is in the notes.
    for said in [
        "certificateKey",
        "taint",
        "w-1",
        "IPAddressPool",
        "patches",
        "featureGates",
        "NumCPU",
        "encryptionAlgorithm",
        "controllerManager.extraEnvs",
        "timeoutForControlPlane",
        "startupProbe.failureThreshold",
        "caCertPath",
        "discovery",
    ] {
        assert!(notes.contains(said), "{said} in {notes}");
    }
}

/// The input is the ConfigMaps that kubeadm 1.37.1 creates. They list no machines, so the manifest has empty names and
/// addresses, which an API server refuses.
#[test]
fn a_running_cluster() {
    let (control_plane, notes) = check("running-cluster", &["--name", "prod"]);
    let machine = &control_plane.spec.machines[0];
    assert_eq!((machine.name.as_str(), machine.address.as_str()), ("", ""));
    assert!(notes.contains("spec.machines[].address"), "{notes}");
}

/// With Cilium, for example, a cluster may have no ConfigMap `kube-proxy`, and none of the others says so.
#[test]
fn a_running_cluster_may_have_no_kube_proxy() {
    let is_asked = |proxy: &str| {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let head = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n";
        std::fs::write(file.path(), format!("{head}proxy: {proxy}\n")).expect("written");
        let done = import(file.path(), &[]);
        text(done.stderr).contains("if the cluster runs without kube-proxy, set disabled: true")
    };
    assert!(is_asked("{}"));
    assert!(!is_asked("{disabled: true}"));
}

/// The manifest and the notes for one machine, and a ClusterConfiguration with these further fields.
fn imported(cluster: &str) -> (String, String) {
    let head = "apiVersion: kubeadm.k8s.io/v1beta3\nkind";
    let input = format!(
        "{head}: InitConfiguration\nlocalAPIEndpoint: {{advertiseAddress: 10.0.0.11}}\n\
         nodeRegistration: {{name: cp-1, kubeletExtraArgs: {{hostname-override: cp-1}}}}\n---\n\
         {head}: ClusterConfiguration\nkubernetesVersion: v1.37.1\n{cluster}\n"
    );
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), input).expect("written");
    let done = import(file.path(), &[]);
    assert!(done.status.success(), "{}", text(done.stderr));
    (text(done.stdout), text(done.stderr))
}

#[test]
fn arguments_that_repeat_a_field_are_left_out() {
    let network = "networking: {podSubnet: 10.244.0.0/16}";
    let (manifest, notes) = imported(&format!(
        "{network}\n\
         apiServer: {{extraArgs: {{advertise-address: 10.0.0.11, secure-port: '6443', service-cluster-ip-range: 10.96.0.0/12}}}}\n\
         controllerManager: {{extraArgs: {{cluster-cidr: 10.244.0.0/16, cluster-name: kubernetes}}}}\n\
         etcd: {{local: {{extraArgs: {{data-dir: /var/lib/etcd}}}}}}"
    ));
    assert_eq!(manifest, imported(network).0);
    assert_eq!(notes.matches("it repeats").count(), 7, "{notes}");
    assert!(!notes.contains("Fill in"), "{notes}");
    let (_, other) = imported("apiServer: {extraArgs: {secure-port: '8443'}}");
    assert!(
        other.contains("\"secure-port=8443\" must not be set"),
        "{other}"
    );
}

#[test]
fn a_ca_folder_that_an_argument_needs_is_mounted() {
    let args = "extraArgs: {oidc-issuer-url: 'https://a.b', oidc-client-id: k, oidc-ca-file: /etc/pki/ca-trust/a.crt}";
    let (manifest, notes) = imported(&format!("apiServer: {{{args}}}"));
    assert!(
        manifest.contains("caDirectories:\n    - /etc/pki/ca-trust\n"),
        "{manifest}"
    );
    assert!(
        notes.contains("caDirectories") && !notes.contains("Fill in"),
        "{notes}"
    );
    let volume = "{name: cas, hostPath: /srv/cas, mountPath: /etc/pki/ca-trust}";
    let (mounted, _) = imported(&format!("apiServer: {{{args}, extraVolumes: [{volume}]}}"));
    assert!(!mounted.contains("caDirectories"), "{mounted}");
}

#[test]
fn files_that_machines_must_have_are_named() {
    let (_, notes) = imported(
        "etcd: {external: {endpoints: ['https://10.0.0.21:2379'], caFile: /e/ca, certFile: /e/crt, keyFile: /e/key}}\n\
         scheduler: {extraVolumes: [{name: config, hostPath: /srv/config, mountPath: /config}]}",
    );
    for said in ["secretName", "machineConfig.files", "/srv/config"] {
        assert!(notes.contains(said), "{said} in {notes}");
    }
}

#[test]
fn what_seedbed_says_in_another_way_is_translated() {
    let input = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nnodeRegistration: {name: cp-1}\n\
                 localAPIEndpoint: {advertiseAddress: 192.0.2.11}\ntimeouts: {controlPlaneComponentHealthCheck: 10m1s}\n---\n\
                 apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: v1.37.1+vendor.1\n\
                 networking: {podSubnet: 10.0.0.1/8}\ncaCertificateValidityPeriod: 720h\netcd: {local: {imageTag: 3.5.24-0}}\n";
    let translation = seedbed::cli::import::translate(input.as_bytes(), None).expect("imported");
    assert!(
        translation.problems.is_empty(),
        "{:?}",
        translation.problems
    );
    let spec = serde_json::to_value(&translation.control_plane.spec).expect("JSON");
    assert_eq!(spec["version"], "v1.37.1");
    // It contains the range of services, which kubeadm accepts, too.
    assert_eq!(spec["network"]["podCIDRs"][0], "10.0.0.0/8");
    assert_eq!(spec["certificates"]["leafValidity"], "720h");
    assert!(spec["etcd"]["imageTag"].is_null());
    let patch = "spec: {containers: [{name: etcd, startupProbe: {failureThreshold: 61}}]}";
    assert_eq!(spec["patches"][3]["patch"], patch);
    let notes = translation.notes.join("\n");
    for said in ["v1.37.1_vendor.1", "10.0.0.1/8", "8760h", "3.5.24-0"] {
        assert!(notes.contains(said), "{said} in {notes}");
    }
}

#[test]
fn no_machine_gets_less_time_to_start_than_it_had() {
    let is_patched = |join: &str| {
        let input = format!(
            "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: v1.37.1\n---\n\
             apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nnodeRegistration: {{name: cp-1}}\n\
             localAPIEndpoint: {{advertiseAddress: 192.0.2.11}}\ntimeouts: {{controlPlaneComponentHealthCheck: 20s}}\n---\n\
             apiVersion: kubeadm.k8s.io/v1beta4\nkind: JoinConfiguration\nnodeRegistration: {{name: other}}\n{join}"
        );
        let translation =
            seedbed::cli::import::translate(input.as_bytes(), None).expect("imported");
        translation.control_plane.spec.patches.is_some()
    };
    let with_default = "controlPlane: {localAPIEndpoint: {advertiseAddress: 192.0.2.12}}\n";
    assert!(!is_patched(with_default));
    // A worker has no static pods.
    assert!(is_patched(""));
}

#[test]
fn a_cluster_name_that_no_object_can_have_is_named() {
    let (_, notes) = imported("clusterName: Prod_EU");
    let expected = "metadata.name: clusterName \"Prod_EU\" cannot name an object; give --name";
    assert!(notes.contains(expected), "{notes}");
}

#[test]
fn standard_input_is_read_like_a_file() {
    let file = std::fs::File::open(configuration("v1beta4")).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    let command = command
        .args(["import", "--file", "-"])
        .stdin(Stdio::from(file));
    let done = command.output().expect("seedbed runs");
    assert_eq!(done, import(&configuration("v1beta4"), &[]));
}

/// Inputs that are refused, each with a part of the error.
fn hostile() -> Vec<(String, &'static str)> {
    let kubeadm = |kind: &str, rest: &str| {
        format!("apiVersion: kubeadm.k8s.io/v1beta4\nkind: {kind}\n{rest}\n")
    };
    let cluster = |rest: &str| kubeadm("ClusterConfiguration", rest);
    let laughs = "a: &a [x,x,x,x,x,x,x,x]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a]\nc: &c [*b,*b,*b,*b,*b,*b,*b,*b]\nd: [*c,*c,*c,*c]";
    let config_map = "apiVersion: v1\nkind: ConfigMap\ndata: {ClusterConfiguration: '{a: ['}";
    vec![
        (String::new(), "no configuration of kubeadm"),
        ("---\n---\n~\n".to_owned(), "no configuration of kubeadm"),
        ("{a: [".to_owned(), "is not YAML"),
        ("text".to_owned(), "no apiVersion and kind"),
        ("[1, 2]".to_owned(), "no apiVersion and kind"),
        (
            "kind: [InitConfiguration]".to_owned(),
            "no apiVersion and kind",
        ),
        (
            "kind: List\nitems: 7".to_owned(),
            "no configuration of kubeadm",
        ),
        (
            "apiVersion: v1\nkind: Secret".to_owned(),
            "no configuration of kubeadm",
        ),
        (
            config_map.to_owned(),
            "data.ClusterConfiguration is not YAML",
        ),
        (
            cluster(&format!("etcd: {}", "[".repeat(100_000))),
            "is not YAML",
        ),
        (
            cluster(&format!("etcd: {}1{}", "{a: ".repeat(40), "}".repeat(40))),
            "is not YAML",
        ),
        (cluster(laughs), "is not YAML"),
        (
            cluster(&"#".repeat(Bound::KubeadmConfigBytes.limit())),
            "more than 1048576 bytes",
        ),
        (cluster("networking: 7"), "networking: invalid type"),
        (
            cluster("kubernetesVersion: 1.37"),
            "kubernetesVersion: invalid type: floating point `1.37`, expected a string; put it in quotes",
        ),
        (
            cluster("apiServer: {extraArgs: [{name: v, value: 3}]}"),
            "apiServer.extraArgs[0].value",
        ),
        (
            cluster("apiServer: {extraArgs: {v: '3'}}"),
            "apiServer.extraArgs",
        ),
        (
            cluster("apiServer: {extraVolumes: [~]}"),
            "apiServer.extraVolumes[0]",
        ),
        (
            cluster("networking: [10.96.0.0/12]"),
            "networking: a list, but it has fields",
        ),
        (
            cluster("encryptionAlgorithm: ROT-13"),
            "encryptionAlgorithm",
        ),
        (
            kubeadm(
                "InitConfiguration",
                "localAPIEndpoint: {bindPort: 99999999999}",
            ),
            "localAPIEndpoint.bindPort",
        ),
        (
            cluster("") + "---\n" + &cluster(""),
            "document 2, ClusterConfiguration: document 1, ClusterConfiguration is one, too",
        ),
        (
            cluster("").replace("v1beta4", "v1beta2"),
            "use kubeadm.k8s.io/v1beta4 or kubeadm.k8s.io/v1beta3",
        ),
        (
            "apiVersion: kubelet.config.k8s.io/v1\nkind: KubeletConfiguration".to_owned(),
            "use kubelet.config.k8s.io/v1beta1",
        ),
    ]
}

#[test]
fn what_cannot_be_read_is_refused_in_words() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("kubeadm.yaml");
    for (input, expected) in hostile() {
        std::fs::write(&file, &input).expect("written");
        let done = import(&file, &[]);
        let said = text(done.stderr);
        let start: String = input.chars().take(80).collect();
        assert_eq!(done.status.code(), Some(1), "{start:?}: {said}");
        assert!(done.stdout.is_empty(), "{start:?}");
        assert!(said.contains(expected), "{start:?}: {said}");
        assert!(said.len() < 1_024 && said.lines().count() < 4, "{said}");
    }
    let missing = import(&folder.path().join("missing.yaml"), &[]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(text(missing.stderr).contains("missing.yaml cannot be read: No such file"));
}

/// kubeadm treats a null like a missing field, wherever it is.
#[test]
fn nulls_say_nothing() {
    let printed = |input: &str| {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), input).expect("written");
        let done = import(file.path(), &[]);
        assert!(done.status.success(), "{}", text(done.stderr));
        text(done.stdout)
    };
    let head = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n";
    let nulls =
        "apiServer: ~\ndns: ~\netcd: {local: ~, external: ~}\nnetworking: {podSubnet: ~}\nx: ~\n";
    assert_eq!(printed(&format!("{head}{nulls}")), printed(head));
}
