//! What all reconciles share: handles to the outside, indexes that watches feed, and connections to workload clusters. What
//! only the reconciles of one object need belongs in the `Memory` of its kind. Pure stages see neither.

use std::fmt::Debug;
use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::dialer::Dialer;
use seedbed_clients::kube_ext::answer_budget::{HELD, Share, Taken};
use seedbed_clients::kube_ext::events::Events;
use seedbed_clients::kube_ext::guarded::{Guarded, OBJECTS_PER_PAGE};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::runtime::lease::Leadership;
use seedbed_clients::runtime::metrics::Metrics;
use seedbed_core::crd::NodePool;
use serde::de::DeserializeOwned;

use super::backups::Turns;
use super::error::Error;
use super::known_pools::KnownPools;
use super::load::Load;
use super::secret_index::SecretIndexes;
use super::workload_cache::WorkloadCache;

/// What all reconciles share.
pub struct Context {
    /// Client of the seed's API server. Refuses writes while this process does not hold the lease.
    pub client: Client,
    /// Checked right before every change to etcd or a workload cluster.
    pub leadership: Leadership,
    /// Wall-clock time for records, monotonic time for periods.
    pub clock: Clock,
    /// Publishes Kubernetes events about the seed's objects.
    pub events: Events,
    /// What `/metrics` serves.
    pub metrics: Metrics,
    /// Metadata of Seedbed's Secrets, as the watches report it.
    pub secret_indexes: SecretIndexes,
    /// NodePools that exist or were deleted, as a watch reports them.
    pub known_pools: KnownPools,
    /// Connections to workload clusters, shared by the pools of each control plane.
    pub workloads: WorkloadCache,
    /// Permits for work whose size users determine.
    pub load: Arc<Load>,
    pub(crate) backup_turns: Arc<Turns>,
}

impl Context {
    /// Creates a context for a client of the seed, with empty caches.
    pub fn new(
        client: Client,
        leadership: Leadership,
        clock: Clock,
        events: Events,
        metrics: Metrics,
    ) -> Self {
        Self {
            client,
            leadership,
            clock,
            events,
            metrics,
            secret_indexes: SecretIndexes::default(),
            known_pools: KnownPools::default(),
            workloads: WorkloadCache::default(),
            load: Arc::default(),
            backup_turns: Arc::default(),
        }
    }

    /// The same with another way to machines than the network.
    #[doc(hidden)]
    #[must_use]
    pub fn with_dialer(mut self, dialer: Arc<dyn Dialer>) -> Self {
        self.workloads.dialer = dialer;
        self
    }

    /// Opens every connection to a machine.
    pub(super) fn dialer(&self) -> &Arc<dyn Dialer> {
        &self.workloads.dialer
    }

    /// The API of a kind in the namespace of `object`.
    pub fn api<K>(&self, object: &impl ResourceExt) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &object.namespace().unwrap_or_default())
    }

    /// Reads the current metadata of an object. `None`: it is gone, or another object has its name.
    pub async fn stored<K>(&self, object: &K) -> Result<Option<ObjectMeta>, Error>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let api: Api<PartialObjectMeta<K>> = self.api(object);
        let answer = get_opt(&api, &object.name_any()).await;
        let found = answer.map_err(Error::api("reading an object again"))?;
        let same = found.filter(|found| found.uid() == object.uid());
        Ok(same.map(|same| same.metadata))
    }

    /// Like [`stored`](Self::stored), but also `None` if the object is being deleted.
    pub async fn still_wanted<K>(&self, object: &K) -> Result<Option<ObjectMeta>, Error>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let stored = self.stored(object).await?;
        Ok(stored.filter(|stored| stored.deletion_timestamp.is_none()))
    }

    /// Reads the NodePools in the namespace of `object` and passes each to `take`, also those that cannot be parsed.
    pub async fn node_pools(
        &self,
        object: &impl ResourceExt,
        mut take: impl FnMut(&Guarded<NodePool>),
    ) -> Result<(), Error> {
        let api: Api<Guarded<NodePool>> = self.api(object);
        let mut params = ListParams::default().limit(OBJECTS_PER_PAGE);
        loop {
            let page = api.list(&params).await;
            let page = page.map_err(Error::api("listing the NodePools"))?;
            page.items.iter().for_each(&mut take);
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(());
            }
        }
    }
}

/// The context of one reconcile: what all share, and the memory of its object.
pub struct ObjectContext<'a, M> {
    shared: &'a Context,
    /// What is remembered of the object between reconciles.
    pub memory: &'a M,
    /// How long this reconcile has waited for its turn.
    pub queued: Duration,
    /// The memory that this reconcile has reserved for user-provided data.
    held: Mutex<Option<Taken>>,
}

impl<'a, M> ObjectContext<'a, M> {
    /// Creates the context for one reconcile.
    pub fn new(shared: &'a Context, memory: &'a M) -> Self {
        Self {
            shared,
            memory,
            queued: Duration::ZERO,
            held: Mutex::default(),
        }
    }

    /// Reserves memory for `bytes` bytes of user-provided data, until the reconcile of `object` ends or
    /// [releases](Self::release_reservation) it.
    ///
    /// # Errors
    /// Reconciles in the same namespace hold too much already.
    pub fn hold(&self, object: &impl ResourceExt, bytes: usize) -> Result<(), Error> {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        let held = held.get_or_insert_with(|| {
            let namespace = object.namespace().unwrap_or_default();
            Share::new(&namespace, &HELD).into()
        });
        held.more(bytes).map_err(Error::NoRoom)
    }

    /// Releases all memory that [`hold`](Self::hold) has reserved.
    pub fn release_reservation(&self) {
        let mut held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        *held = None;
    }

    /// Whether this reconcile has reserved any memory.
    #[cfg(test)]
    pub fn is_holding(&self) -> bool {
        let held = self.held.lock().unwrap_or_else(PoisonError::into_inner);
        held.is_some()
    }
}

impl<M> Deref for ObjectContext<'_, M> {
    type Target = Context;

    fn deref(&self) -> &Context {
        self.shared
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use http::{Request, Response};
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::client::Body;
    use tower::BoxError;

    use super::*;

    /// A context whose seed is unreachable.
    pub fn alone(clock: &Clock) -> Context {
        let silent = tower::service_fn(|_: Request<Body>| async {
            Err::<Response<Body>, BoxError>("nobody answers".into())
        });
        over(Client::new(silent, "default"), clock)
    }

    /// A context for the seed that `client` reaches.
    pub fn over(client: Client, clock: &Clock) -> Context {
        let metrics = Metrics::default();
        let events = Events::new(
            client.clone(),
            "seedbed",
            "one",
            clock.clone(),
            metrics.clone(),
        );
        let leadership = Leadership::none(clock.clone());
        Context::new(client, leadership, clock.clone(), events, metrics)
    }

    #[tokio::test]
    async fn what_one_reconcile_lets_go_the_next_one_may_keep() {
        let shared = alone(&Clock::manual(jiff::Timestamp::UNIX_EPOCH));
        let [one, next] = [(); 2].map(|()| ObjectContext::new(&shared, &()));
        let mut object = ConfigMap::default();
        object.metadata.namespace = Some("full".to_owned());
        // More than half of the budget.
        let much = 13 << 20;
        one.hold(&object, much).unwrap();
        assert!(matches!(next.hold(&object, much), Err(Error::NoRoom(_))));
        one.release_reservation();
        next.hold(&object, much).unwrap();
    }
}
