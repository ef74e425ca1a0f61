//! Every port of a machine that a program listens on, and two programs that want the same one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use json_patch::PatchOperation;
use serde_json::Value;

use super::args::last_value;
use super::forbidden::ArgOwner;
use super::kubelet::{machine_configuration, standalone_configuration};
use super::listeners::{asked_port, overlap, sockets};
use super::settings::{Settings, overrides};
use crate::crd::{Arg, PatchTarget};
use crate::domain::{
    Agent, Cidr, ControlPlane, EtcdCluster, Kubelet, Machine, NodeName, Patch, PatchChange, Worker,
};
use crate::versions::{ArgumentOrder, newest, release};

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

/// Where a program listens.
struct Socket {
    program: &'static str,
    /// The field or argument that chooses the port.
    setting: &'static str,
    at: SocketAddr,
    /// Where the spec has that setting; `None`: it has nothing to change.
    path: Option<String>,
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
            is_optional: false,
        }
    }

    fn clashes_with(&self, other: &Self) -> bool {
        overlap(self.at, other.at)
            && !(self.is_optional && other.is_optional)
            // `port_twice` reports a clash within one list.
            && (self.program, self.setting) != (other.program, other.setting)
    }
}

/// The first port that two programs of a control-plane machine want.
pub(crate) fn control_plane_clash(cluster: &ControlPlane, machine: &Machine) -> Option<Clash> {
    let bound = |owner: ArgOwner, args: &[Arg], default: IpAddr| {
        let address = last_value(args, "bind-address").map_or(Ok(default), str::parse);
        address
            .ok()
            .filter(|_| !has_patched_arg(machine, owner, "bind-address"))
    };
    let (owner, args) = (
        ArgOwner::ApiServer,
        &cluster.api_server.component.extra_args,
    );
    // No patch may take it away from the machine's address.
    let address = bound(owner, args, EVERYWHERE).unwrap_or(machine.address);
    let api_server = Socket::new(owner.program(), "bindPort", address, machine.bind_port);
    let mut all = vec![api_server];
    for (owner, component, port) in [
        (
            ArgOwner::ControllerManager,
            &cluster.controller_manager,
            10257,
        ),
        (ArgOwner::Scheduler, &cluster.scheduler, 10259),
    ] {
        let address = bound(owner, &component.extra_args, LOOPBACK);
        all.extend(address.map(|at| Socket::new(owner.program(), "secure-port", at, port)));
    }
    all.extend(agent(cluster.agent.as_ref(), machine.address));
    if let Some(members) = cluster.etcd.stacked() {
        etcd(
            &mut all,
            "spec.etcd.extraArgs",
            &members.extra_args,
            machine,
        );
    }
    kube_proxy(&mut all, cluster);
    let kubelet = KubeletOf {
        shared: &cluster.kubelet,
        name: Some(&machine.name),
        args: &machine.kubelet_extra_args,
        patches: &machine.patches,
        order: release(cluster.version).ok()?.argument_order,
        address: EVERYWHERE,
    };
    kubelet.add(&mut all, || {
        machine_configuration(cluster, machine.into()).ok()
    });
    first_clash(&all, kubelet.name)
}

/// The same for a worker. `cluster` has the settings of its pool.
pub(crate) fn worker_clash(cluster: &ControlPlane, worker: &Worker) -> Option<Clash> {
    let mut all = Vec::new();
    kube_proxy(&mut all, cluster);
    all.extend(agent(cluster.agent.as_ref(), EVERYWHERE));
    let kubelet = KubeletOf {
        shared: &cluster.kubelet,
        name: worker.name.as_ref(),
        args: &worker.kubelet_extra_args,
        patches: &worker.patches,
        order: release(cluster.version).ok()?.argument_order,
        address: EVERYWHERE,
    };
    kubelet.add(&mut all, || {
        machine_configuration(cluster, worker.into()).ok()
    });
    first_clash(&all, kubelet.name)
}

/// The same for a machine that runs only etcd.
pub(crate) fn etcd_machine_clash(cluster: &EtcdCluster, machine: &Machine) -> Option<Clash> {
    let mut all = Vec::new();
    all.extend(agent(cluster.agent.as_ref(), machine.address));
    etcd(
        &mut all,
        "spec.extraArgs",
        &cluster.members.extra_args,
        machine,
    );
    let kubelet = KubeletOf {
        shared: &cluster.kubelet,
        name: Some(&machine.name),
        args: &machine.kubelet_extra_args,
        patches: &machine.patches,
        order: newest().argument_order,
        address: LOOPBACK,
    };
    kubelet.add(&mut all, || {
        standalone_configuration(cluster, machine.into()).ok()
    });
    first_clash(&all, kubelet.name)
}

/// Names the later of two sockets, unless the spec says nothing about it.
fn first_clash(all: &[Socket], machine: Option<&NodeName>) -> Option<Clash> {
    let (moved, other) = all.iter().enumerate().find_map(|(index, later)| {
        let earlier = all[..index].iter().find(|one| one.clashes_with(later))?;
        Some(match later.path {
            Some(_) => (later, earlier),
            None => (earlier, later),
        })
    })?;
    let message = format!(
        "{} has {} listen at {} on {}, but {} listens at {} ({}), so one of them fails; choose a free port",
        moved.setting,
        moved.program,
        moved.at,
        machine.map_or("each machine", |name| name.as_str()),
        other.program,
        other.at,
        other.setting
    );
    Some((moved.path.as_deref().unwrap_or("spec").to_owned(), message))
}

