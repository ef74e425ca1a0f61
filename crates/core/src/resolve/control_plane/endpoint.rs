//! The endpoints of a control plane: that of its spec, that which clients have, and the one before. API servers serve all three, and
//! clients only get the one that the status has recorded.

use std::net::SocketAddr;

use kube::ResourceExt;

use super::virtual_ip;
use crate::crd::{self, PublishedEndpoint, PublishedVersions, VirtualIp};
use crate::domain::{ControlPlane, HostPort, UserFile};
use crate::machine::binding::{self, Binding};
use crate::machine::virtual_ip::{FORWARDER, Forwarder, NODE_LOCAL};
use crate::objects::names::ANNOTATION_ACCEPT_ENDPOINT;
use crate::resolve::fields::{self, Checker};

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Endpoints {
    /// Without `spec.endpoint`, that of the only machine.
    pub wanted: PublishedEndpoint,
    pub published: PublishedEndpoint,
    pub previous: Option<PublishedEndpoint>,
}

/// Where people reach the API.
pub fn for_people(endpoint: &PublishedEndpoint) -> HostPort {
    HostPort {
        host: endpoint.host.clone(),
        port: endpoint.port.try_into().unwrap_or_default(),
    }
}

/// Where kubelets, kube-proxy and the operator do.
pub fn for_nodes(endpoint: &PublishedEndpoint) -> HostPort {
    match endpoint.node_local {
        Some(_) => HostPort {
            host: NODE_LOCAL.ip().to_string(),
            port: NODE_LOCAL.port(),
        },
        None => for_people(endpoint),
    }
}

/// The record in a copy of unknown age. The spec knows better where the cluster is by now.
pub fn forgotten(published: PublishedVersions) -> PublishedVersions {
    PublishedVersions {
        endpoint: None,
        previous_endpoint: published.previous_endpoint.clone().map(retired),
        ..published
    }
}

/// The same endpoint, of which only the name is still served.
pub fn retired(endpoint: PublishedEndpoint) -> PublishedEndpoint {
    PublishedEndpoint {
        retired: Some(true),
        ..endpoint
    }
}

/// Whether a person has vouched for this endpoint.
#[doc(hidden)]
pub fn is_accepted(object: &crd::ControlPlane, endpoint: &PublishedEndpoint) -> bool {
    let accepted = object.annotations().get(ANNOTATION_ACCEPT_ENDPOINT);
    accepted == Some(&for_people(endpoint).to_string())
}

impl Endpoints {
    pub fn of(object: &crd::ControlPlane) -> Self {
        let (given, first) = (object.spec.endpoint.as_ref(), object.spec.machines.first());
        let host = given.map(|it| &it.host).or(first.map(|it| &it.address));
        let port = given
            .and_then(|it| it.port)
            .or(first.and_then(|it| it.bind_port));
        let wanted = PublishedEndpoint {
            host: host.cloned().unwrap_or_default(),
            port: port.unwrap_or(6443),
            virtual_ip: given.and_then(|it| it.virtual_ip.clone()),
            node_local: given.and_then(|it| it.node_local.clone()),
            retired: None,
        };
        // Until a cluster has run, nobody depends on its endpoint.
        let status = object
            .status
            .as_ref()
            .filter(|status| status.version.is_some());
        let record = status.and_then(|status| status.published.as_ref());
        let published = record.and_then(|record| record.endpoint.clone());
        let published = published.or_else(|| of_earlier_release(status?));
        let mut all = Self {
            published: published.unwrap_or_else(|| wanted.clone()),
            previous: record.and_then(|record| record.previous_endpoint.clone()),
            wanted,
        };
        let (wanted, published) = (&all.wanted, &mut all.published);
        if for_people(wanted) == for_people(published) {
            // The address stays, so there is no old one to keep while somebody else takes it over. No trial can show that
            // anybody will, so only a person may end a virtual IP in this way.
            if wanted.virtual_ip.is_some() || is_accepted(object, wanted) {
                published.virtual_ip.clone_from(&wanted.virtual_ip);
            }
        } else if wanted.host == published.host
            && wanted.virtual_ip.is_some()
            && published.virtual_ip.is_some()
        {
            // A virtual IP listens on one port.
            all.publish_at_once();
        }
        all
    }

    /// Gives clients the wanted endpoint. The one before is served until they have moved.
    pub fn publish(&mut self) {
        if self.is_changing() {
            self.previous = Some(std::mem::replace(&mut self.published, self.wanted.clone()));
        }
    }

    /// The same if the one before is gone.
    pub fn publish_at_once(&mut self) {
        self.publish();
        self.previous = self.previous.take().map(retired);
    }

