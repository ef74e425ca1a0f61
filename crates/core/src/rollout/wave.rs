//! Waves: a control plane with `rollout.follows` begins a change only after its leader has run it, and has stayed healthy.
//!
//! [`next`] compares a follower's [`Settings`] with those that were released to its machines, and releases new ones once they have
//! soaked. Everything else reads that record: [`gate`] for servers, [`closed`] for workers, and [`agent_image`] for agents. What has
//! been released stays so, because a rollout that stops halfway is worse than one that ends.

mod settings;

use std::time::Duration;

use jiff::Timestamp;

pub use self::settings::Settings;
use self::settings::{AGENT_IMAGE, SEEDBED, VERSION, field};
use super::questions::{UNCHANGED_SPEC, is_renewal};
use super::{Closed, Facts, questions, repaired};
use crate::crd::{ControlPlane, NodePool, RolloutFollows, RotationPhase, WaveStatus, WaveWait};
use crate::domain::{parse_go_duration, rfc3339, untrusted};
use crate::machine::programs::numbers;

const DEFAULT_SOAK: Duration = Duration::from_hours(1);

/// A control plane that follows another.
pub struct Follower<'a> {
    pub follows: &'a RolloutFollows,
    pub recorded: &'a WaveStatus,
    pub settings: &'a Settings,
    /// The annotation that approves a change or a plan, and the hash of its plan.
    pub approved: Option<&'a str>,
    pub plan: Option<&'a str>,
    pub now: Timestamp,
}

/// What the seed says about a leader.
pub enum Leader {
    Found {
        settings: Settings,
        recorded: Box<WaveStatus>,
        /// The message of its first finding.
        finding: Option<String>,
    },
    Missing,
    /// Following leads back to the follower.
    InCycle,
    /// It cannot be read at the moment.
    Unread,
}

impl Follower<'_> {
    /// Whether [`next`] looks at the leader.
    pub fn needs_leader(&self) -> bool {
        self.recorded.leader.is_empty()
            || !self.settings.changes(&self.recorded.released).is_empty()
    }

    /// When the soak ends, or else what the leader has yet to do.
    fn soaked_at(&self, leader: &Leader, first_seen: Timestamp) -> Result<Timestamp, String> {
        let (settings, recorded, finding) = match leader {
            Leader::Found {
                settings,
                recorded,
                finding,
            } => (settings, recorded, finding),
            Leader::Missing => {
                return Err("does not exist; correct spec.rollout.follows".to_owned());
            }
            Leader::InCycle => {
                return Err(
                    "follows this cluster in turn; remove one spec.rollout.follows".to_owned(),
                );
            }
            Leader::Unread => return Err("cannot be read".to_owned()),
        };
        let changes = self.settings.changes(&self.recorded.released);
        if let Some(name) = changes.into_iter().find(|name| !self.is_in(settings, name)) {
            return Err(format!("does not have this change of {}", field(name)));
        }
        let is_current = recorded.healthy_with == Some(settings.hash());
        let since = recorded.healthy_since.as_ref().filter(|_| is_current);
        let Some(since) = since.and_then(|since| since.parse::<Timestamp>().ok()) else {
            let finding = finding
                .as_ref()
                .map(|finding| format!(": {}", untrusted(finding, 400)));
            return Err(format!(
                "has yet to be healthy with it{}",
                finding.unwrap_or_default()
            ));
        };
        let soak = self
            .follows
            .soak
            .as_ref()
            .and_then(|soak| parse_go_duration(soak).ok());
        // A field that the leader has changed earlier may be about to change again, by the commit that has got here first.
        let end = since
            .max(first_seen)
            .checked_add(soak.unwrap_or(DEFAULT_SOAK));
        Ok(end.unwrap_or(Timestamp::MAX))
    }

    /// Whether the `leader` has the change of a setting: it has the same value, or has changed that field, too. Most fields have
    /// something that belongs to one cluster, such as a name in an argument.
    fn is_in(&self, leader: &Settings, name: &str) -> bool {
        let (field, wanted) = (field(name), self.settings.0.get(name));
        let values = leader.values(field);
        let has_changed = || {
            !self.recorded.leader.is_empty()
                && leader.by_field().get(field) != self.recorded.leader.get(field)
        };
        match wanted.map(String::as_str) {
            Some(version) if field == VERSION => values
                .iter()
                .any(|other| numbers(other) >= numbers(version)),
            Some(image) if field == AGENT_IMAGE => values.contains(image),
            Some(value) => values.contains(value) || has_changed(),
            None => values.is_empty() || has_changed(),
        }
    }
}

