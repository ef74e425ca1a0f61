//! `seedbed restore -f` on the README's cluster with 100 MiB, and the laptop's memory with 1 GiB.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::machine::Machine;
use testbed::progress::say;
use testbed::servers::Servers;

use super::report::{Report, mebibytes, seconds};
use super::restore::config_maps;
use super::servers::{found, on_servers, run};

pub fn measure(report: &mut Report) -> Result<()> {
    on_servers(3, |_, servers| {
        found(servers, "")?;
        restore_backup(servers, 100, report)?.tell("a backup", report);
        servers.servers[..2]
            .iter()
            .try_for_each(Machine::power_off)?;
        restore(servers, "--lost server-1 --lost server-2")?.tell("a survivor", report);
        Ok(())
    })
}

/// With one server, because three test machines with this much data need more than 24 GiB.
pub fn measure_memory(report: &mut Report) -> Result<()> {
    on_servers(1, |_, servers| {
        let found = "seedbed init ubuntu@10.0.0.11 --without metrics-server >cluster.yaml \
                     && fit-to-testbed cluster.yaml && seedbed up -f cluster.yaml";
        run(servers, found)?;
        restore_backup(servers, 1024, report).map(drop)
    })
}

fn restore_backup(servers: &Servers, size_mib: u64, report: &mut Report) -> Result<Restored> {
    fs::write(
        servers.laptop.file("/root/data.json"),
        config_maps(0..size_mib),
    )?;
    run(
        servers,
        "kubectl create --validate=false -f data.json && seedbed backup now",
    )?;
    let done = restore(servers, "--backup latest")?;
    report.figure(
        format!("memory of restore -f with a backup of {size_mib} MiB"),
        format!("{:.0} MiB", mebibytes(done.memory_kib)),
    );
    Ok(done)
}

struct Restored {
    has_api: Duration,
    has_operator: Duration,
    memory_kib: u64,
}

impl Restored {
    fn tell(&self, source: &str, report: &mut Report) {
        for (until, took, goal) in [
            ("the API serves", self.has_api, 45),
            ("its operator leads", self.has_operator, 90),
        ] {
            let what = format!("restore -f of 100 MiB from {source}, until {until}");
            report.goal(
                what,
                format!("≤ {goal} s"),
                seconds(took),
                took.as_secs() < goal,
            );
        }
    }
}

fn restore(servers: &Servers, arguments: &str) -> Result<Restored> {
    let began = Instant::now();
    let script = format!(
        "cd; seedbed restore -f cluster.yaml --yes {arguments} 2>&1 & \
         while peak=$(grep -s VmHWM /proc/$!/status); do echo $peak >peak; sleep 0.2; done; wait $!"
    );
    let mut child = servers
        .laptop
        .command(&["bash", "-c", &script])?
        .stdout(Stdio::piped())
        .spawn()?;
    let mut lines = BufReader::new(child.stdout.take().context("no pipe")?)
        .lines()
        .map_while(Result::ok)
        .inspect(|line| say(line));
    let mut until = |text: &str| {
        lines
            .find(|line| line.contains(text))
            .map(|_| began.elapsed())
            .with_context(|| format!("it never said: {text}"))
    };
    let (has_api, has_operator) = (until("the API is back")?, until("its operator is back")?);
    let rest: Vec<String> = lines.collect();
    ensure!(child.wait()?.success(), "{rest:?}");
    let memory_kib = run(servers, "cut -d' ' -f2 peak")?.trim().parse()?;
    Ok(Restored {
        has_api,
        has_operator,
        memory_kib,
    })
}
