//! The agent's process and its routes.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::{delete, get, post, put};
use axum::{BoxError, Router};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Notify};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::backups::{self, Place};
use crate::bounds::Bound;
use crate::changes::{ChangeError, read_once};
use crate::clock::Clock;
use crate::machine::backups::ROUTE as BACKUPS;
use crate::machine::host::{HostChange, HostReport};
use crate::machine::leave::ROUTE as LEAVE;
use crate::machine::member::ROUTE as MEMBER;
use crate::machine::metadata::ROUTE as METADATA;
use crate::machine::node::{RESTART_ROUTE as KUBELET, ROUTE as NODE};
use crate::machine::quota::{QuotaOrder, ROUTE as QUOTA};
use crate::machine::restore::ROUTE as RESTORE;
use crate::machine::{
    AGENT_FOLDER, AGENT_STATE_FOLDER, Change, MIN_FREE_SPACE, MachinePod, MachineReport,
};
use crate::report::TooManyFiles;
use crate::{
    change_end, changes, disk, gates, host, leave, listen, member, node, pause, reach, reboot,
    rejoin, report, restart, restore, runtime, tls, update,
};

/// Pause before a change that the file system has stopped is tried again.
pub(crate) const RETRY: Duration = Duration::from_secs(10);
/// How long the process on the host may take to pick up a change before the agent abandons it.
const CALL: Duration = Duration::from_secs(60);
/// The agent does not know why: its runtime may mount a folder without the `noexec` that it has on the machine.
const UNHEARD: &str = "systemd has not begun it; journalctl -u seedbed-kubelet may say why";

/// Settings of an agent. Its static pod uses exactly these flags.
#[derive(Args, Clone, Debug)]
pub struct Settings {
    /// Name of this machine.
    #[arg(long)]
    pub machine: String,

    /// Address and port to listen on.
    #[arg(long)]
    pub listen: SocketAddr,

    /// Directory of the cluster's certificates, kubeadm's certificatesDir.
    #[arg(long)]
    pub certificates_dir: String,

    /// Directory with the agent's own certificate, and the CA of the operator's.
    #[arg(long, default_value = AGENT_FOLDER)]
    pub identity: PathBuf,

    /// Directory where the agent notes which files it has replaced.
    #[arg(long, default_value = AGENT_STATE_FOLDER)]
    pub state: PathBuf,
}

/// Why an agent exited.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// A certificate or key is missing or unusable.
    #[error("the certificates in {folder} cannot be used")]
    Identity {
        /// The value of `--identity`.
        folder: PathBuf,
        /// Error from the file system or from TLS.
        #[source]
        source: BoxError,
    },
    /// The port is taken, or the address is not one of this machine.
    #[error("cannot listen on {address}; spec.agent.port chooses another port")]
    Bind {
        /// The value of `--listen`.
        address: SocketAddr,
        /// Error from the operating system.
        #[source]
        source: io::Error,
    },
    /// Accepting connections failed permanently.
    #[error("no connection can be accepted any more")]
    Serve(#[source] io::Error),
}

/// Serves the operator until `shutdown`.
pub async fn run(settings: &Settings, shutdown: CancellationToken) -> Result<(), AgentError> {
    let folder = &settings.identity;
    // Fail early: later, unusable certificates only close connections.
    tls::acceptor(folder).map_err(|source| AgentError::Identity {
        folder: folder.clone(),
        source,
    })?;
    if let Err(error) = alone(settings, changes::resume) {
        // The next change tries this again, and reports work meanwhile.
        tracing::warn!(%error, "cannot resume earlier changes");
    }
    let now = Clock::system().now();
    if let Err(error) = alone(settings, |settings| update::resume(settings, now)) {
        tracing::warn!(%error, "cannot resume an update of the agent");
    }
    reboot::forget(settings);
    // A new agent on trial has no port of its own.
    if settings.listen.port() != 0
        && let Err(error) = leave::forget(settings)
    {
        tracing::warn!(%error, "cannot note that the machine runs again");
    }
    // Not a task of the runtime, which would wait for it at the end.
    let own = settings.clone();
    std::thread::spawn(move || reboot::learn(&own));
    let address = settings.listen;
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(|source| AgentError::Bind { address, source })?;
    tracing::info!(%address, "listening");
    let served = serve(listener, settings, shutdown).await;
    served.map_err(AgentError::Serve)
}