/// The record of a follower, without its own health. Total and deterministic.
pub fn next(follower: &Follower<'_>, leader: &Leader) -> WaveStatus {
    let Follower {
        recorded,
        settings,
        now,
        ..
    } = *follower;
    let (changes, hash) = (settings.changes(&recorded.released), settings.hash());
    let of_leader = match leader {
        Leader::Found { settings, .. }
            if changes.len() + usize::from(recorded.leader.is_empty()) > 0 =>
        {
            settings.by_field()
        }
        _ => recorded.leader.clone(),
    };
    let released = WaveStatus {
        waiting: None,
        released: settings.0.clone(),
        leader: of_leader,
        ..recorded.clone()
    };
    if changes.is_empty() {
        return released;
    } else if recorded.previous.as_ref() == Some(&hash) {
        // What is taken back has to soak again.
        return WaveStatus {
            previous: None,
            ..released
        };
    }
    let known = recorded
        .waiting
        .as_ref()
        .filter(|waiting| waiting.hash == hash);
    let since = known
        .and_then(|waiting| waiting.since.parse().ok())
        .unwrap_or(now);
    let until = follower.soaked_at(leader, since);
    // The plan on record is about this change only once the change is on record, too.
    let is_approved = follower.approved.is_some_and(|approved| {
        approved == hash || (known.is_some() && Some(approved) == follower.plan)
    });
    if is_approved || until.as_ref().is_ok_and(|until| *until <= now) {
        return WaveStatus {
            previous: Some(Settings(recorded.released.clone()).hash()),
            new_files_released: changes
                .contains(SEEDBED)
                .then_some(true)
                .or(recorded.new_files_released),
            ..released
        };
    }
    let name = &follower.follows.name;
    let waiting = WaveWait {
        hash,
        changes: changes.into_iter().take(32).map(str::to_owned).collect(),
        since: rfc3339(since),
        blocked: matches!(leader, Leader::Missing | Leader::InCycle).then_some(true),
        message: match &until {
            Ok(until) => format!(
                "a change waits for {name} to stay healthy until {}",
                rfc3339(*until)
            ),
            Err(why) => format!("a change waits for {name}, which {why}"),
        },
        until: until.ok().map(rfc3339),
    };
    WaveStatus {
        waiting: Some(waiting),
        ..recorded.clone()
    }
}

/// Notes since when a control plane `is_healthy` with its `settings` on all machines.
pub fn note_health(wave: &mut WaveStatus, settings: &Settings, is_healthy: bool, now: Timestamp) {
    let hash = (is_healthy && wave.waiting.is_none()).then(|| settings.hash());
    if hash != wave.healthy_with {
        wave.healthy_since = hash.is_some().then(|| rfc3339(now));
    }
    wave.new_files_released.take_if(|_| hash.is_some());
    wave.healthy_with = hash;
}

/// Whether somebody has asked for this change in the ControlPlane's spec, so that pipelines should wait for it.
pub fn is_asked_for(waiting: &WaveWait) -> bool {
    let mut changes = waiting.changes.iter();
    changes.any(|name| field(name) == name && ![SEEDBED, AGENT_IMAGE].contains(&&**name))
}

fn record(object: &ControlPlane) -> Option<(&RolloutFollows, &WaveStatus)> {
    let follows = object.spec.follows()?;
    Some((follows, object.status.as_ref()?.wave.as_ref()?))
}

/// The image that the agents of a follower, or of its `pool`, keep until another one is released.
pub fn agent_image<'a>(object: &'a ControlPlane, pool: Option<&str>) -> Option<&'a str> {
    let name = pool.map_or(AGENT_IMAGE.to_owned(), |pool| {
        format!("{pool}/{AGENT_IMAGE}")
    });
    record(object)?.1.released.get(&name).map(String::as_str)
}

/// Set while no machine of a follower, or of its `pool`, may begin. A rotation or a new endpoint does not wait, and brings along
/// whatever else is pending.
pub fn closed(
    object: &ControlPlane,
    pool: Option<&NodePool>,
    own_image: Option<&str>,
) -> Option<Closed> {
    let ((follows, recorded), status) = (record(object)?, object.status.as_ref()?);
    let rotation = status
        .certificates
        .as_ref()
        .and_then(|certificates| certificates.rotation.as_ref());
    let is_urgent = status.endpoint_change.is_some()
        || rotation.is_some_and(|rotation| rotation.phase != RotationPhase::Refused);
    let waits = !Settings::of(object, pool, own_image)
        .changes(&recorded.released)
        .is_empty();
    (waits && !is_urgent).then(|| Closed::for_leader(&follows.name))
}

/// Adds the wave to the `facts` about the servers of a control plane. Renewals and repairs do not wait.
pub fn gate(object: &ControlPlane, own_image: Option<&str>, mut facts: Facts) -> Facts {
    let is_urgent = is_renewal(&facts)
        && facts.upgrade.is_none()
        && facts.strategy == crate::crd::RolloutStrategy::InPlace;
    if !is_urgent && repaired(&facts.machines, facts.strategy).is_none() {
        facts.closed = closed(object, None, own_image).or(facts.closed);
    }
    // The leader has run these files, which is what a person would be asked about.
    let is_released =
        record(object).is_some_and(|(_, recorded)| recorded.new_files_released == Some(true));
    let plan = facts.recorded.plan.as_ref();
    if let Some(plan) =
        plan.filter(|plan| is_released && questions(&facts, plan) == [UNCHANGED_SPEC])
    {
        facts.approved = Some(plan.hash.clone());
    }
    facts
}
