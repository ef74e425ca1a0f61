//! A control plane at a glance, with its rollout, backups and workers. JSON, the table and the dashboard all show this. Pure.

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::crd::{ComponentStatus, NodePool};
use seedbed_diagnosis::control_plane::Report;
use seedbed_diagnosis::probes::Operator;
use seedbed_diagnosis::view::Backups;
use seedbed_diagnosis::{Facts, Verdict, node_pool, span};
use serde::Serialize;

use crate::cli::output::{Title, Tone};
use crate::ops::observe::{Fleet, Observed};
use crate::ops::operator::RELEASE;
use crate::ops::plan::{self, Rollout};

impl Fleet {
    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty() && self.unreadable.is_empty()
    }

    /// The most urgent first.
    pub(in crate::cli) fn overviews(&self) -> Vec<Overview<'_>> {
        let mut all: Vec<_> = self.clusters.iter().map(Observed::overview).collect();
        // What does not serve comes before what waits for an approval.
        all.sort_by_key(|one| (one.report.health, one.report.is_available));
        all
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview<'a> {
    #[serde(flatten)]
    pub title: Title,
    pub exit_code: u8,
    #[serde(flatten)]
    pub report: Report<'a>,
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
    pub cluster: &'a Observed,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Pool {
    pub name: String,
    #[serde(flatten)]
    pub verdict: Verdict,
    pub ready_workers: i32,
    pub workers: i32,
    pub rollout: Option<Rollout>,
}

impl Pool {
    fn of(pool: &NodePool, facts: &Facts<'_>) -> Self {
        let status = pool.status.clone().unwrap_or_default();
        Self {
            name: pool.name_any(),
            verdict: node_pool::verdict(pool, Some(facts)),
            ready_workers: status.ready_replicas.unwrap_or(0),
            workers: status.replicas.or(status.joined_replicas).unwrap_or(0),
            rollout: plan::View::from(pool).rollout(),
        }
    }
}

impl Observed {
    pub(in crate::cli) fn overview(&self) -> Overview<'_> {
        let (object, status) = (&self.view.control_plane, self.view.status());
        let facts = self.facts();
        let report = Report::of(&facts);
        let expiry =
            status.and_then(|status| status.certificates.as_ref()?.earliest_expiry.as_ref());
        Overview {
            title: Title::of(object),
            exit_code: report.summary.exit_code(),
            report,
            operator: &self.probes.operator,
            components: status.map_or(&[], |status| &status.components),
            version: status.and_then(|status| status.version.as_deref()),
            desired_version: &object.spec.version,
            desired_machines: object.spec.replicas,
            endpoint: status.and_then(|status| status.endpoint.as_deref()),
            certificates_expire: expiry.and_then(|expiry| expiry.parse().ok()),
            rollout: plan::View::from(object).rollout(),
            backups: Backups::of(&self.view),
            node_pools: self
                .pools
                .as_ref()
                .ok()
                .map(|pools| pools.iter().map(|pool| Pool::of(pool, &facts)).collect()),
            cluster: self,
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

/// The cells that the table and the page share. `-` stands for what is not known, or does not apply.
impl Overview<'_> {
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
                "metrics-server" => (tone, "Metrics", pods),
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
        match self.exit_code == 0 && self.report.health.needs_a_person() {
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
