//! What a person has agreed to. It is in the state directory until the rescue has ended, and on each machine as a lock.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use jiff::{SignedDuration, Timestamp};
use seedbed_core::crd::RestorePlan;
use seedbed_core::domain::{rfc3339, sha256_hex, untrusted, whole_seconds};
use seedbed_core::json_text;
use seedbed_core::machine::AGENT_STATE_FOLDER;
use serde::{Deserialize, Serialize};

use super::Rescue;
use crate::deliver::Host;
use crate::ops::Result;
use crate::ops::files::{context, remove};
use crate::ops::site::Site;
use crate::ops::state::State;

pub(super) const FILE: &str = "restore.json";
pub(super) const ON_MACHINES: &str = "/var/lib/seedbed-restore.json";

/// Takes the lock unless it has another owner, and prints what it has then.
const LOCK: &str = r#"cat >"$1.$$" && { grep -qsF "$2" "$1" && mv "$1.$$" "$1" || ln "$1.$$" "$1" 2>/dev/null; }; rm -f "$1.$$"; cat "$1""#;

/// Removes it, unless it has another owner.
const UNLOCK: &str = r#"! grep -qsF "$2" "$1" || rm -f "$1""#;
/// For how long the same arguments are taken for the same request.
const SAME_REQUEST: SignedDuration = SignedDuration::from_hours(12);

/// Has no secret.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Journal {
    /// Stands for the state directory that has begun it. Whoever has a copy of the journal takes its place.
    owner: String,
    by: String,
    pub begun: Timestamp,
    /// The paths of the certificates that were renewed, by machine.
    #[serde(default)]
    pub renewed: BTreeMap<String, BTreeSet<String>>,
    pub restore: Option<Approved>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Approved {
    /// What agents know it by. The IDs of the new cluster follow from it.
    pub uid: String,
    pub plan: RestorePlan,
    /// The founder's member in the new cluster.
    pub member: String,
    /// The highest revision that clients may have seen.
    pub seen_revision: i64,
    /// Where the backup is, unless it is in the cluster's store.
    pub directory: Option<PathBuf>,
    /// The value of `--backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
    /// The hash of the objects that a restore from a backup applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<String>,
    /// No member has been told to stop or start. Earlier releases have not noted that.
    #[serde(default)]
    pub is_withdrawable: Cell<bool>,
}

/// What becomes of an approved restore when the command is run again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resume {
    /// The user repeats the request.
    GoOn,
    /// The user names no source, and may not remember this one.
    Ask,
    /// There is none, or it has stopped nothing.
    PlanAgain,
    /// It has stopped members, which only come back with the restore that takes its place.
    Replace,
}

impl Journal {
    /// That of an earlier run, or an empty one.
    pub(super) fn open(state: &State, now: Timestamp) -> Result<Self> {
        let path = state.file(FILE);
        if path.exists() {
            let read = json_text::from_slice(&context("read", &path, fs::read(&path))?);
            return Ok(read.map_err(|_| {
                format!(
                    "{} is damaged; copy {ON_MACHINES} of a machine there, or delete it",
                    path.display()
                )
            })?);
        }
        let host = std::process::Command::new("uname").arg("-n").output();
        let host = host.map(|said| String::from_utf8_lossy(said.stdout.trim_ascii()).into_owned());
        let by = format!(
            "{}@{}",
            std::env::var("USER").unwrap_or_default(),
            host.unwrap_or_default()
        );
        Ok(Self {
            owner: sha256_hex(format!(
                "{by}:{}",
                std::path::absolute(state.path())?.display()
            )),
            begun: whole_seconds(now),
            renewed: BTreeMap::new(),
            restore: None,
            by,
        })
    }

    /// `backup` is the value of `--backup` now. Even the same value means something else days later.
    pub(super) fn resume(&self, backup: Option<&str>, now: Timestamp) -> Resume {
        let Some(approved) = self.restore.as_ref().filter(|it| !it.is_withdrawable.get()) else {
            return Resume::PlanAgain;
        };
        let is_same = backup == approved.backup()
            || (backup.is_some() && backup == approved.asked.as_deref());
        match backup {
            _ if is_same && now.duration_since(self.begun) < SAME_REQUEST => Resume::GoOn,
            Some(_) => Resume::Replace,
            None => Resume::Ask,
        }
    }

