//! Conditions that several kinds set in the same way.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{
    CERTIFICATES_VALID, Conditions, MACHINE_CONFIGS_PUBLISHED, PAUSED, RECONCILING, Reason,
    STALLED, State, UP_TO_DATE,
};
use crate::domain::{CERTIFICATES_PATH, Problem, ProblemReason, untrusted};
use crate::pki::secret_names::CERTIFICATE;

/// Certificates that expire within this time are reported.
const EXPIRY_NOTICE: SignedDuration = SignedDuration::from_hours(30 * 24);
/// How the warning about a CA begins.
const CA_WARNING: &str = "CA ";

/// Why a machine is not up to date, or cannot be changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// For alerts.
    pub reason: Reason,
    /// For people.
    pub message: String,
}

impl From<String> for Cause {
    /// A message that has no reason of its own.
    fn from(message: String) -> Self {
        Self {
            reason: Reason::Outdated,
            message,
        }
    }
}

impl Cause {
    /// The same about the machine with this name.
    pub fn on(&self, machine: &str) -> Self {
        Self {
            reason: self.reason,
            message: format!("{machine}: {}", self.message),
        }
    }

    /// The same with an [`untrusted`] message.
    pub fn shown(&self, limit: usize) -> Self {
        Self {
            reason: self.reason,
            message: untrusted(&self.message, limit),
        }
    }

    /// All of these in one, with the reason that comes first in the table of [`Reason`]. `None`: there are none.
    pub fn joined(causes: &[Self]) -> Option<Self> {
        let messages = causes.iter().map(|cause| cause.message.as_str());
        let messages: Vec<&str> = messages.collect();
        Some(Self {
            reason: causes.iter().map(|cause| cause.reason).min()?,
            message: messages.join("; "),
        })
    }
}

impl Conditions {
    /// Sets `Stalled` and what follows from it, because only a person can solve these problems.
    pub fn set_stalled(&mut self, problems: &[Problem]) {
        let reason = match problems.first().map(|problem| problem.reason) {
            Some(ProblemReason::NotYetSupported) => Reason::NotYetSupported,
            Some(ProblemReason::MissingInput) => Reason::MissingInput,
            Some(ProblemReason::FoundingHalted) => Reason::FoundingHalted,
            Some(ProblemReason::InvalidSpec | ProblemReason::UnreachableRelease) | None => {
                Reason::InvalidSpec
            }
        };
        let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
        let text = texts.join("; ");
        self.set(STALLED, true, reason, text.clone());
        self.set(RECONCILING, false, Reason::Blocked, "");
        let mut paths = problems.iter().map(|problem| &problem.path);
        if paths.any(|path| path == CERTIFICATES_PATH) {
            self.set(CERTIFICATES_VALID, false, reason, text.clone());
        }
        self.set_unless_published(reason, text);
    }

    /// Sets `Stalled` for a spec with these problems, while machines go on with the last published one.
    #[doc(hidden)]
    pub fn set_refused(&mut self, problems: &[Problem]) {
        self.set_stalled(problems);
        if self.state(UP_TO_DATE).is_some() {
            let text = "machines keep the last spec that was accepted";
            self.set(UP_TO_DATE, false, Reason::Blocked, text);
        }
    }

    /// Sets `Paused`, and that the operator does nothing meanwhile.
    pub fn set_paused(&mut self) {
        self.set(PAUSED, true, Reason::Paused, "spec.paused is set");
        self.set(RECONCILING, false, Reason::Paused, "");
    }

    /// Sets what the operator waits for.
    pub fn set_awaiting(&mut self, reason: Reason, awaited: &str) {
        let text = format!("waiting for {awaited}");
        self.set(RECONCILING, true, reason, text.clone());
        self.set_unless_published(reason, text);
    }

    /// Says why machine configs are not published, unless they are.
    fn set_unless_published(&mut self, reason: Reason, text: String) {
        if self.state(MACHINE_CONFIGS_PUBLISHED) != Some(State::True) {
            self.set(MACHINE_CONFIGS_PUBLISHED, false, reason, text);
        }
    }

