//! The job that defragments one member, or makes room in a full database.

use seedbed_clients::etcd::room::{Room, lacks_room, relieve};
use seedbed_clients::etcd::{EtcdError, Space};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::domain::size_in_words;
use seedbed_core::domain::untrusted;
use seedbed_core::machine::quota::{self, QuotaOrder};
use seedbed_core::membership::{MemberView, MemberViews};
use seedbed_core::objects::etcd_cluster::owner;

use super::plan::{self, Outcome, Upkeep};
use super::{Job, agents, endpoint, take};

impl Job {
    pub(super) async fn upkeep(self, is_new: bool) -> Outcome {
        let views = self.views(&self.cluster).await;
        let is_full = plan::is_full(&views);
        let done = match is_full {
            true => self.make_room(&views, is_new).await,
            false => self
                .defragment_one()
                .await
                .map_err(|error| error.to_string()),
        };
        Outcome::Upkeep(match done {
            Ok(upkeep) => upkeep,
            Err(error) => {
                let why = untrusted(&error, Bound::UntrustedMessage.limit());
                self.tell(EventReason::UpkeepFailed, why.clone()).await;
                match is_full {
                    true => Upkeep::StillFull(format!("that has failed: {why}")),
                    false => Upkeep::Failed,
                }
            }
        })
    }

    pub(super) async fn tell(&self, reason: EventReason, note: String) {
        self.events
            .publish(&self.cluster, &reason.event(note))
            .await;
    }

    /// The members' answers, if one of them may stop now. Goes by the objects as they are stored: a rollout is on record before
    /// it asks for a member, and gets none while another is unhealthy, as one is during its defragmentation.
    pub(super) async fn calm_views(&self) -> Option<MemberViews> {
        let views = self.views(&self.cluster).await;
        let cluster = self.live().await.ok()?;
        if let Some(name) = owner(&cluster) {
            let api = take::api::<Guarded<ControlPlane>>(&self.reach.client, &cluster);
            let object = api.get(name).await.ok()?.object.ok()?;
            if plan::is_rolling(object.status.as_ref()?.rollout.as_ref()) {
                return None;
            }
        }
        let slots =
            |cluster: &EtcdCluster| Some(cluster.status.as_ref()?.ledger.as_ref()?.slots.clone());
        (slots(&cluster) == slots(&self.cluster) && plan::is_calm(&cluster, &views))
            .then_some(views)
    }

    pub(super) async fn space(&self, member: &MemberView) -> Result<Space, EtcdError> {
        self.etcd.space(&endpoint(&member.peer_url)).await
    }

    async fn defragment_one(&self) -> Result<Upkeep, EtcdError> {
        let Some(views) = self.calm_views().await else {
            return Ok(Upkeep::Again);
        };
        for member in plan::in_order(&views) {
            let space = self.space(member).await?;
            if plan::is_worthwhile(space, views.members.len()) {
                self.defragment(member, space).await?;
                return Ok(Upkeep::Again);
            }
        }
        Ok(Upkeep::NotNeeded)
    }

    /// Returns whether the cluster was still calm.
    pub(super) async fn defragment(
        &self,
        member: &MemberView,
        before: Space,
    ) -> Result<bool, EtcdError> {
        if self.calm_views().await.is_none() {
            return Ok(false);
        }
        self.log_start("Defragment", Some(&member.name));
        self.etcd.defragment(&endpoint(&member.peer_url)).await?;
        let after = self.space(member).await?;
        let (before, after) = (
            size_in_words(before.file_bytes),
            size_in_words(after.file_bytes),
        );
        let note = format!(
            "the database of {} has shrunk from {before} to {after}",
            member.name
        );
        self.tell(EventReason::Defragmented, note).await;
        Ok(true)
    }

    async fn make_room(&self, views: &MemberViews, is_new: bool) -> Result<Upkeep, String> {
        if is_new {
            self.log_start("MakeRoom", None);
        }
        let members = plan::in_order(views);
        // A compaction may be enough for the old quota, and needs no restart. The rollout then brings the new one.
        let mut room = self.relieve(&members, is_new).await?;
        if matches!(room, Some(Room::Lacking(_))) && self.raise_quota(&members).await? {
            room = self.relieve(&members, false).await?;
        }
        Ok(match room {
            None | Some(Room::Later) => Upkeep::Again,
            Some(Room::Lacking(space)) => {
                Upkeep::StillFull(lacks_room(owner(&self.cluster).is_some(), space))
            }
            Some(Room::Made) => {
                self.events
                    .publish(&self.cluster, &plan::repaired(&self.cluster))
                    .await;
                Upkeep::NotNeeded
            }
        })
    }

    async fn relieve(&self, members: &[&MemberView], is_new: bool) -> Result<Option<Room>, String> {
        let endpoints = Vec::from_iter(members.iter().map(|one| endpoint(&one.peer_url)));
        relieve(&*self.etcd, &endpoints, is_new)
            .await
            .map_err(|error| error.to_string())
    }

    /// Has agents restart the members whose quota is below that of the spec, one at a time. Returns whether there were any.
    async fn raise_quota(&self, members: &[&MemberView]) -> Result<bool, String> {
        let bytes = quota::wanted(self.cluster.spec.extra_args.as_deref().unwrap_or_default());
        let mut has_raised = false;
        for member in members {
            if self
                .space(member)
                .await
                .map_err(|error| error.to_string())?
                .quota_bytes
                >= bytes
            {
                continue;
            }
            let cluster = self.live().await.map_err(|error| error.to_string())?;
            let agents = agents::agents(&self.reach, &cluster)
                .await
                .unwrap_or_default();
            let machine = &member.machine;
            let Some(found) = agents.iter().find(|found| found.machine == *machine) else {
                return Err(format!(
                    "{machine} has no agent that could raise its quota; set it in etcd's manifest there"
                ));
            };
            self.log_start("RaiseQuota", Some(&member.name));
            let order = QuotaOrder {
                machine: machine.clone(),
                change: format!("quota {}", self.reach.clock.now()),
                bytes,
            };
            let raised = async {
                found.agent.set_quota(&order).await?;
                found.agent.await_change(&order.change).await
            };
            raised
                .await
                .map_err(|why| format!("raising the quota on {machine}: {why}"))?;
            has_raised = true;
        }
        Ok(has_raised)
    }
}
