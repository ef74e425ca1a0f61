//! Benchmarks: `make bench`.
//!
//! They measure the speed, cost and size of Seedbed for docs/benchmarks.md. They use the real program, a real
//! seed and real machines in their own network namespaces, and measure only from outside: `/proc`, and the `/metrics` of
//! operator and seed.
//!
//! - `bring_up`: from machines to a control plane, compared with the real kubeadm
//! - `servers`: `seedbed up` compared with kubeadm, and the virtual IP compared with HAProxy
//! - `delivery`: a cluster that a seed sets up, compared with `seedbed up`, and a spare
//! - `adopt`: `seedbed adopt` of a cluster that kubeadm has made
//! - `publish`: latency and scale of publishing machine configs
//! - `idle`: cost of a settled operator
//! - `probes`: whether many control planes are probed on time, and at what cost
//! - `fleet`: `seedbed status -A`, the dashboard and a scrape, with the same control planes
//! - `tokens`: tokens of many node pools, with `probe` for control planes meanwhile
//! - `commit`: `seedbed plan --old` for many clusters
//! - `footprint`: the binary and the PKI
//! - `etcd_scale`: many etcd clusters
//! - `rollout`: a change of running machines while clients use the cluster
//! - `backup`: a backup to S3, compared with stock tools
//! - `restore`: from a backup, and after a lost quorum
//! - `upgrade`: the next minor release, compared with kubeadm; a `testbed::mirror` has the kubelet
//!
//! `operator` and `seed` read figures, `milestones` finds out when a control plane is complete, `trio` has three machines,
//! and `report` prints the results. `etcd_double`, `machine_double` and `api_double` are fakes, served by `testbed::https`, and
//! `visits` notes when they are asked.
//!
//! To add a benchmark, add a variant of [`Benchmark`] and a file.

mod adopt;
mod api_double;
mod backup;
mod bring_up;
mod commit;
mod delivery;
mod etcd_double;
mod etcd_scale;
mod fleet;
mod footprint;
mod idle;
mod machine_double;
mod milestones;
mod objects;
mod operator;
mod probe;
mod probes;
mod publish;
mod report;
mod rescue;
mod restore;
mod rollout;
mod seed;
mod servers;
mod tokens;
mod trio;
mod upgrade;
mod visits;
mod workloads;

use std::time::Duration;

use anyhow::Result;
use clap::{Args, ValueEnum};
use testbed::progress::say;
use testbed::stage::Stage;
use testbed::state::StateDir;
use testbed::up;

use self::report::Report;

/// A benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Benchmark {
    /// Time from booted and from powered-off machines to a control plane, compared with the real kubeadm.
    BringUp,
    /// `seedbed up` on servers with SSH, compared with the real kubeadm, and its virtual IP, compared with HAProxy.
    Servers,
    /// A cluster that a seed sets up, compared with `seedbed up`, and a spare that replaces a dead server.
    Delivery,
    /// `seedbed adopt` of three machines that the real kubeadm has set up.
    Adopt,
    /// Time from applying a ControlPlane to its published machine configs.
    Latency,
    /// Many ControlPlanes at once, each count on a fresh seed: time, requests, CPU and memory.
    Scale,
    /// Writes, memory and CPU of a settled operator with one control plane.
    Idle,
    /// Whether many control planes are probed on time, after a start of the operator and later, and at what cost.
    Probes,
    /// `seedbed status -A`, the dashboard's first view and a scrape of the operator, with many control planes.
    Fleet,
    /// CPU and memory for many settled etcd clusters.
    EtcdScale,
    /// Replacing the tokens of many node pools at once, and writes between two replacements.
    Tokens,
    /// Changing an argument of running API servers while clients use the load balancer.
    Rollout,
    /// Upgrading Kubernetes to the next minor release, compared with the real kubeadm.
    Upgrade,
    /// A backup of 100 MiB and of 1 GiB to S3, compared with etcdctl, zstd, age and curl.
    Backup,
    /// Restoring 100 MiB from a backup, and from the last of three machines.
    Restore,
    /// `seedbed restore -f` with 100 MiB.
    Rescue,
    /// The memory of `seedbed restore -f` with 1 GiB.
    RescueMemory,
    /// `seedbed up` with a worker, and what an application notices of a dead server.
    Workloads,
    /// A new argument and a rotation of all keys, with an application running.
    Changes,
    /// Size of the program, and time to issue the certificates of a control plane.
    Footprint,
    /// `seedbed plan --old` for 20 and for 200 clusters.
    Commit,
}

/// What to measure, and how often.
#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Benchmarks to run (default: all).
    benchmarks: Vec<Benchmark>,
    /// Rounds of `bring-up` and `delivery`; the median counts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Tries of `latency`; the median counts.
    #[arg(long, default_value_t = 25, value_parser = clap::value_parser!(u32).range(1..))]
    tries: u32,
    /// Numbers of ControlPlanes for `scale`.
    #[arg(long, value_delimiter = ',', default_value = "100,300,1000")]
    scale: Vec<usize>,
    /// Number of node pools for `tokens`.
    #[arg(long, default_value_t = 1000)]
    pools: usize,
    /// Number of etcd clusters for `etcd-scale`, and of control planes with agents for `probes` and `fleet`.
    #[arg(long, default_value_t = 1000)]
    clusters: usize,
    /// Number of namespaces for the control planes of `probes`.
    #[arg(long, default_value_t = 1)]
    namespaces: usize,
    /// Seconds to measure a settled operator.
    #[arg(long, default_value_t = 180)]
    idle_seconds: u64,
}

