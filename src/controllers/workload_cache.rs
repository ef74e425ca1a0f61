//! Short-lived caches per workload cluster, so that the pools of one control plane share their requests: the
//! client, its last readiness, whether our RBAC is in place, pending CSRs, which pools have Nodes, and the
//! ControlPlane with its CA certificate.
//!
//! Tokens and Nodes are always read live. Approving a CSR that has changed since it was cached is a conflict.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kube::{Client, ResourceExt};
use seedbed_clients::dialer::{Dialer, Network};
use seedbed_clients::runtime::clock::Clock;
use seedbed_clients::workload::Resume;
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::sha256_hex;
use seedbed_core::pki::KeyPair;
use seedbed_core::tokens::request::Request;

use crate::memory::Expiring;

/// How long an API server counts as ready without being asked again, unless a call fails.
const READY_PERIOD: Duration = Duration::from_secs(5);
/// How long the pools of a control plane share what one of them has read.
const READ_PERIOD: Duration = Duration::from_secs(1);
/// How long our RBAC in the workload cluster counts as being in place without another check.
const RIGHTS_PERIOD: Duration = Duration::from_secs(300);
/// Once a workload cluster has stopped answering, one pool asks it per this time, until it answers again. Each such
/// request holds a permit until its deadline.
const STALL_PERIOD: Duration = Duration::from_secs(30);
/// Age at which a client is replaced. Its certificate is valid for twice as long.
const CLIENT_PERIOD: Duration = Duration::from_secs(12 * 3600);

/// Times are those of the monotonic clock.
pub struct WorkloadCache {
    /// The way to their machines.
    pub(super) dialer: Arc<dyn Dialer>,
    /// By the UID of the ControlPlane.
    workloads: Mutex<HashMap<String, Workload>>,
    /// What was read a moment ago, before the UID was known.
    clusters: Mutex<Clusters>,
    /// The etcd of the cluster that this operator runs in has answered with the ID on record.
    pub(super) knows_own_etcd: AtomicBool,
}

impl Default for WorkloadCache {
    fn default() -> Self {
        Self {
            dialer: Arc::new(Network),
            workloads: Mutex::default(),
            clusters: Mutex::default(),
            knows_own_etcd: AtomicBool::default(),
        }
    }
}

/// All that is kept of one workload cluster, so that it is forgotten as one.
#[derive(Default)]
struct Workload {
    /// The lock to hold while connecting.
    connecting: Arc<Connecting>,
    /// When it was last asked, if it has stopped answering.
    stalled: Option<Duration>,
    /// Hash of the CA's certificate, for which the rest is valid.
    ca: String,
    /// The operator's own certificate.
    identity: Arc<Expiring<KeyPair>>,
    connection: Option<Connection>,
}

impl Workload {
    /// Drops what is not valid for this CA.
    fn trust(&mut self, ca_pem: &str) {
        let ca = sha256_hex(ca_pem);
        if self.ca != ca {
            self.ca = ca;
            self.identity = Arc::default();
            self.connection = None;
        }
    }
}

/// When and why the last attempt to connect failed.
pub type Connecting = tokio::sync::Mutex<Option<(Duration, String)>>;

/// By namespace and name, with the time of the read.
type Clusters = HashMap<(String, String), (Arc<Cluster>, Duration)>;

/// A control plane, with the certificate of its CA. No key.
pub struct Cluster {
    pub control_plane: ControlPlane,
    pub ca_pem: String,
}

/// A client, and what was read through it.
struct Connection {
    client: Client,
    made: Duration,
    ready: Option<Duration>,
    rights: Option<Duration>,
    requests: Option<(Arc<Vec<Request>>, Duration)>,
    answered: Option<Duration>,
    populated: Option<(BTreeSet<String>, Duration)>,
    labelled: Option<Duration>,
    /// Where the list of requests continues, for each pool that has not reached its end.
    resume: HashMap<String, Resume>,
}

impl WorkloadCache {
    /// The operator's own certificate for a workload cluster with this CA.
    pub fn identity(&self, uid: &str, ca_pem: &str) -> Arc<Expiring<KeyPair>> {
        let mut workloads = self.lock();
        let workload = workloads.entry(uid.to_owned()).or_default();
        workload.trust(ca_pem);
        Arc::clone(&workload.identity)
    }

    /// Where the list of requests continues for a pool.
    pub fn resume(&self, uid: &str, pool: &str) -> Resume {
        let resume = self.with(uid, |kept| kept.resume.get(pool).cloned());
        resume.flatten().unwrap_or_default()
    }

