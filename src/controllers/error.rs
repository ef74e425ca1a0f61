//! Why a reconcile failed. Waiting is not an error, but a result of the plan.

use std::time::Duration;

use seedbed_clients::kube_ext::answer_budget::BudgetSpent;
use seedbed_clients::runtime::backoff::LONGEST;

/// Longest pause while the operator lacks a permission, so that granting it takes effect within a minute.
const LONGEST_WITHOUT_RIGHTS: Duration = Duration::from_secs(60);
/// Longest pause after conflicts. While a watch is late, each reconcile ends with one, after it has asked all machines.
const LONGEST_AFTER_CONFLICTS: Duration = Duration::from_secs(10);

/// A failed reconcile.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the seed's API server failed.
    #[error("{doing}: {source}")]
    Api {
        /// The call in words, such as `reading the etcd CA`; also a metric label, so it names no object.
        doing: &'static str,
        /// Error from the client or the API server.
        #[source]
        source: Box<kube::Error>,
    },
    /// The reconcile took too long.
    #[error("the reconcile took longer than {} s", .0.as_secs())]
    Deadline(Duration),
    /// A key or certificate could not be made.
    #[error("issuing a certificate: {0}")]
    Issue(#[from] seedbed_core::pki::issue::IssueError),
    /// A blocking task ended without a result.
    #[error("a background task ended early: {0}")]
    Task(#[from] tokio::task::JoinError),
    /// A foreign Secret has the name that is needed.
    #[error(
        "Secret {secret} exists and does not belong to this {kind}; give the {kind} or the machine another name, or {}",
        seedbed_core::objects::reclaim::ADVICE
    )]
    Occupied {
        /// Name of the Secret.
        secret: String,
        /// Kind of the object that needs the name, such as `NodePool`.
        kind: String,
    },
    /// A Secret of an earlier object of the same kind and name has the name that is needed.
    #[error(
        "the garbage collector has yet to delete Secret {secret}, which an earlier {kind} of this name owned"
    )]
    LeftOver {
        /// Name of the Secret.
        secret: String,
        /// Kind of the object that needs the name.
        kind: String,
    },
    /// More Secrets carry a label than are read.
    #[error(
        "more than {limit} Secrets carry the label {label}; delete those that Seedbed does not own"
    )]
    TooManySecrets {
        /// Label selector that the Secrets match.
        label: String,
        /// Maximum number of Secrets read for one object ([`Bound::LabelledSecrets`](seedbed_core::bounds::Bound)).
        limit: usize,
    },
    /// The CustomResourceDefinition lacks a field of the status.
    #[error(
        "the CustomResourceDefinition of {kind} is of another release than this operator ({fields}); upgrade it with the \
         chart, or with `seedbed crds | kubectl apply -f -`"
    )]
    OtherDefinition {
        /// Kind of the object.
        kind: String,
        /// What the API server says about the unknown fields.
        fields: String,
    },
    /// Reconciles in one namespace hold too much user-provided data.
    #[error(
        "Secrets, referenced content and machine configs in use for this namespace have {0}; it is tried again"
    )]
    NoRoom(BudgetSpent),
    /// A bug in the operator.
    #[error("{0}")]
    Bug(String),
}

/// How to handle a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// Somebody else changed the object first: retry soon, without a warning.
    Conflict,
    /// The operator lacks a permission.
    Forbidden,
    /// May resolve by itself.
    Transient,
    /// The API server rejects the request as invalid, or the operator has a bug.
    Bug,
}

/// Why a stage ended early.
#[derive(Debug)]
pub enum Stop<P> {
    /// Nothing more can be done now, but nothing failed: how far the stage came, or what it waits for.
    At(P),
    /// The reconcile failed.
    Failed(Error),
}

impl<P> From<Error> for Stop<P> {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Error {
    /// Wraps an error of a call to the API server, which `doing` describes.
    pub fn api(doing: &'static str) -> impl FnOnce(kube::Error) -> Self {
        move |source| Self::Api {
            doing,
            source: Box::new(source),
        }
    }

