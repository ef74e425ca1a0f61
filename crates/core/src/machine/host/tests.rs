use jiff::SignedDuration;

use super::*;
use crate::domain::KubeVersion;

fn told(work: &HostWork, files: &[&str], kubelet: Option<&KubeletChange>) -> Vec<String> {
    let steps = work.steps(files, |_| false, kubelet, &MachinePod::ALL);
    steps.iter().map(ToString::to_string).collect()
}

#[test]
fn a_minor_upgrade_stops_the_api_server_once() {
    let [from, to] = ["v1.36.8", "v1.37.1"].map(|text| text.parse::<KubeVersion>().unwrap());
    let kubelet = KubeletChange {
        from,
        to,
        is_installed: false,
    };
    let manifests = MachinePod::ALL.map(MachinePod::manifest);
    let manifests = manifests.each_ref().map(String::as_str);
    assert_eq!(
        told(&HostWork::default(), &manifests, Some(&kubelet)),
        [
            "fetch kubelet v1.37.1",
            "stop kube-apiserver",
            "restart kubelet and all static pods",
            "restart etcd",
            "restart kube-apiserver",
            "restart kube-controller-manager",
            "restart kube-scheduler",
        ]
    );
}

#[test]
fn controllers_stop_before_their_api_server_and_start_together() {
    let work = |readers: &[FileReader]| HostWork {
        written: vec![keys::PATH.to_owned()],
        readers: readers.iter().copied().collect(),
        ..HostWork::default()
    };
    let manager = MachinePod::ControllerManager.manifest();
    let all = work(&[
        FileReader::Etcd,
        FileReader::KubeScheduler,
        FileReader::Kubelet,
    ]);
    assert_eq!(
        told(&all, &[&manager], None)[1..],
        [
            "stop kube-controller-manager",
            "stop kube-scheduler",
            "stop kube-apiserver",
            "restart etcd",
            "restart kube-apiserver",
            "restart kube-controller-manager",
            "restart kube-scheduler",
            "restart kubelet",
        ]
    );
    assert_eq!(
        told(&work(&[]), &[&manager], None)[1..],
        ["restart kube-controller-manager"]
    );
}

/// Without its manifest, the guard would take the member for one that it has refused.
#[test]
fn etcd_restarts_for_a_host_file_with_its_manifest_in_place() {
    let work = HostWork {
        written: vec!["/etc/kubernetes/pki/etcd/crl.pem".to_owned()],
        readers: [FileReader::Etcd].into(),
        ..HostWork::default()
    };
    assert_eq!(
        told(&work, &[], None)[1..],
        [
            "stop kube-apiserver",
            "restart etcd",
            "restart kube-apiserver"
        ]
    );
}

#[test]
fn a_machine_reboots_once_whatever_its_clock_says() {
    let now: Timestamp = "2027-01-01T12:00:00Z".parse().unwrap();
    let is_due = |after: &str, uptime: i64, skew: i64| {
        let clock = now + SignedDuration::from_mins(skew);
        let host = HostReport {
            booted: Some(clock - SignedDuration::from_mins(uptime)),
            reboot_required: true,
            ..HostReport::default()
        };
        let reboot = RolloutReboot {
            after: Some(format!("2027-01-01T{after}:00Z")),
            when_required: None,
        };
        is_reboot_due(&reboot, Some(&host), Some(clock), now)
    };
    for skew in [-600, 0, 600] {
        assert!(is_due("11:50", 11, skew));
        assert!(!is_due("11:50", 9, skew));
        assert!(!is_due("12:10", 11, skew), "its time has yet to come");
    }
}
