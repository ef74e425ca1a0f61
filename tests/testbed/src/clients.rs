//! Clients that use a workload cluster through its load balancer while a test changes it. They record failed requests, and the
//! longest time without a write.

use std::error::Error;
use std::fmt;
use std::path::Path;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use futures::future::{FutureExt, LocalBoxFuture, try_join_all};
use futures::stream::{FuturesUnordered, StreamExt};
use http::header::{
    CONNECTION, CONTENT_TYPE, RETRY_AFTER, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{Extensions, Method, Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::{
    CaptureConnection, HttpConnector, HttpInfo, capture_connection,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use jiff::{SignedDuration, Timestamp};
use kube::client::{Body, ConfigExt};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, sleep_until, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tower::Layer;

use super::loadbalancer::passed_to;
use super::netns;
use super::state::StateDir;

/// Timeout of a request. A write takes up to three requests to etcd. If one is lost while etcd's leader changes, etcd takes 7 s
/// to say so (`ReqTimeout` in its `config.go`).
const PATIENCE: Duration = Duration::from_secs(30);
/// Timeout of a watch. API servers end watches after an hour at most.
const LONG: Duration = Duration::from_secs(2 * 3600);
const LONGEST_GAP: Duration = Duration::from_secs(15);
/// Number of failures to report in detail.
const TOLD: usize = 20;

/// How long etcd takes to give up a write that it has lost.
const ETCD_TIMEOUT: SignedDuration = SignedDuration::from_secs(7);
/// How long etcd's leader may take to move.
const LEADER_MOVE: SignedDuration = SignedDuration::from_secs(1);
/// How much later than that requests and answers may arrive on a busy computer.
const BUSY: SignedDuration = SignedDuration::from_secs(3);
/// How long an API server may take to restart before its rollout fails.
const RESTART: SignedDuration = SignedDuration::from_mins(4);

/// What a client does repeatedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Write one of a hundred ConfigMaps, 20 times per second, without waiting for earlier writes. Slow answers slow this down.
    Write,
    /// The same on a new connection each time, five times per second.
    WriteAnew,
    /// Get a Namespace, which an API server reads from a quorum of etcd, ten times per second, on one connection until it fails.
    Read,
    /// The same on a new connection each time.
    ReadAnew,
    /// Watch these ConfigMaps.
    Watch,
    /// Run a program in the pod of an agent, every two seconds.
    Exec,
}

/// The load for tests, which share their CPUs with others: 40 requests per second on new and kept connections, and a watch.
pub const SOME: [Work; 4] = [Work::Write, Work::Read, Work::ReadAnew, Work::Watch];

/// The same, and programs in a pod, for tests in which no kubelet restarts: it runs no program meanwhile.
pub const EVERY_KIND: [Work; 5] = [
    Work::Write,
    Work::Read,
    Work::ReadAnew,
    Work::Watch,
    Work::Exec,
];

/// The load for benchmarks: 100 requests per second, a watch, and programs in a pod.
pub const EVERYTHING: [Work; 11] = [
    Work::Write,
    Work::Read,
    Work::Read,
    Work::Read,
    Work::Read,
    Work::Read,
    Work::ReadAnew,
    Work::ReadAnew,
    Work::ReadAnew,
    Work::Watch,
    Work::Exec,
];

const PODS: &str = "/api/v1/namespaces/kube-system/pods";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

impl Work {
    /// Interval between requests that are answered at once, and how many may be in flight.
    fn pace(self) -> (Duration, usize) {
        match self {
            Self::Write => (Duration::from_millis(50), 50),
            Self::WriteAnew => (Duration::from_millis(200), 50),
            Self::Read | Self::ReadAnew => (Duration::from_millis(100), 50),
            Self::Watch => (Duration::from_secs(1), 1),
            Self::Exec => (Duration::from_secs(2), 1),
        }
    }

    fn writes(self) -> bool {
        matches!(self, Self::Write | Self::WriteAnew)
    }

    /// Whether requests share a connection.
    fn keeps_connection(self) -> bool {
        matches!(self, Self::Write | Self::Read | Self::Watch)
    }

    /// `agent` is the name of the pod for [`Work::Exec`].
    fn request(self, number: u32, agent: &str) -> http::Result<Request<Body>> {
        // Writes in flight have different objects, because the API server repeats a write that conflicts with another one.
        let name = format!("writes-{}", number % 100);
        let write = format!("{CONFIG_MAPS}/{name}?fieldManager=load&force=true");
        let watch = format!("{CONFIG_MAPS}?watch=true");
        let exec = format!(
            "{PODS}/{agent}/exec?command=/usr/local/bin/seedbed&command=--version&stdout=true"
        );
        let (method, path) = match self {
            Self::Write | Self::WriteAnew => (Method::PATCH, write.as_str()),
            Self::Read | Self::ReadAnew => (Method::GET, "/api/v1/namespaces/default"),
            Self::Watch => (Method::GET, watch.as_str()),
            Self::Exec => (Method::GET, exec.as_str()),
        };
        let request = Request::builder().method(method).uri(path);
        let request = match self {
            Self::Write => request.header(CONTENT_TYPE, "application/apply-patch+yaml"),
            Self::WriteAnew => request
                .header(CONTENT_TYPE, "application/apply-patch+yaml")
                .header(CONNECTION, "close"),
            Self::ReadAnew => request.header(CONNECTION, "close"),
            Self::Exec => request
                .header(CONNECTION, "Upgrade")
                .header(UPGRADE, "websocket")
                .header(SEC_WEBSOCKET_VERSION, "13")
                .header(SEC_WEBSOCKET_KEY, "c2VlZGJlZCB0ZXN0YmVkIQ==")
                .header(SEC_WEBSOCKET_PROTOCOL, "v5.channel.k8s.io"),
            Self::Read | Self::Watch => request,
        };
        let object = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": name},
            "data": {"value": number.to_string()},
        });
        let body = match self.writes() {
            true => object.to_string().into_bytes(),
            false => Vec::new(),
        };
        request.body(Body::from(body))
    }
}

