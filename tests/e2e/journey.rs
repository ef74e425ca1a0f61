//! A suite on machines is a journey: a list of steps that share a cluster. Each step begins and ends with a healthy one, so it can
//! also run alone. Steps that need another kind of cluster are another leg of the journey.

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use anyhow::{Result, ensure};
use testbed::progress::say;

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
            let has_passed = has_passed(name, || run(step));
            self.failed.extend((!has_passed).then_some(name));
            ensure!(has_passed, "the logs after {name}:");
        }
        Ok(())
    }
}

#[derive(Default)]
#[must_use = "only `end` reports failures"]
pub struct Journey {
    names: BTreeSet<&'static str>,
    failed: Vec<&'static str>,
}

impl Journey {
    /// Runs the chosen ones of these steps. `on_new_cluster` founds their cluster and runs the remaining ones on it. After a failed
    /// step, it is called again.
    pub fn leg<F>(
        mut self,
        steps: &[Step<F>],
        on_new_cluster: impl Fn(&mut Remaining<'_, F>) -> Result<()>,
    ) -> Self {
        for (name, _) in steps {
            assert!(self.names.insert(name), "two steps are called {name}");
        }
        let is_chosen = |(name, _): &&Step<F>| {
            chosen().is_none_or(|chosen| chosen.iter().any(|one| one == name))
        };
        let mut remaining = Remaining {
            steps: steps.iter().filter(is_chosen).collect(),
            failed: Vec::new(),
        };
        while !remaining.steps.is_empty() {
            let steps_before = remaining.steps.len();
            let failures_before = remaining.failed.len();
            if let Err(error) = on_new_cluster(&mut remaining) {
                say(&format!("{error:#}"));
                if remaining.failed.len() == failures_before {
                    self.failed.push("setting up or ending a cluster");
                }
            }
            // There is no cluster on which they could begin.
            if remaining.steps.len() == steps_before {
                let unreached = remaining.steps.drain(..);
                self.failed.extend(unreached.map(|(name, _)| *name));
            }
        }
        self.failed.extend(remaining.failed);
        self
    }

    pub fn end(self) {
        for name in chosen().unwrap_or_default() {
            assert!(self.names.contains(&*name), "there is no step {name}");
        }
        assert!(self.failed.is_empty(), "failed: {:?}", self.failed);
    }
}

/// The steps that the variable `STEPS` names. Without it, all are chosen.
fn chosen() -> Option<Vec<String>> {
    let names = std::env::var("STEPS").ok()?;
    Some(names.split_whitespace().map(str::to_owned).collect())
}

/// Runs a step, and prints the lines from which `tests/run.sh` records it like a test.
fn has_passed(name: &str, step: impl FnOnce() -> Result<()>) -> bool {
    say(&format!("step {name} begins"));
    let began = Instant::now();
    let result = step();
    let seconds = began.elapsed().as_secs();
    match &result {
        Ok(()) => say(&format!("step {name} passed in {seconds}s")),
        Err(error) => say(&format!("step {name} FAILED in {seconds}s: {error:#}")),
    }
    result.is_ok()
}
