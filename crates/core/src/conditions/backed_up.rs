//! The condition `BackedUp`, which the operator sets and commands work out again by their own clock.

use jiff::{SignedDuration, Timestamp};

use super::{BACKED_UP, Conditions, Reason, State};
use crate::crd::{self, BackupStatus};
use crate::domain::rfc3339;
use crate::resolve::backup::resolve;

/// How long a backup may be late: it may wait for its turn, and takes time.
const GRACE: SignedDuration = SignedDuration::from_mins(30);
const NEEDS_SEED: &str =
    "only the seed can open them; to survive its loss, set spec.backup.recipients";

/// Sets `BackedUp`, if there is a `spec`. It goes by the time, too, so it turns false even if nobody reads the store.
pub fn set_backed_up(
    conditions: &mut Conditions,
    spec: Option<&crd::Backup>,
    row: Option<&BackupStatus>,
    now: Timestamp,
) {
    let Some(spec) = spec else {
        return;
    };
    let Some(row) = row else {
        let text = "the store has not been read yet";
        return conditions.set(BACKED_UP, State::Unknown, Reason::NotObserved, text);
    };
    let last = row
        .last_time
        .as_ref()
        .and_then(|time| time.parse::<Timestamp>().ok());
    let due = last
        .zip(resolve(spec).ok())
        .map(|(last, policy)| policy.next(last));
    let (reason, text) = match (&row.failure, due) {
        (Some(failure), _) => (Reason::BackupFailed, failure.clone()),
        (None, None) => (
            Reason::NoBackup,
            "the store holds no backup of this cluster; one is taken once etcd is healthy"
                .to_owned(),
        ),
        (None, Some(due)) if now.duration_since(due) > GRACE => (
            Reason::BackupOverdue,
            format!(
                "the backup that was due at {} is missing; none is taken without a quorum, or while the cluster is paused",
                rfc3339(due)
            ),
        ),
        (None, Some(_)) => {
            let missing = row
                .missing_on
                .iter()
                .map(|why| format!("the newest is missing on {why}"));
            let undeleted = row
                .retention_failure
                .iter()
                .map(|why| format!("old backups are not deleted: {why}"));
            let needs_seed = row.needs_seed.map(|_| NEEDS_SEED.to_owned());
            let notes = Vec::from_iter(missing.chain(undeleted).chain(needs_seed));
            (Reason::AsDesired, notes.join("; "))
        }
    };
    conditions.set(BACKED_UP, reason == Reason::AsDesired, reason, text);
}
