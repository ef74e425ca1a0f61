//! etcd's errors, classified by what to do next (A.6).
//!
//! gRPC codes vary between etcd versions, so the message decides.

use seedbed_core::bounds::Bound;
use seedbed_core::domain::untrusted;

use super::snapshot::SnapshotFault;

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub enum EtcdError {
    /// The call exceeded its deadline, and may still take effect.
    #[error("no answer from {endpoint} within {seconds} s")]
    Timeout {
        /// Client URL of the member.
        endpoint: String,
        /// Deadline of the call, in seconds.
        seconds: u64,
    },
    /// Nothing responds at this address, or a router reports the host as unreachable. Which of the two happens varies between
    /// attempts, and means nothing.
    #[error("nothing answers at {endpoint}")]
    Silent {
        /// Client URL of the member.
        endpoint: String,
    },
    /// The host answers but does not accept the connection; most often etcd is not running.
    #[error("{endpoint} does not accept connections: {source}")]
    Unreachable {
        /// Client URL of the member.
        endpoint: String,
        /// Error from the operating system, such as `ECONNREFUSED`.
        #[source]
        source: std::io::Error,
    },
    /// The client URL cannot be dialled.
    #[error("the address {0:?} of an etcd member is not https://host:port")]
    Address(String),
    /// This replica does not hold the lease, so nothing was sent.
    #[error("refused to change anything: this replica does not hold the lease")]
    NotLeading,
    /// etcd answered with an error, or the connection broke during the call.
    #[error("{endpoint}: {message}")]
    Call {
        /// Client URL of the member.
        endpoint: String,
        /// What to do next, by the message.
        class: EtcdErrorClass,
        /// etcd's message, shortened and without control characters.
        message: String,
    },
    /// The member sent an incomplete or damaged snapshot.
    #[error("{endpoint}: {fault}")]
    Snapshot {
        /// Client URL of the member.
        endpoint: String,
        /// Why the snapshot was rejected.
        fault: SnapshotFault,
    },
    /// An answer lacks a part that etcd always sends.
    #[error("{endpoint} answered without {what}")]
    Incomplete {
        /// Client URL of the member.
        endpoint: String,
        /// The missing part, such as `a header`.
        what: &'static str,
    },
}

/// What to do after an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdErrorClass {
    /// Nothing happened. Try again later.
    Retry,
    /// The change may have happened. Read the list of members before anything else.
    Relist,
    /// A learner has to catch up first.
    Wait,
    /// A person has to act.
    Abort,
    /// Ask another member.
    Retarget,
}

/// Messages of etcd 3.6 and 3.7. The first match counts, so the most specific ones come first.
const TEXTS: &[(&str, EtcdErrorClass)] = &[
    ("in sync with leader", EtcdErrorClass::Wait),
    ("not leader", EtcdErrorClass::Retarget),
    ("rpc not supported for learner", EtcdErrorClass::Retarget),
    ("unhealthy cluster", EtcdErrorClass::Retry),
    ("no leader", EtcdErrorClass::Retry),
    ("leader changed", EtcdErrorClass::Retry),
    ("request timed out", EtcdErrorClass::Relist),
    ("too many requests", EtcdErrorClass::Retry),
    // A member that removes itself answers this once it is done.
    ("server stopped", EtcdErrorClass::Relist),
    ("too many learner members", EtcdErrorClass::Retry),
    ("member not found", EtcdErrorClass::Relist),
    ("member ID already exist", EtcdErrorClass::Relist),
    ("Peer URLs already exists", EtcdErrorClass::Relist),
    ("can only promote a learner member", EtcdErrorClass::Relist),
    ("not enough started members", EtcdErrorClass::Abort),
    ("corrupt cluster", EtcdErrorClass::Abort),
    ("bad leader transferee", EtcdErrorClass::Abort),
    ("permission denied", EtcdErrorClass::Abort),
    ("user name is empty", EtcdErrorClass::Abort),
    ("cluster ID mismatch", EtcdErrorClass::Abort),
];

impl EtcdErrorClass {
    /// Classifies a message. After an unknown error (transport, deadline), the change may have happened.
    pub fn of(message: &str) -> Self {
        TEXTS
            .iter()
            .find(|(text, _)| message.contains(text))
            .map_or(Self::Relist, |(_, class)| *class)
    }
}

impl EtcdError {
    pub(super) fn call(endpoint: &str, error: &etcd_client::Error) -> Self {
        let message = match error {
            etcd_client::Error::GRpcStatus(status) => status.message().to_owned(),
            other => other.to_string(),
        };
        Self::Call {
            endpoint: endpoint.to_owned(),
            class: EtcdErrorClass::of(&message),
            message: untrusted(&message, Bound::UntrustedMessage.limit()),
        }
    }

    /// Whether the call may have taken effect, or still may.
    pub fn may_have_happened(&self) -> bool {
        self.class() == EtcdErrorClass::Relist
    }

    /// What to do after this error.
    pub fn class(&self) -> EtcdErrorClass {
        match self {
            Self::Call { class, .. } => *class,
            Self::Silent { .. }
            | Self::Unreachable { .. }
            | Self::Snapshot { .. }
            | Self::NotLeading => EtcdErrorClass::Retry,
            Self::Timeout { .. } | Self::Incomplete { .. } => EtcdErrorClass::Relist,
            Self::Address(_) => EtcdErrorClass::Abort,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_pinned_to_their_class() {
        for (message, class) in [
            (
                "etcdserver: can only promote a learner member which is in sync with leader",
                EtcdErrorClass::Wait,
            ),
            (
                "etcdserver: can only promote a learner member",
                EtcdErrorClass::Relist,
            ),
            ("etcdserver: unhealthy cluster", EtcdErrorClass::Retry),
            (
                "etcdserver: re-configuration failed due to not enough started members",
                EtcdErrorClass::Abort,
            ),
            ("etcdserver: server stopped", EtcdErrorClass::Relist),
            ("Timeout expired", EtcdErrorClass::Relist),
            ("transport error", EtcdErrorClass::Relist),
        ] {
            assert_eq!(EtcdErrorClass::of(message), class, "{message}");
        }
    }
}
