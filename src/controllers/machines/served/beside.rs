//! Certificates that no reconcile waits for, such as those of kubelets. Their ports are asked in the background, and a
//! later reconcile reports the answers.

use std::collections::BTreeMap;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::{self, StreamExt};
use jiff::Timestamp;
use seedbed_clients::dialer::Dialer;
use seedbed_core::domain::{HostPort, NodeName};
use seedbed_core::rollout::{ServedCertificates, TlsServer};
use tokio_util::task::AbortOnDropHandle;

use super::{Installation, PERIOD, expiry};
use crate::load::Load;

/// A port that has not answered is asked again after this time.
const RETRY: Duration = Duration::from_secs(300);
/// Ports of one object that are asked at the same time.
const AT_ONCE: usize = 8;

/// A port of a machine, and the server behind it.
pub struct Port<'a> {
    pub machine: &'a NodeName,
    pub server: TlsServer,
    pub at: HostPort,
    /// The certificate of the CA that signs for the server. `None`: any certificate is accepted,
    /// because no decision depends on it.
    pub ca_pem: Option<&'a str>,
    /// The machine's installation. `None`: the machine has not started yet, and is not asked.
    pub installation: Option<Installation>,
    /// When the certificate expires according to the status, for an operator that has not asked yet.
    pub told: Option<Timestamp>,
}

/// What is remembered of these ports.
#[derive(Default)]
pub struct Beside {
    kept: Arc<Mutex<Kept>>,
    /// The task that asks ports. There is only one at a time, and it is aborted when the object goes.
    asking: Mutex<Option<AbortOnDropHandle<()>>>,
}

type Key = (NodeName, TlsServer);
type Kept = BTreeMap<Key, Shown>;

/// A port to ask now.
struct Due {
    key: Key,
    at: HostPort,
    ca_pem: Option<String>,
}

/// What is known of a port.
struct Shown {
    /// Which installation of the machine was asked last, and when, by the monotonic clock.
    asked: Option<(Installation, Duration)>,
    /// It did not answer then.
    is_silent: bool,
    expires: Option<Timestamp>,
}

impl Shown {
    /// A port that this operator has not asked yet.
    fn by_status(expires: Option<Timestamp>) -> Self {
        Self {
            asked: None,
            is_silent: false,
            expires,
        }
    }

    fn is_due(&self, installation: &Installation, now: Duration) -> bool {
        let period = if self.is_silent { RETRY } else { PERIOD };
        self.asked
            .as_ref()
            .is_none_or(|(before, at)| before != installation || now.saturating_sub(*at) >= period)
    }

    fn note(&mut self, expires: Option<Timestamp>) {
        self.is_silent = expires.is_none();
        self.expires = expires.or(self.expires);
    }

    /// When the certificate expires, if known. Once it has expired, a silent port may have a new one.
    fn known(&self, now: Timestamp) -> Option<Timestamp> {
        self.expires
            .filter(|expires| !self.is_silent || *expires > now)
    }
}

impl Beside {
    /// Returns what is known of these ports, at a time by both clocks. Asks those that are due in the background.
    pub fn look(
        &self,
        ports: Vec<Port<'_>>,
        (now, time): (Timestamp, Duration),
        (dialer, load, namespace): (&Arc<dyn Dialer>, &Arc<Load>, &str),
    ) -> ServedCertificates {
        let (mut told, mut due) = (ServedCertificates::new(), Vec::new());
        let mut asking = lock(&self.asking);
        let may_ask = asking.as_ref().is_none_or(AbortOnDropHandle::is_finished);
        let mut kept = lock(&self.kept);
        // Forgets ports that are no longer used.
        let mut before = mem::take(&mut *kept);
        for port in ports {
            let key = (port.machine.clone(), port.server);
            let shown = before.remove(&key);
            let mut shown = shown.unwrap_or_else(|| Shown::by_status(port.told));
            if let Some(expires) = shown.known(now) {
                let machine = told.entry(port.machine.clone()).or_default();
                machine.insert(port.server, expires);
            }
            if let Some(installation) = port.installation
                && may_ask
                && shown.is_due(&installation, time)
            {
                shown.asked = Some((installation, time));
                due.push(Due {
                    key: key.clone(),
                    at: port.at,
                    ca_pem: port.ca_pem.map(str::to_owned),
                });
            }
            kept.insert(key, shown);
        }
        drop(kept);
        if !due.is_empty() {
            let (kept, load) = (Arc::clone(&self.kept), Arc::clone(load));
            let asked = tokio::spawn(ask(due, kept, Arc::clone(dialer), load, namespace.into()));
            *asking = Some(AbortOnDropHandle::new(asked));
        }
        told
    }
}

/// Asks ports, and keeps their answers.
async fn ask(
    due: Vec<Due>,
    kept: Arc<Mutex<Kept>>,
    dialer: Arc<dyn Dialer>,
    load: Arc<Load>,
    namespace: Arc<str>,
) {
    let asked = due.into_iter().map(move |Due { key, at, ca_pem }| {
        let (load, namespace) = (Arc::clone(&load), Arc::clone(&namespace));
        let dialer = Arc::clone(&dialer);
        async move {
            let _permit = load.connect(&namespace).await;
            let expires = expiry(&at, ca_pem.as_deref(), &*dialer).await;
            (key, expires.ok())
        }
    });
    let mut answers = stream::iter(asked).buffer_unordered(AT_ONCE);
    while let Some((key, expires)) = answers.next().await {
        if let Some(shown) = lock(&kept).get_mut(&key) {
            shown.note(expires);
        }
    }
}

