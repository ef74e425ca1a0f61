//! `endpoint.virtualIP`: a file for the machines, and what API servers and kubelets need beside it.

use std::net::{IpAddr, SocketAddr};

use super::endpoint::{for_people, servers};
use super::network::outside;
use crate::crd::{Arg, PublishedEndpoint, VirtualIp};
use crate::domain::{ControlPlane, HostPort, Machine, UserFile, show};
use crate::machine::virtual_ip::{PORT_SHARING, SETTINGS, Settings};
use crate::manifests::parse_go_bool;
use crate::resolve::fields::{self, Checker};

const PATH: &str = "spec.endpoint.virtualIP";

/// Checks the virtual IP, if one of the `endpoints` in service has one, and adds what follows from it.
pub fn complete<'a>(
    checker: &mut Checker,
    endpoints: impl Iterator<Item = &'a PublishedEndpoint>,
    has_agent: bool,
    control_plane: &mut ControlPlane,
) {
    let mut shared = endpoints.filter_map(|it| Some((it.virtual_ip.as_ref()?, for_people(it))));
    let Some((given, endpoint)) = shared.next() else {
        return;
    };
    let place = |given: &VirtualIp, at: &HostPort| {
        (given.address.clone().unwrap_or(at.host.clone()), at.port)
    };
    let mut others = shared.map(|(other, at)| place(other, &at));
    if let Some((other, _)) = others.find(|other| *other != place(given, &endpoint)) {
        let message = format!(
            "cannot start while clients use the virtual IP {other}; first change the endpoint to the address of a machine, and wait \
             until they have moved"
        );
        checker.invalid(PATH, message);
    }
    if !has_agent {
        let message = "needs an agent on each machine; set agent.enabled, too";
        checker.invalid(PATH, message);
    }
    if let Some(interface) = &given.interface {
        fields::label_value(checker, &format!("{PATH}.interface"), interface);
    }
    let Some(address) = address(checker, given, &endpoint.host, control_plane) else {
        return;
    };
    share_port(checker, control_plane);
    let names = &mut control_plane.api_server.cert_sans;
    if endpoint.host != address.to_string() && !names.contains(&address.to_string()) {
        names.push(address.to_string());
    }
    let ControlPlane {
        machines, spares, ..
    } = control_plane;
    for machine in machines.iter_mut().chain(spares) {
        // Otherwise a kubelet may take the shared address for that of its Node.
        fields::default_node_ip(&mut machine.kubelet_extra_args, machine.address);
    }
    let settings = Settings {
        endpoint: SocketAddr::new(address, endpoint.port),
        interface: given.interface.clone(),
        servers: servers(control_plane),
    };
    control_plane
        .files
        .push(UserFile::derived_json(SETTINGS, &settings));
}

fn address(
    checker: &mut Checker,
    given: &VirtualIp,
    host: &str,
    control_plane: &ControlPlane,
) -> Option<IpAddr> {
    let path = format!("{PATH}.address");
    let address = match (&given.address, host.parse::<IpAddr>()) {
        (Some(text), Ok(_)) if text != host => {
            let message = format!("{} is not endpoint.host, {host}; remove it", show(text));
            checker.invalid(path, message);
            return None;
        }
        (_, Ok(host)) => host,
        (Some(text), Err(_)) => {
            let address = fields::address(checker, &path, text)?;
            let (pods, services) = (&control_plane.pod_cidrs, &control_plane.service_cidrs);
            outside(checker, &path, &address, pods, services);
            address
        }
        (None, Err(_)) => {
            let message = format!(
                "is required, because endpoint.host is a name; give the address of {}",
                show(host)
            );
            checker.invalid(path, message);
            return None;
        }
    };
    let fault = |machine: &Machine| match machine.address {
        own if own == address => Some("the address"),
        own if own.is_ipv6() != address.is_ipv6() => Some("not of the family"),
        _ => None,
    };
    let mut machines = control_plane.machines.iter().chain(&control_plane.spares);
    if let Some((fault, machine)) = machines.find_map(|one| Some((fault(one)?, &one.name))) {
        let message = format!(
            "{address} is {fault} of {machine}; choose a free address in the machines' network"
        );
        checker.invalid(PATH, message);
    }
    Some(address)
}

fn share_port(checker: &mut Checker, control_plane: &mut ControlPlane) {
    let api_server = &mut control_plane.api_server.component;
    let given = api_server.extra_arg(PORT_SHARING);
    if given.is_some_and(|arg| parse_go_bool(&arg.value) != Some(true)) {
        let message = format!(
            "{PORT_SHARING} is not true, but the holder of endpoint.virtualIP listens on the same port; remove it"
        );
        checker.invalid("spec.apiServer.extraArgs", message);
    }
    // In the one spelling that the forwarder looks for.
    api_server.extra_args.retain(|arg| arg.name != PORT_SHARING);
    api_server.extra_args.push(Arg {
        name: PORT_SHARING.to_owned(),
        value: "true".to_owned(),
    });
}
