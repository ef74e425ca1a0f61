//! The observations of earlier rounds. The caller keeps them in memory, so a restart loses them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use crate::domain::MemberId;

/// What earlier rounds observed of one cluster. An empty history makes every step wait as after a change.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Time of the first round.
    pub(super) began: Option<Timestamp>,
    /// Time since the last round; zero after a gap.
    pub(super) watched: Duration,
    /// Time of the last round.
    pub(super) last_round: Option<Timestamp>,
    /// Start of the current series of rounds without a gap.
    pub(super) watching_since: Option<Timestamp>,
    /// ID and learner flag of each member in the last list.
    pub(super) list: Vec<(MemberId, bool)>,
    /// Whether two lists of the last round differed.
    pub(super) lists_differed: bool,
    pub(super) leader: Option<MemberId>,
    /// The last change, until the pause after it is over.
    pub(super) change: Option<MemberChange>,
    /// Since when the number of voters has been even.
    pub(super) even_since: Option<Timestamp>,
    /// The newest revision of the store, by linearizable reads.
    pub(super) revision: Option<i64>,
    /// The store's revision before it went back, until a person accepts the loss.
    pub(super) lost_revision: Option<i64>,
    pub(super) members: BTreeMap<MemberId, MemberHistory>,
    pub(super) machines: BTreeMap<String, MachineHistory>,
    /// Names of the members that cannot start on their own data, according to their agents.
    pub(super) damaged: BTreeSet<String>,
    /// The last window seen open for each machine: its request, and when it opened.
    pub(super) windows: BTreeMap<String, (String, Timestamp)>,
}

/// A change that a pause follows (I20).
#[derive(Clone, Debug)]
pub(super) struct MemberChange {
    pub what: String,
    pub until: Timestamp,
    /// Rounds with a list of members that still have to follow.
    pub rounds: u8,
}

/// What earlier rounds observed of one member.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberHistory {
    /// Start of the current series of good samples.
    pub good_since: Option<Timestamp>,
    /// How long it was observed silent while a quorum answered.
    pub silent_for: Option<Duration>,
    /// How long it was observed silent, with a silent machine or damaged data, while a quorum answered.
    pub dark_for: Option<Duration>,
    /// When that silence began, for people. `dark_for` leaves out unobserved time.
    pub dark_since: Option<Timestamp>,
    /// Its applied index in the last answer.
    pub applied: Option<u64>,
    /// When it was first seen, last applied an entry, was last level with the leader, or last lacked its machine config.
    /// The time without a list of members since then is added.
    pub moved_at: Option<Timestamp>,
}

/// What earlier rounds observed of one machine.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MachineHistory {
    pub silent: bool,
    pub came_back: bool,
    pub has_member: bool,
}

impl History {
    /// Sets the names of the members whose agents report damaged data, for the next round.
    #[doc(hidden)]
    pub fn set_damaged(&mut self, members: impl IntoIterator<Item = String>) {
        self.damaged = members.into_iter().collect();
    }

    /// Start of the current series of rounds without a gap.
    pub fn watching_since(&self) -> Option<Timestamp> {
        self.watching_since
    }

    /// The newest revision of the store so far. The caller records it, so that a later operator notices when the store has gone
    /// back.
    pub fn revision(&self) -> Option<i64> {
        self.revision
    }

    /// The store's revision before it went back, until a person accepts the loss.
    pub fn lost_revision(&self) -> Option<i64> {
        self.lost_revision
    }

    /// When a member and its machine fell silent, and how much of that was observed. The caller records both as `silentSince`
    /// and `silentFor`, so that the timer survives a restart.
    pub fn silence(&self, member: MemberId) -> Option<(Timestamp, Duration)> {
        let member = self.members.get(&member)?;
        Some((member.dark_since?, member.dark_for?))
    }
}
