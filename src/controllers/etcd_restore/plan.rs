//! Proposes the plan of a restore: the source, the first member, and the machines that must be off. Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use jiff::Timestamp;
use seedbed_clients::backup::{self, Manifest};
use seedbed_core::crd::{Machine, RestoreMachine, RestorePlan, RestoreRole};
use seedbed_core::domain::{ClusterId, MemberId, peer_url, rfc3339, sha256_hex};
use seedbed_core::machine::restore::RestoreReport;
use seedbed_core::membership::quorum;
use seedbed_core::objects::ledger;

use super::loss;

/// A machine, as it answers now.
#[derive(Clone, Debug)]
pub struct Seen {
    pub name: String,
    pub address: String,
    /// Its member in the ledger.
    pub member: Option<String>,
    /// That member has started.
    pub has_started: bool,
    pub runs_etcd: bool,
    /// Its kubelet or its agent accepts connections. A machine that runs another cluster now counts as off.
    pub is_on: bool,
    /// The report of its agent, or why there is none.
    pub report: Result<RestoreReport, String>,
}

impl Seen {
    /// The report of its agent, if the machine has the files of this member.
    pub fn with(&self, member: Option<&String>) -> Option<&RestoreReport> {
        let report = self.report.as_ref().ok();
        report.filter(|report| member.is_some() && report.member.as_ref() == member)
    }

    /// The same for its member in the ledger.
    pub fn own(&self) -> Option<&RestoreReport> {
        self.with(self.member.as_ref())
    }
}

/// All that a plan depends on. The operator fills it from the seed, and `seedbed restore -f` from the machines.
pub struct Situation<'a> {
    /// What agents know the restore by. No other restore has it.
    pub uid: &'a str,
    /// The ID of the cluster that is replaced. Empty: nobody knows it.
    pub cluster_id: &'a str,
    pub machines: &'a [Seen],
    /// The machines of the spec. Only these can get a backup.
    pub listed: &'a [Machine],
    /// The machines that must not found the new cluster.
    pub lost: &'a BTreeSet<String>,
    /// How many voters etcd has, if it had a quorum when it was last probed.
    pub voters_with_quorum: Option<usize>,
    /// The highest revision that the cluster is known to have reached.
    pub seen_revision: Option<i64>,
    pub source: &'a Source,
}

/// What the user has asked for.
pub enum Source {
    /// The data of a survivor or of this backup, whichever is newer.
    Newest(NewestBackup),
    Backup(Backup),
}

/// What is known of the cluster's newest backup.
pub enum NewestBackup {
    None,
    /// Why the store cannot be read.
    Unknown(String),
    /// Whoever gets a plan for it has yet to prove that it can be restored.
    Found(Backup),
    Unusable {
        backup: Backup,
        why: String,
    },
}

#[derive(Clone, Debug)]
pub struct Backup {
    pub name: String,
    pub time: Timestamp,
    pub revision: i64,
}

impl From<&Manifest> for Backup {
    fn from(manifest: &Manifest) -> Self {
        Self {
            name: manifest.name.to_string(),
            time: manifest.time(),
            revision: manifest.origin.revision,
        }
    }
}

