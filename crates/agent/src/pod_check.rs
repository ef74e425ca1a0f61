//! `seedbed pod-check`: the probe on each Node, which does what any pod does. `seedbed_core::workload::pod_check` has the design.

mod lag;

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use seedbed_core::workload::pod_check::{
    CLOSED_PORT, ECHO_PORT, Failures, PEERS, PEERS_FILE, PORT_CLOSED, PORT_OPEN, READY_PORT,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use self::lag::Lags;

/// The pause between two rounds that pass, and after one that has not.
const PERIOD: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_secs(1);
/// For one attempt. A lost packet is sent again after a second.
const PATIENCE: Duration = Duration::from_millis(1500);
/// A Service may choose a backend that has just died.
const ATTEMPTS: usize = 3;
/// More than a jumbo frame, so that a wrong MTU shows.
const ECHO_BYTES: usize = 10_000;
const CONNECTIONS: usize = 32;
/// The kubelet copies this file into the status of the pod.
const TERMINATION_LOG: &str = "/dev/termination-log";

/// Checks for ever. `name` is what to resolve.
///
/// # Errors
/// Its ports cannot be opened, or its log cannot be written.
pub async fn run(name: Option<&str>) -> io::Result<()> {
    let _echo = serve(listen(ECHO_PORT).await?);
    let _closed = serve(listen(CLOSED_PORT).await?);
    let mut lags = Lags::default();
    let variable = |name| std::env::var(name).unwrap_or_default();
    let (host, port) = (
        variable("KUBERNETES_SERVICE_HOST"),
        variable("KUBERNETES_SERVICE_PORT"),
    );
    let service = host.parse().ok().zip(port.parse().ok());
    let service = service.map(|(host, port)| SocketAddr::new(host, port));
    let (mut previous, mut reported, mut ready) = (Failures::default(), None, None);
    loop {
        let peers = std::fs::read_to_string(PEERS_FILE).unwrap_or_default();
        let peers = peers.split(' ').filter_map(|address| address.parse().ok());
        let found = round(peers.take(PEERS).collect(), ECHO_PORT, service, name).await;
        // While old Services fail, too, rounds come fast, and a new one would show nothing more.
        if !found.service {
            lags.try_newest().await;
        }
        let confirmed = Failures {
            peers: &found.peers & &previous.peers,
            service: found.service && previous.service,
            name: found.name && previous.name,
            new_service: lags.service.has_lasted(),
            new_name: lags.name.has_lasted(),
        };
        if reported.as_ref() != Some(&confirmed) {
            writeln!(io::stdout(), "{}", serde_json::to_string(&confirmed)?)?;
        }
        if confirmed != Failures::default() {
            ready = None;
        } else if ready.is_none() {
            ready = Some(serve(listen(READY_PORT).await?));
        }
        sleep(if found == Failures::default() {
            PERIOD
        } else {
            RETRY
        })
        .await;
        (previous, reported) = (found, Some(confirmed));
    }
}

async fn round(
    peers: Vec<IpAddr>,
    port: u16,
    service: Option<SocketAddr>,
    name: Option<&str>,
) -> Failures {
    let calls = peers
        .into_iter()
        .map(async |peer| fails(1, || call((peer, port).into())).await.then_some(peer));
    let service = async {
        match service {
            Some(service) => fails(ATTEMPTS, || TcpStream::connect(service)).await,
            None => false,
        }
    };
    let name = async {
        match name {
            Some(name) => fails(ATTEMPTS, || lookup_host((name, 0))).await,
            None => false,
        }
    };
    let (peers, service, name) = tokio::join!(join_all(calls), service, name);
    Failures {
        peers: peers.into_iter().flatten().collect(),
        service,
        name,
        ..Failures::default()
    }
}

/// Says in the pod's termination message whether the `probe` answers at the port that its NetworkPolicy closes.
///
/// # Errors
/// That message cannot be written.
pub async fn knock(probe: IpAddr) -> io::Result<()> {
    let is_open = stays_open((probe, CLOSED_PORT).into()).await;
    std::fs::write(
        TERMINATION_LOG,
        if is_open { PORT_OPEN } else { PORT_CLOSED },
    )
}

/// A plugin may need a moment to learn of a new pod.
async fn stays_open(port: SocketAddr) -> bool {
    for _ in 0..ATTEMPTS {
        sleep(RETRY).await;
        if fails(1, || call(port)).await {
            return false;
        }
    }
    true
}

async fn fails<T, F: Future<Output = io::Result<T>>>(
    attempts: usize,
    attempt: impl Fn() -> F,
) -> bool {
    for _ in 0..attempts {
        if matches!(timeout(PATIENCE, attempt()).await, Ok(Ok(_))) {
            return false;
        }
    }
    true
}

async fn call(peer: SocketAddr) -> io::Result<()> {
    let (mut stream, mut bytes) = (TcpStream::connect(peer).await?, vec![0; ECHO_BYTES]);
    stream.write_all(&bytes).await?;
    stream.read_exact(&mut bytes).await.map(drop)
}

async fn listen(port: u16) -> io::Result<TcpListener> {
    // The second is for a kernel without IPv6.
    let addresses: [SocketAddr; 2] = [
        (Ipv6Addr::UNSPECIFIED, port).into(),
        (Ipv4Addr::UNSPECIFIED, port).into(),
    ];
    TcpListener::bind(&addresses[..]).await
}

/// Echoes until the result is dropped.
fn serve(listener: TcpListener) -> AbortOnDropHandle<()> {
    let echo = async |mut stream: TcpStream| {
        let mut bytes = vec![0; ECHO_BYTES];
        stream.read_exact(&mut bytes).await?;
        stream.write_all(&bytes).await
    };
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            while connections.len() >= CONNECTIONS {
                connections.join_next().await;
            }
            match listener.accept().await {
                Ok((stream, _)) => drop(connections.spawn(timeout(PATIENCE, echo(stream)))),
                Err(_) => sleep(RETRY).await,
            }
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_is_open_only_if_it_echoes() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let echoing = listener.local_addr().unwrap();
        let _echo = serve(listener);
        let found = tokio::join!(
            stays_open(echoing),
            stays_open(silent.local_addr().unwrap())
        );
        assert_eq!(found, (true, false));
    }

    #[tokio::test]
    async fn a_round_names_what_does_not_answer() {
        let [echoing, silent, absent] = [1, 2, 3].map(|last| IpAddr::from([127, 0, 0, last]));
        let listener = TcpListener::bind((echoing, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let _echo = serve(listener);
        // As with a wrong MTU, it accepts the connection, and no large packet returns.
        let _silent = TcpListener::bind((silent, port)).await.unwrap();
        let at = |host| Some(SocketAddr::new(host, port));
        let found = round(vec![echoing], port, at(echoing), Some("127.0.0.1")).await;
        assert_eq!(found, Failures::default());
        let found = round(vec![echoing, silent, absent], port, at(absent), None).await;
        assert_eq!(
            (found.peers, found.service),
            ([silent, absent].into(), true)
        );
    }
}