fn lock<T>(kept: &Mutex<T>) -> MutexGuard<'_, T> {
    kept.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use seedbed_clients::dialer::Network;
    use seedbed_clients::fixture::tls_server;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::crd::KeyAlgorithm;
    use seedbed_core::pki::Ca;
    use seedbed_core::pki::issue::issue_ca;
    use tokio::io::AsyncReadExt;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::machines::served::{DEADLINE, tests::silent_port};

    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    /// Any connection has arrived by then.
    const SOON: Duration = Duration::from_millis(200);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// The kubelet of a machine, at this port.
    fn kubelet<'a>(machine: &'a NodeName, port: &HostPort, installation: &str) -> Port<'a> {
        Port {
            machine,
            server: TlsServer::Kubelet,
            at: port.clone(),
            ca_pem: None,
            installation: Some(Installation::new(installation)),
            told: Some(at(1)),
        }
    }

    fn network() -> Arc<dyn Dialer> {
        Arc::new(Network)
    }

    /// The operator does not know the CA that has signed it.
    #[tokio::test]
    async fn what_a_kubelet_shows_is_told_by_a_later_reconcile() {
        let now = at(Clock::system().now().as_second());
        let ca = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, YEAR, now).unwrap();
        let server = tls_server(&ca, YEAR, now).await;
        let (beside, machine) = (Beside::default(), "cp-1".parse::<NodeName>().unwrap());
        let (times, load) = ((now, Duration::ZERO), Arc::default());
        let look = || {
            let ports = vec![kubelet(&machine, &server, "a")];
            let told = beside.look(ports, times, (&network(), &load, "x"));
            told[&machine][&TlsServer::Kubelet]
        };
        assert_eq!(look(), at(1), "what the status says");
        let answer = async {
            while look() == at(1) {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_secs(30), answer).await.unwrap();
        assert_eq!(look(), now.checked_add(YEAR).unwrap());
        // The machine no longer has this port.
        assert!(
            beside
                .look(Vec::new(), times, (&network(), &load, "x"))
                .is_empty()
        );
    }

    /// A workload API server may claim each time that a machine was installed again.
    #[tokio::test]
    async fn a_port_is_not_asked_again_before_it_has_answered_nor_for_an_object_that_is_gone() {
        let (listener, port) = silent_port().await;
        let (beside, machine) = (Beside::default(), "w-1".parse::<NodeName>().unwrap());
        let load = Arc::default();
        for installation in ["a", "b", "c"] {
            let ports = vec![kubelet(&machine, &port, installation)];
            beside.look(ports, (at(0), Duration::ZERO), (&network(), &load, "x"));
        }
        let (mut asked, _) = listener.accept().await.unwrap();
        assert!(timeout(SOON, listener.accept()).await.is_err());
        drop(beside);
        let mut sent = Vec::new();
        let ended = timeout(DEADLINE / 2, asked.read_to_end(&mut sent));
        assert!(ended.await.is_ok());
    }

    /// Users can create any number of objects, with machines that never answer.
    #[tokio::test]
    async fn of_many_objects_few_ports_are_asked_at_the_same_time() {
        let (listener, port) = silent_port().await;
        let (load, machine) = (Arc::default(), "w-1".parse::<NodeName>().unwrap());
        let objects = [(); 3 * AT_ONCE].map(|()| Beside::default());
        for object in &objects {
            let ports = vec![kubelet(&machine, &port, "a")];
            object.look(ports, (at(0), Duration::ZERO), (&network(), &load, "x"));
        }
        let mut asked = vec![listener.accept().await.unwrap()];
        while let Ok(next) = timeout(SOON, listener.accept()).await {
            asked.push(next.unwrap());
        }
        assert!(asked.len() <= AT_ONCE, "{} at the same time", asked.len());
    }

    #[test]
    fn a_port_is_asked_once_an_hour_and_a_silent_one_more_often() {
        let mut shown = Shown::by_status(None);
        let [own, next] = ["a", "b"].map(Installation::new);
        assert!(shown.is_due(&own, Duration::ZERO));
        shown.asked = Some((own.clone(), Duration::ZERO));
        assert!(!shown.is_due(&own, RETRY), "it may still answer");
        assert!(shown.is_due(&next, RETRY), "it was installed again");
        shown.note(None);
        assert!(shown.is_due(&own, RETRY));
        shown.note(Some(at(100)));
        assert!(!shown.is_due(&own, RETRY) && shown.is_due(&own, PERIOD));
    }

    /// The status does not change because a kubelet restarts.
    #[test]
    fn a_silent_port_shows_what_it_did_until_that_has_expired() {
        let mut shown = Shown::by_status(Some(at(100)));
        assert_eq!(shown.known(at(200)), Some(at(100)), "it has expired");
        shown.note(None);
        assert_eq!(shown.known(at(50)), Some(at(100)));
        assert_eq!(shown.known(at(200)), None, "it may have another one");
    }
}
