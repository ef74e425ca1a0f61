//! The one decision: the next step, or why there is none.

use super::check::{Held, check, free_machines, kept_out};
use super::facts::{Facts, Health};
use super::step::Step;
use super::verdict::quorum;
use crate::membership::proposals::proposals;

/// What follows from the facts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// At most one step; the next reconcile decides again.
    pub step: Option<Step>,
    /// Why the step is needed or, without a step, the state of the cluster.
    pub because: String,
    /// Steps that are wanted and not taken, each with the rule that holds it.
    pub held: Vec<Held>,
    /// Overall state of the cluster, whether or not a step follows.
    pub outlook: Outlook,
}

/// The state of the cluster in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outlook {
    /// As wanted, and nothing is left to do.
    Converged,
    /// All voters answer, and something is left to do.
    Changing,
    /// A voter is unhealthy, but the cluster survives one more loss.
    Degraded,
    /// The cluster does not survive one more loss, although more than one voter is wanted.
    QuorumAtRisk,
    /// The healthy voters are no quorum, so nothing is changed (I17).
    QuorumLost,
    /// Nothing may be changed until a person has acted (I8, I18).
    Frozen,
    /// No member gave its list behind a linearizable read, so nothing is changed.
    Unknown,
}

/// Decides on the next step. Total and deterministic.
pub fn plan(facts: &Facts) -> Decision {
    let mut held: Vec<Held> = Vec::new();
    let mut chosen = None;
    for proposal in proposals(facts) {
        // A recorded operation is finished first. Until then everything waits, even the same step.
        let verdict = match &facts.pending {
            Some(pending) if pending.step == proposal.step => continue,
            _ => check(&proposal.step, facts),
        };
        match verdict {
            Ok(()) => {
                chosen = Some(proposal);
                break;
            }
            Err(why) => held.push(why),
        }
    }
    let outlook = outlook(facts, chosen.is_none() && held.is_empty());
    let (step, because) = match chosen {
        Some(proposal) => (Some(proposal.step), proposal.because),
        None => (None, state(facts, outlook)),
    };
    Decision {
        step,
        because,
        held,
        outlook,
    }
}

fn outlook(facts: &Facts, nothing_to_do: bool) -> Outlook {
    let (voters, healthy) = (facts.voter_count(), facts.healthy_voters());
    let unsure = facts
        .voters()
        .filter(|m| m.health == Health::Unconfirmed)
        .count();
    if facts.frozen.is_some() {
        Outlook::Frozen
    } else if facts.members.is_none() {
        Outlook::Unknown
    } else if healthy + unsure < quorum(voters) {
        Outlook::QuorumLost
    } else if healthy + unsure == voters && voters >= facts.goal.size {
        let quiet = nothing_to_do && unsure == 0 && facts.pending.is_none();
        let done = quiet && facts.unsettled.is_none() && facts.learners().next().is_none();
        if done && voters == facts.goal.size {
            Outlook::Converged
        } else {
            Outlook::Changing
        }
    } else if facts.goal.size > 1 && healthy + unsure == quorum(voters) {
        Outlook::QuorumAtRisk
    } else if healthy + unsure < voters {
        Outlook::Degraded
    } else {
        Outlook::Changing
    }
}

/// What to do if no machine may get a learner, for people.
fn none_free(facts: &Facts) -> Option<String> {
    let has_free = free_machines(facts).next().is_some();
    (!has_free).then(|| {
        format!(
            "no machine is free to be a member: add one to spec.machines, or set up one that did not \
             start{}",
            kept_out(facts)
        )
    })
}

/// What to do if a voter is to leave, and no machine can take its place, for people.
pub fn lacks_replacement(facts: &Facts) -> Option<String> {
    let mut voters = facts.voters();
    let leaves = voters.any(|voter| voter.leaving.is_some() && voter.loss.is_none());
    let is_replaced = facts.voter_count() > facts.goal.size || facts.learners().next().is_some();
    none_free(facts).filter(|_| leaves && !is_replaced)
}

/// The state of the cluster, for people, when there is no step.
fn state(facts: &Facts, outlook: Outlook) -> String {
    if let Some(freeze) = &facts.frozen {
        return freeze.message().to_owned();
    }
    if facts.members.is_none() {
        return "no member can confirm the member list".to_owned();
    }
    let (voters, size) = (facts.voter_count(), facts.goal.size);
    let mut text = format!("{} of {voters} voters are healthy", facts.healthy_voters());
    if voters != size {
        text += &format!(", {size} are wanted");
    }
    for member in facts.listed() {
        if let Health::Unhealthy(why) = &member.health {
            text += &format!("; {}: {why}", member.display_name());
        }
    }
    // Otherwise nothing would say why a cluster with all its voters is still changing.
    let step = facts.pending.as_ref().map(|_| "confirming the last step");
    let why = facts.unsettled.as_deref().or(step);
    if let Some(why) = why.filter(|_| outlook == Outlook::Changing) {
        text += &format!("; {why}");
    }
    if outlook == Outlook::QuorumLost {
        text += "; nothing is changed until a majority is back";
    } else if voters + facts.learners().count() < size
        && let Some(advice) = none_free(facts)
    {
        text += &format!("; {advice}");
    }
    if facts.even_overdue {
        text += "; the number of voters has been even for more than 15 minutes";
    }
    text
}
