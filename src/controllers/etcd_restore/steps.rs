//! The next step of an approved restore. Pure.
//!
//! Nothing stops before the new data is staged. Nothing starts before every old member has stopped or is off, and the ledger has
//! the new cluster. Only the founder of the plan ever starts it.

use seedbed_core::crd::{RestoreMachine, RestorePlan, RestoreRole};
use seedbed_core::machine::restore::RestoreReport;

use super::plan::Seen;

/// What the next step depends on.
pub struct Facts<'a> {
    pub plan: &'a RestorePlan,
    pub founder: &'a RestoreMachine,
    pub machines: &'a [Seen],
    /// The EtcdCluster changes no member, for this restore.
    pub is_held: bool,
    /// The backup of the old cluster has been tried.
    pub is_backed_up: bool,
    /// The ledger has the new cluster.
    pub is_recorded: bool,
    /// The new cluster answers, and has a leader.
    pub serves: bool,
    /// Name of the ControlPlane or EtcdCluster.
    pub cluster: &'a str,
    /// What a person deletes to give the restore up.
    pub record: &'a str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Keep the EtcdCluster from changing members.
    Hold,
    /// Have the founder make the new data.
    Stage,
    BackUp,
    /// Stop the old members on these machines.
    Stop(Vec<String>),
    /// Write the new cluster into the ledger.
    Record,
    Start,
    /// Let the EtcdCluster go on.
    Release,
    /// Remove what must not come back with old data.
    Finish,
    /// For something that happens by itself.
    Wait(String),
    /// For a person.
    Held(String),
}

pub fn next(facts: &Facts<'_>) -> Step {
    let is_new = facts.founder.role == RestoreRole::NewFounder;
    if !facts.is_recorded {
        let hold = (!facts.is_held).then_some(Step::Hold);
        // A new founder gets its machine config from the new ledger.
        let stage = || facts.stage().filter(|_| !is_new);
        let back_up = || (!facts.is_backed_up).then_some(Step::BackUp);
        let step = hold
            .or_else(stage)
            .or_else(back_up)
            .or_else(|| facts.stop());
        return step.unwrap_or(Step::Record);
    }
    let has_started = facts.own().is_some_and(|report| report.is_started);
    // Until the new cluster answers, the EtcdCluster would report a lost quorum. A new founder needs it for its machine config.
    if facts.is_held && (is_new || (has_started && facts.serves)) {
        return Step::Release;
    }
    if has_started {
        let waits = || Step::Wait(format!("etcd to answer on {}", facts.founder.name));
        return if facts.serves { Step::Finish } else { waits() };
    }
    facts
        .stop()
        .or_else(|| facts.stage())
        .unwrap_or(Step::Start)
}

/// Machines that answer with a member of the old cluster that has not stopped.
pub fn unstopped<'a>(
    plan: &RestorePlan,
    machines: &'a [Seen],
) -> Vec<(&'a Seen, &'a RestoreReport)> {
    let old = old_members(plan, machines);
    let old = old.filter_map(|(row, seen)| Some((seen, seen.with(row.member.as_ref())?)));
    old.filter(|(_, report)| !report.is_stopped).collect()
}

fn old_members<'p, 'a>(
    plan: &'p RestorePlan,
    machines: &'a [Seen],
) -> impl Iterator<Item = (&'p RestoreMachine, &'a Seen)> {
    let rows = plan.machines.iter();
    let rows = rows.filter(|row| row.role != RestoreRole::Founder && row.member.is_some());
    rows.filter_map(|row| Some((row, machines.iter().find(|seen| seen.name == row.name)?)))
}

impl Facts<'_> {
    fn seen(&self) -> Option<&Seen> {
        self.machines
            .iter()
            .find(|seen| seen.name == self.founder.name)
    }

    /// The founder's report, if it has the member that the ledger has for it.
    fn own(&self) -> Option<&RestoreReport> {
        self.seen()?.own()
    }

    /// What the founder needs until it is idle and has the new data.
    fn stage(&self) -> Option<Step> {
        let (name, cluster) = (&self.founder.name, self.cluster);
        match self.own() {
            Some(report) if report.is_busy => Some(Step::Wait(format!("the agent of {name}"))),
            Some(report) => (!report.is_staged).then_some(Step::Stage),
            None if let Some(seen) = self.seen().filter(|seen| seen.is_on) => Some(agent_of(seen)),
            None if self.founder.role == RestoreRole::NewFounder => Some(Step::Held(format!(
                "{name} is to start the new cluster: boot it from Secret {cluster}-{name}, or run seedbed deliver {cluster} {name}"
            ))),
            None => Some(self.gone(name)),
        }
    }

    /// What old members need until none of them runs.
    fn stop(&self) -> Option<Step> {
        let running = unstopped(self.plan, self.machines);
        let idle = running.iter().filter(|(_, report)| !report.is_busy);
        let idle: Vec<String> = idle.map(|(seen, _)| seen.name.clone()).collect();
        if !idle.is_empty() {
            return Some(Step::Stop(idle));
        }
        if let Some((seen, _)) = running.first() {
            return Some(Step::Wait(format!("etcd to stop on {}", seen.name)));
        }
        let mut silent =
            old_members(self.plan, self.machines).filter(|(_, seen)| seen.report.is_err());
        silent.find_map(|(row, seen)| {
            let name = &row.name;
            if seen.runs_etcd {
                let why = format!("{name} runs etcd, and its agent does not answer; turn it off");
                return Some(Step::Held(why));
            }
            // Nobody has confirmed that it is off, and it may only be rebooting.
            let is_unconfirmed = row.role == RestoreRole::Rejoins && !self.is_recorded;
            is_unconfirmed.then(|| match seen.is_on {
                true => agent_of(seen),
                false => self.gone(name),
            })
        })
    }

    fn gone(&self, machine: &str) -> Step {
        let record = self.record;
        Step::Held(format!(
            "{machine} no longer answers; bring it back, or delete {record} and restore again"
        ))
    }

    /// Why this step has failed before.
    pub fn failure(&self, step: &Step) -> Option<String> {
        let is_asked = |seen: &&Seen| match step {
            Step::Stage | Step::Start => seen.name == self.founder.name,
            Step::Stop(machines) => machines.contains(&seen.name),
            _ => false,
        };
        self.machines.iter().filter(is_asked).find_map(|seen| {
            let why = seen.report.as_ref().ok()?.failed.as_ref()?;
            Some(format!("{}: {why}", seen.name))
        })
    }
}

/// For a machine that is on, and may only be booting.
fn agent_of(machine: &Seen) -> Step {
    let hint = match machine.report {
        Ok(_) => "",
        Err(_) => {
            "; if that takes minutes, see in journalctl -u kubelet there whether agent.image can be pulled"
        }
    };
    Step::Wait(format!("the agent of {}{hint}", machine.name))
}

impl Step {
    /// What happens now, for people.
    pub fn words(&self, facts: &Facts<'_>) -> String {
        let founder = &facts.founder.name;
        match self {
            Self::Hold | Self::Stage => format!("preparing the data on {founder}"),
            Self::BackUp => "backing up the old cluster".to_owned(),
            Self::Stop(machines) => format!("stopping etcd on {}", machines.join(", ")),
            Self::Record | Self::Start | Self::Release | Self::Finish => {
                format!("starting the new cluster on {founder}")
            }
            Self::Wait(what) => format!("waiting for {what}"),
            Self::Held(why) => why.clone(),
        }
    }
}

#[cfg(test)]
mod search;
