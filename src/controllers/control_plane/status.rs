//! Builds the status of a ControlPlane, which is written when it differs.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_core::conditions::set_backed_up;
use seedbed_core::conditions::{
    AGENTS_CONNECTED, AVAILABLE, CERTIFICATES_VALID, CONTROLLERS_RUNNING, Cause, Conditions,
    ENDPOINT_REACHABLE, ETCD_HEALTHY, FIREWALL_APPLIED, KUBELETS_TRUSTED,
    MACHINE_CONFIGS_PUBLISHED, MEMBERSHIP_SETTLED, PAUSED, PODS_WORKING, READY, RECONCILING,
    Reason, STALLED, State, UP_TO_DATE, WRITES_ACCEPTED, first_to_expire, is_true, without_probes,
};
use seedbed_core::crd::{
    BackupStatus, ControlPlane, ControlPlaneStatus, EtcdCluster, MachineStatus, WaveStatus,
};
use seedbed_core::domain::{Machine, untrusted};
use seedbed_core::objects::{adopted, ledger, names};
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::rollout::wave::is_asked_for;
use seedbed_core::versions;

use super::addon_rows;
use super::after_restore::settled_id;
use super::live::Live;
use super::machine_rows::{awaited, is_in_use, row, why_held};
use super::plan::upgrade::{api_server_version, record_of, status_version};
use super::progress::{Probed, Progress};
use super::up_to_date::up_to_date;
use crate::machine_secrets::plan::Blocked;
use crate::machines::agents::{HAS_NEWER_KEYS, has_newer_keys};
use crate::machines::rollout_status::{self, Rollout, Standing};
use crate::machines::status::{agents_connected, in_use, of_kubelets, with_answers};
use crate::out_of_service::needs_fence;
use crate::published_spec::Refused;
use crate::write_status::{Fence, count};

const TYPES: &[&str] = &[
    READY,
    RECONCILING,
    STALLED,
    AVAILABLE,
    CERTIFICATES_VALID,
    ETCD_HEALTHY,
    MACHINE_CONFIGS_PUBLISHED,
    UP_TO_DATE,
    PAUSED,
    ENDPOINT_REACHABLE,
    CONTROLLERS_RUNNING,
    WRITES_ACCEPTED,
    PODS_WORKING,
    FIREWALL_APPLIED,
    KUBELETS_TRUSTED,
];
/// Conditions that `Ready` depends on.
const NEEDED: [&str; 4] = [
    MACHINE_CONFIGS_PUBLISHED,
    CERTIFICATES_VALID,
    ETCD_HEALTHY,
    AVAILABLE,
];
const SPARE: &str =
    "it has no etcd member; it takes the place of a machine that is lost or released";
const SPARE_BY_ORDER: &str =
    "it serves when a machine before it in spec.machines is taken out, or replicas is raised";
/// What to do about machines that run another cluster, which most often is this one, made by an earlier seed.
const IN_USE: &str = "to keep the cluster that runs there, delete this ControlPlane and restore the earlier one with \
                      its Secrets and ledger; to give that cluster up, boot its machines from the new Secrets";

/// Everything that the status is built from.
pub struct Facts<'a> {
    pub object: &'a ControlPlane,
    pub progress: &'a Progress<'a>,
    /// Set if `object` has the last published spec in place of a wrong one.
    pub refused: Option<&'a Refused>,
    /// `None`: the stored one stays.
    pub wave: Option<&'a WaveStatus>,
    pub now: Timestamp,
}

