//! The machines that come and go, and the changes that would leave none at the endpoint. Pure.

use std::collections::BTreeSet;
use std::fmt;

use seedbed_core::crd::{ControlPlane, Machine};
use seedbed_core::objects::names::ANNOTATION_ACCEPT_ENDPOINT;
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_nodes, for_people};

use super::departures::Departures;
use crate::ops::manifest::Manifest;

/// By their names.
#[derive(Debug, Default)]
pub(crate) struct Machines {
    /// Those that are going to be set up.
    pub added: BTreeSet<String>,
    /// New ones that are not needed yet, and may be off.
    spares: BTreeSet<String>,
    pub removed: BTreeSet<String>,
    pub departures: Departures,
    /// The control planes that keep none of their servers.
    pub replaced: Vec<String>,
    /// The endpoints that lose their virtual IP because of an annotation, which may be left from an earlier change.
    released: Vec<String>,
}

/// Each ControlPlane that exists, before and after.
fn pairs<'a>(old: &'a Manifest, new: &'a Manifest) -> impl Iterator<Item = [&'a ControlPlane; 2]> {
    new.control_planes.iter().filter_map(|new| {
        let mut all = old.control_planes.iter();
        Some([all.find(|old| old.metadata.name == new.metadata.name)?, new])
    })
}

fn names(machines: &[Machine]) -> BTreeSet<String> {
    machines.iter().map(|one| one.name.clone()).collect()
}

fn has_address(object: &ControlPlane, address: &str) -> bool {
    object
        .spec
        .machines
        .iter()
        .any(|one| one.address == address)
}

impl Machines {
    pub(super) fn of(old: &Manifest, new: &Manifest) -> Self {
        let [before, after] = [old, new].map(|side| {
            let workers = side
                .node_pools
                .iter()
                .flat_map(|pool| pool.spec.machines.iter().flatten());
            BTreeSet::from_iter(workers.map(|one| one.name.clone()))
        });
        let mut all = Self {
            added: &after - &before,
            removed: &before - &after,
            departures: Departures::of(old, new),
            ..Self::default()
        };
        for [old, new] in pairs(old, new) {
            let (before, after) = (names(&old.spec.machines), names(&new.spec.machines));
            let staying = (&before & &after).len();
            match usize::try_from(new.spec.replicas).is_ok_and(|wanted| staying < wanted) {
                true => all.added.extend(&after - &before),
                false => all.spares.extend(&after - &before),
            }
            all.removed.extend(&before - &after);
            if !old
                .spec
                .machines
                .iter()
                .any(|one| has_address(new, &one.address))
            {
                all.replaced.extend(new.metadata.name.clone());
            }
            let [before, after] = [old, new].map(|it| Endpoints::of(it).published);
            let at = for_people(&after);
            if before.virtual_ip.is_some()
                && after.virtual_ip.is_none()
                && for_people(&before) == at
            {
                all.released.push(at.to_string());
            }
        }
        all
    }
}

/// Why kubelets would lose their API, or pods their network.
pub(super) fn held(before: &Manifest, after: &Manifest) -> Option<String> {
    pairs(before, after).find_map(|[old, new]| {
        let endpoints = Endpoints::of(new);
        let at = for_nodes(&endpoints.wanted);
        let mut leaving = old.spec.machines.iter().filter(|one| !has_address(new, &one.address));
        let host = leaving.find(|one| one.address == at.host && endpoints.wanted.virtual_ip.is_none());
        let gone = host.map(|host| {
            format!(
                "nothing would answer at {at} once {} is removed; set spec.endpoint.host to the address of another server, and add \
                 spec.endpoint.nodeLocal: {{}} so that no single server matters",
                host.name
            )
        });
        endpoints.stranded().or(gone).or_else(|| before.dropped_network_plugin(&old.spec, &new.spec))
    })
}

impl fmt::Display for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.added.is_empty() || !self.spares.is_empty() || !self.departures.is_empty() {
            writeln!(f, "Machines")?;
        }
        for (names, what) in [(&self.added, "joins"), (&self.spares, "becomes a spare")] {
            names
                .iter()
                .try_for_each(|name| writeln!(f, "  + {name} {what}"))?;
        }
        self.departures.fmt(f)?;
        for at in &self.released {
            writeln!(
                f,
                "! No server will answer at {at}. The annotation {ANNOTATION_ACCEPT_ENDPOINT} says that a load balancer takes over"
            )?;
        }
        self.replaced.iter().try_for_each(|name| {
            writeln!(f, "    ! {name} keeps none of its servers. If this file is for another cluster, give that its own name")
        })
    }
}
