//! When a person has to approve a plan.

use super::facts::{Facts, Kind, Running, Serving};
use crate::crd::{RolloutApproval, RolloutPlan, RolloutStrategy};
use crate::domain::sha256_hex;
use crate::machine::{binding, keys, virtual_ip};
use crate::membership::quorum;
use crate::objects::names;

/// Hexadecimal digits of a plan's hash.
const HASH_LENGTH: usize = 16;

/// The question that `seedbed up` puts to its user itself.
pub const ONLY_MACHINE: &str = "the API is away while static pods of the only machine restart";

/// The question that a leader answers for its followers.
pub(super) const UNCHANGED_SPEC: &str =
    "machine configs are new although nobody has changed the spec";

/// The text's SHA-256, shortened.
pub fn short_hash(text: &str) -> String {
    let mut hash = sha256_hex(text);
    hash.truncate(HASH_LENGTH);
    hash
}

/// The command that approves the plan with this `hash`. `resource` is the kind as kubectl takes it.
pub fn approval(namespace: &str, resource: &str, name: &str, hash: &str) -> String {
    let key = names::ANNOTATION_APPROVE;
    format!("kubectl -n {namespace} annotate {resource} {name} {key}={hash} --overwrite")
}

/// Why the plan needs approval, one sentence each; empty: it may begin.
pub fn questions(facts: &Facts, plan: &RolloutPlan) -> Vec<String> {
    let mut questions = Vec::new();
    if facts.approval == RolloutApproval::Manual {
        questions.push("spec.rollout.approval is Manual".to_owned());
    }
    // By the plan's strategy: a machine that was begun is finished, whatever the spec says now.
    let is_in_place = plan.strategy == Some(RolloutStrategy::InPlace);
    let is_renewal = is_in_place && is_renewal(facts);
    if is_in_place && facts.machines.len() == 1 && !is_renewal && !facts.is_down {
        let text = match facts.kind {
            Kind::ControlPlane => ONLY_MACHINE,
            Kind::EtcdCluster => "every API over this etcd is away while its only member restarts",
        };
        questions.push(text.to_owned());
    }
    if !is_in_place && facts.is_etcd_elsewhere && facts.machines.len() == 1 {
        questions.push("the API is away while the only machine is reimaged".to_owned());
    }
    if needs_every_voter(facts, plan) {
        let text =
            "no machine is free, so that losing one more stops etcd while a machine is reimaged";
        questions.push(text.to_owned());
    }
    // A new release of Seedbed may write other files. An object that was restored without its status is in its first generation
    // again.
    let settled = facts.recorded.settled_generation.or(Some(1));
    // While the only machine is down, only its files tell what it runs.
    let is_edited = |machine: &Serving| facts.is_down && !machine.edits().is_empty();
    let is_new = |machine: &Serving| {
        machine.is_outdated() && !is_edited(machine) && !is_later_step(machine, plan)
    };
    let is_new = facts.machines.iter().any(is_new);
    if is_new && !is_renewal && settled == facts.generation {
        questions.push(UNCHANGED_SPEC.to_owned());
    }
    // In place, nothing begins before all agents answer. After that, one may be silent for a moment.
    let unknown = |machine: &&Serving| !is_in_place && machine.running == Running::Unknown;
    let unknown = facts.machines.iter().filter(unknown);
    let unknown: Vec<&str> = unknown.map(|machine| machine.name.as_str()).collect();
    if !unknown.is_empty() {
        questions.push(format!("nobody knows what runs on {}", unknown.join(", ")));
    }
    if let Some(machine) = &plan.taken_back {
        questions.push(match &plan.failure {
            None => format!("the release of {machine} was taken back"),
            Some(why) => format!("{machine} was not changed: {why}"),
        });
    }
    questions
}

/// Whether a machine gets the next step of a rotation or of a new endpoint, for which the spec has changed earlier.
/// Only the plan still tells that once the machine has its files, and its kubelet is left.
fn is_later_step(machine: &Serving, plan: &RolloutPlan) -> bool {
    let due = machine.in_place.iter();
    let planned = plan.machines.iter().filter(|one| one.name == machine.name);
    let mut steps = due
        .flat_map(|due| due.steps.iter().chain(&due.kubelet))
        .chain(planned.flat_map(|one| &one.steps));
    let paths = [
        keys::PATH,
        binding::PATH,
        virtual_ip::SETTINGS,
        virtual_ip::FORWARDER,
    ];
    steps.any(|step| paths.iter().any(|path| step.contains(path)))
}

/// The stored message of a rollout or a rotation that awaits approval, without the command for that.
#[doc(hidden)]
pub fn question_in(message: &str) -> &str {
    let parts = message.split_once("; approve with");
    parts.map_or(message, |(question, _)| question)
}

