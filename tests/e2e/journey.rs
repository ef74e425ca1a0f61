//! A journey is a list of steps that share a cluster. Each step begins and ends with a healthy one, so it can also run alone.

use std::collections::VecDeque;

use anyhow::{Result, ensure};
use testbed::progress::say;

use crate::steps;

/// The name of a step, and its function.
pub type Step<F> = (&'static str, F);

/// Lists functions as steps. `tests/run.sh` reads their names from the source.
macro_rules! steps {
    ($($module:ident::$name:ident,)+) => {
        &[$((stringify!($name), $module::$name),)+]
    };
}

/// The steps that have not run yet.
pub struct Remaining<'a, F> {
    steps: VecDeque<&'a Step<F>>,
    failed: Vec<&'static str>,
}

impl<F> Remaining<'_, F> {
    pub fn begin_with(&self, name: &str) -> bool {
        self.steps.front().is_some_and(|(next, _)| *next == name)
    }

    /// Runs steps until one fails, which may have broken the cluster.
    pub fn run(&mut self, run: impl Fn(&F) -> Result<()>) -> Result<()> {
        while let Some((name, step)) = self.steps.pop_front() {
            let has_passed = steps::has_passed(name, || run(step));
            self.failed.extend((!has_passed).then_some(name));
            ensure!(has_passed, "the logs after {name}:");
        }
        Ok(())
    }
}

/// Runs the chosen steps. `on_new_cluster` founds a cluster and runs the remaining steps on it; after a failed step, it is called
/// again.
pub fn run<F>(steps: &[Step<F>], on_new_cluster: impl Fn(&mut Remaining<'_, F>) -> Result<()>) {
    let mut remaining = Remaining {
        steps: steps::chosen(steps, |(name, _)| name).unwrap().into(),
        failed: Vec::new(),
    };
    while !remaining.steps.is_empty() {
        let failures = remaining.failed.len();
        if let Err(error) = on_new_cluster(&mut remaining) {
            say(&format!("{error:#}"));
            assert!(remaining.failed.len() > failures, "no step could begin");
        }
    }
    assert!(
        remaining.failed.is_empty(),
        "failed: {:?}",
        remaining.failed
    );
}
