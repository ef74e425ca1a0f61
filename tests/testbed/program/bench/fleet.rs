//! How long a look at many control planes takes: `seedbed status -A`, the dashboard's first view, and a scrape.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::Process;
use testbed::process::Spawn;
use testbed::stage::{self, Stage};
use testbed::wait::{LIMIT, block_until};

use super::probes::Fleet;
use super::report::{Report, median, millis, number};

const VIEW_GOAL: Duration = Duration::from_secs(1);
const SCRAPE_GOAL: Duration = Duration::from_millis(200);
const SERIES_GOAL: f64 = 40.0;
const TRIES: usize = 5;
/// The operator counts as settled after this time without a write.
const QUIET: Duration = Duration::from_secs(15);
/// The default address of the dashboard, in the seed's network namespace.
const DASHBOARD: &str = "127.0.0.1:7333";

/// Measures all three with `count` control planes whose statuses the operator has written, while it goes on probing them.
pub fn measure(stage: &Stage, count: usize, report: &mut Report) -> Result<()> {
    Fleet::new(stage, count, 1)?.when_ready(stage, async |operator, _, _, ready| {
        ensure!(ready == count, "only {ready} control planes are ready");
        operator.settled(QUIET, 5 * LIMIT).await?;
        let mut timed = |what: &str, goal: Duration, look: &dyn Fn() -> Result<usize>| {
            let took = median_time(look, count).with_context(|| what.to_owned())?;
            let what = format!("{count} control planes: {what}, median");
            report.goal(
                what,
                format!("≤ {}", millis(goal)),
                millis(took),
                took <= goal,
            );
            anyhow::Ok(())
        };
        timed("seedbed status -A", VIEW_GOAL, &|| {
            Ok(stage.seedbed(&["status", "-A"])?.lines().count())
        })?;
        let _dashboard = dashboard(stage)?;
        timed(
            "the dashboard's first view, until its last byte",
            VIEW_GOAL,
            &|| Ok(first_view()?.matches(r#"<a class="name""#).count()),
        )?;
        timed("a scrape of the operator", SCRAPE_GOAL, &|| {
            Ok(operator.scrape()?.matches("\nseedbed_etcd_voters{").count())
        })?;
        let metrics = operator.scrape()?;
        let series = metrics
            .lines()
            .filter(|line| line.contains(r#"name="agents-"#));
        let each = number(series.count()) / number(count);
        let what = "the same: series for each, with its EtcdCluster";
        report.goal(
            what,
            format!("≤ {SERIES_GOAL}"),
            format!("{each:.1}"),
            each <= SERIES_GOAL,
        );
        Ok(())
    })
}

/// `look` returns how many control planes it has seen.
fn median_time(look: &dyn Fn() -> Result<usize>, count: usize) -> Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..TRIES {
        let began = Instant::now();
        let seen = look()?;
        times.push(began.elapsed());
        ensure!(seen == count, "shows {seen} of {count} control planes");
    }
    median(&times).context("no tries")
}

fn dashboard(stage: &Stage) -> Result<Process> {
    let mut command = Command::new(stage::program()?);
    command.args(["dashboard", "-A", "--kubeconfig"]);
    command.arg(stage.seed.admin_kubeconfig());
    let how = Spawn {
        netns: stage.seed.netns().map(str::to_owned),
        ..Spawn::default()
    };
    let process = Process::spawn(&stage.state, "dashboard", &command, &how)?;
    block_until("the dashboard to listen", LIMIT, || {
        process.check()?;
        Ok(TcpStream::connect(DASHBOARD)?)
    })?;
    Ok(process)
}

fn first_view() -> Result<String> {
    let (mut stream, mut page) = (TcpStream::connect(DASHBOARD)?, String::new());
    stream.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    stream.read_to_string(&mut page)?;
    Ok(page)
}
