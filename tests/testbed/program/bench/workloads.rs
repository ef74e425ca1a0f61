//! The README's cluster with a worker: how long `up`, a rollout and a rotation take, and what an application notices of a dead server.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::application::{self, Since};
use testbed::machine::Machine;
use testbed::servers::Servers;
use testbed::wait::block_until;

use super::report::{Report, seconds};
use super::servers::{found, init, on_servers, run};
use super::trio::LIMIT;

const ARGUMENT: &str = r"sed -i 's/^  addons:/  apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}\n&/' cluster.yaml";
const NO_FAILOVER: &str =
    r"sed -i 's/^  addons:/  fastFailover: {enabled: false}\n&/' cluster.yaml";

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

        start_application(servers)?;
        // One on each machine.
        run(servers, "kubectl scale deployment web --replicas 4")?;
        for has_failover in [true, false] {
            if !has_failover {
                run(
                    servers,
                    &format!("{NO_FAILOVER} && seedbed up -f cluster.yaml"),
                )?;
            }
            for leads in [false, true] {
                dead_server(servers, has_failover, leads, report)?;
            }
        }
        Ok(())
    })
}

/// Times a new argument and new keys.
pub fn changes(report: &mut Report) -> Result<()> {
    on_servers(4, |_, servers| {
        found(servers, "--worker ubuntu@10.0.0.14")?;
        start_application(servers)?;
        for (what, line) in [
            (
                "a new argument on three API servers",
                format!("{ARGUMENT} && seedbed up -f cluster.yaml"),
            ),
            (
                "rotating all keys",
                "seedbed rotate -f cluster.yaml --yes".to_owned(),
            ),
        ] {
            let (since, began) = (Since::now(), Instant::now());
            run(servers, &line)?;
            report.figure(what, seconds(began.elapsed()));
            let calls = since.calls(&servers.servers)?;
            report.goal(
                "failed calls of an application meanwhile",
                "0",
                format!("{} of {}", calls.failed.len(), calls.count),
                calls.failed.is_empty(),
            );
        }
        Ok(())
    })
}

fn start_application(servers: &Servers) -> Result<()> {
    let objects = application::objects();
    run(
        servers,
        &format!("kubectl apply -f - <<'END'\n{objects}\nEND"),
    )?;
    run(
        servers,
        "kubectl wait deployments web client --for condition=Available --timeout 5m && sleep 15",
    )
    .map(drop)
}

/// Kills a server whose controller manager `leads`, or does not, and turns it on again. It is the one with the virtual IP, if that fits.
fn dead_server(
    servers: &Servers,
    has_failover: bool,
    leads: bool,
    report: &mut Report,
) -> Result<()> {
    block_until("a healthy cluster", LIMIT, || {
        run(
            servers,
            "kubectl rollout status deployment/web deployment/client --timeout 10s",
        )?;
        run(
            servers,
            "seedbed status prod -o json | grep '\"health\": \"Healthy\"'",
        )?;
        calls_are_fast(&servers.servers)
    })?;
    let holder = |lease: &str| {
        run(
            servers,
            &format!(
                "kubectl -n kube-system get lease {lease} -o jsonpath={{.spec.holderIdentity}}"
            ),
        )
    };
    let (leader, holder) = (
        holder("kube-controller-manager")?,
        holder("seedbed-virtual-ip")?,
    );
    let fitting = servers.servers[..3]
        .iter()
        .filter(|server| leader.starts_with(server.name()) == leads);
    let dead = fitting
        .max_by_key(|server| holder.starts_with(server.name()))
        .context("no leader")?;
    let others = || {
        servers
            .servers
            .iter()
            .filter(|other| other.name() != dead.name())
    };

    let since = Since::now();
    dead.unplug().and_then(|()| dead.power_off())?;
    // Until then, every call may have gone to another pod by chance.
    let has_ended = format!(
        r#"kubectl get endpointslices -l kubernetes.io/service-name=web --request-timeout 5s \
           -o 'jsonpath={{..endpoints[?(@.nodeName=="{}")].conditions.ready}}' | grep -x false"#,
        dead.name()
    );
    block_until("its pod to leave the Service", LIMIT, || {
        run(servers, &has_ended)
    })?;
    block_until("calls without it", LIMIT, || calls_are_fast(others()))?;
    let calls = since.calls(others())?;
    dead.boot()?;

    let what = format!(
        "until calls succeed again after a server has died {} the leading controller manager, {} fastFailover",
        if leads { "with" } else { "without" },
        if has_failover { "with" } else { "without" },
    );
    let measured = format!(
        "{}; {} calls failed{}",
        seconds(calls.failing_for),
        calls.failed.len(),
        if holder.starts_with(dead.name()) {
            "; it had the virtual IP"
        } else {
            ""
        },
    );
    if has_failover {
        report.goal(&what, "≤ 25 s", measured, calls.failing_for.as_secs() <= 25);
    } else {
        report.figure(&what, measured);
    }
    Ok(())
}

/// Watches the clients on these machines for longer than one call may take.
fn calls_are_fast<'a>(machines: impl IntoIterator<Item = &'a Machine>) -> Result<()> {
    let since = Since::now();
    std::thread::sleep(Duration::from_secs(15));
    let calls = since.calls(machines)?;
    ensure!(calls.slow_for.is_zero(), "{calls:?}");
    calls.check_none_failed()
}