/// The desired status before its verdict, and events about what no condition shows.
pub fn status(facts: &Facts<'_>) -> (ControlPlaneStatus, Vec<EventSpec>) {
    let stored = facts.object.status.clone().unwrap_or_default();
    let generation = facts.object.metadata.generation;
    let generation = facts.refused.map_or(generation, |wrong| wrong.generation);
    let mut conditions = conditions(facts, &stored);
    let backup = backup(facts, &stored);
    set_backed_up(
        &mut conditions,
        facts.object.spec.backups().as_ref(),
        backup.as_ref(),
        facts.now,
    );
    let mut events = Vec::new();
    let mut status = ControlPlaneStatus {
        observed_generation: generation,
        conditions: conditions.merged(&stored.conditions, generation, facts.now),
        backup,
        wave: facts.wave.cloned().or(stored.wave),
        operator_lease: seedbed_clients::runtime::lease::OWN.get().cloned(),
        ..stored
    };
    status.selector = Some(names::machine_config_selector(&facts.object.name_any()));
    let (observed, cluster) = (facts.progress.observed(), facts.progress.etcd());
    if let Some(resolved) = facts.progress.resolved() {
        of_the_spec(&mut status, resolved);
    }
    if let Some(etcd) = cluster.and_then(|etcd| etcd.status.as_ref()) {
        status.etcd_cluster = cluster.map(ResourceExt::name_any);
        let voters = etcd.replicas.unwrap_or(0);
        status.etcd_members = Some(format!("{}/{voters}", etcd.ready_replicas.unwrap_or(0)));
    }
    if let Some((name, expiry)) = observed.and_then(|seen| first_to_expire(&seen.expiries)) {
        let certificates = status.certificates.get_or_insert_default();
        certificates.earliest_expiry = Some(expiry.to_string());
        certificates.earliest_expiry_of = Some(name.clone());
    }
    let before = status.certificates.clone().unwrap_or_default().adopted;
    let found = observed.and_then(|observed| observed.adopted.as_deref());
    if let Some(now) = found.filter(|now| **now != before) {
        status.certificates.get_or_insert_default().adopted = now.to_vec();
        events.extend(adopted::event(&before, now));
    }
    if let Progress::Probed(_, resolved, probed) = facts.progress {
        of_the_machines(&mut status, facts, resolved, probed);
    }
    let ready = status.ready_replicas.unwrap_or(0);
    status.ready_machines = Some(format!("{ready}/{}", facts.object.spec.replicas));
    (status, events)
}

/// What its EtcdCluster says of the backups, or else what it has said last.
fn backup(facts: &Facts<'_>, stored: &ControlPlaneStatus) -> Option<BackupStatus> {
    facts.object.spec.backups()?;
    let etcd = facts.progress.etcd();
    match etcd.filter(|etcd| is_controlled_by(&etcd.metadata, facts.object)) {
        Some(etcd) => etcd.status.as_ref()?.backup.clone(),
        None => stored.backup.clone(),
    }
}

/// What a status write has to match. With a rollout plan that is the resource version: an older copy would forget that a
/// machine has failed.
pub fn fence(stored: Option<&ControlPlaneStatus>, new: &ControlPlaneStatus) -> Fence {
    let rollouts = stored.into_iter().chain([new]);
    let mut rollouts = rollouts.filter_map(|status| status.rollout.as_ref());
    let rows = stored.map_or(&[][..], |stored| &stored.out_of_service);
    if rollouts.any(|rollout| rollout.plan.is_some()) || needs_fence(rows, &new.out_of_service) {
        Fence::ResourceVersion
    } else {
        Fence::Uid
    }
}

fn of_the_spec(status: &mut ControlPlaneStatus, resolved: &Resolved) {
    let control_plane = &resolved.control_plane;
    status.replicas = Some(count(control_plane.machines.len()));
    let endpoint = control_plane.public_endpoint();
    status.endpoint = endpoint.map(|endpoint| format!("https://{endpoint}"));
    status.images = resolved.images();
    status.resolved = Some(resolved.defaults.clone());
}

