//! What decides the next step of one machine.

use std::time::Duration;

use crate::crd::LeavingStage;

/// A Node that still reports this long after the request was alive at that time: Kubernetes notices a dead one within 50 seconds.
const PROOF_OF_LIFE: Duration = Duration::from_secs(90);

/// Everything that is known of one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Facts {
    /// The stage on record. `None`: the machine is in service.
    pub stage: Option<LeavingStage>,
    /// How long the operator has watched it in that stage.
    pub in_stage: Duration,
    pub wish: Wish,
    /// It is on record that the machine has answered since it was told to leave.
    pub has_answered: bool,
    /// Its kubelet's port or its etcd member answers.
    pub shows_life: bool,
    pub member: Member,
    pub node: Option<NodeFacts>,
    pub agent: Agent,
}

/// What the spec and people want of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Wish {
    Stay,
    /// It is not needed any more, but nobody has named it: `replicas` has shrunk, or a rollout reimages it.
    Leave,
    /// A person has taken it out. If it has not answered since, that declares it gone.
    Remove,
    /// A person or a provider has confirmed that it is gone.
    Lost,
}

/// The etcd member on a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Member {
    None,
    /// etcd cannot do without it yet.
    Needed,
    /// It is removed once the machine is drained.
    AwaitsDrain,
    /// It was removed after the drain, so there is no way back.
    Removed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// Its kubelet has stopped reporting.
    pub is_silent: bool,
    pub is_cordoned: bool,
    /// It has Kubernetes' taint `out-of-service`.
    pub is_declared_gone: bool,
    pub pods: Pods,
}

/// The least advanced of the pods that have to leave a Node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pods {
    /// Not evicted yet, or not known.
    Running,
    Ending,
    /// Its grace period has been over for a while.
    Overdue,
    None,
}

/// What the agent of a machine says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Agent {
    /// The machine has none.
    Absent,
    Silent,
    /// It answers, but is too old to stop its machine.
    TooOld,
    Running,
    Stopping,
    /// The kubelet and all containers but its own have ended.
    Stopped,
}

impl Member {
    pub(super) fn exists(self) -> bool {
        matches!(self, Self::Needed | Self::AwaitsDrain)
    }
}

impl Facts {
    fn agent_answers(&self) -> bool {
        !matches!(self.agent, Agent::Absent | Agent::Silent)
    }

    /// The new value of [`Self::has_answered`].
    pub fn answered(&self) -> bool {
        let still_reports =
            self.in_stage >= PROOF_OF_LIFE && self.node.is_some_and(|node| !node.is_silent);
        let answers = self.agent_answers() || self.shows_life || still_reports;
        match self.wish {
            Wish::Stay => false,
            Wish::Leave | Wish::Lost => self.has_answered,
            Wish::Remove => self.has_answered || answers,
        }
    }

    /// Whether a person has declared the machine gone, and nothing contradicts that.
    pub(super) fn is_gone(&self) -> bool {
        let Some(node) = self.node.filter(|node| node.is_silent) else {
            return false;
        };
        let is_declared = node.is_declared_gone
            || self.wish == Wish::Lost
            || (self.wish == Wish::Remove && !self.answered());
        is_declared && !self.agent_answers()
    }
}
