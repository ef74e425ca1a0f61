//! Waits until static pods pass the probes of their manifests, and until the kubelet is healthy.

use std::time::Duration;

use kube::client::Body;
use kube::{Client, Config};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::bounds::Bound;
use crate::machine::{API_SERVER_PAUSE, MachinePod, PodProbe, RestartStep};

/// Interval between probes. A pod that restarts is away for longer.
const PAUSE: Duration = Duration::from_millis(500);
/// Probes without a listening pod after which its kubelet may be holding it back: one minute.
const HELD: u32 = 120;
/// How long a kubelet may take to notice a manifest. It watches the folder, and reads all manifests every 20 seconds.
pub(super) const NOTICE: Duration = Duration::from_secs(25);
/// Timeout of a connection.
const PATIENCE: Duration = Bound::ReadinessMilliseconds.time();
/// Timeout of the probe for a report, for which the operator does not wait long.
const GLANCE: Duration = Duration::from_secs(1);

/// How many successful probes make a pod count as started. The count restarts if the pod stops listening, as in a crash loop, but
/// not if a probe fails, because the machine may only be busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    /// Enough to go on with the next step.
    Answers = 1,
    /// Enough to end a change.
    Stays = 10,
}

/// State of a pod as its probe sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PodState {
    /// Nothing listens on its port.
    Gone,
    /// It listens, but its probe fails: it is starting or ending.
    Listens,
    /// Its probe succeeds.
    Answers,
}

/// Waits until a step has taken effect. Calls `free` for a pod that its kubelet may be holding back.
///
/// # Errors
/// A message that says what did not happen in time.
pub(super) async fn wait<K: Future<Output = ()>>(
    step: &RestartStep,
    probe: Option<&PodProbe>,
    proof: Proof,
    free: impl Fn() -> K,
) -> Result<(), String> {
    match probe {
        Some(probe) => {
            let gate = Gate::new(probe);
            watch(step, probe, proof, || gate.check(), free).await
        }
        None if *step == RestartStep::Pause => {
            sleep(API_SERVER_PAUSE).await;
            Ok(())
        }
        None if matches!(step, RestartStep::Write(_)) || step.readies_kubelet() => Ok(()),
        None => {
            // A patch has removed its probes, so that nothing can be checked.
            sleep(NOTICE).await;
            Ok(())
        }
    }
}

/// Waits until a pod answers whose predecessor is known to have ended.
pub(super) async fn wait_for_start(
    pod: MachinePod,
    probe: &PodProbe,
    proof: Proof,
) -> Result<(), String> {
    let gate = Gate::new(probe);
    let started = timeout(probe.start, starts(proof, || gate.check(), || async {})).await;
    started.map_err(|_| late(pod.name(), "answered", probe.start))
}

fn late(pod: &str, what: &str, limit: Duration) -> String {
    format!("{pod} has not {what} within {} s", limit.as_secs())
}

/// Whether a pod answers now.
pub(super) async fn answers(probe: &PodProbe) -> bool {
    check_once(probe).await == Some(PodState::Answers)
}

/// Whether a pod does not listen, or says that it is not ready. One that takes its time may only be busy.
pub(super) async fn is_down(probe: Option<PodProbe>) -> bool {
    let Some(probe) = probe else {
        return false;
    };
    matches!(
        check_once(&probe).await,
        Some(PodState::Gone | PodState::Listens)
    )
}

/// `None`: it has not answered yet.
async fn check_once(probe: &PodProbe) -> Option<PodState> {
    let gate = Gate::new(probe);
    timeout(GLANCE, gate.check()).await.ok()
}

async fn watch<F: Future<Output = PodState>, K: Future<Output = ()>>(
    step: &RestartStep,
    probe: &PodProbe,
    proof: Proof,
    check: impl Fn() -> F,
    free: impl Fn() -> K,
) -> Result<(), String> {
    let (pod, is_stopped) = match step {
        RestartStep::Write(_)
        | RestartStep::Fetch(_)
        | RestartStep::Installed(_)
        | RestartStep::Pause => return Ok(()),
        RestartStep::Stop(pod) => (pod.name(), true),
        RestartStep::Restart(pod) => (pod.name(), false),
        RestartStep::Kubelet { .. } => ("kubelet", false),
    };
    // systemd has stopped the old kubelet. The new one may listen before any probe has missed it.
    if !matches!(step, RestartStep::Kubelet { .. }) {
        let limit = NOTICE + probe.grace + PATIENCE;
        let ended = timeout(limit, ends(&check, is_stopped)).await;
        ended.map_err(|_| late(pod, "ended", limit))?;
    }
    if is_stopped {
        return Ok(());
    }
    let started = timeout(probe.start, starts(proof, &check, free)).await;
    started.map_err(|_| late(pod, "answered", probe.start))
}