/// Serves on a port that is already open.
#[doc(hidden)]
pub async fn serve(
    listener: TcpListener,
    settings: &Settings,
    shutdown: CancellationToken,
) -> io::Result<()> {
    let folder = settings.identity.clone();
    let tls: listen::Acceptor = Arc::new(move || tls::acceptor(&folder));
    let agent = Agent::new(settings);
    let restarting = tokio::spawn(Arc::clone(&agent).make_changes());
    let tidying = tokio::spawn(Arc::clone(&agent).tidy_updates());
    let sharing = tokio::spawn(Arc::clone(&agent).keep_virtual_ip());
    let watching = tokio::spawn(Arc::clone(&agent).keep_failover());
    let served = listen::serve(listener, routes(agent), Some(tls), shutdown).await;
    watching.abort();
    tidying.abort();
    sharing.abort();
    // The next agent resumes from the journal.
    restarting.abort();
    served
}

/// Carries out the change in the journal that restarts the kubelet. Runs on the host, not in a pod.
pub async fn restart_kubelet(settings: &Settings) {
    Agent::new(settings).restart(true).await;
}

/// Carries out the task of a restore that the agent has noted. Runs on the host, not in a pod.
///
/// # Errors
/// The result cannot be noted.
#[doc(hidden)]
pub fn restore_etcd(settings: &Settings) -> io::Result<()> {
    restore::carry_out(settings)
}

/// Runs `work` while no other process reads or changes the files.
pub(crate) fn alone<T, E: Into<ChangeError>>(
    settings: &Settings,
    work: impl FnOnce(&Settings) -> Result<T, E>,
) -> Result<T, ChangeError> {
    let _lock = disk::lock(&settings.state)?;
    work(settings).map_err(Into::into)
}

/// The state that requests and running changes share.
pub struct Agent {
    pub(crate) settings: Settings,
    turn: Arc<Mutex<()>>,
    /// Signalled when a change is in the journal.
    pub(crate) noted: Notify,
    /// Measures how long the agent has been running.
    pub(crate) clock: Clock,
}

impl Agent {
    /// An agent that has not started any change.
    pub fn new(settings: &Settings) -> Arc<Self> {
        Arc::new(Self {
            settings: settings.clone(),
            turn: Arc::default(),
            noted: Notify::new(),
            clock: Clock::system(),
        })
    }

    /// Runs `work` on the files, one call at a time, on a thread that may block. A call that is dropped before its turn does
    /// nothing: the disk may hang for hours, while the operator retries.
    pub(crate) async fn work<T, E>(
        self: Arc<Self>,
        work: impl FnOnce(&Settings) -> Result<T, E> + Send + 'static,
    ) -> Result<T, ChangeError>
    where
        T: Send + 'static,
        E: Into<ChangeError> + Send + 'static,
    {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let done = spawn_blocking(move || {
            let _turn = turn;
            alone(&self.settings, work)
        });
        done.await.map_err(io::Error::other)?
    }

    /// Carries out all changes that restart something, and never returns.
    async fn make_changes(self: Arc<Self>) {
        self.finish_boot().await;
        loop {
            self.restart(false).await;
            let why = match Arc::clone(&self).work(host::call).await {
                Ok(false) => {
                    self.noted.notified().await;
                    continue;
                }
                Ok(true) => match timeout(CALL, self.noted.notified()).await {
                    Ok(()) => continue,
                    Err(_) => {
                        let folder = self.settings.state.display();
                        format!(
                            "{UNHEARD}; it needs {folder} without noexec, and a static build or one for this machine's glibc"
                        )
                    }
                },
                Err(error) => error.to_string(),
            };
            let give_up = move |settings: &Settings| host::give_up(settings, &why);
            if let Err(error) = Arc::clone(&self).work(give_up).await {
                tracing::warn!(%error, "cannot give up on a restart of the kubelet");
            }
            sleep(RETRY).await;
        }
    }
}

