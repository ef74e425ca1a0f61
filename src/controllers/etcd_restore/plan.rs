//! Proposes the plan of a restore: the source, the first member, and the machines that must be off. Pure.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::conditions::{QUORUM_HEALTHY, is_true};
use seedbed_core::crd::{
    EtcdCluster, EtcdRestore, RestoreMachine, RestorePhase, RestorePlan, RestoreRole,
};
use seedbed_core::domain::{ClusterId, MemberId, peer_url, rfc3339, sha256_hex};
use seedbed_core::machine::restore::RestoreReport;
use seedbed_core::membership::{machine_and_generation, quorum};
use seedbed_core::objects::ledger;

use crate::etcd_cluster::plan::inputs::last_generation;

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

    /// Takes the member that its agent reports, if that was added after all that the ledger knows. A ledger from an old copy of
    /// the keys cannot catch up without a quorum. Once a plan is approved, this is only so for its founder.
    pub fn with_later_member(mut self, restore: &EtcdRestore, cluster: &EtcdCluster) -> Self {
        let reported = self
            .report
            .as_ref()
            .ok()
            .and_then(|report| report.member.clone());
        let (ledger, phase) = (ledger::founded(Some(cluster)), restore.phase());
        let is_later = reported
            .as_deref()
            .and_then(machine_and_generation)
            .is_some_and(|(machine, generation)| {
                machine == self.name && i64::from(generation) > ledger.map_or(0, last_generation)
            });
        let plan = restore
            .status
            .as_ref()
            .and_then(|status| status.plan.as_ref());
        let is_open = !phase.is_under_way() && phase != RestorePhase::Completed;
        let founds = plan
            .and_then(founder)
            .is_some_and(|row| row.role == RestoreRole::Founder && row.member == reported);
        if is_later && (is_open || founds) {
            (self.member, self.has_started) = (reported, true);
        }
        self
    }
}

pub enum Source {
    Survivors,
    /// A backup that has been read to its end.
    Backup {
        name: String,
        time: Timestamp,
        revision: i64,
    },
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
pub fn token(restore: &EtcdRestore) -> String {
    format!("{}{}", ledger::RESTORED, restore.uid().unwrap_or_default())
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

/// `marked` are the machines with the annotation `seedbed.dev/machine-lost`.
pub fn propose(
    restore: &EtcdRestore,
    cluster: &EtcdCluster,
    machines: &[Seen],
    marked: &BTreeSet<String>,
    source: Source,
) -> Proposal {
    let proposed = || {
        let lost = &restore.spec.lost_machines;
        check_names(lost, machines)?;
        let mut rows = old_members(machines)?;
        let is_fit =
            |machine: &&Seen| !lost.contains(&machine.name) && !marked.contains(&machine.name);
        let fit: Vec<&Seen> = machines.iter().filter(is_fit).collect();
        let seen = cluster.status.as_ref().and_then(|status| status.revision);
        check_quorum(cluster, machines, &source)?;
        let (founder, mut plan) = match source {
            Source::Survivors => {
                let (founder, revision) = newest(&fit)?;
                (founder, of_survivor(&founder.name, revision, seen))
            }
            Source::Backup {
                name,
                time,
                revision,
            } => (any_founder(cluster, &fit)?, of_backup(name, time, revision)),
        };
        let before = rows.iter().position(|row| row.name == founder.name);
        let before = before.map(|index| rows.remove(index));
        let first = RestoreMachine {
            name: founder.name.clone(),
            address: founder.address.clone(),
            member: before.and_then(|row| row.member),
            role: match founder.has_started && founder.own().is_some() {
                true => RestoreRole::Founder,
                false => RestoreRole::NewFounder,
            },
        };
        plan.machines = [vec![first], rows].concat();
        let status = cluster.status.as_ref();
        plan.old_cluster_id = status
            .and_then(|of| of.cluster_id.clone())
            .unwrap_or_default();
        plan.hash = hash(restore, &plan);
        Ok(Box::new(plan))
    };
    proposed().map_or_else(|other| other, Proposal::Plan)
}

/// Covers what a person decides on, but not the wording. No other EtcdRestore has the same.
fn hash(restore: &EtcdRestore, plan: &RestorePlan) -> String {
    let decided = (
        &plan.old_cluster_id,
        &plan.source,
        plan.revision,
        &plan.machines,
    );
    let text = serde_json::json!([restore.uid(), decided]).to_string();
    sha256_hex(text).chars().take(16).collect()
}

fn check_names(lost: &[String], machines: &[Seen]) -> Result<(), Proposal> {
    let known: Vec<&str> = machines.iter().map(|machine| &*machine.name).collect();
    match lost.iter().find(|name| !known.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) => Err(Proposal::Blocked(format!(
            "spec.lostMachines has {name:?}, which is no machine of the cluster; use one of {}",
            known.join(", ")
        ))),
    }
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
fn check_quorum(cluster: &EtcdCluster, machines: &[Seen], source: &Source) -> Result<(), Proposal> {
    let conditions = cluster
        .status
        .as_ref()
        .map_or(&[][..], |status| &status.conditions);
    let listening = machines.iter().filter(|machine| machine.runs_etcd).count();
    let voters = ledger::founded(Some(cluster)).map_or(0, |of| ledger::voters(of).count());
    if !is_true(conditions, QUORUM_HEALTHY) || listening == 0 {
        return Ok(());
    } else if listening < quorum(voters) {
        return Err(Proposal::Blocked(WOULD_SPLIT.to_owned()));
    } else if !matches!(source, Source::Survivors) {
        return Ok(());
    }
    Err(Proposal::Blocked(
        "etcd has a quorum, so Seedbed replaces lost members without a restore; to go back to older data, name a backup \
         (seedbed restore --backup)"
            .to_owned(),
    ))
}

/// The survivor with the highest revision. The data of every other one is a prefix of its own.
fn newest<'a>(fit: &[&'a Seen]) -> Result<(&'a Seen, i64), Proposal> {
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
    if let Some(newest) = usable.min_by_key(|(_, revision)| Reverse(*revision)) {
        return Ok(newest);
    }
    let instead =
        "bring a machine back with its disk, or restore a backup (seedbed restore --backup latest)";
    if survivors.is_empty() {
        return Err(Proposal::Blocked(format!(
            "no member's machine answers; {instead}"
        )));
    }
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
fn any_founder<'a>(cluster: &EtcdCluster, fit: &[&'a Seen]) -> Result<&'a Seen, Proposal> {
    let inventory = &cluster.spec.machines;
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

