//! What `seedbed plan` says about machines that leave. Pure.

use seedbed_core::crd::{LeavingStage, OutOfService, RolloutPhase, TurnStatus};
use seedbed_core::out_of_service::in_words;

use super::text::{Status, phase_in_words};

impl Status {
    /// Adds the `rows` of `status.outOfService`, and what the next Node waits for.
    pub(super) fn with_leaving(mut self, rows: &[OutOfService], turn: Option<&TurnStatus>) -> Self {
        for row in rows.iter().filter(|row| !row.stage.is_over()) {
            let state = in_words(row).unwrap_or_else(|| {
                "is unreachable, and keeps its Node until it is declared gone".to_owned()
            });
            match self.machines.iter_mut().find(|(name, _)| *name == row.name) {
                // What a rollout has for it says more.
                Some((_, Some(_)))
                    if row.stage == LeavingStage::Unreachable && self.hash.is_some() => {}
                Some((_, known)) => *known = Some(state),
                None => self.machines.push((row.name.clone(), Some(state))),
            }
        }
        let is_idle = matches!(self.phase, None | Some(RolloutPhase::Idle));
        if rows.iter().any(|row| row.blocked == Some(true)) {
            self.phase = Some(RolloutPhase::Held);
            phase_in_words(RolloutPhase::Held, false).clone_into(&mut self.headline);
        } else if is_idle && rows.iter().any(|row| in_words(row).is_some()) {
            self.phase = None;
            self.is_up_to_date = false;
            "taking machines out of service".clone_into(&mut self.headline);
        }
        let waits = turn.map(|turn| turn.message.clone());
        let waits = waits.filter(|why| !self.messages.contains(why));
        self.messages.extend(waits);
        self
    }
}
