//! The controllers inside a command, for a cluster that manages itself and whose own operator cannot run.

use std::sync::Arc;

use seedbed_clients::dialer::Dialer;
use seedbed_clients::kube_ext::client;
use seedbed_clients::kube_ext::events::Events;
use seedbed_clients::own_image;
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::runtime::lease::{self, Elector, Leadership, Timings};
use seedbed_clients::runtime::metrics::Metrics;
use seedbed_controllers::context::Context;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::OperatorError;

/// The name in the Lease and in events.
const NAME: &str = "seedbed-up";

/// What the operator's Deployment would tell its pods, and how this computer reaches the cluster.
pub struct StandIn {
    /// For one API server.
    pub config: kube::Config,
    /// For machines.
    pub dialer: Arc<dyn Dialer>,
    /// The namespace and the name of the operator's Lease.
    pub lease: (&'static str, &'static str),
    /// Where the cluster's own objects are.
    pub watched_namespace: String,
    /// The operator's, which agents follow.
    pub image: String,
    /// Shows the caller whether the controllers run.
    pub leadership: Leadership,
}

impl StandIn {
    /// Competes for the operator's Lease, so that only one of them writes, and leads until `stop`.
    ///
    /// # Errors
    /// The Lease is lost, as when that API server restarts.
    pub async fn run(self, stop: CancellationToken) -> Result<(), OperatorError> {
        let (namespace, name) = self.lease;
        own_image::set(self.image);
        lease::OWN.get_or_init(|| format!("{namespace}/{name}"));
        let (clock, metrics) = (Clock::system(), Metrics::default());
        let identity = format!("{NAME}_{:016x}", rand::random::<u64>());
        let reading = client::unfenced(self.config.clone(), &metrics)?;
        let writing = client::fenced(self.config, &metrics, self.leadership.clone())?;
        let events = Events::new(
            writing.clone(),
            "seedbed",
            &identity,
            clock.clone(),
            metrics.clone(),
        );
        let context = Context::new(writing, self.leadership.clone(), clock, events, metrics);
        let context = Arc::new(context.with_dialer(self.dialer));
        let elector = Elector::new(
            reading,
            namespace,
            name,
            &identity,
            Timings::default(),
            self.leadership,
        );
        let (mut running, stop) = (JoinSet::new(), stop.child_token());
        let namespaces = [self.watched_namespace];
        let work = || seedbed_controllers::run(&mut running, context, &namespaces, 4, stop.clone());
        let led = elector.lead(&stop, work).await;
        stop.cancel();
        running.shutdown().await;
        Ok(led.map(drop)?)
    }
}
