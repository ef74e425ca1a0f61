//! Checks the files that a machine gets in each profile against the CIS benchmark for Kubernetes (`cis-1.12` of kube-bench).
//!
//! `CHECKS` has the checks of sections 1 to 4 that files decide, `NOT_IN_FILES` the others. A check of a file that is missing
//! does not pass, unless it is in `MAY_BE_ABSENT`.

mod checks;

use std::collections::{BTreeMap, BTreeSet};

use seedbed::domain::{HostPort, InitialCluster, InitialClusterState, Member};
use seedbed::machine::MachineSpec;
use seedbed::machine_config::{machine_contents, worker_contents};
use seedbed::resolve::node_pool;
use serde_json::{Value, json};

use crate::manifests_golden::{cluster, leaves, resolved, three_machines};
use crate::minimal;
use checks::Miss::{self, Fail, Warn};
use checks::Subject::{self, File, Flag, Folder, Kubelet};
use checks::Wanted::{self, Among, AtLeast, Has, Is, IsOrUnset, Lacks, Mode, Owner, Set, Unset};
use checks::{API, CHECKS, MANAGER, NOT_IN_FILES, SCHEDULER, WARNINGS, WARNINGS_OF_WORKERS};

/// Files that a machine rightly lacks, although kube-bench looks for them, and whether that holds only for workers.
const MAY_BE_ABSENT: [(&str, bool); 2] = [
    // Only profile Kubeadm puts the credentials of administrators on machines.
    ("/etc/kubernetes/*admin.conf", false),
    // The kubelet writes it when it joins.
    ("/etc/kubernetes/kubelet.conf", true),
];

fn matches(pattern: &str, path: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => path
            .strip_prefix(start)
            .is_some_and(|rest| rest.ends_with(end)),
        None => path == pattern,
    }
}

/// Arguments by program, and the kubelet's configuration.
struct Settings {
    flags: BTreeMap<String, BTreeMap<String, String>>,
    kubelet: Value,
}

impl Settings {
    fn of(machine: &MachineSpec) -> Self {
        let text = |path: &str| {
            let file = machine.files.iter().find(|file| file.path == path)?;
            Some(String::from_utf8(file.content.to_vec()).unwrap())
        };
        let yaml =
            |path: &str| -> Option<Value> { Some(serde_saphyr::from_str(&text(path)?).unwrap()) };
        let mut flags = BTreeMap::new();
        let mut note = |program: &str, words: Vec<String>| {
            let words = words.iter().filter_map(|word| word.strip_prefix("--"));
            let words = words.filter_map(|word| word.split_once('='));
            let words = words.map(|(name, value)| (name.to_owned(), value.to_owned()));
            flags.insert(program.to_owned(), words.collect());
        };
        for program in [API, MANAGER, SCHEDULER, "etcd"] {
            let pod = yaml(&format!("/etc/kubernetes/manifests/{program}.yaml"));
            let command = pod.map(|pod| pod["spec"]["containers"][0]["command"].clone());
            let command = command.map(|command| serde_json::from_value(command).unwrap());
            note(program, command.unwrap_or_default());
        }
        let words = text("/var/lib/kubelet/kubeadm-flags.env").unwrap();
        let words = words.split(['"', ' ']).map(str::to_owned);
        note("kubelet", words.collect());
        // The API server encrypts with the first provider.
        if let Some(encryption) = yaml("/etc/kubernetes/kube-apiserver/encryption.yaml") {
            let provider = encryption["resources"][0]["providers"][0].as_object();
            let provider = provider.unwrap().keys().next().unwrap();
            note("encryption", vec![format!("--provider={provider}")]);
        }
        let kubelet = yaml("/var/lib/kubelet/config.yaml").unwrap();
        Self { flags, kubelet }
    }

    /// A setting as text. The items of a list are separated by commas.
    fn value(&self, subject: Subject) -> Option<String> {
        let text = |value: &Value| match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        match subject {
            Flag(program, name) => self.flags.get(program)?.get(name).cloned(),
            Kubelet(field) => Some(match self.kubelet.pointer(field)? {
                Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
                value => text(value),
            }),
            File(_) | Folder(_) => None,
        }
    }
}

fn passes(machine: &MachineSpec, settings: &Settings, subject: Subject, wanted: Wanted) -> bool {
    let is_as = |mode: u32, owner: &str| match wanted {
        Mode(most) => mode & !most == 0,
        Owner(wanted) => owner == wanted,
        _ => panic!("files have a mode and an owner"),
    };
    match subject {
        File(pattern) => {
            let files = machine.files.iter();
            let mut files = files.filter(|file| matches(pattern, &file.path)).peekable();
            if files.peek().is_none() {
                let is_worker = settings.flags[API].is_empty();
                let mut absent = MAY_BE_ABSENT.into_iter();
                return absent.any(|(path, worker)| path == pattern && (is_worker || !worker));
            }
            return files.all(|file| is_as(file.mode, &file.owner));
        }
        Folder(path) => {
            let mut folders = machine.folders.iter();
            return folders.any(|folder| folder.path == path && is_as(folder.mode, &folder.owner));
        }
        Flag(..) | Kubelet(_) => {}
    }
    let value = settings.value(subject);
    let value = value.as_deref();
    let list = || value.into_iter().flat_map(|value| value.split(','));
    match wanted {
        Set => value.is_some_and(|value| !value.is_empty()),
        Unset => value.is_none(),
        Is(wanted) => value == Some(wanted),
        IsOrUnset(wanted) => value.is_none_or(|value| value == wanted),
        Has(wanted) => list().any(|item| item == wanted),
        Lacks(wanted) => list().all(|item| item != wanted),
        Among(allowed) => {
            value.is_some() && list().all(|item| allowed.split(',').any(|one| one == item))
        }
        AtLeast(least) => value.is_some_and(|value| value.parse::<u32>().unwrap() >= least),
        Mode(_) | Owner(_) => panic!("only files have a mode and an owner"),
    }
}

