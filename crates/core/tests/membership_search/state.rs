//! A state of the model, including the operator's records. With up to five machines, it fits into 128 bits.

// With an explicit path, because `etcd_model` also includes this file.
#[path = "state/pack.rs"]
mod pack;

pub use pack::pack_op;

/// Maximum number of machines in a scenario.
pub const MACHINES: usize = 6;

/// A machine's member, as etcd lists it. It is guarded if the machine's published config checks the disk before etcd starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Kind {
    None,
    /// A learner without a slot in the ledger.
    Unrecorded,
    /// A learner that has never started.
    Unstarted,
    /// A learner that has started, but not caught up.
    Behind,
    BehindGuarded,
    CaughtUp,
    CaughtUpGuarded,
    Voter,
    /// A voter that is not guarded yet.
    VoterUnguarded,
    /// A founder that has never started.
    VoterUnstarted,
    /// A founder that has started, which the operator has not seen yet. Its published config makes it ask the other members.
    FounderUnguarded,
}

impl Kind {
    const ALL: [Self; 11] = [
        Self::None,
        Self::Unrecorded,
        Self::Unstarted,
        Self::Behind,
        Self::BehindGuarded,
        Self::CaughtUp,
        Self::CaughtUpGuarded,
        Self::Voter,
        Self::VoterUnguarded,
        Self::VoterUnstarted,
        Self::FounderUnguarded,
    ];

    pub fn votes(self) -> bool {
        matches!(
            self,
            Self::Voter | Self::VoterUnguarded | Self::VoterUnstarted | Self::FounderUnguarded
        )
    }

    pub fn listed(self) -> bool {
        self != Self::None
    }

    pub fn learns(self) -> bool {
        self.listed() && !self.votes()
    }

    pub fn started(self) -> bool {
        !matches!(
            self,
            Self::None | Self::Unrecorded | Self::Unstarted | Self::VoterUnstarted
        )
    }

    pub fn caught_up(self) -> bool {
        matches!(self, Self::CaughtUp | Self::CaughtUpGuarded)
    }

