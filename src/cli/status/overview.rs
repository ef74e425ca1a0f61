//! A control plane at a glance, with its rollout, backups and workers. JSON, the table and the dashboard all show this. Pure.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use serde::Serialize;

use super::concerns;
use super::operator::Operator;
use crate::cli::output::{Title, Tone};
use crate::cli::plan::{self, Rollout};
use crate::conditions::{Conditions, Reason, STALLED, true_reason};
use crate::controllers::backups::set_condition;
use crate::crd::{BackupStatus, ComponentStatus, ControlPlaneStatus, EtcdClusterStatus, NodePool};
use crate::ops::operator::RELEASE;
use crate::report::control_plane::{Report, View};
use crate::report::{Outcome, Phase, Summary, node_pool};

/// The objects of one control plane.
pub struct Cluster {
    pub view: View,
    /// Its NodePools, or why they cannot be listed.
    pub pools: Result<Vec<NodePool>, String>,
    pub operator: Operator,
}

/// The control planes of a namespace or of a seed.
#[derive(Default)]
pub struct Fleet {
    pub clusters: Vec<Cluster>,
    /// Why others cannot be read. They must not hide the rest.
    pub unreadable: Vec<String>,
}

impl Fleet {
    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty() && self.unreadable.is_empty()
    }

    /// The most urgent first.
    pub fn overviews(&self) -> Vec<Overview<'_>> {
        let mut all: Vec<_> = self.clusters.iter().map(Cluster::overview).collect();
        // What does not serve comes before what waits for an approval.
        all.sort_by_key(|one| (one.health, one.report.is_available));
        all
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview<'a> {
    #[serde(flatten)]
    pub title: Title,
    /// Unlike the exit code, it also counts backups, workers, and advice for a cluster that is ready.
    pub health: Tone,
    pub exit_code: u8,
    #[serde(flatten)]
    pub report: Report<'a>,
    /// What a person has to do about backups, DNS, the network and workers.
    pub concerns: Vec<String>,
    pub operator: &'a Operator,
    pub components: &'a [ComponentStatus],
    pub version: Option<&'a str>,
    pub desired_version: &'a str,
    pub desired_machines: i32,
    pub endpoint: Option<&'a str>,
    pub certificates_expire: Option<Timestamp>,
    pub rollout: Option<Rollout>,
    pub backups: Option<Backups<'a>>,
    /// `None` if they cannot be listed.
    pub node_pools: Option<Vec<Pool>>,
    #[serde(skip)]
    pub cluster: &'a Cluster,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Pool {
    pub name: String,
    pub health: Tone,
    pub summary: Summary,
    pub ready_workers: i32,
    pub workers: i32,
    pub rollout: Option<Rollout>,
}

#[derive(Serialize)]
pub struct Backups<'a> {
    #[serde(flatten)]
    pub status: Option<&'a BackupStatus>,
    /// `BackedUp`; `None` without `spec.backup`. Its time is now, so it would differ in every answer of a watch.
    #[serde(skip)]
    pub condition: Option<Condition>,
}

impl<'a> Backups<'a> {
    /// `None` if Seedbed does not manage its etcd, or cannot read the EtcdCluster that it shares.
    pub fn of(view: &'a View) -> Option<Self> {
        let object = &view.control_plane;
        let (spec, status) = if object.spec.has_stacked_etcd() {
            let status = object.status.as_ref();
            (
                &object.spec.backup,
                status.and_then(|one| one.backup.as_ref()),
            )
        } else {
            let etcd = view.etcd.as_ref().ok()?.as_ref()?;
            let status = etcd.status.as_ref();
            (
                &etcd.spec.backup,
                status.and_then(|one| one.backup.as_ref()),
            )
        };
        let mut conditions = Conditions::default();
        // By this computer's clock, so that backups are overdue even if no operator runs.
        set_condition(&mut conditions, spec.as_ref(), status, view.now);
        let condition = conditions.merged(&[], None, view.now).pop();
        Some(Self { status, condition })
    }

    pub fn newest(&self) -> Option<Timestamp> {
        self.status?.last_time.as_ref()?.parse().ok()
    }

