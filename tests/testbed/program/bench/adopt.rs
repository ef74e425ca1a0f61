//! `seedbed adopt` of three machines that the real kubeadm has set up, into the cluster itself, through a jump host.

use std::time::{Duration, Instant};

use anyhow::Result;
use testbed::servers::Servers;
use testbed::{StateDir, by_kubeadm, up};

use super::report::{Report, seconds};
use crate::minimal;

pub fn measure(report: &mut Report) -> Result<()> {
    let state = StateDir::for_test("bench")?;
    up::until_interrupted(&state, || {
        let servers = Servers::start(&state, 3)?;
        let _balancer = by_kubeadm::cluster(&state, &servers, [3, 0], minimal::VERSION)?;
        let began = Instant::now();
        let run = |line: &str| {
            servers
                .laptop
                .shell_output(&format!("cd /root && seedbed adopt {line}"))
        };
        run("ubuntu@10.0.0.11 >cluster.yaml")?;
        let looked = began.elapsed();
        run("-f cluster.yaml --yes")?;
        let done = began.elapsed();
        report.goal(
            "seedbed adopt of three machines, from the first look to an empty plan",
            "≤ 60 s",
            seconds(done),
            done <= Duration::from_secs(60),
        );
        report.figure("the same, only looking", seconds(looked));
        Ok(())
    })
}