impl From<Result<Manifest, backup::Error>> for NewestBackup {
    fn from(latest: Result<Manifest, backup::Error>) -> Self {
        match latest {
            Ok(manifest) => Self::Found(Backup::from(&manifest)),
            Err(backup::Error::Empty(_)) => Self::None,
            Err(error) => Self::Unknown(error.to_string()),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Proposal {
    /// Why there is no plan, and what to do.
    Blocked(String),
    /// The data of survivors is not known yet. The agents of `due` are to be asked.
    Inspect {
        due: Vec<String>,
        /// Why none of them had usable data last time.
        failure: Option<String>,
    },
    Plan(Box<RestorePlan>),
}

/// The token of the new cluster. No other restore or founding has it.
pub fn token(uid: &str) -> String {
    format!("{}{uid}", ledger::RESTORED)
}

/// The IDs that `etcdutl` derives for a cluster of one member. Because they are known beforehand, the ledger has them before the
/// cluster exists, and every other cluster is refused.
pub fn new_ids(token: &str, address: &str) -> (ClusterId, MemberId) {
    let id = |bytes: &[u8]| {
        let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
        let first = hash.as_ref().iter().take(8);
        first.fold(0, |id, byte| id << 8 | u64::from(*byte))
    };
    let member = id((peer_url(address) + token).as_bytes());
    (ClusterId(id(&member.to_be_bytes())), MemberId(member))
}

/// The machine that starts the new cluster.
pub fn founder(plan: &RestorePlan) -> Option<&RestoreMachine> {
    let founds = |role| matches!(role, RestoreRole::Founder | RestoreRole::NewFounder);
    plan.machines.iter().find(|machine| founds(machine.role))
}

pub fn propose(situation: &Situation<'_>) -> Proposal {
    match plan(situation) {
        Ok(plan) => Proposal::Plan(Box::new(plan)),
        Err(obstacle) => obstacle,
    }
}

fn plan(situation: &Situation<'_>) -> Result<RestorePlan, Proposal> {
    let mut rows = old_members(situation.machines)?;
    check_quorum(situation)?;
    let machines = situation.machines.iter();
    let fit = Vec::from_iter(machines.filter(|machine| !situation.lost.contains(&machine.name)));
    let (founder, mut plan) = match situation.source {
        Source::Newest(backup) => of_newest(situation, &fit, backup)?,
        Source::Backup(backup) => {
            let plan = of_backup(backup, loss::since(backup));
            (any_founder(situation.listed, &fit)?, plan)
        }
    };
    let before = rows.iter().position(|row| row.name == founder.name);
    let before = before.map(|index| rows.remove(index));
    let role = if founder.has_started && founder.own().is_some() {
        RestoreRole::Founder
    } else {
        RestoreRole::NewFounder
    };
    let first = RestoreMachine {
        name: founder.name.clone(),
        address: founder.address.clone(),
        member: before.and_then(|row| row.member),
        role,
    };
    plan.machines = [vec![first], rows].concat();
    situation.cluster_id.clone_into(&mut plan.old_cluster_id);
    plan.expected_outage = Some(OUTAGE.to_owned());
    plan.hash = hash(situation.uid, &plan);
    Ok(plan)
}

/// What every restore interrupts.
pub const OUTAGE: &str = "The API is down until the new cluster runs. Pods keep running.";

/// The founder and the source with the newest data. Revisions can be compared across restores, because each one raises them.
fn of_newest<'a>(
    situation: &Situation<'_>,
    fit: &[&'a Seen],
    newest: &NewestBackup,
) -> Result<(&'a Seen, RestorePlan), Proposal> {
    let survivor = best_survivor(fit)?;
    if let NewestBackup::Found(backup) = newest
        && survivor.is_none_or(|(_, revision)| revision < backup.revision)
    {
        let survivor = survivor.map(|(machine, revision)| (machine.name.as_str(), revision));
        let loss = loss::of_newer_backup(backup, survivor, situation.seen_revision);
        return Ok((any_founder(situation.listed, fit)?, of_backup(backup, loss)));
    }
    let Some((founder, revision)) = survivor else {
        return Err(Proposal::Blocked(loss::without_source(newest)));
    };
    let plan = RestorePlan {
        source: founder.name.clone(),
        revision,
        expected_loss: loss::of_survivor(&founder.name, revision, situation.seen_revision, newest),
        ..RestorePlan::default()
    };
    Ok((founder, plan))
}

fn of_backup(backup: &Backup, expected_loss: String) -> RestorePlan {
    RestorePlan {
        source: backup.name.clone(),
        source_time: Some(rfc3339(backup.time)),
        revision: backup.revision,
        expected_loss,
        ..RestorePlan::default()
    }
}

/// Covers what a person decides on, but not the wording. No other restore has the same.
fn hash(uid: &str, plan: &RestorePlan) -> String {
    let decided = (
        &plan.old_cluster_id,
        &plan.source,
        plan.revision,
        &plan.machines,
    );
    let text = serde_json::json!([uid, decided]).to_string();
    sha256_hex(text).chars().take(16).collect()
}

/// Every machine that may have data of the old cluster. Its agent stops it, or it is off.
fn old_members(machines: &[Seen]) -> Result<Vec<RestoreMachine>, Proposal> {
    let row = |machine: &Seen| {
        let name = &machine.name;
        let (member, role) = match &machine.report {
            Ok(report) if report.member.is_some() => (report.member.clone(), RestoreRole::Rejoins),
            _ if !machine.is_on && !machine.runs_etcd => (machine.member.clone(), RestoreRole::Off),
            report => {
                let why = report.as_ref().err();
                let why = why.map_or("it has no data guard", String::as_str);
                return Err(Proposal::Blocked(format!(
                    "{name} is on, but Seedbed cannot stop its etcd: {why}; repair its agent, or turn the machine off"
                )));
            }
        };
        Ok(RestoreMachine {
            name: name.clone(),
            address: machine.address.clone(),
            member,
            role,
        })
    };
    let members = machines
        .iter()
        .filter(|one| one.has_started || one.runs_etcd);
    members.map(row).collect()
}

/// Why a cluster that still has a quorum behind a broken network is not restored.
pub const WOULD_SPLIT: &str = "etcd has a quorum, and is only unreachable from the seed, so a restore would split the cluster; \
    repair the route or the firewall between the seed and the machines";

/// The status may be some seconds old, so a member also has to listen now.
fn check_quorum(situation: &Situation<'_>) -> Result<(), Proposal> {
    let machines = situation.machines.iter();
    let listening = machines.filter(|machine| machine.runs_etcd).count();
    let Some(voters) = situation.voters_with_quorum.filter(|_| listening > 0) else {
        return Ok(());
    };
    if listening < quorum(voters) {
        return Err(Proposal::Blocked(WOULD_SPLIT.to_owned()));
    } else if matches!(situation.source, Source::Backup(_)) {
        return Ok(());
    }
    Err(Proposal::Blocked(
        "etcd has a quorum, so Seedbed replaces lost members without a restore; to go back to older data, name a backup \
         (seedbed restore --backup)"
            .to_owned(),
    ))
}

/// The survivor with the highest revision. The data of every other one is a prefix of its own. `None`: nobody has survived.
fn best_survivor<'a>(fit: &[&'a Seen]) -> Result<Option<(&'a Seen, i64)>, Proposal> {
    let survivors = fit.iter().filter(|machine| machine.has_started);
    let survivors = survivors.filter_map(|machine| Some((*machine, machine.own()?)));
    let survivors: Vec<(&Seen, &RestoreReport)> = survivors.collect();
    let idle = |wanted: &dyn Fn(&RestoreReport) -> bool| {
        let due = survivors
            .iter()
            .filter(|(_, report)| !report.is_busy && wanted(report));
        due.map(|(machine, _)| machine.name.clone()).collect()
    };
    let is_unknown = |report: &RestoreReport| report.inspected.is_none();
    if survivors.iter().any(|(_, report)| is_unknown(report)) {
        let (due, failure) = (idle(&is_unknown), None);
        return Err(Proposal::Inspect { due, failure });
    }
    let usable = survivors.iter();
    let usable =
        usable.filter_map(|(machine, report)| Some((*machine, report.inspected.clone()?.ok()?)));
    let best = usable.min_by_key(|(_, revision)| Reverse(*revision));
    if best.is_some() || survivors.is_empty() {
        return Ok(best);
    }
    // Data that cannot be read now, as on a full disk, may be newer than every backup.
    let instead =
        "bring a machine back with its disk, or restore a backup (seedbed restore --backup latest)";
    let failure = |(machine, report): &(&Seen, &RestoreReport)| {
        Some(format!(
            "{}: {}",
            machine.name,
            report.inspected.clone()?.err()?
        ))
    };
    let failures: Vec<String> = survivors.iter().filter_map(failure).collect();
    Err(Proposal::Inspect {
        due: idle(&|_| true),
        failure: Some(format!(
            "no survivor has usable data ({}); {instead}",
            failures.join("; ")
        )),
    })
}

/// A machine that runs, or else a spare, or else one that has to be reinstalled.
fn any_founder<'a>(inventory: &[Machine], fit: &[&'a Seen]) -> Result<&'a Seen, Proposal> {
    let is_listed = |seen: &&&Seen| {
        let mut listed = inventory.iter();
        listed.any(|one| one.name == seen.name && one.address == seen.address)
    };
    let effort = |seen: &&&Seen| match seen.has_started {
        true if seen.own().is_some() => 0,
        false => 1,
        true => 2,
    };
    let found = fit.iter().filter(is_listed).min_by_key(effort).copied();
    let none = "every machine is marked as lost; add one to spec.machines";
    found.ok_or_else(|| Proposal::Blocked(none.to_owned()))
}

#[cfg(test)]
mod tests;
