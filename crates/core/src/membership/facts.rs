//! What is certain about a cluster: the planner's only input. Contains no times.

use std::fmt;

use super::goal::Goal;
use super::step::Operation;
use super::verdict::{Freeze, quorum};
use crate::domain::MemberId;

/// Everything that a decision is based on. Made by `evidence`, which has every rule about time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Facts {
    /// Size, inventory and policy that the cluster should match.
    pub goal: Goal,
    /// The members by a linearizable read of this round, ordered by ID. `None` without such a read, and then there is no step
    /// (I7).
    pub members: Option<Vec<Member>>,
    /// The leader that the majority follows.
    pub leader: Option<MemberId>,
    /// Why nothing may be changed at all (I8, I9, I18).
    pub frozen: Option<Freeze>,
    /// The operation that is recorded and not yet verified (I5).
    pub pending: Option<Operation>,
    /// The call of the pending operation may still take effect, because it was made a moment ago or by an earlier process. The
    /// operation is not abandoned yet (I13).
    pub in_flight: bool,
    /// Why it is too soon for another change (I20); `None` once settled.
    pub unsettled: Option<String>,
    /// A snapshot of the only voter was verified less than 10 minutes ago (I3).
    pub snapshot_verified: bool,
    /// The number of voters has been even for more than 15 minutes (I6): an alarm, not a rule.
    pub even_overdue: bool,
    /// Members in the ledger that etcd no longer lists: someone else removed them. Their slots go and their IDs become
    /// tombstones before anything is added (I10).
    pub departed: Vec<Departed>,
    /// The generation that the next new member gets; never used before (I10).
    pub next_generation: u64,
}

/// A recorded member that the cluster no longer lists.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Departed {
    /// Its ID, which becomes a tombstone.
    pub id: MemberId,
    /// Machine that the ledger records for it.
    pub machine: String,
}

/// One listed member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    /// Its ID in etcd.
    pub id: MemberId,
    /// Its name in the ledger. etcd lists an unstarted member without a name.
    pub name: String,
    /// Where the other members dial it. etcd allows several; Seedbed's members have one.
    pub peer_url: String,
    /// Voter or learner.
    pub role: Role,
    /// It has published its name or its client URLs.
    pub started: bool,
    /// Its published machine config refuses to start it on an empty disk (I9).
    pub guarded: bool,
    /// Its machine, by ID and peer URL in the ledger (I8). The inventory may not list it any more.
    pub machine: Option<String>,
    /// Failure domain of its machine; `None` if it has none or has left the inventory.
    pub failure_domain: Option<String>,
    /// Health, judged by the last two samples.
    pub health: Health,
    /// Evidence that it will not come back.
    pub loss: Option<Loss>,
    /// Why to remove it although it is healthy: its machine left the inventory, or its release was requested.
    pub leaving: Option<String>,
    /// Progress of a learner; a voter is `CaughtUp`.
    pub progress: Progress,
}

/// Role in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Counts for quorum.
    Voter,
    /// Receives the log and does not count.
    Learner,
}

/// Health by two samples (A.2). Unknown is unhealthy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Health {
    /// Both samples, five seconds or more apart, were good.
    Healthy,
    /// The last sample was good; the one before it was bad or is missing. Counts as unhealthy.
    Unconfirmed,
    /// The last sample was bad or is missing; holds the reason, for people.
    Unhealthy(String),
}

/// Why a member will not come back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Loss {
    /// Its machine was taken out of the inventory, or its release requested, and the member is silent or its data corrupt.
    TakenOut(String),
    /// A person or provider confirmed that its machine is gone, and it is silent.
    Confirmed(String),
    /// The reinstallation of its machine was announced, which gives up its data.
    Reimaged,
    /// It and its machine have been silent for longer than `nodeLoss.timeout`, and no member sees it.
    Silent {
        /// Since when.
        since: String,
        /// Why it may not be removed yet: only one voter per hour is removed for its silence.
        too_soon: Option<String>,
    },
    /// etcd reports its data as corrupt: by an alarm, or by refusing to start on it for `nodeLoss.timeout`.
    Corrupt,
}

/// Progress of a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Progress {
    /// Its last samples were good, and it is at most 1,000 entries and 1 % of the log behind (I3).
    CaughtUp,
    /// It makes progress, or it is too early to tell.
    Progressing,
    /// It has not started, or made no progress, for 5 minutes or longer (I14).
    Stalled,
}

impl Member {
    /// What people call it: the name of its machine, or else its own.
    #[doc(hidden)]
    pub fn display_name(&self) -> &str {
        self.machine.as_ref().unwrap_or(&self.name)
    }

    /// Whether both samples were good.
    pub fn healthy(&self) -> bool {
        self.health == Health::Healthy
    }

    /// Whether it counts for quorum.
    pub fn votes(&self) -> bool {
        self.role == Role::Voter
    }

    /// Whether it should stay: it is neither lost nor leaving.
    pub fn stays(&self) -> bool {
        self.loss.is_none() && self.leaving.is_none()
    }
}

impl Loss {
    /// Whether the operator alone came to this conclusion, so that `nodeLoss.action` applies.
    pub fn automatic(&self) -> bool {
        matches!(self, Self::Silent { .. } | Self::Corrupt)
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TakenOut(why) => f.write_str(why),
            Self::Confirmed(why) => write!(f, "its machine is confirmed lost ({why})"),
            Self::Reimaged => f.write_str("its machine is announced as reimaged"),
            Self::Silent { since, .. } => {
                write!(
                    f,
                    "it and its machine are silent since {since}, and no member sees it"
                )
            }
            Self::Corrupt => f.write_str("etcd reports its data as corrupt"),
        }
    }
}

impl Facts {
    /// The listed members; none without a list.
    pub fn listed(&self) -> &[Member] {
        self.members.as_deref().unwrap_or_default()
    }

    /// The member of this ID.
    pub fn member(&self, id: MemberId) -> Option<&Member> {
        self.listed().iter().find(|member| member.id == id)
    }

    /// The reason for which this member's machine requests a window.
    pub fn window_request(&self, member: &Member) -> Option<&str> {
        let machine = self.goal.machine(member.machine.as_ref()?)?;
        machine.marks.window_requested.as_deref()
    }

    /// The members that count for quorum.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.listed().iter().filter(|member| member.votes())
    }

    /// The members that do not count for quorum.
    pub fn learners(&self) -> impl Iterator<Item = &Member> {
        self.listed().iter().filter(|member| !member.votes())
    }

    /// The number of voters.
    pub fn voter_count(&self) -> usize {
        self.voters().count()
    }

    /// The number of healthy voters.
    pub fn healthy_voters(&self) -> usize {
        self.voters().filter(|member| member.healthy()).count()
    }

    /// Whether the healthy voters are a quorum.
    pub fn has_quorum(&self) -> bool {
        self.members.is_some() && self.healthy_voters() >= quorum(self.voter_count())
    }
}
