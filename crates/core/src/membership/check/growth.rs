//! The rules for growing a cluster: additions and promotions.

use super::{Facts, Health, Progress, Step, hold, quorum, removed_voter, still_joining};
use crate::membership::goal::{Candidate, MAX_ATTEMPTS};
use crate::membership::verdict::Freeze;

/// I3.
pub fn promotion(step: &Step, facts: &Facts) -> Result<(), String> {
    let Step::Promote { id, .. } = step else {
        return Ok(());
    };
    let Some(learner) = facts.learners().find(|member| member.id == *id) else {
        return Err(format!("no learner {id} is listed"));
    };
    let machine = learner.display_name();
    hold(!learner.started, || {
        format!("waiting for etcd to start on {machine}")
    })?;
    if let Health::Unhealthy(why) = &learner.health {
        return Err(format!("{machine}: {why}"));
    }
    hold(
        !learner.healthy() || learner.progress != Progress::CaughtUp,
        || format!("waiting for etcd on {machine} to catch up"),
    )?;
    hold(!learner.stays(), || format!("{machine} is leaving"))?;
    let voters = facts.voter_count();
    if voters == 1 {
        return hold(!facts.snapshot_verified, || {
            "a snapshot of the only voter has to be verified first".to_owned()
        });
    }
    let (healthy, needed) = (facts.healthy_voters(), quorum(voters + 1));
    hold(healthy < needed, || {
        format!("{healthy} of {voters} voters are healthy; {needed} are needed in case it dies")
    })
}

/// I4.
pub fn addition(step: &Step, facts: &Facts) -> Result<(), String> {
    let Step::AddLearner {
        machine, peer_url, ..
    } = step
    else {
        return Ok(());
    };
    let wanted = facts.goal.machine(machine);
    hold(
        wanted.is_none_or(|wanted| !wanted.eligible() || wanted.peer_url != *peer_url),
        || format!("machine {machine} is not free to be a member"),
    )?;
    if let Some(learner) = facts.learners().next() {
        return Err(still_joining(learner));
    }
    if let Some(unstarted) = facts.listed().iter().find(|member| !member.started) {
        return Err(format!(
            "etcd has not started on {}",
            unstarted.display_name()
        ));
    }
    let (voters, healthy) = (facts.voter_count(), facts.healthy_voters());
    let needed = quorum(voters + 1);
    hold(voters > 1 && healthy < needed, || {
        format!("{healthy} of {voters} voters are healthy, etcd wants {needed} to add another")
    })
}

/// I6.
pub fn parity(step: &Step, facts: &Facts) -> Result<(), String> {
    let size = facts.goal.size;
    let voters = facts.voter_count();
    let needed_elsewhere = match step {
        Step::AddLearner { .. } => 2,
        Step::Promote { .. } => 1,
        Step::MoveLeader { .. } | Step::Window { .. } => return Ok(()),
        Step::Remove { .. } => {
            let voluntary = removed_voter(step, facts).is_some_and(|member| member.loss.is_none());
            return hold(voluntary && size.is_multiple_of(2), || {
                format!("a size of {size} is not odd")
            });
        }
    };
    hold(size.is_multiple_of(2), || {
        format!("a size of {size} is not odd")
    })?;
    let replacing = facts.voters().any(|member| member.leaving.is_some());
    hold(voters > size || (voters == size && !replacing), || {
        format!("there are {voters} voters, {size} are wanted")
    })?;
    let grows_even = voters < size && !voters.is_multiple_of(2);
    let free = free_machines(facts).count();
    hold(grows_even && free < needed_elsewhere, || {
        // Once that learner votes, this machine makes the number odd.
        if let (Step::AddLearner { .. }, Some(learner)) = (step, facts.learners().next()) {
            return still_joining(learner);
        }
        format!(
            "that would leave an even number of voters, as no other machine is free{}{}",
            kept_out(facts),
            given_up(facts)
        )
    })
}

/// Machines that may get a learner.
pub fn free_machines(facts: &Facts) -> impl Iterator<Item = &Candidate> {
    without_member(facts).filter(|machine| machine.eligible())
}

