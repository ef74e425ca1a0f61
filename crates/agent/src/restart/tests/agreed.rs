//! The operator's comparison and the agent's journal agree about every file, host files included.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;

use proptest::prelude::*;

use super::*;
use crate::domain::sha256_hex;
use crate::machine::host::{HostReport, WRITE_HOST_FILES};
use crate::machine::notes::FIRST_BOOT_SUMS;
use crate::machine::{Account, Wanted};

const MOTD: &str = "/etc/motd.d/welcome";
const EXTRA: &str = "/etc/kubernetes/manifests/extra.yaml";

/// The owner of this process, which needs no privileges to give files to itself.
fn owner(machine: &Machine) -> String {
    let found = fs::metadata(machine.folder.path()).unwrap();
    format!("{}:{}", found.uid(), found.gid())
}

fn wanted(spec: &MachineSpec) -> Wanted {
    Wanted::new(spec, PKI, &mut BTreeSet::new())
}

impl Machine {
    /// Seedbed's files with this value for the API server, and these files of the user.
    fn wants(&self, api_server: &str, files: &BTreeMap<&str, &str>) -> MachineSpec {
        let users = files.iter().map(|(path, value)| NodeFile {
            owner: owner(self),
            ..NodeFile::new(*path, 0o600, manifest(value))
        });
        MachineSpec::new(spec(&[(API_SERVER, api_server)]).files, users, PKI)
    }

