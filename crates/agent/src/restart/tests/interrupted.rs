//! Interrupted changes: agents and the process on the host die, disks fail, and the power is cut. In the end, all files of a
//! change are old or all are new, and no other file differs.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;

use proptest::prelude::*;
use tempfile::TempDir;

use super::{API_SERVER, ETCD, KUBECONFIG, MANAGER, PKI, manifest, now};
use crate::changes::{self, ChangeError};
use crate::disk::machine::{Trouble, are_settled, comes_after, cut_power, dies_after, is_in};
use crate::machine::{Change, KUBELET_CONFIG, KubeletChange, MachineSpec, NodeFile, RestartStep};
use crate::program::{self, KUBELET};
use crate::restart::{begin, next, note};
use crate::server::tests::{fast_folder, settings};
use crate::{Settings, scan};

const ADMIN: &str = "/etc/kubernetes/admin.conf";
const KEY: &str = "/etc/kubernetes/pki/apiserver.key";
const FLAGS: &str = "/var/lib/kubelet/kubeadm-flags.env";

/// Files that change together: files that are reloaded, those of static pods, and those of the kubelet.
const CHANGES: [&[&str]; 3] = [
    &[ADMIN, KEY],
    &[KUBECONFIG, ETCD, MANAGER],
    &[KUBELET_CONFIG, FLAGS],
];
/// Changes, and whether everything answers with the new files.
const CASES: [(&[&str], bool); 5] = [
    (CHANGES[0], true),
    (CHANGES[1], true),
    (CHANGES[1], false),
    (CHANGES[2], true),
    (CHANGES[2], false),
];
/// Files that no agent changes.
const FOREIGN: [&str; 6] = [
    "/etc/passwd",
    "/etc/kubernetes/motd",
    "/etc/kubernetes/manifests/.kube-apiserver.yaml.swp",
    "/etc/kubernetes/pki/sa.key",
    "/usr/bin/containerd",
    "/var/lib/kubelet/device-plugins",
];

/// Files by path, with mode, owner and content.
type Files = BTreeMap<PathBuf, (u32, u32, Vec<u8>)>;

struct Machine {
    folder: TempDir,
    settings: Settings,
    change: Change,
    files: &'static [&'static str],
    answers: bool,
    /// Nothing answers any more, not even with its old files.
    is_broken: bool,
    others: Files,
}

/// A machine with new `files`. Unless it `answers`, the last one is bad.
fn spec(files: &[&str], answers: bool) -> MachineSpec {
    let all = [
        ADMIN,
        KEY,
        KUBECONFIG,
        ETCD,
        API_SERVER,
        MANAGER,
        KUBELET_CONFIG,
        FLAGS,
    ];
    let file = |path: &str| {
        let value = match files.iter().position(|changed| *changed == path) {
            None => "old",
            Some(index) if index + 1 == files.len() && !answers => "bad",
            Some(_) => "new",
        };
        NodeFile::new(path, 0o600, manifest(value))
    };
    MachineSpec::new(all.map(file).to_vec(), [], PKI)
}

/// The operator's change that brings the new files.
fn change(settings: &Settings, files: &[&str], answers: bool) -> Change {
    let wanted = spec(files, answers);
    let seen = wanted.seen_files(PKI);
    let report = scan(settings).unwrap();
    let [from, to] = ["v1.36.8", "v1.37.1"].map(|version| version.parse().unwrap());
    let kubelet = files.contains(&FLAGS).then_some(KubeletChange {
        from,
        to,
        is_installed: false,
    });
    let lacking = match &kubelet {
        Some(_) => report.of_kubelet(&seen),
        None if files.contains(&ETCD) => report.restarting(&seen),
        None => report.lacking(&seen),
    };
    assert_eq!(lacking.len(), files.len());
    let restarts = kubelet.is_some() || files.contains(&ETCD);
    Change {
        restart: restarts.then(|| "it".to_owned()),
        kubelet,
        ..Change::new("cp-1", &lacking, &wanted)
    }
}

