//! An old pod ends before its new manifest comes.

use std::fs;

use super::{API_SERVER, ETCD, Machine};
use crate::old_pods::end;

/// A machine whose kubelet has a folder for each of these pods' containers.
fn running(pods: &[(&str, &str)]) -> Machine {
    let machine = Machine::new();
    for (uid, container) in pods {
        let folder = format!("/var/lib/kubelet/pods/{uid}/containers/{container}");
        fs::create_dir_all(machine.place(&folder)).unwrap();
    }
    machine
}

#[test]
fn the_next_agent_brings_the_new_manifest_or_else_the_old_one() {
    for (value, at_the_end) in [("new", "new"), ("bad", "old")] {
        let machine = running(&[("8f6a44fc", "kube-apiserver")]);
        machine.begin(&[(API_SERVER, value)], "first").unwrap();
        assert_eq!(end(&machine.settings, false).unwrap().len(), 1);
        assert!(!machine.files().contains_key(API_SERVER));
        assert_eq!(machine.report().edited, [""; 0]);
        // After a boot, the kubelet keeps the folder until it has an API server.
        assert!(end(&machine.settings, false).unwrap().is_empty());
        machine.go_on().unwrap();
        assert!(machine.has(&[(API_SERVER, at_the_end)]));
    }
}

#[test]
fn a_manifest_stays_unless_its_static_pod_is_found_and_is_next() {
    for (pods, changed) in [
        ([("1c9a2f0e-6b1d", "kube-apiserver")], API_SERVER),
        ([("8f6a44fc", "etcd")], ETCD),
    ] {
        let machine = running(&pods);
        machine.begin(&[(changed, "new")], "first").unwrap();
        assert!(end(&machine.settings, false).unwrap().is_empty());
        assert_eq!(machine.files()[changed], "old");
    }
}