    /// Whether the API server has answered that the object does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Api { source, .. }
            if matches!(source.as_ref(), kube::Error::Api(status) if status.is_not_found()))
    }

    /// How to handle this failure.
    pub fn class(&self) -> ErrorClass {
        match self {
            Self::Api { source, .. } => match source.as_ref() {
                kube::Error::Api(status) if status.code == 409 => ErrorClass::Conflict,
                kube::Error::Api(status) if status.code == 403 => ErrorClass::Forbidden,
                kube::Error::Api(status) if matches!(status.code, 400 | 422) => ErrorClass::Bug,
                _ => ErrorClass::Transient,
            },
            Self::Deadline(_)
            | Self::Task(_)
            | Self::LeftOver { .. }
            | Self::TooManySecrets { .. }
            | Self::OtherDefinition { .. }
            | Self::NoRoom(_) => ErrorClass::Transient,
            Self::Issue(_) | Self::Occupied { .. } | Self::Bug(_) => ErrorClass::Bug,
        }
    }
}

impl Error {
    /// What was being done, as a metric label.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Api { doing, .. } => doing,
            Self::Deadline(_) => "deadline",
            Self::Issue(_) => "issuing a certificate",
            Self::Task(_) => "background task",
            Self::Occupied { .. } | Self::LeftOver { .. } => "occupied name",
            Self::TooManySecrets { .. } => "listing the Secrets",
            Self::OtherDefinition { .. } => "writing a status",
            Self::NoRoom(_) => "memory",
            Self::Bug(_) => "bug",
        }
    }
}

impl ErrorClass {
    /// Pause until the object is reconciled again. `backoff` counts one more failure in a row, and gets the longest pause.
    ///
    /// No class starts with a long pause: an API server that has just started answers 403 until it has read its Roles.
    pub fn pause(self, backoff: impl FnOnce(Duration) -> Duration) -> Duration {
        backoff(match self {
            Self::Conflict => LONGEST_AFTER_CONFLICTS,
            Self::Forbidden => LONGEST_WITHOUT_RIGHTS,
            Self::Transient | Self::Bug => LONGEST,
        })
    }

    /// The metric label.
    pub fn label(self) -> &'static str {
        match self {
            Self::Conflict => "conflict",
            Self::Forbidden => "forbidden",
            Self::Transient => "transient",
            Self::Bug => "bug",
        }
    }
}

#[cfg(test)]
mod tests {
    use seedbed_clients::runtime::backoff::Backoff;

    use super::*;

    /// Otherwise, after a restart of the seed's API server, each of two dependent objects waits for a minute.
    #[test]
    fn no_first_failure_pauses_for_long() {
        for class in [
            ErrorClass::Conflict,
            ErrorClass::Forbidden,
            ErrorClass::Transient,
            ErrorClass::Bug,
        ] {
            let failures = Backoff::default();
            let first = class.pause(|longest| failures.failed("prod", longest));
            assert!(first < Duration::from_secs(2), "{class:?}: {first:?}");
        }
        let later = ErrorClass::Forbidden.pause(|longest| longest);
        assert_eq!(later, LONGEST_WITHOUT_RIGHTS);
    }

    /// Otherwise an operator whose watches are late would ask all machines every second until they are not.
    #[test]
    fn conflicts_in_a_row_pause_longer_and_longer() {
        let failures = Backoff::default();
        let pause = |class: ErrorClass| class.pause(|longest| failures.failed("prod", longest));
        let pauses = [ErrorClass::Conflict; 12].map(pause);
        assert!(pauses.is_sorted(), "{pauses:?}");
        assert_eq!(pauses[11], LONGEST_AFTER_CONFLICTS);
        // The API server is busy then, and may not answer the next call in time.
        assert!(pause(ErrorClass::Transient) < Duration::from_secs(20));
    }
}
