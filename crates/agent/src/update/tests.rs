//! A machine in a temporary folder, with the agent's real manifest. The tests play kubelet and systemd.

use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;

use tempfile::TempDir;

use super::*;
use crate::disk::machine::is_in;
use crate::domain::InitialCluster;
use crate::machine::{MachineSpec, NodeFile};
use crate::pki::fixture;
use crate::pki::issue::issue_control_plane;
use crate::scan;
use crate::server::tests::{fast_folder, settings};
use seedbed_core::manifests::machine_files;

const FIRST: &str = "registry.example.net/seedbed:1";
const NEXT: &str = "registry.example.net/seedbed:2";

fn at(minutes: i64) -> Timestamp {
    let start: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
    start + SignedDuration::from_mins(minutes)
}

fn manifest(image: &str) -> NodeFile {
    let mut spec = fixture::with_agents(1);
    spec.agent.as_mut().unwrap().image = image.to_owned();
    let (cluster, machines) = issue_control_plane(&spec, at(0)).unwrap();
    let machine = &spec.machines[0];
    let (founding, leaves) = (InitialCluster::alone(machine), &machines[&machine.name]);
    let mut files = machine_files(&spec, machine, &founding, &cluster, leaves).unwrap();
    files.retain(|file| file.path == AGENT_MANIFEST);
    files.remove(0)
}

struct Machine {
    _folder: TempDir,
    settings: Settings,
    /// The agent's port.
    listener: Option<TcpListener>,
}

impl Machine {
    fn new() -> Self {
        let folder = fast_folder();
        is_in(folder.path());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let settings = settings(&folder, listener.local_addr().unwrap());
        fs::create_dir_all(folder.path().join("etc/kubernetes/manifests")).unwrap();
        write(Path::new(AGENT_MANIFEST), &manifest(FIRST).content).unwrap();
        changes::resume(&settings).unwrap();
        Self {
            _folder: folder,
            settings,
            listener: Some(listener),
        }
    }

    /// The operator's change that brings this image.
    fn change(&self, image: &str) -> Change {
        let folder = &self.settings.certificates_dir;
        let wanted = MachineSpec::new(vec![manifest(image)], [], folder);
        let report = scan(&self.settings).unwrap();
        Change::new("cp-1", &report.lacking(&wanted.seen_files(folder)), &wanted)
    }

    fn ask(&self, image: &str, minute: i64) -> Option<String> {
        make(&self.settings, &self.change(image), at(minute)).unwrap()
    }

    /// Does what the agent in the trial pod does first.
    fn run_trial(&self) {
        let pod = trial().unwrap();
        let volumes = pod["spec"]["volumes"].as_array().unwrap();
        let own = volumes.iter().find(|volume| volume["name"] == "state");
        let settings = Settings {
            state: own.unwrap()["hostPath"]["path"].as_str().unwrap().into(),
            ..self.settings.clone()
        };
        changes::resume(&settings).unwrap();
    }

    fn swap(&self) {
        assert!(self.ask(NEXT, 0).is_some());
        self.run_trial();
        assert_eq!(self.ask(NEXT, 1), None);
        assert_eq!(image(AGENT_MANIFEST).as_deref(), Some(NEXT));
    }

    /// Runs the script that the agent has left for systemd, and the one that it starts, without their pauses.
    fn run_scripts(&self) {
        let order = fs::read_to_string(self.settings.state.join("kubelet")).unwrap();
        let script = order.replace("systemd-run -q /bin/sh", "sleep() { :; }; .");
        let done = Command::new("/bin/sh").args(["-c", &script]).status();
        assert!(done.unwrap().success());
    }

    fn assert_no_edits(&self) {
        let report = scan(&self.settings).unwrap();
        assert_eq!(report.edited, [""; 0]);
        assert_eq!(report.files.len(), 1, "{:?}", report.files);
    }
}

fn image(manifest: &str) -> Option<String> {
    main_image(&changes::on_disk(manifest)?)
}

fn trial() -> Option<Value> {
    Some(serde_json::from_slice(&changes::on_disk(TRIAL_MANIFEST)?).unwrap())
}

