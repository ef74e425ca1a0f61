//! The simulated machines as a command sees them over SSH. Each script is known by its text, and answered from the machine's
//! disk. `tests/e2e` runs the scripts themselves.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Mutex;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use jiff::Timestamp;
use seedbed::context::transport::{Script, SshError, Transport};
use seedbed::domain::{HostPort, sha256_hex};
use seedbed::machine::AGENT_MANIFEST;
use seedbed::machine::node::REGISTER;
use seedbed::objects::names;
use serde_json::{Value, json};

use crate::agent::Agent;
use crate::machine::{self, Machine};
use crate::own_seed::VIRTUAL_IP;
use crate::store::Store;
use crate::world::{Shared, World};
use crate::{seed, user_data};

const ADOPT_WRITE: &[u8] = include_bytes!("../../crates/commands/src/ops/adopt/write.sh");

const CA: &str = "/etc/kubernetes/pki/ca.crt";

/// The server at 198.18.0.11 is `cp-1`, and so on.
pub struct Servers {
    world: Shared,
    /// By name.
    states: Mutex<BTreeMap<String, State>>,
}

/// What a server has beside its machine.
#[derive(Default)]
struct State {
    /// By their hash.
    uploads: BTreeMap<String, Vec<u8>>,
    images: Vec<String>,
    restore_lock: Vec<u8>,
    /// The note of a founding that has not served yet.
    founding: Option<String>,
    /// How often a script has changed it.
    deliveries: usize,
    lacks_nft_queue: bool,
    /// It is blank, and not turned on.
    is_absent: bool,
    is_kubelet_masked: bool,
}

fn name_of(destination: &str) -> String {
    format!("cp-{}", destination.strip_prefix("198.18.0.1").unwrap())
}

/// Whether a host is a server on which nothing is set up.
pub fn is_blank(world: &World, host: &str) -> bool {
    let is_server = host.starts_with("198.18.0.1") && host != VIRTUAL_IP;
    world.is_own_seed && is_server && !world.machines.contains_key(&name_of(host))
}

impl Servers {
    pub fn new(world: Shared) -> Self {
        Self {
            world,
            states: Mutex::default(),
        }
    }

    pub fn remove_nft_queue(&self, name: &str) {
        let mut states = self.states.lock().unwrap();
        states.entry(name.to_owned()).or_default().lacks_nft_queue = true;
    }

    pub fn set_absent(&self, name: &str, is_absent: bool) {
        let mut states = self.states.lock().unwrap();
        states.entry(name.to_owned()).or_default().is_absent = is_absent;
    }

    pub fn set_kubelet_masked(&self, name: &str, is_masked: bool) {
        let mut states = self.states.lock().unwrap();
        states.entry(name.to_owned()).or_default().is_kubelet_masked = is_masked;
    }

    /// How often a script has changed each server.
    pub fn deliveries(&self) -> Vec<usize> {
        self.states
            .lock()
            .unwrap()
            .values()
            .map(|state| state.deliveries)
            .collect()
    }

    pub fn has_restore_lock(&self) -> bool {
        let states = self.states.lock().unwrap();
        states.values().any(|state| !state.restore_lock.is_empty())
    }

    fn answer(&self, destination: &str, script: Script<'_>) -> String {
        let Script {
            text,
            arguments,
            input,
        } = script;
        let (name, address) = (name_of(destination), destination.parse().unwrap());
        let (mut world, mut states) = (self.world.lock(), self.states.lock().unwrap());
        let state = states.entry(name.clone()).or_default();
        let machine = world.machines.get(&name);
        let facts = facts(&name, address, machine, state, world.clock.now());
        match text {
            include_str!("../../crates/commands/src/deliver/facts.sh") => return facts,
            include_str!("../../crates/commands/src/deliver/trouble.sh") => {
                return silent(&world, arguments);
            }
            include_str!("../../crates/commands/src/deliver/probe.sh") => {}
            include_str!("../../crates/commands/src/deliver/repair.sh") => {
                let masked = lines("masked", state.is_kubelet_masked.then_some("kubelet"));
                return masked + &repair(world.machines.get_mut(&name), arguments);
            }
            seedbed_core::machine::leave::ERASE => {
                world.machines.remove(&name);
                state.uploads.clear();
            }
            REGISTER | "systemctl restart kubelet" => {
                let machine = world.machines.get_mut(&name).unwrap();
                (machine.is_registered, machine.is_kubelet_stopped) = (false, false);
            }
            _ if text.contains("stat -c '%n %s'") => return backups(machine),
            include_str!("../../crates/commands/src/ops/up/attempt.sh") => {
                attempt(machine, state, arguments)
            }
            include_str!("../../crates/commands/src/ops/rescue/withdraw.sh") => {
                let agent = world.machines.get_mut(&name).unwrap().agent.as_mut();
                agent.unwrap().restore.staged = None;
            }
            // No simulated machine lacks a program.
            r#"s=$(cat) && eval "$s""# => {}
            r#"[ ! -e "$1/$2" ] || echo yes"# => {
                return lines("has", state.uploads.get(arguments[1]).map(|_| "yes"));
            }
            r#"[ ! -e "$1" ] || { cat "$1"; echo; }"# => {
                let content = machine.and_then(|machine| machine.disk.text(arguments[0]));
                return content.unwrap_or_default().to_owned();
            }
            include_str!("../../crates/commands/src/deliver/start.sh") => {
                deliver(&mut world, (&name, address), state, arguments)
            }
            include_str!("../../crates/commands/src/ops/rescue/survey.sh") => {
                let found = machine.map(|it| survey(&world, it, state));
                return facts + &found.unwrap_or_default();
            }
            _ if text.ends_with(include_str!("../../crates/commands/src/ops/adopt/read.sh")) => {
                let machine = machine.unwrap();
                return facts + &survey(&world, machine, state) + &files(machine, &arguments[1..]);
            }
            _ if input.starts_with(ADOPT_WRITE) => {
                write(world.machines.get_mut(&name).unwrap(), input)
            }
            _ if text.contains("the upload is damaged") => drop(
                state
                    .uploads
                    .insert(arguments[1].to_owned(), input.to_vec()),
            ),
            _ if arguments.first() == Some(&"/var/lib/seedbed-restore.json") => {
                state.restore_lock = input.to_vec();
                return String::from_utf8(input.to_vec()).unwrap();
            }
            _ => panic!("this script is not simulated:\n{text}"),
        }
        String::new()
    }
}

