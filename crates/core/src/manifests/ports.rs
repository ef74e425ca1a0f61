//! Every port of a machine that a program listens on, and two programs that want the same one.

mod kube_proxy;
mod static_pods;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use serde_json::Value;

use super::ArgOwner;
use super::args::last_value;
use super::etcd;
use super::kubelet::{Host, machine_configuration, standalone_configuration};
use super::listeners::overlap;
use super::settings::{Settings, overrides};
use crate::crd::PatchTarget;
use crate::domain::{
    Agent, ControlPlane, EtcdCluster, InitialCluster, Kubelet, Machine, Patch, Profile, Worker,
};
use crate::versions::{ArgumentOrder, newest, release};
use static_pods::StaticPods;

const EVERYWHERE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Fields that say where a kubelet listens, as JSON pointers.
const KUBELET_FIELDS: [&str; 6] = [
    "/address",
    "/enableServer",
    "/healthzBindAddress",
    "/healthzPort",
    "/port",
    "/readOnlyPort",
];

/// A path in the spec, and what is wrong there.
type Clash = (String, String);

/// How a patch of a pod moves a socket.
#[derive(Clone)]
struct Move {
    /// Path of the patch in the spec.
    patch: String,
    flag: &'static str,
    /// Where the program has the same port without patches.
    from: Option<SocketAddr>,
}

/// Where a program listens.
#[derive(Clone)]
struct Socket {
    program: &'static str,
    /// The field or argument that chooses the port.
    setting: &'static str,
    at: SocketAddr,
    /// Where the spec has that setting; `None`: it has nothing to change.
    path: Option<String>,
    moved: Option<Move>,
    /// The program works without this port, and only logs that it is taken.
    is_optional: bool,
}

impl Socket {
    fn new(program: &'static str, setting: &'static str, address: IpAddr, port: u16) -> Self {
        Self {
            program,
            setting,
            at: SocketAddr::new(address, port),
            path: None,
            moved: None,
            is_optional: false,
        }
    }

    fn clashes_with(&self, other: &Self) -> bool {
        overlap(self.at, other.at)
            && !(self.is_optional && other.is_optional)
            // `port_twice` reports a clash within one list.
            && (self.program, self.setting) != (other.program, other.setting)
    }

    /// The move without which this socket would be clear of the other one.
    fn move_onto(&self, other: &Self) -> Option<&Move> {
        let moved = self.moved.as_ref()?;
        let was_clear = moved.from.is_none_or(|from| !overlap(from, other.at));
        was_clear.then_some(moved)
    }
}

/// The first port that two programs of a control-plane machine or spare want. `daemon_set` renders kube-proxy's DaemonSet
/// with an image, without patches.
pub(crate) fn control_plane_clash(
    cluster: &ControlPlane,
    daemon_set: fn(&str) -> Value,
) -> Option<Clash> {
    let proxy = kube_proxy::sockets(cluster, daemon_set);
    let mut machines = cluster.machines.iter().chain(&cluster.spares);
    machines.find_map(|machine| {
        let render = |owner: ArgOwner| static_pods::rendered(cluster, machine, owner);
        StaticPods::clash(machine, &render, &|pods| {
            machine_clash(cluster, machine, pods, &proxy)
        })
    })
}

