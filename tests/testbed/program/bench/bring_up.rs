//! Time to bring up a control plane, compared with the real kubeadm on the same machines.
//!
//! Both sides start with booted machines that have all images. Both install kube-proxy and CoreDNS, use ECDSA P-256 and have
//! the same load balancer. For kubeadm, only `init` and the two `join`s count, run one after another as its documentation says,
//! without the wait afterwards. For Seedbed, everything counts from passing the user data on until three API servers are ready,
//! three members vote and three Nodes are registered.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use testbed::machine::{Machine, kubeadm};
use testbed::progress::say;
use testbed::stage::Stage;
use testbed::wait::block_until;
use testbed::{example, netns};

use super::milestones::{self, Milestones};
use super::operator::Operator;
use super::report::{Report, median, seconds};
use super::trio::{BOOT_LIMIT, LIMIT, Trio};
use super::{idle, seed};
use crate::minimal;

const GOAL: f64 = 4.0;

/// Times of one round.
struct Round {
    kubeadm: kubeadm::Elapsed,
    booted: Milestones,
    /// Until `Ready`, which includes kubeadm's objects in the cluster.
    booted_ready: Duration,
    cold: Milestones,
    /// From `kubectl apply` to power-on.
    cold_published: Duration,
}

/// Runs `rounds` rounds, then measures the idle operator with the last control plane.
pub fn measure(stage: &Stage, rounds: u32, watched: Duration, report: &mut Report) -> Result<()> {
    let operator = Operator::start(stage)?;
    let trio = Trio::prepare(stage)?;
    let mut done = Vec::new();
    for number in 1..=rounds {
        say(&format!("round {number} of {rounds}"));
        // Take turns, so that neither side always has the warmer caches.
        let kubeadm_first = number % 2 == 1;
        let by_kubeadm = || trio.kubeadm(minimal::VERSION, None);
        let kubeadm = kubeadm_first.then(by_kubeadm).transpose()?;
        let (booted, booted_ready) = trio.booted(&format!("booted-{number}"))?;
        let kubeadm = kubeadm.map_or_else(by_kubeadm, Ok)?;
        let (cold, cold_published) = trio.cold(&format!("cold-{number}"), number == rounds)?;
        let round = Round {
            kubeadm,
            booted,
            booted_ready,
            cold,
            cold_published,
        };
        say(&round.describe());
        done.push(round);
    }
    tell(&done, report)?;
    seed::with_client(stage, |client| async move {
        let what = "one live control plane of three machines";
        idle::watch(&client, &operator, what, watched, report).await
    })
}

impl Round {
    fn kubeadm_commands(&self) -> Duration {
        self.kubeadm.init + self.kubeadm.joins.iter().sum::<Duration>()
    }

    fn ratio(&self) -> Option<f64> {
        Some(self.kubeadm_commands().as_secs_f64() / self.booted.complete()?.as_secs_f64())
    }

    fn describe(&self) -> String {
        format!(
            "kubeadm: init {}, joins {}, with the wait afterwards {}; Seedbed from booted \
             machines: {}, Ready after {}; from kubectl apply: published after {}, {}",
            seconds(self.kubeadm.init),
            self.kubeadm
                .joins
                .iter()
                .map(|d| seconds(*d))
                .collect::<Vec<_>>()
                .join(" and "),
            seconds(self.kubeadm.total),
            shown(&self.booted),
            seconds(self.booted_ready),
            seconds(self.cold_published),
            shown(&self.cold),
        )
    }
}

fn shown(milestones: &Milestones) -> String {
    let at = |time: Option<Duration>| time.map_or("never".to_owned(), seconds);
    format!(
        "first API server {}, all {}, voters {}, Nodes {}",
        at(milestones.first_api_server),
        at(milestones.api_servers),
        at(milestones.voters),
        at(milestones.nodes)
    )
}