fn of_the_machines(
    status: &mut ControlPlaneStatus,
    facts: &Facts<'_>,
    resolved: &Resolved,
    probed: &Probed,
) {
    let (control_plane, live) = (&resolved.control_plane, &probed.live);
    let next = probed.rollout.as_ref();
    let next = next.and_then(|next| next.decision.record.as_ref());
    let stacked = control_plane.etcd.stacked().is_some();
    let etcd = facts.progress.etcd().filter(|_| stacked);
    let stored = &status.machines;
    let serving = control_plane.machines.iter().map(|machine| {
        let row = row(machine, control_plane, live, etcd);
        let mut row = with_answers(row, &machine.name, &live.answers, stored, facts.now);
        if probed.held.contains(&machine.name) {
            row.message = Some(why_held(&machine.name, next));
        }
        row
    });
    let why = if stacked { SPARE } else { SPARE_BY_ORDER };
    let spare = control_plane.spares.iter().map(|machine| MachineStatus {
        name: machine.name.to_string(),
        spare: Some(true),
        message: Some(why.to_owned()),
        ..MachineStatus::default()
    });
    status.machines = serving.chain(spare).collect();
    if let Some(departures) = &live.departures {
        status.out_of_service.clone_from(&departures.rows);
        status.turn.clone_from(&departures.turn);
    }
    if let Some(id) = settled_id(facts.progress.etcd()).filter(|_| live.has_kubeadm_objects) {
        status.etcd_cluster_id = Some(id.to_owned());
    }
    status.addons.clone_from(&live.addons);
    status.kubeconfigs.clone_from(&live.kubeconfigs);
    status.failing_pods.clone_from(&live.system.failing_pods);
    status.components.clone_from(&live.system.components);
    status.virtual_ip.clone_from(&live.virtual_ip);
    live.checked.report_details(&facts.object.spec, status);
    status.self_hosted = live.is_self_hosted.then_some(true);
    if let Some(next) = &probed.rollout {
        status.rollout.clone_from(&next.decision.record);
    }
    let next = probed.upgrade().map(|upgrade| &upgrade.next);
    let mut published = record_of(facts.object, next.unwrap_or(&resolved.versions.now));
    live.endpoints
        .iter()
        .for_each(|(all, _)| all.record_in(&mut published));
    if let Some(steps) = &live.keys.steps {
        published.keys = Some(steps.clone()).filter(|steps| !steps.is_empty());
    }
    status.published = Some(published);
    if let Some(certificates) = &mut status.certificates {
        certificates.rotation.clone_from(&live.keys.status);
    }
    status.endpoint_change = live
        .endpoint_wait()
        .map(|why| untrusted(&why.message, 1000));
    let running = status_version(facts.object, control_plane, live);
    status.version = running.map(|version| version.to_string());
    let ahead = api_server_version(facts.object, control_plane, running, live);
    status.api_server_version = ahead.map(|version| version.to_string());
    let ready = |machine: &&Machine| {
        live.is_ready(&machine.name) && live.node(&machine.name).is_some_and(|node| node.ready)
    };
    status.ready_replicas = Some(count(control_plane.machines.iter().filter(ready).count()));
}

fn conditions(facts: &Facts<'_>, stored: &ControlPlaneStatus) -> Conditions {
    let mut conditions = Conditions::unknown(TYPES);
    if facts.object.spec.has_agent() {
        conditions.extend(Conditions::unknown(&[AGENTS_CONNECTED]));
    }
    match facts.progress {
        Progress::Probed(..) => conditions.keep(&stored.conditions),
        _ => conditions.keep(&without_probes(&stored.conditions)),
    }
    adopt_etcd_health(&mut conditions, facts);
    conditions.set(PAUSED, false, Reason::NotPaused, "");
    conditions.set(STALLED, false, Reason::NotStalled, "");
    if let Some(observed) = facts.progress.observed() {
        let mut expiries = observed.expiries.clone();
        if let Progress::Probed(_, resolved, probed) = facts.progress {
            expiries.extend(in_use(&probed.live.answers));
            expiries.extend(of_kubelets(&probed.live.answers, &resolved.control_plane));
        }
        let known = stored.certificates.as_ref();
        let known = known.map(|certificates| &certificates.adopted[..]);
        let adopted = observed.adopted.as_deref().or(known).unwrap_or_default();
        conditions.set_certificates(&expiries, adopted::lasting(adopted), facts.now);
    }
    if facts.progress.resolved().is_none() {
        conditions.set_unrenewed(&recorded_expiry(stored), facts.now);
    }
    match facts.progress {
        Progress::Paused(hold) => hold.report(&mut conditions),
        Progress::Invalid(_, problems) => conditions.set_stalled(problems),
        Progress::Blocked(.., Blocked::Stalled(problems)) => conditions.set_stalled(problems),
        Progress::Blocked(.., Blocked::Awaiting(reason, text)) => {
            conditions.set_awaiting(*reason, text);
            if *reason == Reason::AwaitingEtcdCluster {
                let text = format!("waiting for {text}");
                conditions.set(ETCD_HEALTHY, false, *reason, text);
            }
        }
        Progress::Probed(_, resolved, probed) => {
            published(&mut conditions, facts, resolved, probed)
        }
    }
    if let Some(refused) = facts.refused {
        conditions.set_refused(&refused.problems);
    }
    add_changes(&mut conditions, facts, stored);
    conditions.set_ready(&NEEDED);
    conditions
}

