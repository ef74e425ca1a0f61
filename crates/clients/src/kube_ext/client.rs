//! The client for the seed's API server: bounded, counted, and unable to write without the lease.

use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{Method, Request, Response, StatusCode, Uri};
use kube::client::{Body, ClientBuilder};
use kube::{Client, Config};
use tower::limit::ConcurrencyLimitLayer;
use tower::{BoxError, Layer, Service};

use super::bounded::SecretsLimitLayer;
use crate::runtime::lease::{Fence, Leadership};
use crate::runtime::metrics::Metrics;

/// How long the API server may take to begin its answer. Watches are exempt: they wait for events.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// Most requests that wait for an answer at the same time. Over HTTP/1.1 each needs a connection of
/// its own, whose buffers stay in memory for another 90 seconds.
const MOST_AT_ONCE: usize = 16;
/// How long opening a connection may take. By default no other replica leads for 5 s after a write was let through.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The same for commands, which may be far from the seed, and do not connect again.
const COMMAND_CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a connection may be silent, even for a watch. The controllers end an idle watch after 125 seconds by themselves.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(150);
/// How often a command repeats a request that was refused with 429. kubectl does the same.
const RETRIES: usize = 10;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Why a request was not sent, or was given up.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// This process tried to write without leading.
    #[error("refused to send a write: this replica does not hold the lease")]
    NotLeading,
    /// The API server did not begin to answer in time.
    #[error("the API server did not answer within {0:?}")]
    NoAnswer(Duration),
}

/// A client for the lease itself and for the start-up check. The lease is renewed however much the operator reads.
pub fn unfenced(config: Config, metrics: &Metrics) -> kube::Result<Client> {
    build(config, metrics, None, CONNECT_TIMEOUT)
}

/// A client for commands, which may read all objects of a namespace at once.
#[doc(hidden)]
pub fn patient(config: Config) -> kube::Result<Client> {
    build(config, &Metrics::default(), None, COMMAND_CONNECT_TIMEOUT).map(retrying)
}

/// Repeats requests that are refused with 429, as an API server does while it fills its caches or shuts down. kube's own
/// policy also repeats 503, with which the API server reports a pod that it cannot reach, and 504, after which a write may
/// have happened.
#[doc(hidden)]
pub fn retrying(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, (head, body)) = (client.clone(), request.into_parts());
        async move {
            for _ in 0..RETRIES {
                let Some(copy) = body.try_clone() else { break };
                let answer = client.send(Request::from_parts(head.clone(), copy)).await?;
                if answer.status() != StatusCode::TOO_MANY_REQUESTS {
                    return Ok(answer);
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            client.send(Request::from_parts(head, body)).await
        }
    });
    Client::new(service, namespace)
}

/// A client whose writes fail with [`RequestError::NotLeading`] unless this process holds the
/// lease. Everything that changes objects uses it.
pub fn fenced(config: Config, metrics: &Metrics, leadership: Leadership) -> kube::Result<Client> {
    build(config, metrics, Some(leadership), CONNECT_TIMEOUT)
}

fn build(
    mut config: Config,
    metrics: &Metrics,
    leadership: Option<Leadership>,
    connect_timeout: Duration,
) -> kube::Result<Client> {
    // By default kube retries 429, 503 and 504 up to 15 times within one call, for minutes. The
    // work queue retries visibly instead.
    config.default_retry = false;
    config.cluster_url = server_url(&config);
    config.connect_timeout = Some(connect_timeout);
    // A machine that loses power closes no connection, so silence has to. It is measured from the last request.
    config.read_timeout = Some(SILENCE_TIMEOUT);
    config.reset_reader_on_write = true;
    let layer = GuardLayer {
        metrics: metrics.clone(),
        answer_timeout: ANSWER_TIMEOUT,
    };
    // The last layer is the outermost. The fence is inside the ones that make requests wait, so it
    // asks for the lease afterwards.
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&SecretsLimitLayer {
            shares_memory: leadership.is_some(),
        })
        .with_layer(&FenceLayer(leadership.map(|leadership| leadership.fence())))
        .with_layer(&layer)
        .with_layer(&ConcurrencyLimitLayer::new(MOST_AT_ONCE))
        .build())
}

