//! The rows of the members, by their own answers.

use jiff::Timestamp;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{EtcdClusterStatus, MemberRole, MemberStatus};
use seedbed_core::domain::{MemberId, rfc3339, untrusted};
use seedbed_core::membership::{
    Alarm, Answer, MemberHealth, MemberView, MemberViews, Role, health, lag_entries,
};

use crate::etcd_cluster::observed::Observed;
use crate::etcd_cluster::plan::membership::Membership;

/// A row is written again when the member's database has changed by more than one part in this many.
const DB_SIZE_SHARE: i64 = 4;
/// Rows do not follow the size of a database up to this, so that an idle cluster causes no writes.
pub const SMALL_DB_BYTES: i64 = 100 << 20;

/// One row per member. If only figures or the time have changed, the stored row is kept, so that a
/// steady cluster causes no writes.
pub fn rows(
    observed: &Observed,
    membership: Option<&Membership>,
    stored: &EtcdClusterStatus,
    now: Timestamp,
) -> Vec<MemberStatus> {
    let views = &observed.views;
    let row = |view: &MemberView| {
        let mut fresh = row(view, views, membership, now);
        fresh.message = observed.fault(view).map(str::to_owned).or(fresh.message);
        let sizes = fresh.db_size_bytes.zip(observed.quotas.get(&view.name));
        fresh.quota_used_percent = sizes.and_then(|(size, quota)| quota_used_percent(size, *quota));
        let before = stored
            .members
            .iter()
            .find(|member| member.name == view.name);
        match before {
            Some(before) if !differs(before, &fresh) => before.clone(),
            _ => fresh,
        }
    };
    views.members.iter().map(row).collect()
}

/// `None` below 80 percent, from where a defragmentation is due.
fn quota_used_percent(size: i64, quota: i64) -> Option<i32> {
    let percent = size.saturating_mul(20).checked_div(quota)?.clamp(0, 20) * 5;
    percent.try_into().ok().filter(|percent| *percent >= 80)
}

fn differs(before: &MemberStatus, fresh: &MemberStatus) -> bool {
    let words = |member: &MemberStatus| MemberStatus {
        raft_index: None,
        raft_applied_index: None,
        lag_entries: None,
        db_size_bytes: None,
        last_probe_time: None,
        ..member.clone()
    };
    let size = |member: &MemberStatus| member.db_size_bytes.unwrap_or(0);
    let moved = (size(before) - size(fresh)).abs() > size(before) / DB_SIZE_SHARE;
    // A member may have been probed before its leader answered.
    let lag_is_new = before.lag_entries.is_none() && fresh.lag_entries.is_some();
    words(before) != words(fresh)
        || lag_is_new
        || (moved && fresh.healthy == Some(true) && size(fresh) > SMALL_DB_BYTES)
}

fn row(
    view: &MemberView,
    views: &MemberViews,
    membership: Option<&Membership>,
    now: Timestamp,
) -> MemberStatus {
    let mut row = MemberStatus {
        name: view.name.clone(),
        machine: Some(view.machine.clone()),
        healthy: Some(false),
        last_probe_time: Some(rfc3339(now)),
        ..MemberStatus::default()
    };
    let listed = membership
        .into_iter()
        .flat_map(|known| known.facts.listed());
    if let Some(member) = listed.clone().find(|member| member.name == view.name) {
        row.role = Some(match member.role {
            _ if !member.started => MemberRole::Unstarted,
            Role::Voter => MemberRole::Voter,
            Role::Learner => MemberRole::Learner,
        });
    }
    let silent = membership.and_then(|known| known.silent.get(&view.name));
    row.silent_since = silent.map(|silent| silent.since.clone());
    row.silent_for = silent.map(|silent| silent.watched.clone());
    match health(view, views) {
        MemberHealth::Healthy => row.healthy = Some(true),
        MemberHealth::Unhealthy(why) => {
            row.message = Some(untrusted(&why, Bound::RowMessage.limit()));
        }
    }
    if let Ok(answer) = &view.answer {
        own_words(&mut row, answer, views);
    }
    row
}

fn own_words(row: &mut MemberStatus, answer: &Answer, views: &MemberViews) {
    let number = |value: u64| Some(i64::try_from(value).unwrap_or(i64::MAX));
    row.id = Some(answer.member_id.to_string());
    row.role = Some(if answer.is_learner {
        MemberRole::Learner
    } else {
        MemberRole::Voter
    });
    row.leader = Some(answer.leads());
    row.version = Some(answer.version.clone());
    row.raft_term = number(answer.raft_term);
    row.raft_index = number(answer.raft_index);
    row.raft_applied_index = number(answer.raft_applied_index);
    row.lag_entries = lag_entries(answer, views).and_then(number);
    row.db_size_bytes = Some(answer.db_size_bytes);
    row.alarms = alarms_of(answer.member_id, &answer.errors);
}

/// The alarms of one member, because every member reports those of all. A row has room for eight.
fn alarms_of(member: MemberId, reported: &[Alarm]) -> Vec<String> {
    let own = reported.iter();
    let own = own.filter(|alarm| alarm.member.is_none_or(|named| named == member));
    own.take(8).map(|alarm| alarm.text.clone()).collect()
}

#[cfg(test)]
mod tests {
    use seedbed_core::membership::AlarmKind;

    use super::*;

    #[test]
    fn no_member_is_blamed_for_the_alarm_of_another() {
        let alarm = |member: Option<u64>, text: &str| Alarm {
            kind: AlarmKind::NoSpace,
            member: member.map(MemberId),
            text: text.to_owned(),
        };
        let reported = [
            alarm(Some(8), "another's"),
            alarm(Some(7), "its own"),
            alarm(None, "nobody's"),
        ];
        assert_eq!(alarms_of(MemberId(7), &reported), ["its own", "nobody's"]);
    }
}
