//! The operator's Prometheus metrics. Those in this file sum up all objects, except for that of backups.

mod objects;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

#[doc(hidden)]
pub use objects::OBJECT_METRICS;
use objects::Objects;
#[doc(hidden)]
pub use objects::{Gauge as ObjectGauge, Sample};
use prometheus_client::encoding::text::{encode_eof, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;
use seedbed_core::pki::{Ca, secret_names};

/// Servers whose certificates are usually self-signed, and verified by nobody.
const UNVERIFIED: [&str; 3] = ["kubelet", "kube-controller-manager", "kube-scheduler"];

type Labels<const N: usize> = [(&'static str, &'static str); N];
/// Namespace and name.
type ObjectLabels = [(&'static str, String); 2];
/// When the first certificate of an object expires, per set of labels.
type Expiries<const N: usize> = Vec<(Labels<N>, jiff::Timestamp)>;
/// Kind of an object, and type, status and reason of its conditions.
type Conditions = (&'static str, Vec<[&'static str; 3]>);

/// All metrics. Clones share the same values.
#[derive(Clone)]
pub struct Metrics(Arc<Inner>);

struct Inner {
    /// Locked for encoding, but not for counting.
    registry: Mutex<Registry>,
    reconcile_duration: Family<Labels<1>, Histogram, fn() -> Histogram>,
    reconcile_failures: Family<Labels<3>, Counter>,
    membership_steps: Family<Labels<1>, Counter>,
    cert_not_after: FirstExpiry<1>,
    served_cert_not_after: FirstExpiry<2>,
    conditions: Family<Labels<4>, Gauge>,
    /// By the UID of their object.
    known_conditions: Mutex<HashMap<String, Conditions>>,
    last_backup: Family<ObjectLabels, Gauge>,
    /// By the UID of their EtcdCluster.
    known_backups: Mutex<HashMap<String, (ObjectLabels, jiff::Timestamp)>>,
    watch_errors: Family<Labels<1>, Counter>,
    keys_generated: Family<Labels<1>, Counter>,
    api_requests: Family<Labels<1>, Counter>,
    event_failures: Counter,
    leader: Gauge,
    objects: Objects,
}

/// When the first certificate expires, per set of labels.
#[derive(Default)]
struct FirstExpiry<const N: usize> {
    gauge: Family<Labels<N>, Gauge<f64, AtomicU64>>,
    /// Expiry times by the UID of their object.
    objects: Mutex<HashMap<String, Expiries<N>>>,
}

impl<const N: usize> FirstExpiry<N> {
    fn objects(&self) -> MutexGuard<'_, HashMap<String, Expiries<N>>> {
        let objects = self.objects.lock();
        objects.unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the gauges, and removes those of labels without certificates.
    fn set(&self) {
        let mut first: BTreeMap<Labels<N>, jiff::Timestamp> = BTreeMap::new();
        for (labels, expiry) in self.objects().values().flatten() {
            let earliest = first.entry(*labels).or_insert(*expiry);
            *earliest = (*earliest).min(*expiry);
        }
        self.gauge.clear();
        for (labels, earliest) in first {
            #[expect(
                clippy::cast_precision_loss,
                reason = "seconds fit for 285 million years"
            )]
            let seconds = earliest.as_second() as f64;
            self.gauge.get_or_create(&labels).set(seconds);
        }
    }
}

impl Default for Metrics {
    fn default() -> Self {
        let inner = Inner {
            registry: Mutex::new(Registry::with_prefix("seedbed")),
            reconcile_duration: Family::new_with_constructor(|| {
                // 1 ms to 32 s: an idle pass takes milliseconds, the deadline is a minute.
                Histogram::new(exponential_buckets(0.001, 2.0, 16))
            }),
            reconcile_failures: Family::default(),
            membership_steps: Family::default(),
            cert_not_after: FirstExpiry::default(),
            served_cert_not_after: FirstExpiry::default(),
            conditions: Family::default(),
            known_conditions: Mutex::default(),
            last_backup: Family::default(),
            known_backups: Mutex::default(),
            watch_errors: Family::default(),
            keys_generated: Family::default(),
            api_requests: Family::default(),
            event_failures: Counter::default(),
            leader: Gauge::default(),
            objects: Objects::default(),
        };
        inner.register();
        Self(Arc::new(inner))
    }
}