    /// Why the last one has failed, or that it is overdue.
    pub fn problem(&self) -> Option<&str> {
        let condition = self.condition.as_ref()?;
        let reason = Reason::of(condition)?;
        matches!(reason, Reason::BackupFailed | Reason::BackupOverdue)
            .then_some(&*condition.message)
    }
}

impl Pool {
    fn of(pool: &NodePool) -> Self {
        let status = pool.status.clone().unwrap_or_default();
        let summary = node_pool::summary(pool, &status);
        let needs_action = node_pool::outcome(pool) == Outcome::ActionNeeded;
        Self {
            name: pool.name_any(),
            health: match needs_action {
                true => Tone::Critical,
                false => tone(&summary, summary.phase == Phase::Degraded),
            },
            summary,
            ready_workers: status.ready_replicas.unwrap_or(0),
            workers: status.replicas.or(status.joined_replicas).unwrap_or(0),
            rollout: plan::View::from(pool).rollout(),
        }
    }
}

fn tone(summary: &Summary, has_advice: bool) -> Tone {
    let tone = Tone::of_exit_code(summary.exit_code());
    if has_advice {
        tone.min(Tone::Warning)
    } else {
        tone
    }
}

impl Cluster {
    pub fn status(&self) -> Option<&ControlPlaneStatus> {
        self.view.control_plane.status.as_ref()
    }

    pub fn etcd_status(&self) -> Option<&EtcdClusterStatus> {
        self.view.etcd.as_ref().ok()?.as_ref()?.status.as_ref()
    }

    pub fn overview(&self) -> Overview<'_> {
        let (object, status) = (&self.view.control_plane, self.status());
        let (mut report, backups) = (Report::of(&self.view), Backups::of(&self.view));
        let doubt = self.operator.doubt(&report.summary, self.view.now);
        let urgency = if doubt.is_some() {
            Some(Tone::Critical)
        } else {
            self.urgency(&report)
        };
        report.summary = doubt.unwrap_or(report.summary);
        let pools = self.pools.as_ref().ok();
        let pools: Option<Vec<Pool>> = pools.map(|pools| pools.iter().map(Pool::of).collect());
        let mut concerns = concerns::of_control_plane(&self.view);
        let mut health = Tone::Healthy;
        for (object, pool) in self.pools.iter().flatten().zip(pools.iter().flatten()) {
            concerns.extend(concerns::of_pool(&self.view, object, pool));
            if !pool.health.needs_a_person() {
                health = health.min(pool.health);
            }
        }
        let has_advice = advice(&report.summary).is_some() || !concerns.is_empty();
        let expiry =
            status.and_then(|status| status.certificates.as_ref()?.earliest_expiry.as_ref());
        Overview {
            title: Title::of(object),
            health: health.min(urgency.unwrap_or(tone(&report.summary, has_advice))),
            exit_code: report.summary.exit_code(),
            report,
            concerns,
            operator: &self.operator,
            components: status.map_or(&[], |status| &status.components),
            version: status.and_then(|status| status.version.as_deref()),
            desired_version: &object.spec.version,
            desired_machines: object.spec.replicas,
            endpoint: status.and_then(|status| status.endpoint.as_deref()),
            certificates_expire: expiry.and_then(|expiry| expiry.parse().ok()),
            rollout: plan::View::from(object).rollout(),
            backups,
            node_pools: pools,
            cluster: self,
        }
    }

    /// Where the exit code misleads: an outage is urgent although Seedbed works on it, and what its owner holds back is not.
    fn urgency(&self, report: &Report<'_>) -> Option<Tone> {
        let stalled = true_reason(&self.status()?.conditions, STALLED);
        match report.summary.phase {
            Phase::Degraded if !report.is_available => Some(Tone::Critical),
            Phase::Paused => Some(Tone::Warning),
            Phase::Stalled if stalled == Some(Reason::AwaitingApproval) && report.is_available => {
                Some(Tone::Warning)
            }
            _ => None,
        }
    }

    /// A bar for its rollout, and for that of each pool.
    pub fn progress_lines(&self) -> String {
        let own = plan::View::from(&self.view.control_plane);
        let pools = self.pools.iter().flatten().map(plan::View::from);
        let views = [own].into_iter().chain(pools);
        views.map(|view| view.progress_line()).collect()
    }
}

