//! All that is known of a cluster whose objects can be read.

use jiff::{SignedDuration, Timestamp};
use seedbed_core::conditions::{Reason, UP_TO_DATE};
use seedbed_core::crd::{NodePool, RolloutPhase};

use super::shell::{Flags, Shell};
use crate::probes::Probes;
use crate::view::View;
use crate::{Phase, find, message};

/// How long a new machine or pod may take to get ready.
pub(super) const STARTING: SignedDuration = SignedDuration::from_mins(2);
/// How long agents may take to update themselves, or to take files that need no restart.
const RELOADING: SignedDuration = SignedDuration::from_mins(5);

pub struct Facts<'a> {
    pub view: &'a View,
    pub pools: &'a [NodePool],
    pub probes: &'a Probes,
    pub shell: Shell<'a>,
    pub phase: Phase,
}

impl<'a> Facts<'a> {
    pub fn new(
        view: &'a View,
        pools: &'a [NodePool],
        probes: &'a Probes,
        flags: &'a Flags,
    ) -> Self {
        Self {
            view,
            pools,
            probes,
            shell: Shell::of(&view.control_plane, flags),
            phase: view.phase(),
        }
    }

    /// That of a condition of the ControlPlane.
    pub(super) fn message(&self, type_: &str) -> Option<&'a str> {
        message(self.view.conditions(), type_)
    }

    pub(super) fn is_within(&self, time: SignedDuration, since: Timestamp) -> bool {
        !self.probes.is_overdue && self.view.now.duration_since(since) < time
    }

    /// Whether programs restart on purpose. Their clients may then crash, also on other machines.
    pub(super) fn expects_restarts(&self) -> bool {
        let is_rolling = self
            .view
            .rollout()
            .is_some_and(|it| it.phase == RolloutPhase::Rolling);
        !self.probes.is_overdue
            && (is_rolling || self.view.rotation().is_some_and(|it| it.hash.is_none()))
    }

    /// Whether agents are bringing machines up to date without a plan.
    pub(super) fn is_reloading(&self) -> bool {
        let view = self.view;
        let is_recent = find(view.conditions(), UP_TO_DATE).is_some_and(|it| {
            Reason::of(it) == Some(Reason::Outdated)
                && self.is_within(RELOADING, it.last_transition_time.0)
        });
        is_recent
            && view.control_plane.spec.has_agent()
            && view
                .rollout()
                .is_some_and(|it| it.phase == RolloutPhase::Idle)
            && view.machines().all(|row| row.drift.is_empty())
    }
}
