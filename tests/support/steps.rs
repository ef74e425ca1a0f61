//! Named steps on a shared cluster. `tests/run.sh` records each like a test, from the lines that [`has_passed`] prints.

use std::time::Instant;

use anyhow::{Context, Result};
use testbed::progress::say;

/// The steps that the variable `STEPS` names, in its order, or else all of them.
pub fn chosen<S>(steps: &[S], name: impl Fn(&S) -> &str) -> Result<Vec<&S>> {
    let Ok(wanted) = std::env::var("STEPS") else {
        return Ok(steps.iter().collect());
    };
    let find = |wanted: &str| {
        let found = steps.iter().find(|step| name(step) == wanted);
        let names: Vec<&str> = steps.iter().map(&name).collect();
        found.with_context(|| format!("there is no step {wanted}; choose from {names:?}"))
    };
    wanted.split_whitespace().map(find).collect()
}

/// Runs a step, and reports its result and its time.
pub fn has_passed(name: &str, step: impl FnOnce() -> Result<()>) -> bool {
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
