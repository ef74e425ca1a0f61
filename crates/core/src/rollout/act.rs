//! The outcome of a decision: what the status says, and the next action for the machine on record.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;

use super::drain::Drain;
use super::wait::Wait;
use crate::bounds::Bound;
use crate::crd::{RolloutPhase, RolloutStatus, RolloutStep};
use crate::domain::{rfc3339, untrusted};
use crate::objects::marks::with_window;
use crate::objects::release;

/// What follows from the facts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The new status; `None`: there is nothing to say.
    pub record: Option<RolloutStatus>,
    /// The next action for the machine on record.
    pub act: Option<Act>,
}

impl Decision {
    /// Adds to the status why the agent of a machine refuses its change, if it does.
    pub fn note_refusal(&mut self, machine: &str, why: Option<String>) {
        if let (Some(why), Some(record)) = (why, &mut self.record) {
            let why = untrusted(&why, Bound::UntrustedMessage.limit());
            record.message = Some(Wait::Refused(why).message(machine));
        }
    }

    /// Adds the result of a drain to the status: the kubelet is next, or some pods are left.
    pub fn note_drain(&mut self, done: Result<(), String>, now: Timestamp) {
        let Some(record) = &mut self.record else {
            return;
        };
        if let Err(left) = done {
            let said = record.message.take().unwrap_or_default();
            let text = format!("{said}: {left}");
            record.message = Some(untrusted(&text, Bound::UntrustedMessage.limit()));
        } else {
            record.step = Some(RolloutStep::Kubelet);
            record.since = Some(rfc3339(now));
            let machine = record.machine.as_deref();
            record.message = machine.map(|machine| Wait::Request.message(machine));
        }
    }
}

/// The state of the machine on record.
pub(super) enum Begun {
    /// There is none, nothing was requested for it yet, or it is finished.
    Over,
    /// It is not finished: phase, step, and what it waits for.
    Waits(RolloutPhase, RolloutStep, String),
    /// The request to release it was withdrawn, or its agent has taken back its change, for this reason.
    TakenBack(Option<String>),
}

/// An action for the machine on record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Request the release of a machine.
    Release {
        /// Name of the machine.
        machine: String,
        /// The reason, for people. It is written on the machine's Secret.
        why: String,
    },
    /// Cordon the Node of a machine, and evict its pods if they have to leave.
    Drain {
        /// Name of the machine.
        machine: String,
        /// Whether pods have to leave.
        how: Drain,
        /// When the drain began.
        since: Timestamp,
    },
    /// Take a machine that is reimaged out of service, and clear its Secrets. No other machine takes its place.
    TakeOut {
        /// Name of the machine.
        machine: String,
    },
    /// Request a window, in which etcd can do without a machine.
    AskForWindow {
        /// Name of the machine.
        machine: String,
        /// What the window is for: the name of the change.
        change: String,
    },
    /// Send the agent of a machine the new files of its static pods or kubelet, which then restart. The window is open.
    Restart {
        /// Name of the machine.
        machine: String,
        /// Name of the change, as in the request for the window.
        change: String,
    },
    /// Withdraw the request for a window.
    CloseWindow {
        /// Name of the machine.
        machine: String,
    },
}

impl Act {
    /// The machine that this is about.
    pub fn machine(&self) -> &str {
        match self {
            Self::Release { machine, .. }
            | Self::Drain { machine, .. }
            | Self::TakeOut { machine }
            | Self::AskForWindow { machine, .. }
            | Self::Restart { machine, .. }
            | Self::CloseWindow { machine } => machine,
        }
    }

    /// The machine-config Secret with this request on it. `None`: the Secret has it already, or this action requests nothing.
    pub fn asking(&self, config: Secret) -> Option<Secret> {
        match self {
            Self::Release { why, .. } => release::request(config, why),
            Self::AskForWindow { change, .. } => with_window(config, Some(change)),
            Self::CloseWindow { .. } => with_window(config, None),
            Self::Drain { .. } | Self::TakeOut { .. } | Self::Restart { .. } => None,
        }
    }
}