fn of_survivor(machine: &str, revision: i64, seen: Option<i64>) -> RestorePlan {
    let expected_loss = match seen.filter(|seen| *seen > revision) {
        Some(seen) => format!(
            "at least {} revisions: {machine} had fallen behind, and a backup may be newer",
            seen - revision
        ),
        None => {
            format!("only writes that had not reached {machine}, usually those of the last 100 ms")
        }
    };
    RestorePlan {
        source: machine.to_owned(),
        revision,
        expected_loss,
        ..RestorePlan::default()
    }
}

fn of_backup(name: String, time: Timestamp, revision: i64) -> RestorePlan {
    let time = rfc3339(time);
    RestorePlan {
        source: name,
        expected_loss: format!("everything that was written after {time}"),
        source_time: Some(time),
        revision,
        ..RestorePlan::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::etcd_cluster::plan::restored::refounded;
    use crate::minimal;

    #[test]
    fn a_survivor_that_joined_after_the_ledger_was_saved_founds_the_cluster() {
        let slot = json!({"machine": "cp-1", "generation": 0, "started": true, "peerURL": "https://198.18.0.11:2380"});
        let ledger = json!({"founding": {"token": "t", "members": []}, "slots": [slot]});
        let cluster = minimal::etcd_cluster(json!({"status": {"ledger": ledger}}));
        let spec = json!({"clusterRef": {"kind": "EtcdCluster", "name": "prod"}, "source": {"survivors": {}}});
        let restore = EtcdRestore::new("rescue", serde_json::from_value(spec).unwrap());
        let survivor = Seen {
            name: "cp-1".to_owned(),
            address: "198.18.0.11".to_owned(),
            member: Some("cp-1".to_owned()),
            has_started: true,
            runs_etcd: true,
            is_on: true,
            report: Ok(RestoreReport {
                member: Some("cp-1_4".to_owned()),
                inspected: Some(Ok(7)),
                ..RestoreReport::default()
            }),
        };
        let machines = [survivor.with_later_member(&restore, &cluster)];
        let Proposal::Plan(plan) = propose(
            &restore,
            &cluster,
            &machines,
            &BTreeSet::new(),
            Source::Survivors,
        ) else {
            panic!("there is no plan");
        };
        let ids = (ClusterId(1), MemberId(2));
        let status = refounded(
            &cluster,
            &plan,
            founder(&plan).unwrap(),
            ids,
            String::new(),
            Timestamp::UNIX_EPOCH,
        );
        let ledger = status.ledger.unwrap();
        assert_eq!(ledger.slots[0].name.as_deref(), Some("cp-1_4"));
        assert!(
            ledger.last_generation > Some(1000),
            "later members may have had other names"
        );
    }
}