/// The response to a request that failed.
fn refused(error: &ChangeError) -> (StatusCode, String) {
    let status = match error {
        ChangeError::Unreadable(_) => StatusCode::BAD_REQUEST,
        ChangeError::Refused(_) | ChangeError::Later(_) => StatusCode::CONFLICT,
        ChangeError::Files(_) | ChangeError::Disk(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    (status, error.to_string())
}

/// The API of an agent, for clients that `tls` has authenticated.
pub fn routes(agent: Arc<Agent>) -> Router {
    Router::new()
        .route("/v1/report", get(get_report))
        .route("/v1/changes", post(post_change))
        .route("/v1/changes/end", get(change_end::get))
        .route("/v1/confirmations", post(post_confirmation))
        .route("/v1/rejoin", post(post_rejoin))
        .route(LEAVE, get(get_leave).post(post_leave))
        .route(MEMBER, get(get_member))
        .route(METADATA, post(post_metadata))
        .route(NODE, post(post_node))
        .route(KUBELET, post(post_kubelet))
        .route(QUOTA, post(post_quota))
        .route(RESTORE, get(get_restore).post(post_restore))
        .route(
            &format!("{RESTORE}/{{restore}}/{{offset}}"),
            put(put_snapshot),
        )
        .route(BACKUPS, get(get_backups))
        .route(
            &format!("{BACKUPS}/{{backup}}/{{file}}"),
            delete(delete_backup),
        )
        .route(
            &format!("{BACKUPS}/{{backup}}/{{file}}/{{offset}}"),
            get(get_piece).put(put_piece).post(post_end),
        )
        .layer(DefaultBodyLimit::max(Bound::ChangeBytes.limit()))
        .route(
            "/v1/host-changes",
            post(post_host_change).layer(DefaultBodyLimit::max(Bound::MachineSpecBytes.limit())),
        )
        .with_state(agent)
}

/// The body of a report.
#[derive(serde::Serialize)]
struct Report {
    #[serde(flatten)]
    machine: MachineReport,
    host: HostReport,
}

/// With the query `boot`, also says when the machine has booted, for which it has to ask the host. With `reach=HOST:PORT`,
/// tries that endpoint.
async fn get_report(
    State(agent): State<Arc<Agent>>,
    RawQuery(query): RawQuery,
) -> Result<impl IntoResponse, (StatusCode, String)> {
    let (uptime, query) = (agent.clock.monotonic(), query.unwrap_or_default());
    let asks_boot = query.split('&').any(|part| part == "boot");
    let mut trials = query
        .split('&')
        .filter_map(|part| part.strip_prefix("reach="));
    let mut next = || {
        let (at, settings) = (trials.next(), &agent.settings);
        async move { Some(reach::reach(settings, at?).await) }
    };
    let (first, second) = tokio::join!(next(), next());
    let seen = Arc::clone(&agent).work(move |settings| {
        let probe = restart::api_server(settings, uptime);
        let report = scan(settings)?;
        let is_busy = report.restart.iter().any(|last| last.step.is_some());
        let host = asks_boot.then(|| reboot::report(settings, is_busy, Clock::system().now()));
        let host = HostReport {
            api_server_version: report::api_server_version(),
            keys: report::keys(),
            reach: first.max(second),
            ipv4_forwarding_off: report::is_off("net/ipv4/ip_forward"),
            ipv6_forwarding_off: report::is_off("net/ipv6/conf/all/forwarding"),
            packaged: runtime::packaged(&settings.state),
            ..host.unwrap_or_default()
        };
        let kubelet = (!is_busy).then(restart::kubelet).flatten();
        Ok::<_, TooManyFiles>((report, host, probe, kubelet))
    });
    let (mut report, mut host, api_server, kubelet) =
        seen.await.map_err(|error| refused(&error))?;
    (report.api_server_down, host.kubelet_down) =
        tokio::join!(gates::is_down(api_server), gates::is_down(kubelet));
    let text = serde_json::to_string(&Report {
        machine: report,
        host,
    });
    let text = text.map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    Ok(([(header::CONTENT_TYPE, "application/json")], text))
}

/// The present state of this machine.
pub(crate) fn scan(settings: &Settings) -> Result<MachineReport, TooManyFiles> {
    let (mut files, journal) = changes::known(settings)?;
    if let Some(restart) = journal.restarting() {
        pause::with_manifest(restart, &mut files);
    }
    let (is_busy, now) = (journal.restarting().is_some(), Clock::system().now());
    let mut report = MachineReport {
        machine: settings.machine.clone(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
        clock: Some(now),
        edited: journal.edited(&files),
        overwritable: journal.overwritable(&files, now),
        certificates: read_once(&files, &changes::on_disk),
        restart: journal.progress(),
        rollback_failed: journal.restart.is_some_and(|last| last.rollback_failed),
        api_server_down: false,
        cgroup_v1: report::has_cgroup_v1(),
        kubelet_expired: report::is_kubelet_locked_out(now),
        disk_pressure: disk::free_space(&settings.state).is_ok_and(|free| free < MIN_FREE_SPACE),
        installed_kubelet: host::installed_kubelet(settings, is_busy, now),
        files: [files, journal.notes].concat(),
    };
    update::with_running_manifest(settings, &mut report.files);
    Ok(report)
}

/// Responds once the change is made, which takes milliseconds, or once it is noted if something restarts. A client that misses
/// the response finds the change in the next report.
async fn post_change(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, now| {
        let change = Change::from_json(&body).map_err(ChangeError::Unreadable)?;
        match &change.restart {
            None => match update::make(settings, &change, now)? {
                Some(why) => Err(ChangeError::Later(why)),
                None => Ok(()),
            },
            Some(name) => restart::begin(settings, &change, name, now),
        }
    })
    .await
}

async fn post_host_change(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, now| {
        let change = HostChange::from_json(&body).map_err(ChangeError::Unreadable)?;
        restart::begin_on_host(settings, &change, now)
    })
    .await
}

async fn post_rejoin(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, _| {
        let change = Change::from_json(&body).map_err(ChangeError::Unreadable)?;
        rejoin::rejoin(settings, &change)
    })
    .await
}

