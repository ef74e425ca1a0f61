//! The rows of `status.outOfService`, and when to look at them again. Pure.

use std::cmp::Reverse;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use seedbed_clients::workload::drain_rules::is_stateful;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{LeavingStage as Stage, MAX_OUT_OF_SERVICE, OutOfService};
use seedbed_core::domain::{rfc3339, untrusted};
use seedbed_core::out_of_service::Member;

use super::observe::Seen;

/// As in the schema.
const NAMED_PODS: usize = 8;
const POD_NAME_CHARACTERS: usize = 320;
/// Rows that may have a message, so that the status of the largest pool stays small.
const EXPLAINED_ROWS: usize = 64;
/// How many machines are remembered once their Nodes are deleted, at each of the two last stages, and for how long.
const REMEMBERED: usize = 16;
const REMEMBERED_FOR: SignedDuration = SignedDuration::from_hours(30 * 24);
/// A machine that was declared gone by mistake is most likely to return within this time.
const LIKELY_RETURN: SignedDuration = SignedDuration::from_hours(1);

/// Requeue time once a stage is on record, whose step only the next reconcile may take.
const RECORDED: Duration = Duration::from_millis(200);
const BUSY: Duration = Duration::from_secs(2);
const WAITING: Duration = Duration::from_secs(5);
/// Requeue time while only a person can help. No watch sees what they do in the workload cluster.
const STUCK: Duration = Duration::from_secs(10);
const RARELY: Duration = Duration::from_secs(25);

/// When a row reached its stage. A time in the future comes from a wrong clock.
pub(super) fn since(row: &OutOfService, now: Timestamp) -> Timestamp {
    row.since
        .parse()
        .map_or(now, |since: Timestamp| since.min(now))
}

/// The row of a machine at a `stage`.
pub(super) fn row(seen: &Seen<'_>, stage: Stage, now: Timestamp) -> OutOfService {
    let machine = seen.machine;
    let unchanged = seen.row.filter(|row| row.stage == stage);
    let member = match seen.facts.member {
        Member::AwaitsDrain => machine
            .server
            .as_ref()
            .and_then(|server| server.member.clone()),
        Member::Removed => seen.row.and_then(|row| row.member.clone()),
        Member::None | Member::Needed => None,
    };
    let recorded_node = || seen.row?.node_uid.clone();
    OutOfService {
        name: machine.name.to_owned(),
        stage,
        since: rfc3339(unchanged.map_or(now, |row| since(row, now))),
        message: awaited(seen, stage).map(str::to_owned),
        blocked: None,
        pods: if stage == Stage::Unreachable {
            stuck_pods(seen)
        } else {
            Vec::new()
        },
        answered: (seen.facts.answered() && !stage.is_over()).then_some(true),
        address: seen.address.map(|address| address.to_string()),
        agent_port: seen.agent_port.map(i32::from),
        node_uid: machine
            .node
            .and_then(ResourceExt::uid)
            .or_else(recorded_node),
        member,
        pool: machine.pool.map(str::to_owned),
    }
}

pub(super) fn with_message(row: OutOfService, message: &str) -> OutOfService {
    OutOfService {
        message: Some(untrusted(message, Bound::RowMessage.limit())),
        ..row
    }
}

/// What a machine waits for at a stage that has no action.
fn awaited(seen: &Seen<'_>, stage: Stage) -> Option<&'static str> {
    Some(match (stage, seen.facts.member) {
        (Stage::Waiting, Member::Needed) => "waiting until etcd can do without its member",
        (Stage::Drained, Member::AwaitsDrain) => "waiting for the removal of its etcd member",
        (Stage::Drained, _) => "waiting for its agent to answer",
        (Stage::Deleted, _) if seen.agent_port.is_none() => {
            "it has no agent that could stop it: turn it off, or erase it with seedbed reset"
        }
        _ => return None,
    })
}

fn stuck_pods(seen: &Seen<'_>) -> Vec<String> {
    let found = match &seen.pods {
        Some(Ok(found)) => found,
        Some(Err(_)) => return seen.row.map(|row| row.pods.clone()).unwrap_or_default(),
        None => return Vec::new(),
    };
    // Other controllers replace a pod as soon as it is being deleted.
    let stuck = found.pods.iter();
    let stuck = stuck.filter(|pod| is_stateful(pod) || pod.metadata.deletion_timestamp.is_none());
    let mut named: Vec<(bool, String)> = stuck
        .map(|pod| {
            let name = format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any());
            (!is_stateful(pod), untrusted(&name, POD_NAME_CHARACTERS))
        })
        .collect();
    named.sort();
    named
        .into_iter()
        .take(NAMED_PODS)
        .map(|(_, name)| name)
        .collect()
}

