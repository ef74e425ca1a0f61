//! A machine in a temporary folder. Its certificates directory has one pair, and the agent's journal is beside it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, chown};
use std::time::Duration;

use jiff::SignedDuration;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::disk::machine::{dies_after, is_in};
use crate::machine::{MachineSpec, NodeFile, Wanted};
use crate::pki::issue::issue_ca;
use crate::pki::{Ca, KeyPair};
use crate::scan;
use crate::server::tests::{fast_folder, settings};
use seedbed_core::crd::KeyAlgorithm;

const DAY: Duration = Duration::from_secs(24 * 3600);

fn now() -> Timestamp {
    "2027-01-01T00:00:00Z".parse().unwrap()
}

/// A certificate and its key, issued this many days ago for ten days.
fn pair(days: i64) -> KeyPair {
    let issued = now() - SignedDuration::from_hours(24 * days);
    issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, 10 * DAY, issued).unwrap()
}

struct Machine {
    folder: TempDir,
    settings: Settings,
}

impl Machine {
    /// A machine that has booted with this pair, and whose agent has started.
    fn new(pair: &KeyPair) -> Self {
        let folder = fast_folder();
        let settings = settings(&folder, (Ipv4Addr::LOCALHOST, 0).into());
        fs::create_dir(&settings.certificates_dir).unwrap();
        let machine = Self { folder, settings };
        for file in machine.wanted(pair).files {
            fs::write(&file.path, &*file.content).unwrap();
        }
        resume(&machine.settings).unwrap();
        machine
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.settings.certificates_dir)
    }

    fn wanted(&self, pair: &KeyPair) -> MachineSpec {
        let certificate = NodeFile::new(
            self.path("apiserver.crt"),
            0o644,
            pair.certificate_pem.as_str(),
        );
        let key = NodeFile::new(self.path("apiserver.key"), 0o600, pair.key_pem.as_bytes());
        MachineSpec::new(vec![certificate, key], [], &self.settings.certificates_dir)
    }

    /// The operator's change that brings this pair.
    fn change(&self, pair: &KeyPair) -> Change {
        let wanted = self.wanted(pair);
        let files = wanted.seen_files(&self.settings.certificates_dir);
        let lacking = scan(&self.settings).unwrap().lacking(&files);
        Change::new("cp-1", &lacking, &wanted)
    }

    fn make(&self, change: &Change) -> Result<(), ChangeError> {
        make(&self.settings, change, now())
    }

    /// Contents of the certificates' directory.
    fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let entries = fs::read_dir(&self.settings.certificates_dir).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        let content = |path: &Path| fs::read(path).unwrap();
        paths
            .map(|path| (path.to_str().unwrap().to_owned(), content(&path)))
            .collect()
    }

    /// Whether the machine has this pair, and no other file.
    fn has(&self, pair: &KeyPair) -> bool {
        let files = self.wanted(pair).files.into_iter();
        let files: BTreeMap<String, Vec<u8>> = files
            .map(|file| (file.path, file.content.to_vec()))
            .collect();
        self.files() == files
    }
}

#[test]
fn a_pair_is_replaced_and_a_repeated_change_writes_nothing() {
    let (old, new) = (pair(5), pair(1));
    let machine = Machine::new(&old);
    let change = machine.change(&new);
    machine.make(&change).unwrap();
    assert!(machine.has(&new));
    assert!(scan(&machine.settings).unwrap().edited.is_empty());
    assert!(machine.change(&new).files.is_empty());
    let written = |name: &str| {
        let file = fs::metadata(machine.path(name)).unwrap();
        file.modified().unwrap()
    };
    let before = ["apiserver.crt", "apiserver.key"].map(written);
    machine.make(&change).unwrap();
    assert_eq!(["apiserver.crt", "apiserver.key"].map(written), before);
}

