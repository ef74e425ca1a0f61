//! `seedbed render` into the output of an earlier run: what changes, what is removed and what is kept.

use std::path::PathBuf;

use rcgen::{CertificateSigningRequestParams, Issuer, KeyPair};

use super::{changed, manifest, refused, rendered, tree};

#[test]
fn a_change_of_one_machine_changes_its_revision_only() {
    let folder = tempfile::tempdir().expect("folder");
    let (output, pki) = (folder.path().join("out"), folder.path().join("pki"));
    let revisions = |said: &str| -> Vec<String> {
        let revision = |line: &str| Some(line.split_once("revision ")?.1[..16].to_owned());
        said.lines().filter_map(revision).collect()
    };
    let before = revisions(&rendered(&manifest("ha.yaml"), &output, Some(&pki)));
    let manifest = changed(folder.path(), &manifest("ha.yaml"), |text| {
        let kubelet = "- name: cp-2\n    kubeletExtraArgs: [{name: v, value: \"4\"}]";
        text.replace("- name: cp-2", kubelet)
    });
    let said = rendered(&manifest, &output, Some(&pki));
    let after = revisions(&said);
    assert_eq!(before.len(), 3);
    assert_eq!((&before[0], &before[2]), (&after[0], &after[2]));
    assert_ne!(before[1], after[1]);
    let change = "  changed /var/lib/kubelet/kubeadm-flags.env\n  \
                  to apply on a running machine: restart of the kubelet\ncp-3: ";
    assert!(said.contains(change) && said.lines().count() == 6, "{said}");
    // The founding is no part of a machine's revision.
    let founding = pki.join("prod-founding.json");
    let text = std::fs::read_to_string(&founding).expect("founding");
    std::fs::write(&founding, text.replace("prod-", "other-")).expect("founding");
    let said = rendered(&manifest, &output, Some(&pki));
    assert_eq!(after, revisions(&said));
    assert_eq!(said.lines().count(), 4, "{said}");
    let etcd = output.join("cp-1/etc/kubernetes/manifests/etcd.yaml");
    assert!(
        std::fs::read_to_string(etcd)
            .expect("etcd")
            .contains("--initial-cluster-token=other-")
    );
    // As if a later release had written the JSON.
    let json = output.join("cp-1.json");
    let text = std::fs::read_to_string(&json).expect("a machine");
    std::fs::write(&json, text.replacen("v1alpha1", "v2", 1)).expect("a machine");
    let said = rendered(&manifest, &output, Some(&pki));
    let refused = "  cannot be compared with the last run, whose JSON has apiVersion \"machine.seedbed.dev/v2\"";
    assert!(
        said.contains(refused) && said.lines().count() == 5,
        "{said}"
    );
}

/// Somebody else may have written the manifest.
#[test]
fn no_path_turns_the_text_around_it() {
    let folder = tempfile::tempdir().expect("folder");
    let (output, pki) = (folder.path().join("out"), folder.path().join("pki"));
    rendered(&manifest("ha.yaml"), &output, Some(&pki));
    let manifest = changed(folder.path(), &manifest("ha.yaml"), |text| {
        let file = r#"{path: "/etc/a\u202eb", content: c}"#;
        let spec = format!("spec:\n  machineConfig: {{files: [{file}]}}");
        text.replacen("spec:", &spec, 1)
    });
    let said = rendered(&manifest, &output, Some(&pki));
    assert!(said.contains("  added /etc/a\u{fffd}b\n"), "{said}");
}

#[test]
fn machines_that_are_gone_are_removed_and_new_ones_have_to_join() {
    let folder = tempfile::tempdir().expect("folder");
    let (output, pki) = (folder.path().join("out"), folder.path().join("pki"));
    rendered(&manifest("ha.yaml"), &output, Some(&pki));
    let one = changed(folder.path(), &manifest("ha.yaml"), |text| {
        text.replace("replicas: 3", "replicas: 1")
    });
    rendered(&one, &output, Some(&pki));
    assert!(output.join("cp-1").is_dir() && output.join("cp-1.user-data").is_file());
    assert!(!output.join("cp-2").exists() && !output.join("cp-2.user-data").exists());
    assert!(output.join("cp-1.json").is_file() && !output.join("cp-2.json").exists());
    // The first run records the founding members. A machine that is added later is none of them.
    let fresh = folder.path().join("fresh");
    let pki = folder.path().join("pki-of-one");
    rendered(&one, &fresh, Some(&pki));
    let error = refused(&manifest("ha.yaml"), &fresh, Some(&pki));
    assert!(error.contains("not in the list of etcd members"), "{error}");
}