/// A request that has failed.
#[derive(Clone, Debug)]
pub struct Failure {
    pub work: Work,
    /// Which request of its client it was, from 1.
    pub number: u32,
    /// When it was made.
    pub at: Timestamp,
    pub took: SignedDuration,
    pub why: String,
    /// Client port of its connection.
    pub port: Option<u16>,
    /// The machine that the load balancer has passed it to; `None` if it has reached none.
    pub machine: Option<String>,
}

impl Failure {
    /// When etcd has lost this write, if its error is one that a move of the leader causes. The old leader refuses writes, and
    /// silently drops those that other members forward to it.
    fn lost_at(&self) -> Option<Timestamp> {
        let says = |text: &str| self.why.contains(text);
        if !self.work.writes() || self.took > ETCD_TIMEOUT + BUSY {
            None
        } else if says("raft proposal dropped") || says("etcdserver: leader changed") {
            Some(self.at + self.took)
        } else {
            says("etcdserver: request timed out").then(|| self.at + self.took - ETCD_TIMEOUT)
        }
    }

    fn is_exec_with(&self, text: &str) -> bool {
        self.work == Work::Exec && self.why.contains(text)
    }
}

/// What has happened to a cluster while clients used it. docs/upgrades.md admits some failures for each.
#[derive(Clone, Copy, Debug, Default)]
pub struct Changes {
    /// How often all machines have changed, one after another.
    pub rollouts: usize,
    /// How many API servers have got new certificates.
    pub renewed_api_servers: usize,
}

impl Changes {
    /// Only rollouts.
    pub fn rollouts(rollouts: usize) -> Self {
        Self {
            rollouts,
            ..Self::default()
        }
    }
}

