//! The desired state: how many voters, on which machines.

use crate::crd::AwaitedDrain;

/// The desired members, by the spec and the marks on machines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Goal {
    /// Number of voters, odd (B.1). With an even size, no voter is added, and none is removed as surplus.
    pub size: usize,
    /// The inventory, in its order; machines without a member are spares.
    pub machines: Vec<Candidate>,
    /// Whether voters that are lost by silence or corruption are removed, or only reported (`nodeLoss.action: ReportOnly`).
    /// Those that a person or provider has confirmed as lost are removed either way.
    pub remove_lost: bool,
    /// `None`: the machines run no applications.
    pub drains: Option<Drains>,
}

/// How far the drains of the machines' Nodes are (I24).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Drains {
    /// The machine whose drain was last asked for.
    pub awaited: Option<AwaitedDrain>,
    /// Machines that are drained.
    pub done: Vec<String>,
}

/// A machine of the inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Candidate {
    /// Name of the machine.
    pub name: String,
    /// Peer URL that its member has or would get, `https://<address>:2380`.
    pub peer_url: String,
    /// Rack, zone or host group; `None`: not spread.
    pub failure_domain: Option<String>,
    /// Release, loss and reimaging that people or providers have announced.
    pub marks: Marks,
    /// Learners that have not started on this machine since it last had a working member. Removing a lost voter sets this to
    /// [`MAX_ATTEMPTS`] - 1, so that its machine gets one attempt, after the other spares. A promotion resets it to 0.
    pub attempts: u8,
    /// Its kubelet or API server answers again after a silence, or for the first time since this operator started. It gets one
    /// more attempt, regardless of their number.
    pub came_back: bool,
    /// The window that it requests has been open for 15 minutes. The same request gets no other one.
    pub had_window: bool,
    /// Its last member was removed as unreachable or corrupt, so it is less likely to start one than a spare.
    pub was_lost: bool,
    /// Neither its kubelet nor its API server answers. Only known while its member is silent.
    pub is_silent: bool,
}

/// What people and providers say about a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Marks {
    /// Its release is requested (`seedbed.dev/release-requested`).
    pub release_requested: Option<String>,
    /// It is gone for good (`seedbed.dev/machine-lost`).
    pub lost: Option<String>,
    /// It is about to restart, and members must not change meanwhile (`seedbed.dev/window-requested`).
    pub window_requested: Option<String>,
    /// It is being reinstalled, or about to be, which gives up its member's data.
    pub reimaged: bool,
}

/// How many learners may fail to start on a machine before it has to show a sign of life (I14).
pub const MAX_ATTEMPTS: u8 = 3;

impl Candidate {
    /// Whether the machine itself may get a learner.
    pub fn eligible(&self) -> bool {
        self.marks.release_requested.is_none()
            && self.marks.lost.is_none()
            && (self.attempts < MAX_ATTEMPTS || self.came_back)
    }
}

impl Goal {
    /// The machine whose drain was last asked for.
    pub(super) fn awaited_drain(&self) -> Option<&AwaitedDrain> {
        self.drains.as_ref()?.awaited.as_ref()
    }

    /// The machine of this name.
    pub fn machine(&self, name: &str) -> Option<&Candidate> {
        self.machines.iter().find(|machine| machine.name == name)
    }
}