/// Waits until the old pod has ended. One that is to restart may never end, because its new manifest may mean the same to the
/// kubelet.
async fn ends<F: Future<Output = PodState>>(check: impl Fn() -> F, is_stopped: bool) {
    let gone = async {
        while check().await != PodState::Gone {
            sleep(PAUSE).await;
        }
    };
    if is_stopped {
        return gone.await;
    }
    if timeout(NOTICE, gone).await.is_ok() {
        return;
    }
    // A pod that is ending may still listen, but answers no more.
    while check().await == PodState::Listens {
        sleep(PAUSE).await;
    }
}

async fn starts<F: Future<Output = PodState>, K: Future<Output = ()>>(
    proof: Proof,
    check: impl Fn() -> F,
    free: impl Fn() -> K,
) {
    let (mut answers, mut gone) = (0, 0);
    while answers < proof as u32 {
        sleep(PAUSE).await;
        (answers, gone) = match check().await {
            PodState::Answers => (answers + 1, 0),
            PodState::Listens => (answers, 0),
            PodState::Gone => (0, gone + 1),
        };
        if gone == HELD {
            free().await;
        }
    }
}

/// Probes a pod as its kubelet does.
struct Gate<'a> {
    probe: &'a PodProbe,
    /// `None`: the probe only connects, or there is no usable client.
    client: Option<Client>,
}

impl<'a> Gate<'a> {
    fn new(probe: &'a PodProbe) -> Self {
        Self {
            probe,
            client: client(probe),
        }
    }

    async fn check(&self) -> PodState {
        let connected = TcpStream::connect(self.probe.at.to_string());
        let connected = timeout(PATIENCE, connected).await;
        match matches!(connected, Ok(Ok(_))) {
            false => PodState::Gone,
            true if self.answers().await => PodState::Answers,
            true => PodState::Listens,
        }
    }

    /// Reads only the status of the response.
    async fn answers(&self) -> bool {
        let Some((_, path)) = &self.probe.question else {
            return true;
        };
        // Without keep-alive, because a kept connection would lead to the old pod.
        let request = http::Request::get(path.as_str()).header(http::header::CONNECTION, "close");
        let request = request.body(Body::from(Vec::new()));
        let (Some(client), Ok(request)) = (&self.client, request) else {
            return false;
        };
        let answer = timeout(self.probe.timeout, client.send(request)).await;
        let status = answer.map(|answer| answer.map(|answer| answer.status().as_u16()));
        matches!(status, Ok(Ok(200..400)))
    }
}