/// Whether a patch may set or remove a flag of a component, whose value is then not known here. Seedbed renders all flags
/// in `command`, so `args` can only add some.
fn has_patched_arg(machine: &Machine, owner: ArgOwner, flag: &str) -> bool {
    let names_flag = |words: &Value| owner.flag_name(&words.to_string()).contains(flag);
    let patches = machine.patches.iter();
    let mut own = patches.filter(|patch| patch.target == owner.patch_target());
    own.any(|patch| match &patch.change {
        PatchChange::Strategic(change) | PatchChange::Merge(change) => {
            let mut containers = change["spec"]["containers"]
                .as_array()
                .into_iter()
                .flatten();
            containers.any(|one| one.get("command").is_some() || names_flag(&one["args"]))
        }
        PatchChange::Json(operations) => {
            let may_change = |operation: &PatchOperation| {
                let path = operation.path().as_str();
                match operation {
                    PatchOperation::Add(add) => {
                        path.ends_with("/command") || names_flag(&add.value)
                    }
                    _ => path.contains("/command") || path.contains("/args"),
                }
            };
            patch.change.sets("/spec/containers/0") || operations.iter().any(may_change)
        }
    })
}

fn agent(agent: Option<&Agent>, address: IpAddr) -> Option<Socket> {
    agent.map(|agent| Socket {
        path: Some("spec.agent.port".to_owned()),
        ..Socket::new("the agent", "agent.port", address, agent.port)
    })
}

/// Adds the sockets of a member whose `args` are at `path` in the spec.
fn etcd(all: &mut Vec<Socket>, path: &str, args: &[Arg], machine: &Machine) {
    let (own, local) = (machine.address, machine.loopback());
    let lists: [(&str, &[IpAddr], u16); 4] = [
        ("listen-client-urls", &[local, own], 2379),
        ("listen-peer-urls", &[own], 2380),
        ("listen-metrics-urls", &[local], 2381),
        ("listen-client-http-urls", &[], 0),
    ];
    for (list, defaults, port) in lists {
        let is_patched = has_patched_arg(machine, ArgOwner::Etcd, list);
        // No patch may take away the places of clients and peers.
        if is_patched && asked_port(list).is_none() {
            continue;
        }
        let Some(urls) = last_value(args, list).filter(|_| !is_patched) else {
            all.extend(
                defaults
                    .iter()
                    .map(|at| Socket::new("etcd", list, *at, port)),
            );
            continue;
        };
        all.extend(sockets(urls).map(|at| Socket {
            path: Some(path.to_owned()),
            ..Socket::new("etcd", list, at.ip(), at.port())
        }));
    }
}

fn kube_proxy(all: &mut Vec<Socket>, cluster: &ControlPlane) {
    let proxy = &cluster.kube_proxy;
    // A patch may keep it off this machine.
    if proxy.disabled || !proxy.patches.is_empty() {
        return;
    }
    let text = |field: &str| {
        proxy
            .config
            .get(field)?
            .as_str()
            .filter(|text| !text.is_empty())
    };
    let is_ipv6 = match text("bindAddress") {
        Some(address) => address.contains(':'),
        None => cluster.service_cidrs.first().is_some_and(Cidr::is_ipv6),
    };
    let local = if is_ipv6 {
        IpAddr::V6(Ipv6Addr::LOCALHOST)
    } else {
        LOOPBACK
    };
    for (field, address, port) in [
        ("healthzBindAddress", EVERYWHERE, 10256),
        ("metricsBindAddress", local, 10249),
    ] {
        let given = text(field);
        let at = given.map_or(Some(SocketAddr::new(address, port)), |given| {
            let without_port = given.parse().map(|address| SocketAddr::new(address, port));
            without_port.or_else(|_| given.parse()).ok()
        });
        all.extend(at.filter(|at| at.port() != 0).map(|at| Socket {
            path: given.map(|_| "spec.kubeProxy.config".to_owned()),
            is_optional: proxy.config.get("bindAddressHardFail") != Some(&Value::Bool(true)),
            ..Socket::new("kube-proxy", field, at.ip(), at.port())
        }));
    }
}

/// The settings of one machine's kubelet.
struct KubeletOf<'a> {
    shared: &'a Kubelet,
    name: Option<&'a NodeName>,
    args: &'a [Arg],
    patches: &'a [Arc<Patch>],
    order: ArgumentOrder,
    /// The default of field `address`.
    address: IpAddr,
}

impl KubeletOf<'_> {
    /// Adds its sockets. `patched` renders its configuration, which is costly, and needed only if a patch moves a socket.
    fn add(&self, all: &mut Vec<Socket>, patched: impl FnOnce() -> Option<Value>) {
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
        let own = overrides(self.args, self.order);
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
        self.patches.iter().rfind(|patch| {
            patch.target == PatchTarget::KubeletConfiguration && patch.change.sets(pointer)
        })
    }

    /// Where the spec sets a field. `flag` is the argument that overrides it.
    fn path_of(&self, field: &str, flag: Option<&str>) -> Option<String> {
        if let Some(flag) = flag {
            return Some(match self.name.zip(last_value(self.args, flag)) {
                Some((name, _)) => format!("spec.machines[{name}].kubeletExtraArgs"),
                None => "spec.kubelet.extraArgs".to_owned(),
            });
        }
        if let Some(patch) = self.patch_of(field) {
            return Some(patch.path.clone());
        }
        let is_given = self.shared.config.contains_key(field);
        is_given.then(|| "spec.kubelet.config".to_owned())
    }
}