/// The checks of a section that a machine does not pass, and how many checks the section has.
fn missed(machine: &MachineSpec, section: &str) -> (BTreeMap<&'static str, Miss>, usize) {
    let settings = Settings::of(machine);
    let checks = CHECKS.iter().filter(|check| check.0.starts_with(section));
    let ids: BTreeSet<&str> = checks.clone().map(|check| check.0).collect();
    let missed = checks.filter(|check| !passes(machine, &settings, check.2, check.3));
    (missed.map(|check| (check.0, check.1)).collect(), ids.len())
}

/// Prints a machine's score, and returns the checks that it does not pass.
fn score(
    who: &str,
    (missed, checks): (BTreeMap<&'static str, Miss>, usize),
) -> BTreeMap<&'static str, Miss> {
    let count = |miss| missed.values().filter(|found| **found == miss).count();
    println!(
        "cis-1.12, {who}: {} PASS, {} FAIL, {} WARN {:?}",
        checks - missed.len(),
        count(Fail),
        count(Warn),
        missed.keys()
    );
    missed
}

pub fn control_plane_machine(profile: &str) -> MachineSpec {
    let control_plane = resolved(three_machines(json!({
        "profile": profile,
        "machineConfig": {"osPreparation": true},
    })));
    let founding = InitialCluster {
        token: "token".to_owned(),
        members: control_plane.machines.iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    };
    let machine = &control_plane.machines[0];
    let contents = machine_contents(&control_plane, machine, &founding, &cluster(), &leaves());
    contents.unwrap().machine
}

fn worker(profile: &str) -> MachineSpec {
    let control_plane = minimal::three_machines(json!({"spec": {"profile": profile}}));
    let pool = minimal::node_pool(json!({"spec": {
        "machines": [{"name": "w-1"}],
        "machineConfig": {"osPreparation": true},
    }}));
    let inputs = node_pool::Inputs {
        control_plane: Some(&control_plane),
        ..node_pool::Inputs::default()
    };
    let pool = node_pool::resolve(&pool, &inputs).unwrap();
    let server = HostPort {
        host: "api.prod.example.net".to_owned(),
        port: 6443,
    };
    let worker = pool.worker("w-1").unwrap();
    let contents = worker_contents(&pool, worker, &server, "ca", None, None);
    contents.unwrap().machine
}

#[test]
fn a_hardened_machine_fails_no_check_and_is_warned_of_what_is_named() {
    let profiles = ["Kubeadm", "Standard", "Hardened"].map(|profile| {
        let serves = missed(&control_plane_machine(profile), "");
        let serves = score(&format!("control plane, {profile}"), serves);
        let works = missed(&worker(profile), "4.");
        let works = score(&format!("worker, {profile}"), works);
        (serves, works)
    });
    let failures = profiles.each_ref().map(|(serves, _)| {
        let failures = serves.values().filter(|miss| **miss == Fail);
        failures.count()
    });
    assert!(
        failures.is_sorted_by(|laxer, stricter| laxer > stricter),
        "{failures:?}"
    );
    let [.., hardened] = profiles;
    let warned = |warnings: &[(&'static str, &str)]| {
        let warnings = warnings.iter().map(|(id, _)| (*id, Warn));
        warnings.collect::<BTreeMap<_, _>>()
    };
    assert_eq!(hardened, (warned(WARNINGS), warned(WARNINGS_OF_WORKERS)));
}

#[test]
fn a_file_that_is_missing_passes_no_check() {
    let mut machine = control_plane_machine("Hardened");
    let path = "/etc/kubernetes/kubelet.conf";
    machine.files.retain(|file| file.path != path);
    let (found, _) = missed(&machine, "4.1.");
    assert_eq!(found, BTreeMap::from([("4.1.5", Fail), ("4.1.6", Fail)]));
}

/// Check 4.3.1. Without an address, kube-proxy takes that of loopback.
#[test]
fn kube_proxy_serves_its_metrics_on_loopback() {
    let control_plane = resolved(three_machines(json!({"profile": "Hardened"})));
    let objects = seedbed::workload::desired_objects(&control_plane, "ca", true).unwrap();
    let mut objects = objects.iter();
    let config = objects.find_map(|desired| desired.object["data"]["config.conf"].as_str());
    let config: Value = serde_saphyr::from_str(config.unwrap()).unwrap();
    assert_eq!(config["metricsBindAddress"], "");
}

#[test]
fn every_check_of_the_benchmark_is_accounted_for() {
    let sections = [
        ("1.1", 21),
        ("1.2", 30),
        ("1.3", 7),
        ("1.4", 2),
        ("2", 7),
        ("3.1", 3),
        ("3.2", 2),
        ("4.1", 10),
        ("4.2", 14),
        ("4.3", 1),
    ];
    let all = sections.iter().flat_map(|(section, count)| {
        let ids = 1..=*count;
        ids.map(move |number| format!("{section}.{number}"))
    });
    let ours = CHECKS.iter().map(|check| check.0);
    let ours: BTreeSet<&str> = ours.collect();
    let others: BTreeSet<&str> = NOT_IN_FILES.iter().map(|(id, _)| *id).collect();
    assert!(ours.is_disjoint(&others));
    let accounted: BTreeSet<String> = ours.union(&others).map(|id| (*id).to_owned()).collect();
    assert_eq!(accounted, all.collect());
}
