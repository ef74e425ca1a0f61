//! Which API servers are ready.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use seedbed_core::domain::sha256_hex;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower::BoxError;

use super::PERIOD;
use super::health::{Health, State};
use crate::runtime::clock::Clock;
use crate::workload::{Readiness, readyz};

/// The API servers of the inventory.
pub struct Servers {
    own: IpAddr,
    /// With the hash of the kubeconfig that their clients were made from.
    listed: Mutex<(String, BTreeMap<SocketAddr, Arc<Server>>)>,
    turn: AtomicUsize,
    clock: Clock,
}

struct Server {
    client: Mutex<Client>,
    readiness: Mutex<Option<Readiness>>,
    health: Mutex<Health>,
    /// Cancelled to close its connections.
    connections: Mutex<CancellationToken>,
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Servers {
    /// No servers yet, on the machine with the address `own`.
    pub fn new(own: IpAddr) -> Self {
        Self {
            own,
            listed: Mutex::default(),
            turn: AtomicUsize::new(0),
            clock: Clock::system(),
        }
    }

    /// Watches these servers, and no others, with the credentials of a `kubeconfig`. Returns when it is time to read both again.
    pub async fn follow(&self, listed: &[SocketAddr], kubeconfig: io::Result<String>) {
        let updated = async { self.update(listed, &kubeconfig?).await };
        if let Err(error) = updated.await {
            tracing::warn!(%error, "cannot use the machine's credentials");
        }
        self.move_clients();
        sleep(PERIOD).await;
    }

    fn move_clients(&self) {
        let probed = self.that(|_| true);
        let all: Vec<Health> = probed
            .iter()
            .map(|(_, server)| *lock(&server.health))
            .collect();
        for ((_, server), health) in probed.iter().zip(&all) {
            if health.loses_clients(&all, self.clock.monotonic()) {
                std::mem::take(&mut *lock(&server.connections)).cancel();
            }
        }
    }

    async fn update(&self, listed: &[SocketAddr], kubeconfig: &str) -> Result<(), BoxError> {
        let hash = sha256_hex(kubeconfig);
        let is_known =
            |known: &(String, BTreeMap<_, _>)| known.0 == hash && known.1.keys().eq(listed);
        if is_known(&lock(&self.listed)) {
            return Ok(());
        }
        // The parser's error could quote a key.
        let parsed = Kubeconfig::from_yaml(kubeconfig).map_err(|_| "it is no kubeconfig")?;
        let config = Config::from_custom_kubeconfig(parsed, &KubeConfigOptions::default()).await?;
        let (known, servers) = &mut *lock(&self.listed);
        // If all servers are replaced at once, the old ones serve until a new one does.
        let is_ready = |server: &Server| {
            lock(&server.readiness)
                .as_ref()
                .is_some_and(Readiness::is_ready)
        };
        let are_needed = !listed
            .iter()
            .filter_map(|address| servers.get(address))
            .any(|it| is_ready(it));
        servers
            .retain(|address, server| listed.contains(address) || (are_needed && is_ready(server)));
        for address in listed {
            let mut config = config.clone();
            config.cluster_url = format!("https://{address}").parse()?;
            (config.proxy_url, config.default_retry) = (None, false);
            let client = Client::try_from(config)?;
            match servers.get(address) {
                Some(server) => *lock(&server.client) = client,
                None => drop(servers.insert(
                    *address,
                    Server::watched(*address, client, self.clock.clone()),
                )),
            }
        }
        *known = hash;
        Ok(())
    }

    /// Where to send a new connection, in this order, each with the signal to close it. Ready servers take turns. Without any,
    /// those that answer at all are left, which people need for repairs. One that shuts down comes last.
    pub fn for_connection(&self) -> Vec<(SocketAddr, CancellationToken)> {
        let mut chosen = self.that(Readiness::is_ready);
        if chosen.is_empty() {
            chosen = self.that(|readiness| matches!(readiness, Readiness::NotReady(_)));
        }
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let first = turn.checked_rem(chosen.len()).unwrap_or_default();
        chosen.rotate_left(first);
        chosen.sort_by_key(|(_, server)| lock(&server.health).is_shutting_down());
        let chosen = chosen.into_iter();
        let with_signal = chosen.map(|(at, server)| (at, lock(&server.connections).clone()));
        with_signal.collect()
    }

    /// A client that sends each request to a server that is ready. It prefers this machine's, which does not fail alone.
    pub fn client(self: &Arc<Self>) -> Client {
        let servers = Arc::clone(self);
        let service = tower::service_fn(move |request| {
            let ready = servers.that(Readiness::is_ready).into_iter();
            let chosen = ready.min_by_key(|(at, _)| at.ip() != servers.own);
            let client = chosen.map(|(_, server)| lock(&server.client).clone());
            async move {
                let client = client.ok_or("no API server is ready")?;
                Ok::<_, BoxError>(client.send(request).await?)
            }
        });
        Client::new(service, "kube-system")
    }

    fn that(&self, counts: impl Fn(&Readiness) -> bool) -> Vec<(SocketAddr, Arc<Server>)> {
        let listed = lock(&self.listed);
        let servers = listed.1.iter();
        let chosen =
            servers.filter(|(_, server)| lock(&server.readiness).as_ref().is_some_and(&counts));
        chosen
            .map(|(at, server)| (*at, Arc::clone(server)))
            .collect()
    }
}

impl Server {
    /// A server that is asked for as long as it is listed. Each has a task of its own, so that a silent one delays no other.
    fn watched(address: SocketAddr, client: Client, clock: Clock) -> Arc<Self> {
        let server = Arc::new(Self {
            client: Mutex::new(client),
            readiness: Mutex::default(),
            health: Mutex::default(),
            connections: Mutex::default(),
        });
        let listed = Arc::downgrade(&server);
        tokio::spawn(async move {
            while let Some(server) = listed.upgrade() {
                let client = lock(&server.client).clone();
                let (readiness, state) = tokio::select! {
                    probed = probe(address, &client) => probed,
                    () = is_off(address) => (Readiness::Unreachable("its machine is off".to_owned()), State::Off),
                };
                lock(&server.health).note(state, clock.monotonic());
                let before = lock(&server.readiness).replace(readiness.clone());
                if before.is_none_or(|before| before.is_ready() != readiness.is_ready()) {
                    tracing::info!(%address, ?readiness, "API server");
                }
                drop(server);
                sleep(PERIOD).await;
            }
        });
        server
    }
}

async fn probe(address: SocketAddr, client: &Client) -> (Readiness, State) {
    let readiness = readyz(client).await;
    let state = match &readiness {
        Readiness::Ready => State::Ready,
        // This names the first check that fails, and `shutdown` is the last of all.
        Readiness::NotReady(check) if check.starts_with("[-]shutdown") => State::ShuttingDown,
        // Without a shutdown delay, it closes its port first.
        Readiness::Unreachable(_) => match TcpStream::connect(address).await {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => State::ShuttingDown,
            _ => State::Failing,
        },
        Readiness::NotReady(_) | Readiness::OtherCluster => State::Failing,
    };
    (readiness, state)
}

/// Returns if the kernel of a server that is slow to answer gives no answer either. However busy that is, it accepts or refuses a
/// connection, and the time allows for one lost packet.
async fn is_off(server: SocketAddr) {
    loop {
        sleep(PERIOD).await;
        match timeout(2 * PERIOD, TcpStream::connect(server)).await {
            Ok(Err(error)) if error.kind() == ErrorKind::HostUnreachable => return,
            Err(_) => return,
            Ok(_) => {}
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        lock(&self.connections).cancel();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// While etcd stalls, its check is the first that fails on every API server.
    #[tokio::test]
    async fn a_server_that_shuts_down_gets_no_new_connection_while_etcd_stalls() {
        let servers = Servers::new([127, 0, 0, 1].into());
        for (port, before) in [(1, State::ShuttingDown), (2, State::Ready)] {
            let mut health = Health::default();
            health.note(before, Duration::ZERO);
            health.note(State::Failing, PERIOD);
            let unused = tower_test::mock::pair::<_, http::Response<kube::client::Body>>().0;
            let server = Server {
                client: Mutex::new(Client::new(unused, "")),
                readiness: Mutex::new(Some(Readiness::NotReady("[-]etcd failed".to_owned()))),
                health: Mutex::new(health),
                connections: Mutex::default(),
            };
            let address = SocketAddr::new(servers.own, port);
            lock(&servers.listed).1.insert(address, Arc::new(server));
        }
        let firsts = [(); 2].map(|()| servers.for_connection()[0].0.port());
        assert_eq!(firsts, [2, 2]);
    }
}
