//! The series that name an object. They follow the watch, so they say what `kubectl get` says, and go when the object goes.

use std::collections::{BTreeSet, HashMap};
use std::fmt::Write as _;
use std::sync::{Mutex, MutexGuard, PoisonError};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use seedbed_core::conditions::{QUORUM_HEALTHY, metric_labels};
use seedbed_core::crd::{ControlPlane, EtcdCluster, FindingStatus, Health, NodePool, RolloutPhase};

/// Name, labels besides `kind`, `namespace` and `name`, and meaning of each metric. The numbers are in the order of `Gauge`.
#[doc(hidden)]
#[rustfmt::skip]
pub const OBJECT_METRICS: [(&str, &[&str], &str); 16] = [
    ("object_machines", &[], "Machines of a ControlPlane or NodePool, without spares"),
    ("object_ready_machines", &[], "Ready machines of a ControlPlane or NodePool"),
    ("object_cert_not_after_seconds", &[], "Unix time at which the first stored or served certificate expires"),
    ("object_ca_not_after_seconds", &[], "Unix time at which the first CA expires"),
    ("object_reconcile_failed", &[], "1 if the last reconcile has failed, else 0"),
    ("etcd_wanted_voters", &[], "Voters that the spec asks for"),
    ("etcd_voters", &[], "Voters; absent while they are not probed"),
    ("etcd_healthy_voters", &[], "Healthy voters"),
    ("etcd_fault_tolerance", &[], "Healthy voters that may fail without a loss of quorum; negative without one"),
    ("etcd_database_size_bytes", &[], "Size of the database of the member that is closest to its quota"),
    ("etcd_database_quota_bytes", &[], "Quota of that member"),
    ("object_version", &["version"], "1 for the version of Kubernetes that a ControlPlane runs"),
    ("object_rollout_phase", &["phase"], "1 for the phase of the rollout"),
    ("object_health", &["health"], "1 for `status.health`"),
    ("object_finding", &["reason", "severity", "machine"], "1 for each finding"),
    ("object_condition", &["type", "status", "reason"], "1 for each condition"),
];

/// A number about one object.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub enum Gauge {
    Machines,
    ReadyMachines,
    CertNotAfter,
    CaNotAfter,
    ReconcileFailed,
    WantedVoters,
    Voters,
    HealthyVoters,
    FaultTolerance,
    DatabaseSize,
    DatabaseQuota,
}

const GAUGES: usize = Gauge::DatabaseQuota as usize + 1;
const VERSION: usize = GAUGES;
const PHASE: usize = GAUGES + 1;
const HEALTH: usize = GAUGES + 2;
const FINDING: usize = GAUGES + 3;
/// About the size of one object's series. Reserving it saves copying megabytes while the text grows.
const BYTES_PER_OBJECT: usize = 2560;

/// What the stored object says.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Sample {
    gauges: [Option<i64>; GAUGES],
    version: Option<String>,
    phase: Option<String>,
    health: Option<String>,
    findings: BTreeSet<[String; 3]>,
    conditions: Vec<[&'static str; 3]>,
}

impl Sample {
    #[doc(hidden)]
    pub fn of_conditions(conditions: &[Condition]) -> Self {
        let mut conditions: Vec<_> = conditions.iter().filter_map(metric_labels).collect();
        conditions.sort_unstable();
        conditions.dedup_by_key(|labels| labels[0]);
        Self {
            conditions,
            ..Self::default()
        }
    }

    #[doc(hidden)]
    pub fn of_control_plane(object: &ControlPlane) -> Self {
        let Some(status) = &object.status else {
            return Self::default();
        };
        let mut sample = Self::of_conditions(&status.conditions)
            .judged(status.health, &status.findings)
            .in_phase(status.rollout.as_ref().map(|rollout| rollout.phase))
            .with(Gauge::Machines, status.replicas)
            .with(Gauge::ReadyMachines, status.ready_replicas);
        // Machines report it, and labels are not escaped.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || ".+-".contains(c);
        let version = status.version.clone();
        sample.version = version.filter(|text| text.len() <= 63 && text.chars().all(is_plain));
        sample
    }

    #[doc(hidden)]
    pub fn of_etcd_cluster(object: &EtcdCluster) -> Self {
        let Some(status) = &object.status else {
            return Self::default();
        };
        let mut sample = Self::of_conditions(&status.conditions)
            .judged(status.health, &status.findings)
            .with(Gauge::WantedVoters, Some(object.spec.size));
        // Stacked etcd has no rollout of its own.
        if let Some(rollout) = &status.rollout {
            sample = sample.in_phase(Some(rollout.phase));
        }
        // A paused cluster keeps the counts of its last probe.
        let is_probed = |labels: &[&str; 3]| labels[0] == QUORUM_HEALTHY && labels[1] != "Unknown";
        if !sample.conditions.iter().any(is_probed) {
            return sample;
        }
        let counts = status.replicas.zip(status.ready_replicas);
        let tolerance = counts.map(|(voters, healthy)| healthy.saturating_sub(voters / 2 + 1));
        sample
            .with(Gauge::Voters, status.replicas)
            .with(Gauge::HealthyVoters, status.ready_replicas)
            .with(Gauge::FaultTolerance, tolerance)
    }