/// The URL of the API server. A kubeconfig may leave out the scheme, and client-go adds it (`defaultServerUrlFor`). kube would
/// panic at the first request.
pub(super) fn server_url(config: &Config) -> Uri {
    let given = &config.cluster_url;
    let (None, Some(authority)) = (given.scheme(), given.authority()) else {
        return given.clone();
    };
    let user = &config.auth_info;
    let has_tls = config.accept_invalid_certs
        || config.root_cert.as_ref().is_some_and(|ca| !ca.is_empty())
        || user.client_certificate.is_some()
        || user.client_certificate_data.is_some();
    let scheme = if has_tls { "https" } else { "http" };
    let url = format!("{scheme}://{authority}").parse::<Uri>();
    url.unwrap_or_else(|_| given.clone())
}

/// Refuses writes right before they are sent, unless this process holds the lease; `None` refuses nothing.
/// Clients of the seed and of workload clusters have it. A connection may still have to open after the check:
/// that takes 4 s at most, and by default no other replica leads for another 5 s.
#[derive(Clone)]
pub struct FenceLayer(pub Option<Fence>);

impl<S> Layer<S> for FenceLayer {
    type Service = Fenced<S>;

    fn layer(&self, inner: S) -> Fenced<S> {
        Fenced {
            inner,
            may_write: self.0.clone(),
        }
    }
}

/// A client's service behind a [`FenceLayer`].
#[derive(Clone)]
pub struct Fenced<S> {
    inner: S,
    may_write: Option<Fence>,
}

impl<S, B> Service<Request<Body>> for Fenced<S>
where
    S: Service<Request<Body>, Response = Response<B>>,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: 'static,
{
    type Response = Response<B>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<B>, BoxError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let may_write = || self.may_write.as_ref().is_none_or(|fence| fence());
        if verb(&request).writes() && !may_write() {
            return Box::pin(async { Err(RequestError::NotLeading.into()) });
        }
        let answer = self.inner.call(request);
        Box::pin(async move { answer.await.map_err(Into::into) })
    }
}

#[derive(Clone)]
struct GuardLayer {
    metrics: Metrics,
    answer_timeout: Duration,
}

impl<S> Layer<S> for GuardLayer {
    type Service = Guard<S>;

    fn layer(&self, inner: S) -> Guard<S> {
        Guard {
            inner,
            guard: self.clone(),
        }
    }
}

struct Guard<S> {
    inner: S,
    guard: GuardLayer,
}