    pub fn guarded(self) -> bool {
        matches!(
            self,
            Self::BehindGuarded | Self::CaughtUpGuarded | Self::Voter
        )
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Power {
    Up,
    Down,
    /// The hardware is lost for good, but may be replaced.
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Disk {
    Empty,
    /// Has the data of the listed member.
    Current,
    /// Has the data of a removed member.
    Old,
    /// Since a restart, the listed member's data is deleted or not mounted. The machine knows that its member has started
    /// before.
    Unmounted,
    /// Has data of the listed member on which etcd does not start.
    Damaged,
}

/// A voter's connection, as the other members see it. It is fresh for its first 5 s. If the voter vanishes without closing it,
/// it still counts for minutes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum View {
    Down,
    Fresh,
    Steady,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Machine {
    pub kind: Kind,
    pub power: Power,
    pub disk: Disk,
    pub view: View,
    /// Parity of the member's generation, which tells it apart from the machine's previous member.
    pub generation: bool,
    pub cut_from_seed: bool,
    pub cut_from_peers: bool,
    /// Silent for longer than the operator waits, or a learner without progress for that time.
    pub late: bool,
    pub leaving: bool,
    /// A window is requested, to restart the machine.
    pub asks: bool,
    pub attempts: u8,
}

/// An operation that the operator has recorded, or that is on its way to etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    Add(u8),
    /// Machine and generation.
    Promote(u8, bool),
    Remove(u8, bool),
    /// From, to.
    Move(u8, u8),
    /// No member changes while this machine restarts.
    Window(u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub machines: [Machine; MACHINES],
    /// Number of machines in the scenario.
    pub count: u8,
    pub leader: Option<u8>,
    pub size: u8,
    /// Too soon after a change (I20).
    pub unsettled: bool,
    /// etcd applied a change of ours less than 5 s ago, so its own health check does not reflect it yet.
    pub blind: bool,
    pub pending: Option<Op>,
    /// The call for the recorded operation was made a moment ago.
    pub in_flight: bool,
    /// A call without an answer, which may still take effect.
    pub limbo: Option<Op>,
    /// A fault has happened since that call was sent.
    pub fault_since: bool,
    /// The recorded window has been open for longer than any restart takes.
    pub overdue: bool,
    /// A fault has happened since that window was recorded.
    pub broken: bool,
    /// Faults, changes of the spec and delayed calls that may still happen.
    pub faults: u8,
    pub specs: u8,
    pub delays: u8,
    /// The machine whose member a rollout removes without a replacement. Not packed, because it follows from the rollout's
    /// record.
    pub given_up: Option<u8>,
}

impl Machine {
    pub const SPARE: Self = Self {
        kind: Kind::None,
        power: Power::Up,
        disk: Disk::Empty,
        view: View::Down,
        generation: false,
        cut_from_seed: false,
        cut_from_peers: false,
        late: false,
        leaving: false,
        asks: false,
        attempts: 0,
    };

    pub const VOTER: Self = Self {
        kind: Kind::Voter,
        disk: Disk::Current,
        view: View::Steady,
        ..Self::SPARE
    };

    /// Whether its agent tells the seed that its data is damaged.
    pub fn reports_damage(&self) -> bool {
        self.disk == Disk::Damaged && self.machine_answers()
    }

    /// Whether its etcd runs.
    pub fn runs(&self) -> bool {
        self.kind.started() && self.power == Power::Up && self.disk == Disk::Current
    }

    /// Whether its etcd runs and reaches the other members.
    pub fn linked(&self) -> bool {
        self.runs() && !self.cut_from_peers
    }

    /// Whether the other members consider it connected.
    pub fn seen(&self) -> bool {
        self.linked() || self.view != View::Down
    }

    /// Whether its etcd answers the seed.
    pub fn answers(&self) -> bool {
        self.runs() && !self.cut_from_seed
    }

    /// Whether its kubelet answers the seed. If a started member's disk is empty, the machine's boot fails before the kubelet
    /// starts.
    pub fn machine_answers(&self) -> bool {
        let refused = self.kind.started() && self.disk == Disk::Empty;
        self.power == Power::Up && !self.cut_from_seed && !refused
    }
}

impl State {
    /// A founded and settled cluster. With `late`, its last founder has not started yet.
    pub fn founded(founders: u8, spares: u8, late: bool, size: u8) -> Self {
        let mut machines = [Machine::SPARE; MACHINES];
        for machine in machines.iter_mut().take(usize::from(founders)) {
            *machine = Machine::VOTER;
        }
        if late {
            machines[usize::from(founders) - 1] = Machine {
                kind: Kind::VoterUnstarted,
                ..Machine::SPARE
            };
        }
        Self {
            machines,
            count: founders + spares,
            leader: Some(0),
            size,
            unsettled: false,
            blind: false,
            in_flight: false,
            pending: None,
            limbo: None,
            fault_since: false,
            overdue: false,
            broken: false,
            faults: 0,
            specs: 0,
            delays: 0,
            given_up: None,
        }
    }

    pub fn all(&self) -> impl Iterator<Item = (u8, &Machine)> {
        (0..self.count).zip(&self.machines)
    }

    pub fn at(&mut self, machine: u8) -> &mut Machine {
        &mut self.machines[usize::from(machine)]
    }

    pub fn get(&self, machine: u8) -> &Machine {
        &self.machines[usize::from(machine)]
    }

    pub fn voters(&self) -> usize {
        self.all()
            .filter(|(_, machine)| machine.kind.votes())
            .count()
    }

    /// Number of voters that run and reach each other.
    pub fn linked_voters(&self) -> usize {
        let linked = |m: &Machine| m.kind.votes() && m.linked();
        self.all().filter(|(_, machine)| linked(machine)).count()
    }

    /// The machine whose window is recorded, which makes it open.
    pub fn open_window(&self) -> Option<u8> {
        match self.pending {
            Some(Op::Window(machine)) => Some(machine),
            _ => None,
        }
    }

    /// Number of voters that may still fail without a loss of quorum. Negative if quorum is lost.
    pub fn tolerance(&self) -> i32 {
        self.linked_voters() as i32 - (self.voters() / 2 + 1) as i32
    }

    pub fn works(&self) -> bool {
        self.voters() > 0 && self.tolerance() >= 0
    }
}
