//! What is wrong with a cluster, by what its machines say, and what to do about it. Pure.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::survey::{Machine, State, Survey};
use crate::controllers::backups::in_words;
use crate::deliver::facts::Facts;
use crate::deliver::trouble::Cause;
use crate::domain::untrusted;
use crate::pki::valid_until;

/// A clock that is off by more makes new certificates look invalid.
const SKEW_SECONDS: u64 = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) enum Finding {
    Healthy,
    /// No machine of the control plane answers.
    Unreachable,
    /// The keys are those of another cluster.
    Foreign,
    Expired,
    /// etcd has a quorum.
    NoApi,
    /// Enough members run, and have no quorum.
    NoContact,
    LostQuorum,
    NoSurvivor,
    /// Machines that seem lost still answer the others.
    StillOn,
    Restoring,
}

/// A restore that has begun from the user's state directory.
pub(super) enum OwnRestore {
    Running,
    Interrupted,
}

#[derive(Debug, Serialize)]
pub(crate) struct Diagnosis {
    pub finding: Finding,
    pub problem: String,
    /// What to do. `{restore}` stands for the command with the user's files.
    next: String,
    pub machines: Vec<Row>,
    pub causes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub name: String,
    pub state: String,
}

impl Diagnosis {
    pub(super) fn of(survey: &Survey, has_api: bool) -> Self {
        let is_foreign = |one: &Machine| matches!(one.state, State::Foreign);
        let expired = survey.expired_on().join(", ");
        let have_expired = format!("certificates have expired on {expired}");
        let to_regain_quorum = to_regain_quorum(survey);
        let (finding, problem, next) = if survey.own_servers().next().is_none()
            && survey.servers().any(is_foreign)
        {
            (
                Finding::Foreign,
                "the machines run a cluster with other keys",
                "give the state directory of this cluster as --state",
            )
        } else if survey.servers().all(|one| one.facts().is_none()) {
            let next =
                "turn them on, or list new servers in the manifest and run {restore} --backup DIR";
            (
                Finding::Unreachable,
                "no machine of the control plane answers over SSH",
                next,
            )
        } else if !expired.is_empty() {
            (
                Finding::Expired,
                &*have_expired,
                "{restore} renews them, and keeps etcd's data",
            )
        } else if has_api && survey.has_quorum() {
            // For some seconds after etcd has lost its quorum, an API server repeats the result of its last check.
            let next = "Seedbed replaces lost members by itself; to go back to older data, add --backup latest";
            (
                Finding::Healthy,
                "etcd has a quorum, and the API answers",
                next,
            )
        } else if survey.has_quorum() {
            (
                Finding::NoApi,
                "etcd has a quorum, but no API server is ready",
                "repair the API server; a restore would not help",
            )
        } else if survey.runs_enough_members() {
            let next = "let them reach each other at port 2380; a restore is only for members that are gone";
            (
                Finding::NoContact,
                "enough members of etcd run, but they have no quorum",
                next,
            )
        } else if survey.own_servers().any(|facts| facts.is("data")) {
            let next = &*to_regain_quorum;
            (Finding::LostQuorum, "etcd has lost its quorum", next)
        } else {
            (
                Finding::NoSurvivor,
                "no machine that answers has etcd's data",
                "bring one back with its disk, or go back to a backup: {restore}",
            )
        };
        let row = |machine: &Machine| Row {
            name: machine.host.name.clone(),
            state: untrusted(&described(machine, survey), 512),
        };
        Self {
            finding,
            problem: problem.to_owned(),
            next: next.to_owned(),
            machines: survey.machines.iter().map(row).collect(),
            causes: Vec::new(),
        }
    }

    /// `machines` do not answer over SSH, but do answer the others. A restore beside them would split the cluster.
    pub(super) fn note_still_on(&mut self, machines: &[String]) {
        if !machines.is_empty() && matches!(self.finding, Finding::LostQuorum | Finding::NoSurvivor)
        {
            (self.finding, self.problem) = (
                Finding::StillOn,
                format!("{}, and {}", self.problem, still_on(machines)),
            );
            "then run {restore}".clone_into(&mut self.next);
        }
    }

    /// A restore is under way: `other` says whose, or else it is the user's `own`.
    pub(super) fn note_restore(&mut self, other: Option<String>, own: Option<OwnRestore>) {
        let (problem, next) = match (other, own) {
            (Some(why), _) => (why, "wait for that restore"),
            (None, Some(OwnRestore::Running)) => ("a restore is running".to_owned(), "wait for it"),
            (None, Some(OwnRestore::Interrupted)) => (
                "a restore has not finished".to_owned(),
                "run {restore} to continue it",
            ),
            (None, None) => return,
        };
        (self.finding, self.problem, self.next) = (Finding::Restoring, problem, next.to_owned());
    }

    pub(super) fn note_causes(&mut self, causes: &[Cause]) {
        self.causes = causes.iter().flat_map(Cause::lines).collect();
    }

    /// Puts the user's own command into the advice.
    pub(crate) fn naming(mut self, command: &str) -> Self {
        self.next = self.next.replace("{restore}", command);
        self
    }
}

