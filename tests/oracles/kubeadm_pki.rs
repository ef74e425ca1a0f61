//! Compares certificates and keys with those of the real kubeadm. Ours have the same content, and kubeadm accepts them as its
//! own.
//!
//! The tests compare subjects with their encoding, issuers, names in their order, usages, basic constraints, the set of
//! extensions, start and length of the validity, signature algorithms, kind and size of keys, PEM block types and the set of
//! files. Remaining differences:
//! - serial numbers and keys are random;
//! - how key identifiers are derived from keys depends on kubeadm's Go release;
//! - client certificates in kubeconfigs are valid as early as their CA in kubeadm, and since five minutes ago in ours.

#[allow(dead_code, reason = "kubeconfigs are compared elsewhere")]
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{certificates, kubeadm_config, minimal};
use jiff::{SignedDuration, Timestamp};
use seedbed::domain::{ControlPlane, InitialCluster};
use seedbed::machine::NodeFile;
use seedbed::manifests::machine_files;
use seedbed::pki::{Authority, Ca, ClusterPki, KeyPair, Leaf, MachinePki, issue};
use seedbed::resolve::control_plane::{Inputs, resolve};
use serde_json::{Value, json};
use x509_parser::prelude::*;

/// Files by path below the folder of certificates or, for `*.conf`, of kubeconfigs.
type Files = BTreeMap<String, String>;

/// Resolves a control plane from the fields that matter in a test.
pub fn control_plane(spec: &str) -> ControlPlane {
    let given: Value = serde_saphyr::from_str(spec).expect("YAML");
    let mut spec = json!({"profile": "Kubeadm", "endpoint": {"host": "api.prod.example.net"}});
    json_patch::merge(&mut spec, &given);
    let object = minimal::control_plane(json!({"spec": spec}));
    resolve(&object, &Inputs::default())
        .unwrap_or_else(|problems| panic!("{problems:?}"))
        .control_plane
}

/// Runs a phase of `kubeadm init` with an empty environment. Returns whether it succeeded, and its output.
pub fn kubeadm_phase(
    control_plane: &ControlPlane,
    phase: &[&str],
    folder: &Path,
) -> (bool, String) {
    let kubeadm = testbed::build::program(testbed::Component::Kubernetes, "kubeadm")
        .expect("kubeadm is built");
    let config = folder.join("kubeadm.yaml");
    let machine = &control_plane.machines[0];
    let text = kubeadm_config::kubeadm_config(control_plane, machine);
    std::fs::write(&config, &text).expect("configuration");
    let output = Command::new(kubeadm)
        .env_clear()
        .args(["init", "phase"])
        .args(phase)
        .arg("--config")
        .arg(&config)
        .output()
        .expect("kubeadm runs");
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    (output.status.success(), format!("{said}\n{text}"))
}

fn read(root: &Path, folder: &Path, files: &mut Files) {
    for entry in std::fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            read(root, &path, files);
        } else {
            let name = path.strip_prefix(root).expect("below the root");
            let name = name.to_str().expect("UTF-8").to_owned();
            files.insert(name, std::fs::read_to_string(&path).expect("text"));
        }
    }
}

/// The files that kubeadm makes: certificates, and the client certificates and keys of kubeconfigs.
fn kubeadms(control_plane: &ControlPlane) -> Files {
    let scratch = tempfile::tempdir().expect("a folder");
    let pki = scratch.path().join("pki");
    let kubeconfigs = scratch.path().join("kubeconfigs");
    let mut control_plane = control_plane.clone();
    control_plane.certificates_dir = pki.to_str().expect("UTF-8").to_owned();
    let folder = kubeconfigs.to_str().expect("UTF-8");
    for phase in [
        &["certs", "all"][..],
        &["kubeconfig", "all", "--kubeconfig-dir", folder],
    ] {
        let (made, said) = kubeadm_phase(&control_plane, phase, scratch.path());
        assert!(made, "{said}");
    }
    let (mut files, mut confs) = (Files::new(), Files::new());
    read(&pki, &pki, &mut files);
    read(&kubeconfigs, &kubeconfigs, &mut confs);
    for (name, text) in confs {
        let (certificate, key) = client_pair(&text);
        let name = name.strip_suffix(".conf").expect("a kubeconfig");
        files.insert(format!("{name}.conf.crt"), certificate);
        files.insert(format!("{name}.conf.key"), key);
    }
    files
}

