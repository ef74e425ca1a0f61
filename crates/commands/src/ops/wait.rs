//! The one way in which commands wait.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use kube::Client;
use seedbed_core::conditions::{READY, RECONCILING, Reason, STALLED, is_true, true_reason};
use seedbed_core::crd::{ControlPlane, ControlPlaneStatus};
use seedbed_diagnosis::joined;
use seedbed_diagnosis::{Cause, Finding, rollout_step};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::observe::Reader;
use crate::context::{Context, Progress, QUIET};

const PAUSE: Duration = Duration::from_millis(300);
/// How long an object may be refused. Its kind may only just have been defined.
const BLOCKED: Duration = Duration::from_secs(40);
/// How long a wait lasts before its cause is looked for, and between two looks.
const LOOK: Duration = Duration::from_secs(20);
/// After so long without progress, whatever looks wrong is reported, even during a planned change.
const OVERDUE: Duration = Duration::from_mins(3);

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
    /// Any of these, with the hash of how far the work has come.
    At(u64, Box<Self>),
}

impl Wait {
    /// A timeout restarts only at a `milestone` that the wait has never been at, so work that goes in circles times out.
    pub(crate) fn at(self, milestone: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        milestone.hash(&mut hasher);
        Self::At(hasher.finish(), Box::new(self))
    }
}

/// The fields of a status that show progress, in any of Seedbed's kinds. None is a message or a time.
pub(crate) fn milestone(object: &impl Serialize) -> Vec<Option<Value>> {
    const FIELDS: [&str; 13] = [
        "/observedGeneration",
        "/phase",
        "/readyReplicas",
        "/joinedReplicas",
        "/upToDateReplicas",
        "/etcdMembers",
        "/published",
        "/following",
        "/rollout/machine",
        "/rollout/step",
        "/rollout/machines/0/name",
        "/rollout/machines/0/step",
        "/certificates/rotation/phase",
    ];
    let status = &json!(object)["status"];
    let conditions = status["conditions"].as_array().into_iter().flatten();
    FIELDS
        .iter()
        .map(|field| status.pointer(field).cloned())
        .chain(conditions.map(|it| it.get("reason").cloned()))
        .collect()
}

/// An API server may restart at any time, so none of its errors is final.
impl From<kube::Error> for Wait {
    fn from(error: kube::Error) -> Self {
        Self::For(format!(
            "the API: {}",
            seedbed_clients::kube_ext::call::reason(&error)
        ))
    }
}

pub(crate) struct Waiter<'a> {
    context: &'a Context,
    about: &'a str,
    /// How long it may take from one milestone to the next.
    limit: Duration,
    hint: &'a str,
    /// The seed, namespace and name of the ControlPlane whose diagnosis explains the wait.
    cluster: Option<(&'a Client, &'a str, &'a str)>,
}

impl<'a> Waiter<'a> {
    /// `about` is the machine or object that is waited for.
    pub(crate) fn new(context: &'a Context, about: &'a str, limit: Duration) -> Self {
        let hint = "Run the same command again once that is solved.";
        Self {
            context,
            about,
            limit,
            hint,
            cluster: None,
        }
    }

    /// What to advise after a timeout.
    pub(crate) fn hint(self, hint: &'a str) -> Self {
        Self { hint, ..self }
    }

    /// Has [`Self::until`] report what is wrong with this ControlPlane.
    pub(crate) fn diagnosing(self, client: &'a Client, namespace: &'a str, name: &'a str) -> Self {
        Self {
            cluster: Some((client, namespace, name)),
            ..self
        }
    }

    /// Repeats `attempt` until it succeeds, and says what it waits for.
    pub(crate) async fn until<T>(
        &self,
        attempt: impl AsyncFnMut() -> Result<T, Wait>,
    ) -> Result<T, String> {
        self.explained(attempt, async |is_overdue| {
            self.findings(is_overdue).await.unwrap_or_default()
        })
        .await
    }

    async fn findings(&self, is_overdue: bool) -> Option<Vec<Finding>> {
        let (client, namespace, name) = self.cluster?;
        let mut found = Reader::new(self.context, client.clone())
            .one(name, namespace)
            .await
            .ok()??;
        found.probes.is_overdue = is_overdue;
        Some(found.findings())
    }

    /// The same with another source of `findings`, which is told whether the wait is overdue.
    pub(crate) async fn explained<T>(
        &self,
        mut attempt: impl AsyncFnMut() -> Result<T, Wait>,
        findings: impl AsyncFn(bool) -> Vec<Finding>,
    ) -> Result<T, String> {
        let findings = |is_overdue| findings(is_overdue).boxed_local();
        let mut waiting = Waiting::begin(self, &findings);
        loop {
            match attempt().await {
                Ok(done) => return Ok(done),
                Err(wait) => waiting.go_on(wait).await?,
            }
        }
    }
}

type Findings<'a> = &'a dyn Fn(bool) -> LocalBoxFuture<'a, Vec<Finding>>;

/// What happens between two attempts. It is not generic, because it would be compiled for every wait.
struct Waiting<'a> {
    waiter: &'a Waiter<'a>,
    findings: Findings<'a>,
    progress: Progress<'a>,
    timer: Timer,
    next_look: Duration,
    /// What it waits for, and since when.
    shown: (String, Duration),
    told: BTreeSet<(Cause, Option<String>)>,
}