/// A member whose kubelet is down is not lost yet.
fn to_regain_quorum(survey: &Survey) -> String {
    let is_stopped = |facts: &Facts| facts.is("data") && !facts.is("kubelet-runs");
    let stopped = survey
        .servers()
        .filter(|one| one.own().is_some_and(is_stopped));
    let names: Vec<&str> = stopped.map(|one| &*one.host.name).collect();
    if names.is_empty() {
        return "bring the lost machines back with their disks, or go on without them: {restore}"
            .to_owned();
    }
    format!(
        "start the kubelet on {}: sudo systemctl start kubelet. If the quorum does not return, turn off the lost \
         machines and go on without them: {{restore}}",
        names.join(", ")
    )
}

/// Why machines that seem lost are in the way.
pub(super) fn still_on(machines: &[String]) -> String {
    format!(
        "the other machines still reach {}; turn that off, or let this computer reach it over SSH",
        machines.join(", ")
    )
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}.\n", self.problem)?;
        let width = self
            .machines
            .iter()
            .map(|row| row.name.len())
            .max()
            .unwrap_or(0);
        for Row { name, state } in &self.machines {
            writeln!(f, "  {name:width$}  {state}")?;
        }
        if !self.causes.is_empty() {
            writeln!(f, "\n  {}", self.causes.join("\n  "))?;
        }
        write!(
            f,
            "\nNext: {}",
            self.next.replace("{restore}", "this command")
        )
    }
}

fn described(machine: &Machine, survey: &Survey) -> String {
    let facts = match &machine.state {
        State::Own(facts) => facts,
        State::Blank(_) => return "is blank".to_owned(),
        State::Foreign => return "runs another cluster".to_owned(),
        State::Unreachable(why) => return format!("is unreachable: {why}"),
    };
    let runs = |what: &str, runs: bool| format!("{what} {}", if runs { "runs" } else { "is down" });
    let mut parts = vec![
        runs("kubelet", facts.is("kubelet-runs")),
        runs(
            "agent",
            facts.has("port", &format!("{:04X}", survey.agent_port)),
        ),
    ];
    parts.extend(
        facts
            .one("member")
            .map(|_| format!("etcd {}", member(facts))),
    );
    let ends = machine
        .certificates()
        .into_values()
        .filter_map(|pem| valid_until(pem.as_bytes()));
    parts.extend(ends.min().map(|end| expiry(end, survey.now)));
    parts.extend(
        (facts.skew.unsigned_abs() > SKEW_SECONDS)
            .then(|| format!("clock is off by {} s", facts.skew)),
    );
    parts.extend(
        facts
            .number::<u64>("free")
            .map(|free| format!("{} free", in_words(free.saturating_mul(1024)))),
    );
    parts.join(", ")
}

fn member(facts: &Facts) -> &'static str {
    match (facts.is("quorum"), facts.is("members"), facts.is("data")) {
        (true, ..) => "is healthy",
        (_, true, _) => "has no quorum",
        (_, _, true) => "is down with its data",
        _ => "has no data",
    }
}

fn expiry(end: Timestamp, now: Timestamp) -> String {
    let verb = if end <= now { "expired" } else { "expire" };
    format!("certificates {verb} {}", end.strftime("%F"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::rescue::survey::tests::{own, survey};

    const LIST: &str = r#"@members [{"peerURLs":["https://10.0.0.1:2380"]},{"peerURLs":["https://10.0.0.2:2380"]},{"peerURLs":["https://10.0.0.3:2380"]}]"#;

    fn finding(states: [State; 3], has_api: bool) -> Finding {
        Diagnosis::of(&survey(states), has_api).finding
    }

    #[test]
    fn a_kubelet_that_is_down_is_started_before_anything_is_restored() {
        let next = |other: State| {
            let alone = own(&["@data yes", "@kubelet-runs yes", LIST]);
            let off = State::Unreachable(String::new());
            Diagnosis::of(&survey([alone, other, off]), false).next
        };
        assert!(next(own(&["@data yes"])).starts_with("start the kubelet on "));
        assert!(
            next(State::Unreachable(String::new())).starts_with("bring the lost machines back")
        );
    }

    #[test]
    fn only_members_that_are_gone_lead_to_a_restore() {
        let off = || State::Unreachable(String::new());
        let blank = || State::Blank(Facts::default());
        let (healthy, alone) = (
            || own(&["@data yes", LIST, "@quorum yes"]),
            || own(&["@data yes", LIST]),
        );
        assert_eq!(
            finding([healthy(), healthy(), off()], true),
            Finding::Healthy
        );
        assert_eq!(finding([healthy(), off(), off()], false), Finding::NoApi);
        assert_eq!(
            finding([alone(), alone(), off()], false),
            Finding::NoContact
        );
        assert_eq!(
            finding([alone(), off(), blank()], false),
            Finding::LostQuorum
        );
        assert_eq!(finding([alone(), off(), off()], true), Finding::LostQuorum);
        assert_eq!(
            finding([alone(), own(&["@data yes"]), State::Foreign], false),
            Finding::LostQuorum
        );
        assert_eq!(
            finding([own(&[]), blank(), off()], false),
            Finding::NoSurvivor
        );
        assert_eq!(
            finding([State::Foreign, blank(), off()], false),
            Finding::Foreign
        );
        assert_eq!(finding([off(), off(), off()], false), Finding::Unreachable);
    }
}
