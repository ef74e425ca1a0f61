//! The rule for restarting a machine, while etcd runs without its member.

use super::{Facts, Member, Step, hold, quorum, whole};

/// I23. If there are several voters, another one has to lead before the leader's machine restarts.
pub fn window(step: &Step, facts: &Facts) -> Result<(), String> {
    let Step::Window { id, machine, why } = step else {
        return Ok(());
    };
    let member = facts.member(*id);
    let asking = member.filter(|member| facts.window_request(member) == Some(why.as_str()));
    let Some(member) = asking else {
        return Err(format!("machine {machine} does not ask for it"));
    };
    survives_restart(member, facts)?;
    hold(facts.leader == Some(*id) && facts.voter_count() > 1, || {
        "it is the leader; leadership is moved first".to_owned()
    })
}

/// I23, whoever leads. A single voter may be away as well, or its machine could never restart.
///
/// A member that is not healthy may restart, too, because that may put it right, and the others do without it already. If its
/// machine is gone as well, a window would only delay its replacement.
pub fn survives_restart(member: &Member, facts: &Facts) -> Result<(), String> {
    let machine = member.machine.as_ref();
    let machine = machine.and_then(|name| facts.goal.machine(name));
    hold(machine.is_some_and(|machine| machine.had_window), || {
        "it was open for 15 minutes; remove seedbed.dev/window-requested from the machine-config Secret, and set it \
         again if you need another one"
            .to_owned()
    })?;
    let is_gone = !member.healthy() && machine.is_some_and(|machine| machine.is_silent);
    hold(is_gone, || {
        format!("{} does not answer", member.display_name())
    })?;
    whole(facts, Some(member.id))?;
    let others = facts.voter_count().saturating_sub(1);
    hold(others > 0 && others < quorum(others + 1), || {
        format!("{others} of {} voters are no majority", others + 1)
    })
}