#[async_trait]
impl Transport for Servers {
    async fn connect(&self, destination: &str, _: bool) -> Result<(), SshError> {
        let name = name_of(destination);
        let is_off = self
            .world
            .lock()
            .machines
            .get(&name)
            .is_some_and(|machine| !machine.answers());
        let is_absent = self
            .states
            .lock()
            .unwrap()
            .get(&name)
            .is_some_and(|state| state.is_absent);
        match is_off || is_absent {
            true => Err(SshError::Connect(
                destination.to_owned(),
                "no route".to_owned(),
            )),
            false => Ok(()),
        }
    }

    async fn run(
        &self,
        destination: &str,
        script: Script<'_>,
        take: &mut (dyn FnMut(String) + Send),
    ) -> Result<(), SshError> {
        self.connect(destination, false).await?;
        let answer = self.answer(destination, script);
        if self.world.lock().loses_reply() {
            return Err(SshError::Lost("Connection reset by peer".to_owned()));
        }
        answer.lines().map(str::to_owned).for_each(take);
        Ok(())
    }

    /// Only backups are read.
    fn read(&self, destination: &str, path: &str) -> BoxStream<'static, io::Result<Bytes>> {
        let (world, (_, path)) = (self.world.lock(), path.split_once("/backups/").unwrap());
        let agent = world.machines[&name_of(destination)].agent.as_ref();
        let content = agent.unwrap().backups.complete[path].clone();
        futures::stream::iter([Ok(content.into())]).boxed()
    }

    async fn tunnel(&self, _: &str, to: &HostPort) -> io::Result<HostPort> {
        Ok(to.clone())
    }
}

fn lines(name: &str, values: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    values.into_iter().fold(String::new(), |text, value| {
        format!("{text}@{name} {}\n", value.as_ref())
    })
}

fn facts(
    name: &str,
    address: IpAddr,
    machine: Option<&Machine>,
    state: &State,
    now: Timestamp,
) -> String {
    let mut text = format!(
        "@time {}\n@hostname {name}\n@machine-id {name}\n@architecture {}\n@glibc 2.99\n@systemd yes\n@own {address}\n@address {address}/24 static\n",
        now.as_second(),
        std::env::consts::ARCH,
    );
    text +=
        &(lines("program", ["ip", "curl", "tar", "gzip", "ctr"]) + &lines("image", &state.images));
    text += &lines("missing-nft-queue", state.lacks_nft_queue.then_some("yes"));
    text += &lines("founding", &state.founding);
    if let Some(machine) = machine {
        text += &format!(
            "@identity {}\n@kubernetes yes\n@kubelet {}\n",
            sha256_hex(machine.disk.text(CA).unwrap()),
            machine.kubelet_version
        );
        text += &lines("agent", machine.agent.as_ref().map(|_| "yes"));
    }
    text
}

/// Those of the `targets` that accept no connection.
fn silent(world: &World, targets: &[&str]) -> String {
    let is_silent = |target: &&&str| {
        let (host, port) = target.split_once(' ').unwrap();
        let found = world.machine_at(host.parse().unwrap());
        found.is_none_or(|(_, it)| it.listener(port.parse().unwrap()).is_none())
    };
    lines("silent", targets.iter().filter(is_silent))
}

fn attempt(machine: Option<&Machine>, state: &mut State, arguments: &[&str]) {
    match arguments {
        ["begin", _, note] if machine.is_none() => state.founding = Some((*note).to_owned()),
        ["end"] => state.founding = None,
        _ => {}
    }
}

fn backups(machine: Option<&Machine>) -> String {
    let agent = machine.and_then(|it| it.agent.as_ref());
    let files = agent.into_iter().flat_map(|it| it.backups.listing());
    Vec::from_iter(files.map(|(path, size)| format!("{path} {size}"))).join("\n")
}