/// For example because a component did not need one before.
#[test]
fn a_new_file_comes_with_its_folder() {
    let own = pair(5);
    let machine = Machine::new(&own);
    let (path, folder) = (
        machine.path("scheduler/ca.crt"),
        &machine.settings.certificates_dir,
    );
    let file = NodeFile::new(&path, 0o644, own.certificate_pem.as_str());
    let wanted = MachineSpec::new(vec![file], [], folder);
    let seen = wanted.seen_files(folder);
    let lacking = scan(&machine.settings).unwrap().lacking(&seen);
    machine
        .make(&Change::new("cp-1", &lacking, &wanted))
        .unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), own.certificate_pem);
    let report = scan(&machine.settings).unwrap();
    assert!(report.edited.is_empty() && report.lacking(&seen).is_empty());
}

/// Etcd may run as another user, and has to read its new key.
#[test]
#[ignore = "needs root"]
fn a_file_stays_with_its_owner() {
    let machine = Machine::new(&pair(5));
    let key = machine.path("apiserver.key");
    chown(&key, Some(7), Some(7)).unwrap();
    machine.make(&machine.change(&pair(1))).unwrap();
    let owner = |name: &str| {
        let found = fs::metadata(machine.path(name)).unwrap();
        (found.uid(), found.gid())
    };
    assert_eq!(owner("apiserver.key"), (7, 7));
    assert_ne!(owner("apiserver.crt"), (7, 7));
}

/// The agent dies twice, after any step: while it makes the change, and while it resumes.
#[test]
fn whenever_an_agent_dies_its_machine_has_the_old_pair_or_the_new_one() {
    let (old, new) = (pair(5), pair(1));
    let (mut kept_old, mut has_new) = (0, 0);
    for first in 0.. {
        let mut is_done = false;
        for second in 0.. {
            let machine = Machine::new(&old);
            let change = machine.change(&new);
            dies_after(Some(first));
            is_done = machine.make(&change).is_ok();
            dies_after(Some(second));
            let has_gone_on = resume(&machine.settings).is_ok();
            dies_after(None);
            resume(&machine.settings).unwrap();
            if machine.has(&new) {
                has_new += 1;
            } else {
                assert!(
                    machine.has(&old),
                    "{first}, {second}: {:?}",
                    machine.files().keys()
                );
                kept_old += 1;
            }
            machine.make(&machine.change(&new)).unwrap();
            assert!(machine.has(&new), "{first}, {second}");
            if has_gone_on {
                break;
            }
        }
        if is_done {
            break;
        }
    }
    assert!(kept_old > 20 && has_new > 20, "{kept_old}, {has_new}");
}

/// The disk fails in the middle, and the agent runs on. If that looked like an edit, the operator would send no more changes.
#[test]
fn a_change_that_was_not_finished_is_nobodys_edit() {
    let (old, new, newest) = (pair(5), pair(3), pair(1));
    for steps in 0.. {
        let machine = Machine::new(&old);
        let change = machine.change(&new);
        dies_after(Some(steps));
        let is_done = machine.make(&change).is_ok();
        dies_after(None);
        assert_eq!(scan(&machine.settings).unwrap().edited, [""; 0], "{steps}");
        // The agent first finishes the old change, and may refuse this one for that.
        let _ = machine.make(&machine.change(&newest));
        machine.make(&machine.change(&newest)).unwrap();
        assert!(machine.has(&newest), "{steps}");
        if is_done {
            break;
        }
    }
}

