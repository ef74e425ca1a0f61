//! Which peers a member is connected to. etcd's API does not tell, but its metrics do.
//!
//! The gauge of connections is not enough. In a member that joined a running cluster, it can stay above 0 long after a peer is
//! gone, and for minutes if a peer hangs. So a leader must also receive data from a peer: every live one answers
//! heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::client::ClientBuilder;
use kube::config::AuthInfo;
use kube::{Client, Config};
use secrecy::SecretString;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{MemberId, untrusted};
use seedbed_core::pki::certificates_in_der;

use super::credentials::EtcdCredentials;
use super::error::{EtcdError, EtcdErrorClass};
use crate::kube_ext::bounded::AnswerLimitLayer;

/// Deadline for reading the metrics of a member.
const METRICS_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two reads of a leader's counters.
const LOOK: Duration = Duration::from_millis(250);
/// How long a leader may receive nothing from a connected peer: several heartbeats on a slow network. This is a duration, not a
/// number of reads, because it has to fit with the probe before it into the ten seconds for which answers count (A.1).
const SILENCE: Duration = Duration::from_secs(3);
/// The gauge of connections, per pair of members.
const ACTIVE_PEERS: (&str, &str) = ("etcd_network_active_peers{", "Remote=\"");
/// The counter of received bytes, per peer.
const RECEIVED: (&str, &str) = ("etcd_network_peer_received_bytes_total{", "From=\"");
/// 1 for a leader.
const IS_LEADER: &str = "etcd_server_is_leader ";

/// The peers that the member at `client_url` is connected to. If it leads, only those that it also receives data from. etcd
/// serves its metrics to every client with a valid certificate.
pub async fn active_peers(
    client_url: &str,
    credentials: &EtcdCredentials,
) -> Result<BTreeSet<MemberId>, EtcdError> {
    let client = client(client_url, credentials).map_err(|why| failed(client_url, why))?;
    let first = peers(&client, client_url).await?;
    if !first.leads {
        return Ok(first.connected);
    }
    heard(&first, || peers(&client, client_url)).await
}

/// Reads the metrics until every connected peer has sent something since the `first` read, for at most [`SILENCE`]. Returns the
/// peers that have.
async fn heard<F>(first: &Peers, read: impl Fn() -> F) -> Result<BTreeSet<MemberId>, EtcdError>
where
    F: Future<Output = Result<Peers, EtcdError>>,
{
    let all = async {
        loop {
            tokio::time::sleep(LOOK).await;
            let now = read().await?;
            let heard = now.heard_since(first);
            if heard.len() == now.connected.len() {
                return Ok::<_, EtcdError>(heard);
            }
        }
    };
    let all = tokio::time::timeout(SILENCE, all).await;
    match all {
        Ok(all) => all,
        Err(_) => Ok(read().await?.heard_since(first)),
    }
}

/// What a member's metrics say about its peers. The text is not kept, because the member decides how long it is.
struct Peers {
    leads: bool,
    connected: BTreeSet<MemberId>,
    /// Bytes received from each peer.
    received: BTreeMap<MemberId, f64>,
}

impl Peers {
    /// The connected peers that have sent something since an earlier read.
    fn heard_since(&self, earlier: &Self) -> BTreeSet<MemberId> {
        let more = |id: &&MemberId| self.received.get(id) > earlier.received.get(id);
        self.connected.iter().filter(more).copied().collect()
    }
}

async fn peers(client: &Client, client_url: &str) -> Result<Peers, EtcdError> {
    let request = http::Request::get("/metrics").body(Vec::new());
    let request = request.map_err(|error| failed(client_url, error.to_string()))?;
    let asked = tokio::time::timeout(METRICS_TIMEOUT, client.request_text(request));
    match asked.await {
        Ok(Ok(text)) => Ok(Peers {
            leads: leads(&text),
            connected: connected(&text),
            received: figures(&text, RECEIVED),
        }),
        Ok(Err(error)) => Err(failed(client_url, error.to_string())),
        Err(_) => Err(EtcdError::Timeout {
            endpoint: client_url.to_owned(),
            seconds: METRICS_TIMEOUT.as_secs(),
        }),
    }
}

fn failed(client_url: &str, message: String) -> EtcdError {
    EtcdError::Call {
        endpoint: client_url.to_owned(),
        class: EtcdErrorClass::Retry,
        message: untrusted(&message, Bound::UntrustedMessage.limit()),
    }
}

