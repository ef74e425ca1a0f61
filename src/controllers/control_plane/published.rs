//! A control plane with nothing left to write in the seed, as the driver of machines and the probes see it.

use std::net::IpAddr;
use std::sync::Arc;

use seedbed_clients::agent::AgentClient;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::domain::{Component, HostPort, Machine};
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::rollout::TlsServer;
use seedbed_core::rollout::group::MachineGroup;

use super::live::Live;
use super::memory::{Context, InOrder};
use super::plan::rollout::group;
use crate::machines::{Driver, Servers};

/// A control plane whose machine configs are published.
pub struct Published<'a> {
    pub object: &'a Arc<ControlPlane>,
    pub resolved: &'a Resolved,
    /// The EtcdCluster whose members run on its machines; `None` with external etcd.
    pub etcd: Option<&'a EtcdCluster>,
    pub found: &'a InOrder,
    pub context: &'a Context<'a>,
}

impl Published<'_> {
    pub fn driver(&self) -> Driver<'_, ControlPlane> {
        Driver {
            object: self.object,
            trust: self.found.agents.as_ref(),
            memory: &self.context.memory.machines,
            context: self.context,
        }
    }

    pub fn group<'a>(&'a self, live: &'a Live) -> MachineGroup<'a> {
        let configs = (&self.found.expiries, &*self.found.wanted);
        let mut group = group(self.object, self.resolved, self.etcd, live, configs);
        group.hosts.keys = Some(self.found.keys.steps());
        group
    }

    /// A client for the agent of a server. `None`: it has none.
    pub fn agent_of(&self, machine: &Machine) -> Option<AgentClient> {
        let control_plane = &self.resolved.control_plane;
        let at = HostPort {
            host: machine.address.to_string(),
            port: control_plane.agent.as_ref()?.port,
        };
        (self.found.agents.as_ref()?).client_at(at, &control_plane.namespace, self.context)
    }

    pub fn servers(&self, are_put_off: bool) -> Servers<'_> {
        let spec = &self.resolved.control_plane;
        let components = [
            (
                &spec.controller_manager,
                TlsServer::ControllerManager,
                10_257,
            ),
            (&spec.scheduler, TlsServer::Scheduler, 10_259),
        ];
        let exposed = components.into_iter().filter(|(one, ..)| is_exposed(one));
        Servers {
            cluster_ca: Some(&self.found.trust.ca_pem),
            etcd_ca: self.found.etcd_ca_pem.as_deref(),
            exposed: exposed.map(|(_, server, port)| (server, port)).collect(),
            are_put_off,
        }
    }
}

/// Whether a component can be reached from outside: without a `bind-address` it listens on loopback only.
fn is_exposed(component: &Component) -> bool {
    let address = component.extra_arg("bind-address");
    let address = address.and_then(|arg| arg.value.parse::<IpAddr>().ok());
    address.is_some_and(|address| !address.is_loopback())
}