/// The `stored` rows with those of the machines that have taken a step, within their bounds.
pub(super) fn merged(
    stored: &[OutOfService],
    stepped: Vec<(&str, Option<OutOfService>)>,
    now: Timestamp,
) -> Vec<OutOfService> {
    let is_kept = |row: &&OutOfService| stepped.iter().all(|(name, _)| *name != row.name);
    let mut rows: Vec<OutOfService> = stored.iter().filter(is_kept).cloned().collect();
    rows.extend(stepped.into_iter().filter_map(|(_, row)| row));
    for stage in [Stage::Deleted, Stage::Left] {
        let mut past: Vec<_> = rows.extract_if(.., |row| row.stage == stage).collect();
        past.retain(|row| now.duration_since(since(row, now)) < REMEMBERED_FOR);
        past.sort_by_key(|row| (Reverse(since(row, now)), row.name.clone()));
        rows.extend(past.into_iter().take(REMEMBERED));
    }
    // Rows that are cut off come back once those in front are done.
    rows.sort_by_key(|row| {
        (
            !row.stage.is_under_way(),
            !row.stage.is_over(),
            row.name.clone(),
        )
    });
    rows.truncate(MAX_OUT_OF_SERVICE);
    for row in rows.iter_mut().skip(EXPLAINED_ROWS) {
        row.message = None;
    }
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    rows
}

/// How often machines whose Nodes are deleted are asked whether they are back.
pub(super) fn poll_period(rows: &[OutOfService], now: Timestamp) -> Duration {
    if rows.iter().any(|row| may_return_soon(row, now)) {
        WAITING
    } else {
        RARELY
    }
}

fn may_return_soon(row: &OutOfService, now: Timestamp) -> bool {
    row.stage == Stage::Deleted
        && row.agent_port.is_some()
        && now.duration_since(since(row, now)) < LIKELY_RETURN
}

/// When to look again. `None`: nothing here is a reason to.
pub(super) fn requeue(
    stored: &[OutOfService],
    rows: &[OutOfService],
    wants_turn: bool,
    now: Timestamp,
) -> Option<Duration> {
    let is_new = |row: &OutOfService| {
        let mut before = stored.iter();
        !before.any(|old| old.name == row.name && old.stage == row.stage)
    };
    let pauses = rows.iter().filter_map(|row| match row.stage {
        _ if is_new(row) => Some(RECORDED),
        _ if row.blocked == Some(true) => Some(STUCK),
        Stage::Unreachable => Some(STUCK),
        // Its Node was just deleted.
        Stage::Stopped | Stage::Deleting if row.message.is_none() => Some(RECORDED),
        Stage::Waiting | Stage::Left => None,
        Stage::Deleted => may_return_soon(row, now).then_some(WAITING),
        _ => Some(BUSY),
    });
    // The Node of a request that was taken back has yet to be uncordoned.
    let was_dropped = stored.len() > rows.len();
    pauses
        .chain(was_dropped.then_some(RECORDED))
        .chain(wants_turn.then_some(WAITING))
        .min()
}

/// Whether a status write has to match the resource version. An older copy would take a machine back to an earlier stage.
pub fn needs_fence(stored: &[OutOfService], new: &[OutOfService]) -> bool {
    stored != new || new.iter().any(|row| !row.stage.is_over())
}