fn tell(rounds: &[Round], report: &mut Report) -> Result<()> {
    let middle = |of: &dyn Fn(&Round) -> Option<Duration>| -> Result<Duration> {
        let times: Vec<Duration> = rounds.iter().filter_map(of).collect();
        median(&times).context("no rounds")
    };
    let ratios: Vec<f64> = rounds.iter().filter_map(Round::ratio).collect();
    let ratio = median(&ratios).context("no rounds")?;
    let all = ratios
        .iter()
        .map(|ratio| format!("{ratio:.1}"))
        .collect::<Vec<_>>();
    let kubeadm = middle(&|round| Some(round.kubeadm_commands()))?;
    let booted = middle(&|round| round.booted.complete())?;
    report.goal(
        "booted machines to a control plane of three: kubeadm's time divided by Seedbed's",
        format!("≥ {GOAL:.0}"),
        format!(
            "{ratio:.1} (rounds: {}; medians: kubeadm {}, Seedbed {})",
            all.join(", "),
            seconds(kubeadm),
            seconds(booted)
        ),
        ratio >= GOAL,
    );
    let ready = middle(&|round| Some(round.booted_ready))?;
    report.figure("the same, until Ready is true", seconds(ready));
    let cold = middle(&|round| round.cold.complete())?;
    report.figure(
        "kubectl apply to a control plane of three, machines off before",
        seconds(cold),
    );
    let power_on =
        middle(&|round| Some(round.cold.complete()?.saturating_sub(round.cold_published)))?;
    report.figure("of that, from power-on", seconds(power_on));
    Ok(())
}

impl Trio<'_> {
    /// Starts with booted machines. Also returns the time until the ControlPlane was `Ready`.
    fn booted(&self, name: &str) -> Result<(Milestones, Duration)> {
        self.apply(&example::control_plane(name)?)?;
        self.stage
            .wait_for_condition(name, "MachineConfigsPublished", LIMIT)?;
        let user_data = self.user_data(name)?;
        self.boot_blank(None)?;
        let began = Instant::now();
        let milestones = std::thread::scope(|scope| -> Result<Milestones> {
            let provisioning: Vec<_> = self
                .machines
                .iter()
                .zip(&user_data)
                .map(|(machine, user_data)| scope.spawn(|| machine.provision(user_data)))
                .collect();
            let milestones = self.complete(name, began)?;
            for ended in provisioning {
                ended
                    .join()
                    .map_err(|_| anyhow::anyhow!("provisioning panicked"))??;
            }
            Ok(milestones)
        })?;
        self.stage.wait_for_condition(name, "Ready", LIMIT)?;
        let ready = began.elapsed();
        self.remove(name)?;
        Ok((milestones, ready))
    }

    /// Starts with `kubectl apply` while the machines are off. Also returns the time until they were switched on.
    fn cold(&self, name: &str, keep: bool) -> Result<(Milestones, Duration)> {
        for machine in &self.machines {
            machine.power_off()?;
        }
        let object = example::control_plane(name)?;
        let began = Instant::now();
        self.apply(&object)?;
        let user_data = block_until("user data", LIMIT, || self.user_data(name))?;
        for (machine, user_data) in self.machines.iter().zip(&user_data) {
            machine.reimage(user_data)?;
        }
        let published = began.elapsed();
        self.machines.iter().try_for_each(Machine::boot)?;
        let milestones = self.complete(name, began)?;
        self.machines
            .iter()
            .try_for_each(|machine| machine.wait_booted(BOOT_LIMIT))?;
        self.stage.wait_for_condition(name, "Ready", LIMIT)?;
        if !keep {
            self.remove(name)?;
        }
        Ok((milestones, published))
    }

    fn complete(&self, name: &str, began: Instant) -> Result<Milestones> {
        let kubeconfig = std::fs::read_to_string(self.stage.workload_kubeconfig(name)?)?;
        netns::run(self.stage.seed.netns(), async || {
            let complete = milestones::complete(&self.machines, &kubeconfig, began, LIMIT);
            Box::pin(complete).await
        })
    }
}
