//! Seeds for tests that inject faults at random.

use super::progress::say;

/// The seed in this environment variable; or else a fixed one in CI, so that a commit fails for its own faults only; or else
/// a new one. Says how to repeat the run.
pub fn seed(variable: &str) -> u64 {
    let given = std::env::var(variable).ok().and_then(|it| it.parse().ok());
    let fixed = std::env::var_os("CI").map(|_| 1);
    let seed = given
        .or(fixed)
        .unwrap_or_else(|| rand::random_range(0..1_000_000));
    say(&format!("to repeat this run, set {variable}={seed}"));
    seed
}
