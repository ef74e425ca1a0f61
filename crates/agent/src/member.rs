//! Finds out why the machine's etcd member does not start. The agent's pod sees neither its restarts nor its disk, so it asks the host.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::changes::{self, ChangeError};
use super::{Settings, disk, host, rejoin};
use crate::domain::{is_below, shell_word};
use crate::machine::member::{self, MemberFault, MemberReport};
use crate::machine::{MIN_FREE_SPACE, MachinePod, etcd_folders};

/// Names in the agent's state folder: of the host's last answer, of the count of restarts, and of the file that names the last
/// damaged member.
const ANSWER: &str = "etcd-ended";
const RESTARTS: &str = "etcd-restarts";
const DAMAGED: &str = "etcd-damaged";
/// How often the host is asked. systemd stops a unit that starts too often.
const PERIOD: Duration = Duration::from_secs(15);
/// A kubelet waits five minutes at most before it starts a container again.
const BACK_OFF: Duration = Duration::from_mins(6);
/// One restart may be a reboot.
const LOOP: u64 = 2;
/// Damage that returns within this time is left to a person.
const RELAPSE: Duration = Duration::from_hours(7 * 24);

/// `is_up`: the member passes its probe.
pub(super) fn report(settings: &Settings, is_up: bool) -> Result<MemberReport, ChangeError> {
    let member = rejoin::own_member().unwrap_or_default();
    let manifest = changes::on_disk(&MachinePod::Etcd.manifest()).unwrap_or_default();
    let fault = match etcd_folders(&manifest).filter(|_| !is_up) {
        Some(folders) => fault(settings, &member, &folders)?,
        None => None,
    };
    if is_up {
        disk::unless_missing(fs::remove_file(settings.state.join(RESTARTS)))?;
    }
    Ok(MemberReport {
        member,
        fault,
        settings: member::settings(&manifest),
    })
}

fn fault(
    settings: &Settings,
    member: &str,
    folders: &[PathBuf],
) -> Result<Option<MemberFault>, ChangeError> {
    let (found, journal) = changes::known(settings)?;
    let certificates = format!("{}/etcd", settings.certificates_dir);
    let is_read =
        |path: &String| *path == MachinePod::Etcd.manifest() || is_below(path, &certificates);
    // A new or edited file may be what is wrong.
    if journal.restarting().is_some() || journal.edited(&found).iter().any(is_read) {
        return Ok(None);
    }
    // Asking the host takes a write, which fails if this is the only disk.
    if disk::free_space(&settings.state).is_ok_and(|free| free < MIN_FREE_SPACE) {
        return Ok(Some(MemberFault::DiskFull));
    }
    let note = settings.state.join(ANSWER);
    if recent(&note, PERIOD).is_none() {
        host::ask(settings, &note, &question(folders))?;
    }
    let answer = recent(&note, 4 * PERIOD).unwrap_or_default();
    let numbers = Vec::from_iter(
        answer
            .split_whitespace()
            .map_while(|word| word.parse::<u64>().ok()),
    );
    Ok(match numbers[..] {
        [free_kib, ..] if free_kib.saturating_mul(1024) < MIN_FREE_SPACE => {
            Some(MemberFault::DiskFull)
        }
        [_, restarts] if keeps_exiting(&settings.state, restarts)? => {
            Some(note_damage(&settings.state, member)?)
        }
        _ => None,
    })
}

/// Prints the free KiB on the member's disk, and how often the kubelet has restarted it, which is in the name of its log.
fn question(folders: &[PathBuf]) -> String {
    let folders: Vec<String> = folders
        .iter()
        .map(|folder| shell_word(&folder.to_string_lossy()))
        .collect();
    format!(
        r"df -Pk {} | awk 'NR > 1 {{ print $4 }}' | sort -n | head -n 1
        ls -t /var/log/pods/kube-system_etcd-*/etcd/*.log | head -n 1 | sed 's|.*/||; s/\..*//'",
        folders.join(" ")
    )
}

/// Whether the count of `restarts` keeps rising. The note has the first count that was seen and the last, and the time of the last rise.
fn keeps_exiting(state: &Path, restarts: u64) -> io::Result<bool> {
    let note = state.join(RESTARTS);
    let noted = recent(&note, BACK_OFF).and_then(|text| {
        let (first, last) = text.split_once(' ')?;
        first.parse::<u64>().ok().zip(last.parse::<u64>().ok())
    });
    // A new pod counts from zero again.
    let noted = noted.filter(|(_, last)| *last <= restarts);
    let first = noted.map_or(restarts, |(first, _)| first);
    if noted != Some((first, restarts)) {
        fs::write(note, format!("{first} {restarts}"))?;
    }
    Ok(restarts.saturating_sub(first) >= LOOP)
}

/// The text of a file that was written within `limit`.
fn recent(path: &Path, limit: Duration) -> Option<String> {
    let age = fs::metadata(path).ok()?.modified().ok()?.elapsed().ok()?;
    let text = fs::read(path).ok().filter(|_| age < limit)?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

fn note_damage(state: &Path, member: &str) -> io::Result<MemberFault> {
    let note = state.join(DAMAGED);
    match recent(&note, RELAPSE).filter(|earlier| !earlier.is_empty()) {
        Some(earlier) if earlier != member => Ok(MemberFault::DamagedAgain),
        _ => fs::write(note, member).map(|()| MemberFault::Damaged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_keeps_exiting_only_while_its_restarts_rise() {
        let state = tempfile::tempdir().unwrap();
        let keeps_exiting = |restarts| keeps_exiting(state.path(), restarts).unwrap();
        // It has restarted often in its life, and once now.
        assert_eq!([7, 7, 8, 8].map(keeps_exiting), [false; 4]);
        assert_eq!([9, 9].map(keeps_exiting), [true; 2]);
        // It has run for longer than any back-off, and only lacks its peers.
        let note = fs::File::open(state.path().join(RESTARTS)).unwrap();
        note.set_modified(std::time::SystemTime::now() - BACK_OFF)
            .unwrap();
        assert_eq!([9, 0, 1, 2].map(keeps_exiting), [false, false, false, true]);
    }

    #[test]
    fn the_replacement_of_a_damaged_member_is_not_offered_for_replacement() {
        let state = tempfile::tempdir().unwrap();
        let faults = ["cp-1", "cp-1", "cp-1_1", "cp-1_1"]
            .map(|member| note_damage(state.path(), member).unwrap());
        assert_eq!(faults[..2], [MemberFault::Damaged; 2]);
        assert_eq!(faults[2..], [MemberFault::DamagedAgain; 2]);
    }
}