impl Inner {
    fn register(&self) {
        let mut registry = self.registry.lock().unwrap_or_else(PoisonError::into_inner);
        registry.register(
            "reconcile_duration_seconds",
            "Duration of reconciles in seconds, by kind",
            self.reconcile_duration.clone(),
        );
        registry.register(
            "reconcile_failures",
            "Failed reconciles, by kind, class (conflict, forbidden, transient or bug) and what failed",
            self.reconcile_failures.clone(),
        );
        registry.register(
            "membership_steps",
            "Changes of etcd members, by step (AddLearner, Promote, MoveLeader or Remove)",
            self.membership_steps.clone(),
        );
        registry.register(
            "cert_not_after_seconds",
            "Unix time at which the first certificate expires, by kind of its owner",
            self.cert_not_after.gauge.clone(),
        );
        registry.register(
            "served_cert_not_after_seconds",
            "Unix time at which the first serving certificate of a machine expires, by kind of its owner and by server",
            self.served_cert_not_after.gauge.clone(),
        );
        registry.register(
            "conditions",
            "Objects with a condition, by kind of the object, and by type, status and reason of the condition",
            self.conditions.clone(),
        );
        registry.register(
            "watch_errors",
            "Failed watches, by watched kind",
            self.watch_errors.clone(),
        );
        registry.register(
            "keys_generated",
            "Generated private keys, by algorithm",
            self.keys_generated.clone(),
        );
        registry.register(
            "api_requests",
            "Requests sent to the API server of the seed cluster, by verb",
            self.api_requests.clone(),
        );
        registry.register(
            "event_failures",
            "Events that could not be published",
            self.event_failures.clone(),
        );
        registry.register(
            "leader",
            "1 while this replica holds the Lease, else 0",
            self.leader.clone(),
        );
        registry.register(
            "last_backup_seconds",
            "Unix time of the newest complete backup in the store, or 0, by EtcdCluster with backups",
            self.last_backup.clone(),
        );
    }

    fn known_backups(&self) -> MutexGuard<'_, HashMap<String, (ObjectLabels, jiff::Timestamp)>> {
        let known = self.known_backups.lock();
        known.unwrap_or_else(PoisonError::into_inner)
    }

    fn known_conditions(&self) -> MutexGuard<'_, HashMap<String, Conditions>> {
        let known = self.known_conditions.lock();
        known.unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts the conditions of all objects anew.
    fn count_conditions(&self) {
        self.conditions.clear();
        for (kind, conditions) in self.known_conditions().values() {
            for [condition, status, reason] in conditions {
                let labels = [
                    ("kind", *kind),
                    ("type", *condition),
                    ("status", *status),
                    ("reason", *reason),
                ];
                self.conditions.get_or_create(&labels).inc();
            }
        }
    }
}

impl Metrics {
    /// Records how long one reconcile of an object of `kind` took.
    pub fn reconciled(&self, kind: &'static str, took: Duration) {
        self.0
            .reconcile_duration
            .get_or_create(&[("kind", kind)])
            .observe(took.as_secs_f64());
    }

    /// Counts a failed reconcile. `class` is the kind of error, `label` what failed.
    pub fn reconcile_failed(&self, kind: &'static str, class: &'static str, label: &'static str) {
        self.0
            .reconcile_failures
            .get_or_create(&[("kind", kind), ("class", class), ("label", label)])
            .inc();
    }

    /// Counts one change to the members of an etcd cluster.
    pub fn membership_step(&self, step: &'static str) {
        self.0
            .membership_steps
            .get_or_create(&[("step", step)])
            .inc();
    }

    /// Records when the first certificate of the object with this UID expires.
    pub fn certificates_expire(&self, kind: &'static str, uid: &str, earliest: jiff::Timestamp) {
        let mut objects = self.0.cert_not_after.objects();
        objects.insert(uid.to_owned(), vec![([("kind", kind)], earliest)]);
        drop(objects);
        self.name_first_expiry(uid);
    }

