//! Bugs that are planted in the planner, to check that the search finds them.

use seedbed::membership::{
    Facts, Health, Invariant, Loss, Progress, RULES, Role, Step, check, member_name, proposals,
    quorum,
};

use super::super::state::{Op, State};
use super::facts::facts;
use super::{LAST_GENERATION, Operator, Verdict, every_step, op_of};

/// A bug of the planner, or of what it relies on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// This rule is missing.
    Without(Invariant),
    /// Cluster API's formula: of the remaining voters, those whose machines are not known to be broken have to be a quorum. No
    /// member is probed.
    ClusterApiFormula,
    /// Every listed member counts as healthy.
    DeadButListed,
    /// A learner counts as ready if the leader says that its log has caught up, even if the learner does not answer.
    LearnerNotAsked,
    /// The facts are not read again right before the call.
    NoReread,
    /// Members are identified by the name of their machine.
    ByName,
    /// The published config never checks the disk.
    NoDiskCheck,
    /// A founder whose first start the operator has not seen does not ask the other members.
    FoundersDoNotAsk,
    /// A restarted machine does not know that its member has started before.
    NoMark,
    /// A machine that is rebuilt from its original user data does not ask the other members.
    OldUserDataTrusted,
    /// "Peer URLs already exists" counts as success, whichever member has that URL.
    AnyMemberAtUrl,
    /// A call without an answer counts as failed, although it may have taken effect.
    TrustsErrors,
    /// A member that the seed cannot reach counts as lost.
    SeedPathOnly,
    /// A voter that is down on a running machine counts as damaged, whatever its agent says.
    AnyFailedStart,
    /// A voter whose machine answers never counts as lost.
    DamageIgnored,
    /// A lost voter's replacement is added before the lost voter is removed.
    AddFirst,
    /// The leader's machine gets a window like any other, without moving leadership first.
    LeaderAsWell,
    /// Once leadership has moved, the window opens without another check of the members.
    NotAskedAgain,
    /// A window stays open until somebody closes it.
    Endless,
    /// An open window counts for any later request for the same machine.
    AnyRequest,
    /// People restart machines according to an outdated copy of the record.
    OldRecord,
    /// People restart machines when all members are healthy, without waiting for a window.
    OwnJudgement,
}

impl Operator {
    pub(super) fn misjudge(
        &self,
        verdict: Verdict,
        pending: Op,
        state: &State,
        step: &Step,
        facts: &Facts,
    ) -> Verdict {
        if let Op::Window(_) = pending {
            return match (self.bug, verdict) {
                (Some(Bug::Endless), Verdict::Abandon) => Verdict::Wait,
                (Some(Bug::AnyRequest), Verdict::Done) if !state.overdue => Verdict::Wait,
                _ => verdict,
            };
        }
        let open = matches!(verdict, Verdict::Retry | Verdict::Abandon);
        match self.bug {
            Some(Bug::NoReread) if open => Verdict::Retry,
            Some(Bug::AnyMemberAtUrl) => match pending {
                Op::Add(machine) if state.get(machine).kind.listed() => Verdict::Done,
                Op::Add(_) if open => self.allowed(step, facts),
                _ => verdict,
            },
            Some(Bug::ByName) => match pending {
                // It means whichever member the machine has now.
                Op::Remove(machine, _) if !state.get(machine).kind.listed() => Verdict::Done,
                Op::Remove(..) => Verdict::Retry,
                _ => verdict,
            },
            Some(_) if open => self.allowed(step, facts),
            _ => verdict,
        }
    }

    fn allowed(&self, step: &Step, facts: &Facts) -> Verdict {
        if self.passes(step, facts) {
            Verdict::Retry
        } else {
            Verdict::Abandon
        }
    }