async fn post_confirmation(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, _| {
        let told = serde_json::from_slice(&body);
        let told = told.map_err(|error| ChangeError::Unreadable(error.to_string()))?;
        changes::confirm(settings, told)
    })
    .await
}

async fn post_node(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, _| node::register(settings, &body)).await
}

async fn post_kubelet(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, _| {
        node::restart_kubelet(settings, &body)
    })
    .await
}

async fn post_metadata(
    State(agent): State<Arc<Agent>>,
    body: Bytes,
) -> Result<String, (StatusCode, String)> {
    let report = agent.work(move |settings| {
        let order = serde_json::from_slice(&body)
            .map_err(|error| ChangeError::Unreadable(error.to_string()))?;
        super::metadata::take(settings, &order, Clock::system().now())
    });
    as_json(report.await)
}

async fn get_leave(State(agent): State<Arc<Agent>>) -> Result<String, (StatusCode, String)> {
    let report = agent.work(|settings| Ok::<_, ChangeError>(leave::report(settings)));
    as_json(report.await)
}

async fn post_leave(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, _| {
        let order = serde_json::from_slice(&body);
        let order = order.map_err(|error| ChangeError::Unreadable(error.to_string()))?;
        leave::take(settings, &order)
    })
    .await
}

async fn post_quota(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, now| {
        let order = serde_json::from_slice::<QuotaOrder>(&body);
        let order = order.map_err(|error| ChangeError::Unreadable(error.to_string()))?;
        let manifest = changes::on_disk(&MachinePod::Etcd.manifest());
        let change = manifest.and_then(|manifest| order.change(&manifest));
        let change = change
            .ok_or_else(|| ChangeError::Later("the machine has no manifest of etcd".to_owned()))?;
        restart::begin(settings, &change, &order.change, now)
    })
    .await
}

