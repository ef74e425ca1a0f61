//! TCP proxies. [`Proxy`] runs on a machine, between the operator and etcd's client port, and can delay and drop replies.
//! [`Late`] runs in front of the seed's API server and delays watches. Everything is encrypted end to end, so they cannot read
//! it.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Result;
use testbed::netns::Background;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::etcd_live::host::Host;

const PORT: u16 = 12379;
const BUFFER: usize = 64 * 1024;

/// A running proxy for connections from one address; ends when dropped.
pub struct Proxy {
    control: Arc<Control>,
    _forwarding: Background,
}

#[derive(Default)]
struct Control {
    delay_ms: AtomicU64,
    lose: AtomicBool,
}

impl Proxy {
    /// Starts a proxy between `client` and the etcd of `host`. It forwards everything at first.
    pub fn start(host: &Host, client: Ipv4Addr) -> Result<Self> {
        let control = Arc::<Control>::default();
        let etcd = SocketAddr::from((host.address(), 2379));
        let shared = Arc::clone(&control);
        let (up, standing) = std::sync::mpsc::channel();
        let forwarding = Background::start(
            &host.netns(),
            async move || {
                let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
                up.send(())?;
                serve(listener, etcd, shared).await
            },
            |error| testbed::progress::say(&format!("a proxy ended: {error:#}")),
        );
        standing.recv()?;
        host.redirect(client, PORT)?;
        Ok(Self {
            control,
            _forwarding: forwarding,
        })
    }

    /// Delays every reply by this time.
    pub fn delay(&self, by: Duration) {
        let millis = u64::try_from(by.as_millis()).unwrap_or(u64::MAX);
        self.control.delay_ms.store(millis, Ordering::SeqCst);
    }

    /// Whether to drop replies, including delayed ones, and close their connections.
    pub fn lose(&self, lose: bool) {
        self.control.lose.store(lose, Ordering::SeqCst);
    }
}

/// A proxy in front of an API server that delays watch events. What comes more than [`REPLY_TIMEOUT`] after the last request
/// of a connection is an event. kube-rs uses HTTP/1.1, so each watch has its own connection.
pub struct Late {
    address: SocketAddr,
    held: Arc<AtomicU64>,
    task: tokio::task::JoinHandle<()>,
}

/// How long the operator waits for a reply. With a shorter time, slow replies of a busy API server would count as events.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(20);

impl Late {
    /// Listens in the network namespace of this thread.
    pub async fn start(server: SocketAddr, by: Duration) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (address, held) = (listener.local_addr()?, Arc::<AtomicU64>::default());
        let count = Arc::clone(&held);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let count = Arc::clone(&count);
                tokio::spawn(async move {
                    // An error of either side ends the connection, as it should.
                    let _ = late(client, server, by, &count).await;
                });
            }
        });
        Ok(Self {
            address,
            held,
            task,
        })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Number of delayed pieces so far.
    pub fn held(&self) -> u64 {
        self.held.load(Ordering::SeqCst)
    }
}

impl Drop for Late {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn late(client: TcpStream, server: SocketAddr, by: Duration, held: &AtomicU64) -> Result<()> {
    let server = TcpStream::connect(server).await?;
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let (asking, asked) = tokio::sync::watch::channel(Instant::now());
    let (queue, mut queued) = tokio::sync::mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    let there = async {
        let mut bytes = vec![0; BUFFER];
        loop {
            let count = from_client.read(&mut bytes).await?;
            if count == 0 {
                return anyhow::Ok(());
            }
            asking.send_replace(Instant::now());
            to_server.write_all(&bytes[..count]).await?;
        }
    };
    let back = async {
        let mut bytes = vec![0; BUFFER];
        loop {
            let count = from_server.read(&mut bytes).await?;
            if count == 0 {
                return anyhow::Ok(());
            }
            let unasked = asked.borrow().elapsed() > REPLY_TIMEOUT;
            held.fetch_add(u64::from(unasked), Ordering::SeqCst);
            let wait = if unasked { by } else { Duration::ZERO };
            queue.send((Instant::now() + wait, bytes[..count].to_vec()))?;
        }
    };
    let deliver = async {
        while let Some((at, bytes)) = queued.recv().await {
            tokio::time::sleep_until(at.into()).await;
            to_client.write_all(&bytes).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        ended = there => ended,
        ended = back => ended,
        ended = deliver => ended,
    }
}

async fn serve(listener: TcpListener, etcd: SocketAddr, control: Arc<Control>) -> Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        let control = Arc::clone(&control);
        tokio::spawn(async move {
            // An error of either side ends the connection, as it should.
            let _ = forward(client, etcd, &control).await;
        });
    }
}

async fn forward(client: TcpStream, etcd: SocketAddr, control: &Control) -> Result<()> {
    let server = TcpStream::connect(etcd).await?;
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let there = async {
        tokio::io::copy(&mut from_client, &mut to_server).await?;
        anyhow::Ok(())
    };
    let back = async {
        let mut bytes = vec![0; BUFFER];
        loop {
            let count = from_server.read(&mut bytes).await?;
            if count == 0 {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(
                control.delay_ms.load(Ordering::SeqCst),
            ))
            .await;
            if control.lose.load(Ordering::SeqCst) {
                anyhow::bail!("lost");
            }
            to_client.write_all(&bytes[..count]).await?;
        }
    };
    tokio::select! {
        ended = there => ended,
        ended = back => ended,
    }
}