/// Result of a request.
enum Outcome {
    Answered { was_repeated: bool },
    Failed(Failure),
}

/// What the clients have recorded.
#[derive(Clone, Default)]
pub struct Seen {
    pub answered: usize,
    /// Of those, how many were sent twice because an API server that shuts down had asked for it.
    pub repeated: usize,
    pub failures: Vec<Failure>,
    /// The longest time between two writes.
    pub longest_gap: Duration,
}

impl fmt::Debug for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Seen")
            .field("answered", &self.answered)
            .field("repeated", &self.repeated)
            .field("failed", &self.failures.len())
            .field(
                "first_failures",
                &&self.failures[..self.failures.len().min(TOLD)],
            )
            .field("longest_gap", &self.longest_gap)
            .finish()
    }
}

impl Seen {
    /// Checks that there was no long time without a write, where requests may fail. It is short on an idle machine, longer on a
    /// busy one, and endless without a quorum or leader.
    pub fn check_went_on(&self) -> Result<()> {
        ensure!(self.answered > 0, "nothing was answered: {self:#?}");
        ensure!(
            self.longest_gap <= LONGEST_GAP,
            "no write for too long: {self:#?}"
        );
        Ok(())
    }

    /// The same, and checks that no request has failed, but for the exceptions in docs/upgrades.md, as often as they are admitted
    /// there. Another exception belongs into the manual first.
    pub fn check_nothing_failed(&self, changes: Changes) -> Result<()> {
        let (mut lost, mut unauthorized, mut cut_off) = (Vec::new(), Vec::new(), 0);
        for failure in &self.failures {
            if let Some(at) = failure.lost_at() {
                lost.push(at);
            } else if failure.is_exec_with("Authorization error") {
                // The kubelet asks the API server of its own machine whether the client may run a program.
                unauthorized.push(failure);
            } else if failure.is_exec_with("use of closed network connection") {
                // An API server finds its new client certificate when it opens a connection to a kubelet, and then closes all of
                // them, that one too (`loadClientCert` in client-go's `cert_rotation.go`).
                cut_off += 1;
            } else {
                bail!("a request has failed: {failure:#?} of {self:#?}");
            }
        }
        lost.sort();
        lost.dedup_by(|later, first| later.duration_since(*first) <= LEADER_MOVE + BUSY);
        // Programs always run on the same machine, one at a time. An outage lasts until one of them succeeds.
        let outages = unauthorized.chunk_by(|one, next| next.number == one.number + 1);
        for outage in outages.clone() {
            let lasted = outage[outage.len() - 1].at.duration_since(outage[0].at);
            ensure!(lasted <= RESTART, "exec failed for {lasted:#}: {self:#?}");
        }
        for (what, times, admitted) in [
            ("writes were lost", lost.len(), changes.rollouts),
            ("exec was refused", outages.count(), changes.rollouts),
            ("exec was cut off", cut_off, changes.renewed_api_servers),
        ] {
            ensure!(
                times <= admitted,
                "{what} {times} times, and {admitted} are admitted: {self:#?}"
            );
        }
        self.check_went_on()
    }

    /// Counts the result. Returns whether the request was answered.
    fn note(&mut self, outcome: Outcome) -> bool {
        match outcome {
            Outcome::Answered { was_repeated } => {
                self.answered += 1;
                self.repeated += usize::from(was_repeated);
                true
            }
            Outcome::Failed(failure) => {
                self.failures.push(failure);
                false
            }
        }
    }

    fn and(mut self, other: Self) -> Self {
        self.answered += other.answered;
        self.repeated += other.repeated;
        self.failures.extend(other.failures);
        self.longest_gap = self.longest_gap.max(other.longest_gap);
        self
    }
}

/// Running clients, on a thread of their own. They stop when this is dropped.
pub struct Load {
    stop: DropGuard,
    thread: JoinHandle<Result<Seen>>,
    state: StateDir,
}