/// A client that, like the kubelet, verifies no certificate: some are self-signed, and others change with the pod.
fn client(probe: &PodProbe) -> Option<Client> {
    let (scheme, _) = probe.question.as_ref()?;
    let server = format!("{scheme}://{}", probe.at).parse();
    let mut config = Config::new(server.ok()?);
    config.accept_invalid_certs = true;
    config.root_cert = Some(Vec::new());
    // Includes the TLS handshake.
    config.connect_timeout = Some(probe.timeout);
    config.default_retry = false;
    Client::try_from(config).ok()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;
    use std::net::Ipv4Addr;

    use axum::Router;
    use axum::http::{HeaderMap, StatusCode, header};
    use axum::routing::get;
    use tokio::net::TcpListener;
    use tokio::time::Instant;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::domain::HostPort;
    use crate::listen;
    use crate::machine::MachinePod;

    /// Seconds until a step succeeds for an API server with these states, each for the given seconds, that answers after them.
    /// `None`: the step fails.
    async fn waited(step: &RestartStep, seen: &[(u64, PodState)]) -> Option<u64> {
        let began = Instant::now();
        let check = || {
            let mut left = began.elapsed();
            let mut seen = seen.iter();
            let now = seen.find(|(seconds, _)| {
                let lasts = Duration::from_secs(*seconds);
                let is_now = left < lasts;
                left = left.saturating_sub(lasts);
                is_now
            });
            ready(now.map_or(PodState::Answers, |(_, seen)| *seen))
        };
        let done = watch(step, &probe(), Proof::Stays, check, || ready(())).await;
        done.is_ok().then(|| began.elapsed().as_secs())
    }

    fn probe() -> PodProbe {
        PodProbe {
            at: HostPort {
                host: Ipv4Addr::LOCALHOST.to_string(),
                port: 6443,
            },
            question: None,
            timeout: Duration::from_secs(15),
            grace: Duration::from_secs(90),
            start: Duration::from_secs(250),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_pod_before_is_not_taken_for_the_new_one() {
        const FOREVER: u64 = 1 << 20;
        let restart = RestartStep::Restart(MachinePod::ApiServer);
        let stop = RestartStep::Stop(MachinePod::ApiServer);
        let ending = [(3, PodState::Answers), (15, PodState::Listens)];
        let and = |next: &[(u64, PodState)]| [&ending[..], next].concat();
        // It is down for 7 seconds, and then has to answer for a while.
        let seen = and(&[(7, PodState::Gone)]);
        assert_eq!(waited(&restart, &seen).await, Some(29));
        assert_eq!(waited(&stop, &seen).await, Some(18));
        // Its kubelet has no reason to restart it.
        assert_eq!(waited(&restart, &[]).await, Some(30));
        assert_eq!(waited(&stop, &[]).await, None);
        let kubelet = RestartStep::Kubelet { ends_pods: false };
        assert_eq!(waited(&kubelet, &[]).await, Some(5));
        // It takes more than a minute to finish its requests.
        let slow = [
            (1, PodState::Answers),
            (75, PodState::Listens),
            (5, PodState::Gone),
        ];
        assert_eq!(waited(&restart, &slow).await, Some(85));
        // Its machine is busy: it starts late, and not every answer comes in time.
        let busy = [(3, PodState::Answers), (200, PodState::Gone)];
        let late = [(1, PodState::Answers), (4, PodState::Listens)];
        let busy = [&busy[..], &late.repeat(20)].concat();
        assert!(waited(&restart, &busy).await.is_some());
        // It is in a crash loop.
        let crash = [(2, PodState::Answers), (20, PodState::Gone)];
        let crashes = crash.repeat(50);
        assert_eq!(waited(&restart, &crashes).await, None);
        let never = and(&[(FOREVER, PodState::Gone)]);
        assert_eq!(waited(&restart, &never).await, None);
    }

    /// It started while the API server was down, and ends no pod until it reaches one.
    #[tokio::test(start_paused = true)]
    async fn a_kubelet_that_holds_a_pod_back_is_noticed() {
        let restarts = Cell::new(0);
        let check = || {
            ready(match restarts.get() {
                0 => PodState::Gone,
                _ => PodState::Answers,
            })
        };
        let free = || {
            restarts.set(restarts.get() + 1);
            ready(())
        };
        let restart = RestartStep::Restart(MachinePod::ApiServer);
        assert_eq!(
            watch(&restart, &probe(), Proof::Stays, check, free).await,
            Ok(())
        );
        assert_eq!(restarts.get(), 1);
    }

    /// Otherwise a good change would be taken back because its machine is busy.
    #[tokio::test]
    async fn a_pod_has_as_long_to_answer_as_its_kubelet_gives_it() {
        let slow = || async {
            sleep(Duration::from_millis(300)).await;
            StatusCode::OK
        };
        let app = Router::new().route("/readyz", get(slow));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let shutdown = CancellationToken::new();
        tokio::spawn(listen::serve(listener, app, None, shutdown));
        for (milliseconds, seen) in [(30, PodState::Listens), (10_000, PodState::Answers)] {
            let probe = PodProbe {
                at: HostPort { port, ..probe().at },
                question: Some(("http", "/readyz".to_owned())),
                timeout: Duration::from_millis(milliseconds),
                ..probe()
            };
            assert_eq!(Gate::new(&probe).check().await, seen, "{milliseconds}");
        }
    }

    #[tokio::test]
    async fn a_pod_is_asked_for_its_status() {
        let ready = |headers: HeaderMap| async move {
            let closes = headers.get(header::CONNECTION);
            match closes.is_some_and(|sent| sent == "close") {
                true => StatusCode::OK,
                false => StatusCode::BAD_REQUEST,
            }
        };
        let app = Router::new().route("/readyz", get(ready)).route(
            "/broken",
            get(|| async { StatusCode::INTERNAL_SERVER_ERROR }),
        );
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut probe = PodProbe {
            at: HostPort {
                host: Ipv4Addr::LOCALHOST.to_string(),
                port: listener.local_addr().unwrap().port(),
            },
            question: None,
            timeout: PATIENCE,
            grace: Duration::ZERO,
            start: Duration::ZERO,
        };
        let shutdown = CancellationToken::new();
        let serving = tokio::spawn(listen::serve(listener, app, None, shutdown.clone()));
        assert_eq!(Gate::new(&probe).check().await, PodState::Answers);
        for (scheme, path, seen) in [
            ("http", "/readyz", PodState::Answers),
            ("http", "/broken", PodState::Listens),
            ("http", "/", PodState::Listens),
            ("https", "/readyz", PodState::Listens),
        ] {
            probe.question = Some((scheme, path.to_owned()));
            assert_eq!(Gate::new(&probe).check().await, seen, "{scheme} {path}");
            assert_eq!(answers(&probe).await, seen == PodState::Answers);
            assert_eq!(
                is_down(Some(probe.clone())).await,
                seen != PodState::Answers
            );
        }
        shutdown.cancel();
        serving.await.unwrap().unwrap();
        assert_eq!(Gate::new(&probe).check().await, PodState::Gone);
    }

    /// Otherwise the API server of an only machine would restart, without an approval, because it is slow.
    #[tokio::test(start_paused = true)]
    async fn a_pod_that_has_yet_to_answer_is_not_down() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let probe = PodProbe {
            at: HostPort { port, ..probe().at },
            question: Some(("http", "/readyz".to_owned())),
            ..probe()
        };
        assert!(!is_down(Some(probe.clone())).await && !answers(&probe).await);
    }
}
