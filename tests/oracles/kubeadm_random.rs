//! Random control planes, rendered by Seedbed and by the real kubeadm of the same version.
//!
//! One dry run of `kubeadm init` gives the files of the first machine and the objects of its cluster. Both are compared as
//! in `kubeadm_files` and `kubeadm_objects`, with the same list of reasons.
//!
//! A failure prints the smallest spec that still fails. `PROPTEST_RNG_SEED` picks other specs.

mod flag_values;
mod json_values;
mod kubelet_values;
mod specs;

use std::path::Path;

use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use seedbed::domain::ControlPlane;

use crate::file_differences::Report;
use crate::kubeadm_files::{certificates_of, reason, rendered};
use crate::kubeadm_objects::{self, DryRun};
use crate::{minimal, sample_configs};

/// Threads that compare. In each, kubeadm runs for a quarter of a second or more per case.
const AT_ONCE: u32 = 4;

/// `make soak` has time for more.
fn cases() -> u32 {
    let soak = std::env::var_os("SEEDBED_SOAK").is_some_and(|value| value == "1");
    if soak { 2_000 } else { 200 }
}

#[test]
fn whatever_a_spec_says_kubeadm_writes_the_same() {
    let program = testbed::build::program(testbed::Component::Kubernetes, "kubeadm");
    let program = program.expect("the real kubeadm");
    let hostname = sample_configs::hostname();
    let config = ProptestConfig {
        // Each step of shrinking takes as long as a case.
        max_shrink_iters: 40,
        failure_persistence: None,
        ..ProptestConfig::with_cases(cases() / AT_ONCE)
    };
    let some = |rng| {
        let mut runner = TestRunner::new_with_rng(config.clone(), rng);
        let outcome = runner.run(&specs::random(), |spec| {
            let control_plane =
                sample_configs::resolved(spec.object(), &hostname, minimal::VERSION);
            let differences = differences(&program, &control_plane);
            prop_assert!(differences.is_empty(), "{}", differences.join("\n"));
            Ok(())
        });
        outcome.unwrap_or_else(|failure| panic!("{failure}"));
    };
    // With the seed itself, all threads would try the same specs.
    let mut seeded = TestRunner::new(config.clone());
    std::thread::scope(|scope| {
        for rng in (0..AT_ONCE).map(|_| seeded.new_rng()) {
            scope.spawn(move || some(rng));
        }
    });
}

/// Unintended differences from kubeadm in the first machine and its cluster.
fn differences(program: &Path, control_plane: &ControlPlane) -> Vec<String> {
    let theirs = DryRun::run(program, control_plane)
        .unwrap_or_else(|error| panic!("only Seedbed accepts it: {error:#}"));
    let (cluster, machines) = certificates_of(control_plane);
    let machine = &control_plane.machines[0];
    let ours = rendered(control_plane, machine, &cluster, &machines);
    let mut differences = Vec::new();
    let mut report = Report {
        sample: "random",
        machine: 1,
        differences: &mut differences,
    };
    report.files(&theirs.files, &ours);
    let unexplained = differences.iter().filter(|d| reason(d).is_none());
    let of_objects = kubeadm_objects::differences(control_plane, &theirs);
    unexplained
        .map(ToString::to_string)
        .chain(of_objects)
        .collect()
}