impl Load {
    /// Starts to use the workload cluster of this kubeconfig from a network namespace. Each entry of `work` gets its own
    /// client.
    pub fn begin(
        state: &StateDir,
        kubeconfig: &Path,
        namespace: Option<&str>,
        work: &[Work],
    ) -> Result<Self> {
        let kubeconfig = Kubeconfig::read_from(kubeconfig)?;
        let (namespace, work) = (namespace.map(str::to_owned), work.to_vec());
        let stop = CancellationToken::new();
        let until = stop.clone();
        let thread = std::thread::spawn(move || {
            netns::run(namespace.as_deref(), async || {
                let clients = work.iter().map(|one| go_on(*one, &kubeconfig, &until));
                let seen = try_join_all(clients).await?;
                Ok(seen.into_iter().fold(Seen::default(), Seen::and))
            })
        });
        Ok(Self {
            stop: stop.drop_guard(),
            thread,
            state: state.clone(),
        })
    }

    /// Stops the clients, and returns what they have recorded.
    pub fn end(self) -> Result<Seen> {
        drop(self.stop);
        let ended = self.thread.join();
        let mut seen = ended.map_err(|_| anyhow!("a client panicked"))??;
        for failure in seen.failures.iter_mut().take(TOLD) {
            let port = failure.port;
            failure.machine = port.and_then(|port| passed_to(&self.state, port));
        }
        Ok(seen)
    }
}

/// Makes requests until `stop`. A slow one does not delay the others.
async fn go_on(work: Work, kubeconfig: &Kubeconfig, stop: &CancellationToken) -> Result<Seen> {
    let client = connect(kubeconfig, work).await?;
    let agent = match work {
        Work::Exec => first_agent(&client).await?,
        _ => String::new(),
    };
    let (pace, at_once) = work.pace();
    let mut next = tokio::time::Instant::now();
    let mut under_way: FuturesUnordered<LocalBoxFuture<'_, Outcome>> = FuturesUnordered::new();
    let (mut seen, mut number, mut last) = (Seen::default(), 0, Instant::now());
    let mut is_over = false;
    // A watch does not end by itself.
    while !is_over || (work != Work::Watch && !under_way.is_empty()) {
        let ends_gap = tokio::select! {
            () = stop.cancelled(), if !is_over => {
                is_over = true;
                true
            }
            () = sleep_until(next), if !is_over && under_way.len() < at_once => {
                number += 1;
                under_way.push(ask(&client, work, number, &agent).boxed_local());
                // Without longer pauses, API servers on a busy machine would never catch up.
                next += pace * u32::try_from(under_way.len())?;
                next = next.max(tokio::time::Instant::now());
                false
            }
            Some(outcome) = under_way.next() => seen.note(outcome) && !is_over,
        };
        if ends_gap && work.writes() {
            seen.longest_gap = seen.longest_gap.max(last.elapsed());
            last = Instant::now();
        }
    }
    Ok(seen)
}

/// The pod of the agent on the first Node.
async fn first_agent(client: &Client) -> Result<String> {
    let request = Request::get("/api/v1/nodes?limit=1").body(Vec::new())?;
    let nodes: serde_json::Value = client.request(request).await?;
    let node = nodes["items"][0]["metadata"]["name"].as_str();
    Ok(format!("seedbed-agent-{}", node.context("no Node")?))
}