/// No machine config has these paths. `@` is the certificates directory.
#[rustfmt::skip]
const FOREIGN: [&str; 28] = [
    "", "/", "apiserver.crt", "/etc/shadow", "/etc/cron.d/x", "/root/.ssh/authorized_keys", "/usr/local/bin/seedbed",
    "/etc/systemd/system/x.service", "/etc/kubernetes", "/etc/kubernetes/x.conf", "/etc/kubernetes/manifests/x.yaml",
    "/etc/kubernetes/manifests/.x.yaml", "/etc/kubernetes/manifests/kube-apiserver.yaml.bak",
    "/var/lib/seedbed/agent/journal.json", "/var/lib/seedbed/etcd-member", "/var/lib/etcd/member/snap/db",
    "/proc/self/mem", "/etc/kubernetes/admin.conf/../../shadow", "/etc/kubernetes/./admin.conf",
    "/etc/kubernetes//admin.conf", "/etc/kubernetes/admin.conf/", "file:///etc/kubernetes/admin.conf",
    "@", "@/", "@/x.crt", "@//apiserver.crt", "@/etcd/../apiserver.crt", "@/apiserver.crt\0",
];

#[rustfmt::skip]
const RESTARTS: [&str; 11] = [
    "/etc/kubernetes/manifests/etcd.yaml", "/etc/kubernetes/manifests/kube-apiserver.yaml",
    "/etc/kubernetes/manifests/kube-scheduler.yaml", "/etc/kubernetes/controller-manager.conf",
    "/etc/kubernetes/kube-apiserver/encryption.yaml", "/etc/containerd/config.toml",
    "/etc/systemd/system/kubelet.service.d/20-seedbed.conf", "/var/lib/kubelet/config.yaml", "@/sa.key", "@/sa.pub",
    "@/etcd/ca.crt",
];

#[test]
fn a_change_is_refused_before_its_first_write() {
    let (old, new) = (pair(5), pair(1));
    let machine = Machine::new(&old);
    let certificate = machine.path("apiserver.crt");
    let good: Value = serde_json::from_slice(&machine.change(&new).to_json()).unwrap();
    let moved = |to: &&str| {
        let to = to.replace('@', &machine.settings.certificates_dir);
        let file = good["files"][&certificate].clone();
        let mut change = good.clone();
        change["files"] = json!({to: file});
        change
    };
    let changed = |pointer: &str, value: Value| {
        let mut change = good.clone();
        change["files"][&certificate][pointer] = value;
        change
    };
    let mut other = good.clone();
    other["machine"] = json!("cp-2");
    let with = |pair: KeyPair| -> Value {
        let change = machine.change(&pair).to_json();
        serde_json::from_slice(&change).unwrap()
    };
    let foreign = FOREIGN.iter().map(moved);
    let foreign = foreign.map(|change| (change, "is no file of a machine config"));
    let restarts = RESTARTS.iter().map(moved);
    let restarts = restarts.map(|change| (change, "is no file for such a change"));
    let others = [
        (other, "this is machine cp-1"),
        (changed("from", Value::Null), "has changed since"),
        (changed("from", json!("0".repeat(64))), "has changed since"),
        (with(pair(11)), "is not valid by this machine's clock"),
        (with(pair(-1)), "is not valid by this machine's clock"),
        (with(pair(6)), "the seed was restored from an older backup"),
    ];
    let all: Vec<(Value, &str)> = foreign.chain(restarts).chain(others).collect();
    assert!(all.len() > 40);
    for (change, why) in all {
        let change = Change::from_json(change.to_string().as_bytes()).unwrap();
        let refused = machine.make(&change).unwrap_err();
        assert!(matches!(refused, ChangeError::Refused(_)), "{refused}");
        assert!(refused.to_string().contains(why), "{refused}");
        assert!(machine.has(&old), "{refused}");
    }
}

/// A change is made as a whole, or not at all. A machine that was imaged after the backup of a restored seed would get no new
/// certificates at all.
#[test]
fn of_its_own_certificates_an_agent_takes_an_earlier_one() {
    let folder = fast_folder();
    is_in(folder.path());
    let check = |path: &str, pair: &KeyPair| {
        let place = disk::place(Path::new(path));
        fs::create_dir_all(place.parent().unwrap()).unwrap();
        fs::write(&place, self::pair(1).certificate_pem).unwrap();
        check_certificate(path, pair.certificate_pem.as_bytes(), &on_disk, now())
    };
    let own = format!("{AGENT_FOLDER}/tls.crt");
    assert_eq!(check(&own, &pair(5)), Ok(()));
    assert_eq!(check(&own, &pair(11)), Err(Refusal::NotValid(own.clone())));
    let other = "/etc/kubernetes/pki/apiserver.crt";
    let refused = Err(Refusal::Older(other.to_owned()));
    assert_eq!(check(other, &pair(5)), refused);
}

