//! The rule for machines that also run applications: these move while the member and its API server still work.

use super::{hold, parity, removal, removed_voter, voluntary_removal};
use crate::crd::AwaitedDrain;
use crate::membership::facts::{Facts, Health, Loss};
use crate::membership::proposals::proposals;
use crate::membership::step::Step;

/// The machine whose working voter the step would remove. A member that is lost or corrupt is never waited for.
fn machine_to_drain<'a>(step: &Step, facts: &'a Facts) -> Option<&'a String> {
    let voter = removed_voter(step, facts)?;
    let works = !matches!(voter.health, Health::Unhealthy(_));
    let is_planned = matches!(voter.loss, None | Some(Loss::Reimaged));
    voter.machine.as_ref().filter(|_| works && is_planned)
}

/// I24.
pub fn drain(step: &Step, facts: &Facts) -> Result<(), String> {
    let Some((drains, machine)) = facts
        .goal
        .drains
        .as_ref()
        .zip(machine_to_drain(step, facts))
    else {
        return Ok(());
    };
    hold(!drains.done.contains(machine), || {
        format!("{machine} is drained first")
    })
}

/// The machine to drain now, because nothing else stands in the way of its member's removal.
pub fn awaited_drain(facts: &Facts) -> Option<AwaitedDrain> {
    let stored = facts.goal.drains.as_ref()?.awaited.as_ref();
    let before = stored.map(|awaited| &awaited.machine);
    let is_being_removed = facts.pending.as_ref().is_some_and(
        |pending| matches!(&pending.step, Step::Remove { machine, .. } if machine.as_ref() == before),
    );
    if facts.members.is_none() || is_being_removed {
        return stored.cloned();
    }
    // A new operator has one sample of each member, which is no reason to bring the pods back.
    let has_failure = facts
        .voters()
        .any(|voter| matches!(voter.health, Health::Unhealthy(_)));
    let is_unsure = !has_failure && facts.voters().any(|voter| !voter.healthy());
    proposals(facts).iter().find_map(|proposal| {
        let machine = machine_to_drain(&proposal.step, facts)?;
        let rules = [removal, voluntary_removal, parity];
        let is_allowed = rules.iter().all(|rule| rule(&proposal.step, facts).is_ok());
        let voter = removed_voter(&proposal.step, facts)?;
        (is_allowed || (is_unsure && before == Some(machine))).then(|| AwaitedDrain {
            machine: machine.clone(),
            requested: voter.leaving.is_some(),
        })
    })
}