    pub fn record_in(&self, published: &mut PublishedVersions) {
        published.endpoint = Some(self.published.clone());
        published.previous_endpoint.clone_from(&self.previous);
    }

    pub fn is_changing(&self) -> bool {
        self.wanted != self.published
    }

    /// Why the wanted endpoint is held, if it only takes the virtual IP away from the address that clients use.
    #[doc(hidden)]
    pub fn stranded(&self) -> Option<String> {
        let at = for_people(&self.wanted);
        let loses_address = self.published.virtual_ip.is_some() && self.wanted.virtual_ip.is_none();
        (loses_address && at == for_people(&self.published)).then(|| {
            format!(
                "nothing would answer at {at} without spec.endpoint.virtualIP; put that back, or change spec.endpoint.host too. If a \
                 load balancer is to take over, set the annotation {ANNOTATION_ACCEPT_ENDPOINT}={at}"
            )
        })
    }

    /// The previous endpoint, while somebody may still use it.
    pub fn leaving(&self) -> Option<&PublishedEndpoint> {
        self.previous.as_ref().filter(|it| it.retired != Some(true))
    }

    /// Where a machine has to reach the cluster before clients move. Workers need not reach what is only for people.
    pub fn trials(&self, is_worker: bool) -> Vec<HostPort> {
        let mut trials = vec![for_nodes(&self.wanted), for_people(&self.wanted)];
        trials.dedup();
        trials.truncate(usize::from(self.is_changing()) * if is_worker { 1 } else { 2 });
        trials
    }

    fn in_service(&self) -> impl Iterator<Item = &PublishedEndpoint> {
        [&self.wanted, &self.published]
            .into_iter()
            .chain(self.leaving())
    }
}

/// Earlier releases have only noted its URL.
fn of_earlier_release(status: &crd::ControlPlaneStatus) -> Option<PublishedEndpoint> {
    let (host, port) = status
        .endpoint
        .as_ref()?
        .strip_prefix("https://")?
        .rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let is_shared = status.virtual_ip.is_some() && host.parse::<std::net::IpAddr>().is_ok();
    Some(PublishedEndpoint {
        host: host.to_owned(),
        port: port.parse().ok()?,
        virtual_ip: is_shared.then(VirtualIp::default),
        ..PublishedEndpoint::default()
    })
}

/// Gives the control plane the published endpoint, and what serves all of them.
pub(super) fn complete(
    checker: &mut Checker,
    object: &crd::ControlPlane,
    control_plane: &mut ControlPlane,
) {
    let (all, has_agent) = (Endpoints::of(object), object.spec.has_agent());
    if all.is_changing() {
        control_plane.endpoint = Some(for_people(&all.published));
    }
    virtual_ip::complete(checker, all.in_service(), has_agent, control_plane);
    let has_changed = all.is_changing() || all.previous.is_some();
    let hosts = all
        .in_service()
        .chain(&all.previous)
        .filter(|_| has_changed);
    let mut hosts: Vec<String> = hosts.map(|it| it.host.clone()).collect();
    if all.in_service().any(|it| it.node_local.is_some()) {
        if !has_agent {
            checker.invalid(
                "spec.endpoint.nodeLocal",
                "needs an agent on each machine; set agent.enabled, too",
            );
        }
        hosts.push(NODE_LOCAL.ip().to_string());
        let forwarder = Forwarder {
            servers: servers(control_plane),
            ca_file: format!("{}/ca.crt", control_plane.certificates_dir),
        };
        control_plane
            .files
            .push(UserFile::derived_json(FORWARDER, &forwarder));
    }
    for machine in &object.spec.machines {
        let path = format!("spec.machines[{}].externalAddress", machine.name);
        let given = machine.external_address.as_deref();
        let address = given.and_then(|text| fields::address(checker, &path, text));
        hosts.extend(address.map(|address| address.to_string()));
    }
    let names = &mut control_plane.api_server.cert_sans;
    for host in hosts {
        if !names.contains(&host) {
            names.push(host);
        }
    }
    if all.previous.is_some() || all.published.node_local.is_some() {
        let HostPort { host, port } = for_nodes(&all.published);
        control_plane.files.push(UserFile::derived_json(
            binding::PATH,
            &Binding { host, port },
        ));
    }
}

/// The API server of every machine in the inventory. Those that do not serve are never ready.
pub(super) fn servers(control_plane: &ControlPlane) -> Vec<SocketAddr> {
    let machines = control_plane.machines.iter().chain(&control_plane.spares);
    let mut servers: Vec<_> = machines
        .map(|it| SocketAddr::new(it.address, it.bind_port))
        .collect();
    servers.sort();
    servers
}
