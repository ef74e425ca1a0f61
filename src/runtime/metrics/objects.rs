//! The series that name an object. They follow the watch, so they say what `kubectl get` says, and go when the object goes.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use crate::conditions::{QUORUM_HEALTHY, metric_labels};
use crate::crd::{ControlPlane, EtcdCluster, NodePool, RolloutPhase};

/// Name, labels besides `kind`, `namespace` and `name`, and meaning of each metric. The numbers are in the order of `Gauge`.
#[doc(hidden)]
#[rustfmt::skip]
pub const OBJECT_METRICS: [(&str, &[&str], &str); 14] = [
    ("object_machines", &[], "Machines of a ControlPlane or NodePool, without spares"),
    ("object_ready_machines", &[], "Those of them that are ready"),
    ("object_cert_not_after_seconds", &[], "Unix time at which the first stored or served certificate expires"),
    ("object_ca_not_after_seconds", &[], "Unix time at which the first CA expires"),
    ("object_reconcile_failed", &[], "1 if the last reconcile has failed, else 0"),
    ("etcd_wanted_voters", &[], "Voters that the spec asks for"),
    ("etcd_voters", &[], "Voters; absent while they are not probed"),
    ("etcd_healthy_voters", &[], "Those of them that are healthy"),
    ("etcd_fault_tolerance", &[], "Healthy voters that may fail without a loss of quorum; negative without one"),
    ("etcd_database_size_bytes", &[], "Size of the database of the member that is closest to its quota"),
    ("etcd_database_quota_bytes", &[], "Quota of that member"),
    ("object_version", &["version"], "1 for the version of Kubernetes that a ControlPlane runs"),
    ("object_rollout_phase", &["phase"], "1 for the phase of the rollout"),
    ("object_condition", &["type", "status", "reason"], "1 for each condition"),
];

/// A number about one object.
#[derive(Clone, Copy)]
pub(crate) enum Gauge {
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

/// What the stored object says.
#[derive(Debug, Default)]
pub(crate) struct Sample {
    gauges: [Option<i64>; GAUGES],
    version: Option<String>,
    phase: Option<String>,
    conditions: Vec<[&'static str; 3]>,
}

impl Sample {
    pub(crate) fn of_conditions(conditions: &[Condition]) -> Self {
        let mut conditions: Vec<_> = conditions.iter().filter_map(metric_labels).collect();
        conditions.sort_unstable();
        conditions.dedup_by_key(|labels| labels[0]);
        Self {
            conditions,
            ..Self::default()
        }
    }

    pub(crate) fn of_control_plane(object: &ControlPlane) -> Self {
        let Some(status) = &object.status else {
            return Self::default();
        };
        let mut sample = Self::of_conditions(&status.conditions)
            .in_phase(status.rollout.as_ref().map(|rollout| rollout.phase))
            .with(Gauge::Machines, status.replicas)
            .with(Gauge::ReadyMachines, status.ready_replicas);
        // Machines report it, and the encoder escapes nothing.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || ".+-".contains(c);
        let version = status.version.clone();
        sample.version = version.filter(|text| text.len() <= 63 && text.chars().all(is_plain));
        sample
    }

    pub(crate) fn of_etcd_cluster(object: &EtcdCluster) -> Self {
        let Some(status) = &object.status else {
            return Self::default();
        };
        let sample = Self::of_conditions(&status.conditions)
            .in_phase(status.rollout.as_ref().map(|rollout| rollout.phase))
            .with(Gauge::WantedVoters, Some(object.spec.size));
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

    pub(crate) fn of_node_pool(object: &NodePool) -> Self {
        let Some(status) = &object.status else {
            return Self::default();
        };
        Self::of_conditions(&status.conditions)
            .in_phase(status.rollout.as_ref().map(|rollout| rollout.phase))
            .with(Gauge::Machines, status.replicas)
            .with(Gauge::ReadyMachines, status.ready_replicas)
    }

    fn with(mut self, gauge: Gauge, value: Option<i32>) -> Self {
        self.gauges[gauge as usize] = value.map(i64::from);
        self
    }

    fn in_phase(mut self, phase: Option<RolloutPhase>) -> Self {
        self.phase = Some(format!("{:?}", phase.unwrap_or_default()));
        self
    }
}

#[derive(Debug, Default)]
struct Object {
    kind: &'static str,
    namespace: String,
    name: String,
    sample: Sample,
    /// What reconciles know, and no status has.
    measured: [Option<i64>; GAUGES],
}

impl Object {
    /// Values of the further labels, and the value, of each series of one row of [`OBJECT_METRICS`].
    fn series(&self, row: usize) -> Vec<([&str; 3], i64)> {
        let sample = &self.sample;
        match row {
            0..GAUGES => {
                let value = sample.gauges[row].or(self.measured[row]);
                value.map(|value| ([""; 3], value)).into_iter().collect()
            }
            VERSION | PHASE => {
                let text = if row == VERSION {
                    &sample.version
                } else {
                    &sample.phase
                };
                text.iter()
                    .map(|text| ([text.as_str(), "", ""], 1))
                    .collect()
            }
            _ => sample
                .conditions
                .iter()
                .map(|labels| (*labels, 1))
                .collect(),
        }
    }
}

/// All objects, by UID. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Objects(Arc<Mutex<HashMap<String, Object>>>);

impl Objects {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Object>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn seen(&self, kind: &'static str, metadata: &ObjectMeta, sample: Sample) {
        let mut objects = self.lock();
        let object = objects.entry(metadata.uid.clone().unwrap_or_default());
        let object = object.or_insert_with(|| Object {
            kind,
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
            ..Object::default()
        });
        object.sample = sample;
    }

    /// Does nothing for an object that is gone.
    pub(crate) fn set(&self, uid: &str, gauge: Gauge, value: Option<i64>) {
        if let Some(object) = self.lock().get_mut(uid) {
            object.measured[gauge as usize] = value;
        }
    }

    pub(super) fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }
}

impl Collector for Objects {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let objects = self.lock();
        let mut labels: Vec<(&str, &str)> = Vec::new();
        for (row, (name, further, help)) in OBJECT_METRICS.into_iter().enumerate() {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for object in objects.values() {
                for (values, value) in object.series(row) {
                    labels.clear();
                    labels.extend([
                        ("kind", object.kind),
                        ("namespace", object.namespace.as_str()),
                        ("name", object.name.as_str()),
                    ]);
                    labels.extend(further.iter().copied().zip(values));
                    metric.encode_family(&labels)?.encode_gauge(&value)?;
                }
            }
        }
        Ok(())
    }
}
