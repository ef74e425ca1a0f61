//! Why the etcd member of a machine does not start, as its agent finds out.

use serde::{Deserialize, Serialize};

use super::MIN_FREE_SPACE;

/// Answers a GET with a [`MemberReport`].
pub const ROUTE: &str = "/v1/member";

/// What etcd and bbolt say as they give up on a database, a write-ahead log or a snapshot.
const DAMAGE: [&str; 17] = [
    "invalid database",
    "checksum error",
    "file size too small",
    "invalid freelist page",
    "invalid page type",
    "unexpected type/flags",
    "Page expected to be",
    "failed to get all reachable pages",
    "already freed",
    "failed to find database snapshot file",
    "crc mismatch",
    "wal: file not found",
    "wal: max entry size limit exceeded",
    "wal: slice bounds out of range",
    "wal: snapshot not found",
    "failed to read WAL, cannot be repaired",
    "Was the raft log corrupted",
];
/// With these errors, a new member would fail too.
const NOT_THE_DATA: [&str; 3] = [
    "read-only file system",
    "permission denied",
    "input/output error",
];

/// Fields of later releases are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct MemberReport {
    /// Name of the member that the machine tries to start.
    pub member: String,
    /// `None`: the member runs, or fails for another reason.
    pub fault: Option<MemberFault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum MemberFault {
    Damaged,
    /// The member has replaced a damaged one a short time ago, so the disk is suspect.
    DamagedAgain,
    DiskFull,
}

impl MemberFault {
    /// Judges the `last_words` of a member that has ended, and the free space on its disk.
    pub fn of(last_words: &str, free_bytes: u64) -> Option<Self> {
        let says = |texts: &[&str]| texts.iter().any(|text| last_words.contains(text));
        if free_bytes < MIN_FREE_SPACE || says(&["no space left on device", "disk quota exceeded"])
        {
            return Some(Self::DiskFull);
        }
        (says(&DAMAGE) && !says(&NOT_THE_DATA)).then_some(Self::Damaged)
    }

    /// Why the member does not start and what follows, for people.
    pub fn message(self) -> &'static str {
        match self {
            Self::Damaged => {
                "etcd cannot start, because its data is damaged; the member counts as lost after nodeLoss.timeout"
            }
            Self::DamagedAgain => {
                "etcd's data is damaged again, so the member is not replaced again; check the disk, then reset or reimage the machine"
            }
            Self::DiskFull => "etcd is down, and its disk is full; free space there",
        }
    }

    /// The fault with this [`message`](Self::message), which is all that a status has of it.
    pub fn from_message(message: &str) -> Option<Self> {
        let all = [Self::Damaged, Self::DamagedAgain, Self::DiskFull];
        all.into_iter().find(|fault| fault.message() == message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_damage_on_a_usable_disk_counts_as_damage() {
        use MemberFault::{Damaged, DiskFull};
        let open = |error: &str| {
            format!(r#"{{"level":"panic","msg":"failed to open database","error":"{error}"}}"#)
        };
        for (last_words, free_bytes, fault) in [
            (open("invalid database"), 1 << 30, Some(Damaged)),
            (open("invalid database"), 1 << 20, Some(DiskFull)),
            (
                open("write db: no space left on device"),
                1 << 30,
                Some(DiskFull),
            ),
            (open("open db: permission denied"), 1 << 30, None),
            (
                "failed to read WAL, cannot be repaired: input/output error".to_owned(),
                1 << 30,
                None,
            ),
            (
                "flag provided but not defined: -quota".to_owned(),
                1 << 30,
                None,
            ),
            (
                "discovery failed: bind: address already in use".to_owned(),
                1 << 30,
                None,
            ),
        ] {
            assert_eq!(
                MemberFault::of(&last_words, free_bytes),
                fault,
                "{last_words}"
            );
        }
    }
}
