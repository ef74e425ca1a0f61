//! The resources that the operator's process uses, measured from outside.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use testbed::progress;
use testbed::release::{Release, Replica};
use testbed::stage::{self, Stage};
use testbed::wait::{LIMIT, block_until, until_within};

/// Name of the one replica that benchmarks run.
const REPLICA: &str = "seedbed-0";
/// Shortest pause between two looks at what it has used.
const LOOK: Duration = Duration::from_millis(500);
/// Clock ticks per second in /proc/PID/stat: 100 on every Linux that Kubernetes runs on.
const TICKS: u32 = 100;

/// A running operator that leads.
pub struct Operator(Replica);

/// What the operator has used so far.
#[derive(Clone, Debug)]
pub struct Usage {
    /// User and system time since the process started; in steps of 10 ms.
    pub cpu: Duration,
    /// Resident memory, in KiB.
    pub resident_kib: u64,
    /// Peak of resident memory, in KiB.
    pub peak_kib: u64,
    /// Requests to the seed since it started, by verb (watch, read, create, update, patch, delete).
    pub requests: BTreeMap<String, u64>,
}

impl Usage {
    /// All requests.
    pub fn total(&self) -> u64 {
        self.requests.values().sum()
    }

    /// Creations and patches. Updates do not count, because the operator renews its Lease with them.
    pub fn created_and_patched(&self) -> u64 {
        let count = |verb| self.requests.get(verb).copied().unwrap_or(0);
        count("create") + count("patch")
    }
}

impl Operator {
    /// Starts it and waits until it leads.
    pub fn start(stage: &Stage) -> Result<Self> {
        Self::start_of(&stage.release)
    }

    /// The same for another release than that of the stage.
    pub fn start_of(release: &Release) -> Result<Self> {
        let operator = Self(release.start(&stage::program()?, REPLICA)?);
        let leads = block_until("the operator to lead", LIMIT, || {
            operator.0.process().check()?;
            ensure!(operator.0.leads()?);
            Ok(())
        });
        leads.with_context(|| operator.0.process().log_tail())?;
        Ok(operator)
    }

    /// What it has used until now.
    pub fn usage(&self) -> Result<Usage> {
        self.0.process().check()?;
        let pid = self.0.process().pid();
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        Ok(Usage {
            cpu: cpu(pid)?,
            resident_kib: kibibytes(&status, "VmRSS:")?,
            peak_kib: kibibytes(&status, "VmHWM:")?,
            requests: requests(&self.scrape()?)?,
        })
    }

    /// Its metrics, as Prometheus gets them.
    pub fn scrape(&self) -> Result<String> {
        self.0.get("/metrics")
    }

    /// Waits until it has created and patched nothing for `quiet`. Returns what it has used until then.
    pub async fn settled(&self, quiet: Duration, limit: Duration) -> Result<Usage> {
        let mut written = self.usage()?.created_and_patched();
        let mut since = Instant::now();
        until_within("the operator to write nothing more", limit, async || {
            // Answers cost the operator CPU time, which is what we measure.
            tokio::time::sleep(LOOK).await;
            let now = self.usage()?;
            if now.created_and_patched() != written {
                written = now.created_and_patched();
                since = Instant::now();
            }
            ensure!(since.elapsed() >= quiet, "{written} writes so far");
            Ok(now)
        })
        .await
    }
}

/// CPU time of a process, including threads that have ended.
pub fn cpu(pid: i32) -> Result<Duration> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // proc_pid_stat(5): the first field after the name is field 3.
    let fields: Vec<&str> = stat
        .rsplit_once(')')
        .context("no name in /proc/PID/stat")?
        .1
        .split_whitespace()
        .collect();
    let ticks = |field: usize| -> Result<u32> {
        Ok(fields
            .get(field - 3)
            .context("/proc/PID/stat is short")?
            .parse()?)
    };
    Ok(Duration::from_secs(1) * (ticks(14)? + ticks(15)?) / TICKS)
}

/// A figure of `/proc/PID/status`.
pub fn kibibytes(status: &str, name: &str) -> Result<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let value = line.and_then(|line| line.split_whitespace().next());
    Ok(value
        .with_context(|| format!("no {name} in /proc/PID/status"))?
        .parse()?)
}

fn requests(metrics: &str) -> Result<BTreeMap<String, u64>> {
    let prefix = "seedbed_api_requests_total{verb=\"";
    let lines = metrics.lines().filter_map(|line| line.strip_prefix(prefix));
    lines
        .map(|line| {
            let (verb, count) = line.split_once("\"} ").context("not a metric")?;
            Ok((verb.to_owned(), count.trim().parse()?))
        })
        .collect()
}

/// The last lines that the operator logged on this stage.
pub fn log_tail(stage: &Stage) -> String {
    progress::tail(&stage.state.log(REPLICA), progress::TAIL_LINES)
}
