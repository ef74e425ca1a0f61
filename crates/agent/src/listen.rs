//! HTTP servers, with the limits that all ports of Seedbed have.
//!
//! Any pod in the seed can connect to the operator, and anything on the machines' network to an
//! agent. So all input is bounded, and slow peers are cut off.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::{BoxError, Router};
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rustix::io::Errno;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::bounds::Bound;

/// Longest life of one connection: the handshake, one request and its answer.
const CONNECTION_TIMEOUT: Duration = Bound::HttpConnectionMilliseconds.time();
/// Pause after a failed `accept`: a lack of file descriptors or memory must not cause a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Gives the TLS settings for a connection. Called for each one, so that new certificates are used
/// at once. An error closes the connection.
pub type Acceptor = Arc<dyn Fn() -> Result<TlsAcceptor, BoxError> + Send + Sync>;

/// Answers one request per connection until `shutdown`. Without `tls`, it speaks plain HTTP.
///
/// # Errors
/// Connections cannot be accepted any more.
pub async fn serve(
    listener: TcpListener,
    app: Router,
    tls: Option<Acceptor>,
    shutdown: CancellationToken,
) -> std::io::Result<()> {
    serve_only(listener, |_| true, app, tls, shutdown).await
}

/// As [`serve`], but closes the connection of a peer unless it `is_admitted`.
///
/// # Errors
/// Connections cannot be accepted any more.
#[doc(hidden)]
pub async fn serve_only(
    listener: TcpListener,
    is_admitted: impl Fn(IpAddr) -> bool,
    app: Router,
    tls: Option<Acceptor>,
    shutdown: CancellationToken,
) -> std::io::Result<()> {
    let mut connections = Connections::default();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = shutdown.cancelled() => return Ok(()),
        };
        let (stream, peer) = match accepted {
            Ok((_, peer)) if !is_admitted(peer.ip()) => continue,
            Ok(accepted) => accepted,
            // The peer has gone, or there are no free file descriptors or buffers.
            Err(error) if is_passing(&error) => {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
            Err(error) => return Err(error),
        };
        let connection = tokio::spawn(connection(stream, app.clone(), tls.clone()));
        connections.add(peer.ip(), connection.abort_handle());
    }
}

/// Whether an error of `accept` is temporary, so that the socket can still be used.
fn is_passing(error: &std::io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionRefused | ConnectionReset
    ) || matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE | Errno::NOBUFS | Errno::NOMEM)
    )
}

async fn connection(stream: TcpStream, app: Router, tls: Option<Acceptor>) {
    let answering = async {
        let Some(acceptor) = tls else {
            return answer(stream, app).await;
        };
        match acceptor() {
            // A client that is refused learns why from the handshake.
            Ok(acceptor) => {
                if let Ok(stream) = acceptor.accept(stream).await {
                    answer(stream, app).await;
                }
            }
            // No more than a debug message, because anyone can cause it as often as they like.
            Err(error) => tracing::debug!(%error, "a connection cannot be encrypted"),
        }
    };
    // A peer that is cut off sees a closed connection. There is nothing else to do.
    let _ = tokio::time::timeout(CONNECTION_TIMEOUT, answering).await;
}

async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, app: Router) {
    let answering = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(CONNECTION_TIMEOUT)
        .max_headers(Bound::HttpHeaders.limit())
        .max_buf_size(Bound::HttpHeadBytes.limit())
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(app));
    // The peer sees that its connection has failed.
    let _ = answering.await;
}

/// The open connections. If there are too many, the address with the most loses its oldest one. So
/// probes get through while somebody holds connections open, even from several addresses.
#[derive(Default)]
struct Connections(VecDeque<(IpAddr, AbortHandle)>);

impl Connections {
    fn add(&mut self, peer: IpAddr, connection: AbortHandle) {
        self.0.retain(|(_, open)| !open.is_finished());
        let count = |of: IpAddr| self.0.iter().filter(|(peer, _)| *peer == of).count();
        let crowded = if count(peer) >= Bound::HttpConnectionsPerPeer.limit() {
            Some(peer)
        } else if self.0.len() >= Bound::HttpConnections.limit() {
            // Reversed, because `max_by_key` returns the last of several maxima: the address that connected first loses one.
            let peers = self.0.iter().rev().map(|(peer, _)| *peer);
            peers.max_by_key(|peer| count(*peer))
        } else {
            None
        };
        let mut peers = self.0.iter().map(|(peer, _)| Some(*peer));
        let oldest = peers.position(|peer| peer == crowded);
        if let Some((_, open)) = oldest.and_then(|index| self.0.remove(index)) {
            open.abort();
        }
        self.0.push_back((peer, connection));
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    /// Whether this many connections can be open at the same time, from one peer or from many.
    fn are_open(connections: usize, from_many: bool) -> bool {
        let executor = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        executor.block_on(async {
            let mut all = Connections::default();
            let mut tasks = Vec::new();
            for number in 0..connections {
                let task = tokio::spawn(std::future::pending::<()>());
                let number = if from_many {
                    u8::try_from(number).unwrap()
                } else {
                    1
                };
                all.add(Ipv4Addr::new(10, 0, 0, number).into(), task.abort_handle());
                tasks.push(task);
            }
            tokio::task::yield_now().await;
            tasks.iter().all(|task| !task.is_finished())
        })
    }

    #[test]
    fn connections_are_bounded() {
        Bound::HttpConnections.assert_holds(|size| are_open(size, true));
        Bound::HttpConnectionsPerPeer.assert_holds(|size| are_open(size, false));
    }

    #[test]
    fn a_lack_of_resources_does_not_end_a_server() {
        for lack in [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM] {
            assert!(is_passing(&lack.into()), "{lack}");
        }
        assert!(!is_passing(&Errno::BADF.into()));
    }

    /// An attacker on the machines' network may have several addresses.
    #[tokio::test]
    async fn who_opens_one_connection_is_not_pushed_out_by_who_opens_many() {
        let mut all = Connections::default();
        let mut open = |peer: [u8; 4]| {
            let task = tokio::spawn(std::future::pending::<()>());
            all.add(peer.into(), task.abort_handle());
            task
        };
        let operator = open([10, 0, 1, 1]);
        for peer in (0..8).cycle().take(1_000) {
            open([10, 0, 0, peer]);
        }
        tokio::task::yield_now().await;
        assert!(!operator.is_finished());
    }
}
