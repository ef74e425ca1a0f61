//! Causes the faults of tests/offline/docs/faults.md on three running machines, as steps of the suite `provision`. Faults that only
//! test a decision of the operator are scenarios.

pub mod addons;
pub mod agents;
mod deaths;
pub mod kubelets;
pub mod machines;
pub mod operators;
pub mod people;
pub mod pods;
pub mod trial;

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::Result;
use testbed::{checkout, progress};

use self::trial::Trial;

/// Causes a fault while all machines are to get a change, and repairs it. Does not wait until they have the change.
pub type Fault = fn(&mut Trial) -> Result<()>;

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
