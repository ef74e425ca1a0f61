//! Running machines get what earlier builds did not found them with: separate files for the credentials of controller manager
//! and scheduler, which were embedded in kubeconfigs, and an encryption configuration.

use seedbed::domain::InitialClusterState;
use seedbed::machine::{
    Change, Difference, FileContent, Impact, LackingFile, MachineReport, MachineSpec, ReportedFile,
    Wanted, WantedFile, restart_steps,
};
use serde_json::json;

use super::{golden, machine};

const PKI: &str = "/etc/kubernetes/pki";

const ADDED: [&str; 11] = [
    "/etc/kubernetes/components/controller-manager.conf",
    "/etc/kubernetes/components/scheduler.conf",
    "/etc/kubernetes/kube-apiserver/encryption.yaml",
    "/etc/kubernetes/pki/ca-signing.crt",
    "/etc/kubernetes/pki/controller-manager/ca.crt",
    "/etc/kubernetes/pki/controller-manager/client.crt",
    "/etc/kubernetes/pki/controller-manager/client.key",
    "/etc/kubernetes/pki/kubelet-client.pem",
    "/etc/kubernetes/pki/scheduler/ca.crt",
    "/etc/kubernetes/pki/scheduler/client.crt",
    "/etc/kubernetes/pki/scheduler/client.key",
];

const CHANGED: [&str; 6] = [
    "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/kubelet.conf",
    "/etc/kubernetes/manifests/kube-apiserver.yaml",
    "/etc/kubernetes/manifests/kube-controller-manager.yaml",
    "/etc/kubernetes/manifests/kube-scheduler.yaml",
    "/etc/kubernetes/scheduler.conf",
];

/// A machine as it should be, and as it was.
fn machines() -> (MachineSpec, MachineSpec) {
    let control_plane = golden::resolved(golden::three_machines(json!({})));
    let now = machine(&control_plane, 0, InitialClusterState::New);
    let mut before = now.clone();
    let is_new = |path: &str| ADDED.contains(&path);
    before.files.retain(|file| !is_new(&file.path));
    let changed = before.files.iter_mut();
    for file in changed.filter(|file| CHANGED.contains(&file.path.as_str())) {
        file.content = FileContent::new("as it was");
    }
    (now, before)
}

fn report(machine: &MachineSpec) -> MachineReport {
    let file = |file: WantedFile| ReportedFile {
        path: file.path,
        mode: file.mode,
        sha256: file.sha256,
    };
    MachineReport {
        files: machine.seen_files(PKI).into_iter().map(file).collect(),
        ..MachineReport::default()
    }
}

#[test]
fn without_an_agent_it_takes_a_restart_of_static_pods() {
    let (now, before) = machines();
    let own = |paths: &[&str]| paths.iter().map(|path| (*path).to_owned()).collect();
    let expected = Difference {
        added: own(&ADDED),
        changed: own(&CHANGED),
        removed: Vec::new(),
        impact: Impact::StaticPod,
    };
    assert_eq!(now.difference(&before), expected);
}

#[test]
fn an_agent_brings_new_files_first_and_then_restarts_three_pods() {
    let (now, before) = machines();
    let (wanted, mut found) = (now.seen_files(PKI), report(&before));
    let mut given: Vec<String> = Vec::new();
    loop {
        let lacking = found.lacking(&wanted);
        let change = Change::new("cp-1", &lacking, &now);
        assert_eq!(change.check("cp-1", PKI, &found.files, &[]), Ok(()));
        let is_given = |file: &ReportedFile| change.files.contains_key(&file.path);
        found.files.retain(|file| !is_given(file));
        let new = change.files.iter();
        found
            .files
            .extend(new.map(|(path, new)| new.reported(path)));
        if lacking.is_empty() {
            break;
        }
        given.extend(lacking.into_iter().map(|file| file.path));
    }
    // A kubelet would not start between its kubeconfig and the file that it names.
    assert_eq!(
        given,
        [&ADDED[..], &["/etc/kubernetes/kubelet.conf"]].concat()
    );
    let restarting = found.restarting(&wanted);
    let steps = restart_steps(restarting.iter().map(|file| file.path.as_str()), true);
    let steps: Vec<String> = steps.iter().map(ToString::to_string).collect();
    let expected = [
        "restart kube-apiserver",
        "restart kube-controller-manager",
        "restart kube-scheduler",
    ];
    assert_eq!(steps, expected);
}

#[test]
fn the_kubelets_kubeconfig_waits_for_no_file_of_the_user() {
    let (now, _) = machines();
    let (mut wanted, mut found) = (now.seen_files(PKI), report(&now));
    wanted.push(WantedFile {
        path: format!("{PKI}/metrics-kubelet-client.pem"),
        impact: Impact::Machine,
        ..wanted[0].clone()
    });
    let kubeconfig = "/etc/kubernetes/kubelet.conf";
    let old = found.files.iter_mut().find(|file| file.path == kubeconfig);
    old.unwrap().sha256 = "0".repeat(64);
    let lacking = found.lacking(&wanted).into_iter().map(|file| file.path);
    assert_eq!(Vec::from_iter(lacking), [kubeconfig]);
}

/// Until it restarts, a pod mounts the path of the copy. It would never reload the certificate that is embedded there.
#[test]
fn the_copy_of_a_kubeconfig_follows_the_manifest_of_its_pod_and_restarts_nothing() {
    let (now, before) = machines();
    let (wanted, old) = (now.seen_files(PKI), report(&before).files);
    let copy = "/etc/kubernetes/scheduler.conf";
    let manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml";
    let with_old = |paths: &[&str]| {
        let mut found = report(&now);
        found.files.retain(|file| !paths.contains(&&*file.path));
        let old = old.iter().filter(|file| paths.contains(&&*file.path));
        found.files.extend(old.cloned());
        found
    };
    let paths = |files: Vec<LackingFile>| Vec::from_iter(files.into_iter().map(|file| file.path));

    let found = with_old(&[copy, manifest]);
    assert!(found.lacking(&wanted).is_empty());
    assert_eq!(paths(found.restarting(&wanted)), [manifest]);

    let found = with_old(&[copy]);
    assert!(found.restarting(&wanted).is_empty());
    let change = Change::new("cp-1", &found.lacking(&wanted), &now);
    assert_eq!(Vec::from_iter(change.files.keys()), [copy]);
    assert_eq!(change.check("cp-1", PKI, &found.files, &[]), Ok(()));
    assert!(change.check("cp-1", PKI, &old, &[]).is_err());
}

/// The status warns of this date, and shortly before it, the restart waits for no window.
#[test]
fn until_the_pods_restart_it_counts_when_their_embedded_certificates_expire() {
    let (now, before) = machines();
    let expires = "2028-01-01T00:00:00Z".parse().unwrap();
    let found = MachineReport {
        machine: "cp-1".to_owned(),
        certificates: [("/etc/kubernetes/scheduler.conf".to_owned(), expires)].into(),
        ..report(&before)
    };
    let wanted = Wanted::new(&now, PKI, &mut Default::default());
    let account = wanted.compare(&"cp-1".parse().unwrap(), &found).unwrap();
    assert_eq!(account.expires, Some(expires));
}