impl Arguments {
    fn includes(&self, benchmark: Benchmark) -> bool {
        self.benchmarks.is_empty() || self.benchmarks.contains(&benchmark)
    }

    fn watched(&self) -> Duration {
        Duration::from_secs(self.idle_seconds)
    }
}

/// Runs the benchmarks, cheapest first, and prints what they measured as a table.
pub fn bench(arguments: &Arguments) -> Result<()> {
    let mut report = Report::default();
    let measured = measure_operator(arguments, &mut report)
        .and_then(|()| measure_clusters(arguments, &mut report));
    // Also after a failure, because earlier results are still useful.
    report.print();
    measured
}

fn measure_operator(arguments: &Arguments, report: &mut Report) -> Result<()> {
    if arguments.includes(Benchmark::Footprint) {
        footprint::measure(report)?;
    }
    if arguments.includes(Benchmark::Commit) {
        commit::measure(report)?;
    }
    if arguments.includes(Benchmark::Latency) {
        on_a_stage(|stage| publish::latency(stage, arguments.tries, report))?;
    }
    if arguments.includes(Benchmark::Idle) {
        let watched = arguments.watched();
        on_a_stage(|stage| idle::measure(stage, watched, report))?;
    }
    if arguments.includes(Benchmark::Probes) {
        on_a_stage(|stage| {
            let fleet = probes::Fleet::new(stage, arguments.clusters, arguments.namespaces)?;
            probes::measure(stage, &fleet, arguments.watched(), report)
        })?;
    }
    if arguments.includes(Benchmark::Fleet) {
        on_a_stage(|stage| fleet::measure(stage, arguments.clusters, report))?;
    }
    if arguments.includes(Benchmark::Tokens) {
        on_a_joinable_stage(|stage| tokens::measure(stage, arguments.pools, report))?;
    }
    if arguments.includes(Benchmark::EtcdScale) {
        let (count, watched) = (arguments.clusters, arguments.watched());
        on_a_stage(|stage| etcd_scale::measure(stage, count, watched, report))?;
    }
    if arguments.includes(Benchmark::Scale) {
        let mut runs = Vec::new();
        for count in &arguments.scale {
            runs.push(on_a_stage(|stage| publish::many(stage, *count, report))?);
        }
        publish::compare(&runs, report);
    }
    Ok(())
}

fn measure_clusters(arguments: &Arguments, report: &mut Report) -> Result<()> {
    if arguments.includes(Benchmark::BringUp) {
        let (rounds, watched) = (arguments.rounds, arguments.watched());
        on_a_stage(|stage| bring_up::measure(stage, rounds, watched, report))?;
    }
    if arguments.includes(Benchmark::Servers) {
        servers::measure(report)?;
    }
    if arguments.includes(Benchmark::Delivery) {
        delivery::measure(arguments.rounds, report)?;
    }
    if arguments.includes(Benchmark::Rescue) {
        rescue::measure(report)?;
    }
    if arguments.includes(Benchmark::RescueMemory) {
        rescue::measure_memory(report)?;
    }
    if arguments.includes(Benchmark::Workloads) {
        workloads::measure(report)?;
    }
    if arguments.includes(Benchmark::Changes) {
        workloads::changes(report)?;
    }
    if arguments.includes(Benchmark::Adopt) {
        adopt::measure(report)?;
    }
    if arguments.includes(Benchmark::Backup) {
        on_a_stage(|stage| backup::measure(stage, report))?;
    }
    if arguments.includes(Benchmark::Restore) {
        on_a_stage(|stage| restore::measure(stage, report))?;
    }
    if arguments.includes(Benchmark::Rollout) {
        on_a_stage(|stage| rollout::measure(stage, report))?;
    }
    if arguments.includes(Benchmark::Upgrade) {
        on_a_stage(|stage| upgrade::measure(stage, report))?;
    }
    Ok(())
}

/// Runs `work` on a new stage, which is removed afterwards, even after an interrupt.
fn on_a_stage<T: Send>(work: impl FnOnce(&Stage) -> Result<T> + Send) -> Result<T> {
    on_stage(Stage::start, work)
}

/// The same with a seed that machines can join.
fn on_a_joinable_stage<T: Send>(work: impl FnOnce(&Stage) -> Result<T> + Send) -> Result<T> {
    on_stage(Stage::start_joinable, work)
}

fn on_stage<T: Send>(
    start: fn(&StateDir) -> Result<Stage>,
    work: impl FnOnce(&Stage) -> Result<T> + Send,
) -> Result<T> {
    let state = StateDir::for_test("bench")?;
    let mut done = None;
    up::until_interrupted(&state, || {
        let stage = start(&state)?;
        let result = work(&stage);
        if result.is_err() {
            say(&format!(
                "end of the operator's log:\n{}",
                operator::log_tail(&stage)
            ));
        }
        done = Some(result?);
        Ok(())
    })?;
    done.ok_or_else(|| anyhow::anyhow!("interrupted"))
}