    #[doc(hidden)]
    pub fn of_node_pool(object: &NodePool) -> Self {
        let Some(status) = &object.status else {
            return Self::default();
        };
        Self::of_conditions(&status.conditions)
            .judged(status.health, &status.findings)
            .in_phase(status.rollout.as_ref().map(|rollout| rollout.phase))
            .with(Gauge::Machines, status.replicas)
            .with(Gauge::ReadyMachines, status.ready_replicas)
    }

    fn with(mut self, gauge: Gauge, value: Option<i32>) -> Self {
        self.gauges[gauge as usize] = value.map(i64::from);
        self
    }

    fn judged(mut self, health: Option<Health>, findings: &[FindingStatus]) -> Self {
        // Whoever may write the status could otherwise end a label, and add series of other namespaces.
        let label = |text: &str| {
            text.replace(
                |c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c),
                "_",
            )
        };
        let labels = |finding: &FindingStatus| {
            let machine = finding.machine.as_deref().unwrap_or_default();
            [
                label(&finding.reason),
                format!("{:?}", finding.severity),
                label(machine),
            ]
        };
        self.health = health.map(|health| format!("{health:?}"));
        self.findings = findings.iter().map(labels).collect();
        self
    }

    fn in_phase(mut self, phase: Option<RolloutPhase>) -> Self {
        self.phase = Some(format!("{:?}", phase.unwrap_or_default()));
        self
    }
}

#[derive(Debug, Default)]
struct Object {
    /// `kind`, `namespace` and `name`, as each series has them.
    labels: String,
    sample: Sample,
    /// What reconciles know, and no status has.
    measured: [Option<i64>; GAUGES],
}

impl Object {
    /// Appends its series of one row of [`OBJECT_METRICS`].
    fn encode(&self, row: usize, text: &mut String) {
        let (name, further, _) = OBJECT_METRICS[row];
        let mut series = |values: &[&str], value: i64| {
            text.extend(["seedbed_", name, "{", &self.labels]);
            for (label, value) in further.iter().zip(values) {
                text.extend([",", label, "=\"", value, "\""]);
            }
            // Writing to a String cannot fail.
            let _ = writeln!(text, "}} {value}");
        };
        let sample = &self.sample;
        match row {
            0..GAUGES => {
                if let Some(value) = sample.gauges[row].or(self.measured[row]) {
                    series(&[], value);
                }
            }
            VERSION => sample.version.iter().for_each(|text| series(&[text], 1)),
            PHASE => sample.phase.iter().for_each(|text| series(&[text], 1)),
            HEALTH => sample.health.iter().for_each(|text| series(&[text], 1)),
            FINDING => sample
                .findings
                .iter()
                .for_each(|all| series(&all.each_ref().map(String::as_str), 1)),
            _ => sample.conditions.iter().for_each(|all| series(all, 1)),
        }
    }
}

/// All objects, by UID.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Objects(Mutex<HashMap<String, Object>>);

impl Objects {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Object>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    #[doc(hidden)]
    pub fn seen(&self, kind: &'static str, metadata: &ObjectMeta, sample: Sample) {
        // The API server admits no name that would have to be escaped.
        let [uid, namespace, name] = [&metadata.uid, &metadata.namespace, &metadata.name]
            .map(|text| text.as_deref().unwrap_or_default());
        let mut objects = self.lock();
        let object = objects.entry(uid.to_owned()).or_insert_with(|| Object {
            labels: format!(r#"kind="{kind}",namespace="{namespace}",name="{name}""#),
            ..Object::default()
        });
        object.sample = sample;
    }

    /// Does nothing for an object that is gone.
    #[doc(hidden)]
    pub fn set(&self, uid: &str, gauge: Gauge, value: Option<i64>) {
        if let Some(object) = self.lock().get_mut(uid) {
            object.measured[gauge as usize] = value;
        }
    }

    pub(super) fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    /// Appends all series. A registry would keep each of them as a value with labels of its own.
    pub(super) fn encode(&self, text: &mut String) {
        let objects = self.lock();
        text.reserve(objects.len() * BYTES_PER_OBJECT);
        for (row, (name, _, help)) in OBJECT_METRICS.into_iter().enumerate() {
            text.extend(["# HELP seedbed_", name, " ", help, ".\n"]);
            text.extend(["# TYPE seedbed_", name, " gauge\n"]);
            for object in objects.values() {
                object.encode(row, text);
            }
        }
    }
}
