//! New manifests that say the same as the old ones.

use super::{ETCD, KUBECONFIG, MANAGER, Machine, PKI, manifest, now};
use crate::machine::{FileContent, means_the_same};
use crate::restart::begin;

/// Another release of Seedbed may write the same pod in other words. No kubelet restarts it for that.
#[test]
fn a_pod_restarts_for_what_its_manifest_says_and_not_for_its_words() {
    let write = |path: &str| format!("write {path}");
    let stop = "stop kube-controller-manager".to_owned();
    let restart = || "restart kube-controller-manager".to_owned();
    for (reworded, other, steps) in [
        (ETCD, None, vec![write(ETCD)]),
        // It has to read its new kubeconfig.
        (
            MANAGER,
            Some((KUBECONFIG, "new")),
            vec![write(KUBECONFIG), stop, restart()],
        ),
        // Both get their old manifests back.
        (
            ETCD,
            Some((MANAGER, "bad")),
            vec![write(ETCD), restart(), write(ETCD), restart()],
        ),
    ] {
        let machine = Machine::new();
        let files: Vec<(&str, &str)> = other.into_iter().chain([(reworded, "new")]).collect();
        let mut change = machine.change(&files, "first");
        let file = change.files.get_mut(reworded).unwrap();
        file.content = FileContent::new(format!("# in other words\n{}", manifest("old")));
        begin(&machine.settings, &change, "first", now()).unwrap();
        assert_eq!(machine.go_on().unwrap(), steps);
        assert_eq!(machine.report().edited, [""; 0]);
    }
}

#[test]
fn only_for_etcd_the_order_of_cas_means_nothing() {
    let bundle = |cas: &[&str]| {
        let pem = |ca| format!("-----BEGIN CERTIFICATE-----\n{ca}\n-----END CERTIFICATE-----\n");
        String::from_iter(cas.iter().map(pem))
    };
    for (file, new, is_same) in [
        ("etcd/ca.crt", &["new", "old"][..], true),
        ("etcd/ca.crt", &["new"], false),
        ("ca.crt", &["new", "old"], false),
    ] {
        let (path, old) = (format!("{PKI}/{file}"), bundle(&["old", "new"]));
        let found = means_the_same(path.as_ref(), old.as_bytes(), bundle(new).as_bytes());
        assert_eq!(found, is_same, "{file} {new:?}");
    }
}
