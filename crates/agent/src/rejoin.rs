//! Lets a machine whose etcd member was removed while it was away start the new learner that is waiting for it.
//!
//! The agent only brings the files of the new member. `etcd-guard` does the rest when the kubelet starts, as on a first boot: it
//! asks the other members, moves the old data aside, and gives the kubelet the manifest.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::changes::{self, ChangeError};
use super::{Settings, disk, host};
use crate::machine::{Change, ETCD_GUARD, MachinePod, Refusal};

/// How long the guard may keep the manifest before the kubelet restarts again.
const PATIENCE: Duration = Duration::from_secs(120);

/// The member that a guard is for, with its cluster.
fn member(guard: &[u8]) -> Option<&str> {
    let mut words = std::str::from_utf8(guard).ok()?.split_whitespace();
    words.find(|word| word.starts_with("id="))
}

/// Name of the member that this machine has.
pub(super) fn own_member() -> Option<String> {
    let guard = fs::read(disk::place(Path::new(ETCD_GUARD))).ok()?;
    let (name, _token) = member(&guard)?.strip_prefix("id=")?.split_once('@')?;
    Some(name.trim_start_matches('\'').to_owned())
}

/// Takes the guard and the manifest of a new member. Does nothing if the machine has them.
pub(super) fn rejoin(settings: &Settings, change: &Change) -> Result<(), ChangeError> {
    if change.machine != settings.machine {
        return Err(Refusal::OtherMachine(settings.machine.clone()).into());
    }
    let path = MachinePod::Etcd.manifest();
    let files = change.files.get(ETCD_GUARD).zip(change.files.get(&path));
    let lacks = || ChangeError::Unreadable("it needs etcd's manifest and its guard".to_owned());
    let (guard, manifest) = files.ok_or_else(lacks)?;
    let mut journal = changes::resume(settings)?;
    if let Some(other) = journal.restarting() {
        return Err(Refusal::Busy(other.name.clone()).into());
    }
    let [script, hidden, shown] = [ETCD_GUARD, disk::GUARDED, &path].map(Path::new);
    let since = fs::metadata(disk::place(hidden)).and_then(|found| found.modified());
    let is_stuck = since.is_ok_and(|since| since.elapsed().is_ok_and(|age| age > PATIENCE));
    if member(&fs::read(disk::place(script))?) == member(&guard.content) && !is_stuck {
        return Ok(());
    }
    disk::stage(hidden, manifest.mode, &manifest.content)?;
    disk::put(hidden)?;
    disk::unless_missing(fs::remove_file(disk::place(shown)))?;
    disk::settle([hidden, shown])?;
    disk::stage(script, guard.mode, &guard.content)?;
    disk::put(script)?;
    disk::settle([script])?;
    journal.wrote(&guard.reported(ETCD_GUARD));
    journal.wrote(&manifest.reported(&path));
    journal.write(&settings.state)?;
    tracing::info!("joining etcd as a new member");
    Ok(host::free_pod(settings)?)
}
