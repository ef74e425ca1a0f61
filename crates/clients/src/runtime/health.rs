//! `/healthz`, `/readyz` and `/metrics`, on every replica, whether it leads or not.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use bytes::Bytes;
use futures::future::try_join_all;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::is_public;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::clock::Clock;
use super::listen;
use super::metrics::Metrics;

/// Shortest time between two answers with metrics.
const SCRAPE_PAUSE: Duration = Duration::from_millis(1000 / Bound::ScrapesPerSecond.limit() as u64);
/// How long clients get the same metrics while one of them has not read them yet. Those of a large fleet are megabytes, and a
/// copy for each connection would not fit into the operator's memory.
const SHARED_FOR: Duration = Duration::from_secs(1);

/// Why the health endpoints are not served.
#[derive(Debug, thiserror::Error)]
pub enum HealthError {
    /// The address is in use, or does not belong to this host.
    #[error("cannot listen on {address}; choose another one with --health-address")]
    Bind {
        /// The value of `--health-address`.
        address: SocketAddr,
        /// Error from the operating system.
        #[source]
        source: std::io::Error,
    },
    /// Accepting connections failed permanently.
    #[error("serving the health endpoints failed")]
    Serve(#[source] std::io::Error),
}

/// Whether this replica is ready. Clones share their gates.
#[derive(Clone, Debug, Default)]
pub struct Readiness {
    gates: Arc<Mutex<BTreeMap<&'static str, bool>>>,
}

/// One condition of readiness.
#[derive(Clone, Debug)]
pub struct Gate {
    name: &'static str,
    readiness: Readiness,
}

impl Readiness {
    /// Adds a closed gate. The replica is ready when all gates are open.
    pub fn gate(&self, name: &'static str) -> Gate {
        let gate = Gate {
            name,
            readiness: self.clone(),
        };
        gate.set(false);
        gate
    }

    /// Names of the gates that are still closed.
    pub fn closed(&self) -> Vec<&'static str> {
        let gates = self.gates.lock().unwrap_or_else(PoisonError::into_inner);
        gates
            .iter()
            .filter(|(_, open)| !**open)
            .map(|(name, _)| *name)
            .collect()
    }
}

impl Gate {
    /// Opens or closes the gate.
    pub fn set(&self, open: bool) {
        self.readiness
            .gates
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(self.name, open);
    }
}

/// Opens the socket; separate from [`serve`] so that a port in use is an error at start-up.
///
/// `[::]` means all addresses, IPv4 and IPv6. On a node without IPv6, it means all IPv4 addresses.
pub async fn bind(address: SocketAddr) -> Result<TcpListener, HealthError> {
    let opened = match TcpListener::bind(address).await {
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && !is_in_use(&error) => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        opened => opened,
    };
    opened.map_err(|source| HealthError::Bind { address, source })
}

fn is_in_use(error: &std::io::Error) -> bool {
    error.kind() == std::io::ErrorKind::AddrInUse
}

/// Serves until `shutdown`.
pub async fn serve(
    listener: TcpListener,
    readiness: Readiness,
    metrics: Metrics,
    shutdown: CancellationToken,
) -> Result<(), HealthError> {
    let served = listen::serve(listener, router(readiness, metrics), None, shutdown).await;
    served.map_err(HealthError::Serve)
}

/// The endpoints of an operator in its Node's network, which has other interfaces than those of the cluster.
#[doc(hidden)]
pub struct OnNode {
    node: IpAddr,
    listeners: Vec<TcpListener>,
}

impl OnNode {
    /// Listens at the address of the `node`, where the kubelet probes, and on loopback, for `kubectl port-forward`.
    pub async fn bind(node: IpAddr, port: u16) -> Result<Self, HealthError> {
        let listeners = match TcpListener::bind((node, port)).await {
            Ok(own) => {
                let local = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
                [own].into_iter().chain(local).collect()
            }
            // Behind a NAT, a Node may report an address that it does not have.
            Err(_) => vec![bind((Ipv6Addr::UNSPECIFIED, port).into()).await?],
        };
        Ok(Self { node, listeners })
    }