fn client_pair(kubeconfig: &str) -> (String, String) {
    use base64::Engine as _;
    let value: serde_json::Value = serde_saphyr::from_str(kubeconfig).expect("YAML");
    let user = &value["users"][0]["user"];
    let decode = |field: &str| {
        let text = user[field].as_str().expect("embedded data");
        let bytes = base64::engine::general_purpose::STANDARD.decode(text);
        String::from_utf8(bytes.expect("base64")).expect("PEM")
    };
    (decode("client-certificate-data"), decode("client-key-data"))
}

/// The name of a leaf's files in kubeadm.
fn base_name(leaf: Leaf) -> &'static str {
    match leaf {
        Leaf::ApiServer => "apiserver",
        Leaf::ApiServerKubeletClient => "apiserver-kubelet-client",
        Leaf::ApiServerEtcdClient => "apiserver-etcd-client",
        Leaf::FrontProxyClient => "front-proxy-client",
        Leaf::EtcdServer => "etcd/server",
        Leaf::EtcdPeer => "etcd/peer",
        Leaf::EtcdHealthcheckClient => "etcd/healthcheck-client",
        Leaf::AdminKubeconfig => "admin.conf",
        Leaf::SuperAdminKubeconfig => "super-admin.conf",
        Leaf::ControllerManagerKubeconfig => "controller-manager.conf",
        Leaf::SchedulerKubeconfig => "scheduler.conf",
        Leaf::KubeletKubeconfig => "kubelet.conf",
        Leaf::KubeletServer | Leaf::Agent => unreachable!("kubeadm has none"),
    }
}

fn issued(control_plane: &ControlPlane) -> (ClusterPki, MachinePki) {
    let (cluster, mut machines) =
        issue::issue_control_plane(control_plane, Timestamp::now()).expect("issued");
    let machine = machines.remove(&control_plane.machines[0].name);
    (cluster, machine.expect("the first machine"))
}

fn ours(cluster: &ClusterPki, machine: &MachinePki) -> Files {
    let mut files = Files::new();
    let mut add = |name: &str, pair: &KeyPair| {
        files.insert(format!("{name}.crt"), pair.certificate_pem.clone());
        files.insert(format!("{name}.key"), pair.key_pem.to_string());
    };
    let ca = |ca| cluster.ca(ca).and_then(Authority::pair).expect("a CA");
    add("ca", &ca(Ca::Cluster));
    add("etcd/ca", &ca(Ca::Etcd));
    add("front-proxy-ca", &ca(Ca::FrontProxy));
    for (leaf, pair) in machine {
        add(base_name(*leaf), pair);
    }
    let keys = &cluster.service_account;
    files.insert("sa.pub".to_owned(), keys.public_pem.clone());
    files.insert("sa.key".to_owned(), keys.private_pem.to_string());
    files
}

/// A certificate's subject and issuer in DER.
fn names(pem: &str) -> (Vec<u8>, Vec<u8>) {
    let (_, block) = parse_x509_pem(pem.as_bytes()).expect("a PEM block");
    let certificate = block.parse_x509().expect("a certificate");
    let raw = |name: &X509Name<'_>| name.as_raw().to_vec();
    (raw(certificate.subject()), raw(certificate.issuer()))
}

/// When a certificate begins to be valid, and for how many seconds.
fn validity(pem: &str) -> (Timestamp, i64) {
    let (_, block) = parse_x509_pem(pem.as_bytes()).expect("a PEM block");
    let certificate = block.parse_x509().expect("a certificate");
    let from = certificate.validity().not_before.timestamp();
    let length = certificate.validity().not_after.timestamp() - from;
    (Timestamp::from_second(from).expect("a date"), length)
}

