//! Causes the faults of tests/offline/docs/faults.md on three running machines, while a client writes. Faults that only test a
//! decision of the operator are scenarios, and those that people cause are the journey `mistakes`.

pub mod addons;
mod agents;
mod deaths;
pub mod kubelets;
mod machines;
mod operators;
pub mod people;
pub mod pods;
mod trial;

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::Result;
use testbed::{checkout, progress};

use self::trial::Trial;
use crate::journey::{self, Step};
use crate::stage;

/// Causes a fault while all machines are to get a change, and repairs it. Does not wait until they have the change.
pub type Fault = fn(&mut Trial) -> Result<()>;

const STEPS: &[Step<Fault>] = steps![
    agents::agent_is_killed,
    agents::killed_before_its_note,
    agents::disk_is_full,
    agents::disk_is_read_only,
    pods::pod_never_answers,
    kubelets::node_is_not_ready,
    machines::power_is_cut,
    machines::api_server_is_silent,
    operators::two_at_once,
    pods::nobody_leads,
    machines::member_is_cut_off,
    kubelets::systemd_stands_still,
    machines::containerd_restarts,
];

#[test]
fn journey() {
    run(STEPS);
}

pub fn run(faults: &[Step<Fault>]) {
    journey::run(&[(faults, |steps| {
        stage::on_stage(|stage| {
            let mut trial = Trial::found(stage, "faults")?;
            steps.run(|fault| {
                let writer = trial.cluster.writer()?;
                fault(&mut trial)?;
                trial.check_whole()?;
                writer.end()?.check_went_on()
            })
        })
    })]);
}

/// Faults that no journey or scenario causes, with the reasons.
const LEFT_OUT: &[(&str, &str)] = &[
    (
        "F3",
        "A machine that loses its power here keeps what its host has in memory",
    ),
    ("F17", "All machines have the clock of their host"),
    (
        "F18, F19, F20",
        "Certificates have to expire, for which `tests/e2e/renewal.rs` waits",
    ),
    (
        "F26, F34, F36, F38",
        "They need an upgrade to another minor release",
    ),
    ("F27, F28", "Seedbed does not check the load balancer"),
    (
        "F30",
        "With as little data as here, a member has caught up at once",
    ),
    (
        "F33",
        "Where no member can take over, one of them is down: F32",
    ),
    ("F48", "There is no SELinux; F49 ends in the same way"),
    ("F50", "Seedbed installs no packages"),
    (
        "F54, F59",
        "etcd would have other members, as in `tests/etcd/etcd_live`",
    ),
];

/// The comment of a step or a scenario begins with the numbers of its faults.
#[test]
fn every_fault_is_made_or_left_out_for_a_reason() -> Result<()> {
    let mut grep = Command::new("grep");
    grep.current_dir(checkout().join("tests"));
    grep.args([
        "-rhoE",
        "^(///|#) F[0-9]+( and F[0-9]+)?[.:]",
        "e2e",
        "scenarios",
    ]);
    let made = progress::output(&mut grep)?;
    let texts = LEFT_OUT.iter().map(|(numbers, _)| *numbers).chain([&*made]);
    let words = texts.flat_map(|text| text.split(|it: char| !it.is_ascii_digit()));
    let numbers: BTreeSet<u8> = words.flat_map(str::parse).collect();
    assert_eq!(numbers, (1..=60).collect());
    Ok(())
}