async fn get_member(State(agent): State<Arc<Agent>>) -> Result<String, (StatusCode, String)> {
    let is_up = match restart::probe(MachinePod::Etcd, &agent.settings) {
        Some(probe) => gates::answers(&probe).await,
        None => false,
    };
    as_json(
        agent
            .work(move |settings| member::report(settings, is_up))
            .await,
    )
}

async fn get_restore(State(agent): State<Arc<Agent>>) -> Result<String, (StatusCode, String)> {
    as_json(agent.work(restore::report).await)
}

fn as_json(
    report: Result<impl serde::Serialize, ChangeError>,
) -> Result<String, (StatusCode, String)> {
    let report = report.map_err(|error| refused(&error))?;
    let text = serde_json::to_string(&report);
    text.map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

async fn post_restore(State(agent): State<Arc<Agent>>, body: Bytes) -> Response {
    take(agent, move |settings, _| {
        let order = serde_json::from_slice(&body);
        let order = order.map_err(|error| ChangeError::Unreadable(error.to_string()))?;
        restore::take(settings, order)
    })
    .await
}

async fn put_snapshot(
    State(agent): State<Arc<Agent>>,
    Path((restore, offset)): Path<(String, u64)>,
    body: Bytes,
) -> Response {
    let received = agent.work(move |settings| restore::receive(settings, &restore, offset, &body));
    received.await.map_err(|error| refused(&error))?;
    Ok(StatusCode::NO_CONTENT)
}

async fn get_backups(State(agent): State<Arc<Agent>>) -> Result<String, (StatusCode, String)> {
    let listed = agent
        .work(|settings| Ok::<_, io::Error>(serde_json::to_string(&backups::list(settings)?)?));
    listed.await.map_err(|error| refused(&error))
}

/// A backup, one of its files, and an offset in that.
type InBackup = Path<(String, String, u64)>;

async fn get_piece(
    State(agent): State<Arc<Agent>>,
    Path((backup, file, offset)): InBackup,
) -> Result<String, (StatusCode, String)> {
    at_place(agent, (backup, file), move |place| {
        Ok(STANDARD.encode(place.read(offset)?))
    })
    .await
}

async fn put_piece(
    State(agent): State<Arc<Agent>>,
    Path((backup, file, offset)): InBackup,
    body: Bytes,
) -> Result<(), (StatusCode, String)> {
    at_place(agent, (backup, file), move |place| {
        place.write(offset, &body)
    })
    .await
}

async fn post_end(
    State(agent): State<Arc<Agent>>,
    Path((backup, file, size)): InBackup,
) -> Result<(), (StatusCode, String)> {
    at_place(agent, (backup, file), move |place| place.complete(size)).await
}

async fn delete_backup(
    State(agent): State<Arc<Agent>>,
    Path(names): Path<(String, String)>,
) -> Result<(), (StatusCode, String)> {
    at_place(agent, names, |place| Ok(place.delete()?)).await
}

async fn at_place<T: Send + 'static>(
    agent: Arc<Agent>,
    (backup, file): (String, String),
    work: impl FnOnce(Place) -> Result<T, ChangeError> + Send + 'static,
) -> Result<T, (StatusCode, String)> {
    let done = agent.work(move |settings| work(Place::new(settings, &backup, &file)?));
    done.await.map_err(|error| refused(&error))
}

type Response = Result<StatusCode, (StatusCode, String)>;

/// Makes or notes what a request asks for.
async fn take(
    agent: Arc<Agent>,
    make: impl FnOnce(&Settings, jiff::Timestamp) -> Result<(), ChangeError> + Send + 'static,
) -> Response {
    let noting = Arc::clone(&agent);
    let made = agent.work(move |settings| {
        // Not after the response: the client may disconnect before, and nothing else would start the change.
        make(settings, Clock::system().now()).inspect(|()| noting.noted.notify_one())
    });
    made.await.map_err(|error| {
        tracing::warn!(%error, "refused a change");
        refused(&error)
    })?;
    Ok(StatusCode::NO_CONTENT)
}

#[cfg(test)]
pub(crate) mod tests;
