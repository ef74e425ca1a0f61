//! Reads the decisions that a status stores as text. Every release has written them so, and nothing else takes them apart.

use crate::domain::ClusterId;

/// The `step` of a stored decision: a displayed [`Step`](super::Step), or a restore. Member IDs stay as they are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredStep<'a> {
    AddLearner {
        machine: &'a str,
    },
    Promote {
        machine: &'a str,
    },
    MoveLeader {
        from: &'a str,
        to: &'a str,
    },
    Remove {
        machine: &'a str,
    },
    RemoveUnknown {
        id: &'a str,
    },
    Window {
        machine: &'a str,
    },
    Restore {
        machine: &'a str,
    },
    /// Perhaps of a later release.
    Unknown,
}

impl<'a> StoredStep<'a> {
    pub fn parse(step: &'a str) -> Self {
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["add", "learner", .., machine] => Self::AddLearner { machine },
            ["promote", "learner", .., machine] => Self::Promote { machine },
            ["move", .., "from", from, "to", to] => Self::MoveLeader { from, to },
            ["remove", .., "machine", machine] => Self::Remove { machine },
            ["remove", "member", id] => Self::RemoveUnknown { id },
            ["keep", .., machine] => Self::Window { machine },
            ["found", "cluster", .., machine] => Self::Restore { machine },
            _ => Self::Unknown,
        }
    }

    /// The text that is read as [`Self::Restore`].
    pub fn restore_text(cluster: ClusterId, machine: &str) -> String {
        format!("found cluster {cluster} on machine {machine}")
    }
}

/// The `because` of a stored decision, or why a rule holds a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredReason<'a> {
    /// The step has taken effect.
    Verified,
    /// The window has ended.
    Closed,
    /// Holds why, without the rule that may have stopped the step.
    GivenUp(&'a str),
    /// A rollout has asked for the window.
    Rollout,
    /// A whole message about a wait that ends by itself, which needs no mention of the step.
    Waiting,
    Other,
}

impl<'a> StoredReason<'a> {
    pub const VERIFIED: &'static str = "verified by the list of members";
    pub const CLOSED: &'static str = "closed, as nobody asks for it any more";
    pub const GIVEN_UP: &'static str = "given up: ";

    pub fn parse(because: &'a str) -> Self {
        if let Some(why) = because.strip_prefix(Self::GIVEN_UP) {
            // A `Held` is displayed as: I3 holds "step": why.
            return Self::GivenUp(why.split_once("\": ").map_or(why, |(_, why)| why));
        }
        match because {
            Self::VERIFIED => Self::Verified,
            Self::CLOSED => Self::Closed,
            _ if because.contains(" is to restart (plan ") => Self::Rollout,
            _ if because.starts_with("waiting ") => Self::Waiting,
            _ => Self::Other,
        }
    }
}