#[test]
fn cas_of_your_own_are_used_and_never_made_anew() {
    let folder = tempfile::tempdir().expect("folder");
    let (output, pki) = (folder.path().join("out"), folder.path().join("pki"));
    rendered(&manifest("single.yaml"), &output, Some(&pki));
    // Another control plane of the same name, with the CA of the first one.
    let other = folder.path().join("other");
    std::fs::create_dir_all(other.join("lab-ca")).expect("folder");
    for key in ["tls.crt", "tls.key"] {
        std::fs::copy(pki.join("lab-ca").join(key), other.join("lab-ca").join(key)).expect("CA");
    }
    let second = folder.path().join("second");
    rendered(&manifest("single.yaml"), &second, Some(&other));
    let read = |path: PathBuf| std::fs::read(path).expect("file");
    let ca = "lab-1/etc/kubernetes/pki/ca.crt";
    assert_eq!(read(output.join(ca)), read(second.join(ca)));
    let etcd_ca = "lab-1/etc/kubernetes/pki/etcd/ca.crt";
    assert_ne!(read(output.join(etcd_ca)), read(second.join(etcd_ca)));
    // Machines may have booted with the CA by now, so a lost one is not replaced.
    let before = tree(&second);
    std::fs::remove_dir_all(other.join("lab-ca")).expect("remove");
    let error = refused(&manifest("single.yaml"), &second, Some(&other));
    assert!(
        error.contains("Secret lab-ca") && error.contains("restore it"),
        "{error}"
    );
    assert_eq!(tree(&second), before, "a failed run changes nothing");
}

/// The owner of the key signs the requests in one folder, and puts the certificates into another.
#[test]
fn a_ca_without_its_key_is_waited_for_and_never_reaches_a_machine() {
    let folder = tempfile::tempdir().expect("folder");
    let (output, pki) = (folder.path().join("out"), folder.path().join("pki"));
    rendered(&manifest("single.yaml"), &output, Some(&pki));
    let read = |path: PathBuf| std::fs::read_to_string(path).expect("file");
    let certificate = read(pki.join("lab-ca/tls.crt"));
    let key = KeyPair::from_pem(&read(pki.join("lab-ca/tls.key"))).expect("a key");
    let issuer = Issuer::from_ca_cert_pem(&certificate, key).expect("a CA");

    let external = folder.path().join("external");
    let (ca, requests) = (external.join("lab-ca"), external.join("lab-ca-csr"));
    std::fs::create_dir_all(&ca).expect("folder");
    std::fs::write(ca.join("tls.crt"), &certificate).expect("file");
    let second = folder.path().join("second");
    let error = refused(&manifest("single.yaml"), &second, Some(&external));
    let words = "sign the requests in Secret lab-ca-csr";
    assert!(error.contains(words), "{error}");
    for entry in std::fs::read_dir(&requests).expect("requests") {
        let path = entry.expect("entry").path();
        let request = CertificateSigningRequestParams::from_pem(&read(path.clone()));
        let mut request = request.expect("a request");
        request.params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        let signed = request.signed_by(&issuer).expect("a certificate").pem();
        let name = path.with_extension("crt");
        std::fs::write(ca.join(name.file_name().expect("a name")), signed).expect("file");
    }
    rendered(&manifest("single.yaml"), &second, Some(&external));
    let files = tree(&second.join("lab-1"));
    assert!(files.contains_key("etc/kubernetes/pki/ca.crt"));
    assert!(!files.contains_key("etc/kubernetes/pki/ca.key"));
    assert!(external.join("lab-kubeconfig/value").is_file());
}

#[test]
fn a_ca_in_the_manifest_is_used_or_awaited() {
    let folder = tempfile::tempdir().expect("folder");
    let (first, pki) = (folder.path().join("first"), folder.path().join("pki"));
    rendered(&manifest("single.yaml"), &first, Some(&pki));
    let read = |path: PathBuf| std::fs::read_to_string(path).expect("file");
    let with = |document: serde_json::Value| {
        changed(folder.path(), &manifest("single.yaml"), |text| {
            format!("{text}\n---\n{document}\n")
        })
    };
    let (metadata, output) = (
        serde_json::json!({"name": "lab-ca"}),
        folder.path().join("second"),
    );

    let sealed = serde_json::json!({"apiVersion": "bitnami.com/v1alpha1", "kind": "SealedSecret", "metadata": metadata});
    let error = refused(&with(sealed), &output, None);
    assert!(error.contains("take the place of Secret lab-ca"), "{error}");

    let [certificate, key] = ["tls.crt", "tls.key"].map(|key| read(pki.join("lab-ca").join(key)));
    let data = serde_json::json!({"tls.crt": certificate, "tls.key": key});
    let plain = serde_json::json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data});
    rendered(&with(plain), &output, None);
    assert_eq!(
        read(output.join("lab-1/etc/kubernetes/pki/ca.crt")),
        certificate
    );
}
