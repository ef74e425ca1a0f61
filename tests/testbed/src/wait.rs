//! Waits until something is true.
//!
//! The function that looks returns an error for "not yet", which says what it has seen. When a wait times out, its error
//! contains what was waited for and the last of these errors. [`Hopeless`] ends a wait at once.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Error, Result};

use super::process::check_not_interrupted;
use super::progress::say;

/// Longest wait for the operator or an API server. It is this long for busy CPUs.
pub const LIMIT: Duration = Duration::from_secs(120);
/// Shortest pause between two looks.
const POLL: Duration = Duration::from_millis(50);
/// The same if looks may start programs.
const PROGRAM_POLL: Duration = Duration::from_millis(200);
/// A pause is this many times longer than the look before it, and once more for each second of the wait: looks take CPU
/// from what is waited for.
const REST: f64 = 3.0;
/// Longest pause after a quick look.
const LONGEST_POLL: Duration = Duration::from_secs(1);
/// The same after a slow one, which means that the CPUs are busy.
const LONGEST_REST: Duration = Duration::from_secs(5);
/// Interval between messages about a wait.
const TELL: Duration = Duration::from_secs(30);

/// An error that waiting cannot fix, such as a process that has ended.
#[derive(Debug)]
pub struct Hopeless(pub String);

impl fmt::Display for Hopeless {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Hopeless {}

/// Looks again and again until there is a result, for at most [`LIMIT`].
pub async fn until<T>(what: &str, look: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    until_within(what, LIMIT, look).await
}

/// The same with another limit.
pub async fn until_within<T>(
    what: &str,
    limit: Duration,
    mut look: impl AsyncFnMut() -> Result<T>,
) -> Result<T> {
    let mut wait = Wait::new(what, limit);
    loop {
        check_not_interrupted()?;
        let looked = Instant::now();
        match look().await {
            Ok(found) => return Ok(found),
            Err(seen) => wait.go_on(seen)?,
        }
        tokio::time::sleep(wait.pause(POLL, looked)).await;
    }
}

/// The same for code that is not async.
pub fn block_until<T>(
    what: &str,
    limit: Duration,
    mut look: impl FnMut() -> Result<T>,
) -> Result<T> {
    poll_until(PROGRAM_POLL, what, limit, || {
        check_not_interrupted().map_err(|error| Hopeless(error.to_string()))?;
        look()
    })
}

/// The same with another shortest pause between two looks, for looks that start no programs. It outlasts an interrupt, because
/// the clean-up waits with it.
pub fn poll_until<T>(
    shortest: Duration,
    what: &str,
    limit: Duration,
    mut look: impl FnMut() -> Result<T>,
) -> Result<T> {
    let mut wait = Wait::new(what, limit);
    loop {
        let looked = Instant::now();
        match look() {
            Ok(found) => return Ok(found),
            Err(seen) => wait.go_on(seen)?,
        }
        std::thread::sleep(wait.pause(shortest, looked));
    }
}

struct Wait<'a> {
    what: &'a str,
    limit: Duration,
    began: Instant,
    told: Instant,
}

impl<'a> Wait<'a> {
    fn new(what: &'a str, limit: Duration) -> Self {
        let now = Instant::now();
        Self {
            what,
            limit,
            began: now,
            told: now,
        }
    }

    /// The pause after a look that began at this time.
    fn pause(&self, shortest: Duration, looked: Instant) -> Duration {
        let times = REST + self.began.elapsed().as_secs_f64();
        let look = looked.elapsed();
        // Benchmarks time their waits, so no pause may be a large part of one.
        let longest = look.mul_f64(2.0 * REST).min(self.began.elapsed() / 15);
        look.mul_f64(times)
            .clamp(shortest, longest.clamp(LONGEST_POLL, LONGEST_REST))
    }

    /// An error if the wait is over. Otherwise, now and then prints what was seen.
    fn go_on(&mut self, seen: Error) -> Result<()> {
        let waited = self.began.elapsed();
        let what = format!("waited {:.1} s for {}", waited.as_secs_f64(), self.what);
        if waited > self.limit || seen.is::<Hopeless>() {
            return Err(seen.context(what));
        }
        if self.told.elapsed() > TELL {
            self.told = Instant::now();
            let seen = format!("{seen:#}");
            let line: String = seen
                .lines()
                .next()
                .unwrap_or_default()
                .chars()
                .take(200)
                .collect();
            say(&format!("{what} so far: {line}"));
        }
        Ok(())
    }
}
