//! Where the static pods of a machine listen, with their patches applied.

use std::net::{IpAddr, SocketAddr};

use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::{Clash, EVERYWHERE, Move, Socket};
use crate::crd::Arg;
use crate::domain::{ControlPlane, InitialCluster, Machine, elements};
use crate::manifests::ArgOwner;
use crate::manifests::args::last_value;
use crate::manifests::listeners::sockets;
use crate::manifests::mounted::has_patched_container;
use crate::manifests::patches::{Outcome, flags_of};
use crate::manifests::{apiserver, controller_manager, etcd, scheduler};
use crate::pki::Authority;
use crate::versions::release;

/// How many URLs of a list are checked. Each is compared with all others, on every machine.
const URLS: usize = 32;

const OWNERS: [ArgOwner; 4] = [
    ArgOwner::ApiServer,
    ArgOwner::ControllerManager,
    ArgOwner::Scheduler,
    ArgOwner::Etcd,
];

/// A pod of a control-plane machine without patches. The CA and the other members are not known yet, and choose no port.
pub(super) fn rendered(cluster: &ControlPlane, machine: &Machine, owner: ArgOwner) -> Option<Pod> {
    let pod = match owner {
        ArgOwner::ApiServer => apiserver::pod(cluster, machine),
        ArgOwner::ControllerManager => {
            let ca = Authority {
                certificate_pem: String::new(),
                key_pem: None,
            };
            controller_manager::pod(cluster, machine, &ca)
        }
        ArgOwner::Scheduler => scheduler::pod(cluster),
        ArgOwner::Etcd => etcd::pod(
            cluster.etcd.stacked()?,
            &cluster.certificates_dir,
            machine,
            &InitialCluster::alone(machine),
            release(cluster.version).ok()?.argument_order,
            cluster.profile,
        ),
        ArgOwner::Kubelet => return None,
    };
    pod.ok()
}

/// A pod whose containers have patches.
struct PatchedPod<'a> {
    owner: ArgOwner,
    outcome: Outcome<'a>,
    /// Its final flags; `None`: they are not known.
    flags: Option<Vec<Arg>>,
    /// Whether to look for the patch that sets a flag, which applies the patches several times.
    names_patch: bool,
}

impl PatchedPod<'_> {
    /// The path of the patch that gives a flag its final value, or takes it away.
    fn setter(&self, flag: &str) -> Option<String> {
        let last = last_value(self.flags.as_deref().filter(|_| self.names_patch)?, flag);
        self.outcome.cause(&|pod| {
            let flags = flags_of(&pod["spec"], self.owner.program());
            flags.is_some_and(|flags| last_value(&flags, flag) == last)
        })
    }
}

/// The static pods of one machine.
pub(super) struct StaticPods<'a> {
    machine: &'a Machine,
    /// Renders a pod without patches, which is costly; `None`: the machine has no such pod.
    render: &'a dyn Fn(ArgOwner) -> Option<Pod>,
    patched: Vec<PatchedPod<'a>>,
}

impl<'a> StaticPods<'a> {
    /// The clash that `find` finds among these pods. Only if there is one does it run again, to name the patch.
    pub(super) fn clash(
        machine: &'a Machine,
        render: &'a dyn Fn(ArgOwner) -> Option<Pod>,
        find: &dyn Fn(&Self) -> Option<Clash>,
    ) -> Option<Clash> {
        let mut pods = Self::of(machine, render);
        find(&pods)?;
        for pod in &mut pods.patched {
            pod.names_patch = true;
        }
        find(&pods)
    }

    /// Renders only the pods whose containers have patches.
    fn of(machine: &'a Machine, render: &'a dyn Fn(ArgOwner) -> Option<Pod>) -> Self {
        let mut patched = Vec::new();
        for owner in OWNERS {
            if has_patched_container(machine, owner)
                && let Some(pod) = render(owner)
            {
                let outcome = Outcome::of(as_json(&pod), owner.patch_target(), &machine.patches);
                let flags = flags_of(&outcome.after["spec"], owner.program());
                patched.push(PatchedPod {
                    owner,
                    outcome,
                    flags,
                    names_patch: false,
                });
            }
        }
        Self {
            machine,
            render,
            patched,
        }
    }