/// Adds what is on its way to the cluster: a wave, a rollout, new keys, a new endpoint, and addons.
fn add_changes(conditions: &mut Conditions, facts: &Facts<'_>, stored: &ControlPlaneStatus) {
    let waiting = facts
        .wave
        .or(stored.wave.as_ref())
        .and_then(|wave| wave.waiting.as_ref());
    if let (Progress::Probed(..), Some(waiting)) = (
        facts.progress,
        waiting.filter(|waiting| is_asked_for(waiting)),
    ) {
        add_wait(
            conditions,
            &Cause {
                reason: if waiting.blocked.is_some() {
                    Reason::RolloutHeld
                } else {
                    Reason::AwaitingLeader
                },
                message: waiting.message.clone(),
            },
        );
    }
    if let Some(rollout) = rollout(facts.progress, stored) {
        let before = (&stored.conditions[..], facts.object.metadata.generation);
        rollout_status::add(conditions, &rollout, before, facts.now);
        rollout_status::add_held_drain(conditions, rollout.held_drain());
    }
    match facts.progress {
        Progress::Probed(.., probed) => {
            let mut leaving = probed.live.leaving().into_iter();
            let blocked = leaving.find_map(|(text, is_blocked)| is_blocked.then_some(text));
            rollout_status::add_held_drain(conditions, blocked);
            let outdated = outdated_keys(&probed.live);
            let unsaved = unsaved_keys(probed);
            for why in outdated
                .iter()
                .chain(&unsaved)
                .chain(probed.live.endpoint_wait())
            {
                add_wait(conditions, why);
            }
            addon_rows::set_conditions(conditions, facts.object, &probed.live.addons)
        }
        _ => addon_rows::set_conditions(
            conditions,
            facts.object,
            &addon_rows::stored_rows(facts.object),
        ),
    }
}

fn outdated_keys(live: &Live) -> Option<Cause> {
    let mut answers = live.answers.agents.iter();
    let (machine, _) = answers.find(|(_, answer)| has_newer_keys(answer))?;
    Some(Cause {
        reason: Reason::KeysOutdated,
        message: format!("{machine}: {HAS_NEWER_KEYS}"),
    })
}

/// No rollout is planned while new keys have no copy, so none can say that machines are behind.
fn unsaved_keys(probed: &Probed) -> Option<Cause> {
    let keys = &probed.live.keys;
    let rotation = keys.status.as_ref()?;
    keys.awaits_copy.then(|| Cause {
        reason: Reason::RollingOut,
        message: rotation.message.clone(),
    })
}

