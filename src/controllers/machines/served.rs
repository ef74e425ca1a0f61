//! Finds out when served certificates expire. A renewed one may be on disk, but not in use yet.
//!
//! Reconciles wait for the answers of API servers and etcd members, because these decide when the next machine gets new files.
//! Other servers are asked in the background, by [`beside`].

mod beside;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_clients::dialer::Dialer;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{HostPort, NodeName, sha256_hex, untrusted};
use seedbed_core::rollout::{ServedCertificates, TlsServer};
use tokio::time::timeout;

use self::beside::Beside;
pub use self::beside::Port;
use crate::context::Context;
use crate::memory::Expiring;

/// A machine is asked again after this time.
const PERIOD: Duration = Duration::from_secs(3600);
/// Deadline of a handshake, including the connection.
const DEADLINE: Duration = Bound::HandshakeMilliseconds.time();
/// Ports of an etcd member, for clients and for peers.
pub const ETCD_PORTS: [(TlsServer, u16); 2] =
    [(TlsServer::Etcd, 2379), (TlsServer::EtcdPeer, 2380)];
/// Port of every kubelet.
pub const KUBELET_PORT: u16 = 10_250;

/// What is remembered of the certificates that the machines of an object serve.
#[derive(Default)]
pub struct ServedMemory {
    /// Those that reconciles wait for.
    awaited: Expiring<BTreeMap<NodeName, Served>>,
    /// All others.
    beside: Beside,
}

/// Tells one installation of a machine from another. Keeps only a hash of its ID, because a workload
/// API server can send one of any length.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation(String);

impl Installation {
    /// Takes an ID that changes when the machine is installed again, such as the UID of its Node.
    pub fn new(id: &str) -> Self {
        Self(sha256_hex(id))
    }
}

/// The certificates that a machine has served.
#[derive(Clone, Debug)]
struct Served {
    /// The machine's installation, if that was known.
    installation: Option<Installation>,
    /// When it was asked, by the monotonic clock.
    asked_at: Duration,
    /// When each certificate expires; at least one.
    expires: BTreeMap<TlsServer, Timestamp>,
}

impl Served {
    /// When the first of them expires.
    fn first(&self) -> Option<Timestamp> {
        self.expires.values().min().copied()
    }
}

/// A machine, and what to ask it.
pub struct Question<'a> {
    pub machine: &'a NodeName,
    /// Its installation, if known. A reinstalled machine has new certificates.
    pub installation: Option<Installation>,
    /// When the first of the certificates that it should serve expires.
    pub newest: Option<Timestamp>,
    /// Whether it has all of these certificates already.
    pub has_newest: bool,
    /// Ports to ask, each with the certificate of its server's CA. Empty: it is unknown whether the
    /// machine serves certificates.
    pub ports: Vec<(TlsServer, HostPort, &'a str)>,
}