#[test]
fn what_somebody_has_edited_stays() {
    let (old, new) = (pair(5), pair(1));
    let machine = Machine::new(&old);
    let change = machine.change(&new);
    let key = machine.path("apiserver.key");
    fs::write(&key, "mine").unwrap();
    assert_eq!(scan(&machine.settings).unwrap().edited, [key.as_str()]);
    let refused = machine.make(&change).unwrap_err().to_string();
    assert_eq!(refused, format!("somebody has edited {key}"));
    assert!(machine.change(&new).files.is_empty(), "it is left alone");
    // Even after a restart of the agent, until the edit is undone.
    resume(&machine.settings).unwrap();
    machine.make(&change).unwrap_err();
    assert_eq!(fs::read(&key).unwrap(), b"mine");
    fs::write(&key, old.key_pem.as_bytes()).unwrap();
    machine.make(&change).unwrap();
    assert!(machine.has(&new));
}

/// Even if it was issued later, which does not mean that the seed was restored.
#[test]
fn a_pair_of_somebody_else_is_overwritten_if_the_operator_says_so() {
    let (own, other) = (pair(5), pair(1));
    let machine = Machine::new(&own);
    for file in machine.wanted(&other).files {
        fs::write(&file.path, &*file.content).unwrap();
    }
    assert!(machine.change(&own).files.is_empty(), "the edit stays");
    let wanted = machine.wanted(&own);
    let folder = &machine.settings.certificates_dir;
    let seen = Wanted {
        overwrites_edits: true,
        ..Wanted::new(&wanted, folder, &mut BTreeSet::new())
    };
    let report = scan(&machine.settings).unwrap();
    let account = seen.compare(&"cp-1".parse().unwrap(), &report).unwrap();
    let change = Change::new("cp-1", &account.lacking, &wanted);
    machine.make(&change).unwrap();
    assert!(machine.has(&own));
    assert_eq!(scan(&machine.settings).unwrap().edited, [""; 0]);
}

/// Only root can make a file immutable, but a folder cannot be replaced either.
#[test]
fn a_key_stays_whose_certificate_cannot_be_replaced() {
    let (old, new) = (pair(5), pair(1));
    let machine = Machine::new(&old);
    let mut change = machine.change(&new);
    let certificate = machine.path("apiserver.crt");
    change.files.get_mut(&certificate).unwrap().from = None;
    fs::remove_file(&certificate).unwrap();
    fs::create_dir(&certificate).unwrap();
    // Without a journal, this is no edit.
    fs::remove_dir_all(&machine.settings.state).unwrap();
    let failed = machine.make(&change).unwrap_err();
    assert!(matches!(failed, ChangeError::Disk(_)), "{failed}");
    let key = fs::read_to_string(machine.path("apiserver.key")).unwrap();
    assert!(key == *old.key_pem, "the key was replaced");
}

/// A lost journal must not block changes.
#[test]
fn without_its_journal_an_agent_begins_with_what_is_there() {
    let (old, new) = (pair(5), pair(1));
    let machine = Machine::new(&old);
    let journal = machine.folder.path().join("state/journal.json");
    for text in ["", "{\"files\": 5}"] {
        fs::write(&journal, text).unwrap();
        assert!(scan(&machine.settings).unwrap().edited.is_empty());
    }
    fs::remove_file(&journal).unwrap();
    machine.make(&machine.change(&new)).unwrap();
    assert!(machine.has(&new));
}