    fn patched(&self, owner: ArgOwner) -> Option<&PatchedPod<'a>> {
        self.patched.iter().find(|pod| pod.owner == owner)
    }

    /// The socket of a component of Kubernetes, if known. `unpatched` is the one that it has without `args` and patches.
    pub(super) fn bound(&self, owner: ArgOwner, args: &[Arg], unpatched: Socket) -> Option<Socket> {
        const FLAG: &str = "bind-address";
        let place = |args: &[Arg], default: IpAddr| {
            let address = last_value(args, FLAG).map_or(Ok(default), str::parse);
            Some(SocketAddr::new(address.ok()?, unpatched.at.port()))
        };
        let from = place(args, unpatched.at.ip());
        let Some(pod) = self.patched(owner) else {
            return Some(Socket {
                at: from?,
                ..unpatched
            });
        };
        let at = place(pod.flags.as_deref()?, EVERYWHERE)?;
        let moved = pod.setter(FLAG).map(|patch| Move {
            patch,
            flag: FLAG,
            from,
        });
        Some(Socket {
            at,
            moved,
            ..unpatched
        })
    }

    /// Adds the sockets of an etcd member whose `args` are at `path` in the spec.
    pub(super) fn etcd(&self, all: &mut Vec<Socket>, path: &str, args: &[Arg]) {
        let (own, local) = (self.machine.address, self.machine.loopback());
        let lists: [(&str, &[IpAddr], u16); 4] = [
            ("listen-client-urls", &[local, own], 2379),
            ("listen-peer-urls", &[own], 2380),
            ("listen-metrics-urls", &[local], 2381),
            ("listen-client-http-urls", &[], 0),
        ];
        for (list, defaults, port) in lists {
            let given = last_value(args, list);
            let before: Vec<SocketAddr> = match given {
                Some(urls) => sockets(urls).take(URLS).collect(),
                None => defaults
                    .iter()
                    .map(|at| SocketAddr::new(*at, port))
                    .collect(),
            };
            let socket = |at: SocketAddr| Socket {
                path: given.map(|_| path.to_owned()),
                ..Socket::new("etcd", list, at.ip(), at.port())
            };
            let Some(pod) = self.patched(ArgOwner::Etcd) else {
                all.extend(before.into_iter().map(socket));
                continue;
            };
            let urls = last_value(pod.flags.as_deref().unwrap_or_default(), list);
            let setter = pod.setter(list);
            for at in sockets(urls.unwrap_or_default()).take(URLS) {
                let from = before.iter().copied().find(|old| old.port() == at.port());
                let patch = setter.clone().filter(|_| !before.contains(&at));
                let moved = patch.map(|patch| Move {
                    patch,
                    flag: list,
                    from,
                });
                all.push(Socket {
                    moved,
                    ..socket(at)
                });
            }
        }
    }

    /// A port that a patch declares in one pod, and that another pod declares, too. A kubelet admits only one of them,
    /// wherever their programs listen. Against other programs a declaration proves nothing.
    pub(super) fn declared_twice(&self) -> Option<Clash> {
        for pod in &self.patched {
            let (before, mut added) = (declared(&pod.outcome.before), declared(&pod.outcome.after));
            added.retain(|port| !before.contains(port));
            if added.is_empty() {
                continue;
            }
            for other in OWNERS.into_iter().filter(|other| *other != pod.owner) {
                let taken = match self.patched(other) {
                    Some(patched) => declared(&patched.outcome.after),
                    None => (self.render)(other)
                        .map_or_else(Vec::new, |plain| declared(&as_json(&plain))),
                };
                if let Some(port) = added.iter().find(|port| taken.contains(port)) {
                    let path = pod.outcome.cause(&|value| declared(value).contains(port))?;
                    let message = format!(
                        "containerPort {port} is in the pods of both {} and {} on {}, which are in the host's network, so \
                         the kubelet rejects one of them; choose a free port",
                        pod.owner.program(),
                        other.program(),
                        self.machine.name
                    );
                    return Some((path, message));
                }
            }
        }
        None
    }
}

fn as_json(pod: &Pod) -> Value {
    serde_json::to_value(pod).unwrap_or_default()
}

/// The TCP ports that the containers of a pod declare for all addresses.
fn declared(pod: &Value) -> Vec<u64> {
    let is = |field: &Value, default: &str| {
        field
            .as_str()
            .is_none_or(|text| text.is_empty() || text == default)
    };
    let containers = elements(&pod["spec"]["containers"]);
    containers
        .flat_map(|container| elements(&container["ports"]))
        .filter(|port| is(&port["protocol"], "TCP") && is(&port["hostIP"], "0.0.0.0"))
        .filter_map(|port| port["containerPort"].as_u64())
        .collect()
}
