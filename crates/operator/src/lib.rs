//! `seedbed operator`: wires everything together, from the start-up check to a graceful stop.
//!
//! Commands depend on this crate and not on the controllers, so they can reach only [`run`], a [`StandIn`] and the pure `planners`.

mod stand_in;

use std::sync::Arc;

use seedbed_clients::kube_ext::events::Events;
use seedbed_clients::kube_ext::{client, kubeconfig};
use seedbed_clients::own_image;
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::runtime::health::{self, HealthError, Readiness};
use seedbed_clients::runtime::lease::{Elector, Leadership, LeaseError, TimingsError};
use seedbed_clients::runtime::metrics::Metrics;
use seedbed_clients::runtime::own_cluster::{self, OwnCluster};
use seedbed_clients::runtime::settings::Settings;
use seedbed_clients::runtime::telemetry::{self, TelemetryError};
use seedbed_clients::runtime::{preflight, shutdown};
use seedbed_controllers::context::Context;
use seedbed_controllers::first_aid;
pub use seedbed_controllers::planners;
use tokio::task::JoinHandle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub use self::stand_in::StandIn;

/// Why the operator exited.
#[derive(Debug, thiserror::Error)]
pub enum OperatorError {
    /// The log filter is invalid, or logging was set up twice.
    #[error(transparent)]
    Telemetry(#[from] TelemetryError),
    /// The settings of the lease contradict each other.
    #[error(transparent)]
    Timings(#[from] TimingsError),
    /// Neither a kubeconfig nor a pod's service account could be read.
    #[error("cannot tell how to reach the seed's API server: {0}")]
    Config(#[from] kube::config::InferConfigError),
    /// The kubeconfig or service account cannot be used, for example because of its certificates.
    #[error("cannot set up a client for the seed's API server: {0}")]
    Client(#[from] kube::Error),
    /// No handler for SIGTERM or SIGINT could be installed.
    #[error("cannot listen for signals: {0}")]
    Signals(#[source] std::io::Error),
    /// The health port is taken, or serving it failed.
    #[error(transparent)]
    Health(#[from] HealthError),
    /// Leadership was lost. The process has to exit and start again as a candidate.
    #[error(transparent)]
    Lease(#[from] LeaseError),
}

/// Runs until a signal arrives, or until leadership is lost, which is an error.
pub async fn run(settings: Settings) -> Result<(), OperatorError> {
    telemetry::init(settings.log_format, &settings.log_filter)?;
    if let Some(image) = own_image::from_environment() {
        own_image::set(image);
    }
    seedbed_clients::runtime::lease::OWN
        .get_or_init(|| format!("{}/{}", settings.namespace, settings.lease_name));
    let timings = settings.lease_timings()?;
    let shutdown = shutdown::on_signal().map_err(OperatorError::Signals)?;
    let (clock, metrics, readiness) = (Clock::system(), Metrics::default(), Readiness::default());
    let met = readiness.gate("start-up check");
    let serving = serve_health(&settings, readiness, metrics.clone(), shutdown.clone()).await?;

    let config = seed_config().await?;
    let leadership = Leadership::none(clock.clone());
    let reading = client::unfenced(config.clone(), &metrics)?;
    let writing = client::fenced(config, &metrics, leadership.clone())?;
    if preflight::wait_until_met(&reading, &settings, &met, &shutdown).await {
        let identity = settings.identity();
        let events = |client: &kube::Client| {
            Events::new(
                client.clone(),
                "seedbed",
                &identity,
                clock.clone(),
                metrics.clone(),
            )
        };
        let context = Arc::new(Context::new(
            writing.clone(),
            leadership.clone(),
            clock.clone(),
            events(&writing),
            metrics.clone(),
        ));
        let elector = Elector::new(
            reading.clone(),
            &settings.namespace,
            &settings.lease_name,
            &identity,
            timings,
            leadership,
        );
        let aid = first_aid(
            Arc::clone(&context),
            settings.watched(),
            elector.refusals(),
            events(&reading),
        );
        let _aid = AbortOnDropHandle::new(tokio::spawn(aid));
        lead(elector, context, &settings, &shutdown).await?;
    }
    if let Ok(served) = serving.await {
        served?;
    }
    Ok(())
}

/// An operator from `seedbed up` is in its Node's network, where all addresses would include the public ones.
async fn serve_health(
    settings: &Settings,
    readiness: Readiness,
    metrics: Metrics,
    shutdown: CancellationToken,
) -> Result<JoinHandle<Result<(), HealthError>>, HealthError> {
    let address = settings.health_address;
    if address.ip().is_unspecified()
        && !own_cluster::has_public_metrics()
        && let Some(own) = OwnCluster::from_environment()
    {
        let endpoints = health::OnNode::bind(own.local.ip(), address.port()).await?;
        return Ok(tokio::spawn(endpoints.serve(readiness, metrics, shutdown)));
    }
    let listener = health::bind(address).await?;
    Ok(tokio::spawn(health::serve(
        listener, readiness, metrics, shutdown,
    )))
}

/// Runs the controllers while this process holds the Lease.
async fn lead(
    elector: Elector,
    context: Arc<Context>,
    settings: &Settings,
    shutdown: &CancellationToken,
) -> Result<(), LeaseError> {
    let (metrics, namespaces) = (context.metrics.clone(), settings.watched());
    let mut running = JoinSet::new();
    let led = elector
        .lead(shutdown, || {
            metrics.leading(true);
            seedbed_controllers::run(
                &mut running,
                context,
                &namespaces,
                settings.concurrency,
                shutdown.clone(),
            )
        })
        .await;
    metrics.leading(false);
    shutdown.cancel();
    running.shutdown().await;
    led.map(drop)
}

async fn seed_config() -> Result<kube::Config, OperatorError> {
    let config = kubeconfig::infer().await?;
    #[cfg(target_os = "linux")]
    if let Some(own) = seedbed_clients::runtime::own_cluster::OwnCluster::from_environment() {
        let forwarded = seedbed_clients::virtual_ip::own_cluster::forwarded(own, config).await;
        return Ok(forwarded.map_err(kube::Error::Service)?);
    }
    Ok(config)
}
