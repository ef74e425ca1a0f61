//! What the operator and an agent say to each other during a restore of etcd.

use serde::{Deserialize, Serialize};

use crate::bounds::Bound;
use crate::domain::untrusted;

/// The route for orders and reports. The parts of a snapshot go to `<route>/<restore>/<offset>`.
pub const ROUTE: &str = "/v1/restore";

/// Asks an agent for one task. It may be repeated.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct RestoreOrder {
    /// UID of the EtcdRestore.
    pub restore: String,
    /// The member that the machine must have. A late order cannot touch its successor.
    pub member: String,
    pub task: RestoreTask,
}

/// What an agent does for a restore.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RestoreTask {
    /// Check a copy of the member's database, and read its revision.
    Inspect,
    /// Make the data of the new cluster, beside the member's.
    Stage(Staging),
    /// End the member and the static pods that use it, and move its data aside.
    Stop,
    /// Stop, and start with the staged data.
    Start,
    /// Delete the data that was moved aside.
    Discard,
}

/// How to make the data of a cluster with one member.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Staging {
    /// The source is the snapshot that the operator has sent, not the member's own database.
    pub is_sent: bool,
    pub peer_url: String,
    /// With the peer URL, it determines the IDs of member and cluster.
    pub token: String,
    /// The highest revision that clients are known to have seen.
    pub seen_revision: i64,
}

impl Staging {
    /// The least by which a restore raises the revision.
    pub const MARGIN: i64 = 1_000_000_000;

    /// How much to add to the `revision` of the source, so that every client finds its own compacted and lists again. The
    /// margin covers writes that nobody has recorded: eleven days of a thousand per second.
    pub fn bump(&self, revision: i64) -> i64 {
        let behind = self.seen_revision.saturating_sub(revision).max(0);
        behind.saturating_add(Self::MARGIN)
    }
}

/// What an agent has done for the last restore that it has heard of.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RestoreReport {
    /// The member that the machine has now.
    pub member: Option<String>,
    /// UID of that restore.
    pub restore: String,
    /// A task is running.
    pub is_busy: bool,
    /// Why the last task after the inspection has failed.
    pub failed: Option<String>,
    /// Revision of the member's own database, or why that is unusable.
    pub inspected: Option<Result<i64, String>>,
    pub is_staged: bool,
    pub is_stopped: bool,
    pub is_started: bool,
    pub is_discarded: bool,
}

impl RestoreReport {
    /// Reads a report, and keeps only what concerns this `restore`.
    ///
    /// # Errors
    /// Why it is no report, for people.
    pub fn from_json(text: &str, restore: &str) -> Result<Self, String> {
        let read = serde_json::from_str(text);
        let report: Self = read.map_err(|_| "its agent's answer cannot be read".to_owned())?;
        let short = |text: String, limit| untrusted(&text, limit);
        let member = report.member.map(|name| short(name, LONGEST_MEMBER));
        if report.restore != restore {
            return Ok(Self {
                member,
                is_busy: report.is_busy,
                ..Self::default()
            });
        }
        let limit = Bound::RowMessage.limit();
        Ok(Self {
            member,
            failed: report.failed.map(|why| short(why, limit)),
            inspected: report
                .inspected
                .map(|found| found.map_err(|why| short(why, limit))),
            ..report
        })
    }

    /// Notes that a task has ended. `result` is the revision that it has found, if any.
    pub fn ended(&mut self, task: &RestoreTask, result: Result<Option<i64>, String>) {
        let is_done = match task {
            RestoreTask::Inspect => {
                self.inspected = result.transpose();
                return;
            }
            RestoreTask::Stage(_) => &mut self.is_staged,
            RestoreTask::Stop => &mut self.is_stopped,
            RestoreTask::Start => &mut self.is_started,
            RestoreTask::Discard => &mut self.is_discarded,
        };
        *is_done = result.is_ok();
        self.failed = result.err();
    }
}

/// Above a machine's name with a generation, and within what a status holds.
const LONGEST_MEMBER: usize = 100;
