//! The interface to etcd.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use seedbed_core::domain::{Access, AccessCall, AccessQuestion, MemberId};
use seedbed_core::membership::Answer;

use super::error::EtcdError;
use super::snapshot::Verified;

/// One member's client endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MemberEndpoint {
    /// Client URL, `https://address:2379`.
    pub client_url: String,
}

/// How much room a member's database takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Size of its file, which counts against the quota.
    pub file_bytes: u64,
    /// What a defragmentation would leave.
    pub used_bytes: u64,
    /// Its `--quota-backend-bytes`.
    pub quota_bytes: u64,
    /// The revision that it has applied, with or without a quorum.
    pub revision: i64,
}

/// Result of a call.
pub type Asked<'a, T> = BoxFuture<'a, Result<T, EtcdError>>;

/// Seedbed's calls to etcd. The real client implements it, and so do fakes in tests.
///
/// Every call goes to one member and has its own deadline. Changes are not retried: after a failure whose
/// class is [`super::EtcdErrorClass::Relist`] the change may have happened. Only the list of members can
/// tell, even after a success.
pub trait EtcdApi: Send + Sync {
    /// Reads the status of one member and, behind a linearizable read on the same connection, the list of
    /// members. A failed read is part of the result. A member that does not answer is an error.
    fn probe<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Answer>;

    /// The quota of this member's database in bytes, as its last probe has found it.
    #[doc(hidden)]
    fn probed_quota(&self, _member: &MemberEndpoint) -> Option<u64> {
        None
    }

    /// The members that this one is connected to, by its metric `etcd_network_active_peers`. For a leader,
    /// only those that it also hears from, which takes up to three seconds if one is silent.
    fn active_peers<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, BTreeSet<MemberId>>;

    /// Closes each connection once its calls have ended. The next call opens another.
    #[doc(hidden)]
    fn close_connections(&self) {}

    /// Adds a learner with this peer URL.
    fn add_learner<'a>(&'a self, through: &'a MemberEndpoint, peer_url: &'a str) -> Asked<'a, ()>;

    /// Promotes a learner to a voter. Only the leader knows whether it has caught up.
    fn promote<'a>(&'a self, leader: &'a MemberEndpoint, id: MemberId) -> Asked<'a, ()>;

    /// Removes a member permanently: its ID never comes back.
    fn remove<'a>(&'a self, through: &'a MemberEndpoint, id: MemberId) -> Asked<'a, ()>;

    /// Moves leadership to another voter. Only the leader can do this.
    fn move_leader<'a>(&'a self, leader: &'a MemberEndpoint, to: MemberId) -> Asked<'a, ()>;

    /// Reads users, roles and whether authentication is enabled, with a linearizable read.
    fn access<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        question: &'a AccessQuestion,
    ) -> Asked<'a, Access>;

    /// Makes one change to users, roles or keys.
    fn change_access<'a>(
        &'a self,
        through: &'a MemberEndpoint,
        call: &'a AccessCall,
    ) -> Asked<'a, ()>;

    /// Streams a snapshot of this member's database and verifies it, without storing it.
    fn verified_snapshot<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Verified>;

    /// Streams a snapshot of this member's database, unverified. The stream has no deadline as a whole.
    fn snapshot<'a>(
        &'a self,
        member: &'a MemberEndpoint,
    ) -> BoxStream<'a, Result<Bytes, EtcdError>> {
        Box::pin(stream::once(unsupported(member)))
    }

    /// Reads how much room this member's database takes.
    fn space<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, Space> {
        unsupported(member)
    }

    /// A hash of this member's keys up to `revision`, and the revision at which it has compacted them.
    #[doc(hidden)]
    fn hash<'a>(&'a self, member: &'a MemberEndpoint, _revision: i64) -> Asked<'a, (u32, i64)> {
        unsupported(member)
    }

    /// Has all members forget the history before `revision`, and waits until this one has.
    fn compact<'a>(&'a self, member: &'a MemberEndpoint, _revision: i64) -> Asked<'a, ()> {
        unsupported(member)
    }

    /// Has this member rewrite its database without the free pages. It serves nothing meanwhile.
    fn defragment<'a>(&'a self, member: &'a MemberEndpoint) -> Asked<'a, ()> {
        unsupported(member)
    }

    /// Disarms the alarms about a full database, and no others.
    fn disarm_no_space<'a>(&'a self, through: &'a MemberEndpoint) -> Asked<'a, ()> {
        unsupported(through)
    }

    /// Disarms every alarm.
    fn disarm_all<'a>(&'a self, through: &'a MemberEndpoint) -> Asked<'a, ()> {
        unsupported(through)
    }

    /// Deletes the keys that begin with a prefix, in one call.
    fn delete_prefix<'a>(&'a self, through: &'a MemberEndpoint, _prefix: &'a str) -> Asked<'a, ()> {
        unsupported(through)
    }
}

/// The answer of an implementation that lacks a call.
fn unsupported<'a, T: Send + 'a>(member: &MemberEndpoint) -> Asked<'a, T> {
    Box::pin(std::future::ready(Err(EtcdError::Incomplete {
        endpoint: member.client_url.clone(),
        what: "support for this call",
    })))
}