impl<'a> Waiting<'a> {
    fn begin(waiter: &'a Waiter<'a>, findings: Findings<'a>) -> Self {
        let now = waiter.context.clock.monotonic();
        Self {
            waiter,
            findings,
            progress: waiter.context.progress(waiter.about),
            timer: Timer::new(now),
            next_look: now + LOOK,
            shown: (String::new(), now),
            told: BTreeSet::new(),
        }
    }

    async fn look(&self, is_overdue: bool) -> Vec<Finding> {
        let found = timeout(LOOK, (self.findings)(is_overdue)).await;
        let mut found = found.unwrap_or_default();
        found.retain(|it| {
            it.cause.is_definite() || (is_overdue && it.severity.needs_a_person() && !it.is_concern)
        });
        found
    }

    /// Reports what is new, and pauses. An error ends the wait.
    async fn go_on(&mut self, wait: Wait) -> Result<(), String> {
        let Waiter {
            context,
            about,
            limit,
            hint,
            ..
        } = self.waiter;
        let now = context.clock.monotonic();
        let text = self.timer.note(wait, now)?;
        if self.timer.has_run_out(*limit, now) {
            let found =
                Vec::from_iter(self.look(true).await.iter().map(ToString::to_string)).concat();
            return Err(format!(
                "timed out waiting for {about}: {}\n{found}{hint}",
                text.trim_start_matches("waiting for ")
            ));
        }
        if text != self.shown.0 {
            self.shown = (text, now);
        } else if now.saturating_sub(self.shown.1) > QUIET {
            self.progress.show(&text);
            self.shown.1 = Duration::MAX;
        }
        if now > self.next_look {
            for finding in self.look(now > self.timer.since + OVERDUE).await {
                if self.told.insert((finding.cause, finding.machine.clone())) {
                    finding
                        .to_string()
                        .lines()
                        .for_each(|line| self.progress.say(line));
                }
            }
            self.next_look = context.clock.monotonic() + LOOK;
        }
        sleep(PAUSE).await;
        Ok(())
    }
}

/// When a wait times out, by the monotonic clock.
struct Timer {
    milestones: BTreeSet<u64>,
    /// When it reached the last new milestone.
    since: Duration,
    blocked_since: Option<Duration>,
}

impl Timer {
    fn new(now: Duration) -> Self {
        Self {
            milestones: BTreeSet::new(),
            since: now,
            blocked_since: None,
        }
    }

    /// Returns what to show, or why to give up.
    fn note(&mut self, wait: Wait, now: Duration) -> Result<String, String> {
        let blocked_since = self.blocked_since.take();
        match wait {
            Wait::At(milestone, wait) => {
                match self.milestones.insert(milestone) {
                    true => self.since = now,
                    false => self.blocked_since = blocked_since,
                }
                self.note(*wait, now)
            }
            Wait::Blocked(text) => {
                self.blocked_since = blocked_since.or(Some(now));
                Ok(text)
            }
            Wait::For(what) => Ok(format!("waiting for {what}")),
            Wait::Because(text) => Ok(text),
            Wait::Failed(text) => Err(text),
        }
    }

    fn has_run_out(&self, limit: Duration, now: Duration) -> bool {
        now.saturating_sub(self.since) > limit
            || self
                .blocked_since
                .is_some_and(|since| now > since + BLOCKED)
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
    wanted(status)
        .ok_or_else(|| match is_true(&status.conditions, STALLED) {
            true => Wait::Blocked(message),
            false => match (rollout_step(status), starting(status)) {
                (Some(step), _) => Wait::Because(step),
                (None, Some(names)) => Wait::For(format!("the API server on {names}")),
                (None, None) => Wait::Because(message),
            },
        })
        .map_err(|wait| wait.at(milestone(object)))
}

/// The machines whose API servers are not ready during a planned change, in which that is no fault.
fn starting(status: &ControlPlaneStatus) -> Option<String> {
    let reason = true_reason(&status.conditions, RECONCILING)?;
    let is_planned = matches!(
        reason,
        Reason::AwaitingMachines | Reason::MachinesStarting | Reason::MembershipChanging
    );
    let rows = status
        .machines
        .iter()
        .filter(|row| is_planned && row.spare != Some(true));
    joined(
        rows.filter(|row| row.api_server_ready != Some(true))
            .map(|row| &*row.name),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second in which a wait with a limit of 100 times out.
    fn ends_at(wait: impl Fn(u64) -> Wait) -> Option<u64> {
        let mut timer = Timer::new(Duration::ZERO);
        (0..1000).find(|second| {
            let now = Duration::from_secs(*second);
            timer.note(wait(*second), now).unwrap();
            timer.has_run_out(Duration::from_secs(100), now)
        })
    }

    #[test]
    fn only_a_new_milestone_restarts_the_timeout() {
        let changing = |second: u64| Wait::Because(second.to_string());
        assert_eq!(ends_at(changing), Some(101));
        assert_eq!(ends_at(|second| changing(second).at(second % 2)), Some(102));
        assert_eq!(ends_at(|second| changing(0).at(second / 50)), None);
    }

    #[test]
    fn a_stall_counts_from_its_own_start() {
        let stalls = |second| {
            if second < 50 {
                Wait::Because(String::new())
            } else {
                Wait::Blocked(String::new())
            }
        };
        assert_eq!(ends_at(|second| stalls(second).at(0)), Some(91));
    }
}
