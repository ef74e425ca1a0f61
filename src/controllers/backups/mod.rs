//! Backups and upkeep of an EtcdCluster: work that takes longer than a reconcile may.
//!
//! The cluster's reconcile starts at most one job at a time, so a backup never runs beside a defragmentation, and reports what
//! the last one has found. `plan` decides; `take`, `upkeep` and `purge` are the jobs; `turns` shares the operator among tenants; `agents`
//! reaches the store on machines; `first_aid` repairs a full database while no operator can lead.
//! Nothing here is a record: a new operator reads the store and asks the members again.

mod agents;
mod chores;
mod first_aid;
mod plan;
mod purge;
mod take;
mod turns;
mod upkeep;

use std::sync::Arc;

use futures::future::join_all;
use kube::api::PostParams;
use kube::{Client, ResourceExt};
use seedbed_clients::backup::{Cause, Error, Manifest, Store};
use seedbed_clients::dialer::Dialer;
use seedbed_clients::etcd::{EtcdApi, MemberEndpoint};
use seedbed_clients::kube_ext::events::Events;
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::runtime::lease::Fence;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::domain::client_url;
use seedbed_core::membership::{MemberView, MemberViews};
use seedbed_core::objects::ledger;

pub(crate) use self::agents::member_reports;
pub(crate) use self::chores::Chores;
pub use self::first_aid::first_aid;
pub use self::plan::{
    Unsaved, chosen_etcd_minor, upgrade_of_control_plane, upgrade_of_etcd, why_idle,
};
pub(crate) use self::turns::Turns;
use super::context::Context;

/// How often an annotation is written again.
const CONFLICTS: u32 = 5;

/// The ways to the seed and to machines, which outlive the reconcile that starts a job.
struct Reach {
    client: Client,
    dialer: Arc<dyn Dialer>,
    clock: Clock,
    may_write: Fence,
}

impl Reach {
    fn new(context: &Context) -> Self {
        Self {
            client: context.client.clone(),
            dialer: Arc::clone(context.dialer()),
            clock: context.clock.clone(),
            may_write: context.leadership.fence(),
        }
    }
}

struct Job {
    cluster: EtcdCluster,
    etcd: Arc<dyn EtcdApi>,
    reach: Reach,
    events: Events,
    turns: Arc<Turns>,
}

impl Job {
    fn new(cluster: &EtcdCluster, etcd: Arc<dyn EtcdApi>, context: &Context) -> Self {
        Self {
            cluster: cluster.clone(),
            etcd,
            reach: Reach::new(context),
            events: context.events.clone(),
            turns: Arc::clone(&context.backup_turns),
        }
    }

    /// Most jobs find nothing to do, so they call this only once they begin to work.
    fn log_start(&self, chore: &str, member: Option<&str>) {
        tracing::info!(
            namespace = self.cluster.namespace(),
            name = self.cluster.name_any(),
            chore,
            member,
            "starting a backup or upkeep"
        );
    }

    /// Asks every member of the ledger.
    async fn views(&self, cluster: &EtcdCluster) -> MemberViews {
        let members = ledger::founded(Some(cluster))
            .into_iter()
            .flat_map(ledger::members);
        let members: Vec<_> = members
            .map(|one| (one.name, one.slot.machine.clone(), one.peer_url))
            .collect();
        let views = members
            .into_iter()
            .map(|(name, machine, peer_url)| async move {
                let answer = self.etcd.probe(&endpoint(&peer_url)).await;
                MemberView {
                    name,
                    machine,
                    peer_url,
                    answer: answer.map_err(|error| error.to_string()),
                }
            });
        let members = join_all(views).await;
        MemberViews { members }
    }

    /// The cluster as it is stored now, if it is still to be looked after.
    async fn live(&self) -> Result<EtcdCluster, Error> {
        let api = take::api::<EtcdCluster>(&self.reach.client, &self.cluster);
        let found = seedbed_clients::kube_ext::read::get(&api, &self.cluster.name_any()).await;
        let found = found.map_err(take::seed("the EtcdCluster"))?;
        let is_gone =
            found.uid() != self.cluster.uid() || found.metadata.deletion_timestamp.is_some();
        match why_idle(&found).or(is_gone.then_some("it is deleted")) {
            Some(why) => Err(Error::Cluster(format!("the cluster is left alone: {why}"))),
            None => Ok(found),
        }
    }
}

fn endpoint(peer_url: &str) -> MemberEndpoint {
    let client_url = client_url(peer_url);
    MemberEndpoint { client_url }
}

/// The store of a cluster, in which backups of its namesakes are foreign; `None` without backups.
pub(crate) async fn store(
    context: &Context,
    cluster: &EtcdCluster,
) -> Result<Option<Store>, Error> {
    let Some(spec) = &cluster.spec.backups() else {
        return Ok(None);
    };
    let (store, ..) = take::open(&Reach::new(context), cluster, spec).await?;
    Ok(Some(store))
}

/// Backs up what a restore is about to replace: from a healthy member, or else from the voter that has applied most. Waits for
/// no turn, deletes nothing, and may take longer than a reconcile. `None` without backups.
///
/// # Errors
/// Also if no voter answers.
pub(crate) async fn before_restore(
    context: &Context,
    cluster: &EtcdCluster,
    etcd: Arc<dyn EtcdApi>,
) -> Result<Option<Manifest>, Error> {
    let Some(spec) = &cluster.spec.backups() else {
        return Ok(None);
    };
    let job = Job::new(cluster, etcd, context);
    let opened = take::open_for_writing(&job.reach, cluster, spec).await?;
    let folders = opened.0.folders().await?;
    Box::pin(job.take(cluster, &opened, &folders, Cause::Restore))
        .await
        .map(Some)
}

/// Requests work of a cluster, or answers such a request. The operator's Role allows no patch, and a status may be written
/// between the read and the write.
pub(crate) async fn annotate(
    client: &Client,
    cluster: &EtcdCluster,
    key: &str,
    value: &str,
) -> kube::Result<()> {
    let (api, name) = (
        take::api::<EtcdCluster>(client, cluster),
        cluster.name_any(),
    );
    let mut conflicts = 0;
    loop {
        let mut stored = seedbed_clients::kube_ext::read::get(&api, &name).await?;
        stored
            .annotations_mut()
            .insert(key.to_owned(), value.to_owned());
        match api.replace(&name, &PostParams::default(), &stored).await {
            Err(kube::Error::Api(status)) if status.code == 409 && conflicts < CONFLICTS => {
                conflicts += 1
            }
            written => return written.map(drop),
        }
    }
}
