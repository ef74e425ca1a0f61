//! Time to restore a control plane of three machines with 100 MiB of data: from a backup, and from the last survivor.
//!
//! Everything counts from the start of `seedbed restore --yes`, which also makes the plan, until the API serves the restored data.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;
use testbed::example;
use testbed::machine::Machine;
use testbed::progress::say;
use testbed::stage::{NAMESPACE, Stage};
use testbed::wait::block_until;

use super::backup::{Store, half_compressible, seedbed};
use super::operator::Operator;
use super::report::{Report, seconds};
use super::trio::{LIMIT, Trio};

const GOAL: Duration = Duration::from_secs(60);
const NAME: &str = "restore";
const MEBIBYTES: u64 = 100;

pub fn measure(stage: &Stage, report: &mut Report) -> Result<()> {
    let _operator = Operator::start(stage)?;
    let (trio, store) = (Trio::prepare(stage)?, Store::start(stage)?);
    let mut object = example::with_agents(NAME)?;
    object["spec"]["backup"] = store.spec();
    trio.found(&object, None)?;
    fill(stage)?;
    seedbed(stage, &["backup", "now", NAME])?;
    let mut tell = |source: &str, took: Duration| {
        report.goal(
            format!("restore of {MEBIBYTES} MiB from {source}, until the API serves"),
            format!("≤ {}", seconds(GOAL)),
            seconds(took),
            took <= GOAL,
        );
    };

    stage.workload_kubectl(NAME, &["delete", "configmap", "data-0"])?;
    let latest = ["--backup", "latest", "--identity", &store.identity];
    tell("a backup", restore(stage, &latest)?);

    let members = "--for=jsonpath={.status.etcdMembers}=3/3";
    let wait = ["wait", "controlplane", NAME, members, "--timeout=10m"];
    stage.kubectl(&[&wait[..], &["-n", NAMESPACE]].concat())?;
    trio.wait_up_to_date(NAME, LIMIT)?;
    trio.machines[..2].iter().try_for_each(Machine::power_off)?;
    block_until("the status to name the command", LIMIT, || {
        let said = stage.seedbed(&["status", NAME, "-n", NAMESPACE])?;
        ensure!(said.contains("seedbed restore"), "{said}");
        Ok(())
    })?;
    tell("the last survivor", restore(stage, &[])?);
    Ok(())
}

/// ConfigMaps of 1 MiB each.
pub fn config_maps(numbers: Range<u64>) -> String {
    let object = |number| {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("data-{number}")},
            "data": {"value": half_compressible(number)},
        })
        .to_string()
    };
    numbers.map(object).collect()
}

fn fill(stage: &Stage) -> Result<()> {
    let file = stage.state.join("data.json");
    std::fs::write(&file, config_maps(0..MEBIBYTES))?;
    let create = ["create", "--validate=false", "-f", &file.to_string_lossy()];
    stage.workload_kubectl(NAME, &create).map(drop)
}

fn restore(stage: &Stage, source: &[&str]) -> Result<Duration> {
    let began = Instant::now();
    seedbed(stage, &[&["restore", NAME, "--yes"], source].concat())?;
    say(&format!("etcd runs after {}", seconds(began.elapsed())));
    let get = ["get", "configmap", "data-0", "--request-timeout=2s"];
    block_until("the API", LIMIT, || stage.workload_kubectl(NAME, &get))?;
    Ok(began.elapsed())
}
