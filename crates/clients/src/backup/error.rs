//! Why a backup cannot be written or read. No error repeats a request or an answer, which may hold credentials.

use seedbed_core::domain::Problem;

use super::manifest::{File, Name};
use crate::etcd::{EtcdError, SnapshotFault};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Something in the spec, or that it refers to, is wrong or missing.
    #[error("{0}")]
    Setup(String),
    /// The store cannot be reached, or refuses.
    #[error("{0}")]
    Store(String),
    /// The seed or etcd is in no state to give a backup.
    #[error("{0}")]
    Cluster(String),
    #[error("etcd gave no snapshot: {0}")]
    Etcd(#[from] EtcdError),
    #[error("etcd gave no whole snapshot: {0}")]
    Snapshot(#[from] SnapshotFault),
    #[error("{what} took longer than {seconds} s; see why the store or the network is slow")]
    Slow { what: &'static str, seconds: u64 },
    #[error(
        "there is no backup {name} in {location}; status.backup.available and seedbed backup list show what is there"
    )]
    NoSuchBackup { name: String, location: String },
    #[error("there is no backup of this cluster in {0}")]
    Empty(String),
    #[error("backup {0} {1}")]
    Damaged(Name, Damage),
    #[error(
        "there is no identity of age in it; give the file that age-keygen wrote, with AGE-SECRET-KEY-1 in a line, or a private key of SSH"
    )]
    NoIdentity,
    #[error("this SSH key has a passphrase; give a copy without one: ssh-keygen -p -N '' -f COPY")]
    LockedSshKey,
    #[error("backups can only be encrypted for an intact SSH key of type Ed25519 or RSA")]
    UnsupportedSshKey,
    #[error(
        "none of the identities can decrypt it; give one whose public key was among the recipients"
    )]
    WrongIdentity,
    #[error(
        "backup {0} is not encrypted to this identity; give one whose public key was in spec.backup.recipients at the time, or else the delivery's SSH key"
    )]
    OtherRecipients(Name),
    #[error("it is not as age has encrypted it")]
    NotSealed,
    #[error("cannot compress or encrypt: {0}")]
    Io(#[from] std::io::Error),
}

/// Why a backup cannot be trusted.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    #[error("has no manifest that this release can read")]
    Unreadable,
    #[error("is incomplete: {0} is missing")]
    Missing(File),
    #[error("is truncated: {file} has {found} of {expected} bytes")]
    Truncated {
        file: File,
        found: u64,
        expected: u64,
    },
    #[error("is altered or swapped: {0} is not the file that its manifest describes")]
    Altered(File),
    #[error("is swapped: its manifest is that of backup {0}")]
    Renamed(Name),
    #[error("is altered or swapped: its snapshot was taken for another manifest")]
    Relabelled,
    #[error("is foreign: it was taken of {0}")]
    OfAnother(String),
    #[error("is foreign: it was taken of a cluster with the same name and another etcd CA")]
    OfNamesake,
}

impl From<Vec<Problem>> for Error {
    fn from(problems: Vec<Problem>) -> Self {
        let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
        Self::Setup(problems.join("; "))
    }
}
