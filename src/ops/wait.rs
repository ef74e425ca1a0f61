//! The one way in which commands wait.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::conditions::{READY, STALLED, is_true};
use crate::crd::{ControlPlane, ControlPlaneStatus};
use crate::deliver::trouble::Cause;
use crate::reporter::{Progress, QUIET};
use crate::runtime::clock::Clock;

const PAUSE: Duration = Duration::from_millis(300);
/// How long an object may be refused. Its kind may only just have been defined.
const BLOCKED: Duration = Duration::from_secs(40);
/// How long a wait lasts before its cause is looked for, and between two looks.
const LOOK: Duration = Duration::from_secs(20);

/// Why something is not so yet.
pub(crate) enum Wait {
    /// This may come by itself: "an API server".
    For(String),
    /// This may pass by itself: "server-1 does not answer".
    Because(String),
    /// A person probably has to act.
    Blocked(String),
    /// Waiting cannot help.
    Failed(String),
}

/// An API server may restart at any time, so none of its errors is final.
impl From<kube::Error> for Wait {
    fn from(error: kube::Error) -> Self {
        Self::Because(crate::kube_ext::call::reason(&error))
    }
}

pub(crate) struct Waiter<'a> {
    about: &'a str,
    /// How long the reason may stay the same.
    limit: Duration,
    hint: &'a str,
}

impl<'a> Waiter<'a> {
    /// `about` is the machine or object that is waited for.
    pub(crate) fn new(about: &'a str, limit: Duration) -> Self {
        let hint = "Run the same command again once that is solved.";
        Self { about, limit, hint }
    }

    /// What to advise after a timeout.
    pub(crate) fn hint(self, hint: &'a str) -> Self {
        Self { hint, ..self }
    }

    /// Repeats `attempt` until it succeeds, and says what it waits for.
    pub(crate) async fn until<T>(
        &self,
        attempt: impl AsyncFnMut() -> Result<T, Wait>,
    ) -> Result<T, String> {
        self.explained(attempt, async || Vec::new()).await
    }

    /// The same, and reports the `causes` of a wait that lasts.
    pub(crate) async fn explained<T>(
        &self,
        mut attempt: impl AsyncFnMut() -> Result<T, Wait>,
        causes: impl AsyncFn() -> Vec<Cause>,
    ) -> Result<T, String> {
        let (about, clock) = (self.about, Clock::system());
        let (mut last, mut since, mut is_said) = (String::new(), clock.monotonic(), false);
        let (mut next_look, mut found, mut told) = (since + LOOK, Vec::new(), BTreeSet::new());
        let progress = Progress(about);
        loop {
            let (text, limit) = match attempt().await {
                Ok(done) => return Ok(done),
                Err(Wait::For(what)) => (format!("waiting for {what}"), self.limit),
                Err(Wait::Because(text)) => (text, self.limit),
                Err(Wait::Blocked(text)) => (text, BLOCKED.min(self.limit)),
                Err(Wait::Failed(text)) => return Err(text),
            };
            if text != last {
                (last, since, is_said) = (text, clock.monotonic(), false);
            }
            let reason = last.trim_start_matches("etcd: ");
            let waited = clock.monotonic().saturating_sub(since);
            if waited > limit {
                let lines = found
                    .iter()
                    .map(|it: &Cause| format!("\n  {}: {}", it.machine, it.text));
                let awaited = reason.trim_start_matches("waiting for ");
                let (lines, hint) = (lines.collect::<String>(), self.hint);
                return Err(format!(
                    "timed out waiting for {about}: {awaited}{lines}\n{hint}"
                ));
            }
            if waited > QUIET && !std::mem::replace(&mut is_said, true) {
                progress.show(&match reason.starts_with("waiting ") {
                    true => reason.to_owned(),
                    false => format!("waiting: {reason}"),
                });
            }
            if clock.monotonic() > next_look {
                found = timeout(LOOK, Box::pin(causes())).await.unwrap_or_default();
                for cause in &found {
                    if told.insert((cause.machine.clone(), cause.text.clone())) {
                        cause.report();
                    }
                }
                next_look = clock.monotonic() + LOOK;
            }
            sleep(PAUSE).await;
        }
    }
}

/// What `wanted` finds in the status that the operator has written for the present spec.
pub(crate) fn of_status<T>(
    object: &ControlPlane,
    wanted: impl Fn(&ControlPlaneStatus) -> Option<T>,
) -> Result<T, Wait> {
    let status = object.status.as_ref();
    let status = status.filter(|status| status.observed_generation == object.metadata.generation);
    let status = status.ok_or_else(|| Wait::For("the operator".to_owned()))?;
    let ready = status.conditions.iter().find(|one| one.type_ == READY);
    let message = ready
        .map(|ready| ready.message.clone())
        .filter(|text| !text.is_empty());
    let message = message.unwrap_or_else(|| "waiting for its Nodes to become Ready".to_owned());
    wanted(status).ok_or_else(|| match is_true(&status.conditions, STALLED) {
        true => Wait::Blocked(message),
        false => Wait::Because(message),
    })
}