    /// Serves until `shutdown`, but not to the internet, which may reach even a private address through a NAT.
    pub async fn serve(
        self,
        readiness: Readiness,
        metrics: Metrics,
        shutdown: CancellationToken,
    ) -> Result<(), HealthError> {
        let app = router(readiness, metrics);
        let is_admitted = |peer: IpAddr| peer.to_canonical() == self.node || !is_public(peer);
        let servers = self.listeners.into_iter().map(|listener| {
            listen::serve_only(listener, is_admitted, app.clone(), None, shutdown.clone())
        });
        let served = try_join_all(servers).await;
        served.map(drop).map_err(HealthError::Serve)
    }
}

fn router(readiness: Readiness, metrics: Metrics) -> Router {
    let scrapes = (metrics, Clock::system(), Arc::default());
    Router::new()
        // Any answer proves liveness: a blocked executor gives none.
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz).with_state(readiness))
        .route("/metrics", get(metrics_text).with_state(scrapes))
}

async fn readyz(State(readiness): State<Readiness>) -> (StatusCode, String) {
    let closed = readiness.closed();
    if closed.is_empty() {
        return (StatusCode::OK, "ok\n".to_owned());
    }
    let mut text = String::new();
    for name in closed {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "not ready: {name}");
    }
    (StatusCode::SERVICE_UNAVAILABLE, text)
}

/// Metrics that are on their way to clients.
struct Answer(Arc<String>);

