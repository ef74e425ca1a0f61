//! All steps that Seedbed takes, and their names for people.

use std::fmt;

use crate::domain::MemberId;

/// One membership change, or a window without any. At most one is in progress per cluster (I5).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Add a member that does not vote yet (I4).
    AddLearner {
        /// The machine that gets the member.
        machine: String,
        /// Its permanent name `<machine>_<generation>`, never used before.
        name: String,
        /// Peer URL of the machine.
        peer_url: String,
    },
    /// Let a learner vote (I3).
    Promote {
        /// The learner.
        id: MemberId,
        /// Its machine.
        machine: String,
    },
    /// Hand leadership over before the leader is removed (I12). Sent to the leader.
    MoveLeader {
        /// The member that leads now.
        from: MemberId,
        /// The voter that should lead next.
        to: MemberId,
    },
    /// Remove a member, by ID only (I8).
    Remove {
        /// The member.
        id: MemberId,
        /// Its machine; `None` if the ledger has no machine for this member.
        machine: Option<String>,
        /// The reason, for people; it is recorded with the operation.
        why: String,
    },
    /// Change no member while a machine restarts (I23). The window lasts as long as its record, and etcd is not called.
    Window {
        /// The member that will be away.
        id: MemberId,
        /// Its machine.
        machine: String,
        /// The reason in the request. A request with another reason needs another window.
        why: String,
    },
}

/// A step, recorded before it is taken.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    /// The recorded step, which is checked again before each attempt.
    pub step: Step,
}

impl Step {
    /// The kind as the pending operation records it.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::AddLearner { .. } => "AddLearner",
            Self::Promote { .. } => "Promote",
            Self::MoveLeader { .. } => "MoveLeader",
            Self::Remove { .. } => "Remove",
            Self::Window { .. } => "Window",
        }
    }
}

/// Statuses store this text, and `StoredStep` reads it.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddLearner { machine, name, .. } => {
                write!(f, "add learner {name} on machine {machine}")
            }
            Self::Promote { id, machine } => write!(f, "promote learner {id} of machine {machine}"),
            Self::MoveLeader { from, to } => write!(f, "move the leader from {from} to {to}"),
            Self::Remove {
                id,
                machine: Some(machine),
                ..
            } => write!(f, "remove member {id} of machine {machine}"),
            Self::Remove {
                id, machine: None, ..
            } => write!(f, "remove member {id}"),
            Self::Window { machine, .. } => {
                write!(f, "keep a window open for machine {machine}")
            }
        }
    }
}
