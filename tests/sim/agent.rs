//! The agent on a machine. The real agent's checks decide which changes it accepts. A restart takes no time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use bytes::Bytes;
use jiff::Timestamp;
use seedbed::agent::{Settings, check_change, read_once, rolled_back, untried};
use seedbed::domain::KubeVersion;
use seedbed::machine::quota::{self, QuotaOrder};
use seedbed::machine::{
    AGENT_MANIFEST, BOOTSTRAP_KUBECONFIG, Change, KUBELET_FILES, MachinePod, MachineReport,
    Overwrites, Overwritten, Refusal, ReportedFile, RestartProgress, main_image, seen_folders,
};
use seedbed_core::machine::leave::LeaveState;
use seedbed_core::machine::metadata::{self, MetadataOrder, MetadataReport};

use crate::api::{Response, respond};
use crate::machine::{Disk, Machine, Servers};
use crate::world::World;

mod backups;
mod host;
mod leave;
mod restore;

#[derive(Clone)]
pub struct Agent {
    pub host: host::Host,
    pub restore: restore::Restore,
    pub backups: backups::Backups,
    pub is_stopped: bool,
    /// Static pods and the kubelet do not start with new files, and get their old ones back.
    pub goes_back: bool,
    /// A new agent passes its trial, and then does not listen. The old one is back when it `starts`.
    pub loses_next: bool,
    /// The manifest of its trial pod, and one with which no agent has listened.
    tried: Option<Vec<u8>>,
    failed: Option<Vec<u8>>,
    pub disk_pressure: bool,
    pub kubelet_expired: bool,
    pub installed_kubelet: Option<KubeVersion>,
    /// Paths of the files that somebody has edited or created.
    pub edited: BTreeSet<String>,
    /// Paths of the files that the machine config or the operator has written.
    written: BTreeSet<String>,
    overwrites: Overwrites,
    leave: LeaveState,
    restart: Option<RestartProgress>,
    /// Expiry of the certificates that static pods have read at their start.
    certificates: BTreeMap<String, Timestamp>,
    settings: Settings,
}

impl Agent {
    pub fn new(name: &str, disk: &Disk) -> Self {
        let flag = |start| disk.value(AGENT_MANIFEST, start).unwrap();
        let mut agent = Self {
            host: host::Host::default(),
            restore: restore::Restore::default(),
            backups: backups::Backups::default(),
            is_stopped: false,
            goes_back: false,
            loses_next: false,
            tried: None,
            failed: None,
            disk_pressure: false,
            kubelet_expired: false,
            installed_kubelet: None,
            edited: BTreeSet::new(),
            written: disk.files().map(|file| file.path.clone()).collect(),
            overwrites: Overwrites::default(),
            leave: LeaveState::Running,
            restart: None,
            certificates: BTreeMap::new(),
            settings: Settings {
                machine: disk
                    .value(AGENT_MANIFEST, "--machine=")
                    .unwrap_or(name)
                    .to_owned(),
                listen: flag("--listen=").parse().unwrap(),
                certificates_dir: flag("--certificates-dir=").to_owned(),
                identity: PathBuf::new(),
                state: PathBuf::new(),
            },
        };
        agent.read_certificates(disk);
        agent
    }

    fn read_certificates(&mut self, disk: &Disk) {
        self.certificates = read_once(&self.files(disk), &|path| disk.read(path));
    }

    /// The files that it sees.
    fn files(&self, disk: &Disk) -> Vec<ReportedFile> {
        let folders = seen_folders(&self.settings.certificates_dir);
        let is_seen = |file: &&ReportedFile| {
            folders.iter().any(|folder| file.path.starts_with(folder))
                || KUBELET_FILES.contains(&file.path.as_str())
        };
        disk.files().filter(is_seen).cloned().collect()
    }

    fn overwritable(&self, now: Timestamp) -> BTreeMap<String, Overwritten> {
        let ours = self.edited.intersection(&self.written);
        ours.map(|path| (path.clone(), self.overwrites.of(path, now)))
            .collect()
    }

    fn report(&self, machine: &Machine, now: Timestamp) -> MachineReport {
        MachineReport {
            machine: self.settings.machine.clone(),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            clock: Some(now),
            files: self.files(&machine.disk),
            edited: self.edited.iter().cloned().collect(),
            overwritable: self.overwritable(now),
            certificates: self.certificates.clone(),
            restart: self.restart.clone(),
            api_server_down: machine.is_api_server_down,
            kubelet_expired: self.kubelet_expired,
            disk_pressure: self.disk_pressure,
            installed_kubelet: self.installed_kubelet,
            ..MachineReport::default()
        }
    }

