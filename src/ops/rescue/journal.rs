//! What a person has agreed to. It is in the state directory until the rescue has ended, and on each machine as a lock.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Rescue;
use crate::crd::RestorePlan;
use crate::deliver::Host;
use crate::domain::{rfc3339, sha256_hex, untrusted, whole_seconds};
use crate::ops::Result;
use crate::ops::files::{context, remove};
use crate::ops::state::State;

pub(super) const FILE: &str = "restore.json";
pub(super) const ON_MACHINES: &str = "/var/lib/seedbed-restore.json";

/// Takes the lock unless it has another owner, and prints what it has then.
const LOCK: &str = r#"cat >"$1.$$" && { grep -qsF "$2" "$1" && mv "$1.$$" "$1" || ln "$1.$$" "$1" 2>/dev/null; }; rm -f "$1.$$"; cat "$1""#;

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
}

impl Journal {
    /// That of an earlier run, or an empty one.
    pub(super) fn open(state: &State, now: Timestamp) -> Result<Self> {
        let path = state.file(FILE);
        if path.exists() {
            let read = serde_json::from_slice(&context("read", &path, fs::read(&path))?);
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

    pub(super) async fn end(&self, rescue: &Rescue<'_>) -> Result<()> {
        for machine in rescue.survey.servers().filter(|one| one.facts().is_some()) {
            let session = rescue.site.ssh.connect(&machine.host.destination).await?;
            session.run(r#"rm -f "$1""#, &[ON_MACHINES], &[]).await?;
        }
        Ok(remove(&rescue.site.state.file(FILE))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_journal_of_format_4_opens_whole() {
        let state = State::at(Some("tests/formats/4/unfinished".into()), "prod");
        let journal = Journal::open(&state, Timestamp::UNIX_EPOCH).unwrap();
        assert!(journal.restore.is_some());
        let stored: serde_json::Value =
            serde_json::from_slice(&fs::read(state.file(FILE)).unwrap()).unwrap();
        assert_json_diff::assert_json_include!(actual: serde_json::json!(journal), expected: stored);
    }
}