/// Says what a change of the whole cluster waits for, unless something more urgent is said already.
fn add_wait(conditions: &mut Conditions, why: &Cause) {
    let is_true = |kind| conditions.state(kind) == Some(State::True);
    match why.reason {
        Reason::Idle => {}
        _ if is_true(STALLED) => {}
        Reason::EndpointUnreachable | Reason::KeysOutdated | Reason::RolloutHeld => {
            conditions.set(STALLED, true, why.reason, &why.message);
            conditions.set(RECONCILING, false, Reason::Blocked, "");
        }
        _ if is_true(RECONCILING) => {}
        reason => conditions.set(RECONCILING, true, reason, &why.message),
    }
}

/// The rollout as this reconcile has decided it, or else as it is stored. `None`: there is none, or it is paused.
fn rollout<'a>(progress: &'a Progress<'_>, stored: &'a ControlPlaneStatus) -> Option<Rollout<'a>> {
    let next = match progress {
        Progress::Paused(_) => return None,
        Progress::Probed(_, _, probed) => probed.rollout.as_deref(),
        Progress::Invalid(..) | Progress::Blocked(..) => None,
    };
    let (record, standing) = match next {
        Some(next) => (&next.decision.record, next.standing.clone()),
        None => (&stored.rollout, Standing::as_stored(&stored.conditions)),
    };
    record.as_ref().map(|record| Rollout {
        phase: record.phase,
        message: record.message.as_deref(),
        standing,
    })
}

/// The certificate that expires first, as the status has it.
fn recorded_expiry(stored: &ControlPlaneStatus) -> BTreeMap<String, Timestamp> {
    let first = stored.certificates.as_ref().and_then(|known| {
        let expiry = known.earliest_expiry.as_deref()?.parse().ok()?;
        Some((known.earliest_expiry_of.clone()?, expiry))
    });
    first.into_iter().collect()
}

fn published(conditions: &mut Conditions, facts: &Facts<'_>, resolved: &Resolved, probed: &Probed) {
    let (control_plane, live) = (&resolved.control_plane, &probed.live);
    let (stored, etcd) = (facts.object.status.as_ref(), facts.progress.etcd());
    let text = versions::newer_patch_note(control_plane.version).unwrap_or_default();
    conditions.set(MACHINE_CONFIGS_PUBLISHED, true, Reason::AsDesired, text);
    if facts.object.spec.etcd_cluster("").is_none() {
        unmanaged_etcd_health(conditions, live);
    }
    agents_connected(conditions, &live.answers.agents);
    live.checked.report(conditions);
    up_to_date(conditions, control_plane, live, probed.upgrade());
    let mut lacking: Vec<String> = lacking(&control_plane.machines, live);
    let members = etcd.filter(|_| control_plane.etcd.stacked().is_some());
    let mut machines = control_plane.machines.iter();
    let in_use = machines.any(|machine| is_in_use(machine, live, members));
    lacking.extend(in_use.then(|| IN_USE.to_owned()));
    let leaving: Vec<String> = live.leaving().into_iter().map(|(text, _)| text).collect();
    let draining = || (!leaving.is_empty()).then(|| (Reason::Draining, leaving.join("; ")));
    let etcd_status = etcd.and_then(|etcd| etcd.status.as_ref());
    // A drain says more than that etcd waits for it.
    let changing = if etcd_status.is_some_and(|status| status.awaited_drain.is_some()) {
        draining().or_else(|| changing(etcd))
    } else {
        changing(etcd).or_else(draining)
    };
    lacking.extend(changing.iter().map(|(_, text)| text.clone()));
    let text = lacking.join("; ");
    let reason = if lacking.is_empty() {
        Reason::Idle
    } else if in_use {
        Reason::MachinesInUse
    } else if let Some((reason, _)) = changing {
        reason
    } else if live.awaits_kube_proxy && lacking.len() == 1 {
        Reason::WorkloadPending
    } else if stored.is_some_and(|stored| stored.version.is_some()) {
        Reason::Degraded
    } else if live.api_servers.values().all(Option::is_none) {
        Reason::AwaitingMachines
    } else if live.all_ready() {
        Reason::WorkloadPending
    } else {
        Reason::MachinesStarting
    };
    conditions.set(RECONCILING, !lacking.is_empty(), reason, text.clone());
    let serves = live.any_ready();
    let (why, text) = match (serves, reason) {
        (true, _) => (Reason::AsDesired, String::new()),
        (false, Reason::AwaitingMachines) => (reason, text),
        (false, _) => (Reason::NoApiServer, text),
    };
    conditions.set(AVAILABLE, serves, why, text);
}