    fn check(&self, change: &Change, disk: &Disk, now: Timestamp) -> Result<(), Refusal> {
        let edits = (
            self.edited.iter().cloned().collect(),
            &self.overwritable(now),
        );
        check_change(
            &self.settings,
            change,
            &self.files(disk),
            edits,
            &|path| disk.read(path),
            now,
        )
    }

    /// Why it does not take this new manifest of its own now. A trial pod has run by the next request, unless its image has
    /// `typo` in its name, which no kubelet can pull.
    fn try_out(&mut self, manifest: &[u8]) -> Option<String> {
        if self.failed.as_deref() == Some(manifest) {
            return Some(rolled_back(manifest));
        }
        let has_begun = self.tried.replace(manifest.to_vec()).as_deref() == Some(manifest);
        let is_pulled = main_image(manifest).is_some_and(|image| !image.contains("typo"));
        (!has_begun || !is_pulled).then(|| untried(manifest))
    }

    fn write(&mut self, change: &Change, disk: &mut Disk, now: Timestamp) {
        for (path, new) in &change.files {
            if self.edited.remove(path) {
                self.overwrites.note(path, now);
            }
            self.written.insert(path.clone());
            disk.write(path, new.mode, new.content.to_vec());
        }
        self.read_certificates(disk);
    }
}

/// Answers a request of the operator to the agent on a machine.
pub fn serve(world: &mut World, name: &str, request: &http::Request<Bytes>) -> Response {
    let (machine, now) = (&world.machines[name], world.clock.now());
    let agent = machine.agent.as_ref().unwrap();
    match (request.method().as_str(), request.uri().path()) {
        ("GET", "/v1/report") => host::report(world, machine, request.uri().query(), now),
        ("POST", "/v1/host-changes") => host::change(world, name, request.body()),
        ("POST", "/v1/confirmations") => host::confirm(world, name, request.body()),
        ("POST", "/v1/rejoin") => host::rejoin(world, name, request.body()),
        ("GET", "/v1/leave") => leave::report(world, name),
        ("POST", "/v1/leave") => leave::take(world, name, request.body()),
        ("GET", "/v1/member") => host::member(machine),
        ("POST", metadata::ROUTE) => {
            let order: MetadataOrder = serde_json::from_slice(request.body()).unwrap();
            assert_eq!(order.machine, agent.settings.machine);
            let machine = world.machines.get_mut(name).unwrap();
            let fails = order.blocked && machine.refuses_rules;
            machine.blocks_metadata = order.blocked && !fails;
            let failure = fails.then(|| "ip rule fails: Operation not supported".to_owned());
            respond(
                200,
                serde_json::to_string(&MetadataReport { failure }).unwrap(),
            )
        }
        ("POST", "/v1/node") => {
            world.machines.get_mut(name).unwrap().is_registered = false;
            respond(204, "")
        }
        ("POST", "/v1/kubelet") => {
            assert_eq!(request.body(), &agent.settings.machine);
            world.log.say(format!("{name} restarts its kubelet"));
            respond(204, "")
        }
        ("POST", quota::ROUTE) => raise_quota(world, name, request.body()),
        ("GET", "/v1/restore") => restore::report(machine),
        ("POST", "/v1/restore") => restore::take(world, name, request.body()),
        ("PUT", path) if path.starts_with("/v1/restore/") => {
            restore::receive(world, name, request.body())
        }
        (method, path) if let Some(path) = path.strip_prefix("/v1/backups") => {
            let agent = world
                .machines
                .get_mut(name)
                .unwrap()
                .agent
                .as_mut()
                .unwrap();
            agent.backups.serve(method, path, request.body())
        }
        // A real agent would wait for the end, which a simulated answer cannot.
        ("GET", "/v1/changes/end") => respond(409, ""),
        ("POST", "/v1/changes") => take_change(world, name, request.body()),
        (method, path) => panic!("agents do not simulate {method} {path}"),
    }
}

