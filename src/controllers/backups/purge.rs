//! The job that removes every deleted and overwritten value from the members' databases. A rotation asks for it.

use kube::ResourceExt;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::domain::untrusted;
use seedbed_core::objects::names::{ANNOTATION_PURGE_REQUESTED, ANNOTATION_PURGED};
use tower::BoxError;

use super::plan::{self, Outcome};
use super::{Job, annotate, endpoint};

/// The request that has had no answer.
pub(super) fn requested(cluster: &EtcdCluster) -> Option<&String> {
    let [requested, done] =
        [ANNOTATION_PURGE_REQUESTED, ANNOTATION_PURGED].map(|key| cluster.annotations().get(key));
    requested.filter(|_| requested != done)
}

impl Job {
    pub(super) async fn purge(self) -> Outcome {
        let failure = self
            .purge_members()
            .await
            .err()
            .map(|error| error.to_string());
        if let Some(why) = &failure {
            self.tell(
                EventReason::UpkeepFailed,
                untrusted(why, Bound::UntrustedMessage.limit()),
            )
            .await;
        }
        Outcome::Purge {
            has_failed: failure.is_some(),
        }
    }

    /// Leaves the request open if the cluster is not calm all the way.
    async fn purge_members(&self) -> Result<(), BoxError> {
        let (live, views) = (self.live().await?, self.calm_views().await);
        let Some((request, views)) = requested(&live).zip(views) else {
            return Ok(());
        };
        self.log_start("Purge", None);
        let mut revision = None;
        for member in plan::in_order(&views) {
            let space = self.space(member).await?;
            let revision = *revision.get_or_insert(space.revision);
            self.etcd
                .compact(&endpoint(&member.peer_url), revision)
                .await?;
            if !self.defragment(member, space).await? {
                return Ok(());
            }
            // Its API server has had to wait.
            if space.file_bytes >= plan::SMALL_BYTES {
                tokio::time::sleep(plan::PAUSE).await;
            }
        }
        Ok(annotate(&self.reach.client, &live, ANNOTATION_PURGED, request).await?)
    }
}
