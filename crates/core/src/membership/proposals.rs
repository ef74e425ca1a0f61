//! The decision table (A.4): what should be done, whether or not it may be.
//!
//! It knows no safety rules; `check` has them all.

use super::check::{free_machines, member_name};
use super::facts::{Facts, Health, Loss, Member, Progress};
use super::goal::Candidate;
use super::step::Step;
use crate::domain::neighbours;

/// A step that the table proposes, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The proposed step.
    pub step: Step,
    /// Why the step is needed, for people.
    pub because: String,
}

/// All proposals, most urgent first. The planner takes the first one that may be done.
pub fn proposals(facts: &Facts) -> Vec<Proposal> {
    let mut proposals = Vec::new();
    damaged(facts, &mut proposals);
    useless_learners(facts, &mut proposals);
    lost(facts, &mut proposals);
    promotions(facts, &mut proposals);
    additions(facts, &mut proposals);
    surplus(facts, &mut proposals);
    windows(facts, &mut proposals);
    proposals
}

/// Voters whose data etcd reports as corrupt.
fn damaged(facts: &Facts, proposals: &mut Vec<Proposal>) {
    for member in facts.voters() {
        if let Some(loss @ Loss::Corrupt) = &member.loss {
            remove(member, &loss.to_string(), facts, proposals);
        }
    }
}

/// Learners that will not become voters.
fn useless_learners(facts: &Facts, proposals: &mut Vec<Proposal>) {
    let replacing = facts.voters().any(|member| member.leaving.is_some());
    let enough = facts.voter_count() >= facts.goal.size && !replacing;
    for learner in facts.learners() {
        let why = if let Some(loss) = &learner.loss {
            loss.to_string()
        } else if let Some(why) = &learner.leaving {
            why.clone()
        } else if learner.progress == Progress::Stalled && !learner.started {
            "it has not started for too long".to_owned()
        } else if learner.progress == Progress::Stalled {
            "it has not come forward for too long".to_owned()
        } else if enough {
            "no further voter is wanted".to_owned()
        } else {
            continue;
        };
        remove(learner, &why, facts, proposals);
    }
}

/// Voters that will not come back.
fn lost(facts: &Facts, proposals: &mut Vec<Proposal>) {
    let is_lost = |member: &&Member| !matches!(member.loss, None | Some(Loss::Corrupt));
    let mut lost: Vec<&Member> = facts.voters().filter(is_lost).collect();
    // Silent members come first, and among them those with a confirmed loss.
    lost.sort_by_key(|member| {
        let works = !matches!(member.health, Health::Unhealthy(_));
        (works, member.loss.as_ref().is_some_and(Loss::automatic))
    });
    for member in lost {
        if let Some(loss) = &member.loss {
            remove(member, &loss.to_string(), facts, proposals);
        }
    }
}

/// Learners to promote.
fn promotions(facts: &Facts, proposals: &mut Vec<Proposal>) {
    for learner in facts.learners().filter(|learner| learner.stays()) {
        if let Some(machine) = &learner.machine {
            proposals.push(Proposal {
                step: Step::Promote {
                    id: learner.id,
                    machine: machine.clone(),
                },
                because: format!("{} has caught up", learner.display_name()),
            });
        }
    }
}

/// A new learner, if there are fewer voters than wanted, or if the machine of one has to be released.
fn additions(facts: &Facts, proposals: &mut Vec<Proposal>) {
    let leaving = facts.voters().find(|member| member.leaving.is_some());
    let target = facts.goal.size + usize::from(leaving.is_some());
    let coming = facts.voter_count() + facts.learners().filter(|l| l.stays()).count();
    // Without a list, every member would seem to be missing.
    if coming >= target || facts.members.is_none() {
        return;
    }
    let Some(machine) = best_machine(facts) else {
        return;
    };
    let because = match leaving {
        Some(member) if facts.voter_count() >= facts.goal.size => {
            format!(
                "{} needs a replacement: {}",
                member.display_name(),
                reason(member)
            )
        }
        _ => format!(
            "etcd has {} of {} voters",
            facts.voter_count(),
            facts.goal.size
        ),
    };
    proposals.push(Proposal {
        step: Step::AddLearner {
            machine: machine.name.clone(),
            name: member_name(&machine.name, facts.next_generation),
            peer_url: machine.peer_url.clone(),
        },
        because,
    });
}

