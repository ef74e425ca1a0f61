//! The controllers without their scheduler, for scenarios. Watches and reconciles are those of the running operator, but the
//! caller decides which object is reconciled when.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, SelectAll, StreamExt};
use kube::runtime::reflector::ObjectRef;
use kube::{Client, ResourceExt};
use seedbed_clients::dialer::Dialer;
use seedbed_clients::kube_ext::events::Events;
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::runtime::lease::Leadership;
use seedbed_clients::runtime::metrics::Metrics;
use seedbed_core::crd::{ControlPlane, EtcdCluster, EtcdRestore, NodePool};
use tokio_util::sync::CancellationToken;

use super::{Driver, Reconciled, reconcile, watch};
use crate::context::Context;
use crate::error::Error;
use crate::fair_limit::{FairLimit, Priority, PriorityGate};
use crate::load::Load;
use crate::triggers::{Triggers, of_control_planes, of_etcd_clusters, of_node_pools};

/// The kind and name of objects that watches have news for.
type Requests = SelectAll<BoxStream<'static, (&'static str, String)>>;

/// An operator that leads, watches one namespace, and does all its work on the caller's thread.
pub struct Stepped {
    namespace: String,
    requests: Requests,
    control_planes: Arc<Driver<ControlPlane>>,
    etcd_clusters: Arc<Driver<EtcdCluster>>,
    etcd_restores: Arc<Driver<EtcdRestore>>,
    node_pools: Arc<Driver<NodePool>>,
}

impl Stepped {
    /// Starts the watches. They end when this is dropped.
    pub fn start(seed: Client, namespace: &str, dialer: Arc<dyn Dialer>, clock: Clock) -> Self {
        let (leadership, metrics) = (Leadership::none(clock.clone()), Metrics::default());
        leadership.set(Some(Duration::MAX));
        let name = "seedbed";
        let events = Events::new(seed.clone(), name, name, clock.clone(), metrics.clone());
        let mut context =
            Context::new(seed, leadership, clock, events, metrics).with_dialer(dialer);
        context.load = Arc::new(Load::inline());
        let context = Arc::new(context);
        let mut requests = stream::select_all([]);
        Self {
            control_planes: start(of_control_planes, &context, namespace, &mut requests),
            etcd_clusters: start(of_etcd_clusters, &context, namespace, &mut requests),
            etcd_restores: start(crate::triggers::none, &context, namespace, &mut requests),
            node_pools: start(of_node_pools, &context, namespace, &mut requests),
            namespace: namespace.to_owned(),
            requests,
        }
    }

    /// Waits until a watch requests a reconcile. Returns the kind and name of the object.
    pub async fn next_request(&mut self) -> Option<(&'static str, String)> {
        self.requests.next().await
    }

    /// Reconciles an object. Returns when to do so again; `None`: only when a watch requests it.
    pub async fn reconcile(&self, kind: &str, name: &str) -> Result<Option<Duration>, Error> {
        match kind {
            ControlPlane::KIND => self.step(&self.control_planes, name).await,
            EtcdCluster::KIND => self.step(&self.etcd_clusters, name).await,
            EtcdRestore::KIND => self.step(&self.etcd_restores, name).await,
            _ => self.step(&self.node_pools, name).await,
        }
    }

    /// Has node pools do their next reconcile, which they skip while it is not due and nothing has changed in the seed.
    pub fn wake_node_pools(&self) {
        for pool in self.node_pools.objects.state() {
            let memory = self.node_pools.memories.of(&pool.uid().unwrap_or_default());
            memory.last.begins();
        }
    }

    async fn step<K: Reconciled>(
        &self,
        driver: &Arc<Driver<K>>,
        name: &str,
    ) -> Result<Option<Duration>, Error> {
        let wanted = ObjectRef::new(name).within(&self.namespace);
        match driver.objects.get(&wanted) {
            Some(object) => reconcile(object, Arc::clone(driver)).await,
            None => Ok(None),
        }
    }
}

fn start<K: Reconciled>(
    dependencies: Triggers<K>,
    context: &Arc<Context>,
    namespace: &str,
    requests: &mut Requests,
) -> Arc<Driver<K>> {
    let limit = FairLimit::new(1, Priority::High(PriorityGate::default()));
    let never = CancellationToken::new();
    let (driver, own) = watch(dependencies, context, namespace, limit, &never);
    requests.push(own.map(|request| (K::KIND, request.obj_ref.name)).boxed());
    driver
}
