//! When the certificates that the machines of a control plane serve expire.

use std::net::IpAddr;

use super::live::Live;
use super::memory::InOrder;
use super::published::Published;
use crate::controllers::agent_status::told;
use crate::controllers::served_certificates::{
    self, ETCD_PORTS, Installation, KUBELET_PORT, Port, Question,
};
use crate::crd::ControlPlane as ControlPlaneObject;
use crate::domain::{Component, ControlPlane, HostPort, Machine, NodeName};
use crate::machine::Account;
use crate::rollout::{ServedCertificates, TlsServer, newest_shown};
use crate::workload::Readiness;

/// The expiry of the certificates that machines serve, as far as it is known.
pub async fn expiries(published: &Published<'_>, live: &Live) -> ServedCertificates {
    let (object, context) = (&**published.object, published.context);
    let (control_plane, found) = (&published.resolved.control_plane, published.found);
    let machines = control_plane.machines.iter();
    let questions = machines.clone();
    let questions = questions.map(|machine| question(machine, control_plane, found, live));
    let others = machines.flat_map(|machine| others(machine, object, control_plane, live));
    let (questions, others) = (questions.collect(), others.collect());
    let (of, kept) = (("ControlPlane", object), &context.memory.served);
    served_certificates::expiries(of, questions, others, kept, context).await
}

fn question<'a>(
    machine: &'a Machine,
    control_plane: &ControlPlane,
    found: &'a InOrder,
    live: &Live,
) -> Question<'a> {
    let name = &machine.name;
    let account = live.answers.account(name);
    Question {
        machine: name,
        // A reinstalled machine has a new Node.
        installation: live.node(name).map(|node| Installation::new(&node.uid)),
        newest: newest_shown(&control_plane.name, name, &found.expiries),
        has_newest: account.is_some_and(Account::has_reloaded),
        ports: match serves(name, live) {
            true => ports(machine, found),
            false => Vec::new(),
        },
    }
}

/// Whether to ask a machine for its certificates. An API server that is not ready may not have etcd yet; one that is
/// unreachable may have served an expired certificate.
fn serves(machine: &NodeName, live: &Live) -> bool {
    let answer = live.api_servers.get(machine).and_then(Option::as_ref);
    matches!(answer, Some(Readiness::Ready | Readiness::Unreachable(_)))
}

/// The ports at which a machine serves certificates, with the certificates of their CAs.
fn ports<'a>(machine: &Machine, found: &'a InOrder) -> Vec<(TlsServer, HostPort, &'a str)> {
    let api_server = (TlsServer::ApiServer, machine.bind_port);
    let api_server = (api_server, found.trust.ca_pem.as_str());
    let etcd = found.etcd_ca_pem.iter();
    let etcd = etcd.flat_map(|ca_pem| ETCD_PORTS.map(|port| (port, ca_pem.as_str())));
    let ports = [api_server].into_iter().chain(etcd);
    let ports = ports.map(|((server, port), ca_pem)| (server, at(machine, port), ca_pem));
    ports.collect()
}

fn at(machine: &Machine, port: u16) -> HostPort {
    HostPort {
        port,
        ..machine.api_endpoint()
    }
}

/// The ports whose certificates no decision waits for.
fn others<'a>(
    machine: &'a Machine,
    object: &ControlPlaneObject,
    control_plane: &ControlPlane,
    live: &Live,
) -> Vec<Port<'a>> {
    let agent = control_plane.agent.as_ref();
    let exposed = |component: &Component, port| is_exposed(component).then_some(port);
    let ports = [
        (TlsServer::Kubelet, Some(KUBELET_PORT)),
        (TlsServer::Agent, agent.map(|agent| agent.port)),
        (
            TlsServer::ControllerManager,
            exposed(&control_plane.controller_manager, 10_257),
        ),
        (
            TlsServer::Scheduler,
            exposed(&control_plane.scheduler, 10_259),
        ),
    ];
    let name = &machine.name;
    let mut rows = object.status.iter().flat_map(|status| &status.machines);
    let row = rows.find(|row| row.name == name.as_str());
    let row = row.map_or(&[][..], |row| &row.served_certificates);
    let has_agent = live.answers.account(name).is_some();
    let ports = ports.into_iter().filter_map(|(server, port)| {
        let node = live.node(name);
        let node = node.filter(|_| has_agent || server != TlsServer::Agent);
        Some(Port {
            machine: name,
            server,
            at: at(machine, port?),
            ca_pem: None,
            installation: node.map(|node| Installation::new(&node.uid)),
            told: told(row, server),
        })
    });
    ports.collect()
}

/// Whether a component can be reached from outside: without a `bind-address` it listens on loopback only.
fn is_exposed(component: &Component) -> bool {
    let address = component.extra_arg("bind-address");
    let address = address.and_then(|arg| arg.value.parse::<IpAddr>().ok());
    address.is_some_and(|address| !address.is_loopback())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use serde_json::json;

    use super::*;
    use crate::crd::Arg;
    use crate::minimal;
    use crate::pki::fixture;
    use crate::rollout::MachineAnswers;
    use crate::workload::NodeView;

    #[test]
    fn an_api_server_that_waits_for_etcd_is_not_asked_for_certificates() {
        let machine: NodeName = "cp-1".parse().unwrap();
        let asked = |answer: Readiness| {
            let live = Live {
                api_servers: [(machine.clone(), Some(answer))].into(),
                ..Live::default()
            };
            serves(&machine, &live)
        };
        assert!(asked(Readiness::Ready) && asked(Readiness::Unreachable(String::new())));
        assert!(!asked(Readiness::NotReady(String::new())));
        assert!(!serves(&machine, &Live::default()));
    }

    /// To scrape a scheduler, people have it listen on the machine's address.
    #[test]
    fn who_listens_is_asked_once_its_machine_has_joined() {
        let object: ControlPlaneObject = minimal::three_machines(json!({"status": {"machines": [
            {"name": "cp-1", "servedCertificates": [
                {"name": "kubelet", "expires": "2027-01-01T00:00:00Z"},
            ]},
        ]}}));
        let mut control_plane = fixture::with_agents(1);
        control_plane.scheduler.extra_args = vec![Arg {
            name: "bind-address".to_owned(),
            value: "0.0.0.0".to_owned(),
        }];
        let machine = &control_plane.machines[0];
        let mut live = Live::default();
        let asked = |live: &Live| -> Vec<(TlsServer, u16, bool, bool)> {
            let ports = others(machine, &object, &control_plane, live).into_iter();
            let ports = ports.map(|port| {
                let is_asked = port.installation.is_some();
                (port.server, port.at.port, is_asked, port.told.is_some())
            });
            ports.collect()
        };
        let expected = |is_asked| {
            [
                (TlsServer::Kubelet, 10_250, is_asked, true),
                (TlsServer::Agent, 10_270, is_asked, false),
                (TlsServer::Scheduler, 10_259, is_asked, false),
            ]
        };
        assert_eq!(asked(&live), expected(false));
        let node = json!({"metadata": {"name": "cp-1", "uid": "a"}});
        let node: Node = serde_json::from_value(node).unwrap();
        live.nodes = vec![NodeView::from(node)];
        live.answers = MachineAnswers::of_agent(&machine.name, Ok(Account::default()));
        assert_eq!(asked(&live), expected(true));
    }
}