/// The free machine with the fewest failed attempts, then one that was not lost, then in the emptiest failure domain, then first in
/// the inventory.
fn best_machine(facts: &Facts) -> Option<&Candidate> {
    free_machines(facts).min_by_key(|machine| {
        let neighbours = crowd(facts, machine.failure_domain.as_ref());
        (machine.attempts, machine.was_lost, neighbours)
    })
}

/// The number of members in a failure domain, without those that have to leave.
fn crowd(facts: &Facts, domain: Option<&String>) -> usize {
    let members = facts.listed().iter().filter(|member| member.stays());
    let domains = members.map(|member| member.failure_domain.as_deref());
    neighbours(domain.map(String::as_str), domains)
}

/// Voters to remove: more than wanted, or one whose replacement has been promoted.
fn surplus(facts: &Facts, proposals: &mut Vec<Proposal>) {
    if facts.voter_count() <= facts.goal.size {
        // Rules hold these proposals, which shows people what a leaving voter waits for.
        for member in facts.voters().filter(|m| m.leaving.is_some()) {
            if member.loss.is_none() {
                remove(member, reason(member), facts, proposals);
            }
        }
        return;
    }
    let order = |machine: Option<&String>| {
        let place = |name: &String| facts.goal.machines.iter().position(|m| m.name == *name);
        machine.and_then(place).unwrap_or(usize::MAX)
    };
    // The largest key goes first: a leaving voter, one that is being drained, a follower, in the fullest failure domain, last in
    // the inventory.
    let target = facts
        .voters()
        .filter(|member| member.loss.is_none())
        .max_by_key(|member| {
            (
                member.leaving.is_some(),
                drain_rank(member, facts),
                facts.leader != Some(member.id),
                crowd(facts, member.failure_domain.as_ref()),
                order(member.machine.as_ref()),
            )
        });
    if let Some(member) = target {
        let why = member.leaving.clone().unwrap_or_else(|| {
            format!(
                "there are {} voters, {} are wanted",
                facts.voter_count(),
                facts.goal.size
            )
        });
        remove(member, &why, facts, proposals);
    }
}

/// How the last drain that was asked for bears on which surplus voter goes. The greatest goes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum DrainRank {
    /// Its machine was told to leave, and is to stay after all.
    TakenBack,
    Undrained,
    /// Another choice would move its pods back, and those of another machine away.
    Begun,
}

fn drain_rank(member: &Member, facts: &Facts) -> DrainRank {
    let awaited = facts.goal.awaited_drain();
    match awaited.filter(|awaited| member.machine.as_ref() == Some(&awaited.machine)) {
        None => DrainRank::Undrained,
        Some(awaited) if awaited.requested && member.leaving.is_none() => DrainRank::TakenBack,
        Some(_) => DrainRank::Begun,
    }
}

/// Windows for machines that are about to restart, the leader's last.
fn windows(facts: &Facts, proposals: &mut Vec<Proposal>) {
    let mut members: Vec<&Member> = facts.listed().iter().collect();
    members.sort_by_key(|member| facts.leader == Some(member.id));
    for member in members {
        let (Some(machine), Some(why)) = (&member.machine, facts.window_request(member)) else {
            continue;
        };
        let because = format!("{machine} is to restart ({why})");
        hand_over(member, &because, facts, proposals);
        proposals.push(Proposal {
            step: Step::Window {
                id: member.id,
                machine: machine.clone(),
                why: why.to_owned(),
            },
            because,
        });
    }
}

fn reason(member: &Member) -> &str {
    member
        .leaving
        .as_deref()
        .unwrap_or("it is no longer wanted")
}

/// Removes a member; if it leads, leadership is moved first (I12).
fn remove(member: &Member, why: &str, facts: &Facts, proposals: &mut Vec<Proposal>) {
    let because = format!("{}: {why}", member.display_name());
    hand_over(member, &because, facts, proposals);
    proposals.push(Proposal {
        step: Step::Remove {
            id: member.id,
            machine: member.machine.clone(),
            why: why.to_owned(),
        },
        because,
    });
}

/// Moves leadership away from a member that leads and works.
fn hand_over(member: &Member, because: &str, facts: &Facts, proposals: &mut Vec<Proposal>) {
    let leads = facts.leader == Some(member.id);
    let works = !matches!(member.health, Health::Unhealthy(_));
    let fit = |other: &&Member| other.id != member.id && other.healthy() && other.stays();
    if leads
        && works
        && let Some(successor) = facts.voters().find(fit)
    {
        proposals.push(Proposal {
            step: Step::MoveLeader {
                from: member.id,
                to: successor.id,
            },
            because: because.to_owned(),
        });
    }
}
