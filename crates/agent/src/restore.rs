//! Takes the operator's orders for a restore of etcd, and the snapshot that it sends. The pod does not see etcd's data, so the
//! process on the host carries them out (`data`).

mod data;

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::changes::ChangeError;
use super::journal::Journal;
use super::{Settings, disk, host, rejoin};
use crate::machine::restore::{RestoreOrder, RestoreReport, RestoreTask, Staging};
use crate::machine::{MIN_FREE_SPACE, Refusal};

/// The command of this program that systemd runs.
const COMMAND: &str = "restore-etcd";
/// Files in the agent's state folder.
const RECORD: &str = "restore.json";
const SNAPSHOT: &str = "snapshot-";
/// Written whenever an order is refused because pods restart, and meaningful for [`WAITING`] after that.
pub(super) const REFUSED: &str = "restore-refused";
const WAITING: Duration = Duration::from_secs(60);

/// What outlives the agent and the boot.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Record {
    report: RestoreReport,
    pending: Option<RestoreOrder>,
    /// The last order to stage.
    staging: Option<Staging>,
}

impl Record {
    fn read(settings: &Settings) -> Self {
        let text = fs::read(settings.state.join(RECORD)).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    fn write(&self, settings: &Settings) -> io::Result<()> {
        let path = settings.state.join(RECORD);
        disk::stage(&path, 0o600, &serde_json::to_vec(self)?)?;
        disk::put(&path)?;
        disk::settle([path.as_path()])
    }
}

pub(super) fn report(settings: &Settings) -> Result<RestoreReport, ChangeError> {
    let record = Record::read(settings);
    if record.pending.is_some() {
        // Another order for systemd may have taken the place of this one.
        host::summon(settings, COMMAND)?;
    }
    Ok(RestoreReport {
        member: rejoin::own_member(),
        is_busy: record.pending.is_some(),
        ..record.report
    })
}

/// Notes an order, and has systemd start the process on the host.
pub(super) fn take(settings: &Settings, order: RestoreOrder) -> Result<(), ChangeError> {
    note(settings, order)?;
    Ok(host::summon(settings, COMMAND)?)
}

fn note(settings: &Settings, order: RestoreOrder) -> Result<(), ChangeError> {
    check_member(&order).map_err(ChangeError::Later)?;
    snapshot(settings, &order.restore)?;
    if let Some(other) = Journal::read(&settings.state, &[]).restarting() {
        fs::write(settings.state.join(REFUSED), [])?;
        return Err(Refusal::Busy(other.name.clone()).into());
    }
    let mut record = Record::read(settings);
    if record.pending.as_ref().is_some_and(|other| *other != order) {
        return Err(ChangeError::Later("another task is running".to_owned()));
    }
    if record.report.restore != order.restore {
        record = Record::default();
        record.report.restore.clone_from(&order.restore);
    }
    let refusal = match &order.task {
        RestoreTask::Start if !record.report.is_staged => "nothing is staged for this restore",
        RestoreTask::Discard => "",
        _ if record.report.is_started => "it runs the cluster of this restore already",
        RestoreTask::Stage(staging) => {
            record.staging = Some(staging.clone());
            ""
        }
        _ => "",
    };
    if !refusal.is_empty() {
        return Err(ChangeError::Later(refusal.to_owned()));
    }
    record.pending = Some(order);
    Ok(record.write(settings)?)
}

/// Whether a restore waits for the change that is under way.
pub(super) fn is_waiting(settings: &Settings) -> bool {
    let written = fs::metadata(settings.state.join(REFUSED)).and_then(|file| file.modified());
    written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < WAITING))
}

fn check_member(order: &RestoreOrder) -> Result<(), String> {
    match rejoin::own_member() {
        Some(own) if own == order.member => Ok(()),
        _ => Err(format!("its member is not {}", order.member)),
    }
}

/// Appends a part to the snapshot of a restore. The first part replaces every earlier snapshot.
pub(super) fn receive(
    settings: &Settings,
    restore: &str,
    offset: u64,
    part: &[u8],
) -> Result<(), ChangeError> {
    let path = snapshot(settings, restore)?;
    if offset == 0 {
        forget_snapshots(&settings.state)?;
    }
    if disk::free_space(&settings.state)? < MIN_FREE_SPACE {
        forget_snapshots(&settings.state)?;
        let folder = settings.state.display();
        let why = format!("the disk of {folder} has no room for the snapshot; free some");
        return Err(ChangeError::Later(why));
    }
    let mut options = OpenOptions::new();
    let mut file = options.create(true).append(true).mode(0o600).open(path)?;
    if file.metadata()?.len() < offset {
        return Err(ChangeError::Later("earlier parts are missing".to_owned()));
    }
    // A part comes again if the answer to it was lost.
    file.set_len(offset)?;
    file.write_all(part)?;
    // Pages that wait for the disk count against the pod's memory.
    Ok(file.sync_data()?)
}

fn snapshot(settings: &Settings, restore: &str) -> Result<PathBuf, ChangeError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if !(1..=64).contains(&restore.len()) || !restore.bytes().all(is_plain) {
        return Err(ChangeError::Unreadable("its UID is none".to_owned()));
    }
    Ok(settings.state.join(format!("{SNAPSHOT}{restore}")))
}

/// They have the Secrets of a cluster in plain text.
fn forget_snapshots(state: &Path) -> io::Result<()> {
    for entry in fs::read_dir(state)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(SNAPSHOT) {
            disk::unless_missing(fs::remove_file(entry.path()))?;
        }
    }
    Ok(())
}

/// Carries out the pending order. Runs on the host, and again after a crash until it has noted the result.
pub(super) fn carry_out(settings: &Settings) -> io::Result<()> {
    let Record {
        pending, staging, ..
    } = Record::read(settings);
    let ended = pending.map(|order| {
        let result = data::carry_out(settings, &order, staging.as_ref());
        tracing::info!(task = ?order.task, ?result, "a task of a restore has ended");
        (order.task, result)
    });
    let _lock = disk::lock(&settings.state)?;
    if let Some((task, result)) = ended {
        let mut record = Record::read(settings);
        record.pending = None;
        record.report.ended(&task, result);
        forget_snapshots(&settings.state)?;
        record.write(settings)?;
    }
    host::dismiss(settings)
}

#[cfg(test)]
mod tests;