/// Makes one request, and sends it again only where client-go would, because an API server that shuts down has said that it
/// did nothing with it. It then closes the connection, so the load balancer must choose another one.
async fn ask(client: &Client, work: Work, number: u32, agent: &str) -> Outcome {
    let (at, mut connection) = (Timestamp::now(), None);
    let attempts = async {
        let (mut was_sent_away, mut was_not_taken) = (false, false);
        loop {
            let mut request = work.request(number, agent)?;
            connection = Some(capture_connection(&mut request));
            let response = match client.send(request).await {
                Err(error) if is_not_taken(&error) && work.keeps_connection() && !was_not_taken => {
                    was_not_taken = true;
                    continue;
                }
                response => response?,
            };
            match retry_after(&response) {
                Some(pause) if work.keeps_connection() && !was_sent_away => {
                    was_sent_away = true;
                    drop(response);
                    sleep(pause).await;
                }
                _ => {
                    return read(response)
                        .await
                        .map(|()| was_sent_away || was_not_taken);
                }
            }
        }
    };
    let patience = if work == Work::Watch { LONG } else { PATIENCE };
    let why = match timeout(patience, attempts).await {
        Ok(Ok(was_repeated)) => return Outcome::Answered { was_repeated },
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => format!("no answer within {patience:?}"),
    };
    Outcome::Failed(Failure {
        work,
        number,
        at,
        took: Timestamp::now().duration_since(at),
        why,
        port: connection.as_ref().and_then(port),
        machine: None,
    })
}

/// Whether a request has not left, or came after the last one that the server has accepted with its GOAWAY.
fn is_not_taken(error: &(dyn Error + 'static)) -> bool {
    let is_unsent = error.downcast_ref().is_some_and(hyper::Error::is_canceled);
    let came_late = error.downcast_ref().is_some_and(|error: &h2::Error| {
        error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
    });
    is_unsent || came_late || error.source().is_some_and(is_not_taken)
}

/// The pause that an answer with status 429 asks for.
fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    let pause = Duration::from_secs(seconds.parse().ok()?);
    (response.status() == StatusCode::TOO_MANY_REQUESTS).then_some(pause)
}

/// Reads the whole answer. An error says what is wrong with it.
async fn read(response: Response<Body>) -> Result<()> {
    let status = response.status();
    let mut said = Vec::new();
    if status == StatusCode::SWITCHING_PROTOCOLS {
        let mut stream = TokioIo::new(hyper::upgrade::on(response).await?);
        // Ignore how the stream ends, because the result of the program comes before that.
        drop(stream.read_to_end(&mut said).await);
        let said = String::from_utf8_lossy(&said);
        ensure!(said.contains(r#""status":"Success""#), "{said}");
        return Ok(());
    }
    let mut body = response.into_body();
    while let Some(frame) = body.frame().await {
        // Keep only the first data: a watch may send much more.
        if let (Ok(data), true) = (frame?.into_data(), said.is_empty()) {
            said.extend_from_slice(&data);
        }
    }
    let is_good = status.is_success() && !said.is_empty();
    ensure!(is_good, "{status}: {}", String::from_utf8_lossy(&said));
    Ok(())
}

/// The client port of a connection, if there was one.
fn port(connection: &CaptureConnection) -> Option<u16> {
    let mut about = Extensions::new();
    let connected = connection.connection_metadata();
    connected.as_ref()?.get_extras(&mut about);
    Some(about.get::<HttpInfo>()?.local_addr().port())
}

/// A client with its own connections and without retries. One that keeps its connection speaks HTTP/2, as client-go does:
/// with HTTP/1.1, a server may close it just when the next request is on its way.
async fn connect(kubeconfig: &Kubeconfig, work: Work) -> Result<Client> {
    let options = KubeConfigOptions::default();
    let mut config = Config::from_custom_kubeconfig(kubeconfig.clone(), &options).await?;
    config.default_retry = false;
    // This also installs the provider of cryptography.
    let http1 = Client::try_from(config.clone()).context("a client of the workload cluster")?;
    if !work.keeps_connection() {
        return Ok(http1);
    }
    let mut tls = config.rustls_client_config()?;
    tls.alpn_protocols = vec![b"h2".to_vec()];
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let http2 = hyper_util::client::legacy::Client::builder(TokioExecutor::new())
        .http2_only(true)
        .build::<_, Body>(HttpsConnector::from((tcp, tls)));
    Ok(Client::new(config.base_uri_layer().layer(http2), "default"))
}
