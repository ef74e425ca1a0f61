//! The name and the manifest of a backup. Pure.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use k8s_openapi::api::core::v1::Secret;
use seedbed_core::bounds::Bound;
pub use seedbed_core::crd::BackupCause as Cause;
use seedbed_core::domain::{sha256_hex, whole_seconds};
use seedbed_core::objects::kept;
use serde::{Deserialize, Serialize};

/// Changes only if earlier releases would misread a backup. They ignore fields that they do not know.
const FORMAT: u32 = 1;
const TIME: &str = "%Y%m%d-%H%M%S";

/// Which of the clusters that have had one name a backup belongs to: the start of the [identity](kept::identity) in its etcd CA.
/// That survives a restore and a move to another seed, unlike etcd's cluster ID and the UID of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner(pub(super) u32);

impl Owner {
    pub fn of(etcd_ca: &Secret) -> Option<Self> {
        u32::from_str_radix(kept::identity(etcd_ca)?.get(..8)?, 16)
            .ok()
            .map(Self)
    }
}

/// Such as `20261227-130000-1a2b3c4d`. It has all that retention goes by, so that a list of the store is enough for that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Name {
    pub time: Timestamp,
    pub owner: Owner,
}

impl Name {
    pub fn new(time: Timestamp, owner: Owner) -> Self {
        let time = whole_seconds(time);
        Self { time, owner }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:08x}", self.time.strftime(TIME), self.owner.0)
    }
}

impl FromStr for Name {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = text.rsplit_once('-').and_then(|(time, owner)| {
            let time = DateTime::strptime(TIME, time).ok()?;
            Some(Self {
                time: TimeZone::UTC.to_timestamp(time).ok()?,
                owner: Owner(u32::from_str_radix(owner, 16).ok()?),
            })
        });
        let name = name.filter(|name| name.to_string() == text);
        name.ok_or("not the name of a backup")
    }
}

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.to_string()
    }
}

/// The files of a backup, in the order in which they are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum File {
    Manifest,
    Snapshot,
    Capsule,
}

impl File {
    pub const ALL: [Self; 3] = [Self::Manifest, Self::Snapshot, Self::Capsule];

    pub fn name(self) -> &'static str {
        match self {
            Self::Manifest => "manifest.json",
            Self::Snapshot => "snapshot.db.zst.age",
            Self::Capsule => "capsule.age",
        }
    }
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Size and SHA-256, hexadecimal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Digest {
    pub bytes: u64,
    pub sha256: String,
}

impl Digest {
    pub fn of(bytes: &[u8]) -> Self {
        Self {
            bytes: bytes.len() as u64,
            sha256: sha256_hex(bytes),
        }
    }
}

/// What is known of a snapshot before it is taken.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    pub cause: Cause,
    pub namespace: String,
    /// Name of the EtcdCluster, and of its ControlPlane if it has one.
    pub cluster: String,
    #[serde(rename = "clusterID")]
    pub cluster_id: String,
    pub etcd_version: String,
    /// The member's revision right before. The snapshot may have later ones.
    pub revision: i64,
    pub recipients: Vec<String>,
}

/// Describes a backup. It is not encrypted, and holds nothing secret.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Manifest {
    format: u32,
    pub name: Name,
    #[serde(flatten)]
    pub origin: Origin,
    /// etcd's database. A plain snapshot is this, followed by the 32 bytes of its SHA-256.
    pub database: Digest,
    /// The files as they are stored.
    pub snapshot: Digest,
    pub capsule: Digest,
}

impl Manifest {
    /// Without the digests of the snapshot.
    pub(super) fn begun(name: Name, origin: Origin, capsule: Digest) -> Self {
        Self {
            format: FORMAT,
            name,
            origin,
            database: Digest::default(),
            snapshot: Digest::default(),
            capsule,
        }
    }

    /// `None`: it is none, or of a later format. The texts of one that is accepted are short, and safe to show.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let json = Some(json).filter(|json| json.len() <= Bound::BackupManifestBytes.limit())?;
        let manifest: Self = serde_json::from_slice(json).ok()?;
        let of = &manifest.origin;
        let texts = [&of.namespace, &of.cluster, &of.cluster_id, &of.etcd_version];
        let is_plain =
            |text: &String| text.len() <= 253 && text.bytes().all(|b| b.is_ascii_graphic());
        let digests = [&manifest.database, &manifest.snapshot, &manifest.capsule];
        let is_sane = manifest.format == FORMAT
            && of.revision >= 0
            && texts.into_iter().all(is_plain)
            && digests
                .iter()
                .all(|one| is_plain(&one.sha256) && one.bytes <= Bound::BackupBytes.limit() as u64)
            && manifest.capsule.bytes <= 2 * Bound::CapsuleBytes.limit() as u64;
        is_sane.then_some(manifest)
    }

    /// The content of its file.
    pub fn to_json(&self) -> Vec<u8> {
        let mut json = serde_json::to_vec_pretty(self).unwrap_or_default();
        json.push(b'\n');
        json
    }

    /// When the backup was taken.
    pub fn time(&self) -> Timestamp {
        self.name.time
    }

    /// Its size in the store.
    pub fn bytes(&self) -> u64 {
        self.snapshot.bytes + self.capsule.bytes
    }

    /// What the encrypted snapshot begins with, so that nobody can pass it off as another backup by rewriting a manifest. It is
    /// a skippable frame (RFC 8878, 3.1.2), which `zstd` ignores.
    pub(super) fn label(&self) -> Vec<u8> {
        let (name, of, capsule) = (self.name, &self.origin, &self.capsule.sha256);
        let claims = format!(
            "{name} {:?} {}/{} {} {} {} {capsule}",
            of.cause, of.namespace, of.cluster, of.cluster_id, of.etcd_version, of.revision
        );
        let frame = [0x184D_2A50_u32.to_le_bytes(), 64_u32.to_le_bytes()].concat();
        [frame, sha256_hex(claims.as_bytes()).into_bytes()].concat()
    }
}
