//! The README's cluster with a worker: how long `up` and a rollout take, and what an application notices of a dead server.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::application::{self, Since};
use testbed::servers::Servers;
use testbed::wait::block_until;

use super::report::{Report, seconds};
use super::servers::{init, on_servers, run};
use super::trio::LIMIT;

const ARGUMENT: &str = r"sed -i 's/^  addons:/  apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\n&/' cluster.yaml";

pub fn measure(report: &mut Report) -> Result<()> {
    on_servers(4, |_, servers| {
        let mut timed = |what: &str, goal: u64, line: &str| {
            let began = Instant::now();
            run(servers, line)?;
            report.goal(
                what,
                format!("≤ {goal} s"),
                seconds(began.elapsed()),
                began.elapsed().as_secs() < goal,
            );
            anyhow::Ok(())
        };
        init(servers, "--worker ubuntu@10.0.0.14")?;
        let wall = "add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in tcp dport 2380 drop";
        servers.servers[2].exec(&["nft", wall])?;
        timed(
            "a refusal of up, for a port that drops packets",
            20,
            "! seedbed up -f cluster.yaml",
        )?;
        servers.servers[2].exec(&["nft", "delete table inet wall"])?;
        timed(
            "up to its end, with three servers and a worker",
            50,
            "seedbed up -f cluster.yaml",
        )?;

        run(
            servers,
            &format!(
                "kubectl apply -f - <<'END'\n{}\nEND",
                application::objects()
            ),
        )?;
        run(
            servers,
            "kubectl wait deployments web client --for condition=Available --timeout 5m && sleep 15",
        )?;
        let since = Since::now();
        timed(
            "a new argument on three API servers, behind the virtual IP",
            75,
            &format!("{ARGUMENT} && seedbed up -f cluster.yaml"),
        )?;
        let calls = since.calls(&servers.servers)?;
        report.goal(
            "failed calls of an application meanwhile",
            "0",
            format!("{} of {}", calls.failed.len(), calls.count),
            calls.failed.is_empty(),
        );
        dead_server(servers, report)
    })
}

/// It has a pod of CoreDNS.
fn dead_server(servers: &Servers, report: &mut Report) -> Result<()> {
    let nodes = run(
        servers,
        "kubectl -n kube-system get pods -l k8s-app=kube-dns -o jsonpath={.items[*].spec.nodeName}",
    )?;
    let dead = servers.servers[..3]
        .iter()
        .find(|server| nodes.contains(server.name()))
        .context("no server has CoreDNS")?;
    let (since, others) = (Since::now(), || {
        servers
            .servers
            .iter()
            .filter(|other| other.name() != dead.name())
    });
    dead.unplug().and_then(|()| dead.power_off())?;
    block_until("calls without it", LIMIT, || {
        let since = Since::now();
        std::thread::sleep(Duration::from_secs(20));
        let calls = since.calls(others())?;
        ensure!(calls.slow_for.is_zero(), "{calls:?}");
        calls.check_none_failed()
    })?;
    let calls = since.calls(others())?;
    report.goal(
        "lookups that fail when a server dies",
        "0",
        format!("{} of {}", calls.failed_lookups, calls.count),
        calls.failed_lookups == 0,
    );
    report.goal(
        "until lookups are at full speed again",
        "≤ 60 s",
        seconds(calls.slow_for),
        calls.slow_for.as_secs() <= 60,
    );
    Ok(())
}