/// Compares kubeadm's certificates and keys with ours.
fn compare(spec: &str) {
    let control_plane = control_plane(spec);
    let began = Timestamp::now();
    let kubeadms = kubeadms(&control_plane);
    let (cluster, machine) = issued(&control_plane);
    let ended = Timestamp::now();
    let ours = ours(&cluster, &machine);
    let names_of = |files: &Files| files.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names_of(&ours), names_of(&kubeadms), "the set of files");
    assert_eq!(ours.len(), 22 + 2 * 5);
    for (name, theirs) in &kubeadms {
        let own = &ours[name];
        let label = certificates::pem_label(own);
        assert_eq!(label, certificates::pem_label(theirs), "{name}");
        if !name.ends_with(".crt") {
            continue;
        }
        assert_eq!(names(own), names(theirs), "subject and issuer of {name}");
        let mut words = [own, theirs].map(|pem| certificates::certificate(pem));
        let [our_validity, their_validity] = [own, theirs].map(|pem| validity(pem));
        if name.ends_with(".conf.crt") {
            // kubeadm gives client certificates of kubeconfigs the notBefore of the CA, which is a few seconds earlier here.
            // Ours are backdated like all others.
            assert_eq!(their_validity.0, validity(&kubeadms["ca.crt"]).0, "{name}");
            let longer = their_validity.1 - our_validity.1;
            let took = ended.duration_since(began).as_secs() + 1;
            assert!((0..=took).contains(&longer), "{name}: {longer} s longer");
            for said in &mut words {
                said["validityHours"].take();
            }
        } else {
            assert_eq!(our_validity.1, their_validity.1, "seconds of {name}");
            for (from, _) in [our_validity, their_validity] {
                let made = from + issue::BACKDATE;
                // Certificates have whole seconds only.
                assert!(
                    made >= began - SignedDuration::from_secs(1),
                    "{name}: {made}"
                );
                assert!(made <= ended, "{name}: {made}");
            }
        }
        assert_eq!(words[0], words[1], "{name} of {spec}");
    }
}

/// Puts files where kubeadm will look for them.
fn write(control_plane: &mut ControlPlane, files: &Files, folder: &Path) -> PathBuf {
    let pki = folder.join("pki");
    for (name, text) in files {
        let path = pki.join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
        std::fs::write(path, text).expect("written");
    }
    control_plane.certificates_dir = pki.to_str().expect("UTF-8").to_owned();
    pki
}

/// Checks that kubeadm accepts and keeps our files.
fn adopt(spec: &str) {
    let mut control_plane = control_plane(spec);
    let (cluster, machine) = issued(&control_plane);
    let scratch = tempfile::tempdir().expect("a folder");
    let files: Files = ours(&cluster, &machine)
        .into_iter()
        .filter(|(name, _)| !name.contains(".conf."))
        .collect();
    let pki = write(&mut control_plane, &files, scratch.path());
    let (accepted, said) = kubeadm_phase(&control_plane, &["certs", "all"], scratch.path());
    assert!(accepted, "{said}");
    assert!(!said.contains("Generating"), "{said}");
    assert!(!said.to_lowercase().contains("warning"), "{said}");
    let existing = said.to_lowercase().matches("using existing").count();
    assert_eq!(existing, 10, "{said}");
    assert!(said.contains("Using the existing \"sa\" key"), "{said}");
    let mut after = Files::new();
    read(&pki, &pki, &mut after);
    assert_eq!(after, files);
}

const NAMES: &str = "
certificates: {keyAlgorithm: ECDSA-P256}
apiServer:
  certSANs: [API.Example.net, '*.apps.example.net', 203.0.113.7, '2001:DB8::0:1', cp-1, 198.18.0.11, zz.example, aa.example]
etcd:
  serverCertSANs: [etcd.example.net, 203.0.113.8, 127.0.0.1, localhost]
  peerCertSANs: [peer.example.net, '2001:db8::2']
";

#[test]
fn rsa_2048() {
    compare("certificates: {keyAlgorithm: RSA-2048}");
    adopt("certificates: {keyAlgorithm: RSA-2048}");
}