#[test]
fn an_image_that_never_runs_replaces_no_agent() {
    let machine = Machine::new();
    for minute in [0, 9, 18] {
        let why = machine.ask(NEXT, minute).unwrap();
        assert!(why.contains(NEXT) && why.contains("agent.image"), "{why}");
        tidy(&machine.settings, at(minute + 9)).unwrap();
        assert_eq!(image(TRIAL_MANIFEST).as_deref(), Some(NEXT));
        assert_eq!(image(AGENT_MANIFEST).as_deref(), Some(FIRST));
        machine.assert_no_edits();
    }
    // The spec is reverted, so the operator asks no more.
    tidy(&machine.settings, at(28)).unwrap();
    assert_eq!((trial(), current(&machine.settings)), (None, None));
}

#[test]
fn the_trial_of_one_image_says_nothing_about_another() {
    let machine = Machine::new();
    machine.ask(NEXT, 0).unwrap();
    machine.run_trial();
    assert!(machine.ask("registry.example.net/typo:2", 1).is_some());
    assert!(image(TRIAL_MANIFEST).unwrap().contains("typo"));
}

#[test]
fn the_trial_pod_writes_only_to_its_own_folder_and_takes_no_port() {
    let machine = Machine::new();
    machine.ask(NEXT, 0).unwrap();
    let pod = trial().unwrap();
    let container = &pod["spec"]["containers"][0];
    let mounts = container["volumeMounts"].as_array().unwrap().iter();
    let writable: Vec<_> = mounts.filter(|mount| mount["readOnly"] != true).collect();
    assert_eq!(writable.len(), 1);
    assert_eq!(writable[0]["mountPath"], AGENT_STATE_FOLDER);
    let volumes = pod["spec"]["volumes"].to_string();
    assert!(!volumes.contains(AGENT_STATE_FOLDER), "{volumes}");
    let command = container["command"].to_string();
    assert!(!command.contains("10270"), "{command}");
}

#[test]
fn a_change_that_is_refused_starts_no_trial() {
    let machine = Machine::new();
    let mut change = machine.change(NEXT);
    change.machine = "cp-2".to_owned();
    assert!(make(&machine.settings, &change, at(0)).is_err());
    assert_eq!(trial(), None);
}

#[test]
fn an_agent_that_listens_stays() {
    let machine = Machine::new();
    machine.swap();
    assert_eq!(trial(), None);
    assert_eq!(machine.change(NEXT).files.len(), 1, "the old agent answers");
    assert_eq!(machine.ask(NEXT, 1), None);
    machine.assert_no_edits();
    resume(&machine.settings, at(1)).unwrap();
    machine.run_scripts();
    assert_eq!(image(AGENT_MANIFEST).as_deref(), Some(NEXT));
    assert_eq!(machine.change(NEXT).files.len(), 0);
    machine.assert_no_edits();
}

#[test]
fn an_agent_that_does_not_listen_is_rolled_back_and_not_tried_again() {
    let mut machine = Machine::new();
    machine.swap();
    machine.listener = None;
    machine.run_scripts();
    assert_eq!(image(AGENT_MANIFEST).as_deref(), Some(FIRST));
    resume(&machine.settings, at(5)).unwrap();
    machine.assert_no_edits();
    assert_eq!(machine.change(FIRST).files.len(), 0);
    for minute in [14, 23] {
        tidy(&machine.settings, at(minute)).unwrap();
        let why = machine.ask(NEXT, minute).unwrap();
        assert!(why.contains(NEXT) && why.contains("is back"), "{why}");
        assert_eq!(trial(), None);
    }
}

#[test]
fn a_manifest_that_somebody_has_repaired_stays() {
    let mut machine = Machine::new();
    machine.swap();
    machine.listener = None;
    write(Path::new(AGENT_MANIFEST), &manifest("mine:1").content).unwrap();
    machine.run_scripts();
    assert_eq!(image(AGENT_MANIFEST).as_deref(), Some("mine:1"));
}
