//! Whether a cluster is as its manifest says, which is when `seedbed up` ends.

use seedbed_core::builtin;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::machine::{Machine, State};
use crate::control_plane::Report;
use crate::{Phase, Tone, node_pool};

/// What a cluster still lacks.
pub enum Obstacle<'a> {
    /// Something that concerns the whole cluster.
    Finding(&'a Finding),
    Machine(&'a Machine<'a>),
    /// The operator has more to do for the ControlPlane.
    ControlPlane,
    /// The same for the pool at this index of [`Facts::pools`].
    Pool(usize),
}

impl Report<'_> {
    /// The machines that should serve and do not. Without a network plugin, no Node can be Ready.
    pub fn lacking_machines(&self, facts: &Facts<'_>) -> impl Iterator<Item = &Machine<'_>> {
        let has_network = builtin::may_have_network(&facts.view.control_plane.spec);
        self.machines
            .iter()
            .filter(move |machine| match machine.state {
                State::Serving => machine.awaits_agent,
                State::Spare => false,
                _ => has_network || !machine.lacks_only_network(),
            })
    }

    /// `None`: it is ready, but for the machines that are `left_out`. Concerns such as backups do not count.
    pub fn obstacle(
        &self,
        facts: &Facts<'_>,
        is_left_out: impl Fn(&Machine<'_>) -> bool,
    ) -> Option<Obstacle<'_>> {
        let (left_out, lacking): (Vec<_>, Vec<_>) = self
            .lacking_machines(facts)
            .partition(|machine| is_left_out(machine));
        let lacks_server = left_out.iter().any(|machine| machine.is_server);
        let blocks = |finding: &&Finding| {
            let is_lacking = |name: &String| lacking.iter().any(|machine| machine.name == name);
            finding.cause.tone() == Tone::Critical
                || finding.cause == Cause::OperatorLate
                || (finding.cause.is_of_pods() && finding.machine.as_ref().is_none_or(is_lacking))
        };
        if let Some(finding) = self.findings.iter().find(blocks) {
            return Some(Obstacle::Finding(finding));
        } else if self.summary.phase == Phase::Unseen
            || (self.summary.phase != Phase::Ready && !lacks_server)
        {
            return Some(Obstacle::ControlPlane);
        }
        // A spare's turn comes only minutes after the loss of a server.
        let is_awaited = |machine: &&Machine<'_>| {
            !(lacks_server && machine.is_server && machine.state == State::Queued)
        };
        let has_network = builtin::may_have_network(&facts.view.control_plane.spec);
        let is_behind = |pool: &&_| match node_pool::progress(pool) {
            Phase::Ready => false,
            Phase::Unseen => true,
            _ if has_network => !left_out.iter().any(|machine| machine.is_in(pool)),
            _ => !self.machines.iter().any(|machine| machine.is_in(pool)),
        };
        let pool = facts.pools.iter().position(is_behind).map(Obstacle::Pool);
        pool.or_else(|| lacking.into_iter().find(is_awaited).map(Obstacle::Machine))
    }
}
