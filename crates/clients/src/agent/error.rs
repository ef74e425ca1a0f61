//! Why a call to an agent has failed. Statuses store these messages, and code decides only by the variants.

use std::fmt::Display;
use std::time::Duration;

use kube::core::Status;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::{HostPort, untrusted};

use crate::kube_ext::call::CallError;

/// How every released agent words `Refusal::Busy`, which has the status code of all other refusals.
const BUSY: &str = "static pods are restarting: ";

/// A failed call.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// No client, tunnel or request could be made.
    #[error("{0}")]
    NotSent(String),
    /// Its port accepts no connection.
    #[error("nothing listens at {0}: its agent is restarting, or is not installed yet")]
    NotListening(HostPort),
    /// The connection has failed. The request may have arrived.
    #[error("{}", .place.no_answer(.why))]
    Unreachable { place: Place, why: String },
    /// The request may still take effect.
    #[error("{}", .place.no_answer(&CallError::Deadline(*.deadline)))]
    TimedOut { place: Place, deadline: Duration },
    /// The agent has answered with an error.
    #[error("{} refuses: {message}", .place.agent())]
    Refused {
        place: Place,
        cause: RefusalCause,
        /// The agent's own words. They are kept per machine until the next call, so they are shortened.
        message: String,
    },
    /// The answer is not what the route returns, or exceeds a bound.
    #[error("{0}")]
    Unreadable(String),
}

/// Why an agent refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalCause {
    /// Another change is under way, and ends by itself.
    Busy,
    /// The request does not fit the present state of the machine.
    Conflict,
    /// The agent lacks the route or cannot read the request, probably because it is older.
    Unsupported,
    /// The agent has failed, for example to write to its disk.
    Failed,
}

/// Where an agent is called.
#[derive(Clone, Debug)]
pub enum Place {
    /// At its own address.
    Direct(HostPort),
    /// At this port, through SSH.
    Tunnel(u16),
}

impl Place {
    fn agent(&self) -> String {
        match self {
            Self::Direct(at) => format!("its agent at {at}"),
            Self::Tunnel(_) => "its agent".to_owned(),
        }
    }

    fn no_answer(&self, why: &dyn Display) -> String {
        match self {
            Self::Direct(at) => format!("its agent at {at} does not answer: {why}"),
            // The error only describes the near end of the tunnel.
            Self::Tunnel(port) => format!(
                "its agent does not answer at port {port}; if this lasts, check that sshd allows TCP forwarding"
            ),
        }
    }
}

impl RefusalCause {
    fn of(status: &Status) -> Self {
        match status.code {
            409 if status.message.contains(BUSY) => Self::Busy,
            409 => Self::Conflict,
            400..500 => Self::Unsupported,
            _ => Self::Failed,
        }
    }
}

impl AgentError {
    /// For whatever keeps a request from being sent.
    pub fn not_sent(why: impl Display) -> Self {
        Self::NotSent(why.to_string())
    }

    /// Leaves out the parser's error, which may quote the answer.
    pub(super) fn unreadable<E>(_: E) -> Self {
        Self::Unreadable("its agent's answer cannot be read".to_owned())
    }

    pub(super) fn of_call(place: Place, error: &CallError) -> Self {
        if let CallError::Api(source) = error
            && let kube::Error::Api(status) = &**source
        {
            return Self::Refused {
                place,
                cause: RefusalCause::of(status),
                message: untrusted(&status.message, Bound::RowMessage.limit()),
            };
        }
        match *error {
            CallError::Deadline(deadline) => Self::TimedOut { place, deadline },
            _ if !error.is_unreachable() => Self::Unreadable(place.no_answer(error)),
            _ => Self::Unreachable {
                place,
                why: error.to_string(),
            },
        }
    }
}

/// Accounts and statuses hold the message.
impl From<AgentError> for String {
    fn from(error: AgentError) -> Self {
        error.to_string()
    }
}
