use std::time::Duration;

use jiff::Timestamp;
use kube::CustomResourceExt;
use serde_json::{Value, json};

use super::*;
use crate::crd::{ControlPlane, EtcdCluster, KeyAlgorithm};
use crate::minimal;
use crate::pki::inventory::{OperatorIdentity, operator_client};
use crate::pki::{Ca, certificates_in_der, issue};

fn prod(differs: Value) -> ControlPlane {
    let mut object: ControlPlane = minimal::control_plane(differs);
    object.metadata.uid = Some("0b0e2f5e-8a47".to_owned());
    object
}

fn secret(name: &str, content: &str, annotations: &Value) -> (String, Secret) {
    let labels = json!({names::LABEL_CONTENT: content, names::LABEL_MACHINE: "cp-1", "team": "a"});
    let metadata = json!({"name": name, "labels": labels, "annotations": annotations});
    let secret = json!({"metadata": metadata, "data": {CERTIFICATE: "YQ=="}});
    (name.to_owned(), serde_json::from_value(secret).unwrap())
}

fn published(annotations: &Value) -> BTreeMap<String, Secret> {
    BTreeMap::from([
        secret("prod-ca", "ca", &json!({})),
        secret("prod-cp-1", "machine-config", annotations),
        secret("prod-cp-1-certs", "certificates", &json!({})),
    ])
}

#[test]
fn what_is_missing_now_stays_in_the_copy() {
    let status = json!({"version": "v1.36.2", "published": {"version": "v1.36.2"}});
    let (running, mut owned) = (prod(json!({"status": status})), published(&json!({})));
    let first = Kept::default().following(&running, &owned, &[], Some("ledger".to_owned()));
    let stored = Secret {
        data: Some(first.data().unwrap()),
        ..Secret::default()
    };
    // Somebody deletes the CA and the status, and makes a typo in the inventory.
    owned.remove("prod-ca");
    let typo = json!({"spec": {"machines": [{"name": "pc-1", "address": "198.18.0.99"}]}});
    let second = Kept::read(&stored).unwrap();
    let second = second.following(&prod(typo), &owned, &[], None);
    assert!(second == first);
    assert_eq!(second.summary.addresses["cp-1"], "198.18.0.11");
    let status = ControlPlane::status_with(second.summary.versions);
    assert_eq!(Some(status), running.status);
}

#[test]
fn a_key_that_machines_run_with_is_not_overwritten_in_the_copy() {
    let ca = |key: &str| {
        let (name, mut ca) = secret("prod-ca", "ca", &json!({}));
        let entry = ("tls.key".to_owned(), ByteString(key.into()));
        ca.data.get_or_insert_default().extend([entry]);
        BTreeMap::from([(name, ca)])
    };
    let kept_key = |object: &ControlPlane| {
        let first = Kept::default().following(object, &ca("first"), &[], None);
        let second = first.following(object, &ca("second"), &[], None);
        assert_eq!(second.secrets.len(), 1);
        second.secrets[0].data.as_ref().unwrap()["tls.key"]
            .0
            .clone()
    };
    let running = prod(json!({"status": {"version": "v1.36.2"}}));
    assert_eq!(kept_key(&running), b"first");
    assert_eq!(kept_key(&prod(json!({}))), b"second");
}

#[test]
fn no_request_to_remove_a_serving_machine_is_kept() {
    let kept = |annotations: Value| {
        let kept = Kept::default().following(&prod(json!({})), &published(&annotations), &[], None);
        let config = kept.secrets.into_iter().find(is_machine_config).unwrap();
        assert_eq!(config.data, None);
        assert!(!config.labels().contains_key("team"));
        config.annotations().keys().cloned().collect::<Vec<_>>()
    };
    let mut annotations = json!({
        names::ANNOTATION_VERSION: "v1.37.1",
        names::ANNOTATION_MACHINE_LOST: "",
        names::ANNOTATION_RELEASE_REQUESTED: "",
        names::ANNOTATION_WINDOW_REQUESTED: "",
    });
    assert_eq!(kept(annotations.clone()), [names::ANNOTATION_VERSION]);
    annotations[names::ANNOTATION_RELEASED] = json!("2026-06-01T12:00:00Z");
    assert!(kept(annotations).contains(&names::ANNOTATION_RELEASE_REQUESTED.to_owned()));
}

/// Certificates expire while machines are off, and users bring one CA to several clusters.
#[test]
fn a_cluster_is_known_by_its_ca_on_one_of_its_machines() {
    let (day, algorithm) = (Duration::from_secs(86_400), KeyAlgorithm::EcdsaP256);
    let ca = || issue::issue_ca(Ca::Cluster, algorithm, day, Timestamp::UNIX_EPOCH).unwrap();
    let served = |ca| {
        let spec = operator_client(OperatorIdentity::WorkloadAdmin);
        let leaf = issue::issue_leaf(&spec, ca, algorithm, day, Timestamp::UNIX_EPOCH).unwrap();
        certificates_in_der(&leaf.certificate_pem)
            .unwrap()
            .remove(0)
    };
    let (ours, other) = (ca(), ca());
    let summary = Summary {
        addresses: [("cp-1".to_owned(), "198.18.0.11".to_owned())].into(),
        authorities: [("prod-ca".to_owned(), ours.certificate_pem.clone())].into(),
        ..Summary::default()
    };
    let mut machine = prod(json!({})).spec.machines.remove(0);
    assert!(summary.runs_on(&machine, &served(&ours)));
    assert!(!summary.runs_on(&machine, &served(&other)));
    assert!(!summary.runs_on(&machine, b"no certificate"));
    machine.address = "198.18.0.12".to_owned();
    assert!(!summary.runs_on(&machine, &served(&ours)));
}

#[test]
fn a_default_that_is_written_out_is_no_change() {
    let summary = Summary {
        immutable: prod(json!({})).immutable(),
        ..Summary::default()
    };
    let refused = |spec: Value| {
        let problems = summary.refused(&prod(json!({"spec": spec})), "prod-kept-1");
        problems.into_iter().map(|it| it.path).collect::<Vec<_>>()
    };
    let prefix = |value: &str| json!({"extraArgs": [{"name": "etcd-prefix", "value": value}]});
    let same = json!({
        "clusterName": "prod", "profile": "Kubeadm", "apiServer": prefix("/registry"),
        "network": {"podCIDRs": [], "serviceCIDRs": ["10.96.0.0/12"]},
        "certificates": {"keyAlgorithm": "ECDSA-P256"},
    });
    assert_eq!(refused(same), [""; 0]);
    assert_eq!(refused(json!({"profile": "Hardened"})), ["spec.profile"]);
    assert_eq!(
        refused(json!({"apiServer": prefix("/a")})),
        ["spec.apiServer.extraArgs[etcd-prefix]"]
    );
}

/// Otherwise a deletion would get around that rule.
#[test]
fn every_field_that_cannot_change_is_compared() {
    fn check<K: Keyed + CustomResourceExt>(object: &K) {
        let crd = serde_json::to_string(&K::crd()).unwrap();
        let rules = crd.matches("Only a new, empty cluster can differ").count();
        let compared = object.immutable();
        assert_eq!(rules, compared.len(), "{compared:?}");
    }
    check(&prod(json!({})));
    check::<EtcdCluster>(&minimal::etcd_cluster(json!({})));
}
