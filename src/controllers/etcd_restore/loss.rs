//! What a plan says about the writes that a restore loses: what can be proven, or that it is unknown. Pure.

use seedbed_core::domain::{rfc3339, untrusted};

use super::plan::{Backup, NewestBackup};

/// Of a failure that is quoted. With it, the whole text fits into the status.
const QUOTED_CHARACTERS: usize = 500;

pub fn since(backup: &Backup) -> String {
    format!("everything that was written after {}", rfc3339(backup.time))
}

/// For a backup that has more than the best `survivor`, which is a machine with its revision.
pub fn of_newer_backup(
    backup: &Backup,
    survivor: Option<(&str, i64)>,
    seen: Option<i64>,
) -> String {
    let proven = seen
        .filter(|seen| *seen > backup.revision)
        .map(|seen| format!(": at least {} revisions", seen - backup.revision));
    let choice = match survivor {
        Some((machine, revision)) => format!(
            "The data on {machine} is {} revisions older than this backup",
            backup.revision - revision
        ),
        None => "No member has survived".to_owned(),
    };
    format!("{}{}. {choice}", since(backup), proven.unwrap_or_default())
}

/// `seen` is the highest revision that the cluster is known to have reached.
pub fn of_survivor(
    machine: &str,
    revision: i64,
    seen: Option<i64>,
    newest: &NewestBackup,
) -> String {
    let backed_up = match newest {
        NewestBackup::Found(backup) | NewestBackup::Unusable { backup, .. } => {
            Some(backup.revision)
        }
        NewestBackup::None | NewestBackup::Unknown(_) => None,
    };
    let loss = match seen.max(backed_up).filter(|known| *known > revision) {
        Some(known) => format!(
            "at least {} revisions that had not reached {machine}",
            known - revision
        ),
        None => format!("unknown: any writes that had not reached {machine}"),
    };
    let comparison = match newest {
        NewestBackup::None => "There is no backup to compare it with".to_owned(),
        NewestBackup::Unknown(why) => {
            format!(
                "A backup may be newer, but they cannot be listed: {}",
                quoted(why)
            )
        }
        NewestBackup::Found(backup) => {
            format!(
                "It has all that the newest backup has, from {}",
                rfc3339(backup.time)
            )
        }
        NewestBackup::Unusable { backup, why } => format!(
            "Backup {} is newer. To get a plan for it, solve this first: {}",
            backup.name,
            quoted(why)
        ),
    };
    format!("{loss}. {comparison}")
}

/// Why there is no plan if nobody has survived, and what to do.
pub fn without_source(newest: &NewestBackup) -> String {
    let backup = match newest {
        NewestBackup::None | NewestBackup::Found(_) => "there is no backup".to_owned(),
        NewestBackup::Unknown(why) | NewestBackup::Unusable { why, .. } => {
            format!("no backup can be read: {}", quoted(why))
        }
    };
    format!("no member's machine answers, and {backup}; bring a machine back with its disk")
}

fn quoted(why: &str) -> String {
    untrusted(why, QUOTED_CHARACTERS)
}