/// What a person has to do. A summary says "none", at times with a hint where to watch.
pub(super) fn advice(summary: &Summary) -> Option<&str> {
    Some(&*summary.act).filter(|act| !act.starts_with("none"))
}

/// The cells that the table and the page share. `-` stands for what is not known, or does not apply.
impl Overview<'_> {
    /// Everything that a person has to do.
    pub fn actions(&self) -> impl Iterator<Item = &str> {
        let concerns = self.concerns.iter().map(String::as_str);
        advice(&self.report.summary).into_iter().chain(concerns)
    }

    /// DNS, the network and the operator, each with its tone and state.
    pub fn services(&self) -> Vec<(Tone, &'static str, String)> {
        let service = |one: &ComponentStatus| {
            let (name, ready, desired) = (&one.name, one.ready, one.desired);
            let tone = match ready {
                0 => Tone::Critical,
                _ if ready < desired || one.only_node.is_some() => Tone::Warning,
                _ => Tone::Healthy,
            };
            let place = one
                .only_node
                .as_ref()
                .map_or_else(String::new, |node| format!(", all on {node}"));
            let pods = format!("{ready} of {desired} pods ready{place}");
            match &**name {
                "coredns" => (tone, "DNS", pods),
                RELEASE => (tone, "Operator", pods),
                _ => (tone, "Network", format!("{name}, {pods}")),
            }
        };
        let mut services: Vec<_> = self.components.iter().map(service).collect();
        if let Operator::Stopped { .. } = self.operator {
            services.retain(|(_, name, _)| *name != "Operator");
            services.push((Tone::Critical, "Operator", "not running".to_owned()));
        }
        services
    }

    /// "ready" alone would not explain why it is on top.
    pub fn state(&self) -> String {
        let state = &self.report.summary.is;
        match self.exit_code == 0 && self.health.needs_a_person() {
            true => format!("{state}, needs attention"),
            false => state.clone(),
        }
    }

    pub fn versions(&self) -> String {
        match self.version.filter(|runs| *runs != self.desired_version) {
            Some(runs) => format!("{runs} → {}", self.desired_version),
            None => self.desired_version.to_owned(),
        }
    }

    pub fn machines(&self) -> String {
        format!("{}/{}", self.report.ready_machines, self.desired_machines)
    }

    pub fn voters(&self) -> String {
        let etcd = self.report.etcd.as_ref();
        or_dash(etcd.map(|etcd| format!("{}/{}", etcd.healthy_voters, etcd.voters)))
    }

    pub fn workers(&self) -> String {
        let pools = self.node_pools.as_ref().filter(|pools| !pools.is_empty());
        or_dash(pools.map(|pools| {
            let sum = |of: fn(&Pool) -> i32| pools.iter().map(of).map(i64::from).sum::<i64>();
            format!(
                "{}/{}",
                sum(|one| one.ready_workers),
                sum(|one| one.workers)
            )
        }))
    }

    pub fn certificates_left(&self) -> String {
        let now = self.cluster.view.now;
        or_dash(self.certificates_expire.map(|expiry| match expiry > now {
            true => span(expiry, now),
            false => "expired".to_owned(),
        }))
    }

    pub fn backup_age(&self) -> String {
        let newest = self.backups.as_ref().and_then(Backups::newest);
        or_dash(newest.map(|newest| span(self.cluster.view.now, newest) + " ago"))
    }
}

fn or_dash(cell: Option<String>) -> String {
    cell.unwrap_or_else(|| "-".to_owned())
}

/// How long from `earlier` to `later`, in its largest unit.
pub fn span(later: Timestamp, earlier: Timestamp) -> String {
    let span = later.duration_since(earlier);
    let seconds = span.as_secs().max(0);
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} d", seconds / 86_400),
    }
}