    /// Refuses if the `lock` on a machine is somebody else's.
    pub(super) fn check_turn(&self, host: &Host, lock: &str) -> Result<(), String> {
        match serde_json::from_str::<Self>(lock) {
            Ok(other) if other.owner != self.owner => Err(format!(
                "{} has been restoring this cluster since {}. Only if they have given up, take over: copy {ON_MACHINES} from {} \
                 to {FILE} in your state directory",
                untrusted(&other.by, 128),
                rfc3339(other.begun),
                host.name
            )),
            _ => Ok(()),
        }
    }

    /// Locks the machines in the order of the manifest, so that of two people one gets all, and then writes the file.
    pub(super) async fn save(&self, rescue: &Rescue<'_>) -> Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        for machine in rescue.survey.servers().filter(|one| one.facts().is_some()) {
            let session = rescue.site.ssh.connect(&machine.host.destination).await?;
            let lock = session
                .run(LOCK, &[ON_MACHINES, &self.owner], text.as_bytes())
                .await;
            let lock = lock.map_err(|error| format!("{}: {error}", machine.host.name))?;
            self.check_turn(&machine.host, &lock.concat())?;
        }
        Ok(rescue.site.state.write(FILE, text.as_bytes())?)
    }

    /// Unlocks the servers that SSH has reached, and removes the file.
    pub(super) async fn end(&self, site: &Site) -> Result<()> {
        for host in site.servers() {
            if let Some(session) = site.ssh.connected(&host.destination) {
                session
                    .run(UNLOCK, &[ON_MACHINES, &self.owner], &[])
                    .await?;
            }
        }
        let path = site.state.file(FILE);
        Ok(path.exists().then(|| remove(&path)).transpose().map(drop)?)
    }

    /// Forgets the approved restore, and deletes the data that its founder has staged. That has the cluster's Secrets.
    pub(super) async fn withdraw(&mut self, site: &Site) -> Result<()> {
        site.ssh.connect_all(site.servers().iter()).await;
        let approved = self.restore.take().filter(|it| it.is_withdrawable.get());
        let founder = approved.as_ref().and_then(|it| it.founder().ok());
        let host = site
            .servers()
            .iter()
            .find(|host| founder.is_some_and(|it| it.name == host.name));
        if let Some((host, etcd)) = host.zip(site.control_plane.etcd.stacked()) {
            match site.ssh.connected(&host.destination) {
                Some(session) => {
                    let folders = [&*etcd.data_dir, AGENT_STATE_FOLDER];
                    session
                        .run(include_str!("withdraw.sh"), &folders, &[])
                        .await?;
                }
                None => site.context.say(
                    &host.name,
                    &format!(
                        "warning: it does not answer; delete {}/restore and {ON_MACHINES} there",
                        etcd.data_dir
                    ),
                ),
            }
        }
        match self.renewed.is_empty() {
            true => self.end(site).await,
            false => Ok(site.state.write(FILE, &serde_json::to_vec_pretty(self)?)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_journals_of_earlier_formats_open_whole() {
        let journal = open_whole(4);
        let name = journal.restore.as_ref().and_then(Approved::backup);
        let resumed = |backup, hours| {
            journal.resume(backup, journal.begun + SignedDuration::from_hours(hours))
        };
        assert_eq!(resumed(name, 1), Resume::GoOn);
        assert_eq!(resumed(name, 48), Resume::Replace);
        assert_eq!(resumed(Some("another"), 1), Resume::Replace);
        assert_eq!(resumed(None, 1), Resume::Ask);
        // This one says that its restore has not stopped anything yet.
        let journal = open_whole(5);
        assert_eq!(
            journal.resume(Some("latest"), journal.begun),
            Resume::PlanAgain
        );
    }

    fn open_whole(format: u8) -> Journal {
        let state = State::at(
            Some(format!("../../tests/formats/{format}/unfinished").into()),
            "prod",
        );
        let journal = Journal::open(&state, Timestamp::UNIX_EPOCH).unwrap();
        let stored: serde_json::Value =
            json_text::from_slice(&fs::read(state.file(FILE)).unwrap()).unwrap();
        assert_json_diff::assert_json_include!(actual: serde_json::json!(journal), expected: stored);
        journal
    }
}