    /// Records when the first serving certificate expires on the machines of the object with this UID, for each kind of server.
    pub fn served_certificates_expire(
        &self,
        kind: &'static str,
        uid: &str,
        first: impl IntoIterator<Item = (&'static str, jiff::Timestamp)>,
    ) {
        let first = first.into_iter();
        let first =
            first.map(|(server, earliest)| ([("kind", kind), ("server", server)], earliest));
        let mut objects = self.0.served_cert_not_after.objects();
        objects.insert(uid.to_owned(), first.collect());
        drop(objects);
        self.name_first_expiry(uid);
    }

    /// Sets the object's own series to the first expiry of its stored and its served certificates.
    fn name_first_expiry(&self, uid: &str) {
        let stored = self.0.cert_not_after.objects().get(uid).cloned();
        let stored = stored.into_iter().flatten().map(|(_, expiry)| expiry);
        let served = self.0.served_cert_not_after.objects().get(uid).cloned();
        let served = served.into_iter().flatten();
        let served = served.filter(|(labels, _)| !UNVERIFIED.contains(&labels[1].1));
        let first = stored.chain(served.map(|(_, expiry)| expiry)).min();
        let first = first.map(jiff::Timestamp::as_second);
        self.0.objects.set(uid, ObjectGauge::CertNotAfter, first);
    }

    /// Records when the first CA of an object expires. `expiries` has its certificates by `<Secret>/<key>`.
    #[doc(hidden)]
    pub fn cas_expire(&self, uid: &str, name: &str, expiries: &BTreeMap<String, jiff::Timestamp>) {
        let cas = Ca::ALL.into_iter().chain([Ca::EtcdAgent]);
        let cas =
            cas.filter_map(|ca| expiries.get(&format!("{}/tls.crt", secret_names::ca(name, ca))));
        if let Some(first) = cas.min() {
            self.0
                .objects
                .set(uid, ObjectGauge::CaNotAfter, Some(first.as_second()));
        }
    }

    /// The series that name an object.
    #[doc(hidden)]
    pub fn objects(&self) -> &Objects {
        &self.0.objects
    }

    /// Records type, status and reason of each condition of the object with this UID.
    pub fn conditions(
        &self,
        kind: &'static str,
        uid: &str,
        conditions: impl IntoIterator<Item = [&'static str; 3]>,
    ) {
        let conditions = conditions.into_iter().collect();
        let mut known = self.0.known_conditions();
        known.insert(uid.to_owned(), (kind, conditions));
    }

    /// Records the time of the newest backup of the EtcdCluster with this UID. `None`: it has no backups.
    pub fn backed_up(
        &self,
        uid: &str,
        [namespace, name]: [String; 2],
        last: Option<jiff::Timestamp>,
    ) {
        let labels = [("namespace", namespace), ("name", name)];
        match last {
            Some(last) => self
                .0
                .known_backups()
                .insert(uid.to_owned(), (labels, last)),
            None => self.0.known_backups().remove(uid),
        };
    }

    /// Forgets an object that is gone.
    pub fn forget(&self, uid: &str) {
        self.0.objects.forget(uid);
        self.0.known_conditions().remove(uid);
        self.0.known_backups().remove(uid);
        self.0.cert_not_after.objects().remove(uid);
        self.0.served_cert_not_after.objects().remove(uid);
    }

    /// Counts an error of the watch on `kind`.
    pub fn watch_failed(&self, kind: &'static str) {
        self.0.watch_errors.get_or_create(&[("kind", kind)]).inc();
    }

    /// Counts keys that were generated.
    pub fn keys_generated(&self, algorithm: &'static str, count: u64) {
        self.0
            .keys_generated
            .get_or_create(&[("algorithm", algorithm)])
            .inc_by(count);
    }

    /// Counts a request to the seed's API server.
    pub fn api_request(&self, verb: &'static str) {
        self.0.api_requests.get_or_create(&[("verb", verb)]).inc();
    }

    /// Counts an event that was lost.
    pub fn event_failed(&self) {
        self.0.event_failures.inc();
    }

    /// Records whether this replica leads.
    pub fn leading(&self, leads: bool) {
        self.0.leader.set(i64::from(leads));
    }

    /// All metrics as text (OpenMetrics 1.0).
    pub fn encode(&self) -> String {
        let registry = self
            .0
            .registry
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        self.0.cert_not_after.set();
        self.0.served_cert_not_after.set();
        self.0.count_conditions();
        self.0.last_backup.clear();
        for (labels, last) in self.0.known_backups().values() {
            self.0
                .last_backup
                .get_or_create(labels)
                .set(last.as_second());
        }
        let mut text = String::new();
        // Writing to a String cannot fail. If it did, the metrics up to there would still be served.
        let encoded = encode_registry(&mut text, &registry);
        self.0.objects.encode(&mut text);
        if encoded.and(encode_eof(&mut text)).is_err() {
            tracing::error!("cannot encode the metrics");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records an expiry in one of the two metrics.
    type Note = fn(&Metrics, &'static str, &str, jiff::Timestamp);

    fn kubelets_expire(metrics: &Metrics, kind: &'static str, uid: &str, at: jiff::Timestamp) {
        metrics.served_certificates_expire(kind, uid, [("kubelet", at)]);
    }

    #[test]
    fn the_first_certificate_counts_and_an_object_that_is_gone_does_not() {
        let notes: [(&str, Note); 2] = [
            (
                "seedbed_cert_not_after_seconds{",
                Metrics::certificates_expire,
            ),
            ("seedbed_served_cert_not_after_seconds{", kubelets_expire),
        ];
        for (name, expires) in notes {
            let metrics = Metrics::default();
            let year = |year: i16| format!("{year}-01-01T00:00:00Z").parse().unwrap();
            let told = || {
                let text = metrics.encode();
                let mut lines = text.lines();
                let line = lines.find(|line| line.starts_with(name));
                line.and_then(|line| line.rsplit(' ').next())
                    .map(str::to_owned)
            };
            expires(&metrics, "ControlPlane", "a", year(2028));
            expires(&metrics, "ControlPlane", "b", year(2027));
            expires(&metrics, "ControlPlane", "c", year(2029));
            assert_eq!(told().as_deref(), Some("1798761600.0"), "2027");
            metrics.forget("b");
            assert_eq!(told().as_deref(), Some("1830297600.0"), "2028");
            expires(&metrics, "ControlPlane", "a", year(2030));
            assert_eq!(told().as_deref(), Some("1861920000.0"), "2029");
            metrics.forget("c");
            metrics.forget("a");
            assert_eq!(told(), None);
        }
    }

    #[test]
    fn objects_with_a_condition_are_counted_while_they_are_there() {
        let metrics = Metrics::default();
        let told = |count: u8| {
            let labels = r#"kind="EtcdCluster",type="Ready",status="False",reason="QuorumLost""#;
            let line = format!("seedbed_conditions{{{labels}}} {count}\n");
            metrics.encode().contains(&line)
        };
        for uid in ["a", "b", "c"] {
            metrics.conditions("EtcdCluster", uid, [["Ready", "False", "QuorumLost"]]);
        }
        assert!(told(3));
        metrics.forget("a");
        metrics.conditions("EtcdCluster", "b", [["Ready", "True", "AsDesired"]]);
        assert!(told(1));
        metrics.forget("c");
        assert!(!metrics.encode().contains("QuorumLost"));
    }

    #[test]
    fn an_object_is_named_until_it_is_gone() {
        let object: seedbed_core::crd::ControlPlane =
            crate::minimal::control_plane(serde_json::json!({
                "metadata": {"uid": "u", "namespace": "team", "name": "prod"},
                "status": {"readyReplicas": 2, "version": "v1\"} 1\nforged 1"},
            }));
        let (metrics, sample) = (Metrics::default(), Sample::of_control_plane(&object));
        metrics
            .objects()
            .seen("ControlPlane", &object.metadata, sample);
        let at = |second| jiff::Timestamp::from_second(second).unwrap();
        metrics.certificates_expire("ControlPlane", "u", at(300));
        metrics.served_certificates_expire(
            "ControlPlane",
            "u",
            [("kubelet", at(100)), ("etcd", at(200))],
        );
        let text = metrics.encode();
        for (metric, value) in [("ready_machines", 2), ("cert_not_after_seconds", 200)] {
            let labels = r#"kind="ControlPlane",namespace="team",name="prod""#;
            let line = format!("seedbed_object_{metric}{{{labels}}} {value}\n");
            assert!(text.contains(&line), "{text}");
        }
        assert!(!text.contains("forged"), "{text}");
        metrics.forget("u");
        metrics.certificates_expire("ControlPlane", "u", at(300));
        assert!(!metrics.encode().contains("\"prod\""));
    }

    /// Otherwise a kubelet's self-signed certificate would hide when an API server's expires.
    #[test]
    fn each_server_has_its_own_expiry() {
        let metrics = Metrics::default();
        let at = |second| jiff::Timestamp::from_second(second).unwrap();
        let tell = |uid: &str, first: &[(&'static str, i64)]| {
            let first = first.iter().map(|(server, second)| (*server, at(*second)));
            metrics.served_certificates_expire("ControlPlane", uid, first);
        };
        let told = || {
            let text = metrics.encode();
            let lines = text.lines();
            let lines = lines
                .filter_map(|line| line.strip_prefix("seedbed_served_cert_not_after_seconds{"));
            let mut lines: Vec<String> = lines.map(str::to_owned).collect();
            lines.sort();
            lines
        };
        tell("a", &[("kube-apiserver", 300), ("kubelet", 200)]);
        tell("b", &[("kube-apiserver", 400), ("kubelet", 100)]);
        let expected = [
            r#"kind="ControlPlane",server="kube-apiserver"} 300.0"#,
            r#"kind="ControlPlane",server="kubelet"} 100.0"#,
        ];
        assert_eq!(told(), expected);
        // The kubelet's certificate is not visible any more.
        tell("b", &[("kube-apiserver", 400)]);
        assert!(told()[1].ends_with(" 200.0"), "{:?}", told());
    }
}