    /// Sets whether machines run what is published for them: they do if nothing is `lacking`.
    pub fn set_up_to_date(&mut self, lacking: &[Cause]) {
        match Cause::joined(lacking) {
            None => self.set(UP_TO_DATE, true, Reason::AsDesired, ""),
            Some(cause) => self.set(UP_TO_DATE, false, cause.reason, cause.message),
        }
    }

    /// Sets whether the certificate that expires first is valid; does nothing without certificates. `adopted` is the
    /// message about keys that others have made, which is shown while nothing is urgent.
    pub fn set_certificates(
        &mut self,
        expiries: &BTreeMap<String, Timestamp>,
        adopted: String,
        now: Timestamp,
    ) {
        let Some((name, expiry)) = first_to_expire(expiries) else {
            return;
        };
        let left = expiry.duration_since(now);
        let (valid, reason, text) = if left > EXPIRY_NOTICE {
            let notes = ca_ends_soon(expiries, now).or_else(|| ca_ends_first(expiries));
            let notes = notes.into_iter().chain([adopted]);
            let notes: Vec<String> = notes.filter(|note| !note.is_empty()).collect();
            (true, Reason::AsDesired, notes.join("; "))
        } else if left.is_positive() {
            let text = format!("{name} expires at {expiry}");
            (true, Reason::CertificatesExpiring, text)
        } else {
            let text = format!("{name} expired at {expiry}");
            (false, Reason::CertificatesExpiring, text)
        };
        self.set(CERTIFICATES_VALID, valid, reason, text);
    }

    /// Warns of certificates that nobody renews, because the object is paused or its spec is wrong. Whatever else was
    /// wrong with them still is.
    pub fn set_unrenewed(&mut self, expiries: &BTreeMap<String, Timestamp>, now: Timestamp) {
        let first = first_to_expire(expiries);
        let is_due = first.is_some_and(|(_, expiry)| expiry.duration_since(now) <= EXPIRY_NOTICE);
        if is_due && self.state(CERTIFICATES_VALID) == Some(State::True) {
            self.set_certificates(expiries, String::new(), now);
        }
    }
}

/// The certificate that expires first.
pub fn first_to_expire(expiries: &BTreeMap<String, Timestamp>) -> Option<(&String, &Timestamp)> {
    expiries.iter().min_by_key(|(_, expiry)| **expiry)
}

/// The warning about a CA that expires before the other certificates, whose dates then promise too much. One day is allowed for,
/// because a CA is older than what it signs.
#[doc(hidden)]
pub fn ca_ends_first(expiries: &BTreeMap<String, Timestamp>) -> Option<String> {
    let is_ca = |name: &str| name.rsplit('/').next() == Some(CERTIFICATE);
    let (cas, leaves): (Vec<_>, Vec<_>) = expiries.iter().partition(|(name, _)| is_ca(name));
    let (name, expiry) = cas.into_iter().min_by_key(|(_, expiry)| **expiry)?;
    let last = leaves.into_iter().map(|(_, expiry)| *expiry).max()?;
    (last.duration_since(*expiry) > SignedDuration::from_hours(24)).then(|| ca_ends(name, *expiry))
}

/// The warning about a CA with less than a year left. Pods and kubeconfigs keep the old certificate, so this takes time.
fn ca_ends_soon(expiries: &BTreeMap<String, Timestamp>, now: Timestamp) -> Option<String> {
    let cas = expiries
        .iter()
        .filter(|(name, _)| name.rsplit('/').next() == Some(CERTIFICATE));
    let (name, expiry) = cas.min_by_key(|(_, expiry)| **expiry)?;
    (expiry.duration_since(now) < SignedDuration::from_hours(365 * 24))
        .then(|| ca_ends(name, *expiry))
}

/// Whether a message of `CertificatesValid` warns of the end of a CA. The reason does not tell.
#[doc(hidden)]
pub fn warns_of_ca(message: &str) -> bool {
    message.starts_with(CA_WARNING)
}

fn ca_ends(name: &str, expiry: Timestamp) -> String {
    format!(
        "{CA_WARNING}{name} expires at {expiry}, and the cluster stops working then; seedbed rotate --extend gives it a new life"
    )
}
