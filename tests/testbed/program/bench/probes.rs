//! Whether many control planes with agents are probed on time, and at what cost.
//!
//! The machines are fakes (`machine_double`, `etcd_double`): 3,000 real ones would not fit on one computer. The operator sends
//! them the same requests as real machines, and finds every control plane whole and up to date, with all checks passed.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use kube::Client;
use seedbed::crd::ControlPlane;
use testbed::https::while_serving;
use testbed::progress::{Progress, say};
use testbed::release::Release;
use testbed::stage::{NAMESPACE, Stage};
use testbed::{agent, checkout};

use super::etcd_double::Members;
use super::machine_double::{Booted, Machines};
use super::operator::{Operator, Usage};
use super::report::{Report, mebibytes, number, seconds};
use super::visits::Visits;
use super::{etcd_scale, objects, publish, seed};
use crate::user_data;

const CPU_GOAL: f64 = 0.3;
/// For each control plane of a thousand, in MiB.
const MEMORY_GOAL: f64 = 0.3;
/// etcd is probed every 15 s, and a probe may take 6 s.
const MEMBER_GOAL: Duration = Duration::from_secs(21);
/// The manual promises that an edited file is noticed within a minute.
const AGENT_GOAL: Duration = Duration::from_secs(60);
/// A fleet that is too large for the computer never gets ready, and is measured as it is after this time.
const SETTLING: Duration = Duration::from_secs(600);
/// All of these are true before anything is measured, or the operator would skip part of its work.
const CONDITIONS: [&str; 7] = [
    "Ready",
    "AgentsConnected",
    "UpToDate",
    "EndpointReachable",
    "ControllersRunning",
    "WritesAccepted",
    "PodsWorking",
];

/// Creates the `fleet`, and replaces the operator. Measures that for `watched` from the moment it
/// leads, and then for as long again.
pub fn measure(stage: &Stage, fleet: &Fleet, watched: Duration, report: &mut Report) -> Result<()> {
    let count = fleet.control_planes.len();
    fleet.when_ready(stage, async |operator, members, machines, ready| {
        report.goal(
            format!("{count} control planes: ready, with all checks passed"),
            "all",
            ready.to_string(),
            ready == count,
        );
        drop(operator);
        let operator = Operator::start_of(&fleet.release)?;
        let visits = [&members.visits, &*machines.visits];
        visits.into_iter().for_each(Visits::restart);
        for phase in ["after the operator's start", "settled"] {
            say(&format!(
                "{count} control planes, {phase}: watched for {watched:?}"
            ));
            let (before, seed_before) = (operator.usage()?, seed_cpu(stage)?);
            tokio::time::sleep(watched).await;
            let what = format!("{count} control planes, {phase}");
            report_gaps(&what, visits, report);
            report_cost(&what, count, watched, [before, operator.usage()?], report);
            let cores = (seed_cpu(stage)? - seed_before).div_duration_f64(watched);
            report.figure(
                format!("{what}: CPU of the seed"),
                format!("{cores:.2} cores"),
            );
        }
        Ok(())
    })
}

fn seed_cpu(stage: &Stage) -> Result<Duration> {
    Ok(seed::cpu(stage)?.values().sum())
}

/// Control planes of three machines, and the release that watches their namespaces.
pub struct Fleet {
    /// The namespace and the name of each.
    control_planes: Vec<(String, String)>,
    release: Release,
}

impl Fleet {
    /// Prepares the seed for `count` control planes in so many `namespaces`.
    pub fn new(stage: &Stage, count: usize, namespaces: usize) -> Result<Self> {
        seed::add_listening_addresses(stage)?;
        let mut all = vec![NAMESPACE.to_owned()];
        for number in 1..namespaces {
            all.push(format!("{NAMESPACE}-{number}"));
            stage.kubectl(&["create", "namespace", &all[number]])?;
        }
        let watched = format!("watchNamespaces={{{}}}", all.join(","));
        let values = ["--reuse-values", "--set", &watched];
        let names = (0..count).map(|number| format!("agents-{number}"));
        Ok(Self {
            release: (stage.release).upgrade(&checkout().join("charts/seedbed"), &values)?,
            control_planes: all.into_iter().cycle().zip(names).collect(),
        })
    }