fn machine_clash(
    cluster: &ControlPlane,
    machine: &Machine,
    pods: &StaticPods<'_>,
    proxy: &[Socket],
) -> Option<Clash> {
    let (owner, args) = (
        ArgOwner::ApiServer,
        &cluster.api_server.component.extra_args,
    );
    let api_server = |at: IpAddr| Socket::new(owner.program(), "bindPort", at, machine.bind_port);
    let known = pods.bound(owner, args, api_server(EVERYWHERE));
    // No patch may take it away from the machine's address.
    let mut all = vec![known.unwrap_or_else(|| api_server(machine.address))];
    for (owner, component, port) in [
        (
            ArgOwner::ControllerManager,
            &cluster.controller_manager,
            10257,
        ),
        (ArgOwner::Scheduler, &cluster.scheduler, 10259),
    ] {
        let usual = Socket::new(owner.program(), "secure-port", LOOPBACK, port);
        all.extend(pods.bound(owner, &component.extra_args, usual));
    }
    all.extend(agent(cluster.agent.as_ref(), machine.address));
    if let Some(members) = cluster.etcd.stacked() {
        pods.etcd(&mut all, "spec.etcd.extraArgs", &members.extra_args);
    }
    all.extend_from_slice(proxy);
    node_clash(all, cluster, machine.into()).or_else(|| pods.declared_twice())
}

/// The same for workers. `cluster` has the settings of their pool.
pub(crate) fn worker_clash(
    cluster: &ControlPlane,
    workers: &[Worker],
    daemon_set: fn(&str) -> Value,
) -> Option<Clash> {
    let mut shared = kube_proxy::sockets(cluster, daemon_set);
    // The patches of kube-proxy have no path in the spec of a pool.
    for socket in &mut shared {
        socket.moved = None;
    }
    shared.extend(agent(cluster.agent.as_ref(), EVERYWHERE));
    workers
        .iter()
        .find_map(|worker| node_clash(shared.clone(), cluster, worker.into()))
}

/// The same for a machine that runs only etcd.
pub(crate) fn etcd_machine_clash(cluster: &EtcdCluster, machine: &Machine) -> Option<Clash> {
    let (members, order) = (&cluster.members, newest().argument_order);
    let render = |owner: ArgOwner| {
        if owner != ArgOwner::Etcd {
            return None;
        }
        let (folder, alone) = (&cluster.certificates_dir, InitialCluster::alone(machine));
        etcd::pod(members, folder, machine, &alone, order, Profile::Standard).ok()
    };
    StaticPods::clash(machine, &render, &|pods| {
        let mut all = Vec::new();
        all.extend(agent(cluster.agent.as_ref(), machine.address));
        pods.etcd(&mut all, "spec.extraArgs", &members.extra_args);
        let host = Host::from(machine);
        let kubelet = KubeletOf::new(&cluster.kubelet, host, order, LOOPBACK);
        kubelet.add(&mut all, &|| standalone_configuration(cluster, host).ok());
        first_clash(&all, host.name)
    })
}

/// The first clash among `all` and the kubelet of a Node.
fn node_clash(mut all: Vec<Socket>, cluster: &ControlPlane, host: Host<'_>) -> Option<Clash> {
    let order = release(cluster.version).ok()?.argument_order;
    let kubelet = KubeletOf::new(&cluster.kubelet, host, order, EVERYWHERE);
    kubelet.add(&mut all, &|| machine_configuration(cluster, host).ok());
    first_clash(&all, host.name)
}

/// Names the socket that a patch moves onto another. Otherwise the later of the two, unless the spec says nothing about it.
fn first_clash(all: &[Socket], machine: Option<&str>) -> Option<Clash> {
    let (named, other) = all.iter().enumerate().find_map(|(index, later)| {
        let earlier = all[..index].iter().find(|one| one.clashes_with(later))?;
        let is_later = later.move_onto(earlier).is_some()
            || (later.path.is_some() && earlier.move_onto(later).is_none());
        Some(if is_later {
            (later, earlier)
        } else {
            (earlier, later)
        })
    })?;
    let (path, setting) = match named.move_onto(other) {
        Some(moved) => (moved.patch.as_str(), moved.flag),
        None => (named.path.as_deref().unwrap_or("spec"), named.setting),
    };
    let fix = match setting {
        "bind-address" => "another address, or a free port for the other program",
        _ => "a free port",
    };
    let message = format!(
        "{setting} has {} listen at {} on {}, but {} listens at {} ({}), so one of them fails; choose {fix}",
        named.program,
        named.at,
        machine.unwrap_or("each machine"),
        other.program,
        other.at,
        other.setting
    );
    Some((path.to_owned(), message))
}

