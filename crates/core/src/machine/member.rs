//! Why the etcd member of a machine does not start, as its agent finds out.

use serde::{Deserialize, Serialize};

use super::running::spec;
use crate::domain::sha256_hex;

/// Answers a GET with a [`MemberReport`].
pub const ROUTE: &str = "/v1/member";

/// Flags whose values differ from one member to the next, by the ends or the beginnings of their names.
const OWN_FLAGS: [&str; 3] = ["-urls", "--initial-cluster", "--name"];

/// Fields of later releases are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct MemberReport {
    /// Name of the member that the machine tries to start.
    pub member: String,
    /// `None`: the member runs, or fails for another reason.
    pub fault: Option<MemberFault>,
    /// The [`settings`] in its manifest. `None`: the agent is of an earlier release, or there is no manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<String>,
}

/// A hash of the image, flags and variables of a member. It is the same for all members that are configured alike.
pub fn settings(manifest: &[u8]) -> Option<String> {
    let container = spec(manifest)?.containers.into_iter().next()?;
    let is_shared = |word: &&String| {
        let name = word.split('=').next().unwrap_or_default();
        !OWN_FLAGS
            .iter()
            .any(|own| name.starts_with(own) || name.ends_with(own))
    };
    let words = container.command.iter().chain(&container.args).flatten();
    let shared = (
        &container.image,
        Vec::from_iter(words.filter(is_shared)),
        &container.env,
    );
    Some(sha256_hex(serde_json::to_vec(&shared).ok()?))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum MemberFault {
    /// It keeps exiting, although its files are as rendered and its disk has room.
    Damaged,
    /// The member has replaced a damaged one a short time ago, so the disk is suspect.
    DamagedAgain,
    DiskFull,
}

impl MemberFault {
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
    fn members_have_the_same_settings_whatever_their_names_and_addresses() {
        let of = |flags: &str| {
            let manifest = format!(
                "spec: {{containers: [{{name: etcd, image: 'etcd:3', command: [etcd, {flags}]}}]}}"
            );
            settings(manifest.as_bytes()).unwrap()
        };
        let first = of(
            "--name=cp-1, --listen-peer-urls=a, --initial-cluster-state=new, --snapshot-count=1",
        );
        assert_eq!(
            first,
            of("--name=cp-2_4, --listen-peer-urls=b, --snapshot-count=1")
        );
        assert_ne!(
            first,
            of("--name=cp-1, --listen-peer-urls=a, --snapshot-count=x")
        );
    }
}