/// Returns the expiry of the certificates that the machines of an object serve, as far as known. Waits for answers to the
/// `questions`, but not for the other `ports`. `kept` has earlier answers.
pub async fn expiries(
    (kind, object): (&'static str, &impl ResourceExt),
    questions: Vec<Question<'_>>,
    ports: Vec<Port<'_>>,
    kept: &ServedMemory,
    context: &Context,
) -> ServedCertificates {
    let now = context.clock.monotonic();
    let namespace = object.namespace().unwrap_or_default();
    let through = (context.dialer(), &context.load, &*namespace);
    let mut certificates = kept.beside.look(ports, (context.clock.now(), now), through);
    let known = kept.awaited.get(now, Duration::MAX);
    let known = known.unwrap_or_default();
    let asked = questions.into_iter().map(|question| {
        let before = known.get(question.machine);
        // It is about to serve other certificates: it has them already, or the old ones have expired.
        let is_changing = question.has_newest
            || before.is_some_and(|before| before.first() <= Some(context.clock.now()));
        let question = Question {
            newest: question.newest.filter(|_| is_changing),
            ..question
        };
        async move {
            Some((
                question.machine.clone(),
                served(question, before, now, &**context.dialer()).await?,
            ))
        }
    });
    let served: BTreeMap<NodeName, Served> = join_all(asked).await.into_iter().flatten().collect();
    for (machine, served) in &served {
        let machine = certificates.entry(machine.clone()).or_default();
        machine.extend(&served.expires);
    }
    kept.awaited.put(Arc::new(served), now);
    let uid = object.uid().unwrap_or_default();
    let first = first_of_each(&certificates).into_iter();
    let first = first.map(|(server, expires)| (server.as_str(), expires));
    let metrics = &context.metrics;
    metrics.served_certificates_expire(kind, &uid, first);
    certificates
}

/// The earliest expiry per kind of server, among all machines.
fn first_of_each(certificates: &ServedCertificates) -> BTreeMap<TlsServer, Timestamp> {
    let mut first = BTreeMap::new();
    for (server, expires) in certificates.values().flatten() {
        let earliest = first.entry(*server).or_insert(*expires);
        *earliest = (*earliest).min(*expires);
    }
    first
}

/// Returns what a machine serves, from `before` or by asking again. While its certificates are older
/// than `newest`, it is asked each time.
async fn served(
    question: Question<'_>,
    before: Option<&Served>,
    now: Duration,
    dialer: &dyn Dialer,
) -> Option<Served> {
    let Question {
        installation,
        newest,
        ports,
        ..
    } = question;
    let before =
        before.filter(|before| installation.is_none() || before.installation == installation);
    let is_fresh = before.is_some_and(|before| {
        let is_newest = newest.is_none_or(|newest| before.first() >= Some(newest));
        is_newest && now.saturating_sub(before.asked_at) < PERIOD
    });
    let mut expires = match is_fresh {
        true => BTreeMap::new(),
        false => shown(&ports, dialer).await,
    };
    if expires.is_empty() {
        return before.cloned();
    }
    // A port that does not answer this time keeps its earlier certificate, unless a newer one is expected.
    let had = before.into_iter().flat_map(|before| &before.expires);
    for (server, expiry) in had.filter(|(_, expiry)| newest.is_none_or(|newest| **expiry >= newest))
    {
        expires.entry(*server).or_insert(*expiry);
    }
    Some(Served {
        installation,
        asked_at: now,
        expires,
    })
}

/// Expiry of the certificates on these ports. Leaves out ports that serve no valid one.
async fn shown(
    ports: &[(TlsServer, HostPort, &str)],
    dialer: &dyn Dialer,
) -> BTreeMap<TlsServer, Timestamp> {
    let asked = ports.iter().map(|(server, at, ca_pem)| async move {
        let expires = expiry(at, Some(*ca_pem), dialer).await;
        Some((*server, expires.ok()?))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Expiry of the certificate that is served `at` a port, even if it is in the past. It has to be
/// signed by this CA; `None`: by anybody.
///
/// # Errors
/// Why no certificate was seen, for people.
async fn expiry(
    at: &HostPort,
    ca_pem: Option<&str>,
    dialer: &dyn Dialer,
) -> Result<Timestamp, String> {
    match timeout(DEADLINE, dialer.certificate_expiry(at, ca_pem)).await {
        Ok(Ok(expiry)) => Ok(expiry),
        Ok(Err(error)) => {
            let why = untrusted(&error.to_string(), Bound::RowMessage.limit());
            Err(format!("no certificate is served at {at}: {why}"))
        }
        Err(_) => Err(format!("nothing answers at {at}")),
    }
}

/// The certificate at a port, whoever has signed it. The server has shown that it has the key.
pub async fn served_by(at: &HostPort, context: &Context) -> Option<Vec<u8>> {
    let shown = context.dialer().certificate(at);
    timeout(DEADLINE, shown).await.ok()?
}

#[cfg(test)]
pub(crate) mod tests {
    use std::net::Ipv4Addr;

    use jiff::SignedDuration;
    use seedbed_clients::dialer::Network;
    use seedbed_clients::fixture::tls_server;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::crd::KeyAlgorithm;
    use seedbed_core::pki::issue::issue_ca;
    use seedbed_core::pki::{Ca, KeyPair};
    use tokio::net::TcpListener;

    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    /// Ten days ago.
    fn made() -> Timestamp {
        Clock::system().now() - SignedDuration::from_hours(240)
    }

    fn new_ca() -> KeyPair {
        issue_ca(Ca::Etcd, KeyAlgorithm::EcdsaP256, 365 * DAY, made()).unwrap()
    }

    /// A TLS server on localhost, and when its certificate expires.
    async fn server(ca: &KeyPair, validity: Duration) -> (HostPort, Timestamp) {
        let made = made();
        let at = tls_server(ca, validity, made).await;
        let expires = made.checked_add(validity).unwrap();
        (at, Timestamp::from_second(expires.as_second()).unwrap())
    }

    /// Accepts connections on localhost, and never answers.
    pub async fn silent_port() -> (TcpListener, HostPort) {
        let host = Ipv4Addr::LOCALHOST;
        let listener = TcpListener::bind((host, 0)).await.unwrap();
        let at = HostPort {
            host: host.to_string(),
            port: listener.local_addr().unwrap().port(),
        };
        (listener, at)
    }

    /// Asks a port that never answers, for the table of bounds.
    pub async fn of_a_silent_port() {
        let (_listener, at) = silent_port().await;
        let silent = expiry(&at, Some(&new_ca().certificate_pem), &Network)
            .await
            .unwrap_err();
        assert!(silent.contains("nothing answers"), "{silent}");
    }

    #[tokio::test]
    async fn what_a_port_shows_is_told_also_when_it_has_expired() {
        let (ca, other) = (new_ca(), new_ca());
        for validity in [DAY, 100 * DAY] {
            let (at, expires) = server(&ca, validity).await;
            let trusted = Some(ca.certificate_pem.as_str());
            assert_eq!(expiry(&at, trusted, &Network).await, Ok(expires));
        }
        let (at, _) = server(&ca, 100 * DAY).await;
        let other = Some(other.certificate_pem.as_str());
        let refused = expiry(&at, other, &Network).await.unwrap_err();
        assert!(refused.contains("no certificate is served"), "{refused}");
    }

    /// The owner of a workload cluster determines the UIDs of its Nodes.
    #[test]
    fn of_a_long_uid_only_a_hash_is_kept() {
        let [one, other] = ["a", "b"].map(|letter| Installation::new(&letter.repeat(1 << 20)));
        assert_ne!(one, other);
        assert_eq!(one.0.len(), 64);
    }

    /// Asking a machine takes three handshakes, and etcd logs a line about two of them.
    #[tokio::test]
    async fn a_machine_is_asked_again_after_an_hour_or_once_it_has_new_certificates() {
        let ca = new_ca();
        let (at, _) = server(&ca, 100 * DAY).await;
        let machine = "cp-1".parse().unwrap();
        let before = Served {
            installation: Some(Installation::new("a")),
            asked_at: DAY,
            expires: [(TlsServer::ApiServer, Timestamp::UNIX_EPOCH)].into(),
        };
        let soon = Duration::from_secs(1);
        for (later, installation, newest, serves, is_asked) in [
            (soon, "a", None, true, false),
            (PERIOD, "a", None, true, true),
            // It was reinstalled.
            (soon, "b", None, true, true),
            // It got new certificates.
            (soon, "a", Some(made()), true, true),
            (PERIOD, "a", None, false, false),
        ] {
            let ca_pem = ca.certificate_pem.as_str();
            let ports = serves.then(|| (TlsServer::ApiServer, at.clone(), ca_pem));
            let question = Question {
                machine: &machine,
                installation: Some(Installation::new(installation)),
                newest,
                has_newest: newest.is_some(),
                ports: Vec::from_iter(ports),
            };
            let served = served(question, Some(&before), before.asked_at + later, &Network).await;
            let was_asked = served.unwrap().expires != before.expires;
            assert_eq!(was_asked, is_asked, "{installation} after {later:?}");
        }
    }
}
