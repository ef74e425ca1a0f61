//! A state of a cluster during a rollout: etcd's members as in the model of members, the seed's record of the rollout, and
//! what each machine runs.

mod pack;

use seedbed::crd::RolloutStep;

use crate::state::{MACHINES, Power, State};

pub use pack::Key;

/// Revision of a machine config. Machines start with 0, and the spec with 1.
pub type Revision = u8;

/// What a rollout in place brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Goal {
    /// Files for static pods, and then for kubelets.
    Files,
    /// A minor release. A machine that is ready gets etcd, static pods and kubelet in one visit. Each kubelet talks only to its
    /// own API server.
    Minor,
    /// A reboot, in the pass for kubelets. [`Machine::kubelet`] says whether a machine has had it.
    Reboot,
}

/// What keeps a machine from being changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Trouble {
    None,
    /// Its agent does not answer, but goes on with its work.
    Silent,
    /// Somebody has edited a file.
    Edited,
    /// Its agent refuses new files, because the disk is full.
    Full,
    /// Its API server is not ready, although its agent and its etcd member answer.
    Unready,
}

/// The change for which a machine's Secret requests a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Request {
    None,
    /// The recorded one.
    Recorded,
    Earlier,
}

/// An agent's progress with a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Work {
    None,
    /// It has the files, but has not stopped anything yet.
    Given,
    /// The static pods are stopped, including etcd.
    Away,
    Done,
    /// The old files are back.
    Failed,
}

/// The last change that an agent was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    pub work: Work,
    /// Whether it is the recorded one. Earlier ones are forgotten once they are over.
    pub is_recorded: bool,
    /// Whether it restarts the kubelet. Otherwise, it restarts static pods.
    pub of_kubelet: bool,
    /// Whether the kubelet brings the static pods with it.
    pub with_pods: bool,
    pub revision: Revision,
}

/// What the model of members does not know about a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Revision of its static pods.
    pub pods: Revision,
    pub kubelet: Revision,
    pub trouble: Trouble,
    /// The planner of members sees it only while `asks` is set there, because a request gets no second window.
    pub request: Request,
    pub change: Change,
}

/// The parts of `status.rollout` that decisions depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record {
    pub plan: Option<Plan>,
    pub machine: Option<u8>,
    pub step: Option<RolloutStep>,
    /// Whether the message says why the machine was not changed yet.
    pub has_reason: bool,
    /// `settledGeneration`.
    pub settled: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The strategy is `InPlace`, otherwise `Reprovision`.
    pub is_in_place: bool,
    /// New revision of each machine; 0 if it is not in the plan.
    pub machines: [Revision; MACHINES],
    pub taken_back: Option<u8>,
    pub has_failed: bool,
    pub without_spare: bool,
}

/// A person's approval of the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Approval {
    None,
    /// The plan may start.
    Given,
    /// It may also remove a member without a replacement.
    GivenWithoutSpare,
    /// It was for another plan.
    Earlier,
}

/// A write of an operator that has lost its lease. It may still arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Late {
    pub act: Act,
    /// Whether it is for the recorded change.
    pub is_recorded: bool,
    pub of_kubelet: bool,
    pub revision: Revision,
}

/// [`seedbed::rollout::Act`], with numbers for machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    Release(u8),
    AskForWindow(u8),
    Restart(u8),
    CloseWindow(u8),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct World {
    pub cluster: State,
    pub machines: [Machine; MACHINES],
    pub record: Record,
    /// How long the machine that is to restart has been on record: up to 5 minutes (0), 15 (1), 30 (2), or longer (3).
    pub age: u8,
    pub approval: Approval,
    /// Revision of the spec.
    pub wanted: Revision,
    pub is_in_place: bool,
    pub goal: Goal,
    /// Whether the open window is for the recorded change, whatever its machine requests by now.
    pub has_recorded_window: bool,
    /// The revision that has failed on a machine.
    pub failed: Revision,
    /// Something has failed since an agent got its change.
    pub is_broken: bool,
    /// Somebody has closed the window while the agent is at work.
    pub is_withdrawn: bool,
    pub late: Option<Late>,
    /// Changes of the spec and other interventions of people that may still happen.
    pub specs: u8,
    pub deeds: u8,
}

