//! Gets, keeps and returns an object's turn to take Nodes out of service.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::workload::turn as lease;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{NodePool, TurnStatus};
use seedbed_core::domain::{dns_subdomain, rfc3339, untrusted};
use seedbed_core::objects::names;
use seedbed_core::out_of_service::turn::{Claim, Holder, Need};

use super::{Departures, Owner};
use crate::error::{Error, Stop};

/// How often an object that needs no turn checks that it has none: a restore of etcd may bring an old Lease back.
const RECHECK: Duration = Duration::from_secs(600);
/// How long `rollout.waitFor` has to hold. Storage takes a moment to notice that the last Node has gone.
const STEADY: Duration = Duration::from_secs(30);
/// As in the schema.
const HOLDER_CHARACTERS: usize = 320;

/// Whether the next Node may go out of service.
pub(super) enum Turn {
    Granted,
    /// The object has not asked.
    Unneeded,
    Awaited(TurnStatus),
    /// Why the Lease cannot be read or written, for people.
    Unknown(String),
}

impl Turn {
    /// Why the Node that was asked for has to wait.
    pub fn why(&self) -> Option<&str> {
        match self {
            Self::Granted | Self::Unneeded => None,
            Self::Awaited(status) => Some(&status.message),
            Self::Unknown(why) => Some(why),
        }
    }
}

impl<K: Owner> Departures<'_, K> {
    pub(super) async fn turn(&self, need: Need) -> Result<Turn, Error> {
        let now = self.context.clock.monotonic();
        if !need.wants_next {
            self.memory.recovered.forget();
            let without_turn = self
                .memory
                .without_turn
                .unless_due(now, RECHECK, self.object);
            if !need.has_nodes_out && without_turn.is_some() {
                return Ok(Turn::Unneeded);
            }
        }
        match self.claim(need).await {
            Ok(turn) => Ok(turn),
            Err(Stop::At(error)) => Ok(Turn::Unknown(format!("asking for its turn: {error}"))),
            Err(Stop::Failed(error)) => Err(error),
        }
    }

    async fn claim(&self, need: Need) -> Result<Turn, Stop<CallError>> {
        let own = format!("{}/{}", K::kind(&()), self.object.name_any());
        let found = self.lease().await?;
        let holder = match &found {
            None => Holder::Nobody,
            Some(found) if holder_of(found) == own => Holder::Own,
            Some(_) => Holder::Other,
        };
        let mut unrecovered = None;
        if need.wants_next && holder != Holder::Other {
            unrecovered = self.unrecovered().await;
        } else {
            self.memory.recovered.forget();
        }
        let claim = need.claim(holder, unrecovered.is_none());
        self.carry_out_claim(claim, &own, found.as_ref()).await?;
        if need.is_met(claim, unrecovered.is_none()) {
            self.memory.recovered.forget();
            return Ok(Turn::Granted);
        }
        Ok(match (unrecovered, found) {
            (Some(why), _) => self.awaited(None, &format!("rollout.waitFor: {why}")),
            (None, Some(found)) if need.wants_next => {
                let holder = untrusted(holder_of(&found), HOLDER_CHARACTERS);
                let message = format!("waiting for {holder}, which has Nodes out of service");
                self.awaited(Some(holder), &message)
            }
            (None, _) => Turn::Unneeded,
        })
    }

    async fn carry_out_claim(
        &self,
        claim: Claim,
        own: &str,
        found: Option<&Lease>,
    ) -> Result<(), Stop<CallError>> {
        let without_turn = &self.memory.without_turn;
        without_turn.forget();
        match (claim, found) {
            (Claim::Take, _) => lease::take(self.client, own).await.map_err(Stop::At)?,
            (Claim::Keep, _) => {}
            (Claim::Return, Some(found)) => {
                // A newer status may have a Node on record.
                let stored = self.context.stored(self.object).await?;
                let version = stored.and_then(|stored| stored.resource_version);
                if version == self.object.resource_version() {
                    lease::give_back(self.client, found)
                        .await
                        .map_err(Stop::At)?;
                }
            }
            (Claim::Return | Claim::Leave, _) => {
                without_turn.put(().into(), self.context.clock.monotonic());
            }
        }
        Ok(())
    }

    /// Reads the Lease, and deletes one that a deleted pool has left.
    async fn lease(&self) -> Result<Option<Lease>, Stop<CallError>> {
        let Some(found) = lease::read(self.client).await.map_err(Stop::At)? else {
            return Ok(None);
        };
        let pool = holder_of(&found).strip_prefix("NodePool/");
        if let Some(pool) = pool.filter(|pool| dns_subdomain(pool).is_ok()) {
            let pools: Api<PartialObjectMeta<NodePool>> = self.context.api(self.object);
            let stored = get_opt(&pools, pool).await;
            if stored.map_err(Error::api("reading a NodePool"))?.is_none() {
                lease::give_back(self.client, &found)
                    .await
                    .map_err(Stop::At)?;
                return Ok(None);
            }
        }
        Ok(Some(found))
    }

    /// Why `rollout.waitFor` holds the next Node.
    async fn unrecovered(&self) -> Option<String> {
        let skipped = self.object.annotations().get(names::ANNOTATION_SKIP_WAIT);
        let is_skipped = self
            .stored_turn
            .is_some_and(|turn| skipped == Some(&turn.since));
        if self.wait_for.is_empty() || is_skipped {
            return None;
        }
        let recovered = &self.memory.recovered;
        for entry in self.wait_for {
            if let Some(why) = lease::awaited(self.client, entry).await {
                recovered.forget();
                return Some(why);
            }
        }
        let now = self.context.clock.monotonic();
        if recovered.get(now, Duration::MAX).is_none() {
            recovered.put(().into(), now);
        }
        let seconds = STEADY.as_secs();
        (recovered.age(now) < STEADY)
            .then(|| format!("everything holds, and has to for {seconds} s"))
    }

    fn awaited(&self, holder: Option<String>, message: &str) -> Turn {
        let unchanged = self.stored_turn.filter(|turn| turn.holder == holder);
        let since = unchanged.map(|turn| turn.since.clone());
        Turn::Awaited(TurnStatus {
            holder,
            since: since.unwrap_or_else(|| rfc3339(self.context.clock.now())),
            message: untrusted(message, Bound::RowMessage.limit()),
        })
    }
}

fn holder_of(lease: &Lease) -> &str {
    let spec = lease.spec.as_ref();
    spec.and_then(|spec| spec.holder_identity.as_deref())
        .unwrap_or_default()
}