impl<S, B> Service<Request<Body>> for Guard<S>
where
    S: Service<Request<Body>, Response = Response<B>>,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
{
    type Response = Response<B>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<B>, BoxError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let verb = verb(&request);
        self.guard.metrics.api_request(verb.label());
        let limit = self.guard.answer_timeout;
        let answer = self.inner.call(request);
        Box::pin(async move {
            if verb == Verb::Watch {
                return answer.await.map_err(Into::into);
            }
            match tokio::time::timeout(limit, answer).await {
                Ok(answer) => answer.map_err(Into::into),
                Err(_) => Err(RequestError::NoAnswer(limit).into()),
            }
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Read,
    Watch,
    Create,
    Update,
    Patch,
    Delete,
}

impl Verb {
    fn writes(self) -> bool {
        !matches!(self, Self::Read | Self::Watch)
    }

    fn label(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
        }
    }
}

fn verb(request: &Request<Body>) -> Verb {
    match *request.method() {
        Method::GET | Method::HEAD | Method::OPTIONS => {
            let query = request.uri().query().unwrap_or_default();
            if query.split('&').any(|pair| pair == "watch=true") {
                Verb::Watch
            } else {
                Verb::Read
            }
        }
        Method::PUT => Verb::Update,
        Method::PATCH => Verb::Patch,
        Method::DELETE => Verb::Delete,
        // Unknown methods count as writes, to be on the safe side.
        _ => Verb::Create,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use k8s_openapi::api::core::v1::Secret;
    use kube::Api;
    use kube::api::{DeleteParams, Patch, PatchParams, PostParams, WatchParams};
    use seedbed_core::bounds::Bound;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::Instant;

    use super::*;
    use crate::runtime::clock::Clock;
    use crate::runtime::lease::Timings;

    /// A client over a service that answers every request after `delay` with an empty Secret.
    fn client(leadership: Option<Leadership>, metrics: &Metrics, delay: Duration) -> Client {
        let layer = GuardLayer {
            metrics: metrics.clone(),
            answer_timeout: Duration::from_secs(20),
        };
        let fence = FenceLayer(leadership.map(|leadership| leadership.fence()));
        let server = tower::service_fn(move |_: Request<Body>| async move {
            tokio::time::sleep(delay).await;
            Ok::<_, BoxError>(Response::new(Body::from(b"{\"metadata\":{}}".to_vec())))
        });
        Client::new(layer.layer(fence.layer(server)), "default")
    }

    #[tokio::test]
    async fn only_a_leader_writes_but_everybody_reads() {
        let clock = Clock::manual("2026-01-01T00:00:00Z".parse().unwrap());
        let leadership = Leadership::none(clock.clone());
        let metrics = Metrics::default();
        let client = client(Some(leadership.clone()), &metrics, Duration::ZERO);
        let api: Api<Secret> = Api::namespaced(client, "default");
        let secret = Secret::default();
        let patch = Patch::Merge(&secret);

        api.get("a").await.expect("reading needs no lease");
        let refused = [
            api.create(&PostParams::default(), &secret).await.err(),
            api.replace("a", &PostParams::default(), &secret)
                .await
                .err(),
            api.patch("a", &PatchParams::default(), &patch).await.err(),
            api.delete("a", &DeleteParams::default()).await.err(),
        ];
        for error in refused {
            let error = error.expect("a write without the lease").to_string();
            assert!(error.contains("does not hold the lease"), "{error}");
        }

        leadership.set(Some(Duration::from_secs(10)));
        api.patch("a", &PatchParams::default(), &patch)
            .await
            .expect("the leader writes");
        clock.advance(Duration::from_secs(10));
        api.patch("a", &PatchParams::default(), &patch)
            .await
            .expect_err("the term has ended");
        let text = metrics.encode();
        assert!(text.contains("seedbed_api_requests_total{verb=\"read\"} 1"));
    }

    /// The lease is checked before the connection opens.
    #[test]
    fn a_write_that_waits_for_its_connection_is_given_up_before_another_replica_leads() {
        let timings = Timings::default();
        assert!(CONNECT_TIMEOUT < timings.lease_duration - timings.renew_deadline);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_server_is_not_waited_for() {
        let client = client(None, &Metrics::default(), Duration::from_secs(3600));
        let api: Api<Secret> = Api::namespaced(client, "default");
        let error = api.get("a").await.expect_err("no answer").to_string();
        assert!(error.contains("did not answer within 20s"), "{error}");
    }

    /// Creates a Secret at a server that refuses with `code` this many times. Returns the code of the error, and the requests made.
    async fn create_against(code: u16, refusals: usize) -> (Option<u16>, usize) {
        let asked = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&asked);
        let server = tower::service_fn(move |request: Request<Body>| {
            let is_refused = counter.fetch_add(1, Ordering::Relaxed) < refusals;
            let answer = match is_refused {
                true => Response::builder().status(code).body(Body::empty()),
                false => Response::builder().status(201).body(request.into_body()),
            };
            async move { answer }
        });
        let api: Api<Secret> = Api::default_namespaced(retrying(Client::new(server, "default")));
        let failed = match api.create(&PostParams::default(), &Secret::default()).await {
            Ok(_) => None,
            Err(kube::Error::Api(status)) => Some(status.code),
            Err(error) => panic!("{error}"),
        };
        (failed, asked.load(Ordering::Relaxed))
    }

    /// An API server that has just started answers 429, "storage is (re)initializing".
    #[tokio::test(start_paused = true)]
    async fn a_command_repeats_what_was_refused_with_429() {
        assert_eq!(create_against(429, 2).await, (None, 3));
        assert_eq!(create_against(429, 99).await, (Some(429), RETRIES + 1));
        assert_eq!(create_against(504, 1).await, (Some(504), 1));
    }

    /// An API server that answers nothing by itself, and how to reach it.
    async fn listening() -> (TcpListener, Config) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        let mut config = Config::new(server.parse().unwrap());
        config.root_cert = Some(Vec::new());
        (listener, config)
    }

    /// `seedbed status` and `seedbed diff` list all objects of a kind at once, and a namespace may have thousands.
    #[tokio::test]
    async fn only_the_operator_shares_memory_between_answers() {
        let read = async |is_operator: bool| {
            let (listener, config) = listening().await;
            tokio::spawn(async move {
                let (mut asked, _) = listener.accept().await.unwrap();
                assert!(asked.read(&mut [0; 4096]).await.unwrap() > 0);
                let body = vec![b' '; Bound::SeedAnswersBytes.limit() + 1];
                let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
                // Who reads no further closes the connection.
                let _ = asked.write_all(&[head.into_bytes(), body].concat()).await;
            });
            let leadership = is_operator.then(|| Leadership::none(Clock::system()));
            let client = build(config, &Metrics::default(), leadership, CONNECT_TIMEOUT).unwrap();
            let list = "/apis/seedbed.dev/v1alpha1/namespaces/crowded/controlplanes";
            let request = Request::get(list).body(Vec::new()).unwrap();
            client.request_text(request).await
        };
        assert!(read(false).await.is_ok());
        let error = format!("{:?}", read(true).await.unwrap_err());
        assert!(error.contains("BudgetSpent"), "{error}");
    }

    /// Such as `localhost:8001`, for `kubectl proxy`.
    #[tokio::test]
    async fn a_server_without_a_scheme_is_asked() {
        let (listener, mut config) = listening().await;
        let server = listener.local_addr().unwrap().to_string();
        config.cluster_url = server.parse().unwrap();
        tokio::spawn(async move {
            let (mut asked, _) = listener.accept().await.unwrap();
            assert!(asked.read(&mut [0; 4096]).await.unwrap() > 0);
            let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
            asked.write_all(answer).await.unwrap();
        });
        let client = unfenced(config.clone(), &Metrics::default()).unwrap();
        let request = Request::get("/readyz").body(Vec::new()).unwrap();
        assert_eq!(client.request_text(request).await.unwrap(), "ok");
        config.root_cert = Some(vec![vec![0]]);
        assert_eq!(server_url(&config).scheme_str(), Some("https"));
    }

    /// If the API server's machine loses power, its watches must not hang until the operator restarts.
    #[tokio::test]
    async fn a_watch_that_never_begins_is_given_up_later_than_an_idle_one() {
        let (listener, config) = listening().await;
        let client = unfenced(config, &Metrics::default()).unwrap();
        let api: Api<Secret> = Api::namespaced(client, "default");
        let params = WatchParams::default();
        let watch = tokio::spawn(async move { api.watch(&params, "0").await.is_err() });
        let (asked, _) = listener.accept().await.unwrap();
        asked.readable().await.unwrap();
        // The request has arrived. From here on, only time passes.
        tokio::time::pause();
        let began = Instant::now();
        let failed = tokio::time::timeout(Duration::from_secs(600), watch).await;
        assert!(failed.expect("it hangs").unwrap());
        assert!(began.elapsed() > Duration::from_secs(125));
    }
}