/// Names the machines that an annotation keeps from being free, for people.
pub fn kept_out(facts: &Facts) -> String {
    let kept_out = without_member(facts).filter_map(|machine| {
        let annotation = if machine.marks.lost.is_some() {
            "seedbed.dev/machine-lost"
        } else if machine.marks.release_requested.is_some() {
            "seedbed.dev/release-requested"
        } else {
            return None;
        };
        Some(format!(
            "; {} is not free while its machine-config Secret has {annotation}: remove that once it can be a member \
             again",
            machine.name
        ))
    });
    kept_out.collect()
}

/// Names the machines that have no attempt left, for people.
fn given_up(facts: &Facts) -> String {
    let is_given_up = |machine: &&Candidate| machine.attempts >= MAX_ATTEMPTS && !machine.came_back;
    let advice = without_member(facts).filter(is_given_up).map(|machine| {
        let name = &machine.name;
        format!("; {name} did not start as a member: turn it on, set it up, or replace it in spec.machines")
    });
    advice.collect()
}

fn without_member(facts: &Facts) -> impl Iterator<Item = &Candidate> {
    let has_member = |machine: &Candidate| {
        facts.listed().iter().any(|member| {
            member.peer_url == machine.peer_url || member.machine.as_ref() == Some(&machine.name)
        })
    };
    let machines = facts.goal.machines.iter();
    machines.filter(move |machine| !has_member(machine))
}

/// I9. A learner is promoted only once its machine no longer starts it on an empty disk, because a voter must not forget what
/// it has acknowledged. If the whole store has gone back in time, no member is changed.
pub fn amnesia(step: &Step, facts: &Facts) -> Result<(), String> {
    if let Some(Freeze::RolledBack(why)) = &facts.frozen {
        return Err(why.clone());
    }
    if let Step::Promote { id, machine } = step {
        let unguarded = facts.member(*id).is_some_and(|member| !member.guarded);
        return hold(unguarded, || {
            format!("waiting for the machine config of {machine} to guard its etcd data")
        });
    }
    let Step::AddLearner { machine, .. } = step else {
        return Ok(());
    };
    let earlier = facts
        .listed()
        .iter()
        .find(|member| member.machine.as_ref() == Some(machine));
    earlier.map_or(Ok(()), |member| {
        Err(format!(
            "machine {machine} still has member {} ({})",
            member.name, member.id
        ))
    })
}

/// I11.
pub fn duplicate_url(step: &Step, facts: &Facts) -> Result<(), String> {
    let Step::AddLearner { peer_url, .. } = step else {
        return Ok(());
    };
    let earlier = facts
        .listed()
        .iter()
        .find(|member| member.peer_url == *peer_url);
    earlier.map_or(Ok(()), |member| {
        Err(format!(
            "member {} ({}) has {peer_url}",
            member.name, member.id
        ))
    })
}

/// I10.
pub fn removed_is_final(step: &Step, facts: &Facts) -> Result<(), String> {
    let Step::AddLearner { machine, name, .. } = step else {
        return Ok(());
    };
    if let Some(departed) = facts.departed.first() {
        return Err(format!(
            "somebody else has removed {} from etcd, and Seedbed has yet to record that",
            departed.machine
        ));
    }
    hold(*name != member_name(machine, facts.next_generation), || {
        format!("the name {name} may have been used before")
    })
}

/// The name of a member that is not a founder. Founders are named after their machines. Node names have no underscore, so the
/// two never collide.
pub fn member_name(machine: &str, generation: u64) -> String {
    format!("{machine}_{generation}")
}

/// Parses such a name. `None` for the name of a founder, and for names that Seedbed never gives.
pub fn machine_and_generation(name: &str) -> Option<(&str, u32)> {
    let (machine, generation) = name.rsplit_once('_')?;
    let generation: u32 = generation.parse().ok()?;
    let is_given = generation > 0 && member_name(machine, generation.into()) == name;
    is_given.then_some((machine, generation))
}
