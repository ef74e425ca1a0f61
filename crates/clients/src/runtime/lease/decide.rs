//! Leader election without IO: what a candidate knows, and what it should do now.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::ResourceExt;

/// On a sticky Lease: the candidate that is about to take it over. The holder removes it with its next renewal.
const CHALLENGER: &str = "seedbed.dev/challenger";

/// How long a term lasts and how often it is renewed. Defaults are client-go's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// How long others wait after the last change before they take the lease. Default 15 s.
    pub lease_duration: Duration,
    /// How long the holder continues without a successful renewal. Default 10 s.
    pub renew_deadline: Duration,
    /// Pause between two attempts, to renew and to acquire alike. Default 2 s.
    pub retry_period: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            lease_duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry_period: Duration::from_secs(2),
        }
    }
}

/// Timings that could lead to two leaders, or to none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingsError {
    /// The holder might still write when others take over; holds lease duration and renew deadline.
    #[error("lease duration {0:?} must be longer than the renew deadline {1:?}")]
    DeadlineTooLong(Duration, Duration),
    /// One failed renewal would end the term; holds renew deadline and retry period.
    #[error("renew deadline {0:?} must be at least twice the retry period {1:?}")]
    RetryTooLong(Duration, Duration),
    /// A Lease records its duration in whole seconds; holds the lease duration.
    #[error("lease duration {0:?} must be a whole number of seconds, at least 1 s")]
    NotWholeSeconds(Duration),
    /// Renewals would follow one another without a pause.
    #[error("the retry period must not be zero")]
    RetryZero,
}

impl Timings {
    /// Checks the relations between the timings that make elections safe.
    pub fn validated(self) -> Result<Self, TimingsError> {
        if self.retry_period.is_zero() {
            return Err(TimingsError::RetryZero);
        }
        if self.lease_duration.subsec_nanos() != 0 || self.lease_duration.is_zero() {
            return Err(TimingsError::NotWholeSeconds(self.lease_duration));
        }
        if self.lease_duration <= self.renew_deadline {
            return Err(TimingsError::DeadlineTooLong(
                self.lease_duration,
                self.renew_deadline,
            ));
        }
        if self.renew_deadline < self.retry_period * 2 {
            return Err(TimingsError::RetryTooLong(
                self.renew_deadline,
                self.retry_period,
            ));
        }
        Ok(self)
    }
}

/// What to do now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The lease is free: write it, with compare-and-swap.
    Acquire,
    /// We lead: write it again, with compare-and-swap.
    Renew,
    /// Somebody else holds it, for at least this long.
    Wait(Duration),
    /// We led and no longer do, for this reason.
    Yield(&'static str),
}

/// What a candidate knows about the lease. Times are local and monotonic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observed<'a> {
    /// Who holds the lease; none when it was released or does not exist.
    pub holder: Option<&'a str>,
    /// When a candidate other than the holder may take it.
    pub free_at: Duration,
    /// End of our term; none when we do not lead.
    pub leading_until: Option<Duration>,
}

/// Decides for candidate `me` at the local monotonic time `now`.
pub fn decide(observed: &Observed<'_>, now: Duration, me: &str) -> Decision {
    let ours = observed.holder == Some(me);
    match observed.leading_until {
        Some(until) if now >= until => Decision::Yield("no renewal succeeded in time"),
        Some(_) if ours || observed.holder.is_none() => Decision::Renew,
        Some(_) => Decision::Yield("another replica holds it"),
        // A write of ours that seemed to fail was stored after all.
        None if ours => Decision::Acquire,
        None if now >= observed.free_at => Decision::Acquire,
        None => Decision::Wait(observed.free_at - now),
    }
}

/// What one candidate remembers between two reads of the lease.
#[derive(Clone, Debug)]
pub struct Candidate {
    me: String,
    timings: Timings,
    lease: Option<Lease>,
    free_at: Duration,
    leading_until: Option<Duration>,
    is_sticky: bool,
}

impl Candidate {
    /// A candidate that has seen nothing yet.
    pub fn new(me: &str, timings: Timings) -> Self {
        Self {
            me: me.to_owned(),
            timings,
            lease: None,
            free_at: Duration::ZERO,
            leading_until: None,
            is_sticky: false,
        }
    }

    /// A candidate for a Lease that stays with its holder while nobody can write it.
    ///
    /// Whoever wants to take it over first writes a challenge into it, and then gives notice. So a holder that reads the Lease
    /// without a challenge knows that nobody else leads before a notice has passed.
    pub(super) fn sticky(self) -> Self {
        Self {
            is_sticky: true,
            ..self
        }
    }

    /// The time between a challenge and the takeover. It is part of the lease duration, so a takeover is no slower for it.
    fn notice(&self) -> Duration {
        self.timings.lease_duration * 4 / 5
    }

    /// The holder of a sticky Lease without a challenge.
    fn unchallenged(&self) -> Option<&str> {
        let lease = self
            .lease
            .as_ref()
            .filter(|lease| self.is_sticky && !is_challenged(lease))?;
        holder(lease.spec.as_ref())
    }