    fn edit(&self, path: &str, value: &str) {
        fs::write(self.place(path), manifest(value)).unwrap();
        fs::set_permissions(self.place(path), fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn reads(&self, path: &str) -> Option<String> {
        fs::read_to_string(self.place(path)).ok()
    }

    /// What the operator concludes from a report, once it has told the agent what it knows.
    fn account(&self, spec: &MachineSpec) -> Account {
        let wanted = wanted(spec);
        let compare = || {
            let report = self.report();
            let mut account = wanted.compare(&"cp-1".parse().unwrap(), &report).unwrap();
            let host = Some(HostReport::default());
            wanted.compare_host(&mut account, (&report, host), None, now());
            account
        };
        if let Some(told) = wanted.confirmation("cp-1", &compare(), true) {
            changes::confirm(&self.settings, told).unwrap();
        }
        compare()
    }

    /// Brings what the machine lacks, as the operator and the process on the host do. Returns why that has failed.
    fn visit(&self, spec: &MachineSpec, name: &str) -> Result<Option<String>, ChangeError> {
        let account = self.account(spec);
        let change = Change {
            restart: Some(name.to_owned()),
            ..Change::new("cp-1", &account.restarting, spec)
        };
        let change = HostChange::new(change, account.host_work(), spec, &wanted(spec)).unwrap();
        if change.change.files.is_empty() && !change.work.has_files() {
            return Ok(None);
        }
        begin_on_host(&self.settings, &change, now())?;
        while let Some((step, _)) = next(&self.settings, true)? {
            let restart = Journal::read(&self.settings.state, &[]).restart.unwrap();
            let seen = match step == WRITE_HOST_FILES {
                true => restart
                    .host
                    .unwrap()
                    .put(&self.settings.state, restart.failed.is_some()),
                false => self.kubelet(&step),
            };
            note(&self.settings, seen)?;
        }
        Ok(self.report().restart.unwrap().failed)
    }

    /// A machine whose agent has its notes.
    fn noted() -> Self {
        let machine = Self::new();
        machine.account(&machine.wants("old", &BTreeMap::new()));
        machine
    }
}

#[test]
fn host_files_come_back_if_a_pod_does_not_start_with_them() {
    let machine = Machine::noted();
    let first = machine.wants("old", &[(MOTD, "one")].into());
    assert_eq!(machine.visit(&first, "first").unwrap(), None);
    assert_eq!(machine.reads(MOTD), Some(manifest("one")));

    let second = machine.wants("bad", &[(EXTRA, "two")].into());
    assert!(machine.visit(&second, "second").unwrap().is_some());
    assert_eq!(machine.reads(MOTD), Some(manifest("one")));
    assert!(machine.has(&[]), "{:?}", machine.files());
    assert_eq!(machine.account(&first).deviations, []);
}

#[test]
fn no_link_leads_a_host_file_elsewhere() {
    let machine = Machine::noted();
    machine.edit("/etc/shadow", "secret");
    fs::create_dir(machine.place("/etc/other")).unwrap();
    symlink(machine.place("/etc/other"), machine.place("/etc/motd.d")).unwrap();
    symlink(machine.place("/etc/shadow"), machine.place("/etc/issue")).unwrap();

    let below_link = machine.wants("old", &[("/etc/issue", "one"), (MOTD, "one")].into());
    let why = machine.visit(&below_link, "first").unwrap().unwrap();
    assert!(why.contains("/etc/motd.d is a symbolic link"), "{why}");
    assert_eq!(machine.reads("/etc/other/welcome"), None);
    assert!(machine.place("/etc/issue").is_symlink());

    let at_link = machine.wants("old", &[("/etc/issue", "one")].into());
    assert_eq!(machine.visit(&at_link, "second").unwrap(), None);
    assert_eq!(machine.reads("/etc/issue"), Some(manifest("one")));
    assert_eq!(machine.reads("/etc/shadow"), Some(manifest("secret")));
}

#[test]
fn only_files_of_a_machine_config_are_removed() {
    let machine = Machine::noted();
    let spec = machine.wants("old", &BTreeMap::new());
    let mut work = machine.account(&spec).host_work();
    work.removed.push("/etc/shadow".to_owned());
    let change = Change::pause("cp-1", "first".to_owned());
    let change = HostChange::new(change, work, &spec, &wanted(&spec)).unwrap();
    let refused = begin_on_host(&machine.settings, &change, now()).unwrap_err();
    assert!(matches!(refused, ChangeError::Refused(Refusal::NotOurs(_))));
}

#[test]
fn what_commands_have_edited_is_current_until_another_version_is_wanted() {
    let machine = Machine::new();
    fs::remove_dir_all(&machine.settings.state).unwrap();
    fs::create_dir(machine.place("/etc/seedbed")).unwrap();
    let sums = format!("{}  {API_SERVER}\n", sha256_hex(manifest("old")));
    fs::write(machine.place(FIRST_BOOT_SUMS), sums).unwrap();
    machine.edit(API_SERVER, "of-commands");
    changes::resume(&machine.settings).unwrap();

    let account = |value| machine.account(&machine.wants(value, &BTreeMap::new()));
    assert_eq!(account("old").deviations, []);
    let later = account("new");
    assert!(later.deviations[0].is_edited && later.restarting.is_empty());
    machine.edit(API_SERVER, "new");
    assert_eq!(account("new").deviations, []);
    assert_eq!(account("newer").restarting.len(), 1);
}

#[derive(Clone, Debug)]
enum Event {
    /// The spec gets another value for the API server, or for a file of the user, which `None` removes.
    Argument(&'static str),
    File(&'static str, Option<&'static str>),
    /// A person edits or deletes a file.
    Edit(&'static str, Option<&'static str>),
    /// A person makes a file what the spec says.
    PutRight(&'static str),
    Reboot,
    Reconcile,
}

fn event() -> impl Strategy<Value = Event> {
    let value = || prop::sample::select(&["old", "one", "two"][..]);
    let path = |paths: &'static [&'static str]| prop::sample::select(paths);
    let seen = || path(&[API_SERVER, MANAGER, EXTRA]);
    prop_oneof![
        prop::sample::select(&["old", "one", "bad"][..]).prop_map(Event::Argument),
        (path(&[MOTD, EXTRA]), prop::option::of(value()))
            .prop_map(|(path, value)| Event::File(path, value)),
        (seen(), prop::option::of(value())).prop_map(|(path, value)| Event::Edit(path, value)),
        seen().prop_map(Event::PutRight),
        Just(Event::Reboot),
        Just(Event::Reconcile),
    ]
}

fn put_right(machine: &Machine, spec: &MachineSpec, path: &str) {
    let _ = fs::remove_file(machine.place(path));
    if let Some(file) = spec.files.iter().find(|file| file.path == path) {
        machine.edit(path, "");
        fs::write(machine.place(path), &*file.content).unwrap();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Whatever has happened: an agent takes every change that the operator sees no obstacle to, and a person who puts right
    /// what the status names gets a machine that changes again.
    #[test]
    fn no_state_needs_the_journal_deleted(events in prop::collection::vec(event(), 1..12)) {
        let machine = Machine::noted();
        let (mut argument, mut files) = ("old", BTreeMap::new());
        for (index, event) in events.into_iter().enumerate() {
            let spec = machine.wants(argument, &files);
            match event {
                Event::Argument(value) => argument = value,
                Event::File(path, Some(value)) => drop(files.insert(path, value)),
                Event::File(path, None) => drop(files.remove(path)),
                Event::Edit(path, Some(value)) => machine.edit(path, value),
                Event::Edit(path, None) => drop(fs::remove_file(machine.place(path))),
                Event::PutRight(path) => put_right(&machine, &spec, path),
                Event::Reboot => drop(changes::resume(&machine.settings).unwrap()),
                Event::Reconcile if machine.account(&spec).obstacle(Some(true), "").is_none() => {
                    machine.visit(&spec, &index.to_string()).unwrap();
                }
                Event::Reconcile => {}
            }
        }
        for last in ["last", "very-last"] {
            let spec = machine.wants(last, &files);
            let deviations = machine.account(&spec).deviations;
            for file in deviations.iter().filter(|file| file.is_edited) {
                put_right(&machine, &spec, &file.path);
            }
            prop_assert_eq!(machine.visit(&spec, last).unwrap(), None);
            prop_assert_eq!(machine.account(&spec).deviations, []);
            for path in [API_SERVER, EXTRA, MOTD] {
                let wanted = files.get(path).copied().or((path == API_SERVER).then_some(last));
                prop_assert_eq!(machine.reads(path), wanted.map(manifest));
            }
        }
    }
}

#[test]
fn a_manifest_that_is_away_for_a_change_is_no_reason_to_reimage() {
    let machine = Machine::new();
    machine.begin(&[(super::ETCD, "new")], "quota").unwrap();
    crate::restart::next(&machine.settings, false).unwrap();
    let obstacle = machine
        .account(&super::spec(&[]))
        .obstacle(Some(true), "reimage");
    assert_eq!(
        obstacle.unwrap().message,
        "its agent is making another change"
    );
}
