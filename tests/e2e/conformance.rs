//! Kubernetes' own conformance tests on the README's cluster. `FOCUS` chooses some of them by a regular expression.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::Value;
use testbed::wait::block_until;

use crate::conformance;
use crate::journey::Journey;
use crate::manual::commands_of_the_readme;
use crate::site::{Site, Steps, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};

const STEPS: Steps = steps![conformance::serial, conformance::parallel];

#[test]
fn journey() {
    Journey::default()
        .leg(STEPS, |steps| {
            on_servers(3, "10.0.0.10", |site| {
                let _registry = testbed::conformance::install(site.state, &site.servers)?;
                let [init, up] = commands_of_the_readme()?;
                site.run(&format!("{init} && fit-to-testbed cluster.yaml && {up}"))?;
                steps.run(|step| step(site))
            })
        })
        .end();
}

/// These include the disruptive ones.
fn serial(site: &Site) -> Result<()> {
    passes(site, "Serial", 1)
}

/// They mostly wait, so ten at once suit two cores.
fn parallel(site: &Site) -> Result<()> {
    passes(site, "!Serial", 10)
}

fn passes(site: &Site, label: &str, at_once: u8) -> Result<()> {
    let file = |name: &str| site.servers.laptop.file("/root").join(name);
    let focus = std::env::var("FOCUS").unwrap_or(".".to_owned());
    fs::write(file("focus"), focus)?;
    let (has_passed, said) = site.attempt(&format!(
        "set -o pipefail; ginkgo --no-color --silence-skips --procs={at_once} --label-filter='Conformance && {label}' \
         --focus=\"$(cat focus)\" --json-report=report.json /usr/local/bin/e2e.test -- \
         --provider=skeleton --kubeconfig=$KUBECONFIG --dump-logs-on-failure=false | tee conformance.log"
    ))?;
    ensure!(has_passed, "{said}");
    let report: Value = serde_json::from_slice(&fs::read(file("report.json"))?)?;
    let specs = report[0]["SpecReports"].as_array().into_iter().flatten();
    let passed = specs
        .filter(|spec| spec["LeafNodeType"] == "It" && spec["State"] == "passed")
        .count();
    let chosen = &report[0]["PreRunStats"]["SpecsThatWillRun"];
    tell("conformance", &format!("{passed} of {chosen} have passed"));
    // Ginkgo succeeds if a test skips itself.
    ensure!(passed > 0 && *chosen == passed, "some were skipped");
    block_until("a healthy cluster", MACHINES_LIMIT, || {
        site.run("seedbed status prod")
    })
    .map(drop)
}