impl AsRef<[u8]> for Answer {
    fn as_ref(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

/// The last answer, and until when it may be shared.
type Last = tokio::sync::Mutex<Option<(Weak<String>, Duration)>>;

/// Answers one request at a time, because encoding takes the CPU from reconciles, and any pod can ask. The pause comes first:
/// a client that goes away would cut a later one short.
async fn metrics_text(
    State((metrics, clock, last)): State<(Metrics, Clock, Arc<Last>)>,
) -> impl IntoResponse {
    let mut last = last.lock().await;
    tokio::time::sleep(SCRAPE_PAUSE).await;
    let now = clock.monotonic();
    let recent = last.as_ref().filter(|(_, until)| now < *until);
    let text = recent.and_then(|(text, _)| text.upgrade());
    let text = text.unwrap_or_else(|| {
        let text = Arc::new(metrics.encode());
        *last = Some((Arc::downgrade(&text), now + SHARED_FOR));
        text
    });
    let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let body = Bytes::from_owner(Answer(text));
    ([(header::CONTENT_TYPE, format)], body)
}

#[cfg(test)]
pub(crate) mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    use super::*;

    async fn served() -> (SocketAddr, CancellationToken) {
        let listener = bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = CancellationToken::new();
        let server = serve(
            listener,
            Readiness::default(),
            Metrics::default(),
            shutdown.clone(),
        );
        tokio::spawn(server);
        (address, shutdown)
    }

    /// Whether a request with this many headers, or with a head of this many bytes, is answered. Tests of bounds use it, too.
    pub async fn is_answered(headers: usize, head_bytes: Option<usize>) -> bool {
        let (address, _shutdown) = served().await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        let mut head = "GET /healthz HTTP/1.1\r\n".to_owned();
        for number in 0..headers {
            let _ = write!(head, "x-{number}: 1\r\n");
        }
        if let Some(bytes) = head_bytes {
            let name = "x-fill: ";
            let fill = bytes - head.len() - name.len() - "\r\n\r\n".len();
            let _ = write!(head, "{name}{}\r\n", "y".repeat(fill));
        }
        head += "\r\n";
        // The server may refuse the request before all of it is sent.
        let _ = stream.write_all(head.as_bytes()).await;
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        answer.starts_with(b"HTTP/1.1 200")
    }

    /// Sends part of a request, and checks that the connection is closed without an answer. Tests of bounds use it, too.
    pub async fn is_cut_off(part: &str) {
        let (address, _shutdown) = served().await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(part.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        assert!(!answer.starts_with(b"HTTP/1.1 200"));
    }

    /// Sends this many requests for metrics at once, and waits for the answers. For the tests of bounds.
    pub async fn scraped(requests: usize) {
        let router = router(Readiness::default(), Metrics::default());
        let all = (0..requests).map(|_| {
            let request = http::Request::get("/metrics").body(String::new()).unwrap();
            tower::ServiceExt::oneshot(router.clone(), request)
        });
        for answer in futures::future::join_all(all).await {
            assert_eq!(answer.unwrap().status(), StatusCode::OK);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_unread_and_recent_metrics_are_shared() {
        let metrics = Metrics::default();
        let clock = Clock::manual(jiff::Timestamp::UNIX_EPOCH);
        let state = (metrics.clone(), clock.clone(), Arc::default());
        let scrape = async || {
            metrics.event_failed();
            let answer = metrics_text(State(state.clone())).await.into_response();
            let body = axum::body::to_bytes(answer.into_body(), usize::MAX);
            body.await.unwrap()
        };
        let unread = scrape().await;
        assert_eq!(scrape().await.as_ptr(), unread.as_ptr());
        clock.advance(SHARED_FOR);
        let read = scrape().await.to_vec();
        assert_ne!(read, unread);
        assert_ne!(read, scrape().await);
    }

    #[tokio::test(start_paused = true)]
    async fn who_sends_nothing_is_cut_off() {
        for part in ["", "GET /healthz HTTP/1.1\r\nx-slow: "] {
            let began = tokio::time::Instant::now();
            is_cut_off(part).await;
            assert!(
                began.elapsed() <= Bound::HttpConnectionMilliseconds.time() * 2,
                "{:?}",
                began.elapsed()
            );
        }
    }

    #[tokio::test]
    async fn probes_are_answered_while_somebody_holds_a_thousand_connections() {
        let (address, _shutdown) = served().await;
        let mut held = Vec::new();
        for round in 0..1_000 {
            // Half of the clients stop in the middle of a header.
            if let Ok(mut stream) = TcpStream::connect(address).await {
                if round % 2 == 0 {
                    let _ = stream.write_all(b"GET /healthz HTTP/1.1\r\nx: ").await;
                }
                held.push(stream);
            }
            if round % 100 == 0 {
                assert!(
                    get_text(address, "/healthz")
                        .await
                        .starts_with("HTTP/1.1 200")
                );
            }
        }
        assert!(held.len() > 900, "{}", held.len());
        assert!(
            get_text(address, "/healthz")
                .await
                .starts_with("HTTP/1.1 200")
        );
    }

    async fn get_text(address: SocketAddr, path: &str) -> String {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn tells_health_readiness_and_metrics() {
        let listener = bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (readiness, metrics) = (Readiness::default(), Metrics::default());
        let preflight = readiness.gate("preflight");
        let caches = readiness.gate("caches");
        let shutdown = CancellationToken::new();
        let server = tokio::spawn(serve(
            listener,
            readiness,
            metrics.clone(),
            shutdown.clone(),
        ));

        assert!(
            get_text(address, "/healthz")
                .await
                .starts_with("HTTP/1.1 200")
        );
        caches.set(true);
        let not_ready = get_text(address, "/readyz").await;
        assert!(not_ready.starts_with("HTTP/1.1 503"), "{not_ready}");
        assert!(
            not_ready.ends_with("\r\n\r\nnot ready: preflight\n"),
            "{not_ready}"
        );
        preflight.set(true);
        assert!(
            get_text(address, "/readyz")
                .await
                .starts_with("HTTP/1.1 200")
        );
        metrics.membership_step("add");
        assert!(
            get_text(address, "/metrics")
                .await
                .contains("step=\"add\"} 1")
        );

        let taken = bind(address).await.expect_err("the port is in use");
        assert!(taken.to_string().contains("--health-address"), "{taken}");
        shutdown.cancel();
        server.await.unwrap().unwrap();
    }
}