/// What a person has to approve, with the command for it; `None` if there is nothing.
pub fn unanswered(facts: &Facts, plan: &RolloutPlan) -> Option<String> {
    let questions = questions(facts, plan);
    let is_approved = facts.approved.as_ref() == Some(&plan.hash);
    let how = match plan.failure {
        None => "approve with",
        Some(_) => "change the spec, or try again with",
    };
    (!questions.is_empty() && !is_approved).then(|| {
        let resource = facts.kind.resource();
        let command = approval(&facts.namespace, resource, &facts.name, &plan.hash);
        format!("{}; {how}: {command}", questions.join("; "))
    })
}

/// The machine whose change was taken back under an earlier plan, with the reason. A withdrawn release needs approval, whatever
/// else has changed since. A change that an agent has taken back needs it only while the plan brings the same files, even over
/// other edits.
pub fn taken_back_before<'a>(
    facts: &'a Facts,
    outdated: &[&Serving],
) -> Option<(&'a str, Option<String>)> {
    let plan = facts.recorded.plan.as_ref()?;
    // A spare that has joined since is in no plan yet, and does not show that the files are others.
    let same_files = outdated.iter().filter_map(|machine| {
        let planned = plan.machines.iter().find(|one| one.name == machine.name)?;
        Some(planned.revision == machine.lasting)
    });
    let is_same = plan.strategy == Some(facts.strategy) && same_files.min() == Some(true);
    let machine = plan.taken_back.as_deref();
    let machine = machine.filter(|_| plan.failure.is_none() || is_same)?;
    Some((machine, plan.failure.clone()))
}

/// The facts without the failure on record, if that is over: the agent was silent or slow, and by now its machine
/// answers and has not gone back to its old files, or was reinstalled. `None`: nothing has failed, or it may fail
/// again.
pub fn recovered(facts: &Facts) -> Option<Facts> {
    let plan = facts.recorded.plan.as_ref();
    let plan = plan.filter(|plan| plan.strategy == Some(RolloutStrategy::InPlace))?;
    let (name, _) = plan.taken_back.as_ref().zip(plan.failure.as_ref())?;
    let machine = facts.machines.iter().find(|one| one.name == *name)?;
    let answers = machine.is_ready && machine.running != Running::Nothing;
    // Where an agent is silent, nobody knows the steps.
    let mut planned = plan.machines.iter().filter(|one| one.name == *name);
    let was_silent = planned.any(|one| one.steps.is_empty());
    let has_all = !machine.is_due(facts.strategy);
    let may_go_on = match &machine.in_place.as_ref().ok()?.last {
        Some(last) => last.step.is_none() && last.failed.is_none() && (was_silent || has_all),
        // The agent has lost its notes, or the machine was reinstalled.
        None => was_silent && has_all,
    };
    if !(answers && may_go_on) {
        return None;
    }
    let mut recovered = facts.clone();
    let plan = recovered.recorded.plan.as_mut()?;
    (plan.taken_back, plan.failure) = (None, None);
    Some(recovered)
}

/// Why a plan waits, with the machines whose certificates expire meanwhile.
pub fn with_emergencies(outdated: &[&Serving], why: String) -> String {
    let machines = outdated.iter().filter(|machine| machine.is_emergency);
    let mut machines: Vec<&str> = machines.map(|machine| machine.name.as_str()).collect();
    // Sorted, so that the message does not change with the leader.
    machines.sort_unstable();
    match machines.is_empty() {
        true => why,
        false => format!(
            "certificates on {} have expired or are about to, and only this plan brings the next ones: {why}",
            machines.join(", ")
        ),
    }
}

/// Whether machines only get renewed certificates in the kubeconfigs of static pods. This needs no approval by itself, or
/// certificates could expire while it is awaited.
pub(super) fn is_renewal(facts: &Facts) -> bool {
    let machines = facts.machines.iter();
    let mut due = machines.filter(|machine| machine.is_due(RolloutStrategy::InPlace));
    due.all(|machine| match &machine.in_place {
        Ok(found) => found.only_renews && !found.steps.is_empty(),
        // Its agent is silent, and says what is new later.
        Err(_) => true,
    })
}

/// The plan with its present risk. An approval from when a machine was free does not cover doing without one.
pub fn with_risk(facts: &Facts, plan: RolloutPlan) -> RolloutPlan {
    if plan.without_spare.is_some() || !needs_every_voter(facts, &plan) {
        return plan;
    }
    RolloutPlan {
        hash: short_hash(&format!("{} without a spare", plan.hash)),
        without_spare: Some(true),
        ..plan
    }
}

/// Whether losing one more machine would stop etcd while one is reimaged. A restart in place takes only a minute, and does not
/// count.
fn needs_every_voter(facts: &Facts, plan: &RolloutPlan) -> bool {
    let is_in_place = plan.strategy == Some(RolloutStrategy::InPlace);
    let takes_member = !is_in_place && !facts.is_etcd_elsewhere;
    let left = facts.machines.len().saturating_sub(1);
    takes_member && facts.free_spares == 0 && left > 0 && left == quorum(left)
}
