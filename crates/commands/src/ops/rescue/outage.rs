//! A survey as facts for the diagnosis, and as one row for each machine. Pure.

use std::fmt;

use jiff::Timestamp;
use seedbed_core::domain::size_in_words;
use seedbed_core::domain::untrusted;
use seedbed_core::pki::valid_until;
use seedbed_diagnosis::probes::{Outage, Server};
use serde::Serialize;

use super::survey::{Inspection, Machine, State, Survey};
use crate::deliver::facts::ListeningPort;

/// A clock that is off by more makes new certificates look invalid.
const SKEW_SECONDS: u64 = 30;

#[derive(Default, Serialize)]
pub(crate) struct Rows(Vec<Row>);

#[derive(Serialize)]
struct Row {
    name: String,
    state: String,
}

impl Survey {
    pub(super) fn outage(&self) -> Outage {
        let server = |machine: &Machine| match &machine.state {
            State::Own(facts) => Server::Own {
                has_data: facts.has_data,
                runs_kubelet: facts.runs_kubelet,
            },
            State::Blank(_) => Server::Blank,
            State::Foreign => Server::Foreign,
            State::Unreachable(_) => Server::Unreachable,
        };
        Outage {
            servers: self
                .servers()
                .map(|it| (it.host.name.clone(), server(it)))
                .collect(),
            has_quorum: self.has_quorum(),
            runs_enough_members: self.runs_enough_members(),
            expired_on: self.expired_on().into_iter().map(str::to_owned).collect(),
            ..Outage::default()
        }
    }

    pub(super) fn rows(&self) -> Rows {
        let row = |machine: &Machine| Row {
            name: machine.host.name.clone(),
            state: untrusted(&described(machine, self), 512),
        };
        Rows(self.machines.iter().map(row).collect())
    }
}

impl fmt::Display for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.0.iter().map(|row| row.name.len()).max().unwrap_or(0);
        self.0
            .iter()
            .try_for_each(|Row { name, state }| write!(f, "\n{name:width$}  {state}"))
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
        runs("kubelet", facts.runs_kubelet),
        runs(
            "agent",
            facts.ports.contains(&ListeningPort(survey.agent_port)),
        ),
    ];
    if facts.member_name.is_some() {
        parts.push(format!("etcd {}", member(facts)));
    }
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
            .free_kib
            .map(|free| format!("{} free", size_in_words(free.saturating_mul(1024)))),
    );
    parts.join(", ")
}

fn member(facts: &Inspection) -> &'static str {
    let answers = facts.members_json.is_some();
    match (facts.has_quorum, answers, facts.has_data) {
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
    use seedbed_diagnosis::{Cause, Finding, Flags, Shell, of_outage};

    use super::*;
    use crate::ops::rescue::survey::tests::{own, survey};

    const LIST: &str = r#"@members [{"peerURLs":["https://10.0.0.1:2380"]},{"peerURLs":["https://10.0.0.2:2380"]},{"peerURLs":["https://10.0.0.3:2380"]}]"#;

    fn found(states: [State; 3], has_api: bool) -> Option<Finding> {
        of_outage(
            &Outage {
                has_api,
                ..survey(states).outage()
            },
            &Shell::without_api(&Flags::default()),
        )
    }

    fn finding(states: [State; 3], has_api: bool) -> Option<Cause> {
        found(states, has_api).map(|it| it.cause)
    }

    #[test]
    fn a_kubelet_that_is_down_is_started_before_anything_is_restored() {
        let off = || State::Unreachable(String::new());
        let command = |other| {
            found(
                [own(&["@data yes", "@kubelet-runs yes", LIST]), other, off()],
                false,
            )
            .unwrap()
            .command
            .unwrap()
        };
        assert_eq!(command(own(&["@data yes"])), "seedbed up -f cluster.yaml");
        assert_eq!(command(off()), "seedbed restore -f cluster.yaml");
    }

    #[test]
    fn only_members_that_are_gone_lead_to_a_restore() {
        let off = || State::Unreachable(String::new());
        let blank = || State::Blank(Inspection::default());
        let (healthy, alone) = (
            || own(&["@data yes", LIST, "@quorum yes"]),
            || own(&["@data yes", LIST]),
        );
        assert_eq!(finding([healthy(), healthy(), off()], true), None);
        assert_eq!(
            finding([healthy(), off(), off()], false),
            Some(Cause::NoApi)
        );
        assert_eq!(
            finding([alone(), alone(), off()], false),
            Some(Cause::NoContact)
        );
        assert_eq!(
            finding([alone(), off(), blank()], false),
            Some(Cause::LostQuorum)
        );
        assert_eq!(
            finding([alone(), off(), off()], true),
            Some(Cause::LostQuorum)
        );
        assert_eq!(
            finding([alone(), own(&["@data yes"]), State::Foreign], false),
            Some(Cause::LostQuorum)
        );
        assert_eq!(
            finding([own(&[]), blank(), off()], false),
            Some(Cause::NoSurvivor)
        );
        assert_eq!(
            finding([State::Foreign, blank(), off()], false),
            Some(Cause::Foreign)
        );
        assert_eq!(
            finding([off(), off(), off()], false),
            Some(Cause::Unreachable)
        );
    }
}
