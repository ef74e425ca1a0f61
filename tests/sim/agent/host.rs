//! What an agent does on its host: host files and their notes, reboots, and a new etcd member on an old disk.

use std::net::SocketAddr;

use jiff::Timestamp;
use seedbed::machine::host::{HostChange, HostReport, Reach};
use seedbed::machine::member::{MemberReport, settings};
use seedbed::machine::notes::{Confirmation, is_optional_key, note_path};
use seedbed::machine::virtual_ip::{FORWARDER, NODE_LOCAL};
use seedbed::machine::{Change, ETCD_GUARD, ReportedFile, keys};
use serde_json::json;

use super::make;
use crate::api::{Response, respond};
use crate::machine::{Machine, Servers};
use crate::world::World;

#[derive(Clone, Default)]
pub struct Host {
    pub reboot_required: bool,
    rebooted: Option<Timestamp>,
    notes: Vec<ReportedFile>,
}

/// What a machine finds at `HOST:PORT`. Its own forwarder runs once it has the settings.
fn reach(world: &World, machine: &Machine, at: &str) -> Reach {
    let answers = match at.parse::<SocketAddr>() {
        Ok(NODE_LOCAL) => machine.disk.file(FORWARDER).is_some(),
        _ => {
            let (host, port) = at.rsplit_once(':').unwrap();
            let mut behind = world.machines_at(host.trim_matches(['[', ']']));
            behind.any(|(_, server)| server.listener(port.parse().unwrap()).is_some())
        }
    };
    if answers {
        Reach::Reached
    } else {
        Reach::Silent
    }
}

pub fn report(world: &World, machine: &Machine, query: Option<&str>, now: Timestamp) -> Response {
    let query = || query.unwrap_or_default().split('&');
    let trials = query().filter_map(|part| part.strip_prefix("reach="));
    let agent = machine.agent.as_ref().unwrap();
    let mut report = agent.report(machine, now);
    report.files.extend(agent.host.notes.iter().cloned());
    let host = query().find(|part| *part == "boot").map(|_| HostReport {
        booted: agent.host.rebooted.or(Some(machine.booted_at)),
        reboot_required: agent.host.reboot_required,
        ..HostReport::default()
    });
    let mut report = json!(report);
    let manifest = machine
        .disk
        .read(&seedbed::machine::MachinePod::ApiServer.manifest());
    let api_server_version =
        manifest.and_then(|it| seedbed::machine::host::api_server_version(&it));
    let keys = machine
        .disk
        .read(keys::PATH)
        .map(|text| serde_json::from_slice::<keys::Keys>(&text).unwrap());
    report["host"] = json!(HostReport {
        api_server_version,
        kubelet_down: machine.is_kubelet_stopped,
        ipv4_forwarding_off: machine.is_forwarding_off,
        reach: trials.map(|at| reach(world, machine, at)).max(),
        keys: keys.unwrap_or_default().steps,
        ..host.unwrap_or_default()
    });
    respond(200, report.to_string())
}

pub fn confirm(world: &mut World, name: &str, body: &[u8]) -> Response {
    let told: Confirmation = serde_json::from_slice(body).unwrap();
    let machine = world.machines.get_mut(name).unwrap();
    let agent = machine.agent.as_mut().unwrap();
    if agent.host.notes.is_empty() {
        agent.host.notes = told.notes;
    }
    for file in told.right {
        if machine.disk.file(&file.path) == Some(&file) {
            agent.edited.remove(&file.path);
        }
    }
    respond(204, "")
}

pub fn change(world: &mut World, name: &str, body: &[u8]) -> Response {
    let (all, now) = (HostChange::from_json(body).unwrap(), world.clock.now());
    let (machine, work) = (&world.machines[name], &all.work);
    let agent = machine.agent.as_ref().unwrap();
    if agent.restart.as_ref().map(|last| &last.name) == all.change.restart.as_ref() {
        return respond(204, "");
    }
    let is_ours = |path: &String| {
        let mut notes = agent.host.notes.iter();
        notes.any(|note| note.path == note_path(path))
            || is_optional_key(path, &agent.settings.certificates_dir)
    };
    assert!(work.removed.iter().all(is_ours), "{:?}", work.removed);
    for half in all.halves() {
        if let Err(refusal) = agent.check(&half, &machine.disk, now) {
            let text = format!("the agent on {name} refuses a change: {refusal}");
            world.log.say(text);
            return respond(409, refusal.to_string());
        }
    }
    let fails = agent.goes_back;
    world.log.say(described(&all, name));
    make(world, name, &all.change);
    if fails {
        return respond(204, "");
    }
    let machine = world.machines.get_mut(name).unwrap();
    let host = &mut machine.agent.as_mut().unwrap().host;
    for path in work.paths() {
        host.notes.retain(|note| note.path != note_path(path));
        machine.disk.remove(path);
    }
    for (path, file) in &all.files {
        host.notes.push(file.note.clone());
        let content = file.content.to_vec();
        machine.disk.write(path, file.note.mode, content);
    }
    if work.reboots {
        (host.rebooted, host.reboot_required) = (Some(now), false);
    }
    respond(204, "")
}

fn described(HostChange { change, work, .. }: &HostChange, name: &str) -> String {
    let written = work.written.iter().chain(change.files.keys()).cloned();
    let removed = work.removed.iter().map(|path| format!("no {path}"));
    let kubelet = change
        .kubelet
        .iter()
        .map(|new| format!("kubelet {}", new.to));
    let readers = work
        .readers
        .iter()
        .map(|reader| format!("a restart of {reader:?}"));
    let all = written.chain(removed).chain(kubelet).chain(readers);
    let all: Vec<String> = all
        .chain(work.reboots.then(|| "a reboot".to_owned()))
        .collect();
    format!("visits {name} for {}", all.join(", "))
}

pub fn rejoin(world: &mut World, name: &str, body: &[u8]) -> Response {
    let (change, now) = (Change::from_json(body).unwrap(), world.clock.now());
    let machine = world.machines.get_mut(name).unwrap();
    let member = |machine: &Machine| {
        let line = machine.disk.value(ETCD_GUARD, " id=").unwrap();
        line.split(' ').next().unwrap().to_owned()
    };
    let (mut new, before) = (machine.clone(), member(machine));
    let agent = new.agent.as_mut().unwrap();
    agent.write(&change, &mut new.disk, now);
    if member(&new) != before {
        new.servers = Servers::of(&new.disk);
        // Its guard moves the data aside, and its kubelet restarts.
        (new.data_of, new.is_registered) = (None, false);
        new.etcd_fault = None;
        *machine = new;
        world
            .log
            .say(format!("{name} moves its old etcd data aside"));
    }
    respond(204, "")
}

pub fn member(machine: &Machine) -> Response {
    let report = MemberReport {
        member: machine.data_of.clone().unwrap_or_default(),
        fault: machine.etcd_fault,
        settings: (machine.disk.text("/etc/kubernetes/manifests/etcd.yaml"))
            .and_then(|manifest| settings(manifest.as_bytes())),
    };
    respond(200, serde_json::to_string(&report).unwrap())
}
