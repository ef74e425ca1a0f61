//! Reads what `rollout::wave` decides by, and notes a control plane's own health for its followers.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::own_image;
use seedbed_core::conditions::{UP_TO_DATE, is_true};
use seedbed_core::crd::{ControlPlane, ControlPlaneStatus, Health, NodePool, WaveStatus};
use seedbed_core::rollout::approved;
use seedbed_core::rollout::wave::{self, Follower, Leader, Settings};

use super::progress::Progress;
use crate::context::Context;
use crate::machines::status::lacks_agent;

/// A longer chain of leaders counts as a cycle.
const MOST_WAVES: usize = 16;

/// The wave of a control plane in this reconcile.
pub struct Wave {
    pub record: WaveStatus,
    settings: Settings,
    has_current_pools: bool,
}

impl Wave {
    /// `None`: the pools are not listed yet, so the stored record stays.
    pub async fn of(object: &ControlPlane, context: &Context) -> Option<Self> {
        if !context
            .known_pools
            .are_listed(&object.namespace().unwrap_or_default())
        {
            return None;
        }
        let (pools, status) = (pools(object, context), object.status.as_ref());
        let recorded = status
            .and_then(|status| status.wave.clone())
            .unwrap_or_default();
        let settings = settings(object, &pools);
        let record = match object.spec.follows() {
            None => WaveStatus {
                healthy_since: recorded.healthy_since,
                healthy_with: recorded.healthy_with,
                ..WaveStatus::default()
            },
            Some(follows) => {
                let (approved, plan) = (
                    approved(object),
                    status.and_then(|status| status.rollout.as_ref()?.plan.as_ref()),
                );
                let follower = Follower {
                    follows,
                    recorded: &recorded,
                    settings: &settings,
                    approved: approved.as_deref(),
                    plan: plan.map(|plan| &*plan.hash),
                    now: context.clock.now(),
                };
                let leader = match follower.needs_leader() {
                    true => leader(object, &follows.name, context)
                        .await
                        .unwrap_or(Leader::Unread),
                    false => Leader::Unread,
                };
                wave::next(&follower, &leader)
            }
        };
        Some(Self {
            record,
            settings,
            has_current_pools: readable(&pools).all(is_current),
        })
    }

    /// Puts the record into a `status` that has its verdict.
    pub fn note_health(
        mut self,
        status: &mut ControlPlaneStatus,
        progress: &Progress<'_>,
        now: Timestamp,
    ) {
        let has_agents = matches!(progress, Progress::Probed(.., probed) if !probed.live.answers.agents.values().flatten().any(lacks_agent));
        let is_healthy = matches!(status.health, Some(Health::Healthy | Health::Progressing))
            && is_true(&status.conditions, UP_TO_DATE)
            && has_agents
            && self.has_current_pools;
        wave::note_health(&mut self.record, &self.settings, is_healthy, now);
        status.wave = Some(self.record).filter(|record| *record != WaveStatus::default());
    }
}

/// When to reconcile at the latest, with this `stored` record and the `new` one.
pub fn requeue(stored: Option<&WaveStatus>, new: Option<&WaveStatus>, now: Timestamp) -> Duration {
    let is_released = stored.zip(new).is_some_and(|(stored, new)| {
        !stored.released.is_empty() && stored.released != new.released
    });
    let until = new.and_then(|wave| {
        wave.waiting
            .as_ref()?
            .until
            .as_ref()?
            .parse::<Timestamp>()
            .ok()
    });
    let left = until
        .or(is_released.then_some(now))
        .map(|until| until.duration_since(now).unsigned_abs());
    left.map_or(Duration::MAX, |left| left + Duration::from_secs(1))
}

type Pools = Vec<Arc<Guarded<NodePool>>>;

fn pools(object: &ControlPlane, context: &Context) -> Pools {
    context
        .known_pools
        .of(&object.namespace().unwrap_or_default(), &object.name_any())
}

fn readable(pools: &Pools) -> impl Iterator<Item = &NodePool> {
    pools.iter().filter_map(|pool| pool.object.as_deref().ok())
}

fn settings(object: &ControlPlane, pools: &Pools) -> Settings {
    Settings::of(object, readable(pools), own_image::get().as_deref())
}

fn is_current(pool: &NodePool) -> bool {
    pool.status.as_ref().is_some_and(|status| {
        let mut conditions = status.conditions.iter();
        status.observed_generation == pool.metadata.generation
            && !conditions.any(|one| one.type_ == UP_TO_DATE && one.status == "False")
    })
}

async fn leader(follower: &ControlPlane, name: &str, context: &Context) -> kube::Result<Leader> {
    let api: Api<ControlPlane> = context.api(follower);
    let Some(leader) = get_opt(&api, name).await? else {
        return Ok(Leader::Missing);
    };
    let mut next = Some(name.to_owned());
    for _ in 0..MOST_WAVES {
        let Some(name) = next.take_if(|name| *name != follower.name_any()) else {
            break;
        };
        next = get_opt(&api, &name)
            .await?
            .and_then(|found| Some(found.spec.follows()?.name.clone()));
    }
    let status = leader.status.clone().unwrap_or_default();
    Ok(match next {
        Some(_) => Leader::InCycle,
        None => Leader::Found {
            settings: settings(&leader, &pools(&leader, context)),
            recorded: Box::new(status.wave.unwrap_or_default()),
            finding: status
                .findings
                .into_iter()
                .next()
                .map(|finding| finding.message),
        },
    })
}
