//! Backups of etcd, with the keys that make them usable.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// Backups of etcd with the cluster's keys, specs and ledger. Set at most one of `machines`, `s3` and `volume`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_store())]
pub struct Backup {
    /// Take none, and upgrade without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// When to take one, in the five fields of a CronJob. Default `0 * * * *`: every hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(validation = rules::schedule())]
    pub schedule: Option<String>,
    /// Time zone of the schedule and of the days of `retention`, such as `Europe/Berlin`. Default `UTC`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = rules::time_zone())]
    pub time_zone: Option<String>,
    /// Take one more at this time, RFC 3339, or at once if it has passed and the newest backup is older. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub after: Option<String>,
    /// `{}`: every machine that runs etcd keeps them, in `/var/lib/seedbed/agent/backups`. The default. Needs agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<BackupMachines>,
    /// A bucket of S3, or of a server with its protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3: Option<BackupS3>,
    /// `{}`: the volume that the chart mounts into the operator, in the directory `<namespace>/<name>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<BackupVolume>,
    /// Who can decrypt the backups: public keys of age. Default: an identity in the seed, and the delivery's SSH key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 2048)))]
    #[x_kube(validation = rules::recipients())]
    pub recipients: Vec<String>,
    /// Which backups stay. The others are deleted after each new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<BackupRetention>,
}

impl Backup {
    /// Whether the user has turned backups off.
    pub fn is_disabled(&self) -> bool {
        self.disabled == Some(true)
    }

    /// The settings in force for an etcd of Seedbed's. `None`: there are no backups.
    pub(super) fn in_force(given: Option<&Self>, has_agent: bool) -> Option<Self> {
        let mut backup = match given {
            Some(given) if !given.is_disabled() => given.clone(),
            None if has_agent => Self::default(),
            _ => return None,
        };
        if backup.s3.is_none() && backup.volume.is_none() {
            backup.machines = Some(BackupMachines {});
        }
        Some(backup)
    }
}

/// The machines that run etcd. Has no settings.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct BackupMachines {}

/// A bucket. Backups go to `<prefix>/<namespace>/<name>/` in it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupS3 {
    /// URL of the server without the bucket, such as `https://s3.example.com`. Default: that of AWS in `region`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub endpoint: Option<String>,
    /// Region of the bucket. Default `us-east-1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub region: Option<String>,
    /// Name of the bucket, which has to exist.
    #[schemars(length(min = 1, max = 63))]
    pub bucket: String,
    /// Directory in the bucket, such as `seeds/berlin`. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub prefix: Option<String>,
    /// Name the bucket in the path of requests, not in the host. Default: true with `endpoint` or a dot in the name, else false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path_style: Option<bool>,
    /// Send a SHA-256 with each upload, as buckets with Object Lock demand. Default: true for AWS, else false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<bool>,
    /// Certificates of the CAs to trust for `endpoint`, PEM. Default: the public CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub ca_bundle: Option<String>,
    /// Secret in the same namespace with `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and optionally `AWS_SESSION_TOKEN`.
    /// Required, unless the chart lets this namespace use the operator's own credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name("credentialsSecretName"))]
    pub credentials_secret_name: Option<String>,
}

/// The operator's volume.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct BackupVolume {}

/// Which backups stay: those that any of the fields keeps.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupRetention {
    /// Keep this many of the newest. Default 24.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub last: Option<i32>,
    /// Keep the newest of each day, for this many days that have one. Default 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub daily: Option<i32>,
    /// Keep the newest of each week, for this many weeks that have one. Default 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub weekly: Option<i32>,
}

/// What the store held of this cluster when it was last read.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// Name of the newest complete backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub last: Option<String>,
    /// When it was taken, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub last_time: Option<String>,
    /// It has everything up to this revision of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Its size in the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<i64>,
    /// When the next one is due, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub next: Option<String>,
    /// Number of backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<i32>,
    /// The newest backups, which an EtcdRestore can name. The newest comes first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub available: Vec<AvailableBackup>,
    /// True if only an identity in the seed opens the newest backup. Set `recipients` to survive the loss of the seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_seed: Option<bool>,
    /// Why the last attempt to read the store, or to take a backup, has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub failure: Option<String>,
    /// With `machines`: which of them lack the newest backup, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub missing_on: Option<String>,
    /// Why old backups were not deleted after the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub retention_failure: Option<String>,
    /// The value of the annotation `seedbed.dev/backup-requested` for which a backup was last attempted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub request: Option<String>,
    /// The minor version for whose upgrade a backup has been taken, such as `v1.37`, while that upgrade is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub before_upgrade: Option<String>,
}

impl BackupStatus {
    /// The longest `available`.
    pub const MOST_AVAILABLE: usize = 64;
}

/// A complete backup.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct AvailableBackup {
    /// Its name.
    #[schemars(length(max = 64))]
    pub name: String,
    /// When it was taken, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub time: String,
    /// It has everything up to this revision of etcd.
    pub revision: i64,
    /// Why it was taken.
    pub cause: BackupCause,
}

/// Why a backup was taken.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum BackupCause {
    /// It was due.
    Schedule,
    /// Somebody has asked for it.
    Request,
    /// A minor upgrade was about to begin.
    Upgrade,
    /// It holds the state that a restore was about to replace, so it is never the `latest`.
    Restore,
}