fn agent(agent: Option<&Agent>, address: IpAddr) -> Option<Socket> {
    agent.map(|agent| Socket {
        path: Some("spec.agent.port".to_owned()),
        ..Socket::new("the agent", "agent.port", address, agent.port)
    })
}

/// The settings of one machine's kubelet.
struct KubeletOf<'a> {
    shared: &'a Kubelet,
    host: Host<'a>,
    order: ArgumentOrder,
    /// The default of field `address`.
    address: IpAddr,
}

impl<'a> KubeletOf<'a> {
    fn new(shared: &'a Kubelet, host: Host<'a>, order: ArgumentOrder, address: IpAddr) -> Self {
        Self {
            shared,
            host,
            order,
            address,
        }
    }

    /// Adds its sockets. `patched` renders its configuration, which is costly, and needed only if a patch moves a socket.
    fn add(&self, all: &mut Vec<Socket>, patched: &dyn Fn() -> Option<Value>) {
        let fields = KUBELET_FIELDS.map(|pointer| pointer.trim_start_matches('/'));
        let file = if fields.iter().any(|field| self.patch_of(field).is_some()) {
            patched()
        } else {
            let given =
                |field: &str| Some((field.to_owned(), self.shared.config.get(field)?.clone()));
            Some(Value::Object(
                fields.into_iter().filter_map(given).collect(),
            ))
        };
        // A patch that cannot be applied is reported elsewhere.
        let Some(file) = file else { return };
        let shared = overrides(&self.shared.extra_args, self.order);
        let own = overrides(self.host.extra_args, self.order);
        let settings = Settings {
            file: &file,
            overrides: &[&shared, &own],
        };
        let address = |field: &str, default: IpAddr| match settings.text(field) {
            "" => Some(default),
            text => text.parse().ok(),
        };
        let served = address("address", self.address);
        let has_server = !settings.is("enableServer", false);
        for (field, address, default) in [
            ("port", served.filter(|_| has_server), 10250),
            ("readOnlyPort", served, 0),
            (
                "healthzPort",
                address("healthzBindAddress", LOOPBACK),
                10248,
            ),
        ] {
            // 0 turns a port off, except the main one.
            let given = settings.get(field).as_u64();
            let given = given.filter(|port| *port != 0 || field != "port");
            let port = u16::try_from(given.unwrap_or(default)).ok();
            let Some((address, port)) = address.zip(port.filter(|port| *port != 0)) else {
                continue;
            };
            let flag = settings.flag(field).map(|(flag, _)| *flag);
            all.push(Socket {
                path: self.path_of(field, flag),
                is_optional: field == "healthzPort",
                ..Socket::new("the kubelet", flag.unwrap_or(field), address, port)
            });
        }
    }

    /// The last patch that sets a field.
    fn patch_of(&self, field: &str) -> Option<&Arc<Patch>> {
        let pointer = KUBELET_FIELDS
            .into_iter()
            .find(|pointer| pointer[1..] == *field)?;
        self.host.patches.iter().rfind(|patch| {
            patch.target == PatchTarget::KubeletConfiguration && patch.change.sets(pointer)
        })
    }

    /// Where the spec sets a field. `flag` is the argument that overrides it.
    fn path_of(&self, field: &str, flag: Option<&str>) -> Option<String> {
        if let Some(flag) = flag {
            let own = last_value(self.host.extra_args, flag);
            return Some(match self.host.name.zip(own) {
                Some((name, _)) => format!("spec.machines[{name}].kubeletExtraArgs"),
                None => "spec.kubelet.extraArgs".to_owned(),
            });
        }
        if let Some(patch) = self.patch_of(field) {
            return Some(patch.field().to_owned());
        }
        let is_given = self.shared.config.contains_key(field);
        is_given.then(|| "spec.kubelet.config".to_owned())
    }
}