/// What a control plane with these machines lacks until it is complete. A Node that is registered but not Ready does not count,
/// because that is up to the network plugin.
pub fn lacking<'a>(machines: impl IntoIterator<Item = &'a Machine>, live: &Live) -> Vec<String> {
    let machines = machines.into_iter().filter_map(|machine| {
        let whole = live.is_ready(&machine.name) && live.node(&machine.name).is_some();
        (!whole).then(|| {
            format!(
                "{}: {}",
                machine.name,
                awaited(machine, live).unwrap_or_default()
            )
        })
    });
    let mut lacking: Vec<String> = machines.collect();
    lacking.extend(live.problems.iter().cloned());
    if live.awaits_kube_proxy {
        lacking.push("waiting for kube-proxy to start before updating CoreDNS".to_owned());
    }
    if lacking.is_empty() && !live.objects_in_place {
        lacking.push("kubeadm's objects are not all in place yet".to_owned());
    }
    lacking
}

/// Whether the cluster is complete and healthy, whatever its spec and its rollout wait for.
pub fn is_whole(facts: &Facts<'_>, status: &ControlPlaneStatus) -> bool {
    let Progress::Probed(_, resolved, probed) = facts.progress else {
        return false;
    };
    let mut needed = NEEDED.iter();
    needed.all(|condition| is_true(&status.conditions, condition))
        && lacking(&resolved.control_plane.machines, &probed.live).is_empty()
        && changing(facts.progress.etcd()).is_none()
}

/// A change of etcd's members that is in progress, or wanted and held.
fn changing(etcd: Option<&EtcdCluster>) -> Option<(Reason, String)> {
    let etcd = etcd?;
    if ledger::awaits_others(etcd) {
        let text = "etcd: its members do not match the spec yet";
        return Some((Reason::MembershipChanging, text.to_owned()));
    }
    let conditions = &etcd.status.as_ref()?.conditions;
    let said = conditions.iter().find(|c| c.type_ == MEMBERSHIP_SETTLED)?;
    let reasons = [Reason::MembershipChanging, Reason::StepHeld];
    let reason = reasons.into_iter().find(|r| r.as_str() == said.reason)?;
    (said.status == "False").then(|| (reason, format!("etcd: {}", said.message)))
}

/// Of an etcd that Seedbed does not manage, it is only known whether API servers are ready.
fn unmanaged_etcd_health(conditions: &mut Conditions, live: &Live) {
    if live.any_ready() {
        let text = "an API server is ready through it";
        conditions.set(ETCD_HEALTHY, true, Reason::AsDesired, text);
    } else {
        let text = "no API server is ready, so that nothing is known of it";
        conditions.set(ETCD_HEALTHY, State::Unknown, Reason::NoApiServer, text);
    }
}

/// Copies what the EtcdCluster says, which probes its members whatever the ControlPlane waits for.
fn adopt_etcd_health(conditions: &mut Conditions, facts: &Facts<'_>) {
    let is_stacked = facts.object.spec.has_stacked_etcd();
    let is_its =
        |etcd: &&EtcdCluster| !is_stacked || is_controlled_by(&etcd.metadata, facts.object);
    let status = facts
        .progress
        .etcd()
        .filter(is_its)
        .and_then(|etcd| etcd.status.as_ref());
    let said = status.and_then(|s| s.conditions.iter().find(|c| c.type_ == ETCD_HEALTHY));
    if let Some(said) = said {
        conditions.adopt(ETCD_HEALTHY, said);
    }
}

#[cfg(test)]
mod tests;
