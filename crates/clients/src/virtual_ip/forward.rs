//! Forwards connections to API servers.
//!
//! The listener of the shared address is on their port. It has the more specific address, so it wins over this machine's API server. It exists whether or not the machine
//! has that address.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use seedbed_core::machine::MachinePod;
use seedbed_core::machine::virtual_ip::PORT_SHARING;
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::PERIOD;
use super::servers::Servers;
use crate::workload::client::CONNECT_TIMEOUT;

/// Most connections at a time. Further ones wait. 5,000 Nodes need about half as many.
const CONNECTIONS: usize = 32_768;
/// After so long without an answer from the other end's kernel, a connection is closed, and its client makes a new one.
const SILENCE: Duration = Duration::from_secs(20);

/// Forwards the connections of this machine for ever.
pub async fn serve_local(endpoint: SocketAddr, servers: &Servers) {
    let room = Arc::new(Semaphore::new(CONNECTIONS));
    while let Err(error) = accept(endpoint, servers, &room).await {
        tracing::warn!(%endpoint, %error, "cannot listen");
        sleep(PERIOD).await;
    }
}

/// Forwards the connections of the shared address for ever.
pub async fn serve_shared(endpoint: SocketAddr, servers: &Servers) {
    let room = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        until(|| shares_port() == Some(true)).await;
        // An API server without that argument could not start while the port is taken.
        let refuses = until(|| shares_port() == Some(false));
        tokio::select! {
            () = refuses => {}
            Err(error) = accept(endpoint, servers, &room) => {
                tracing::warn!(%endpoint, %error, "cannot listen");
                sleep(PERIOD).await;
            }
        }
    }
}

async fn until(is_so: impl Fn() -> bool) {
    while !is_so() {
        sleep(PERIOD).await;
    }
}

/// Whether this machine's API server lets others listen on its port. `None`: it is stopped for a while.
fn shares_port() -> Option<bool> {
    let manifest = fs::read_to_string(MachinePod::ApiServer.manifest()).ok()?;
    Some(manifest.contains(&format!("--{PORT_SHARING}=true")))
}

async fn accept(endpoint: SocketAddr, servers: &Servers, room: &Arc<Semaphore>) -> io::Result<()> {
    forward(listen(endpoint)?, servers, room).await;
    Ok(())
}

/// Forwards the connections to a port that is open already, for ever.
pub async fn serve(listener: TcpListener, servers: &Servers) {
    forward(listener, servers, &Arc::new(Semaphore::new(CONNECTIONS))).await;
}

async fn forward(listener: TcpListener, servers: &Servers, room: &Arc<Semaphore>) {
    while let Ok(place) = Arc::clone(room).acquire_owned().await {
        let mut client = match listener.accept().await {
            Ok((client, _)) => client,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(PERIOD / 10).await;
                continue;
            }
        };
        let chosen = servers.for_connection();
        tokio::spawn(async move {
            let _place = place;
            for (server, closed) in chosen {
                let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(server)).await;
                let Ok(Ok(mut server)) = connected else {
                    continue;
                };
                if tune(&client).and(tune(&server)).is_ok() {
                    let copying = copy_bidirectional(&mut client, &mut server);
                    closed.run_until_cancelled(copying).await;
                }
                return;
            }
        });
    }
}

fn listen(endpoint: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(endpoint), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(!endpoint.ip().is_loopback())?;
    match endpoint {
        SocketAddr::V4(_) => socket.set_freebind_v4(true)?,
        SocketAddr::V6(_) => socket.set_freebind_v6(true)?,
    }
    socket.set_nonblocking(true)?;
    socket.bind(&endpoint.into())?;
    socket.listen(4096)?;
    TcpListener::from_std(socket.into())
}

fn tune(stream: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(stream);
    let probes = TcpKeepalive::new().with_time(SILENCE / 2);
    socket.set_tcp_keepalive(&probes.with_interval(SILENCE / 4))?;
    socket.set_tcp_user_timeout(Some(SILENCE))?;
    socket.set_tcp_nodelay(true)
}
