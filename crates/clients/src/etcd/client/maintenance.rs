//! Calls about a member's database file. Those that may take minutes have a connection of their own.

use std::time::Duration;

use bytes::Bytes;
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions};
use futures::stream::{self, Stream, TryStreamExt};

use super::{EtcdClients, SNAPSHOT_IDLE, client_on, timeout};
use crate::etcd::api::{MemberEndpoint, Space};
use crate::etcd::error::EtcdError;

/// Deadline of a compaction or a defragmentation. 8 GiB take less than a minute on a good disk.
const REWRITE_TIMEOUT: Duration = Duration::from_secs(480);
/// Hashing reads the whole database, and has to fit into a reconcile.
const HASH_TIMEOUT: Duration = Duration::from_secs(20);
/// etcd's default, which a member may report as 0.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

pub(super) fn quota_bytes(reported: i64) -> u64 {
    match reported {
        0 => DEFAULT_QUOTA_BYTES,
        // A negative one turns the quota off.
        quota => quota.try_into().unwrap_or(u64::MAX),
    }
}

impl EtcdClients {
    pub(super) async fn ask_space(&self, member: &MemberEndpoint) -> Result<Space, EtcdError> {
        let status = self.client(member).await?.status().await;
        let status = status.map_err(|error| EtcdError::call(&member.client_url, &error))?;
        Ok(Space {
            file_bytes: status.db_size().unsigned_abs(),
            used_bytes: status.raft_used_db_size().unsigned_abs(),
            quota_bytes: quota_bytes(status.db_size_quota()),
            revision: status.header().map_or(0, |header| header.revision()),
        })
    }

    pub(super) async fn ask_hash(
        &self,
        member: &MemberEndpoint,
        revision: i64,
    ) -> Result<(u32, i64), EtcdError> {
        let channel = self.connect(member, HASH_TIMEOUT).await?;
        let hash = client_on(channel, member).await?.hash_kv(revision).await;
        let hash = hash.map_err(|error| EtcdError::call(&member.client_url, &error))?;
        Ok((hash.hash(), hash.compact_version()))
    }

    pub(super) fn blobs<'a>(
        &'a self,
        member: &'a MemberEndpoint,
    ) -> impl Stream<Item = Result<Bytes, EtcdError>> + 'a {
        let failed = |error: etcd_client::Error| EtcdError::call(&member.client_url, &error);
        let begun = async move {
            let channel = self.connect(member, SNAPSHOT_IDLE).await?;
            let mut client = client_on(channel, member).await?;
            let blobs = client.snapshot().await.map_err(failed)?;
            Ok(stream::try_unfold(
                (client, blobs),
                move |(client, mut blobs)| async move {
                    let next = tokio::time::timeout(SNAPSHOT_IDLE, blobs.message()).await;
                    let next = next
                        .map_err(|_| timeout(member, SNAPSHOT_IDLE))?
                        .map_err(failed)?;
                    // A member that cannot read its database sends empty ones for ever.
                    let next = next.filter(|next| !next.blob().is_empty());
                    Ok::<_, EtcdError>(
                        next.map(|next| (Bytes::copy_from_slice(next.blob()), (client, blobs))),
                    )
                },
            ))
        };
        stream::once(begun).try_flatten()
    }

    /// Makes a change that may take long.
    pub(super) async fn rewrite(
        &self,
        member: &MemberEndpoint,
        call: impl AsyncFnOnce(&mut Client) -> Result<(), etcd_client::Error>,
    ) -> Result<(), EtcdError> {
        let channel = self.connect(member, REWRITE_TIMEOUT).await?;
        let mut client = client_on(channel, member).await?;
        if !(self.may_change)() {
            return Err(EtcdError::NotLeading);
        }
        let done = tokio::time::timeout(REWRITE_TIMEOUT, call(&mut client)).await;
        let done = done.map_err(|_| timeout(member, REWRITE_TIMEOUT))?;
        done.map_err(|error| EtcdError::call(&member.client_url, &error))
    }
}

pub(super) async fn compact(client: &mut Client, revision: i64) -> Result<(), etcd_client::Error> {
    let physical = CompactionOptions::new().with_physical();
    match client.compact(revision, Some(physical)).await {
        // Even then, etcd answers only once this member has carried out the earlier one.
        Err(error) if error.to_string().contains("has been compacted") => Ok(()),
        done => done.map(drop),
    }
}

/// Each alarm names a member, which may have been removed since.
pub(super) async fn disarm(client: &mut Client, kind: AlarmType) -> Result<(), etcd_client::Error> {
    let raised = client.alarm(AlarmAction::Get, kind, None).await?;
    for alarm in raised.alarms() {
        let mut which = AlarmOptions::new();
        which.with_member(alarm.member_id());
        client
            .alarm(AlarmAction::Deactivate, kind, Some(which))
            .await?;
    }
    Ok(())
}
