//! A founding that has never served anybody, and may therefore be erased when the manifest is corrected.
//!
//! Each founder has a note of it from before its script runs until the endpoint answers. Nobody has any rights in the cluster
//! until then. The notes are on the machines because a state directory may be an old copy.

use futures::future::try_join_all;
use seedbed_core::domain::ControlPlane;
use seedbed_core::machine_config::script::{Identity, Needs};

use crate::deliver::{self, Host, Session};
use crate::ops::Result;
use crate::ops::access::Access;
use crate::ops::cluster::Cluster;
use crate::ops::inventory::Inventory;
use crate::ops::site::Site;
use crate::ops::wait::Wait;

const SCRIPT: &str = include_str!("attempt.sh");

/// The machines that have keys of this cluster, each with the hash of the scripts in its note.
#[derive(Default)]
pub(super) struct Attempt<'a> {
    machines: Vec<(&'a Host, Session, Option<String>)>,
}

impl<'a> Attempt<'a> {
    pub(super) async fn find(site: &'a Site, identity: Identity) -> Result<Self> {
        site.ssh.connect_all(site.hosts.iter()).await;
        let hosts = site
            .hosts
            .iter()
            .filter(|host| site.ssh.connected(&host.destination).is_some());
        let needs = Needs {
            identity,
            ..Needs::default()
        };
        let answers = deliver::ask(&site.ssh, hosts.clone().map(|host| (host, &needs))).await?;
        let identity = &needs.identity;
        let ours = hosts.zip(answers).filter_map(|(host, (session, facts))| {
            let note = facts.founding_note.as_ref();
            let noted = note.and_then(|note| note.strip_prefix(&identity.sha256));
            let is_ours =
                (facts.identity).map_or(noted.is_some(), |found| found == identity.sha256);
            is_ours.then(|| (host, session, noted.map(|hash| hash.trim().to_owned())))
        });
        Ok(Self {
            machines: ours.collect(),
        })
    }

    pub(super) fn has_never_run(&self) -> bool {
        self.machines.iter().all(|(.., hash)| hash.is_some())
    }

    /// Erases the machines if they were set up with other scripts than those with this `hash`.
    pub(super) async fn erase_unless(&self, site: &Site, hash: &str) -> Result<()> {
        if !self.has_never_run()
            || self
                .machines
                .iter()
                .all(|(.., noted)| noted.as_deref() == Some(hash))
        {
            return Ok(());
        }
        let inventory = Inventory::of_control_plane(site.object());
        let erase = async |(host, session, _): &(&Host, Session, _)| {
            site.context.say(
                &host.name,
                "starting over, because the manifest or Seedbed has changed and the cluster has never run",
            );
            let erased =
                deliver::erase(session, inventory.folders.each_ref().map(String::as_str)).await;
            erased.map_err(|error| format!("{}: {error}", host.name))
        };
        try_join_all(self.machines.iter().map(erase)).await?;
        Ok(())
    }
}

/// By which the machines of the cluster that `admin` is for are known.
pub(super) fn identity(control_plane: &ControlPlane, admin: &Access) -> Identity {
    Identity::new(
        format!("{}/ca.crt", control_plane.certificates_dir),
        admin.ca_pem.as_bytes(),
    )
}

/// Leaves the note on those of the `founders` that are blank.
pub(super) async fn begin(founders: &[Session], identity: &Identity, hash: &str) -> Result<()> {
    let arguments = [
        "begin",
        &identity.path,
        &format!("{} {hash}", identity.sha256),
    ];
    try_join_all(
        founders
            .iter()
            .map(|session| session.run(SCRIPT, &arguments, &[])),
    )
    .await?;
    Ok(())
}

/// Waits until a founder reaches the API at the endpoint, as the operator and workers will have to. Then it removes the notes.
pub(super) async fn end(
    cluster: &Cluster<'_>,
    founders: &[Session],
    identity: &Identity,
) -> Result<()> {
    if let Some((endpoint, founder)) = cluster
        .control_plane
        .endpoint
        .as_ref()
        .zip(founders.first())
    {
        let (url, endpoint) = (format!("https://{endpoint}"), endpoint.to_string());
        let answers = async |_| {
            let reached = founder
                .run(SCRIPT, &["reach", &identity.path, &url], &[])
                .await;
            reached.map_err(|_| Wait::For(format!("the API to answer at the endpoint {endpoint}")))
        };
        cluster.wait(&cluster.control_plane.name, answers).await?;
    } else {
        cluster.client().await?;
    }
    try_join_all(
        founders
            .iter()
            .map(|session| session.run(SCRIPT, &["end"], &[])),
    )
    .await?;
    Ok(())
}
