//! A journey is a list of steps that share a cluster. Each step begins and ends with a healthy one, so it can also run alone. Steps
//! that need another kind of cluster are another leg of the journey.

use std::collections::VecDeque;

use anyhow::{Result, ensure};
use testbed::progress::say;

use crate::steps;

/// The name of a step, and its function.
pub type Step<F> = (&'static str, F);

/// Lists functions as steps. `tests/run.sh` reads their names from the source.
macro_rules! steps {
    ($($module:ident::$name:ident),+ $(,)?) => {
        &[$((stringify!($name), $module::$name),)+]
    };
}

/// The steps of a leg that have not run yet.
pub struct Remaining<'a, F> {
    steps: VecDeque<&'a Step<F>>,
    failed: Vec<&'static str>,
}

impl<F> Remaining<'_, F> {
    pub fn begin_with(&self, name: &str) -> bool {
        self.steps.front().is_some_and(|(next, _)| *next == name)
    }

    /// Runs steps until one fails, which may have broken the cluster.
    pub fn run(&mut self, mut run: impl FnMut(&F) -> Result<()>) -> Result<()> {
        while let Some((name, step)) = self.steps.pop_front() {
            let has_passed = steps::has_passed(name, || run(step));
            self.failed.extend((!has_passed).then_some(name));
            ensure!(has_passed, "the logs after {name}:");
        }
        Ok(())
    }
}

/// Steps, and a function that founds their cluster and runs the remaining ones on it. After a failed step, it is called again.
pub type Leg<'a, F> = (&'a [Step<F>], fn(&mut Remaining<'_, F>) -> Result<()>);

/// Runs the chosen steps of each leg.
pub fn run<F>(legs: &[Leg<'_, F>]) {
    let all = Vec::from_iter(legs.iter().flat_map(|(steps, _)| *steps));
    let chosen = steps::chosen(&all, |(name, _)| name).unwrap();
    let mut failed = Vec::new();
    for (steps, on_new_cluster) in legs {
        let own = chosen
            .iter()
            .filter_map(|(wanted, _)| steps.iter().find(|(name, _)| name == wanted));
        let mut remaining = Remaining {
            steps: own.collect(),
            failed: Vec::new(),
        };
        while !remaining.steps.is_empty() {
            let (before, failures) = (remaining.steps.len(), remaining.failed.len());
            if let Err(error) = on_new_cluster(&mut remaining) {
                say(&format!("{error:#}"));
                if remaining.failed.len() == failures {
                    failed.push("setting up or ending a cluster");
                }
            }
            // There is no cluster on which they could begin.
            if remaining.steps.len() == before {
                failed.extend(remaining.steps.drain(..).map(|(name, _)| *name));
            }
        }
        failed.extend(remaining.failed);
    }
    assert!(failed.is_empty(), "failed: {failed:?}");
}