    /// Whether its next write is a challenge, which does not win the Lease.
    pub(super) fn has_to_challenge(&self) -> bool {
        self.unchallenged().is_some_and(|holder| holder != self.me)
    }

    /// Whether a read may stand in for its next write.
    pub(super) fn is_unchallenged(&self) -> bool {
        self.unchallenged() == Some(&self.me)
    }

    /// Extends its term if the read that was just observed, and was sent at `sent_at`, allows that.
    pub(super) fn confirm(&mut self, sent_at: Duration) {
        let until = self
            .is_unchallenged()
            .then(|| sent_at + self.notice() * 3 / 4);
        self.leading_until = self.leading_until.max(until);
    }

    /// The name that is written into the lease.
    pub fn identity(&self) -> &str {
        &self.me
    }

    /// The timings it was made with.
    pub fn timings(&self) -> Timings {
        self.timings
    }

    /// End of its term on the local monotonic clock; `None` when it does not lead.
    pub fn leading_until(&self) -> Option<Duration> {
        self.leading_until
    }

    /// Records the lease as it was just read. `now` is the time at which the answer arrived.
    pub fn observe(&mut self, lease: Option<Lease>, now: Duration) {
        let seen = self.lease.as_ref().and_then(|lease| lease.spec.as_ref());
        let read = lease.as_ref().and_then(|lease| lease.spec.as_ref());
        // Only the election record counts: a changed label must not prolong a term.
        if seen != read {
            // Deleting a lease does not stop its holder, so its term still has to pass.
            let term = holder(read).is_some().then_some(read);
            let vanished = (lease.is_none() && holder(seen).is_some()).then_some(seen);
            self.free_at = match term.or(vanished) {
                Some(spec) => now.saturating_add(self.term(spec)),
                None => now,
            };
        }
        if lease.as_ref().is_some_and(is_challenged) && self.unchallenged().is_some() {
            self.free_at = self.free_at.max(now.saturating_add(self.notice()));
        }
        self.lease = lease;
    }

    /// What to do at `now`.
    pub fn decide(&self, now: Duration) -> Decision {
        let spec = self.lease.as_ref().and_then(|lease| lease.spec.as_ref());
        let observed = Observed {
            holder: holder(spec),
            free_at: match self.has_to_challenge() {
                true => self.free_at.saturating_sub(self.notice()),
                false => self.free_at,
            },
            leading_until: self.leading_until,
        };
        decide(&observed, now, &self.me)
    }

    /// The lease to write in order to acquire or renew it, based on the last one read. `wall` is only for people.
    pub fn desired(&self, name: &str, wall: Timestamp) -> Lease {
        let mut lease = self.lease.clone().unwrap_or_else(|| {
            let mut lease = Lease::default();
            lease.metadata.name = Some(name.to_owned());
            lease
        });
        if self.has_to_challenge() {
            lease
                .annotations_mut()
                .insert(CHALLENGER.to_owned(), self.me.clone());
            return lease;
        }
        if let Some(annotations) = &mut lease.metadata.annotations {
            annotations.remove(CHALLENGER);
        }
        let spec = lease.spec.get_or_insert_default();
        if holder(Some(spec)) != Some(&self.me) {
            let first = spec.holder_identity.is_none() && spec.lease_transitions.is_none();
            let transitions = spec.lease_transitions.unwrap_or(0);
            spec.lease_transitions = Some(transitions.saturating_add(i32::from(!first)));
            spec.acquire_time = Some(MicroTime(wall));
        }
        spec.holder_identity = Some(self.me.clone());
        spec.lease_duration_seconds =
            Some(i32::try_from(self.timings.lease_duration.as_secs()).unwrap_or(i32::MAX));
        spec.renew_time = Some(MicroTime(wall));
        lease
    }

    /// Records a successful write. The term counts from before it was sent, because it may have been stored at once.
    pub fn won(&mut self, lease: Lease, sent_at: Duration) {
        self.lease = Some(lease);
        self.free_at = sent_at.saturating_add(self.timings.lease_duration);
        self.leading_until = Some(sent_at.saturating_add(self.timings.renew_deadline));
    }

    /// Stops leading. Returns the lease to write, so that the next candidate can start at once.
    pub fn released(&mut self, wall: Timestamp) -> Lease {
        self.leading_until = None;
        let mut lease = self.lease.clone().unwrap_or_default();
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = Some(String::new());
        spec.lease_duration_seconds = Some(1);
        spec.renew_time = Some(MicroTime(wall));
        lease
    }

    /// The lease duration in the record, or ours if it has none.
    fn term(&self, spec: Option<&LeaseSpec>) -> Duration {
        spec.and_then(|spec| spec.lease_duration_seconds)
            .and_then(|seconds| u64::try_from(seconds).ok())
            .filter(|seconds| *seconds > 0)
            .map_or(self.timings.lease_duration, Duration::from_secs)
    }
}

fn is_challenged(lease: &Lease) -> bool {
    lease.annotations().contains_key(CHALLENGER)
}

/// The holder; client-go releases with an empty name.
fn holder(spec: Option<&LeaseSpec>) -> Option<&str> {
    spec.and_then(|spec| spec.holder_identity.as_deref())
        .filter(|holder| !holder.is_empty())
}
