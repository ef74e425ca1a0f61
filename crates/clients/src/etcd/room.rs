//! Makes room in a full etcd. Compaction, defragmentation and the alarm need no write.

use futures::future::{join_all, try_join_all};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::size_in_words;
use seedbed_core::membership::AlarmKind;

use crate::etcd::{EtcdApi, EtcdError, MemberEndpoint, Space};

pub enum Room {
    /// The alarm is disarmed.
    Made,
    /// Live data fills this database, so the alarm stays.
    Lacking(Space),
    /// It was not the time.
    Later,
}

/// API servers cannot compact a full database, because they write a key to agree on that. This takes those of the `members` that
/// follow a leader, whatever else goes on: no write can fail for a defragmentation, because all fail already. `is_new`: this is the
/// first attempt. `None`: the database is not full.
pub async fn relieve(
    etcd: &dyn EtcdApi,
    members: &[MemberEndpoint],
    is_new: bool,
) -> Result<Option<Room>, EtcdError> {
    let answers = join_all(members.iter().map(|member| etcd.probe(member))).await;
    let mut voters = Vec::new();
    for (member, answer) in members.iter().zip(answers) {
        let answer = answer
            .ok()
            .filter(|it| it.leader.is_some() && !it.is_learner);
        voters.extend(answer.map(|answer| (member.clone(), answer)));
    }
    let has_alarm = |kind| {
        voters
            .iter()
            .any(|(_, it)| it.errors.iter().any(|alarm| alarm.kind == kind))
    };
    if voters.is_empty() || has_alarm(AlarmKind::Corrupt) {
        return Ok(Some(Room::Later));
    } else if !has_alarm(AlarmKind::NoSpace) {
        return Ok(None);
    }
    voters.sort_by_key(|(_, answer)| answer.leads());
    let voters = Vec::from_iter(voters.into_iter().map(|(member, _)| member));
    make_room(etcd, &voters, is_new).await.map(Some)
}

/// The leader is the last of the `members`.
async fn make_room(
    etcd: &dyn EtcdApi,
    members: &[MemberEndpoint],
    is_new: bool,
) -> Result<Room, EtcdError> {
    let Some(leader) = members.last() else {
        return Ok(Room::Later);
    };
    if spaces(etcd, members).await?.iter().any(is_tight) {
        let revision = etcd.space(leader).await?.revision;
        for (index, member) in members.iter().enumerate() {
            etcd.compact(member, revision).await?;
            // Another replica may be at work. A member does not answer during its defragmentation, and is not tight afterwards.
            let space = spaces(etcd, members).await?[index];
            // Pages count as used until the next write, so only an attempt shows what a compaction has freed.
            if is_tight(&space) && (is_new || frees_some(space)) {
                etcd.defragment(member).await?;
            }
        }
    }
    if let Some(tight) = spaces(etcd, members).await?.into_iter().find(is_tight) {
        return Ok(Room::Lacking(tight));
    }
    etcd.disarm_no_space(leader).await?;
    Ok(Room::Made)
}

async fn spaces(etcd: &dyn EtcdApi, members: &[MemberEndpoint]) -> Result<Vec<Space>, EtcdError> {
    try_join_all(members.iter().map(|member| etcd.space(member))).await
}

pub fn frees_some(space: Space) -> bool {
    space.file_bytes.saturating_sub(space.used_bytes) >= space.file_bytes / 10
}

/// Whether the alarm of a full database has to stay: with less than a tenth of the quota free, it would be back at once.
fn is_tight(space: &Space) -> bool {
    space.file_bytes > space.quota_bytes / 10 * 9
}

/// What to do about a database that is still `tight` after a compaction.
pub fn lacks_room(is_stacked: bool, tight: Space) -> String {
    let field = if is_stacked {
        "spec.etcd.extraArgs"
    } else {
        "spec.extraArgs"
    };
    let (used, quota) = (tight.file_bytes, tight.quota_bytes);
    let enough = used
        .max(quota)
        .saturating_mul(2)
        .min(Bound::BackupBytes.limit() as u64)
        >> 20
        << 20;
    format!(
        "that has left {} of the quota of {} in use: delete objects, or raise quota-backend-bytes in {field} to {enough}",
        size_in_words(used),
        size_in_words(quota)
    )
}