#[test]
#[ignore = "takes long: make soak"]
fn rsa_3072_and_4096() {
    compare("certificates: {keyAlgorithm: RSA-3072}");
    compare("certificates: {keyAlgorithm: RSA-4096}");
}

#[test]
fn ecdsa_p256_is_the_default() {
    compare("{}");
    adopt("{}");
}

#[test]
fn ecdsa_p384() {
    compare("certificates: {keyAlgorithm: ECDSA-P384}");
    adopt("certificates: {keyAlgorithm: ECDSA-P384}");
}

#[test]
fn names_of_every_kind() {
    compare(NAMES);
    adopt(NAMES);
}

#[test]
fn another_domain_and_another_service_range() {
    let spec = "network: {serviceCIDRs: [172.20.0.0/16], dnsDomain: corp.example}";
    compare(spec);
    adopt(spec);
}

#[test]
fn an_endpoint_that_is_an_address() {
    compare("endpoint: {host: 198.18.0.100, port: 8443}");
}

#[test]
fn no_endpoint_and_a_machine_with_dots_in_its_name() {
    let spec = "endpoint: null\nmachines: [{name: cp-1.rack-a.example.net, address: 198.18.0.11}]";
    compare(spec);
    adopt(spec);
}

#[test]
fn other_validities() {
    compare("certificates: {leafValidity: 100h, caValidity: 438000h}");
}

/// Without the key of the etcd CA, kubeadm takes the CA for an external one, and expects all certificates that it would have
/// signed. It reads only kubeconfigs that embed their certificates. Needs root.
#[test]
fn check_expiration_finds_every_certificate_of_a_machine() {
    let kubeadm = testbed::build::program(testbed::Component::Kubernetes, "kubeadm")
        .expect("kubeadm is built");
    for spec in [
        "profile: Kubeadm",
        "profile: Standard",
        "profile: Hardened",
        "{profile: Standard, certificates: {caKeysOnNodes: All}}",
        "{profile: Standard, certificates: {caKeysOnNodes: None}}",
    ] {
        let control_plane = control_plane(spec);
        let (cluster, leaves) = issued(&control_plane);
        let machine = &control_plane.machines[0];
        let founding = InitialCluster::alone(machine);
        let files = machine_files(&control_plane, machine, &founding, &cluster, &leaves);
        let root = tempfile::tempdir().expect("a folder");
        let config = kubeadm_config::kubeadm_config(&control_plane, machine);
        let config = NodeFile::new("/kubeadm.yaml", 0o600, config);
        for file in files.expect("files").into_iter().chain([config]) {
            let path = root.path().join(&file.path[1..]);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
            std::fs::write(path, &*file.content).expect("written");
        }
        let output = Command::new(&kubeadm)
            .env_clear()
            .args(["certs", "check-expiration", "--kubeconfig=/nowhere"])
            .args(["--config=/kubeadm.yaml", "--rootfs"])
            .arg(root.path())
            .output()
            .expect("kubeadm runs");
        let said =
            String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{spec}: {said}");
        let missing = said.lines().filter(|line| line.starts_with("!MISSING!"));
        let missing: Vec<&str> = missing
            .filter(|line| !line.contains("admin.conf"))
            .collect();
        assert!(
            missing.is_empty() && said.contains("etcd-peer"),
            "{spec}: {said}"
        );
    }
}

/// Shows that `adopt` can fail.
#[test]
fn kubeadm_refuses_leaves_of_another_ca() {
    let mut control_plane = control_plane("{}");
    let (mut cluster, machine) = issued(&control_plane);
    let (other, _) = issued(&control_plane);
    cluster.ca = other.ca;
    let scratch = tempfile::tempdir().expect("a folder");
    write(
        &mut control_plane,
        &ours(&cluster, &machine),
        scratch.path(),
    );
    let (accepted, said) = kubeadm_phase(&control_plane, &["certs", "all"], scratch.path());
    assert!(!accepted && said.contains("apiserver"), "{said}");
}
