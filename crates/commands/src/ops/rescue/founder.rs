//! Sets up a blank server as the first machine of the new cluster, as the operator would render it.

use std::collections::BTreeMap;
use std::convert::Infallible;

use seedbed_core::crd::{self, RestoreRole};
use seedbed_core::domain::{
    InitialCluster, InitialClusterState, Machine, Member, NodeName, peer_url,
};
use seedbed_core::objects::kept::Keyed;
use seedbed_core::pki::issue::{KeySettings, issue_leaf};
use seedbed_core::pki::state::{PkiState, Signers};
use seedbed_core::pki::{CertSpec, ClusterPki, Leaf, MachinePki};

use super::journal::Approved;
use super::{Rescue, versions};
use crate::deliver::{Delivery, Program, Target};
use crate::ops::machines::{self, Credentials};
use crate::ops::{Result, objects, stored};

/// The keys of a backup, with new certificates for the founder. None of it is written to this computer's disk.
struct Refounded {
    now: jiff::Timestamp,
    state: PkiState,
    members: InitialCluster,
    settings: KeySettings,
}

impl Credentials for &Refounded {
    fn founding(&self, _: &Machine) -> InitialCluster {
        self.members.clone()
    }

    fn cluster(&self) -> Option<ClusterPki> {
        self.state.cluster()
    }

    fn etcd_cas(&self) -> Signers {
        self.state.signers()
    }

    fn leaves(&self, _: &NodeName, wanted: &BTreeMap<Leaf, CertSpec>) -> Option<MachinePki> {
        let (cluster, now) = (self.cluster()?, self.now);
        let issue = |(leaf, spec): (&Leaf, &CertSpec)| {
            let validity = match leaf {
                Leaf::Agent => self.settings.ca_validity,
                _ => self.settings.leaf_validity,
            };
            let signer = cluster.ca(spec.signer)?.pair()?;
            Some((
                *leaf,
                issue_leaf(spec, &signer, self.settings.algorithm, validity, now).ok()?,
            ))
        };
        wanted.iter().map(issue).collect()
    }
}

/// Does nothing for a founder that runs already.
pub(super) async fn deliver(rescue: &Rescue<'_>, approved: &Approved) -> Result<()> {
    let (site, founder, options) = (rescue.site, approved.founder()?, rescue.request.options);
    if founder.role != RestoreRole::NewFounder {
        return Ok(());
    }
    let source = rescue
        .source(approved)
        .await?
        .ok_or("a new founder needs a backup")?;
    let (mut keys, mut manifest) = (source.keys(site), site.manifest.clone());
    keys.take_newer(&rescue.keys);
    stored::add_references(&mut manifest, &source.capsule);
    let object = &mut manifest.control_planes[0];
    object.status = Some(crd::ControlPlane::status_with(
        source.capsule.summary.versions.clone(),
    ));
    versions::raise(object, &rescue.survey);
    // The first machines serve.
    object
        .spec
        .machines
        .sort_by_key(|machine| machine.name != founder.name);
    manifest.node_pools.clear();
    manifest.give_agents(&Program::read(options.binary.as_deref())?.image);
    let mut objects = objects::resolve(&manifest)?;
    objects.control_planes[0].machines.truncate(1);
    let member = Member {
        machine: founder.name.clone(),
        name: approved.member.clone(),
        peer_url: peer_url(&founder.address),
        started: false,
        added: true,
    };
    let credentials = Refounded {
        now: rescue.site.context.clock.now(),
        state: keys.state(&objects.control_planes[0]),
        settings: (&objects.control_planes[0]).into(),
        members: InitialCluster {
            token: keys.founding()?.token,
            members: vec![member],
            state: InitialClusterState::Existing,
        },
    };
    credentials.state.complete(&mut objects.control_planes[0]);
    let mut rendered =
        machines::render(&objects, |_| Ok::<_, Infallible>(&credentials), None)?.remove(0);
    let config = rendered
        .machines
        .remove(0)
        .1
        .assemble(rendered.size_budget_bytes)?;
    let host = site.servers().iter().find(|host| host.name == founder.name);
    let target =
        host.and_then(|host| Target::new(host.clone(), config.user_data.clone(), &site.network));
    let target = target.ok_or_else(|| {
        format!(
            "the manifest has no script for {}; put it back",
            founder.name
        )
    })?;
    Delivery::check(&site.ssh, &[target], options)
        .await?
        .run()
        .await?;
    Ok(())
}
