//! The numbered rules, as `held by` shows them to people.

use std::fmt;

/// A rule that holds a step back (A.3 and C.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Invariant {
    /// I1: the voters that remain keep a healthy majority.
    Removal,
    /// I2: a healthy voter is removed only if nothing else is wrong and it is not needed.
    VoluntaryRemoval,
    /// I3: a learner is promoted only if quorum survives its death.
    Promotion,
    /// I4: members are added as learners, one at a time, with a healthy majority to spare.
    Addition,
    /// I5: one operation at a time.
    OneInFlight,
    /// I6: the number of voters is odd and at most the size, except during a change.
    Parity,
    /// I7: decisions are based on a linearizable list of this round.
    Freshness,
    /// I8: members are known by ID and address, not by name.
    Identity,
    /// I9: a member that has started never starts on an empty disk under its ID.
    Amnesia,
    /// I10: a removed member stays removed.
    RemovedIsFinal,
    /// I11: one member per peer URL.
    DuplicateUrl,
    /// I12: leadership is moved before a healthy leader is removed.
    Leader,
    /// I14: a learner is removed if it does not start or makes no progress; others are left alone.
    Unstarted,
    /// I17: nothing is changed without a healthy majority.
    QuorumLost,
    /// I18: one cluster, one list.
    OneCluster,
    /// I20: a pause after every change.
    Settle,
    /// I23: a machine restarts only while etcd can do without its member.
    Window,
    /// I24: a healthy voter is removed only after its machine has been drained.
    Drain,
    /// C.1: `nodeLoss` decides about lost voters whose loss is not confirmed.
    NodeLoss,
}

impl Invariant {
    /// Its number, as in the documentation.
    pub fn code(self) -> &'static str {
        match self {
            Self::Removal => "I1",
            Self::VoluntaryRemoval => "I2",
            Self::Promotion => "I3",
            Self::Addition => "I4",
            Self::OneInFlight => "I5",
            Self::Parity => "I6",
            Self::Freshness => "I7",
            Self::Identity => "I8",
            Self::Amnesia => "I9",
            Self::RemovedIsFinal => "I10",
            Self::DuplicateUrl => "I11",
            Self::Leader => "I12",
            Self::Unstarted => "I14",
            Self::QuorumLost => "I17",
            Self::OneCluster => "I18",
            Self::Settle => "I20",
            Self::Window => "I23",
            Self::Drain => "I24",
            Self::NodeLoss => "nodeLoss",
        }
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
