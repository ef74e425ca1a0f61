//! Changes an argument of the API servers on three running machines while clients use the load balancer. Then changes it
//! again behind a load balancer that only checks the port.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use testbed::clients::{EVERYTHING, Load, Seen};
use testbed::progress::{Progress, say};
use testbed::stage::Stage;
use testbed::wait::{self, block_until};
use testbed::{agent, example, loadbalancer};

use super::operator::{Operator, kibibytes};
use super::report::{Report, mebibytes, millis, seconds};
use super::trio::Trio;

const GOAL: Duration = Duration::from_secs(100);
const AGENT_GOAL_MIB: f64 = 20.0;
/// Longest time without a write, also while etcd's leader moves.
const GAP_GOAL: Duration = Duration::from_millis(300);
const LIMIT: Duration = Duration::from_secs(1200);
const NAME: &str = "rollout";
/// The argument that the API servers get.
const ARGUMENT: &str = "audit-log-maxage";

/// Measures the time from `kubectl apply` until all machines are up to date.
pub fn measure(stage: &Stage, report: &mut Report) -> Result<()> {
    let _operator = Operator::start(stage)?;
    let trio = Trio::prepare(stage)?;
    let mut object = example::with_agents(NAME)?;
    trio.found(&object, None)?;

    let (took, seen) = roll_out(&trio, &mut object, "30")?;
    tell(took, &seen, report);
    let status = agent::process_status(&trio.machines[0])?;
    let memory = mebibytes(kibibytes(&status, "VmRSS:")?);
    report.goal(
        "resident memory of an agent afterwards",
        format!("< {AGENT_GOAL_MIB} MiB"),
        format!("{memory:.1} MiB"),
        memory < AGENT_GOAL_MIB,
    );

    let _load_balancer = loadbalancer::check_only_ports(&stage.state)?;
    let (took, seen) = roll_out(&trio, &mut object, "31")?;
    for failure in &seen.failures {
        say(&format!("{:?} has failed: {}", failure.work, failure.why));
    }
    report.figure(
        "the same behind a load balancer that only checks the port: failed requests",
        failed_requests(took, &seen),
    );
    Ok(())
}

/// Gives the argument this value. Returns how long that took, and what clients saw meanwhile.
fn roll_out(trio: &Trio<'_>, object: &mut Value, value: &str) -> Result<(Duration, Seen)> {
    let stage = trio.stage;
    let kubeconfig = stage.workload_kubeconfig(NAME)?;
    let load = Load::begin(&stage.state, &kubeconfig, stage.seed.netns(), &EVERYTHING)?;
    object["spec"]["apiServer"] = json!({"extraArgs": [{"name": ARGUMENT, "value": value}]});
    let progress = Progress::start("API servers get another argument");
    let began = Instant::now();
    trio.apply(object)?;
    trio.wait_up_to_date(NAME, LIMIT)?;
    let took = began.elapsed();
    progress.done();
    let seen = load.end()?;
    check_arguments(stage, value)?;
    Ok((took, seen))
}

fn tell(took: Duration, seen: &Seen, report: &mut Report) {
    report.goal(
        "another argument for three API servers that run, from kubectl apply to up to date",
        format!("≤ {}", seconds(GOAL)),
        seconds(took),
        took <= GOAL,
    );
    for failure in &seen.failures {
        say(&format!("a request has failed: {failure:?}"));
    }
    report.goal(
        "the same: failed requests through the load balancer, on new and kept connections",
        "0",
        failed_requests(took, seen),
        seen.failures.is_empty(),
    );
    report.goal(
        "the same: longest time without a write, while the leader of etcd moves, too",
        format!("≤ {}", millis(GAP_GOAL)),
        millis(seen.longest_gap),
        seen.longest_gap <= GAP_GOAL,
    );
}

fn failed_requests(took: Duration, seen: &Seen) -> String {
    let failed = seen.failures.len();
    let requests = seen.answered + failed;
    format!(
        "{failed} of {requests}, {:.0} a second; {} were repeated because an API server had asked for it",
        requests as f64 / took.as_secs_f64(),
        seen.repeated,
    )
}

/// Checks that all API servers run with the argument. The API shows this a moment later.
fn check_arguments(stage: &Stage, value: &str) -> Result<()> {
    let wanted = format!("\"--{ARGUMENT}={value}\"");
    let selector = ["-l", "component=kube-apiserver"];
    let commands = "-o=jsonpath={.items[*].spec.containers[0].command}";
    let get = ["-n", "kube-system", "get", "pods", commands];
    let get = [&get[..], &selector].concat();
    block_until("all API servers with their argument", wait::LIMIT, || {
        let found = stage.workload_kubectl(NAME, &get)?;
        let count = found.matches(&wanted).count();
        ensure!(count == 3, "{count} have {wanted}: {found}");
        Ok(())
    })
}
