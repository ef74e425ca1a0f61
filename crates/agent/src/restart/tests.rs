//! A machine in a temporary folder. Its kubelet takes no time: a pod starts as soon as its manifest is there.

mod agreed;
mod booted;
mod ended_first;
mod interrupted;
mod kubelet;
mod overwritten;
mod paused;
mod reworded;
mod together;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::SignedDuration;
use tempfile::TempDir;

use super::*;
use crate::bounds::Bound;
use crate::disk::machine::is_in;
use crate::machine::{FileContent, MachineReport, MachineSpec, NodeFile, WantedFile};
use crate::pki::Ca;
use crate::pki::issue::issue_ca;
use crate::scan;
use crate::server::tests::{fast_folder, settings};
use seedbed_core::crd::KeyAlgorithm;

const PKI: &str = "/etc/kubernetes/pki";
const ETCD: &str = "/etc/kubernetes/manifests/etcd.yaml";
const API_SERVER: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
const MANAGER: &str = "/etc/kubernetes/manifests/kube-controller-manager.yaml";
const KUBECONFIG: &str = "/etc/kubernetes/controller-manager.conf";

struct Machine {
    folder: TempDir,
    settings: Settings,
}

fn now() -> Timestamp {
    "2027-01-01T00:00:00Z".parse().unwrap()
}

/// A static pod with this value as an argument and as the tag of its image.
fn manifest(value: &str) -> String {
    let container = format!("{{name: a, image: 'a/b:{value}', command: [a, --level={value}]}}");
    format!("spec: {{containers: [{container}]}}\n")
}

fn spec(files: &[(&str, &str)]) -> MachineSpec {
    let all = [ETCD, API_SERVER, MANAGER, KUBECONFIG];
    let file = |path: &str| {
        let changed = files.iter().find(|(changed, _)| *changed == path);
        let value = changed.map_or("old", |(_, value)| *value);
        NodeFile::new(path, 0o600, manifest(value))
    };
    MachineSpec::new(all.map(file).to_vec(), [], PKI)
}

impl Machine {
    /// A machine that has booted, and whose agent has started.
    fn new() -> Self {
        let folder = fast_folder();
        is_in(folder.path());
        let settings = Settings {
            certificates_dir: PKI.to_owned(),
            ..settings(&folder, (Ipv4Addr::LOCALHOST, 0).into())
        };
        let machine = Self { folder, settings };
        fs::create_dir_all(machine.place("/etc/kubernetes/manifests")).unwrap();
        for file in spec(&[]).files {
            fs::write(machine.place(&file.path), &*file.content).unwrap();
            let mode = fs::Permissions::from_mode(file.mode);
            fs::set_permissions(machine.place(&file.path), mode).unwrap();
        }
        changes::resume(&machine.settings).unwrap();
        machine
    }

    fn place(&self, path: &str) -> PathBuf {
        self.folder.path().join(&path[1..])
    }

    /// The operator's change of this name that brings these files.
    fn change(&self, files: &[(&str, &str)], name: &str) -> Change {
        let wanted = spec(files);
        let seen: Vec<WantedFile> = wanted.seen_files(PKI);
        let restarting = scan(&self.settings).unwrap().restarting(&seen);
        Change {
            restart: Some(name.to_owned()),
            ..Change::new("cp-1", &restarting, &wanted)
        }
    }

    fn begin(&self, files: &[(&str, &str)], name: &str) -> Result<(), ChangeError> {
        begin(&self.settings, &self.change(files, name), name, now())
    }

    fn report(&self) -> MachineReport {
        scan(&self.settings).unwrap()
    }

    /// Values by path, including files of the agent beside them.
    fn files(&self) -> BTreeMap<String, String> {
        let folders = ["/etc/kubernetes", "/etc/kubernetes/manifests"];
        let entries = folders.map(|folder| fs::read_dir(self.place(folder)).unwrap());
        let paths = entries
            .into_iter()
            .flatten()
            .map(|entry| entry.unwrap().path());
        let files = paths.filter(|path| path.is_file());
        let read = |path: PathBuf| {
            let text = fs::read_to_string(&path).unwrap();
            let value = text.split("--level=").nth(1).unwrap();
            let value = value.split(']').next().unwrap();
            let path = path.strip_prefix(self.folder.path()).unwrap();
            (format!("/{}", path.display()), value.to_owned())
        };
        files.map(read).collect()
    }

