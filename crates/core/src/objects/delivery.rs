//! What the delivery says of a machine, in an annotation of the machine's object. The diagnosis makes findings of it. Pure.
//!
//! An annotation wakes the operator, and also works for a spare, which has no Secret.

use jiff::Timestamp;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

use crate::domain::untrusted;

/// The name of the machine follows.
pub const PREFIX: &str = "delivery.seedbed.dev/";
/// With these, the reports take at most half of the room that an object has for annotations.
pub const MOST_REPORTS: usize = 32;
const MOST_LINES: usize = 5;
const LINE_CHARACTERS: usize = 400;
const REPORT_BYTES: usize = 4096;

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Report {
    pub state: State,
    /// For people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
    /// It counts until then, so that a delivery which has stopped hides nothing.
    pub until: Timestamp,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum State {
    /// The machine has passed its checks, and gets its script or is starting.
    SettingUp,
    /// It has passed its checks, but another founder has not.
    Held,
    /// A login, a check or a download has failed. The delivery tries again.
    Failed,
    /// The script has failed after commands that may not be repeatable. Has what tells this run from later ones.
    ScriptFailed(u64),
    /// Somebody has masked one of its units, so nothing is repaired.
    Masked,
    /// Its kernel cannot enforce NetworkPolicies.
    LacksPolicyModule,
}

impl Report {
    /// The annotation's value. Machines have written parts of the lines.
    pub fn text(&self) -> String {
        let lines = self.lines.iter().take(MOST_LINES);
        let mut bounded = Self {
            lines: lines.map(|line| untrusted(line, LINE_CHARACTERS)).collect(),
            ..*self
        };
        loop {
            let text = serde_json::to_string(&bounded).unwrap_or_default();
            if text.len() <= REPORT_BYTES || bounded.lines.pop().is_none() {
                return text;
            }
        }
    }

    /// `None`: the text is no report, or that has expired.
    pub fn read(text: &str, now: Timestamp) -> Option<Self> {
        let text = Some(text).filter(|text| text.len() <= REPORT_BYTES)?;
        let report: Self = serde_json::from_str(text).ok()?;
        (now < report.until).then_some(report)
    }

    /// That on one machine of an object.
    pub fn of(object: &impl ResourceExt, machine: &str, now: Timestamp) -> Option<Self> {
        Self::read(
            object.annotations().get(&format!("{PREFIX}{machine}"))?,
            now,
        )
    }
}

/// What `seedbed.dev/deliver-again` has to list for one more run of a script that has failed. It asks for no later one.
pub fn request_to_repeat(machine: &str, run: u64) -> String {
    format!("{machine}.{run}")
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;

    #[test]
    fn a_report_is_bounded_and_expires() {
        let until = Timestamp::UNIX_EPOCH + SignedDuration::from_mins(1);
        let report = Report {
            state: State::Failed,
            lines: vec!["🌱".repeat(5000); 9],
            until,
        };
        let read = Report::read(&report.text(), Timestamp::UNIX_EPOCH).unwrap();
        assert_eq!((read.state, read.lines.len()), (State::Failed, 2));
        assert_eq!(Report::read(&report.text(), until), None);
    }
}
