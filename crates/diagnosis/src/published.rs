//! What the operator stores of a verdict, and what that means for `Ready`, `Stalled` and events.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{
    Conditions, EventSpec, READY, RECONCILING, Reason, STALLED, UP_TO_DATE, is_true, true_reason,
};
use seedbed_core::crd::{FindingStatus, MAX_FINDINGS};
use seedbed_core::domain::{rfc3339, untrusted};

use crate::{Cause, Finding, is_false};

/// How long an outage lasts before pipelines are told to stop waiting. A reboot of all machines takes less.
const PATIENCE: SignedDuration = SignedDuration::from_mins(5);
/// As in the schema.
const COMMAND_BYTES: usize = 4096;
const EVIDENCE_CHARACTERS: usize = 1024;

/// The parts of a status that follow from the verdict.
pub struct Published {
    pub conditions: Vec<Condition>,
    pub findings: Vec<FindingStatus>,
    /// About conditions that have flipped, and about new findings that need a person.
    pub events: Vec<EventSpec>,
}

/// What the status said before.
#[derive(Default)]
pub struct Stored<'a> {
    pub conditions: &'a [Condition],
    pub findings: &'a [FindingStatus],
}

/// `conditions` are those that the `findings` were derived from.
pub fn publish(
    findings: &[Finding],
    conditions: &[Condition],
    stored: &Stored<'_>,
    now: Timestamp,
) -> Published {
    let mut rows = Vec::new();
    let mut news = Vec::new();
    for finding in findings.iter().take(MAX_FINDINGS) {
        let is_same = |old: &&FindingStatus| {
            old.reason == finding.cause.as_str() && old.machine == finding.machine
        };
        let before = stored.findings.iter().find(is_same);
        if before.is_none() && finding.severity.needs_a_person() {
            news.push(EventSpec {
                warning: true,
                reason: finding.cause.as_str(),
                action: "Diagnosing",
                note: finding.in_one_line(),
            });
        }
        rows.push(row(
            finding,
            before.map_or_else(|| rfc3339(now), |old| old.since.clone()),
        ));
    }
    let is_changing = true_reason(conditions, RECONCILING).is_some_and(|reason| {
        reason == Reason::EndpointChanging || is_false(conditions, UP_TO_DATE)
    });
    let mut judged = Conditions::of(conditions);
    if let Some((reason, finding)) = findings.iter().zip(&rows).find_map(|(finding, row)| {
        Some((
            stall(finding, row, is_changing, now).filter(|_| !is_true(conditions, STALLED))?,
            finding,
        ))
    }) {
        judged.set(STALLED, true, reason, finding.in_one_line());
        // kstatus would call it in progress.
        judged.set(RECONCILING, false, Reason::Blocked, "");
        judged.set(READY, false, reason, finding.in_one_line());
    } else if is_true(conditions, READY)
        && let Some((reason, finding)) = findings
            .iter()
            .find_map(|finding| Some((finding.unready_reason()?, finding)))
    {
        judged.set(READY, false, reason, finding.in_one_line());
    }
    // A planned change flips conditions, too.
    let is_troubled = findings
        .iter()
        .any(|finding| finding.severity.needs_a_person() && !finding.is_concern);
    let flips = judged.events(stored.conditions).into_iter();
    let flips = flips.map(|flip| EventSpec {
        warning: flip.warning && is_troubled,
        ..flip
    });
    let generation = conditions
        .first()
        .and_then(|condition| condition.observed_generation);
    Published {
        events: flips.chain(news).collect(),
        conditions: judged.merged(stored.conditions, generation, now),
        findings: rows,
    }
}

/// The reason of `Stalled`, if this finding has lasted, and no change that may end it is under way.
fn stall(
    finding: &Finding,
    row: &FindingStatus,
    is_changing: bool,
    now: Timestamp,
) -> Option<Reason> {
    let has_lasted = row
        .since
        .parse()
        .is_ok_and(|since| now.duration_since(since) >= PATIENCE);
    let is_due = match finding.cause {
        Cause::MachinesInUse => true,
        // No rollout goes on without etcd.
        Cause::LostQuorum | Cause::StateUnknown | Cause::DataCorrupt | Cause::DatabaseFull => {
            has_lasted
        }
        _ => has_lasted && !is_changing,
    };
    finding.stalled_reason().filter(|_| is_due)
}

fn row(finding: &Finding, since: String) -> FindingStatus {
    FindingStatus {
        reason: finding.cause.as_str().to_owned(),
        severity: finding.severity,
        machine: finding.machine.clone(),
        message: finding.message.clone(),
        evidence: finding
            .evidence
            .iter()
            .map(|line| untrusted(line, EVIDENCE_CHARACTERS))
            .collect(),
        advice: finding.advice.clone(),
        // Half a command would do something else.
        command: finding
            .command
            .clone()
            .filter(|command| command.len() <= COMMAND_BYTES),
        since,
    }
}