impl Act {
    pub fn machine(self) -> u8 {
        let (Self::Release(machine)
        | Self::AskForWindow(machine)
        | Self::Restart(machine)
        | Self::CloseWindow(machine)) = self;
        machine
    }
}

impl Change {
    pub const NONE: Self = Self {
        work: Work::None,
        is_recorded: false,
        of_kubelet: false,
        with_pods: false,
        revision: 0,
    };

    pub fn is_at_work(&self) -> bool {
        matches!(self.work, Work::Given | Work::Away)
    }
}

impl Machine {
    /// A machine that has booted from the config of this revision.
    pub fn booted(revision: Revision) -> Self {
        Self {
            pods: revision,
            kubelet: revision,
            trouble: Trouble::None,
            request: Request::None,
            change: Change::NONE,
        }
    }
}

impl Record {
    pub const NONE: Self = Self {
        plan: None,
        machine: None,
        step: None,
        has_reason: false,
        settled: 1,
    };

    /// Whether the recorded machine has to restart something.
    pub fn restarts(&self) -> bool {
        matches!(self.step, Some(RolloutStep::Restart | RolloutStep::Kubelet))
    }
}

impl Approval {
    pub fn is_given(self) -> bool {
        matches!(self, Self::Given | Self::GivenWithoutSpare)
    }
}

impl World {
    /// The initial state: the spec has just changed, and machines still run the earlier revision.
    pub fn new(cluster: State, is_in_place: bool, goal: Goal) -> Self {
        let machine = Machine {
            pods: (goal == Goal::Reboot).into(),
            ..Machine::booted(0)
        };
        Self {
            cluster,
            machines: [machine; MACHINES],
            record: Record::NONE,
            age: 0,
            approval: Approval::None,
            wanted: 1,
            is_in_place,
            goal,
            has_recorded_window: false,
            failed: 0,
            is_broken: false,
            is_withdrawn: false,
            late: None,
            specs: 0,
            deeds: 0,
        }
    }

    pub fn at(&mut self, machine: u8) -> &mut Machine {
        &mut self.machines[usize::from(machine)]
    }

    pub fn get(&self, machine: u8) -> &Machine {
        &self.machines[usize::from(machine)]
    }

    /// Whether the seed reaches a machine.
    pub fn answers(&self, machine: u8) -> bool {
        let row = self.cluster.get(machine);
        row.power == Power::Up && !row.cut_from_seed
    }

    /// Whether its API server is ready, which uses the member on the same machine.
    pub fn is_ready(&self, machine: u8) -> bool {
        let row = self.cluster.get(machine);
        let has_member = self.cluster.works() && row.kind.votes() && row.linked();
        has_member && self.answers(machine) && self.get(machine).trouble != Trouble::Unready
    }

    /// Whether a change of its kubelet that is sent now has the static pods, too.
    pub fn brings_pods(&self, machine: u8) -> bool {
        self.goal == Goal::Minor && self.is_ready(machine)
    }

    /// The machines whose agents are at work.
    pub fn at_work(&self) -> impl Iterator<Item = u8> {
        let all = (0..self.cluster.count).zip(&self.machines);
        all.filter(|(_, machine)| machine.change.is_at_work())
            .map(|(machine, _)| machine)
    }

    /// The machine whose member the rollout removes without a replacement, once its release is requested.
    pub fn given_up(&self) -> Option<u8> {
        let is_given_up = self.record.step == Some(RolloutStep::GiveUp);
        let machine = self.record.machine.filter(|_| is_given_up);
        machine.filter(|machine| self.cluster.get(*machine).leaving)
    }
}