    /// Does `work` once all are ready and up to date, or after [`SETTLING`]. It gets the number of those that are.
    pub fn when_ready(
        &self,
        stage: &Stage,
        work: impl AsyncFnOnce(Operator, &Members, &Machines, usize) -> Result<()> + Send,
    ) -> Result<()> {
        let (operator, count) = (
            Operator::start_of(&self.release)?,
            self.control_planes.len(),
        );
        seed::with_client(stage, |client| async move {
            let all = self.names().enumerate().map(|(number, (namespace, name))| {
                let mut object = objects::without_machines(name, number);
                object["metadata"]["namespace"] = namespace.into();
                object["spec"]["agent"] = agent::enabled();
                object["spec"]["endpoint"]["host"] =
                    object["spec"]["machines"][0]["address"].clone();
                object
            });
            publish::apply_all(&client, all).await?;
            seed::wait_for_all::<ControlPlane>(&client, count, &["MachineConfigsPublished"])
                .await?;
            let members = Arc::new(etcd_scale::members(&client, self.names()).await?);
            let machines = Arc::new(self.machines(&client).await?);
            let (etcd, others) = (Arc::clone(&members).serve(), Arc::clone(&machines).serve());
            let serve = async move { futures::try_join!(etcd, others).map(drop) };
            while_serving(serve, async {
                let all_ready = seed::wait_for_all::<ControlPlane>(&client, count, &CONDITIONS);
                let ready = match tokio::time::timeout(SETTLING, all_ready).await {
                    Ok(waited) => waited.map(|()| count)?,
                    Err(_) => {
                        seed::count_with::<ControlPlane>(&client, &CONDITIONS)
                            .await?
                            .0
                    }
                };
                work(operator, &members, &machines, ready).await
            })
            .await
        })
    }

    fn names(&self) -> impl Iterator<Item = (&str, &String)> {
        (self.control_planes.iter()).map(|(namespace, name)| (namespace.as_str(), name))
    }

    /// Fakes of all machines, with the files that real ones would boot with.
    async fn machines(&self, client: &Client) -> Result<Machines> {
        let progress = Progress::start("create the fake machines");
        let names = self
            .names()
            .enumerate()
            .flat_map(|(number, (namespace, name))| {
                objects::machines(number)
                    .map(|(machine, _)| (namespace, format!("{name}-{machine}")))
            });
        let mut machines = Machines::default();
        for (number, configs) in seed::secrets(client, names.collect())
            .await?
            .chunks(3)
            .enumerate()
        {
            let mut booted: Vec<Booted> = Vec::new();
            for ((name, address), config) in objects::machines(number).into_iter().zip(configs) {
                let value = config.data.as_ref().and_then(|data| data.get("value"));
                let value = value.context("a machine config has no value")?;
                booted.push((name, address.parse()?, user_data::parse(&value.0)));
            }
            machines.add(&booted)?;
        }
        progress.done();
        Ok(machines)
    }
}

fn report_gaps(what: &str, [members, agents]: [&Visits; 2], report: &mut Report) {
    for (whom, visits, goal) in [
        ("an etcd member", members, MEMBER_GOAL),
        ("an agent", agents, AGENT_GOAL),
    ] {
        let gap = visits.take_longest_gap();
        report.goal(
            format!("{what}: longest time without a request to {whom}"),
            format!("≤ {}", seconds(goal)),
            seconds(gap),
            gap <= goal,
        );
    }
}

fn report_cost(
    what: &str,
    count: usize,
    watched: Duration,
    [before, after]: [Usage; 2],
    report: &mut Report,
) {
    let each = 1000.0 * (after.cpu - before.cpu).div_duration_f64(watched) / number(count);
    report.goal(
        format!("{what}: operator CPU for each"),
        format!("≤ {CPU_GOAL} mCPU"),
        format!("{each:.3} mCPU"),
        each <= CPU_GOAL,
    );
    let (resident, goal) = (mebibytes(after.resident_kib), MEMORY_GOAL * number(count));
    report.goal(
        format!("{what}: resident memory"),
        format!("≤ {goal:.0} MiB"),
        format!(
            "{resident:.1} MiB ({:.1} MiB at the peak)",
            mebibytes(after.peak_kib)
        ),
        resident <= goal,
    );
    let requests = (after.total() - before.total()) as f64 / watched.as_secs_f64();
    report.figure(
        format!("{what}: requests to the seed"),
        format!("{requests:.0} a second"),
    );
}
