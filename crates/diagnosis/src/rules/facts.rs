//! All that is known of a cluster whose objects can be read.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{Reason, UP_TO_DATE};
use seedbed_core::crd::{ControlPlane, NodePool, RolloutPhase};
use seedbed_core::domain::KubeVersion;

use super::object::Object;
use super::shell::{Flags, Shell};
use crate::probes::Probes;
use crate::view::View;
use crate::{Phase, find, is_false, message};

/// How long a new machine or pod may take to get ready.
pub(super) const STARTING: SignedDuration = SignedDuration::from_mins(2);
/// How long agents may take to update themselves, or to take files that need no restart.
const RELOADING: SignedDuration = SignedDuration::from_mins(5);
/// The same for each machine, if that takes longer. They go one at a time.
const RELOADING_ONE: SignedDuration = SignedDuration::from_secs(90);

pub struct Facts<'a> {
    pub view: &'a View,
    pub pools: Vec<&'a NodePool>,
    pub probes: &'a Probes,
    pub shell: Shell<'a>,
    /// What the operator does with the control plane, whatever its health.
    pub phase: Phase,
}

impl<'a> Facts<'a> {
    pub fn new(
        view: &'a View,
        pools: impl IntoIterator<Item = &'a NodePool>,
        probes: &'a Probes,
        flags: &'a Flags,
    ) -> Self {
        Self {
            view,
            pools: pools.into_iter().collect(),
            probes,
            shell: Shell::of(&view.control_plane, flags),
            phase: view.progress(),
        }
    }

    pub(super) fn object(&self) -> Object<'_, ControlPlane> {
        Object {
            object: &self.view.control_plane,
            noun: "the control plane",
            conditions: self.view.conditions(),
            progress: self.phase,
            shell: &self.shell,
        }
    }

    /// That of a condition of the ControlPlane.
    pub(super) fn message(&self, type_: &str) -> Option<&'a str> {
        message(self.view.conditions(), type_)
    }

    /// The evidence of one of the operator's checks, if it has failed.
    pub(super) fn failed(&self, check: &str) -> Option<&'a str> {
        let has_failed =
            is_false(self.view.conditions(), check) && !self.probes.operator.is_stopped();
        self.message(check).filter(|_| has_failed)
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
        let of_all: SignedDuration = view.machines().map(|_| RELOADING_ONE).sum();
        let limit = RELOADING.max(of_all);
        outdated_since(view.conditions()).is_some_and(|time| self.is_within(limit, time))
            && view.control_plane.spec.has_agent()
            && view
                .rollout()
                .is_some_and(|it| it.phase == RolloutPhase::Idle)
            && view.machines().all(|row| row.drift.is_empty())
            && !self.has_other_kubelet()
    }

    /// Only a plan or a person replaces a kubelet.
    fn has_other_kubelet(&self) -> bool {
        let parsed = |version: &str| version.parse::<KubeVersion>().ok();
        let wanted = parsed(&self.view.control_plane.spec.version);
        self.view
            .machines()
            .filter_map(|row| row.kubelet_version.as_deref())
            .any(|version| parsed(version) != wanted)
    }
}

pub(super) fn outdated_since(conditions: &[Condition]) -> Option<Timestamp> {
    find(conditions, UP_TO_DATE)
        .filter(|condition| Reason::of(condition) == Some(Reason::Outdated))
        .map(|condition| condition.last_transition_time.0)
}
