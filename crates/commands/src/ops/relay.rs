//! Tries the endpoint from a server, to which this computer may have no route itself.

use seedbed_clients::workload::readyz;
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_people};
use seedbed_diagnosis::probes::Port;

use super::cluster::Cluster;
use super::observe::Observed;
use super::site::Site;
use crate::deliver::Session;

/// Adds the result to the probes. It is enough if a server or this computer gets through.
pub(super) async fn try_endpoint(site: &Site, cluster: &Cluster<'_>, found: &mut Observed) {
    let endpoint = for_people(&Endpoints::of(&found.view.control_plane).published);
    let tunnel = async { relay(site, cluster).await?.tunnel(&endpoint).await.ok() }.await;
    let mut port = Port::Silent;
    for at in tunnel.iter().chain([&endpoint]) {
        if let Ok(client) = cluster.client_at(at)
            && readyz(&client).await.is_ready()
        {
            port = Port::Answers;
            break;
        }
    }
    (found.probes.endpoint, found.probes.has_relay) = (Some(port), true);
}

/// A server whose sshd forwards connections.
async fn relay(site: &Site, cluster: &Cluster<'_>) -> Option<Session> {
    for machine in &site.control_plane.machines {
        let host = site
            .hosts
            .iter()
            .find(|host| host.name == machine.name.as_str());
        if let Some(session) = host.and_then(|host| site.ssh.connected(&host.destination))
            && let Ok(tunnel) = session.tunnel(&machine.api_endpoint()).await
            && let Ok(client) = cluster.client_at(&tunnel)
            && readyz(&client).await.is_ready()
        {
            return Some(session);
        }
    }
    None
}