    /// Keeps where the list of requests continues for a pool.
    pub fn keep_resume(&self, uid: &str, pool: &str, resume: &Resume) {
        self.with(uid, |kept| {
            if resume.is_at_the_beginning() {
                kept.resume.remove(pool);
            } else {
                kept.resume.insert(pool.to_owned(), resume.clone());
            }
        });
    }

    /// Notes that a reconcile starts asking a workload cluster.
    pub fn asking<'a>(&'a self, uid: &'a str, clock: &'a Clock) -> Asking<'a> {
        Asking {
            cache: self,
            uid,
            since: clock.monotonic(),
            clock,
        }
    }

    /// Notes that a workload cluster has stopped answering, unless it was forgotten meanwhile.
    pub fn stalls(&self, uid: &str, now: Duration) {
        if let Some(workload) = self.lock().get_mut(uid) {
            workload.stalled = Some(now);
        }
    }

    /// Notes that a workload cluster answers.
    pub fn answers(&self, uid: &str) {
        if let Some(workload) = self.lock().get_mut(uid) {
            workload.stalled = None;
        }
    }

    /// Whether a pool may ask a workload cluster now. One that has stopped answering is asked by one pool per [`STALL_PERIOD`].
    pub fn may_be_asked(&self, uid: &str, now: Duration) -> bool {
        let mut workloads = self.lock();
        let Some(workload) = workloads.get_mut(uid) else {
            return true;
        };
        let is_recent = |asked: Duration| now.saturating_sub(asked) < STALL_PERIOD;
        match workload.stalled {
            Some(asked) if is_recent(asked) => false,
            Some(_) => {
                workload.stalled = Some(now);
                true
            }
            None => true,
        }
    }

    /// The lock to hold while connecting to a workload cluster.
    pub fn connecting(&self, uid: &str) -> Arc<Connecting> {
        let mut workloads = self.lock();
        Arc::clone(&workloads.entry(uid.to_owned()).or_default().connecting)
    }

    /// The last client, and whether its API server was ready a moment ago.
    pub fn client(&self, uid: &str, now: Duration) -> Option<(Client, bool)> {
        let client = self.with(uid, |kept| {
            let is_recent = |at: Duration| now.saturating_sub(at) < READY_PERIOD;
            let usable = now.saturating_sub(kept.made) < CLIENT_PERIOD;
            usable.then(|| (kept.client.clone(), kept.ready.is_some_and(is_recent)))
        });
        client.flatten()
    }

    /// Keeps a client whose API server is ready and has a certificate of this CA, unless the workload cluster was forgotten, or
    /// somebody has replaced the CA, while it connected.
    pub fn connected(&self, uid: &str, ca_pem: &str, client: &Client, now: Duration) {
        let connection = Connection {
            client: client.clone(),
            made: now,
            ready: Some(now),
            rights: None,
            requests: None,
            answered: None,
            populated: None,
            labelled: None,
            resume: HashMap::new(),
        };
        let ca = sha256_hex(ca_pem);
        let mut workloads = self.lock();
        let workload = workloads.get_mut(uid);
        if let Some(workload) = workload.filter(|known| known.ca.is_empty() || known.ca == ca) {
            workload.ca = ca;
            workload.connection = Some(connection);
        }
    }

    /// Notes that the API server is still ready.
    pub fn is_ready(&self, uid: &str, now: Duration) {
        self.with(uid, |kept| kept.ready = Some(now));
    }

    /// Notes that a call has failed. The API server has to be ready again before it is used.
    pub fn mark_unverified(&self, uid: &str) {
        self.with(uid, |kept| {
            kept.ready = None;
            kept.requests = None;
            kept.populated = None;
        });
    }

    /// Drops the client, because it no longer reaches its API server.
    pub fn disconnected(&self, uid: &str) {
        if let Some(workload) = self.lock().get_mut(uid) {
            workload.connection = None;
        }
    }

    /// Forgets a workload cluster. Also drops the copy of its ControlPlane, with which a pool would connect again.
    pub fn forget(&self, uid: &str) {
        let is_gone = |cluster: &Cluster| cluster.control_plane.uid().as_deref() == Some(uid);
        self.clusters().retain(|_, (cluster, _)| !is_gone(cluster));
        self.lock().remove(uid);
    }

    /// The certificate requests, if they were read a moment ago.
    pub fn requests(&self, uid: &str, now: Duration) -> Option<Arc<Vec<Request>>> {
        let requests = self.with(uid, |kept| kept.requests.clone());
        let (requests, read) = requests.flatten()?;
        (now.saturating_sub(read) < READ_PERIOD).then_some(requests)
    }

    /// Keeps the requests that were listed at `asked`, unless one was answered meanwhile.
    pub fn keep_requests(&self, uid: &str, requests: &Arc<Vec<Request>>, asked: Duration) {
        self.forget_old(asked);
        self.with(uid, |kept| {
            if kept.answered.is_none_or(|answered| answered < asked) {
                kept.requests = Some((Arc::clone(requests), asked));
            }
        });
    }

    /// Notes that a request was answered, or has changed since it was read.
    pub fn answered(&self, uid: &str, now: Duration) {
        self.with(uid, |kept| {
            kept.requests = None;
            kept.answered = Some(now);
        });
    }

    /// Whether our RBAC in the workload cluster was recently in place.
    pub fn has_rights(&self, uid: &str, now: Duration) -> bool {
        let seen = self.with(uid, |kept| kept.rights).flatten();
        seen.is_some_and(|seen| now.saturating_sub(seen) < RIGHTS_PERIOD)
    }

    /// Notes that our RBAC is in place.
    pub fn keep_rights(&self, uid: &str, now: Duration) {
        self.with(uid, |kept| kept.rights = Some(now));
    }

    /// Whether Nodes carried the label of this pool a moment ago; `None` if that is unknown.
    pub fn is_populated(&self, uid: &str, pool: &str, now: Duration) -> Option<bool> {
        let populated = self.with(uid, |kept| {
            let (pools, read) = kept.populated.as_ref()?;
            (now.saturating_sub(*read) < READ_PERIOD).then(|| pools.contains(pool))
        });
        populated.flatten()
    }

    /// Keeps the pools that had Nodes at `asked`, unless a Node was labelled meanwhile.
    pub fn keep_populated(&self, uid: &str, pools: BTreeSet<String>, asked: Duration) {
        self.forget_old(asked);
        self.with(uid, |kept| {
            if kept.labelled.is_none_or(|labelled| labelled < asked) {
                kept.populated = Some((pools, asked));
            }
        });
    }

    /// Notes that a Node was labelled.
    pub fn labelled(&self, uid: &str, now: Duration) {
        self.with(uid, |kept| {
            kept.populated = None;
            kept.labelled = Some(now);
        });
    }

    /// The control plane, if it was read a moment ago.
    pub fn cluster(&self, namespace: &str, name: &str, now: Duration) -> Option<Arc<Cluster>> {
        let clusters = self.clusters();
        let (cluster, read) = clusters.get(&(namespace.to_owned(), name.to_owned()))?;
        (now.saturating_sub(*read) < READ_PERIOD).then(|| Arc::clone(cluster))
    }

    /// Keeps a control plane that was read at `asked`. If somebody has replaced its CA, a pool has to connect again: workers
    /// get no CA that the API servers do not have.
    pub fn keep_cluster(&self, namespace: &str, cluster: Arc<Cluster>, asked: Duration) {
        let uid = cluster.control_plane.uid().unwrap_or_default();
        if let Some(workload) = self.lock().get_mut(&uid) {
            workload.trust(&cluster.ca_pem);
        }
        let mut clusters = self.clusters();
        clusters.retain(|_, (_, read)| asked.saturating_sub(*read) < READ_PERIOD);
        let key = (namespace.to_owned(), cluster.control_plane.name_any());
        clusters.insert(key, (cluster, asked));
    }

    /// Frees what is too old to be used: workload clusters determine how large it is.
    fn forget_old(&self, now: Duration) {
        let is_old = |read: Duration| now.saturating_sub(read) >= READ_PERIOD;
        let mut workloads = self.lock();
        let connections = workloads.values_mut();
        for kept in connections.filter_map(|workload| workload.connection.as_mut()) {
            kept.requests.take_if(|(_, read)| is_old(*read));
            kept.populated.take_if(|(_, read)| is_old(*read));
        }
    }

    /// Reads or changes the connection to a workload cluster; `None` if there is none.
    fn with<T>(&self, uid: &str, work: impl FnOnce(&mut Connection) -> T) -> Option<T> {
        let mut workloads = self.lock();
        workloads.get_mut(uid)?.connection.as_mut().map(work)
    }

    fn clusters(&self) -> MutexGuard<'_, Clusters> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Workload>> {
        self.workloads
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// A reconcile that is asking a workload cluster. If it takes too long, the cluster has stopped
/// answering, even if the reconcile is cancelled.
pub struct Asking<'a> {
    cache: &'a WorkloadCache,
    uid: &'a str,
    since: Duration,
    clock: &'a Clock,
}

impl Asking<'_> {
    fn is_slow(&self) -> bool {
        self.clock.monotonic().saturating_sub(self.since) >= STALL_PERIOD
    }

    /// Notes that every call was answered.
    pub fn ended(&self) {
        if !self.is_slow() {
            self.cache.answers(self.uid);
        }
    }
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        if self.is_slow() {
            self.cache.stalls(self.uid, self.clock.monotonic());
        }
    }
}

#[cfg(test)]
mod tests;
