//! Finds out why the machine's etcd member does not start. The agent's pod sees neither its log nor its disk, so it asks the host.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::changes::{self, ChangeError};
use super::{Settings, host, rejoin};
use crate::domain::shell_word;
use crate::machine::member::{MemberFault, MemberReport};
use crate::machine::{MachinePod, etcd_folders};

/// Names in the agent's state folder: of the host's last answer, and of the file that names the last damaged member.
const ANSWER: &str = "etcd-ended";
const DAMAGED: &str = "etcd-damaged";
/// How often the host is asked. systemd stops a unit that starts too often.
const PERIOD: Duration = Duration::from_secs(15);
/// Damage that returns within this time is left to a person.
const RELAPSE: Duration = Duration::from_hours(7 * 24);

pub(super) fn report(settings: &Settings) -> Result<MemberReport, ChangeError> {
    let member = rejoin::own_member().unwrap_or_default();
    let fault = match fault(settings, &member)? {
        Some(MemberFault::Damaged) => Some(note_damage(&settings.state, &member)?),
        other => other,
    };
    Ok(MemberReport { member, fault })
}

fn fault(settings: &Settings, member: &str) -> Result<Option<MemberFault>, ChangeError> {
    let (found, journal) = changes::known(settings)?;
    let path = MachinePod::Etcd.manifest();
    // A new or edited manifest may be what is wrong.
    if journal.restarting().is_some() || journal.edited(&found).contains(&path) {
        return Ok(None);
    }
    let Some(folders) = changes::on_disk(&path).and_then(|manifest| etcd_folders(&manifest)) else {
        return Ok(None);
    };
    let note = settings.state.join(ANSWER);
    if recent(&note, PERIOD).is_none() {
        host::ask(settings, &note, &question(member, &folders))?;
    }
    Ok(recent(&note, 4 * PERIOD).and_then(|answer| {
        let answer = answer.strip_prefix(member)?.strip_prefix(' ')?;
        let (free_kib, last_words) = answer.split_once(char::is_whitespace)?;
        MemberFault::of(last_words, free_kib.parse::<u64>().ok()?.saturating_mul(1024))
    }))
}

/// Prints the member, the free KiB on its disk, and the fatal lines of its last two containers. The newer one may just be starting.
fn question(member: &str, folders: &[PathBuf]) -> String {
    let folders: Vec<String> = folders.iter().map(|folder| shell_word(&folder.to_string_lossy())).collect();
    format!(
        r#"echo {}; df -Pk {} | awk 'NR > 1 {{ print $4 }}' | sort -n | head -n 1
        pod=$(ls -dt /var/log/pods/kube-system_etcd-*/etcd | head -n 1)
        tail -qn 200 $(ls -t "$pod"/*.log | head -n 2) </dev/null | grep -aE '"level":"(fatal|panic)"| F panic: ' | cut -c -600 | head -n 8"#,
        shell_word(member),
        folders.join(" ")
    )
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
    fn the_replacement_of_a_damaged_member_is_not_offered_for_replacement() {
        let state = tempfile::tempdir().unwrap();
        let faults = ["cp-1", "cp-1", "cp-1_1", "cp-1_1"].map(|member| note_damage(state.path(), member).unwrap());
        assert_eq!(faults[..2], [MemberFault::Damaged; 2]);
        assert_eq!(faults[2..], [MemberFault::DamagedAgain; 2]);
    }
}