/// Only the kubelet and the agent fail here. The suite `repair` has the other repairs.
fn repair(machine: Option<&mut Machine>, arguments: &[&str]) -> String {
    let Some(machine) = machine else {
        return String::new();
    };
    let agent_hangs = machine.agent.as_ref().is_some_and(|it| it.is_stopped);
    match arguments {
        ["look", _] => {
            return lines("stopped", machine.is_kubelet_stopped.then_some("kubelet"))
                + &lines("hung", agent_hangs.then_some("agent"));
        }
        ["start", "kubelet"] => machine.is_kubelet_stopped = false,
        ["kill-agent"] => machine.agent.as_mut().unwrap().is_stopped = false,
        _ => panic!("this repair is not simulated: {arguments:?}"),
    }
    String::new()
}

/// What a machine says of its CA and its etcd.
fn survey(world: &World, machine: &Machine, state: &State) -> String {
    let mut text = lines("ca", machine.disk.text(CA).unwrap().lines())
        + &lines(
            "journal",
            String::from_utf8_lossy(&state.restore_lock).lines(),
        );
    text += &lines(
        "kubelet-runs",
        (!machine.is_kubelet_stopped).then_some("yes"),
    );
    text += &lines(
        "port",
        machine
            .listener(10_270)
            .map(|it| format!("{:04X}", it.port)),
    );
    let Some(member) = &machine.servers.member else {
        return text;
    };
    text += &(lines("member", [&member.name]) + &lines("data", machine.data_of.as_ref()));
    let etcd = &world.etcds[machine.founding.as_ref().unwrap()];
    if machine.runs_member(&member.name) {
        let members = etcd.members.iter().map(|it| json!({"id": it.id.0, "name": it.name, "peerURLs": it.peer_urls, "isLearner": it.is_learner}));
        text += &format!(
            "@cluster {}\n@members {}\n",
            etcd.id,
            members.collect::<Value>()
        );
        text += &lines("quorum", etcd.has_quorum(&world.machines).then_some("yes"));
    }
    text
}

/// As `read.sh` prints them.
fn files(machine: &Machine, paths: &[&str]) -> String {
    let wanted = machine
        .disk
        .files()
        .filter(|file| paths.iter().any(|path| file.path.starts_with(path)));
    let printed = wanted.map(|file| {
        format!(
            "+{:o} root:root {}\n={}\n",
            file.mode,
            file.path,
            STANDARD.encode(machine.disk.read(&file.path).unwrap())
        )
    });
    printed.chain([".".to_owned()]).collect()
}

/// Makes the calls of `write.sh` that write files.
fn write(machine: &mut Machine, script: &[u8]) {
    let (_, calls) = str::from_utf8(script)
        .unwrap()
        .rsplit_once("main() {")
        .unwrap();
    for call in calls.replace('\'', "").lines() {
        if let [function, mode, path, content] = call.split(' ').collect::<Vec<_>>()[..]
            && (function != "add" || machine.disk.file(path).is_none())
        {
            machine.disk.write(
                path,
                u32::from_str_radix(mode, 8).unwrap(),
                STANDARD.decode(content).unwrap(),
            );
        }
    }
}

/// Does what `start.sh` has systemd do: a blank server is set up, and one that runs gets its agent.
fn deliver(
    world: &mut World,
    (name, address): (&str, IpAddr),
    state: &mut State,
    arguments: &[&str],
) {
    state.images.push(arguments[5].to_owned());
    let script = &state.uploads[arguments[2].rsplit('/').next().unwrap()];
    match world.machines.get_mut(name) {
        None => {
            // Founders are set up before their Secrets exist.
            let labels = json!({names::LABEL_CONTROL_PLANE: "prod"});
            let annotations = json!({names::ANNOTATION_VERSION: crate::user::VERSION});
            let own = json!({"metadata": {"labels": labels, "annotations": annotations}, "data": {"value": STANDARD.encode(script)}});
            let (id, now) = (
                seed::id("Secret", &format!("prod-{name}")),
                world.clock.now(),
            );
            let stored = world
                .seed
                .store
                .get(&id)
                .filter(|stored| stored.data("value").as_ref() == Some(script));
            let config = stored.unwrap_or_else(|| Store::default().put(&id, own, now));
            let machine = Machine::boot(name, &config, address, &world.seed, now);
            world.machines.insert(name.to_owned(), machine);
        }
        Some(machine) if !script.is_empty() && machine.disk.file(AGENT_MANIFEST).is_none() => {
            let (of_agent, _) = str::from_utf8(script)
                .unwrap()
                .split_once("\nfirst_boot() {")
                .unwrap();
            for file in user_data::of_script(of_agent) {
                machine.disk.write(&file.path, file.mode(), file.bytes());
            }
            machine.agent = Some(Agent::new(name, &machine.disk));
            machine.servers = machine::Servers::of(&machine.disk);
        }
        // A worker whose Node was deleted.
        Some(machine) if machine.is_worker() && !script.is_empty() => machine.is_registered = false,
        Some(_) => return,
    }
    state.deliveries += 1;
    world.settle();
}