impl Machine {
    /// A machine that has booted, and whose agent has started.
    fn new(files: &'static [&'static str], answers: bool) -> Self {
        let folder = fast_folder();
        dies_after(None);
        is_in(folder.path());
        let settings = Settings {
            certificates_dir: PKI.to_owned(),
            ..settings(&folder, (Ipv4Addr::LOCALHOST, 0).into())
        };
        let place = |path: &str| folder.path().join(&path[1..]);
        let program = NodeFile::new(KUBELET, 0o755, manifest("old"));
        let foreign = FOREIGN.map(|path| NodeFile::new(path, 0o640, "theirs"));
        let rendered = spec(&[], true).files.into_iter();
        for file in rendered.chain([program]).chain(foreign) {
            let place = place(&file.path);
            fs::create_dir_all(place.parent().unwrap()).unwrap();
            fs::write(&place, &*file.content).unwrap();
            fs::set_permissions(&place, Permissions::from_mode(file.mode)).unwrap();
        }
        changes::resume(&settings).unwrap();
        let folders = [ADMIN, KEY, ETCD, KUBELET, FLAGS].map(|path| {
            let place = place(path);
            place.parent().unwrap().to_owned()
        });
        are_settled(folders.into_iter().chain([settings.state.clone()]));
        let mut machine = Self {
            change: change(&settings, files, answers),
            folder,
            settings,
            files,
            answers,
            is_broken: false,
            others: Files::new(),
        };
        machine.others = machine.others();
        machine
    }

    fn place(&self, path: &str) -> PathBuf {
        self.folder.path().join(&path[1..])
    }

    /// Paths of everything that the change replaces.
    fn changed(&self) -> impl Iterator<Item = &'static str> {
        let program = self.change.kubelet.iter().map(|_| KUBELET);
        self.files.iter().copied().chain(program)
    }

    /// Whether everything that the change replaces has this value.
    fn has(&self, value: &str) -> bool {
        let is_there = |path| fs::read_to_string(self.place(path)).unwrap() == manifest(value);
        self.changed().all(is_there)
    }

    /// All other files of the machine.
    fn others(&self) -> Files {
        let mut found = Files::new();
        let mut folders = ["/etc", "/usr", "/var"]
            .map(|path| self.place(path))
            .to_vec();
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                let about = fs::symlink_metadata(&path).unwrap();
                if about.is_dir() {
                    folders.push(path);
                } else {
                    let content = fs::read(&path).unwrap();
                    found.insert(path, (about.mode(), about.uid(), content));
                }
            }
        }
        for path in self.changed() {
            found.remove(&self.place(path));
        }
        found
    }

    /// Sends the change, as the operator does again if it got no response.
    fn ask(&self) -> Result<(), ChangeError> {
        match &self.change.restart {
            None => changes::make(&self.settings, &self.change, now())?,
            Some(name) => begin(&self.settings, &self.change, name, now())?,
        }
        self.go_on()
    }

    /// What an agent does when it starts, and then the process on the host.
    fn go_on(&self) -> Result<(), ChangeError> {
        changes::resume(&self.settings)?;
        for on_host in [false, true] {
            loop {
                let seen = match next(&self.settings, on_host) {
                    Ok(None) => break,
                    Ok(Some((RestartStep::Fetch(_), _))) => {
                        program::stage(&mut manifest("new").as_bytes())?;
                        Ok(())
                    }
                    Ok(Some((step, _))) => self.answer(&step),
                    Err(ChangeError::Refused(refusal)) => Err(refusal.to_string()),
                    Err(error) => return Err(error),
                };
                note(&self.settings, seen)?;
            }
        }
        Ok(())
    }

    /// Whether what a step stops or restarts does as it should.
    fn answer(&self, step: &RestartStep) -> Result<(), String> {
        let reads = match step {
            RestartStep::Write(_) | RestartStep::Installed(_) | RestartStep::Fetch(_) => {
                return Ok(());
            }
            RestartStep::Stop(_) | RestartStep::Pause => None,
            RestartStep::Restart(pod) => Some(pod.manifest()),
            RestartStep::Kubelet { .. } => Some(FLAGS.to_owned()),
        };
        let bad = manifest("bad");
        let is_bad = |path: String| fs::read_to_string(self.place(&path)).unwrap() == bad;
        let fails = self.is_broken || reads.is_some_and(is_bad);
        match fails {
            true => Err(format!("{step}: it has not answered")),
            false => Ok(()),
        }
    }

    /// The next agent leaves the machine with all old or all new files. If the operator sends the change again, they are new,
    /// unless something does not answer with them.
    fn ends_whole(&self, history: &str) {
        let expected = match self.answers && !self.is_broken {
            true => "new",
            false => "old",
        };
        self.go_on().unwrap();
        assert!(self.has("old") || self.has(expected), "{history}");
        assert!(self.others() == self.others, "{history}");
        self.ask().unwrap();
        assert!(self.has(expected), "{history}");
        assert!(self.others() == self.others, "{history}");
        assert_eq!(scan(&self.settings).unwrap().edited, [""; 0], "{history}");
    }
}