fn client(client_url: &str, credentials: &EtcdCredentials) -> Result<Client, String> {
    let url = client_url
        .parse()
        .map_err(|_| format!("{client_url} is not a URL"))?;
    let ca = certificates_in_der(&credentials.ca_pem)
        .map_err(|error| format!("the etcd CA is not PEM: {error}"))?;
    let mut config = Config::new(url);
    config.root_cert = Some(ca);
    // Includes the TLS handshake.
    config.connect_timeout = Some(METRICS_TIMEOUT);
    config.default_retry = false;
    config.auth_info = AuthInfo {
        client_certificate_data: Some(STANDARD.encode(&credentials.certificate_pem)),
        client_key_data: Some(SecretString::from(
            STANDARD.encode(credentials.key_pem.as_bytes()),
        )),
        ..AuthInfo::default()
    };
    let builder = ClientBuilder::try_from(config).map_err(|error| error.to_string())?;
    let layer = AnswerLimitLayer::new(&credentials.namespace);
    Ok(builder.with_layer(&layer).build())
}

/// The peers with at least one connection.
pub fn connected(metrics: &str) -> BTreeSet<MemberId> {
    let gauges = figures(metrics, ACTIVE_PEERS).into_iter();
    gauges
        .filter(|(_, connections)| *connections > 0.0)
        .map(|(peer, _)| peer)
        .collect()
}

/// Whether these are the metrics of a leader.
pub fn leads(metrics: &str) -> bool {
    let mut values = metrics
        .lines()
        .filter_map(|line| line.strip_prefix(IS_LEADER));
    values.next().is_some_and(|value| value.trim() == "1")
}

/// Reads a metric of peers in Prometheus' text format, by the peer ID in this label. Takes as many peers as a member may list.
fn figures(metrics: &str, (name, label): (&str, &str)) -> BTreeMap<MemberId, f64> {
    let figure = |line: &str| {
        let (labels, value) = line.strip_prefix(name)?.split_once('}')?;
        let (_, id) = labels.split_once(label)?;
        let id = id.split('"').next()?.parse().ok()?;
        Some((id, value.trim().parse().ok()?))
    };
    let figures = metrics.lines().filter_map(figure);
    figures.take(Bound::ListedMembers.limit()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const METRICS: &str = "\
        # HELP etcd_network_active_peers The current number of active peers.\n\
        # TYPE etcd_network_active_peers gauge\n\
        etcd_network_active_peers{Local=\"8e9e05c52164694d\",Remote=\"91bc3c398fb3c146\"} 2\n\
        etcd_network_active_peers{Local=\"8e9e05c52164694d\",Remote=\"fd422379fda50e48\"} 0\n\
        etcd_network_active_peers{Local=\"8e9e05c52164694d\",Remote=\"nonsense\"} 1\n\
        etcd_network_peer_received_bytes_total{From=\"91bc3c398fb3c146\"} 1.2345e+06\n\
        etcd_network_peer_sent_bytes_total{To=\"fd422379fda50e48\"} 12\n\
        etcd_server_is_leader 1\n";

    #[test]
    fn connections_are_read_from_the_metrics() {
        let peer = MemberId(0x91bc_3c39_8fb3_c146);
        assert_eq!(connected(METRICS), BTreeSet::from([peer]));
        assert_eq!(
            figures(METRICS, RECEIVED),
            BTreeMap::from([(peer, 1_234_500.0)])
        );
    }

    /// Even if it answers slowly. Otherwise the answers of all members would be too old (A.1).
    #[tokio::test(start_paused = true)]
    async fn a_leader_that_misses_a_peer_is_looked_at_for_three_seconds() {
        let (there, silent) = (MemberId(1), MemberId(2));
        let peers = |bytes: f64, of_silent: f64| Peers {
            leads: true,
            connected: BTreeSet::from([there, silent]),
            received: BTreeMap::from([(there, bytes), (silent, of_silent)]),
        };
        let first = peers(1.0, 1.0);
        let delay = Duration::from_millis(400);
        for (of_silent, expected, longest) in [
            (1.0, BTreeSet::from([there]), SILENCE + delay),
            (2.0, BTreeSet::from([there, silent]), LOOK + delay),
        ] {
            let began = tokio::time::Instant::now();
            let heard = heard(&first, || async {
                tokio::time::sleep(delay).await;
                Ok(peers(2.0, of_silent))
            });
            assert_eq!(heard.await.unwrap(), expected);
            let took = began.elapsed();
            assert!(took < longest + Duration::from_millis(50), "{took:?}");
        }
    }

    #[test]
    fn only_a_leader_says_that_it_leads() {
        assert!(leads(METRICS));
        assert!(!leads("etcd_server_is_leader 0\n"));
        assert!(!leads(""));
    }
}