fn take_change(world: &mut World, name: &str, body: &[u8]) -> Response {
    let machine = &world.machines[name];
    let agent = machine.agent.as_ref().unwrap();
    let now = world.clock.now();
    let change = Change::from_json(body).unwrap();
    let last = agent.restart.as_ref().map(|last| &last.name);
    if last.is_some() && last == change.restart.as_ref() {
        return respond(204, "");
    }
    let refusal = agent.check(&change, &machine.disk, now).err();
    let refusal = refusal.map(|refusal| refusal.to_string());
    let description = described(&change, name, machine);
    let own = change
        .files
        .get(AGENT_MANIFEST)
        .map(|file| file.content.to_vec());
    let own = own.filter(|new| Some(new) != machine.disk.read(AGENT_MANIFEST).as_ref());
    // A kubelet ends no pod until it has reached its API server, which needs the member beside it.
    let keeps_pods = machine.control_plane.is_some()
        && machine.servers.member.is_some()
        && machine.data_of.is_none();
    let machine = world.machines.get_mut(name).unwrap();
    let agent = machine.agent.as_mut().unwrap();
    if let Some(refusal) = refusal.or_else(|| agent.try_out(own.as_ref()?)) {
        world
            .log
            .say(format!("the agent on {name} refuses a change: {refusal}"));
        return respond(409, refusal);
    }
    if own.is_some() && agent.loses_next {
        (agent.loses_next, agent.is_stopped, agent.failed) = (false, true, own);
    } else if own.is_none() || !keeps_pods {
        make(world, name, &change);
    }
    world.log.say(description);
    respond(204, "")
}

fn raise_quota(world: &mut World, name: &str, body: &[u8]) -> Response {
    let (machine, now) = (&world.machines[name], world.clock.now());
    let order: QuotaOrder = serde_json::from_slice(body).unwrap();
    let manifest = machine.disk.read(&MachinePod::Etcd.manifest()).unwrap();
    let change = order.change(&manifest).unwrap();
    let agent = machine.agent.as_ref().unwrap();
    agent.check(&change, &machine.disk, now).unwrap();
    make(world, name, &change);
    world.log.say(format!("raises etcd's quota on {name}"));
    respond(204, "")
}

fn described(change: &Change, name: &str, machine: &Machine) -> String {
    let paths = change
        .files
        .keys()
        .map(|path| match change.overwrites.contains(path) {
            true => format!("{path} (over an edit)"),
            false => path.clone(),
        });
    let other = change
        .kubelet
        .iter()
        .filter(|kubelet| kubelet.from != kubelet.to);
    let news = paths.chain(other.map(|kubelet| format!("kubelet {}", kubelet.to)));
    let news = news.collect::<Vec<_>>().join(", ");
    match (&change.restart, &change.kubelet, &machine.control_plane) {
        _ if change.pauses_api_server => format!("stops the API server on {name}"),
        (None, ..) => format!("replaces files on {name}: {news}"),
        (_, Some(_), _) => format!("restarts the kubelet on {name} for {news}"),
        (_, None, Some(_)) => format!("restarts static pods on {name} for {news}"),
        (_, None, None) => format!("restarts etcd on {name} for {news}"),
    }
}

/// Makes a change that the agent has accepted.
fn make(world: &mut World, name: &str, change: &Change) {
    let (now, machine) = (world.clock.now(), world.machines.get_mut(name).unwrap());
    let program = match &machine.control_plane {
        _ if machine.is_worker() => "kubelet",
        Some(_) => "kube-apiserver",
        None => "etcd",
    };
    let agent = machine.agent.as_mut().unwrap();
    if let Some(restart) = &change.restart {
        let fails = agent.goes_back && !change.pauses_api_server;
        agent.restart = Some(RestartProgress {
            name: restart.clone(),
            step: None,
            failed: fails.then(|| format!("{program} has not started")),
        });
        if fails || change.pauses_api_server {
            return;
        }
        machine.is_api_server_down = false;
        machine.is_etcd_stopped &= !change.files.contains_key(&MachinePod::Etcd.manifest());
    }
    agent.write(change, &mut machine.disk, now);
    machine.servers = Servers::of(&machine.disk);
    if let Some(kubelet) = change
        .kubelet
        .as_ref()
        .filter(|kubelet| kubelet.from != kubelet.to)
    {
        machine.kubelet_version = kubelet.to.to_string();
        world.report_node(name, "/nodeInfo/kubeletVersion", &kubelet.to.to_string());
    }
    if change.files.contains_key(BOOTSTRAP_KUBECONFIG) {
        world.lock_out(name, false);
    }
}