/// Agents die between any two system calls that write. The power is cut before the next agent starts, or once it has ended the
/// change.
#[test]
fn whenever_agents_die_and_power_is_cut_a_machine_ends_old_or_new() {
    let mut deaths = 0;
    for (files, answers) in CASES {
        for steps in 0.. {
            let mut is_done = false;
            for is_late in [false, true].into_iter().filter(|late| answers || !late) {
                let machine = Machine::new(files, answers);
                dies_after(Some(steps));
                is_done = machine.ask().is_ok();
                dies_after(None);
                if is_late {
                    machine.go_on().unwrap();
                }
                cut_power(|| true);
                machine.ends_whole(&format!("{files:?}, {answers}: {steps}, {is_late}"));
            }
            deaths += 1;
            if is_done {
                break;
            }
        }
    }
    assert!(deaths > 250, "{deaths}");
}

#[test]
fn a_disk_that_takes_nothing_leaves_no_change_half_made() {
    for (trouble, files) in [
        (Trouble::FullDisk, CHANGES[0]),
        (Trouble::FullDisk, CHANGES[1]),
        (Trouble::FullDisk, CHANGES[2]),
        (Trouble::ReadOnlyDisk, CHANGES[1]),
    ] {
        for steps in 0.. {
            let machine = Machine::new(files, true);
            comes_after(Some(steps), trouble);
            let asked = machine.ask();
            let is_disk = matches!(asked, Ok(()) | Err(ChangeError::Disk(_)));
            assert!(is_disk, "{files:?}, {trouble:?}, {steps}: {asked:?}");
            // Files that were only staged do not take space from others.
            if trouble == Trouble::FullDisk && machine.change.restart.is_some() {
                changes::resume(&machine.settings).unwrap();
                let is_noted = scan(&machine.settings).unwrap().restart.is_some();
                assert!(is_noted || machine.others() == machine.others);
            }
            comes_after(None, trouble);
            machine.ends_whole(&format!("{files:?}, {trouble:?}: {steps}"));
            if asked.is_ok() {
                break;
            }
        }
    }
}

/// The operator waits for room, and nobody has to tell it to go on.
#[test]
fn an_agent_says_that_its_disk_is_full_before_it_has_to_refuse_a_change() {
    let machine = Machine::new(CHANGES[1], true);
    let is_full = || scan(&machine.settings).unwrap().disk_pressure;
    assert!(!is_full());
    comes_after(Some(0), Trouble::FullDisk);
    assert!(is_full());
    comes_after(None, Trouble::FullDisk);
    assert!(!is_full());
}

/// No pod stays stopped, whenever an agent dies.
#[test]
fn what_does_not_answer_with_its_old_files_either_is_left_with_them() {
    for files in [CHANGES[1], CHANGES[2]] {
        for steps in 0.. {
            let mut machine = Machine::new(files, true);
            machine.is_broken = true;
            dies_after(Some(steps));
            let is_done = machine.ask().is_ok();
            dies_after(None);
            machine.ends_whole(&format!("{files:?}: {steps}"));
            let report = scan(&machine.settings).unwrap();
            assert!(report.rollback_failed);
            let restart = report.restart.unwrap();
            let why = restart.failed.unwrap();
            assert!(why.contains("; with its old files, "), "{why}");
            let (_, places) = why.split_once("; the old files are at ").unwrap();
            assert!(files.iter().all(|path| places.contains(path)), "{why}");
            assert_eq!(restart.step, None);
            if is_done {
                break;
            }
        }
    }
}

/// Deaths, each after a number of steps. If the power is cut, too, each bit says whether a folder loses what was not synced.
fn deaths() -> impl Strategy<Value = Vec<(usize, Option<u8>)>> {
    let death = (0_usize..100, prop::option::of(any::<u8>()));
    prop::collection::vec(death, 1..6)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// A failure shows the shortest history that leads to it.
    #[test]
    fn after_any_number_of_deaths_a_machine_ends_old_or_new(
        case in 0..CASES.len(),
        deaths in deaths(),
    ) {
        let (files, answers) = CASES[case];
        let machine = Machine::new(files, answers);
        for (steps, cut) in &deaths {
            dies_after(Some(*steps));
            let _ = machine.ask();
            dies_after(None);
            if let Some(mut folders) = *cut {
                cut_power(|| {
                    folders = folders.rotate_left(1);
                    folders & 1 == 1
                });
            }
        }
        machine.ends_whole(&format!("{files:?}, {answers}: {deaths:?}"));
    }
}

#[test]
fn the_machine_of_these_tests_loses_what_was_not_settled() {
    let machine = Machine::new(CHANGES[0], true);
    fs::rename(machine.place(KEY), machine.place(ADMIN)).unwrap();
    cut_power(|| true);
    assert!(machine.has("old") && machine.others() == machine.others);
}