    /// Whether the rules allow a step, apart from those that the bug leaves out.
    pub(super) fn passes(&self, step: &Step, facts: &Facts) -> bool {
        if self.bug.is_none() {
            return check(step, facts).is_ok();
        }
        RULES.iter().all(|(invariant, rule)| {
            let left_out = match self.bug {
                Some(Bug::Without(left_out)) => left_out == *invariant,
                Some(Bug::ClusterApiFormula) => match invariant {
                    Invariant::Removal => return cluster_api(step, facts),
                    Invariant::VoluntaryRemoval | Invariant::QuorumLost => true,
                    _ => false,
                },
                Some(Bug::AnyMemberAtUrl) => matches!(
                    invariant,
                    Invariant::Amnesia | Invariant::DuplicateUrl | Invariant::Identity
                ),
                Some(Bug::AddFirst) => *invariant == Invariant::Addition,
                Some(Bug::LeaderAsWell) if *invariant == Invariant::Window => {
                    let leaderless = Facts {
                        leader: None,
                        ..facts.clone()
                    };
                    return rule(step, &leaderless).is_ok();
                }
                _ => false,
            };
            left_out || rule(step, facts).is_ok()
        })
    }

    pub(super) fn first(&self, facts: &Facts) -> Vec<Step> {
        if facts.pending.is_some() && self.bug != Some(Bug::Without(Invariant::OneInFlight)) {
            return Vec::new();
        }
        let mut wanted: Vec<Step> = proposals(facts).into_iter().map(|wish| wish.step).collect();
        if self.bug == Some(Bug::AnyMemberAtUrl) {
            // Add a learner for a machine whose lost member is still listed.
            let again = |member: &seedbed::membership::Member| {
                let machine = member.machine.clone()?;
                member.loss.as_ref()?;
                Some(Step::AddLearner {
                    name: member_name(&machine, LAST_GENERATION + 1),
                    machine,
                    peer_url: member.peer_url.clone(),
                })
            };
            wanted.splice(0..0, facts.listed().iter().filter_map(again));
        }
        if self.bug == Some(Bug::AddFirst) && facts.learners().next().is_none() {
            // While a voter is lost, propose only to add a replacement.
            let lost = facts.voters().any(|member| member.loss.is_some());
            let candidates = every_step(facts)
                .into_iter()
                .filter(|step| matches!(step, Step::AddLearner { .. }));
            if lost {
                wanted = candidates.collect();
            }
        }
        let chosen = wanted.into_iter().find(|step| self.passes(step, facts));
        chosen.into_iter().collect()
    }

    /// The facts of a state, distorted by the bug.
    pub(super) fn facts(&self, state: &State) -> Facts {
        let mut facts = facts(state);
        let Some(members) = &mut facts.members else {
            return facts;
        };
        match self.bug {
            Some(Bug::DeadButListed) => {
                for member in members {
                    member.health = Health::Healthy;
                }
            }
            Some(Bug::LearnerNotAsked) => {
                for member in members.iter_mut().filter(|m| m.role == Role::Learner) {
                    let (machine, _) = op_of(member.id);
                    if state.get(machine).kind.caught_up() {
                        member.health = Health::Healthy;
                        member.progress = Progress::CaughtUp;
                        member.loss = None;
                    }
                }
            }
            Some(bug @ (Bug::AnyFailedStart | Bug::DamageIgnored)) => {
                for member in members.iter_mut().filter(|member| member.votes()) {
                    let row = state.get(op_of(member.id).0);
                    if row.machine_answers() && !row.answers() {
                        member.loss = (bug == Bug::AnyFailedStart).then_some(Loss::Corrupt);
                    }
                }
            }
            Some(Bug::SeedPathOnly) => {
                for member in members {
                    let silent = matches!(member.health, Health::Unhealthy(_));
                    let (machine, _) = op_of(member.id);
                    if silent && state.get(machine).late && member.loss.is_none() {
                        member.loss = Some(Loss::Silent {
                            since: String::new(),
                            too_soon: None,
                        });
                    }
                }
            }
            _ => {}
        }
        facts
    }
}

/// `targetTotal - targetUnhealthy >= targetTotal/2 + 1`, where only members that are known to be lost count as unhealthy.
fn cluster_api(step: &Step, facts: &Facts) -> bool {
    let Step::Remove { id, .. } = step else {
        return true;
    };
    let remain: Vec<_> = facts.voters().filter(|member| member.id != *id).collect();
    let unhealthy = remain.iter().filter(|member| member.loss.is_some()).count();
    remain.len() - unhealthy >= quorum(remain.len())
}