    fn has(&self, files: &[(&str, &str)]) -> bool {
        let wanted = [ETCD, API_SERVER, MANAGER, KUBECONFIG].map(|path| {
            let changed = files.iter().find(|(changed, _)| *changed == path);
            let value = changed.map_or("old", |(_, value)| *value);
            (path.to_owned(), value.to_owned())
        });
        self.files() == BTreeMap::from(wanted)
    }

    /// Carries out what is left of a change, as an agent does, and returns the steps. No pod answers with the value `bad`.
    fn go_on(&self) -> Result<Vec<String>, ChangeError> {
        let mut told = Vec::new();
        loop {
            let seen = match next(&self.settings, false) {
                Ok(None) => return Ok(told),
                Ok(Some((step, _))) => {
                    told.push(step.to_string());
                    self.kubelet(&step)
                }
                Err(ChangeError::Refused(refusal)) => Err(refusal.to_string()),
                Err(error) => return Err(error),
            };
            note(&self.settings, seen)?;
        }
    }

    fn kubelet(&self, step: &RestartStep) -> Result<(), String> {
        let files = self.files();
        match step {
            RestartStep::Stop(pod) => assert!(!files.contains_key(&pod.manifest())),
            RestartStep::Restart(pod) if files[&pod.manifest()] == "bad" => {
                return Err(format!("{step}: it has not answered"));
            }
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn pods_restart_in_their_order_and_nothing_is_done_twice() {
    let machine = Machine::new();
    let new = [(ETCD, "new"), (MANAGER, "new")];
    machine.begin(&new, "first").unwrap();
    let progress = machine.report().restart.unwrap();
    assert_eq!((progress.name.as_str(), progress.failed), ("first", None));
    assert_eq!(progress.step.as_deref(), Some("stop kube-apiserver"));
    let steps = [
        "stop kube-apiserver",
        "restart etcd",
        "restart kube-apiserver",
        "restart kube-controller-manager",
    ];
    assert_eq!(machine.go_on().unwrap(), steps);
    assert!(machine.has(&new), "{:?}", machine.files());
    let report = machine.report();
    assert_eq!(report.restart.unwrap().step, None);
    assert_eq!(report.edited, [""; 0]);
    assert!(machine.change(&new, "second").files.is_empty());
    // The operator missed the response, and sends the change again.
    machine.begin(&[], "first").unwrap();
    assert!(machine.go_on().unwrap().is_empty() && machine.has(&new));
}

/// The kubelet reacts to every new manifest, even if it says the same.
#[test]
fn a_manifest_that_was_put_in_its_place_is_not_put_there_again() {
    let machine = Machine::new();
    machine.begin(&[(MANAGER, "new")], "first").unwrap();
    let put = || {
        next(&machine.settings, false).unwrap();
        let file = fs::metadata(machine.place(MANAGER)).unwrap();
        (file.ino(), file.ctime(), file.ctime_nsec())
    };
    // The agent died before it could note the step.
    assert_eq!(put(), put());
    assert_eq!(machine.files()[MANAGER], "new");
}

#[test]
fn a_pod_that_does_not_answer_gets_its_old_files_back() {
    let machine = Machine::new();
    let bad = [(KUBECONFIG, "new"), (API_SERVER, "bad"), (ETCD, "new")];
    machine.begin(&bad, "first").unwrap();
    let steps = machine.go_on().unwrap();
    let back = [
        "write /etc/kubernetes/controller-manager.conf",
        "stop kube-apiserver",
        "restart etcd",
        "restart kube-apiserver",
        "stop kube-controller-manager",
        "restart kube-controller-manager",
    ];
    assert!(steps.ends_with(&back.map(str::to_owned)), "{steps:?}");
    assert!(machine.has(&[]), "{:?}", machine.files());
    let report = machine.report();
    assert_eq!((report.edited, report.rollback_failed), (Vec::new(), false));
    let why = report.restart.unwrap().failed.unwrap();
    let expected =
        "restart kube-apiserver: it has not answered; new in its manifest: --level, image";
    assert_eq!(why, expected);
    // A second attempt has another name.
    let good = [(API_SERVER, "good")];
    machine.begin(&good, "second").unwrap();
    machine.go_on().unwrap();
    assert!(machine.has(&good));
}

/// Otherwise the rollout would count as failed after the restore, and wait for a person.
#[test]
fn a_change_that_has_given_way_to_a_restore_is_taken_again() {
    let machine = Machine::new();
    let new = [(API_SERVER, "new")];
    machine.begin(&new, "first").unwrap();
    next(&machine.settings, false).unwrap();
    fs::write(machine.settings.state.join(restore::REFUSED), []).unwrap();
    note(&machine.settings, Err("a restore needs it".to_owned())).unwrap();
    machine.go_on().unwrap();
    assert!(machine.has(&[]) && machine.report().restart.is_none());
    machine.begin(&new, "first").unwrap();
    machine.go_on().unwrap();
    assert!(machine.has(&new));
}

/// The operator would restart it.
#[test]
fn an_api_server_is_not_called_down_while_its_machine_boots() {
    let machine = Machine::new();
    let container = "{name: a, readinessProbe: {tcpSocket: {port: 6443}}}";
    let manifest = format!("spec: {{containers: [{container}]}}\n");
    fs::write(machine.place(API_SERVER), manifest).unwrap();
    let is_asked = |seconds| {
        let uptime = Duration::from_secs(seconds);
        api_server(&machine.settings, uptime).is_some()
    };
    assert_eq!([299, 300].map(is_asked), [false, true]);
    fs::remove_file(machine.place(API_SERVER)).unwrap();
    assert!(!is_asked(300), "there is none");
}

/// Its data may be in the later format already, even if the change fails for another reason.
#[test]
fn an_etcd_of_a_later_minor_release_that_has_answered_is_not_taken_back() {
    let machine = Machine::new();
    for (name, etcd, manager, left) in [
        ("first", "3.6.11-0", "old", "3.6.11-0"),
        ("patch", "3.6.14-0", "bad", "3.6.11-0"),
        ("minor", "3.7.0-0", "bad", "3.7.0-0"),
    ] {
        machine
            .begin(&[(ETCD, etcd), (MANAGER, manager)], name)
            .unwrap();
        machine.go_on().unwrap();
        assert!(machine.has(&[(ETCD, left)]), "{:?}", machine.files());
        let failed = machine.report().restart.unwrap().failed;
        let keeps = failed.is_some_and(|why| why.ends_with("; etcd keeps its later minor release"));
        assert_eq!(keeps, name == "minor");
        assert_eq!(machine.report().edited, [""; 0]);
    }
}

/// A controller manager passes its probes even if no API server accepts its certificate, so all machines would get a bad one.
#[test]
fn a_kubeconfig_that_no_api_server_takes_is_refused() {
    let machine = Machine::new();
    let give = |days: i64, name: &str| {
        let issued = now() - SignedDuration::from_hours(24 * days);
        let validity = Duration::from_secs(10 * 24 * 3600);
        let pair = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, validity, issued).unwrap();
        let certificate = STANDARD.encode(pair.certificate_pem);
        let user = format!("client-certificate-data: {certificate}, client-key-data: ''");
        let text = format!("users: [{{user: {{{user}}}}}] # --level=new]\n");
        let mut change = machine.change(&[(KUBECONFIG, "new")], name);
        let file = change.files.get_mut(KUBECONFIG).unwrap();
        file.content = FileContent::new(text);
        let begun = begin(&machine.settings, &change, name, now());
        begun.map_err(|refused| refused.to_string())
    };
    for days in [11, -1] {
        let refused = give(days, "by a wrong clock").unwrap_err();
        assert!(refused.contains("is not valid"), "{refused}");
    }
    assert!(machine.has(&[]), "{:?}", machine.files());
    assert!(machine.report().certificates.is_empty(), "it has none");
    give(1, "first").unwrap();
    machine.go_on().unwrap();
    assert!(machine.has(&[(KUBECONFIG, "new")]));
    // The operator has to know how long it is valid.
    let expires = now() + SignedDuration::from_hours(9 * 24);
    let told = BTreeMap::from([(KUBECONFIG.to_owned(), expires)]);
    assert_eq!(machine.report().certificates, told);
    let refused = give(5, "from an older backup").unwrap_err();
    assert!(refused.contains("is newer here"), "{refused}");
    let mounts_another = "path: /etc/kubernetes/components/controller-manager.conf";
    fs::write(machine.place(MANAGER), mounts_another).unwrap();
    assert!(machine.report().certificates.is_empty(), "nobody reads it");
}

#[test]
fn one_change_at_a_time_and_never_beside_what_somebody_has_edited() {
    let machine = Machine::new();
    machine.begin(&[(MANAGER, "new")], "first").unwrap();
    let refused = machine.begin(&[(ETCD, "new")], "second").unwrap_err();
    assert_eq!(refused.to_string(), "static pods are restarting: first");
    // Somebody edits a manifest during the change.
    fs::write(machine.place(MANAGER), manifest("mine")).unwrap();
    machine.go_on().unwrap();
    let why = machine.report().restart.unwrap().failed.unwrap();
    assert_eq!(why, format!("somebody has edited {MANAGER}"));
    assert!(machine.has(&[(MANAGER, "mine")]));
    assert_eq!(machine.report().edited, [MANAGER]);
    let refused = machine.begin(&[(ETCD, "new")], "third").unwrap_err();
    assert_eq!(
        refused.to_string(),
        format!("somebody has edited {MANAGER}")
    );
    assert!(machine.has(&[(MANAGER, "mine")]));
}

/// The API server is stopped, and the journal that knows why is lost.
#[test]
fn a_manifest_that_was_taken_away_comes_back_without_a_journal() {
    let machine = Machine::new();
    machine.begin(&[(ETCD, "new")], "first").unwrap();
    next(&machine.settings, false).unwrap();
    assert!(!machine.files().contains_key(API_SERVER));
    fs::remove_dir_all(&machine.settings.state).unwrap();
    changes::resume(&machine.settings).unwrap();
    assert!(machine.has(&[]), "{:?}", machine.files());
    assert_eq!(machine.report().edited, [""; 0]);
}

/// The API server is stopped, and there are too many files to list them.
#[test]
fn a_change_ends_whatever_somebody_puts_beside_its_files() {
    let machine = Machine::new();
    machine.begin(&[(ETCD, "new")], "first").unwrap();
    next(&machine.settings, false).unwrap();
    let folder = machine.place("/etc/kubernetes/backup");
    fs::create_dir(&folder).unwrap();
    for number in 0..=Bound::MachineSpecFiles.limit() {
        fs::write(folder.join(number.to_string()), "").unwrap();
    }
    assert!(scan(&machine.settings).is_err());
    machine.go_on().unwrap();
    assert!(machine.has(&[(ETCD, "new")]), "{:?}", machine.files());
}

/// Otherwise etcd would start on the wrong disk.
#[test]
fn what_the_guard_keeps_from_the_kubelet_stays_away() {
    for has_journal in [true, false] {
        let machine = Machine::new();
        let new = [(ETCD, "new"), (MANAGER, "new")];
        machine.begin(&new, "first").unwrap();
        fs::remove_file(machine.place(ETCD)).unwrap();
        if !has_journal {
            fs::remove_dir_all(&machine.settings.state).unwrap();
        }
        changes::resume(&machine.settings).unwrap();
        machine.go_on().unwrap();
        let files = machine.files();
        assert_eq!(files.len(), 3, "{files:?}");
        assert!(!files.contains_key(ETCD) && files.values().all(|value| value == "old"));
        let failed = machine.report().restart.map(|restart| restart.failed);
        let why = format!("somebody has edited {ETCD}");
        assert_eq!(failed, has_journal.then_some(Some(why)));
    }
}

/// Otherwise the agent would refuse all later restarts.
#[test]
fn what_the_guard_gives_back_after_a_change_is_nobodys_edit() {
    let guard = include_str!("../../../core/src/machine_config/etcd-guard.sh");
    assert!(guard.contains(&format!("kept=$root{}\n", disk::GUARDED)));
    let machine = Machine::new();
    machine.begin(&[(ETCD, "new")], "first").unwrap();
    next(&machine.settings, false).unwrap();
    note(&machine.settings, Ok(())).unwrap();
    next(&machine.settings, false).unwrap();
    let [manifest, kept] = [ETCD, disk::GUARDED].map(|path| machine.place(path));
    fs::create_dir(kept.parent().unwrap()).unwrap();
    fs::rename(&manifest, &kept).unwrap();
    let late = Err("it has not answered".to_owned());
    note(&machine.settings, late).unwrap();
    machine.go_on().unwrap();
    fs::rename(&kept, &manifest).unwrap();
    assert!(machine.has(&[(ETCD, "new")]), "{:?}", machine.files());
    assert_eq!(machine.report().edited, [""; 0]);
    machine.begin(&[(ETCD, "newer")], "second").unwrap();
}
